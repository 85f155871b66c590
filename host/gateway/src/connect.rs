//! The Connect protocol's unary form: plain POST with protobuf or JSON, and GET for methods without
//! side effects. A plain JSON POST to a method's full name is handled in the same way.

use bytes::Bytes;
use http::header::{CONTENT_ENCODING, CONTENT_TYPE, HeaderValue, VARY};
use http::{HeaderName, Response};

use crate::body::Body;
use crate::etag::AnswerTag;
use crate::exchange::Exchange;
use crate::incoming::RequestContent;
use crate::limits;
use crate::protocol::Codec;
use crate::representation::usable_encodings;
use crate::route::Endpoint;
use crate::{error, query, stream};
use stead_codec::compression;
use stead_codec::json_write::EnumFormat;
use stead_common::Status;
use stead_common::budget::{Budget, Reservation};

/// The metadata with which a function sees the query string of a GET.
const QUERY: &str = "stead-query";
const ACCEPT_ENCODING: HeaderName = HeaderName::from_static("accept-encoding");

pub async fn post(
    exchange: &mut Exchange<'_>,
    endpoint: &Endpoint,
    codec: Codec,
    body: RequestContent,
) -> Response<Body> {
    exchange.span.route("POST", &endpoint.path);
    if endpoint.streams() {
        let answer = Box::pin(lines(exchange, endpoint, codec, body)).await;
        return answer.unwrap_or_else(|status| error::json(&status));
    }
    let result = called(exchange, endpoint, codec, body).await;
    answer(
        result,
        codec,
        usable_encodings(exchange.head.accept_encoding, &exchange.answer_metadata),
    )
}

async fn called(
    exchange: &mut Exchange<'_>,
    endpoint: &Endpoint,
    codec: Codec,
    body: RequestContent,
) -> Result<Bytes, Status> {
    let deadline = exchange.deadline()?;
    check_version(exchange.head.connect_version)?;
    let body = exchange.read(body, false).await?;
    let body = compression::decode(body, exchange.head.content_encoding, &mut exchange.held)?;
    let payload = codec.to_proto(&endpoint.input, body)?;
    let reply = exchange.call(endpoint, payload, deadline).await?;
    encode(endpoint, codec, reply)
}

/// A plain POST of JSON to a method whose answer streams.
async fn lines(
    exchange: &mut Exchange<'_>,
    endpoint: &Endpoint,
    codec: Codec,
    body: RequestContent,
) -> Result<Response<Body>, Status> {
    stream::check_http(endpoint)?;
    if codec == Codec::Proto {
        let sentence = format!("{} streams; send application/connect+proto", endpoint.path);
        return Err(Status::invalid_argument(sentence).with_http(415));
    }
    let body = exchange.read(body, false).await?;
    let body = compression::decode(body, exchange.head.content_encoding, &mut exchange.held)?;
    let payload = codec.to_proto(&endpoint.input, body)?;
    stream::http(exchange, endpoint, payload).await
}

pub async fn get(exchange: &mut Exchange<'_>, endpoint: &Endpoint) -> Response<Body> {
    let mut codec = Codec::Json;
    let mut tag = None;
    let result = async {
        let deadline = exchange.deadline()?;
        let (message, of_query) =
            from_query(exchange.parts.uri.query().unwrap_or_default(), &mut exchange.held)?;
        codec = of_query;
        if endpoint.streams() {
            let sentence = format!("{} streams; call it with a POST", endpoint.path);
            return Err(Status::unimplemented(sentence).with_http(405));
        }
        let payload = codec.to_proto(&endpoint.input, message)?;
        let query = exchange.parts.uri.query().unwrap_or_default().to_owned();
        exchange.head.metadata.push((QUERY.to_owned(), query));
        let reply = exchange.call(endpoint, payload, deadline).await?;
        tag = AnswerTag::of(endpoint, &reply);
        encode(endpoint, codec, reply)
    };
    let result = result.await;
    let known = tag.as_ref().and_then(|tag| tag.not_modified(&exchange.parts.headers));
    let mut response = known.unwrap_or_else(|| {
        answer(
            result,
            codec,
            usable_encodings(exchange.head.accept_encoding, &exchange.answer_metadata),
        )
    });
    if let Some(tag) = tag {
        tag.describe(response.headers_mut());
    }
    response
}

