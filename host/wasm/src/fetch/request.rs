//! Makes an HTTP request of what an action gives to `fetch`.

use bytes::Bytes;
use http::header::{CONTENT_LENGTH, USER_AGENT};
use http::{HeaderMap, HeaderName, HeaderValue, Method, Uri};
use http_body_util::{BodyExt, Full};
use wasmtime_wasi_http::{DEFAULT_FORBIDDEN_HEADERS, WasiBody};

use crate::bindings::stead::function::http as wit;
use crate::bindings::stead::function::types;
use crate::limits;
use stead_common::text;

/// Why a request cannot be sent. It shows no credentials.
#[derive(Debug, thiserror::Error)]
pub(super) enum UnsendableRequest {
    #[error("the request has more than {} bytes; stream its body", limits::HTTP_BODY_BYTES_MAX)]
    LargeBody,
    #[error("the headers have more than {} bytes", limits::HTTP_FIELDS_BYTES_MAX)]
    LargeHeaders,
    #[error("the URL has more than {} bytes", limits::HTTP_URL_BYTES_MAX)]
    LongUrl,
    #[error("{shown:?} is no URL: {error}")]
    MalformedUrl { shown: String, error: url::ParseError },
    #[error("{0}")]
    UnusableUrl(String),
    #[error("{0:?} is no HTTP method")]
    Method(String),
    #[error("{0:?} is no name of a header")]
    HeaderName(String),
    #[error("the value of the header {0} has characters that no header can have")]
    HeaderValue(String),
    #[error("the header {0} belongs to the host; leave it out")]
    HeaderOfHost(String),
}

pub(super) fn outgoing(
    request: wit::Request,
    is_upload: bool,
) -> Result<http::Request<WasiBody>, UnsendableRequest> {
    let wit::Request { method, url, headers, body, timeout_ms: _ } = request;
    let (uri, method) = (uri_of(&url)?, method_of(&method)?);
    if body.len() > limits::HTTP_BODY_BYTES_MAX {
        return Err(UnsendableRequest::LargeBody);
    }
    let mut fields = HeaderMap::new();
    let mut bytes = 0;
    for types::MetadataEntryResult { name, value } in headers {
        let (name, value) = field(&name, &value)?;
        bytes += name.as_str().len() + value.len();
        if bytes > limits::HTTP_FIELDS_BYTES_MAX {
            return Err(UnsendableRequest::LargeHeaders);
        }
        if name == CONTENT_LENGTH && !is_upload && value != body.len().to_string() {
            return Err(UnsendableRequest::HeaderOfHost(name.to_string()));
        }
        if name == USER_AGENT || name == CONTENT_LENGTH {
            fields.remove(&name);
        }
        fields.try_append(name, value).map_err(|_| UnsendableRequest::LargeHeaders)?;
    }
    let body = Full::new(Bytes::from(body)).map_err(|never| match never {}).boxed_unsync();
    let mut request = http::Request::new(body);
    (*request.method_mut(), *request.uri_mut(), *request.headers_mut()) = (method, uri, fields);
    Ok(request)
}

/// A valid URL is sent as it is, because a signature may cover it. Any other is read as browsers read it.
fn uri_of(text: &str) -> Result<Uri, UnsendableRequest> {
    if text.len() > limits::HTTP_URL_BYTES_MAX {
        return Err(UnsendableRequest::LongUrl);
    }
    let as_it_is = stead_common::url::parse(text).map_err(UnsendableRequest::UnusableUrl);
    if text.is_ascii() && as_it_is.is_ok() || !text.contains("://") {
        return as_it_is;
    }
    match url::Url::parse(text) {
        Ok(url) => stead_common::url::parse(url.as_str()).map_err(UnsendableRequest::UnusableUrl),
        Err(error) => {
            Err(UnsendableRequest::MalformedUrl { shown: stead_common::url::shown(text), error })
        }
    }
}

