//! The host's side of `stead:function/http`: an action sends a request and waits for the whole answer.

use std::time::Duration;

use bytes::Bytes;
use http::header::{CONTENT_LENGTH, HOST, USER_AGENT};
use http::{HeaderMap, HeaderName, HeaderValue, Method, Uri};
use http_body_util::{BodyExt, Full};
use wasmtime::StoreContextMut;
use wasmtime::component::Linker;
use wasmtime_wasi_http::{DEFAULT_FORBIDDEN_HEADERS, Error, RequestOptions, WasiBody};

use crate::bindings::stead::function::http as wit;
use crate::bindings::stead::function::types;
use crate::calls::{resume, suspend};
use crate::contract::Rejection;
use crate::convert;
use crate::failure::Interrupt;
use crate::granted::Granted;
use crate::http::send;
use crate::store::StoreData;
use stead_common::budget::Reservation;
use stead_common::{Code, Origin, limits, text};

/// The linker accepts 0.1.x for 0.1.0.
const INTERFACE: &str = "stead:function/http@0.1.0";

const AGENT: HeaderValue = HeaderValue::from_static(concat!("stead/", env!("CARGO_PKG_VERSION")));

const ONLY_ACTIONS: Interrupt = Interrupt::Forbidden(
    "the function sent an HTTP request, which only an action may; an entity lets an action do it, with \
     an effect or a forward",
);

type FetchResult = (Result<wit::Response, types::Rejection>,);

/// For entities and views.
pub fn forbid(linker: &mut Linker<StoreData>) -> wasmtime::Result<()> {
    linker.instance(INTERFACE)?.func_wrap("fetch", |_, (_,): (wit::Request,)| {
        Err::<FetchResult, _>(wasmtime::Error::new(ONLY_ACTIONS))
    })
}

/// For actions.
pub fn add_to_linker(linker: &mut Linker<StoreData>) -> wasmtime::Result<()> {
    let mut http = linker.instance(INTERFACE)?;
    http.func_wrap_async("fetch", |store, (request,)| Box::new(fetch(store, request)))
}

async fn fetch(
    mut store: StoreContextMut<'_, StoreData>,
    request: wit::Request,
) -> wasmtime::Result<FetchResult> {
    let Some(granted) = store.data().granted.clone() else {
        return Err(wasmtime::Error::new(ONLY_ACTIONS));
    };
    suspend(&mut store);
    let answer = exchange(granted, request).await;
    resume(&mut store);
    Ok((answer.map_err(convert::lower_rejection),))
}

async fn exchange(granted: Granted, request: wit::Request) -> Result<wit::Response, Rejection> {
    let timeout = request.timeout_ms.map(|ms| Duration::from_millis(ms.into()));
    let mut reservation = Reservation::new(granted.outside.bodies.clone());
    reservation.add(request.body.len()).map_err(|_| no_room())?;
    let request = outgoing(request)?;
    let origin = Origin::of(request.uri()).map(|origin| origin.to_string()).unwrap_or_default();
    let answered = async {
        let sent = send(granted, request, RequestOptions::default()).await;
        let (response, io) = sent.map_err(|error| explained(error, &origin))?;
        let (head, body) = response.into_parts();
        let (mut io, mut body) =
            (Box::into_pin(io), Box::pin(read(body, &origin, &mut reservation)));
        // When the connection has ended, what it has received is still to be read.
        let body = tokio::select! {
            body = &mut body => body?,
            _ = &mut io => body.await?,
        };
        Ok::<_, Rejection>((head, body))
    };
    let (head, body) = match timeout {
        None => answered.await?,
        Some(timeout) => tokio::time::timeout(timeout, answered).await.unwrap_or_else(|_| {
            let message = format!("{origin} did not answer within {timeout:?}");
            Err(rejection(Code::DeadlineExceeded, message))
        })?,
    };
    let headers = entries(&head.headers)?;
    Ok(wit::Response { status: head.status.as_u16(), headers, body })
}

