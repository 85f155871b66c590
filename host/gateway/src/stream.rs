//! Calls whose request, answer or both are streams, in each protocol.
//!
//! | protocol     | request streams | answer streams | how the answer ends                          |
//! |--------------|-----------------|----------------|----------------------------------------------|
//! | gRPC         | yes             | yes            | trailers                                     |
//! | gRPC-Web     | no              | yes            | a frame of trailers                          |
//! | Connect      | yes (HTTP/2)    | yes            | an envelope with JSON                        |
//! | HTTP/JSON    | no              | yes            | the body's end; an error is a last line      |
//! | server-sent  | no              | yes            | `event: end`, or `event: error`              |
//!
//! The host reads a message of the request when the guest asks for it, and takes a message of the answer when the
//! client has room for it. So HTTP/2's flow control reaches the guest.

pub mod connection;
pub mod format;
pub mod keep_alive;

mod answer;
mod input;
mod read_ahead;
pub mod source;

use bytes::Bytes;
use futures_util::TryFutureExt as _;
use http::header::{ACCEPT, CACHE_CONTROL, CONTENT_TYPE};
use http::{HeaderName, HeaderValue, Response, Version};

use crate::backend::Streamed;
use crate::body::Body;
use crate::exchange::{Exchange, log_failure};
use crate::incoming::RequestContent;
use crate::limits;
use crate::protocol::Codec;
use crate::route::Endpoint;
use crate::stream::answer::StreamedAnswer;
use crate::stream::format::StreamFormat;
use crate::stream::input::Framed;
use crate::stream::source::AnswerSource;
use crate::{answer_metadata, error, grpc, head};
use stead_common::Status;
use stead_common::clock::Instant;
use stead_runtime::action::Replies;

const LAST_EVENT_ID: HeaderName = HeaderName::from_static("last-event-id");

/// The answer in a protocol that frames its messages.
pub enum FramedReply {
    /// The only message, without its frame.
    One(Bytes),
    Streamed(Body),
}

/// gRPC or gRPC-Web, of a method that streams.
pub async fn grpc(
    exchange: &mut Exchange<'_>,
    endpoint: &Endpoint,
    format: StreamFormat,
    body: RequestContent,
) -> Result<FramedReply, Status> {
    if let StreamFormat::GrpcWeb { text, .. } = format
        && (endpoint.needs_both_directions() || text && endpoint.client_streams)
    {
        return Err(Status::unimplemented(format!(
            "the request of {} streams, which gRPC-Web cannot; use gRPC, or Connect over HTTP/2",
            endpoint.path
        )));
    }
    let deadline = exchange.stream_deadline()?;
    framed(exchange, endpoint, format, body, deadline).await
}

/// Connect's streaming form. Errors are in the last envelope, so the HTTP status is always 200.
pub async fn connect(
    exchange: &mut Exchange<'_>,
    codec: Codec,
    body: RequestContent,
) -> Response<Body> {
    let endpoint = exchange.endpoint();
    let format = StreamFormat::Connect { codec };
    let answer = match &endpoint {
        Ok(endpoint) if !endpoint.streams() => {
            let sentence = format!(
                "{} does not stream; send application/proto or application/json",
                endpoint.path
            );
            return error::json(&Status::invalid_argument(sentence).with_http(415));
        }
        Ok(endpoint) => connected(exchange, endpoint, codec, body).await,
        Err(status) => Err(status.clone()),
    };
    let body = answer.unwrap_or_else(|status| {
        let added = answer_metadata::trailers(&exchange.answer_metadata);
        Body::full(format.end_with(Some(&status), &added))
    });
    grpc::respond(body, format.content_type(), false)
}

