//! Serves the static files of a module from memory. No request reaches a file system.
//!
//! `rest` is the request's path after the folder's prefix, still percent-encoded.

mod range;

use std::borrow::Cow;

use bytes::Bytes;
use http::header::{
    ACCEPT, ACCEPT_ENCODING, ACCEPT_RANGES, ALLOW, CACHE_CONTROL, CONTENT_ENCODING, CONTENT_LENGTH,
    CONTENT_RANGE, CONTENT_TYPE, ETAG, IF_MATCH, IF_NONE_MATCH, IF_RANGE, LOCATION, RANGE, VARY,
    X_CONTENT_TYPE_OPTIONS,
};
use http::request::Parts;
use http::{HeaderMap, HeaderName, HeaderValue, Method, Response, StatusCode};
use http_body::Frame;
use percent_encoding::percent_decode_str;

use crate::body::Body;
use crate::limits::ANSWER_PIECE_BYTES;
use crate::{error, head};
use stead_codec::compression;
use stead_common::{Code, Status};
use stead_registry::static_folder::{self, StaticFile, StaticFolder};

const INDEX: &str = "index.html";
/// Caches ask before each use, so a deploy or a rollback shows at once.
const REVALIDATED: HeaderValue = HeaderValue::from_static("no-cache");
const IMMUTABLE: HeaderValue = HeaderValue::from_static("public, max-age=31536000, immutable");

/// Responds with a file, with the index of a folder, or with a redirect to the folder.
pub fn file(folder: &StaticFolder, parts: &Parts, rest: &str) -> Option<Response<Body>> {
    let path = decoded(rest).filter(|_| is_read(parts))?;
    if let Some(file) = found(folder, &path) {
        return Some(respond(file, parts, if file.is_immutable { IMMUTABLE } else { REVALIDATED }));
    }
    // The relative links of an index need the slash. No file has an empty name, so the path cannot be `//other.site`.
    found(folder, &format!("{path}/"))?;
    Some(redirect(parts, &format!("{}/", parts.uri.path())))
}

/// Responds to `/about` with `about.html`, as generators of sites expect.
pub fn page(folder: &StaticFolder, parts: &Parts, rest: &str) -> Option<Response<Body>> {
    if !is_read(parts) {
        return None;
    }
    let path = decoded(rest.strip_suffix('/').unwrap_or(rest))?;
    let file = found(folder, &format!("{path}.html"))?;
    Some(match parts.uri.path().strip_suffix('/') {
        // The slash would change the meaning of the page's relative links.
        Some(bare) => redirect(parts, bare),
        None => respond(file, parts, REVALIDATED),
    })
}

/// Responds with the fallback page if a browser asks for a page. Scripts and clients of an API need their 404.
pub fn fallback(folder: &StaticFolder, parts: &Parts, rest: &str) -> Option<Response<Body>> {
    let page = folder.file(folder.fallback.as_ref()?)?;
    let path = percent_decode_str(rest).decode_utf8_lossy();
    let is_page =
        !path.contains("/.") && (!static_folder::is_asset(&path) || is_navigation(&parts.headers));
    let is_html = |item: &str| {
        item.split(';').next().is_some_and(|name| name.trim().eq_ignore_ascii_case("text/html"))
    };
    (is_read(parts) && is_page && head::items(&parts.headers, ACCEPT).any(is_html)).then(|| {
        let mut response = respond(page, parts, REVALIDATED);
        response.headers_mut().insert(VARY, HeaderValue::from_static("accept, accept-encoding"));
        vary_by_navigation(parts, &mut response);
        response
    })
}

/// A browser may get the fallback page in place of a 404, so a cache must not give it the 404 of another client.
pub fn vary_not_found(folder: &StaticFolder, parts: &Parts, response: &mut Response<Body>) {
    if folder.fallback.is_some() && response.status() == StatusCode::NOT_FOUND {
        response.headers_mut().append(VARY, HeaderValue::from_static("accept"));
        vary_by_navigation(parts, response);
    }
}

/// Refuses any method but GET and HEAD at the path of a file.
pub fn refusal(folder: &StaticFolder, parts: &Parts, rest: &str) -> Option<Response<Body>> {
    found(folder, &decoded(rest)?).filter(|_| !is_read(parts))?;
    let sentence = format!("{} is a static file; use GET or HEAD", parts.uri.path());
    let mut response = error::json(&Status::unimplemented(sentence).with_http(405));
    response.headers_mut().insert(ALLOW, HeaderValue::from_static("GET, HEAD"));
    Some(response)
}

/// Over plain HTTP, browsers send no `sec-fetch-mode`, but each navigation asks for HTTPS.
fn is_navigation(headers: &HeaderMap) -> bool {
    match headers.get("sec-fetch-mode") {
        Some(mode) => mode == "navigate",
        None => headers.contains_key("upgrade-insecure-requests"),
    }
}

fn vary_by_navigation(parts: &Parts, response: &mut Response<Body>) {
    if static_folder::is_asset(&percent_decode_str(parts.uri.path()).decode_utf8_lossy()) {
        let names = HeaderValue::from_static("sec-fetch-mode, upgrade-insecure-requests");
        response.headers_mut().append(VARY, names);
    }
}