async fn read(
    mut body: WasiBody,
    origin: &str,
    reservation: &mut Reservation,
) -> Result<Vec<u8>, Rejection> {
    let mut bytes = Vec::new();
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(|error| explained(error, origin))?;
        // Trailers are not passed on.
        let Ok(data) = frame.into_data() else { continue };
        reservation.add(data.len()).map_err(|_| no_room())?;
        bytes.extend_from_slice(&data);
    }
    Ok(bytes)
}

fn outgoing(request: wit::Request) -> Result<http::Request<WasiBody>, Rejection> {
    let wit::Request { method, url, headers, body, timeout_ms: _ } = request;
    let shown = text::printable(&url, 256);
    let other = || invalid(format!("{shown:?} is no URL that begins with https:// or http://"));
    if !url.contains("://") {
        return Err(other());
    }
    let uri: Uri = url.parse().map_err(|error| invalid(format!("{shown:?} is no URL: {error}")))?;
    let (Some(_), Some(authority)) = (Origin::of(&uri), uri.authority()) else {
        return Err(other());
    };
    if authority.as_str().contains('@') {
        return Err(invalid(
            "the URL has a user or a password; send them as `authorization`".into(),
        ));
    }
    let method = match method.as_str() {
        "" => Method::GET,
        method => method
            .parse()
            .map_err(|_| invalid(format!("{:?} is no HTTP method", text::printable(method, 32))))?,
    };
    let host = HeaderValue::from_str(authority.as_str())
        .map_err(|_| invalid(format!("{shown:?} has no valid host")))?;
    let mut fields = HeaderMap::with_capacity(headers.len() + 2);
    fields.insert(USER_AGENT, AGENT);
    for types::MetadataEntryResult { name, value } in headers {
        let (name, value) = field(&name, &value)?;
        if name == USER_AGENT {
            fields.insert(name, value);
        } else {
            fields.append(name, value);
        }
    }
    fields.insert(HOST, host);
    if field_bytes(&fields) > limits::HTTP_FIELDS_BYTES_MAX {
        let max = limits::HTTP_FIELDS_BYTES_MAX;
        return Err(invalid(format!("the headers have more than {max} bytes")));
    }
    let body = Full::new(Bytes::from(body)).map_err(|never| match never {}).boxed_unsync();
    let mut request = http::Request::new(body);
    (*request.method_mut(), *request.uri_mut(), *request.headers_mut()) = (method, uri, fields);
    Ok(request)
}

/// Each character of a value is one byte.
fn field(name: &str, value: &str) -> Result<(HeaderName, HeaderValue), Rejection> {
    let shown = text::printable(name, 64);
    let name: HeaderName =
        name.parse().map_err(|_| invalid(format!("{shown:?} is no name of a header")))?;
    if DEFAULT_FORBIDDEN_HEADERS.contains(&name) || name == CONTENT_LENGTH {
        return Err(invalid(format!("the header {shown} belongs to the host; leave it out")));
    }
    let bytes: Option<Vec<u8>> = value.chars().map(|c| u8::try_from(c).ok()).collect();
    let value = bytes.and_then(|bytes| HeaderValue::from_bytes(&bytes).ok()).ok_or_else(|| {
        invalid(format!("the value of the header {shown} has characters that no header can have"))
    })?;
    Ok((name, value))
}

fn entries(fields: &HeaderMap) -> Result<Vec<types::MetadataEntryResult>, Rejection> {
    if field_bytes(fields) > limits::HTTP_FIELDS_BYTES_MAX {
        let max = limits::HTTP_FIELDS_BYTES_MAX;
        let message = format!("the headers of the answer have more than {max} bytes");
        return Err(rejection(Code::ResourceExhausted, message));
    }
    let entry = |(name, value): (&HeaderName, &HeaderValue)| types::MetadataEntryResult {
        name: name.as_str().to_owned(),
        value: value.as_bytes().iter().map(|byte| char::from(*byte)).collect(),
    };
    Ok(fields.iter().map(entry).collect())
}

fn field_bytes(fields: &HeaderMap) -> usize {
    fields.iter().map(|(name, value)| name.as_str().len() + value.len()).sum()
}