async fn connected(
    exchange: &mut Exchange<'_>,
    endpoint: &Endpoint,
    codec: Codec,
    body: RequestContent,
) -> Result<Body, Status> {
    let deadline = exchange.stream_deadline()?;
    if exchange.parts.method != http::Method::POST {
        return Err(Status::invalid_argument("a streaming Connect call is a POST"));
    }
    if endpoint.needs_both_directions() && exchange.parts.version < Version::HTTP_2 {
        return Err(Status::unimplemented("a streamed request needs HTTP/2"));
    }
    let format = StreamFormat::Connect { codec };
    match framed(exchange, endpoint, format, body, deadline).await? {
        FramedReply::Streamed(body) => Ok(body),
        FramedReply::One(reply) => {
            let mut answer = format.message(&endpoint.output, reply)?.to_vec();
            let added = answer_metadata::trailers(&exchange.answer_metadata);
            answer.extend_from_slice(&format.end_with(None, &added));
            Ok(Body::full(answer))
        }
    }
}

/// A call by gRPC, gRPC-Web or Connect, which frame their messages alike.
async fn framed(
    exchange: &mut Exchange<'_>,
    endpoint: &Endpoint,
    format: StreamFormat,
    body: RequestContent,
    deadline: Instant,
) -> Result<FramedReply, Status> {
    let (codec, encoding) = match format {
        StreamFormat::Connect { codec } => (codec, exchange.head.connect_content_encoding),
        _ => (Codec::Proto, exchange.head.grpc_encoding),
    };
    let call = if endpoint.client_streams {
        let budget = exchange.bodies.clone();
        let input = Framed::new(body, encoding, codec, endpoint.input.clone(), budget);
        Streamed { payload: Bytes::new(), input: Some(Box::new(input)), replies: None }
    } else {
        let is_text = matches!(format, StreamFormat::GrpcWeb { text: true, .. });
        let message = exchange.read_message(body, encoding, is_text).await?;
        whole(codec.to_proto(&endpoint.input, message)?)
    };
    if endpoint.server_streams {
        let answer = start(exchange, endpoint, format, call, deadline).await?;
        return Ok(FramedReply::Streamed(answer.into_body()));
    }
    let context = exchange.context(endpoint, deadline)?;
    let reply = exchange.backend.stream(endpoint, call, context).await;
    exchange.span.answered(&reply);
    if let Err(status) = &reply {
        log_failure(status, &exchange.request_id, &endpoint.path);
    }
    reply.map(FramedReply::One)
}

/// HTTP/JSON: lines of JSON, or server-sent events if the client accepts them. An error before the first
/// message is an ordinary response with its HTTP status.
pub async fn http(
    exchange: &mut Exchange<'_>,
    endpoint: &Endpoint,
    payload: Bytes,
) -> Result<Response<Body>, Status> {
    let deadline = exchange.stream_deadline()?;
    let events = head::items(&exchange.parts.headers, ACCEPT).any(|item| {
        let name = item.split(';').next().unwrap_or_default().trim();
        name.eq_ignore_ascii_case("text/event-stream")
    });
    let format = if events { StreamFormat::Events } else { StreamFormat::Lines };
    let answer = start(exchange, endpoint, format, whole(payload), deadline).await?;
    let answer = answer.with_first(limits::STREAM_OPENS_WITHIN).await?;
    let mut response = grpc::respond(answer.into_body(), format.content_type(), false);
    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-cache"));
    Ok(response)
}

/// HTTP/JSON of a method whose answers are `google.api.HttpBody`: their bytes, one after the other.
pub async fn raw(
    exchange: &mut Exchange<'_>,
    endpoint: &Endpoint,
    payload: Bytes,
) -> Result<Response<Body>, Status> {
    let deadline = exchange.stream_deadline()?;
    let answer = start(exchange, endpoint, StreamFormat::Raw, whole(payload), deadline).await?;
    let (first, answer) = answer.with_content_type().await?;
    let mut response = Response::new(answer.into_body());
    response.headers_mut().insert(CONTENT_TYPE, first);
    keep_alive::pass_at_once(response.headers_mut());
    Ok(response)
}

/// Refuses methods whose request HTTP/JSON cannot carry. It can carry the opening of a connection that only listens.
pub fn check_http(endpoint: &Endpoint) -> Result<(), Status> {
    if endpoint.client_streams && !endpoint.is_connection() {
        return Err(Status::unimplemented(format!(
            "the request of {} streams; use gRPC, or Connect with application/connect+json",
            endpoint.path
        ))
        .with_http(415));
    }
    Ok(())
}

