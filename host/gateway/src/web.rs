//! Requests for HTTP handlers and static files. They get what no method of a service takes.

mod compressed_stream;
mod hand_over;
pub mod own_openapi;
mod preflight;
mod request_head;
mod upload;

use std::sync::Arc;

use futures_util::TryStreamExt as _;
use futures_util::future::BoxFuture;
use http::header::{
    ACCEPT_ENCODING, ACCESS_CONTROL_ALLOW_ORIGIN, ACCESS_CONTROL_REQUEST_METHOD, AUTHORIZATION,
    CACHE_CONTROL, CONTENT_LENGTH, ORIGIN, SEC_WEBSOCKET_KEY, SET_COOKIE,
};
use http::request::Parts;
use http::{HeaderValue, Method, Request as HttpRequest, Response, StatusCode};
use http_body::{Body as _, Frame};
use prost::Message as _;
use stead_proto::web::v1::HandlerRequest;

use crate::body::Body;
use crate::call_log::LoggedCall;
use crate::client_rates::PendingPreflight;
use crate::connections::ConnectionNumber;
use crate::edge::Edge;
use crate::edge_span::EdgeSpan;
use crate::head::{self, X_REQUEST_ID};
use crate::incoming::RequestContent;
use crate::limits;
use crate::mounts::{Mount, MountedHandler};
use crate::pages::SiteSender;
use crate::protocol::Protocol;
use crate::remote::RemoteEnd;
use crate::route::{Binding, Callee, Routes};
use crate::stream::keep_alive;
use crate::web::hand_over::HandedClient;
use crate::web::preflight::OriginGrant;
use crate::web::upload::RequestUpload;
use crate::{
    answer_metadata, error, exchange, pages, raw_body, static_files, template, write_tokens,
};
use stead_common::telemetry::HttpLabels;
use stead_common::{Status, clock, text};
use stead_runtime::action::{HandlerBody, HandlerVisit, Input};
use stead_runtime::request::{KnownWrites, Request, SentBy};

/// A request on its way through a mount.
struct WebExchange<'a> {
    edge: &'a Edge,
    remote: &'a RemoteEnd,
    parts: &'a Parts,
    scheme: &'static str,
    request_id: Arc<str>,
    /// The handler's: the caller's trace, and the claims of a valid token.
    metadata: Vec<(String, String)>,
    span: EdgeSpan,
    logged: LoggedCall,
    writes: Option<Arc<KnownWrites>>,
    /// Headers for an error that the handler passes on.
    of_error: answer_metadata::Slot,
    /// The handler's permission for the calling page, if the host has asked for it.
    grant: Option<OriginGrant>,
}

/// None if the request is for a method, or lies under no prefix.
pub fn mount_of<'a>(
    routes: &'a Routes,
    request: &HttpRequest<RequestContent>,
) -> Option<&'a Mount> {
    let (path, headers) = (request.uri().path(), request.headers());
    let mount = routes.mounts.iter().find(|mount| mount.prefix.strip(path).is_some())?;
    if !path.starts_with('/')
        || request.method() == Method::CONNECT
        || routes.by_path.contains_key(path)
        || headers.contains_key("stead-short-names")
    {
        return None;
    }
    let segments = template::segments(path);
    // The caller of a method that is not deployed needs the error of its protocol, not a page.
    let is_call = || {
        !matches!(Protocol::of(pages::media_type(headers)), Protocol::Http(_))
            || headers.contains_key("connect-protocol-version")
            || matches!(segments[..], [service, _] if routes.has_service(service))
    };
    if mount.prefix.is_root() && is_call() {
        return None;
    }
    let meant = match *request.method() {
        Method::OPTIONS => {
            headers.get(ACCESS_CONTROL_REQUEST_METHOD).and_then(|it| it.to_str().ok())
        }
        Method::HEAD => Some("GET"),
        // A document's socket opens at the route of its POST.
        Method::GET if headers.contains_key(SEC_WEBSOCKET_KEY) => Some("POST"),
        _ => None,
    };
    let is_of_other_module = |binding: &Binding| !matches!(&binding.endpoint.callee, Callee::Function { service, .. } if service.module.digest == mount.module.digest);
    let is_taken = routes.templates.methods(&segments).into_iter().any(|method| {
        method == "*"
            || method == request.method().as_str()
            || Some(method) == meant
            || routes.templates.find(method, &segments).is_some_and(is_of_other_module)
    });
    (!is_taken).then_some(mount)
}

