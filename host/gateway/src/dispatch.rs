//! Finds the protocol of a request and has it answered.

use std::pin::pin;

use http::header::{CONTENT_LENGTH, CONTENT_TYPE, ORIGIN, WWW_AUTHENTICATE};
use http::request::Parts;
use http::{HeaderValue, Method, Request, Response, StatusCode};
use tracing::Instrument;

use crate::body::Body;
use crate::connections::ConnectionNumber;
use crate::cors::Cors;
use crate::edge::Edge;
use crate::edge_span::EdgeSpan;
use crate::exchange::Exchange;
use crate::head::{self, Head, X_REQUEST_ID};
use crate::incoming::RequestContent;
use crate::protocol::{Codec, Protocol};
use crate::remote::RemoteEnd;
use crate::route::Routes;
use crate::stream::format::StreamFormat;
use crate::{
    answer_metadata, connect, error, grpc, http_json, own_credentials, pages, socket, stream, web,
    write_tokens,
};
use stead_common::Status;

/// Answers any request. The future is dropped when the client disconnects.
///
/// Each `async fn` on the way of a call copies its arguments and its result. So there are few of them, and
/// everything that a plain unary call does not need is boxed.
pub async fn handle(
    edge: &Edge,
    connection: ConnectionNumber,
    remote: &RemoteEnd,
    mut request: Request<RequestContent>,
) -> Response<Body> {
    let routes = edge.backend.routes();
    let is_head = *request.method() == Method::HEAD;
    if !routes.mounts.is_empty()
        && let Some(mount) = web::mount_of(&routes, &request)
    {
        if !edge.backend.wants(request.uri().path()) {
            let response = web::serve(edge, (&routes, mount), (connection, remote), request).await;
            return if is_head { without_content(response) } else { response };
        }
        if let Some(attempt) = web::own_openapi::attempt(&request) {
            let response = web::serve(edge, (&routes, mount), (connection, remote), attempt).await;
            if web::own_openapi::is_document(&response) {
                return if is_head { without_content(response) } else { response };
            }
        }
    }
    let preflight = |cors: &Cors| cors.preflight(request.method(), request.headers());
    if let Some(response) = edge.cors.as_ref().and_then(preflight) {
        return response;
    }
    let content_type = request.headers().get(CONTENT_TYPE).cloned();
    if let Err(status) = head::check_host(&request)
        .and_then(|()| pages::check(&edge.options.hosts, edge.cors.as_ref(), &request))
    {
        return refused(content_type.as_ref(), &status);
    }
    if let Some(cors) = &edge.cors {
        pages::withhold_cookies(&edge.options.hosts, cors, &mut request);
    }
    let origin = edge.cors.as_ref().and_then(|_| request.headers().get(ORIGIN).cloned());
    let request_id = head::request_id(request.headers());
    let id_header = HeaderValue::from_str(&request_id);
    let span = tracing::debug_span!("request", id = %request_id, path = request.uri().path());
    let mut response = 'answer: {
        if edge.backend.wants(request.uri().path()) {
            match edge.backend.intercept(request).instrument(span.clone()).await {
                Ok(response) => break 'answer response,
                Err(returned) => request = returned,
            }
        }
        let (parts, body) = request.into_parts();
        pin!(unary(edge, connection, remote, &routes, &parts, body, request_id))
            .instrument(span)
            .await
    };
    if response.status() == StatusCode::UNAUTHORIZED {
        response
            .headers_mut()
            .entry(WWW_AUTHENTICATE)
            .or_insert(HeaderValue::from_static("Bearer"));
    }
    match std::mem::replace(response.body_mut(), Body::empty()).bounded(&edge.answers, connection) {
        Ok(body) => *response.body_mut() = body,
        Err(status) => response = refused(content_type.as_ref(), &status),
    }
    if let Ok(id) = id_header {
        response.headers_mut().insert(X_REQUEST_ID, id);
    }
    if let Some(cors) = &edge.cors {
        cors.decorate(origin.as_ref(), response.headers_mut());
    }
    if is_head { without_content(response) } else { response }
}

/// The answer to HEAD says how long the answer to GET is.
fn without_content(mut response: Response<Body>) -> Response<Body> {
    if let Some(bytes) = http_body::Body::size_hint(response.body()).exact()
        && !matches!(response.status(), StatusCode::NO_CONTENT | StatusCode::NOT_MODIFIED)
    {
        response.headers_mut().entry(CONTENT_LENGTH).or_insert_with(|| bytes.into());
    }
    response.map(|_| Body::empty())
}

