//! gRPC over HTTP/2, and gRPC-Web, which has its trailers in the body, as bytes or as base64 text.
//!
//! Unary calls use framing of our own rather than tonic's codec for streams: one piece of bytes in and
//! one out, which costs one copy and no task.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::{Bytes, BytesMut};
use http::header::CONTENT_TYPE;
use http::{HeaderValue, Method, Response, Version};

use crate::body::Body;
use crate::exchange::Exchange;
use crate::incoming::RequestContent;
use crate::stream::FramedReply;
use crate::stream::format::StreamFormat;
use crate::stream::keep_alive;
use crate::{answer_metadata, error, stream};
use stead_codec::frame::{GRPC_ENCODING, GZIP};
use stead_codec::{compression, frame};
use stead_common::Status;
use stead_wasm::AnswerMetadata;

/// Enough for the trailers of a success.
const TRAILERS_ROOM: usize = 32;

pub async fn serve(exchange: &mut Exchange<'_>, body: RequestContent) -> Response<Body> {
    if exchange.parts.version < Version::HTTP_2 {
        let sentence = "gRPC needs HTTP/2; over HTTP/1.1 use gRPC-Web, Connect or JSON";
        return error::json(&Status::unimplemented(sentence).with_http(505));
    }
    let gzip = compression::accepts_gzip(exchange.head.grpc_accept_encoding);
    match reply(exchange, body, StreamFormat::Grpc { gzip }).await {
        Ok(FramedReply::Streamed(body)) => respond(body, "application/grpc", gzip),
        Ok(FramedReply::One(reply)) => {
            let (framed, compressed) = frame::frame(&reply, gzip, 0);
            respond(ended(exchange, framed.freeze()), "application/grpc", compressed)
        }
        Err(status) => match &exchange.answer_metadata {
            // Headers and trailers of the function stay apart.
            Some(slot) if slot.get() != AnswerMetadata::default() => {
                let mut trailers = answer_metadata::trailers(&exchange.answer_metadata);
                error::grpc_trailers(&status, &mut trailers);
                respond(Body::grpc(None, trailers), "application/grpc", false)
            }
            _ => error::grpc(&status),
        },
    }
}

/// The only message of an answer, and its trailers.
fn ended(exchange: &Exchange<'_>, framed: Bytes) -> Body {
    let mut trailers = answer_metadata::trailers(&exchange.answer_metadata);
    if trailers.is_empty() {
        return Body::grpc_ok(framed);
    }
    trailers.insert(frame::GRPC_STATUS, HeaderValue::from_static("0"));
    Body::grpc(Some(framed), trailers)
}

pub async fn serve_web(
    exchange: &mut Exchange<'_>,
    body: RequestContent,
    text: bool,
) -> Response<Body> {
    let gzip = compression::accepts_gzip(exchange.head.grpc_accept_encoding);
    let (mut out, mut compressed) = (BytesMut::new(), false);
    let format = StreamFormat::GrpcWeb { gzip, text };
    let failure = match reply(exchange, body, format).await {
        Ok(FramedReply::Streamed(body)) => return respond(body, format.content_type(), gzip),
        Ok(FramedReply::One(reply)) => {
            (out, compressed) = frame::frame(&reply, gzip, TRAILERS_ROOM);
            None
        }
        Err(status) => Some(status),
    };
    let added = answer_metadata::trailers(&exchange.answer_metadata);
    // The message and the trailers become one text.
    let binary = StreamFormat::GrpcWeb { gzip, text: false };
    out.extend_from_slice(&binary.end_with(failure.as_ref(), &added));
    let body = if text { BASE64_STANDARD.encode(&out).into() } else { out.freeze() };
    respond(Body::full(body), format.content_type(), compressed)
}

pub fn respond(body: Body, content_type: &'static str, compressed: bool) -> Response<Body> {
    // Proxies for gRPC itself hold nothing back, and its clients would take the header for metadata.
    let is_plain_stream = body.is_stream() && content_type != "application/grpc";
    let mut response = Response::new(body);
    let headers = response.headers_mut();
    if is_plain_stream {
        keep_alive::pass_at_once(headers);
    }
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    if compressed {
        headers.insert(GRPC_ENCODING, GZIP);
    }
    response
}

async fn reply(
    exchange: &mut Exchange<'_>,
    body: RequestContent,
    format: StreamFormat,
) -> Result<FramedReply, Status> {
    check(exchange)?;
    let endpoint = exchange.endpoint()?;
    if endpoint.streams() {
        return Box::pin(stream::grpc(exchange, &endpoint, format, body)).await;
    }
    let deadline = exchange.deadline()?;
    let is_text = matches!(format, StreamFormat::GrpcWeb { text: true, .. });
    let payload = exchange.read_message(body, exchange.head.grpc_encoding, is_text).await?;
    exchange.call(&endpoint, payload, deadline).await.map(FramedReply::One)
}

/// Refuses a request before its body is read.
fn check(exchange: &Exchange<'_>) -> Result<(), Status> {
    if exchange.parts.method != Method::POST {
        return Err(Status::invalid_argument("a gRPC call is a POST").with_http(405));
    }
    match exchange.head.grpc_encoding {
        None | Some("identity" | "gzip") => Ok(()),
        Some(name) => Err(frame::unknown_encoding(name)),
    }
}