fn redirect(parts: &Parts, path: &str) -> Response<Body> {
    let query = parts.uri.query().map(|query| format!("?{query}")).unwrap_or_default();
    let mut headers = HeaderMap::new();
    set(&mut headers, LOCATION, format!("{path}{query}").into());
    headers.insert(CACHE_CONTROL, REVALIDATED);
    response(StatusCode::PERMANENT_REDIRECT, headers, Body::empty())
}

fn is_read(parts: &Parts) -> bool {
    matches!(parts.method, Method::GET | Method::HEAD)
}

/// `%2F` separates no names, or it would get around the rules that a proxy has for a subfolder.
fn decoded(rest: &str) -> Option<Cow<'_, str>> {
    let path = percent_decode_str(rest).decode_utf8().ok()?;
    (path.len() == rest.len() || path.matches('/').count() == rest.matches('/').count())
        .then_some(path)
}

fn found<'a>(folder: &'a StaticFolder, path: &str) -> Option<&'a StaticFile> {
    match path.strip_prefix('/')? {
        "" => folder.file(INDEX),
        inner if inner.ends_with('/') => folder.file(&[inner, INDEX].concat()),
        inner => folder.file(inner),
    }
}

/// Checks conditions in the order of RFC 9110. Files have no dates, because a rollback would turn those back.
fn respond(file: &StaticFile, parts: &Parts, caching: HeaderValue) -> Response<Body> {
    let asked = &parts.headers;
    let range = asked.get(RANGE).filter(|_| parts.method == Method::GET);
    // A client could not decode a range of compressed bytes.
    let gzip = file.gzip.as_ref().filter(|_| {
        let mut accepted = asked.get_all(ACCEPT_ENCODING).iter();
        range.is_none() && accepted.any(|line| compression::accepts_gzip(line.to_str().ok()))
    });
    let content = gzip.unwrap_or(&file.plain);
    let is_current = |tag: &str| tag == "*" || tag == content.etag;
    if asked.contains_key(IF_MATCH) && !head::items(asked, IF_MATCH).any(is_current) {
        let sentence = "the file has none of the ETags in if-match";
        return error::json(&Status::failed_precondition(sentence).with_http(412));
    }
    let mut headers = HeaderMap::with_capacity(12);
    set(&mut headers, ETAG, content.etag.clone());
    headers.insert(CACHE_CONTROL, caching);
    if file.gzip.is_some() {
        headers.insert(VARY, const { HeaderValue::from_static("accept-encoding") });
    }
    if head::items(asked, IF_NONE_MATCH).any(|tag| is_current(tag.trim_start_matches("W/"))) {
        return response(StatusCode::NOT_MODIFIED, headers, Body::empty());
    }
    let length = content.bytes.len();
    let range = range.filter(|_| asked.get(IF_RANGE).is_none_or(|tag| *tag == content.etag[..]));
    let (status, bytes) = match range.and_then(|it| range::within(it.to_str().ok()?, length)) {
        None => (StatusCode::OK, content.bytes.clone()),
        Some(range) if range.is_empty() => return beyond_the_end(length),
        Some(range) => {
            let sent = format!("bytes {}-{}/{length}", range.start, range.end - 1);
            set(&mut headers, CONTENT_RANGE, sent.into());
            (StatusCode::PARTIAL_CONTENT, content.bytes.slice(range))
        }
    };
    set(&mut headers, CONTENT_TYPE, file.content_type.clone());
    headers.insert(X_CONTENT_TYPE_OPTIONS, const { HeaderValue::from_static("nosniff") });
    match gzip {
        Some(_) => headers.insert(CONTENT_ENCODING, const { HeaderValue::from_static("gzip") }),
        None => headers.insert(ACCEPT_RANGES, const { HeaderValue::from_static("bytes") }),
    };
    if bytes.len() <= ANSWER_PIECE_BYTES {
        return response(status, headers, Body::full(bytes));
    }
    headers.insert(CONTENT_LENGTH, bytes.len().into());
    response(status, headers, in_pieces(bytes))
}

/// All clients share the bytes, so slow ones take no room among the unread answers of the port.
fn in_pieces(mut bytes: Bytes) -> Body {
    Body::new(futures_util::stream::iter(std::iter::from_fn(move || {
        let piece = bytes.split_to(bytes.len().min(ANSWER_PIECE_BYTES));
        (!piece.is_empty()).then(|| Ok(Frame::data(piece)))
    })))
}

fn beyond_the_end(length: usize) -> Response<Body> {
    let sentence = format!("the range has none of the file's {length} bytes");
    let mut response = error::json(&Status::new(Code::OutOfRange, sentence).with_http(416));
    set(response.headers_mut(), CONTENT_RANGE, format!("bytes */{length}").into());
    response
}

fn response(status: StatusCode, headers: HeaderMap, body: Body) -> Response<Body> {
    let mut response = Response::new(body);
    (*response.status_mut(), *response.headers_mut()) = (status, headers);
    response
}

fn set(headers: &mut HeaderMap, name: HeaderName, value: Bytes) {
    if let Ok(value) = HeaderValue::from_maybe_shared(value) {
        headers.insert(name, value);
    }
}