fn encode(endpoint: &Endpoint, codec: Codec, reply: Bytes) -> Result<Bytes, Status> {
    match codec {
        Codec::Proto => Ok(reply),
        Codec::Json => Ok(endpoint.reply_to_json(reply, EnumFormat::Names)?.into()),
    }
}

fn answer(
    result: Result<Bytes, Status>,
    codec: Codec,
    accept_encoding: Option<&str>,
) -> Response<Body> {
    match result {
        Ok(bytes) => {
            let content_type = match codec {
                Codec::Proto => HeaderValue::from_static("application/proto"),
                Codec::Json => error::JSON,
            };
            ok(bytes, content_type, accept_encoding)
        }
        Err(status) => {
            let mut response = error::json(&status);
            if status.code == stead_common::Code::Unimplemented {
                let known = HeaderValue::from_static("gzip,identity");
                response.headers_mut().insert(ACCEPT_ENCODING, known);
            }
            response
        }
    }
}

/// A success, compressed if the client accepts that and the body is large enough.
pub fn ok(
    bytes: Bytes,
    content_type: HeaderValue,
    accept_encoding: Option<&str>,
) -> Response<Body> {
    let compressed = match bytes.len() >= limits::COMPRESS_BYTES_MIN {
        true if compression::accepts_gzip(accept_encoding) => compression::gzip(&bytes),
        _ => None,
    };
    let encoded = compressed.is_some();
    let mut response = Response::new(Body::full(compressed.map_or(bytes, Bytes::from)));
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, content_type);
    if encoded {
        headers.insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
        headers.insert(VARY, HeaderValue::from_static("accept-encoding"));
    }
    response
}

fn check_version(version: Option<&str>) -> Result<(), Status> {
    match version {
        None | Some("1") => Ok(()),
        Some(other) => Err(Status::invalid_argument(format!(
            "connect-protocol-version must be 1, not {other:?}"
        ))),
    }
}

/// The message of `?encoding=json&message=..&base64=1&compression=gzip&connect=v1`.
fn from_query(query: &str, held: &mut Reservation<&Budget>) -> Result<(Bytes, Codec), Status> {
    let mut codec = None;
    let (mut message, mut base64, mut compression) = (None, false, None);
    for pair in query::pairs(query) {
        let (name, value) = pair?;
        match (&*name, &*value) {
            ("encoding", "json") => codec = Some(Codec::Json),
            ("encoding", "proto") => codec = Some(Codec::Proto),
            ("message", _) => message = Some(value),
            ("base64", "1") => base64 = true,
            ("compression", _) => compression = Some(value),
            ("connect", "v1") => {}
            (name, value) => {
                return Err(Status::invalid_argument(format!(
                    "a Connect GET has no query parameter {name}={value:?}"
                )));
            }
        }
    }
    let (Some(message), Some(codec)) = (message, codec) else {
        return Err(Status::invalid_argument(
            "a Connect GET needs the query parameters encoding (json or proto) and message",
        ));
    };
    let bytes = match base64 {
        true => {
            use base64::Engine as _;
            base64::prelude::BASE64_URL_SAFE_NO_PAD
                .decode(message.trim_end_matches('='))
                .map(Bytes::from)
                .map_err(|_| {
                    Status::invalid_argument("query parameter message is not URL-safe base64")
                })?
        }
        false => Bytes::from(message),
    };
    Ok((compression::decode(bytes, compression.as_deref(), held)?, codec))
}