pub fn serve<'a>(
    edge: &'a Edge,
    (routes, mount): (&'a Routes, &'a Mount),
    (connection, remote): (ConnectionNumber, &'a RemoteEnd),
    request: HttpRequest<RequestContent>,
) -> BoxFuture<'a, Response<Body>> {
    Box::pin(async move {
        let admitted = head::check_host(&request).and_then(|()| {
            pages::check_for_site(&edge.options.hosts, edge.cors.as_ref(), &request)
        });
        let (parts, body) = request.into_parts();
        let mut exchange = WebExchange::begin(edge, remote, &parts, mount);
        let mut served = match admitted {
            Ok(sender) => exchange.respond(routes, mount, sender, body).await,
            Err(status) => Err(status),
        };
        if let Ok(response) = served {
            let request_id = &exchange.request_id;
            let client =
                HandedClient { edge, routes, parts: &parts, connection, remote, request_id };
            served = client.follow(response).await;
        }
        if let Ok(response) = served {
            let (head, body) = response.into_parts();
            served =
                body.bounded(&edge.answers, connection).map(|it| Response::from_parts(head, it));
        }
        let mut response = exchange.end(mount, served);
        if let Some(folder) = &mount.files {
            static_files::vary_not_found(folder, &parts, &mut response);
        }
        response
    })
}

impl<'a> WebExchange<'a> {
    fn begin(edge: &'a Edge, remote: &'a RemoteEnd, parts: &'a Parts, mount: &Mount) -> Self {
        let headers = &parts.headers;
        let scheme = remote.forwarded_scheme(headers).unwrap_or(edge.options.scheme());
        let entry =
            |name: &str| Some((name.to_owned(), headers.get(name)?.to_str().ok()?.to_owned()));
        let mut metadata: Vec<_> =
            ["traceparent", "tracestate"].into_iter().filter_map(entry).collect();
        let request_id = head::request_id(headers);
        let mut span = EdgeSpan::begin(parts, scheme, Protocol::Http(None), false, &mut metadata);
        span.route(parts.method.as_str(), mount.prefix.as_str());
        let logged = LoggedCall::of_request(parts, &request_id, &span.trace());
        Self {
            edge,
            remote,
            parts,
            scheme,
            request_id,
            metadata,
            span,
            logged,
            writes: None,
            of_error: None,
            grant: None,
        }
    }

    async fn respond(
        &mut self,
        routes: &Routes,
        mount: &Mount,
        sender: SiteSender,
        body: RequestContent,
    ) -> Result<Response<Body>, Status> {
        let (parts, path) = (self.parts, self.parts.uri.path());
        request_head::check_path(path)?;
        let (files, rest) = (mount.files.as_deref(), mount.prefix.strip(path).unwrap_or_default());
        if let Some(file) = files.and_then(|it| static_files::file(it, parts, rest)) {
            return Ok(file);
        }
        let fallback = || {
            static_files::page(files?, parts, rest)
                .or_else(|| static_files::fallback(files?, parts, rest))
        };
        let Some(handler) = &mount.handler else {
            return fallback().or_else(|| static_files::refusal(files?, parts, rest)).ok_or_else(
                || Status::not_found(format!("nothing is served at {}", text::clip(path, 200))),
            );
        };
        self.writes = routes.with_views.then(|| write_tokens::read(&parts.headers));
        self.of_error = routes.with_answer_metadata.then(Arc::default);
        if sender == SiteSender::OtherForm && !handler.settings.takes_cross_site_forms {
            self.grant = Box::pin(self.ask_for_grant(handler)).await;
            let is_granted =
                self.grant.as_ref().is_some_and(|grant| grant.admits_form(&parts.headers));
            if !(is_granted && Box::pin(self.refuses_strangers(handler)).await) {
                return Err(pages::refusal_of_form(&parts.headers));
            }
        }
        let called = Box::pin(self.call(handler, body)).await;
        // A handler that has failed, or has no room, gets no further request.
        let is_refused = called.as_ref().is_err_and(|status| status.http_status() < 500);
        if is_refused && sender != SiteSender::Trusted && self.grant.is_none() {
            self.grant = Box::pin(self.ask_for_grant(handler)).await;
        }
        let response = called?;
        if response.status() == StatusCode::NOT_FOUND
            && let Some(mut page) = fallback()
        {
            keep_cookies(&response, &mut page);
            return Ok(page);
        }
        Ok(response)
    }

