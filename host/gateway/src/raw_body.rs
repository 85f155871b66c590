//! Replies that are sent as they are: `google.api.HttpBody`, and `google.rpc.HttpResponse` with `raw_response`.

use bytes::Bytes;
use http::header::{CONTENT_ENCODING, CONTENT_LENGTH, CONTENT_TYPE, ETAG, VARY};
use http::request::Parts;
use http::response::Parts as ResponseParts;
use http::{HeaderName, HeaderValue, Method, Response, StatusCode};
use prost::Message as _;
use stead_proto::google::api::HttpBody;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::answer_metadata::{self, Slot};
use crate::body::Body;
use crate::etag::{self, AnswerTag};
use crate::limits::{COMPRESS_BYTES_MIN, HEADER_BYTES_MAX, HEADERS_MAX};
use crate::representation::Representation;
use stead_codec::compression;
use stead_common::{Code, Status, text};
use stead_wasm::AnswerMetadata;

const UNKNOWN_TYPE: HeaderValue = HeaderValue::from_static("application/octet-stream");

#[derive(Clone, PartialEq, prost::Message)]
struct RpcHttpResponse {
    #[prost(int32, tag = "1")]
    status: i32,
    #[prost(message, repeated, tag = "3")]
    headers: Vec<RpcHttpHeader>,
    #[prost(bytes = "bytes", tag = "4")]
    body: Bytes,
}

#[derive(Clone, PartialEq, prost::Message)]
struct RpcHttpHeader {
    #[prost(string, tag = "1")]
    key: String,
    #[prost(string, tag = "2")]
    value: String,
}

pub fn content_type(body: &HttpBody) -> HeaderValue {
    let content_type = HeaderValue::from_bytes(body.content_type.as_bytes());
    content_type.ok().filter(|value| !value.is_empty()).unwrap_or(UNKNOWN_TYPE)
}

/// The command may be stored, so this is no INTERNAL, which promises that nothing was.
pub fn unsendable(fault: String) -> Status {
    Status::new(Code::Unknown, format!("the method has run, but {fault}"))
}

pub fn of_body(reply: Bytes) -> Result<Response<Bytes>, Status> {
    let body = HttpBody::decode(reply)
        .map_err(|_| Status::internal("the reply is not a valid google.api.HttpBody"))?;
    let content_type = content_type(&body);
    let mut response = Response::new(body.data.into());
    response.headers_mut().insert(CONTENT_TYPE, content_type);
    Ok(response)
}

pub fn of_response(reply: Bytes) -> Result<Response<Bytes>, Status> {
    let RpcHttpResponse { status, headers, body } = RpcHttpResponse::decode(reply)
        .map_err(|_| unsendable("its reply is not a valid google.rpc.HttpResponse".into()))?;
    let has_content = !matches!(status, 204 | 205 | 304) && !body.is_empty();
    let mut response = Response::new(if has_content { body } else { Bytes::new() });
    *response.status_mut() = match status {
        0 | 200..=599 => StatusCode::from_u16(status as u16).unwrap_or_default(),
        _ => return Err(unsendable(format!("its status {status} is not 200 to 599"))),
    };
    let bytes: usize = headers.iter().map(|it| it.key.len() + it.value.len()).sum();
    if headers.len() > HEADERS_MAX || bytes > HEADER_BYTES_MAX {
        return Err(unsendable(format!(
            "its response has more than {HEADERS_MAX} headers, or more than {HEADER_BYTES_MAX} bytes in them"
        )));
    }
    for RpcHttpHeader { key, value } in headers {
        // As bytes: from text, `http` takes only ASCII, and the name of a file may have more.
        let (Ok(name), Ok(value)) =
            (HeaderName::try_from(&key), HeaderValue::from_bytes(value.as_bytes()))
        else {
            let name = text::printable(&key, 64);
            return Err(unsendable(format!(
                "its header {name:?} has a character that HTTP forbids, such as a line end"
            )));
        };
        if name == CONTENT_TYPE
            || name == CONTENT_ENCODING
            || !AnswerMetadata::is_reserved(name.as_str())
        {
            response.headers_mut().append(name, value);
        }
    }
    if has_content {
        // Otherwise a browser would guess, and might run a user's text.
        response.headers_mut().entry(CONTENT_TYPE).or_insert(UNKNOWN_TYPE);
    }
    Ok(response)
}

/// Compresses the body, or leaves it out for a client that has it. The function's `own` headers are added later.
pub fn transfer(
    response: Response<Bytes>,
    request: &Parts,
    accept_encoding: Option<&str>,
    own: &Slot,
) -> Response<Body> {
    let (mut head, mut body) = response.into_parts();
    let [kind, mut tag] = [CONTENT_TYPE, ETAG].map(|name| {
        head.headers.get(&name).cloned().or_else(|| answer_metadata::header(own, &name))
    });
    let kind = kind.as_ref().and_then(|kind| kind.to_str().ok()).unwrap_or_default();
    let Representation { is_fixed, is_never_stored } = Representation::of(&head.headers, own);
    let may_compress = body.len() >= COMPRESS_BYTES_MIN
        && is_compressible(kind)
        && !is_fixed
        && head.status != StatusCode::PARTIAL_CONTENT;
    // A cache replaces the `vary` of its compressed copy with that of a 304.
    let may_renew_compressed = head.status == StatusCode::NOT_MODIFIED && !is_fixed;
    if may_compress || may_renew_compressed {
        head.headers.append(VARY, HeaderValue::from_static("accept-encoding"));
    }
    if head.status == StatusCode::OK && matches!(request.method, Method::GET | Method::HEAD) {
        if tag.is_none() && !body.is_empty() && !is_never_stored {
            let hash = xxh3_64_with_seed(&body, xxh3_64(kind.as_bytes()));
            tag = AnswerTag::of_hash(hash).map(AnswerTag::into_value);
            head.headers.extend(tag.clone().map(|tag| (ETAG, tag)));
        }
        if tag.is_some_and(|tag| etag::is_known(&tag, &request.headers)) {
            make_not_modified(&mut head);
            return Response::from_parts(head, Body::empty());
        }
    }
    if may_compress
        && compression::accepts_gzip(accept_encoding)
        && let Some(compressed) = compression::gzip(&body)
    {
        head.headers.insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
        head.headers.remove(CONTENT_LENGTH);
        body = compressed.into();
    }
    Response::from_parts(head, Body::full(body))
}