/// A call whose request is one message.
fn whole(payload: Bytes) -> Streamed {
    Streamed { payload, input: None, replies: None }
}

/// Starts the call and waits until it is accepted.
async fn start(
    exchange: &mut Exchange<'_>,
    endpoint: &Endpoint,
    format: StreamFormat,
    call: Streamed,
    deadline: Instant,
) -> Result<StreamedAnswer, Status> {
    if endpoint.is_live() {
        return start_live(exchange, endpoint, format, call.payload, deadline).await;
    }
    if endpoint.is_connection() {
        return start_connection(exchange, endpoint, format, call, deadline).await;
    }
    let (replies, opened, answers) = Replies::new();
    let context = exchange.context(endpoint, deadline)?;
    let call = Streamed { replies: Some(replies), ..call };
    // The call goes on after the head of its answer.
    let mut span = std::mem::take(&mut exchange.span);
    let call = exchange.backend.stream(endpoint, call, context);
    let running = stead_common::spawn(async move {
        let result = call.await;
        span.answered(&result);
        result
    });
    let source = AnswerSource::call(answers, running);
    let answer = StreamedAnswer::new(format, source, endpoint, exchange);
    // The function may add headers until it sends its first message, and so may the target of a forward. But a client
    // that streams may wait for the head before it sends anything.
    let may_add_headers = match endpoint.client_streams {
        true => endpoint.sets_answer_metadata(),
        false => exchange.answer_metadata.is_some(),
    };
    match opened.await {
        Ok(_) if may_add_headers && !format.is_http() => {
            answer.with_first(limits::STREAM_DEADLINE_MAX).await
        }
        Ok(opening) => {
            let Some(position) = opening.feed_position else { return Ok(answer) };
            exchange.feed_position = HeaderValue::try_from(&position).ok();
            Ok(answer.beginning_at(&position))
        }
        Err(_) => answer.with_first(limits::STREAM_DEADLINE_MAX).await,
    }
}

async fn start_connection(
    exchange: &mut Exchange<'_>,
    endpoint: &Endpoint,
    format: StreamFormat,
    call: Streamed,
    deadline: Instant,
) -> Result<StreamedAnswer, Status> {
    let context = exchange.context(endpoint, deadline)?;
    let opener = exchange.backend.connect(endpoint, context, Some(exchange.client_address()))?;
    // A client that streams may wait for the head before it sends its opening.
    let sends_head_first = call.input.is_some() && !endpoint.sets_answer_metadata();
    let opening = connection::open(opener, call.payload, call.input);
    let messages: connection::EntityMessages = if sends_head_first {
        Box::pin(opening.try_flatten_stream())
    } else {
        let opened = opening.await;
        opened.inspect_err(|status| log_failure(status, &exchange.request_id, &endpoint.path))?
    };
    Ok(StreamedAnswer::new(format, AnswerSource::Connection(messages), endpoint, exchange))
}

/// Starts a live call and waits for its first answer. A browser that connects again says which it has.
async fn start_live(
    exchange: &mut Exchange<'_>,
    endpoint: &Endpoint,
    format: StreamFormat,
    payload: Bytes,
    deadline: Instant,
) -> Result<StreamedAnswer, Status> {
    let seen = exchange.parts.headers.get(LAST_EVENT_ID);
    let seen = seen.and_then(|id| id.to_str().ok()?.parse().ok());
    let context = exchange.context(endpoint, deadline)?;
    let has_timeout = context.has_timeout;
    let caller = exchange.backend.live(endpoint, payload, context, seen).await;
    let caller = caller.inspect_err(|status| {
        log_failure(status, &exchange.request_id, &endpoint.path);
    })?;
    let until = has_timeout.then_some(deadline);
    Ok(StreamedAnswer::new(format, AnswerSource::live(caller, until), endpoint, exchange))
}
