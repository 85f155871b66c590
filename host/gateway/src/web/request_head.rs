//! The head of a request, as an HTTP handler gets it.

use std::borrow::Cow;
use std::sync::Once;

use bytes::Bytes;
use http::header::{CONNECTION, COOKIE, EXPECT, FORWARDED, HOST};
use http::request::Parts;
use http::uri::Authority;
use http::{HeaderName, HeaderValue, Version};
use percent_encoding::{AsciiSet, CONTROLS, percent_decode_str, utf8_percent_encode};
use stead_proto::web::v1::{HandlerRequest, Header};

use crate::pages::{AllowedHosts, split_port};
use crate::remote::{RemoteEnd, X_FORWARDED_HOST, is_forwarded};
use stead_common::Status;
use stead_runtime::action::{is_kept_from_handlers, is_named_in};

/// Parsers of URLs take a backslash for a slash, and would see another path than the host.
const IN_PATH: &AsciiSet = &CONTROLS.add(b'\\');

/// Code that resolved such a path would leave its prefix or its folder.
pub fn check_path(path: &str) -> Result<(), Status> {
    let decoded = Cow::<[u8]>::from(percent_decode_str(path));
    let mut segments = decoded.split(|byte| matches!(byte, b'/' | b'\\'));
    match segments.any(|segment| matches!(segment, b"." | b"..") || segment.contains(&0)) {
        true => Err(Status::invalid_argument(
            "the path has a segment `.` or `..`, or a zero byte; send it without them",
        )),
        false => Ok(()),
    }
}

pub fn read(
    parts: &Parts,
    remote: &RemoteEnd,
    scheme: &str,
    hosts: &AllowedHosts,
    port: Option<u16>,
) -> Result<HandlerRequest, Status> {
    let authority = authority(parts, remote, hosts, port)?;
    let is_other_port = |value: &HeaderValue| {
        let usual = if scheme == "https" { 443 } else { 80 };
        *value != split_port(authority).1.unwrap_or(usual).to_string()
    };
    let header = |name: &str, value: &[u8]| Header {
        name: name.into(),
        value: Bytes::copy_from_slice(value),
    };
    let mut headers = Vec::with_capacity(parts.headers.len() + 1);
    headers.push(header(HOST.as_str(), authority.as_bytes()));
    let connection = parts.headers.get_all(CONNECTION);
    let has_options = connection.iter().any(|line| line != "keep-alive");
    for (name, value) in &parts.headers {
        let is_withheld = is_kept_from_handlers(name)
            || has_options && connection.iter().any(|line| is_named_in(line, name))
            || names_unlisted_host(name, value, hosts)
            || name == "x-forwarded-port" && !hosts.entries().is_empty() && is_other_port(value);
        if !(name == HOST || name == COOKIE || name == EXPECT || is_withheld) {
            headers.push(header(name.as_str(), value.as_bytes()));
        }
    }
    // HTTP/2 may send each cookie on a line of its own.
    let cookies: Vec<_> = parts.headers.get_all(COOKIE).iter().map(HeaderValue::as_bytes).collect();
    if !cookies.is_empty() {
        headers.push(header(COOKIE.as_str(), &cookies.join(&b"; "[..])));
    }
    let mut target: String = utf8_percent_encode(parts.uri.path(), IN_PATH).collect();
    if let Some(query) = parts.uri.query() {
        target.push('?');
        target.extend(utf8_percent_encode(query, CONTROLS));
    }
    let version = match parts.version {
        Version::HTTP_10 => "1.0",
        Version::HTTP_2 => "2",
        _ => "1.1",
    };
    Ok(HandlerRequest {
        method: parts.method.as_str().into(),
        scheme: scheme.into(),
        authority: authority.into(),
        target,
        headers,
        client_address: remote.client_address(&parts.headers).to_string(),
        version: version.into(),
        ..HandlerRequest::default()
    })
}

/// Frameworks build links from these headers too.
fn names_unlisted_host(name: &HeaderName, value: &HeaderValue, hosts: &AllowedHosts) -> bool {
    let is_unlisted =
        |host: &str| hosts.stand_in_for(host.trim().trim_matches('"'), None).is_some();
    if name == FORWARDED {
        let text = String::from_utf8_lossy(value.as_bytes());
        let mut pairs = text.split([',', ';']).filter_map(|pair| pair.split_once('='));
        return pairs
            .any(|(key, host)| key.trim().eq_ignore_ascii_case("host") && is_unlisted(host));
    }
    name == X_FORWARDED_HOST && value.to_str().unwrap_or_default().split(',').any(is_unlisted)
}

/// The handler makes a URL of it, so it must be no more than a name and a port.
fn authority<'a>(
    parts: &'a Parts,
    remote: &RemoteEnd,
    hosts: &'a AllowedHosts,
    port: Option<u16>,
) -> Result<&'a str, Status> {
    let mut called = match parts.uri.authority() {
        Some(authority) => authority.as_str(),
        // HTTP/1.0 needs none.
        None => {
            parts.headers.get(HOST).map_or("localhost", |host| host.to_str().unwrap_or_default())
        }
    };
    if let Some(forwarded) = remote.forwarded_host(&parts.headers) {
        hosts.check(forwarded)?;
        if hosts.shows_name_of(forwarded) {
            called = forwarded;
        }
    }
    // On a proxy's machine, the number of this port may belong to another server.
    let own_port = if is_forwarded(&parts.headers) { None } else { port };
    if let Some(listed) = hosts.stand_in_for(called, own_port) {
        if hosts.shows_name_of(called) && !matches!(split_port(called).1, Some(80 | 443)) {
            warn_of_port(called, listed);
        }
        called = listed;
    }
    let is_plain =
        called.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._:[]".contains(&byte));
    let is_whole =
        |it: Authority| !it.host().is_empty() && (it.host() == called || it.port_u16().is_some());
    match is_plain && called.parse().is_ok_and(is_whole) {
        true => Ok(called),
        false => Err(Status::invalid_argument(
            "header host must be a name or address, with a port if needed",
        )),
    }
}

/// Only once, because any client can cause it.
fn warn_of_port(called: &str, listed: &str) {
    static WARNED: Once = Once::new();
    WARNED.call_once(|| {
        tracing::warn!(called, listed, "a handler sees the listed host in place of the called one; if that port is yours, add NAME:PORT to --allowed-hosts");
    });
}