/// Fits a response to HEAD, whose body the handler has left out, to what [`transfer`] makes of the response to GET.
pub fn describe_get(head: &mut ResponseParts, request: &Parts, accept_encoding: Option<&str>) {
    if may_compress_unseen(head) {
        head.headers.append(VARY, HeaderValue::from_static("accept-encoding"));
        // HEAD may lack the length, but must have no other than GET (RFC 9110, 8.6).
        if compression::accepts_gzip(accept_encoding) {
            head.headers.remove(CONTENT_LENGTH);
        }
    }
    let is_known = head.headers.get(ETAG).is_some_and(|tag| etag::is_known(tag, &request.headers));
    if head.status == StatusCode::OK && is_known {
        make_not_modified(head);
    }
}

/// Whether the host may compress a body of which it has only the head.
pub fn may_compress_unseen(head: &ResponseParts) -> bool {
    let text = |name: HeaderName| head.headers.get(name).and_then(|value| value.to_str().ok());
    let length = text(CONTENT_LENGTH).and_then(|length| length.parse::<usize>().ok());
    length.is_none_or(|length| length >= COMPRESS_BYTES_MIN)
        && text(CONTENT_TYPE).is_some_and(is_compressible)
        && head.status != StatusCode::PARTIAL_CONTENT
        && !Representation::of(&head.headers, &None).is_fixed
}

/// A cache copies the headers of a 304 to its stored response, which may have another encoding.
fn make_not_modified(head: &mut ResponseParts) {
    head.status = StatusCode::NOT_MODIFIED;
    for name in
        ["content-type", "content-length", "content-encoding", "content-digest", "content-md5"]
    {
        head.headers.remove(name);
    }
}

/// Most other types are compressed already.
fn is_compressible(content_type: &str) -> bool {
    let essence = content_type.split(';').next().unwrap_or_default().trim().to_ascii_lowercase();
    essence.starts_with("text/")
        || ["json", "xml", "javascript", "yaml", "wasm"].iter().any(|end| essence.ends_with(end))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn page(name: &str, value: &str) -> Response<Bytes> {
        let response = Response::builder()
            .header(CONTENT_TYPE, "text/plain")
            .header("cache-control", "public");
        response.header(name, value).body(Bytes::from(vec![b'a'; 10_000])).unwrap()
    }

    #[test]
    fn a_header_keeps_text_that_is_not_ascii() {
        let value = "attachment; filename=\"März.pdf\"";
        let headers =
            vec![RpcHttpHeader { key: "content-disposition".into(), value: value.into() }];
        let reply = RpcHttpResponse { status: 200, headers, body: Bytes::new() }.encode_to_vec();
        let sent = of_response(reply.into()).unwrap();
        assert_eq!(sent.headers()["content-disposition"].as_bytes(), value.as_bytes());
    }

    #[test]
    fn a_body_whose_exact_bytes_a_header_describes_is_not_compressed() {
        let (request, ()) = http::Request::new(()).into_parts();
        for (name, value, is_compressed) in [
            ("accept-ranges", "none", true),
            ("accept-ranges", "bytes", false),
            ("etag", "W/\"1\"", true),
            ("etag", "\"1\"", false),
            ("cache-control", "max-age=1, No-Transform", false),
            ("content-digest", "sha-256=:AA==:", false),
            ("repr-digest", "sha-256=:AA==:", false),
        ] {
            let sent = transfer(page(name, value), &request, Some("gzip"), &None);
            assert_eq!(
                sent.headers().contains_key(CONTENT_ENCODING),
                is_compressed,
                "{name}: {value}"
            );
        }
    }

    #[test]
    fn responses_without_a_body_agree_with_the_compressed_one() {
        let (mut request, ()) = http::Request::new(()).into_parts();
        for (encodings, has_length) in [(None, true), (Some("gzip"), false)] {
            let (mut head, _) = page("content-length", "10000").into_parts();
            describe_get(&mut head, &request, encodings);
            assert_eq!(head.headers.contains_key(CONTENT_LENGTH), has_length);
            assert_eq!(head.headers[VARY], "accept-encoding");
        }
        let own = Response::builder().status(304).body(Bytes::new()).unwrap();
        assert_eq!(transfer(own, &request, None, &None).headers()[VARY], "accept-encoding");

        request.headers.insert("if-none-match", HeaderValue::from_static("*"));
        let known = transfer(page("content-encoding", "br"), &request, None, &None);
        assert_eq!(known.status(), 304);
        assert!(!known.headers().contains_key(CONTENT_ENCODING));
    }
}