/// Renders an error in the protocol of the request, for requests that the protocol has not handled itself.
pub fn refused(content_type: Option<&HeaderValue>, status: &Status) -> Response<Body> {
    let name = content_type.and_then(|value| value.to_str().ok()?.split(';').next());
    let mut response = match Protocol::of(name.map(str::trim)) {
        Protocol::Grpc | Protocol::GrpcWeb { .. } => error::grpc(status),
        Protocol::Connect(codec) => {
            Response::new(Body::full(StreamFormat::Connect { codec }.end(Some(status))))
        }
        Protocol::Http(_) | Protocol::UnknownGrpc => {
            return error::json(status);
        }
    };
    if let Some(content_type) = content_type {
        response.headers_mut().insert(CONTENT_TYPE, content_type.clone());
    }
    response
}

async fn unary(
    edge: &Edge,
    connection: ConnectionNumber,
    remote: &RemoteEnd,
    routes: &Routes,
    parts: &Parts,
    body: RequestContent,
    request_id: std::sync::Arc<str>,
) -> Response<Body> {
    let mut head = Head::read(&parts.headers);
    if let Some(tokens) = &edge.options.tokens {
        let of_editor = socket::editor_token(parts, &*edge.backend);
        let bearer = socket::bearer(&parts.headers).or(of_editor.as_deref());
        match tokens.claims(&parts.headers, bearer).await {
            Ok(claims) => head.metadata.extend(claims),
            Err(status) if own_credentials::checks_credentials(routes, parts, &status) => {}
            Err(status) => {
                let mut response = refused(parts.headers.get(CONTENT_TYPE), &status);
                response.headers_mut().insert(error::STEAD_ERROR, error::NOT_RUN);
                return response;
            }
        }
    }
    let protocol = Protocol::of(head.content_type);
    let is_connect = head.connect_version.is_some();
    let mut exchange = Exchange::new(edge, routes, parts, connection, remote, head, request_id);
    if edge.options.traces {
        let metadata = &mut exchange.head.metadata;
        exchange.span = EdgeSpan::begin(parts, exchange.scheme, protocol, is_connect, metadata);
    }
    let mut response = match socket::is_asked(parts) {
        true => Box::pin(socket::serve(&mut exchange, edge.backend.clone())).await,
        false => answered_by(&mut exchange, protocol, body).await,
    };
    exchange.span.responded(&response);
    if let Some(slot) = exchange.answer_metadata.take() {
        answer_metadata::write_head(&slot, protocol, response.headers_mut());
    }
    if let Some(writes) = &exchange.writes {
        write_tokens::write(writes, response.headers_mut());
    }
    if let Some(position) = exchange.feed_position.take() {
        response.headers_mut().insert("stead-feed-position", position);
    }
    response
}

async fn answered_by(
    exchange: &mut Exchange<'_>,
    protocol: Protocol,
    body: RequestContent,
) -> Response<Body> {
    let parts = exchange.parts;
    match protocol {
        Protocol::Grpc => Box::pin(grpc::serve(exchange, body)).await,
        Protocol::GrpcWeb { text } => Box::pin(grpc::serve_web(exchange, body, text)).await,
        Protocol::Connect(codec) => Box::pin(stream::connect(exchange, codec, body)).await,
        Protocol::UnknownGrpc => {
            let sentence = "gRPC and gRPC-Web are supported only with the protobuf encoding";
            error::json(&Status::invalid_argument(sentence).with_http(415))
        }
        Protocol::Http(codec) => {
            // A POST without a body needs no content type.
            let codec = codec.or_else(|| {
                let empty =
                    exchange.head.content_type.is_none() && http_body::Body::is_end_stream(&body);
                empty.then_some(Codec::Json)
            });
            if let Some(codec) = codec
                && parts.method == Method::POST
            {
                if let Some(endpoint) = exchange.routes.by_path.get(parts.uri.path()) {
                    return connect::post(exchange, endpoint, codec, body).await;
                }
                if exchange.head.short_names {
                    return Box::pin(by_short_name(exchange, codec, body)).await;
                }
            }
            http_json::serve(exchange, body).await
        }
    }
}

async fn by_short_name(
    exchange: &mut Exchange<'_>,
    codec: Codec,
    body: RequestContent,
) -> Response<Body> {
    match exchange.endpoint_by_short_name() {
        Ok(endpoint) => connect::post(exchange, &endpoint, codec, body).await,
        Err(status) => error::json(&exchange.not_found(status)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_client_gets_the_error_that_it_can_read() {
        let status = Status::unauthenticated("wrong token");
        let response = refused(None, &status);
        assert_eq!(response.status(), 401);
        for kind in ["application/grpc+proto", "application/grpc-web"] {
            let response = refused(Some(&HeaderValue::from_static(kind)), &status);
            assert_eq!(response.status(), 200);
            assert_eq!(response.headers()["content-type"], kind);
            assert_eq!(response.headers()["grpc-status"], "16");
        }
        let connect = HeaderValue::from_static("application/connect+json");
        assert_eq!(refused(Some(&connect), &status).status(), 200);
    }
}