    async fn ask_for_grant(&mut self, handler: &MountedHandler) -> Option<OriginGrant> {
        let parts = preflight::before(self.parts)?;
        let response = self.call_with_preflight(handler, &parts).await.ok()?;
        OriginGrant::of(&response, &parts.headers)
    }

    /// Middleware that is given `*` and credentials may echo every origin, as Starlette's does. That names none.
    async fn refuses_strangers(&mut self, handler: &MountedHandler) -> bool {
        let Some(mut parts) = preflight::before(self.parts) else { return false };
        parts.headers.insert(ORIGIN, HeaderValue::from_static("https://stranger.invalid"));
        match self.run_preflight(handler, &parts, true, None).await {
            Ok(response) => OriginGrant::of(&response, &parts.headers).is_none(),
            Err(status) => status.http_status() == 403,
        }
    }

    async fn call_with_preflight(
        &mut self,
        handler: &MountedHandler,
        parts: &Parts,
    ) -> Result<Response<Body>, Status> {
        let Self { edge, remote, .. } = *self;
        let MountedHandler { service, method, .. } = handler;
        let address = remote.client_address(&parts.headers);
        let limits = method.edge.as_ref().map(|options| &options.limits[..]).unwrap_or_default();
        let pending = match edge.backend.client_rates() {
            Some(rates) if handler.is_limited() => {
                rates.admit_preflight(service.name.as_str(), limits, address).await?
            }
            _ => None,
        };
        self.run_preflight(handler, parts, pending.is_some(), pending).await
    }

    async fn run_preflight(
        &mut self,
        handler: &MountedHandler,
        parts: &Parts,
        is_free: bool,
        pending: Option<PendingPreflight>,
    ) -> Result<Response<Body>, Status> {
        let Self { edge, remote, .. } = *self;
        let head = request_head::read(parts, remote, self.scheme, &edge.options.hosts, edge.port)?;
        let address = remote.client_address(&parts.headers);
        let visit = HandlerVisit { address, body_bytes: 0, is_head: false, is_preflight: is_free };
        let request = self.request(handler, &head, self.metadata.clone());
        run_handler(edge, handler, parts, request, None, visit, pending).await
    }

    async fn call(
        &mut self,
        handler: &MountedHandler,
        body: RequestContent,
    ) -> Result<Response<Body>, Status> {
        let Self { edge, remote, parts, .. } = *self;
        if preflight::is_preflight(parts) && body.is_end_stream() {
            return Box::pin(self.call_with_preflight(handler, parts)).await;
        }
        let MountedHandler { settings, method, .. } = handler;
        let head = request_head::read(parts, remote, self.scheme, &edge.options.hosts, edge.port)?;
        let address = remote.client_address(&parts.headers);
        if let Some(tokens) = &edge.options.tokens
            && parts.headers.contains_key(AUTHORIZATION)
        {
            // Any other credentials are for the handler to judge.
            self.metadata.extend(tokens.claims(&parts.headers, None).await.unwrap_or_default());
            self.logged.name_user(&self.metadata);
        }
        if let (Some(options), Some(rates)) = (&method.edge, edge.backend.client_rates()) {
            rates.admit(&options.limits, &self.metadata, address)?;
        }
        let mut held = edge.bodies.of(address).reserve();
        let (body, rest) =
            RequestUpload::begin(body, parts.version, settings.body_bytes_max, &mut held).await?;
        let is_head = parts.method == Method::HEAD;
        let visit = HandlerVisit { address, body_bytes: body.len(), is_head, is_preflight: false };
        let metadata = std::mem::take(&mut self.metadata);
        let request =
            self.request(handler, &HandlerRequest { body, more: rest.is_some(), ..head }, metadata);
        let response = run_handler(edge, handler, parts, request, rest, visit, None).await;
        let is_deferred =
            response.as_ref().is_err_and(|status| matches!(status.http_status(), 429 | 503));
        if handler.is_limited()
            && !is_deferred
            && parts.headers.contains_key(ORIGIN)
            && let Some(rates) = edge.backend.client_rates()
        {
            rates.refund_preflights(handler.service.name.as_str(), address);
        }
        response
    }

