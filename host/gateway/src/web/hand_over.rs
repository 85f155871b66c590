//! Serves the connection or the live method to which a handler has handed its client.
//!
//! A browser sends its cookies with the WebSocket of any page, and CORS does not apply to it. So the host itself refuses
//! pages of other origins, whatever the handler's middleware allows.

use std::sync::Arc;

use http::header::{CACHE_CONTROL, ETAG, ORIGIN, USER_AGENT};
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Method, Request, Response};

use crate::body::Body;
use crate::connections::ConnectionNumber;
use crate::edge::Edge;
use crate::exchange::Exchange;
use crate::head::Head;
use crate::pages::{self, SiteSender};
use crate::protocol::Protocol;
use crate::remote::RemoteEnd;
use crate::route::{Callee, Endpoint, Routes, is_http_body};
use crate::stream::connection::time_to_expiry;
use crate::{answer_metadata, error, limits, socket, stream};
use stead_common::Status;
use stead_runtime::action::HandOver;

/// The request of a client whose handler has responded.
pub struct HandedClient<'a> {
    pub edge: &'a Edge,
    pub routes: &'a Routes,
    pub parts: &'a Parts,
    pub connection: ConnectionNumber,
    pub remote: &'a RemoteEnd,
    pub request_id: &'a Arc<str>,
}

impl HandedClient<'_> {
    /// Replaces the handler's response, if that is a hand-over.
    pub async fn follow(self, mut of_handler: Response<Body>) -> Result<Response<Body>, Status> {
        let Some(hand_over) = of_handler.extensions_mut().remove::<HandOver>() else {
            return Ok(of_handler);
        };
        if matches!(self.parts.method, Method::HEAD | Method::OPTIONS) {
            return Ok(of_handler);
        }
        self.check_origin(&hand_over)?;
        let served = Box::pin(self.serve(hand_over)).await;
        let mut response = served.unwrap_or_else(|status| error::json(&status));
        keep_headers(of_handler.headers(), response.headers_mut());
        Ok(response)
    }

    fn check_origin(&self, hand_over: &HandOver) -> Result<(), Status> {
        let Self { edge, parts, .. } = self;
        let mut request = Request::new(());
        *request.uri_mut() = parts.uri.clone();
        *request.headers_mut() = parts.headers.clone();
        if hand_over.method.is_connection() || hand_over.method.is_streamed_command() {
            // The opening is a command, which not even a link or an image of another site may cause.
            *request.method_mut() = Method::POST;
            name_page(request.headers_mut());
        }
        if pages::check_for_site(&edge.options.hosts, edge.cors.as_ref(), &request)?
            == SiteSender::Trusted
        {
            return Ok(());
        }
        let sentence = "a handler can hand over only the pages of its own origin; name another origin in \
                        --cors-allowed-origins, and have a proxy pass on the header host with its port";
        // Browsers do not show the body of this response.
        tracing::warn!(reason = sentence, "a hand-over was refused");
        Err(Status::permission_denied(sentence))
    }

    async fn serve(&self, hand_over: HandOver) -> Result<Response<Body>, Status> {
        let Self { edge, routes, parts, connection, remote, request_id } = *self;
        let HandOver { service, method, payload, metadata } = hand_over;
        let descriptor = method.descriptor.clone();
        let mut endpoint = Endpoint::new(descriptor, Callee::Function { service, method });
        endpoint.is_handed_over = true;
        // A connection watches the end of the login itself. For other streams it is the deadline.
        let mut timeout_ms = None;
        if !endpoint.is_connection()
            && let Some(left) = time_to_expiry(&metadata)?
        {
            timeout_ms = Some(left.min(limits::STREAM_DEADLINE_MAX).as_millis().to_string());
        }
        let head = Head { metadata, connect_timeout_ms: timeout_ms.as_deref(), ..Head::default() };
        let mut exchange =
            Exchange::new(edge, routes, parts, connection, remote, head, request_id.clone());
        let mut response = if socket::is_asked(parts) {
            let handed = Some((Arc::new(endpoint), payload));
            socket::accept(&mut exchange, edge.backend.clone(), handed)?
        } else if is_http_body(&endpoint.output) {
            stream::raw(&mut exchange, &endpoint, payload).await?
        } else {
            stream::http(&mut exchange, &endpoint, payload).await?
        };
        if let Some(slot) = &exchange.answer_metadata {
            answer_metadata::write_head(slot, Protocol::Http(None), response.headers_mut());
        }
        Ok(response)
    }
}

/// Over plain HTTP, only the referrer tells which page has sent a browser's GET, and another site can hide it.
fn name_page(headers: &mut HeaderMap) {
    let is_browser =
        headers.get(USER_AGENT).is_some_and(|agent| agent.as_bytes().starts_with(b"Mozilla/"));
    if is_browser && !headers.contains_key(ORIGIN) {
        let page = pages::referer(headers).and_then(|page| HeaderValue::from_str(page).ok());
        headers.insert(ORIGIN, page.unwrap_or(HeaderValue::from_static("null")));
    }
}

/// Keeps the handler's cookies and policies, but not what it says of its own empty body.
fn keep_headers(of_handler: &HeaderMap, headers: &mut HeaderMap) {
    for (name, value) in of_handler {
        let is_of_body = name == ETAG
            || matches!(
                name.as_str(),
                "content-type" | "content-length" | "content-encoding" | "x-accel-buffering"
            );
        if !is_of_body && !name.as_str().starts_with("sec-websocket-") {
            headers.append(name, value.clone());
        }
    }
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
}