fn explained(error: Error, origin: &str) -> Rejection {
    let max = limits::HTTP_BODY_BYTES_MAX;
    let (code, message) = match error {
        Error::HttpRequestDenied => (
            Code::PermissionDenied,
            format!("{origin} is not granted to this module; deploy it with --allow {origin}"),
        ),
        Error::ConnectionLimitReached => (
            Code::ResourceExhausted,
            format!(
                "{} requests of this module are open, and there may be no more; try again later",
                limits::HTTP_REQUESTS_AT_ONCE_MAX
            ),
        ),
        Error::HttpRequestBodySize(_) => {
            (Code::InvalidArgument, format!("the request has more than {max} bytes"))
        }
        Error::HttpResponseBodySize(_) => {
            (Code::ResourceExhausted, format!("the answer of {origin} has more than {max} bytes"))
        }
        Error::ConnectionTimeout | Error::ConnectionReadTimeout | Error::HttpResponseTimeout => {
            (Code::DeadlineExceeded, format!("{origin} did not answer in time: {error}"))
        }
        error => (Code::Unavailable, format!("{origin} cannot be reached: {error}")),
    };
    rejection(code, message)
}

fn no_room() -> Rejection {
    let message = "the bodies that actions are fetching now are too large for the node to hold; try \
                   again later";
    rejection(Code::ResourceExhausted, message.into())
}

fn invalid(message: String) -> Rejection {
    rejection(Code::InvalidArgument, message)
}

fn rejection(code: Code, message: String) -> Rejection {
    Rejection { code, message, details: Vec::new() }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(url: &str, headers: &[(&str, &str)]) -> wit::Request {
        let entry = |(name, value): &(&str, &str)| types::MetadataEntryResult {
            name: (*name).into(),
            value: (*value).into(),
        };
        wit::Request {
            method: String::new(),
            url: url.into(),
            headers: headers.iter().map(entry).collect(),
            body: b"body".to_vec(),
            timeout_ms: None,
        }
    }

    #[test]
    fn a_request_is_sent_as_it_was_meant() {
        let headers = [("accept", "a"), ("accept", "caf\u{e9}"), ("user-agent", "mine")];
        let sent = outgoing(request("https://api.test:8443/a?b=c#d", &headers)).expect("valid");
        assert_eq!((sent.method(), sent.uri().path()), (&Method::GET, "/a"));
        assert_eq!(sent.uri().query(), Some("b=c"));
        assert_eq!(sent.headers()[HOST], "api.test:8443");
        assert_eq!(sent.headers()[USER_AGENT], "mine");
        let accepted: Vec<_> =
            sent.headers().get_all("accept").iter().map(HeaderValue::as_bytes).collect();
        assert_eq!(accepted, [&b"a"[..], b"caf\xe9"]);
        let back = entries(sent.headers()).expect("small");
        assert!(back.iter().any(|entry| entry.value == "caf\u{e9}"));
    }

    #[test]
    fn what_cannot_be_sent_is_refused_with_a_reason() {
        let large = "v".repeat(limits::HTTP_FIELDS_BYTES_MAX);
        for (url, headers, fault) in [
            ("", vec![], "is no URL"),
            ("api.test/a", vec![], "begins with https://"),
            ("ftp://api.test", vec![], "begins with https://"),
            ("https://ada:pw@api.test", vec![], "`authorization`"),
            ("https://api.test", vec![("a b", "")], "no name of a header"),
            ("https://api.test", vec![("content-length", "1")], "belongs to the host"),
            ("https://api.test", vec![("connection", "close")], "belongs to the host"),
            ("https://api.test", vec![("x", "a\r\nb: c")], "no header can have"),
            ("https://api.test", vec![("x", "\u{20ac}")], "no header can have"),
            ("https://api.test", vec![("x", &*large)], "more than 65536 bytes"),
        ] {
            let refused = outgoing(request(url, &headers)).expect_err("refused");
            assert_eq!(refused.code, Code::InvalidArgument);
            assert!(refused.message.contains(fault), "{url}: {}", refused.message);
        }
    }
}