    fn request(
        &self,
        handler: &MountedHandler,
        head: &HandlerRequest,
        metadata: Vec<(String, String)>,
    ) -> Request {
        let MountedHandler { service, method, .. } = handler;
        Request {
            metadata,
            deadline: clock::now() + limits::STREAM_DEADLINE_MAX,
            request_id: self.request_id.clone(),
            trace: self.span.trace(),
            answer_metadata: self.of_error.clone(),
            writes: self.writes.clone(),
            sent_by: SentBy::Client,
            ..Request::new(service.clone(), method.clone(), head.encode_to_vec().into())
        }
    }

    fn end(mut self, mount: &Mount, served: Result<Response<Body>, Status>) -> Response<Body> {
        let (mut response, reason) = match served {
            Ok(response) => (response, String::new()),
            Err(status) => {
                exchange::log_failure(&status, &self.request_id, mount.prefix.as_str());
                let mut response = error::json(&status);
                if let Some(slot) = &self.of_error {
                    answer_metadata::write_head(slot, Protocol::Http(None), response.headers_mut());
                }
                if let Some(grant) = self.grant.take() {
                    grant.decorate(response.headers_mut());
                }
                (response, status.message)
            }
        };
        // A handler's own CORS comes first.
        if let Some(cors) = &self.edge.cors
            && !response.headers().contains_key(ACCESS_CONTROL_ALLOW_ORIGIN)
        {
            match cors.preflight(&self.parts.method, &self.parts.headers) {
                Some(preflight) => response = preflight,
                None => cors.decorate(self.parts.headers.get(ORIGIN), response.headers_mut()),
            }
        }
        if let Some(writes) = &self.writes {
            write_tokens::write(writes, response.headers_mut());
        }
        if let Ok(id) = HeaderValue::from_str(&self.request_id) {
            response.headers_mut().entry(X_REQUEST_ID).or_insert(id);
        }
        let labels =
            HttpLabels { prefix: mount.prefix.to_arc(), status: response.status().as_u16() };
        self.edge.options.metrics.http_responses.get_or_create(&labels).inc();
        self.span.responded(&response);
        self.logged.responded(response.status(), &reason);
        response
    }
}

async fn run_handler(
    edge: &Edge,
    handler: &MountedHandler,
    parts: &Parts,
    request: Request,
    rest: Option<Input>,
    visit: HandlerVisit,
    pending: Option<PendingPreflight>,
) -> Result<Response<Body>, Status> {
    let actions =
        edge.backend.actions().ok_or_else(|| Status::internal("this port has no actions"))?;
    let settings = handler.settings.clone();
    let handled: BoxFuture<'_, _> = match pending {
        Some(pending) => {
            let actions = actions.clone();
            let handled = async move { actions.handle(settings, request, rest, visit).await };
            Box::pin(preflight::settle(pending, handled))
        }
        None => actions.handle(settings, request, rest, visit),
    };
    let (mut head, body) = handled.await?.into_parts();
    let encodings = parts.headers.get(ACCEPT_ENCODING).and_then(|value| value.to_str().ok());
    match body {
        HandlerBody::Whole(bytes) => {
            let _converting = if bytes.len() >= limits::LARGE_MESSAGE_BYTES {
                edge.conversions.for_reply(bytes.len()).await?
            } else {
                None
            };
            Ok(raw_body::transfer(Response::from_parts(head, bytes), parts, encodings, &None))
        }
        HandlerBody::Streamed(mut pieces) => {
            if visit.is_head {
                raw_body::describe_get(&mut head, parts, encodings);
            } else {
                if !head.headers.contains_key(CONTENT_LENGTH) {
                    keep_alive::pass_at_once(&mut head.headers);
                }
                pieces =
                    compressed_stream::negotiate(&edge.compressors, &mut head, encodings, pieces);
            }
            Ok(Response::from_parts(head, Body::new(pieces.map_ok(Frame::data))))
        }
    }
}

/// Middleware may have begun or renewed a session in the response that the fallback page replaces.
fn keep_cookies(replaced: &Response<Body>, page: &mut Response<Body>) {
    for cookie in replaced.headers().get_all(SET_COOKIE) {
        page.headers_mut().append(SET_COOKIE, cookie.clone());
        page.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("private, no-cache"));
    }
}
