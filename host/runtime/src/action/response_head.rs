//! Checks the status and the headers that an HTTP handler has given.

use http::header::{CONNECTION, CONTENT_LENGTH};
use http::{HeaderMap, HeaderName, HeaderValue, Response, StatusCode};
use stead_proto::web::v1::{HandlerResponse, Header};

use crate::limits::{HANDLER_HEADER_BYTES_MAX, HANDLER_HEADERS_MAX};
use stead_common::text;
use stead_registry::kind::call::RESERVED;

/// Whether a header belongs to one connection or to the host, so that it passes to and from no handler.
pub fn is_kept_from_handlers(name: &HeaderName) -> bool {
    let name = name.as_str();
    matches!(
        name,
        "connection"
            | "http2-settings"
            | "keep-alive"
            | "proxy-connection"
            | "te"
            | "trailer"
            | "transfer-encoding"
            | "upgrade"
    ) || name.starts_with(RESERVED)
}

/// Whether a line of `connection` names the header, which then belongs to that connection too (RFC 9110, 7.6.1).
pub fn is_named_in(connection: &HeaderValue, name: &HeaderName) -> bool {
    let mut options = connection.as_bytes().split(|byte| *byte == b',');
    options.any(|option| option.trim_ascii().eq_ignore_ascii_case(name.as_str().as_bytes()))
}

/// The error is a sentence for the handler's author. It shows no value, which may be a secret.
pub(super) fn read(first: &HandlerResponse) -> Result<Response<()>, String> {
    let HandlerResponse { status, headers, .. } = first;
    let code = u16::try_from(*status).ok().filter(|code| (200..600).contains(code));
    let mut head = Response::new(());
    *head.status_mut() = code
        .and_then(|code| StatusCode::from_u16(code).ok())
        .ok_or_else(|| format!("the status of the response is {status}; it must be 200 to 599"))?;
    let bytes: usize = headers.iter().map(|it| it.name.len() + it.value.len()).sum();
    if headers.len() > HANDLER_HEADERS_MAX || bytes > HANDLER_HEADER_BYTES_MAX {
        return Err(format!(
            "a response may have {HANDLER_HEADERS_MAX} headers with {HANDLER_HEADER_BYTES_MAX} bytes together"
        ));
    }
    let mut connection = Vec::new();
    for Header { name, value } in headers {
        let name = HeaderName::from_bytes(name.as_bytes())
            .map_err(|_| format!("{:?} is not the name of a header", text::clip(name, 64)))?;
        // HTTP/2 forbids spaces around a value.
        let value = HeaderValue::from_bytes(value.trim_ascii())
            .ok()
            .filter(|_| memchr::memchr2(b'\r', b'\n', value).is_none())
            .ok_or_else(|| {
                format!("the value of header {name} has a line end or another control character; percent-encode it")
            })?;
        if name == CONNECTION {
            connection.push(value);
        } else if !is_kept_from_handlers(&name) {
            head.headers_mut().append(name, value);
        }
    }
    for line in connection {
        let named: Vec<_> =
            head.headers().keys().filter(|name| is_named_in(&line, name)).cloned().collect();
        for name in named {
            head.headers_mut().remove(name);
        }
    }
    Ok(head)
}

/// Removes `content-length`. Returns its value if all its lines are the same number.
pub(super) fn take_length(headers: &mut HeaderMap) -> Option<u64> {
    let first = headers.get(CONTENT_LENGTH)?;
    let agree = headers.get_all(CONTENT_LENGTH).iter().all(|other| other == first);
    headers.remove(CONTENT_LENGTH)?.to_str().ok()?.parse().ok().filter(|_| agree)
}