fn method_of(text: &str) -> Result<Method, UnsendableRequest> {
    use Method as M;
    let usual = [M::GET, M::HEAD, M::POST, M::PUT, M::PATCH, M::DELETE, M::OPTIONS];
    match usual.into_iter().find(|usual| usual.as_str().eq_ignore_ascii_case(text)) {
        Some(method) => Ok(method),
        None if text.is_empty() => Ok(Method::GET),
        None => text.parse().map_err(|_| UnsendableRequest::Method(text::printable(text, 32))),
    }
}

/// Each character of a value is one byte. White space around it is no part of it.
fn field(name: &str, value: &str) -> Result<(HeaderName, HeaderValue), UnsendableRequest> {
    // Of `authorization: Bearer KEY` as a name, only the name is shown.
    let shown = text::printable(name.split_inclusive(':').next().unwrap_or_default(), 64);
    let Ok(name) = name.parse::<HeaderName>() else {
        return Err(UnsendableRequest::HeaderName(shown));
    };
    if DEFAULT_FORBIDDEN_HEADERS.contains(&name) {
        return Err(UnsendableRequest::HeaderOfHost(shown));
    }
    let value = value.trim_matches([' ', '\t', '\r', '\n']);
    let bytes: Option<Vec<u8>> = value.chars().map(|c| u8::try_from(c).ok()).collect();
    let value = bytes.and_then(|bytes| HeaderValue::from_bytes(&bytes).ok());
    Ok((name, value.ok_or(UnsendableRequest::HeaderValue(shown))?))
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
        let sent =
            outgoing(request("https://api.test:8443/a?b=c#d", &headers), false).expect("valid");
        assert_eq!((sent.method(), sent.uri().path()), (&Method::GET, "/a"));
        assert_eq!(sent.uri().query(), Some("b=c"));
        assert_eq!(sent.headers()[USER_AGENT], "mine");
        let accepted: Vec<_> =
            sent.headers().get_all("accept").iter().map(HeaderValue::as_bytes).collect();
        assert_eq!(accepted, [&b"a"[..], b"caf\xe9"]);
        let back = crate::fetch::entries(sent.headers()).expect("small");
        assert!(back.iter().any(|entry| entry.value == "caf\u{e9}"));
    }

    #[test]
    fn a_url_is_mended_as_in_a_browser_unless_it_is_valid() {
        for (url, sent) in [
            (
                "https://a.test/a b/\u{e9}?q=a b%20\u{e9}",
                "https://a.test/a%20b/%C3%A9?q=a%20b%20%C3%A9",
            ),
            (" https://a.test/?q=\"a\"\n", "https://a.test/?q=%22a%22"),
            ("https://b\u{fc}cher.test", "https://xn--bcher-kva.test/"),
            ("https://a.test:443/a/../b?q='c'", "https://a.test:443/a/../b?q='c'"),
        ] {
            assert_eq!(uri_of(url).expect(url).to_string(), sent);
        }
    }

    #[test]
    fn what_cannot_be_sent_is_refused_with_a_reason() {
        let large = "v".repeat(limits::HTTP_FIELDS_BYTES_MAX);
        for (url, headers, fault) in [
            ("", vec![], "is no URL"),
            ("api.test/a", vec![], "begins with https://"),
            ("ftp://api.test", vec![], "begins with https://"),
            ("https://ada:secret@api test/?key=secret", vec![], "is no URL"),
            ("https://api.test:65536", vec![], "port"),
            ("https://api.test", vec![("x: secret", "")], "no name of a header"),
            ("https://api.test", vec![("a b", "")], "no name of a header"),
            ("https://api.test", vec![("content-length", "1")], "belongs to the host"),
            ("https://api.test", vec![("connection", "close")], "belongs to the host"),
            ("https://api.test", vec![("x", "a\r\nb: c")], "no header can have"),
            ("https://api.test", vec![("x", "\u{20ac}")], "no header can have"),
            ("https://api.test", vec![("x", &*large)], "more than 65536 bytes"),
        ] {
            let refused = outgoing(request(url, &headers), false).expect_err("refused").to_string();
            assert!(refused.contains(fault) && !refused.contains("secret"), "{url}: {refused}");
        }
    }
}
