//! Lets an application at `/` serve its own `/openapi.json`, as FastAPI does, in place of the host's.

use http::header::{ACCEPT, CACHE_CONTROL};
use http::{Method, Request, Response, StatusCode};

use crate::incoming::RequestContent;
use crate::pages;

/// The request to try on the application. None if only the host can be meant, as with the query `host`.
pub fn attempt(request: &Request<RequestContent>) -> Option<Request<RequestContent>> {
    let is_read = matches!(*request.method(), Method::GET | Method::HEAD);
    if !is_read
        || matches!(request.uri().query(), Some("host" | "host="))
        || is_of_older_client(request)
    {
        return None;
    }
    // It is a GET, so that HEAD describes the same document even if the application knows no HEAD.
    let mut attempt = Request::new(RequestContent::default());
    *attempt.uri_mut() = request.uri().clone();
    *attempt.version_mut() = request.version();
    *attempt.headers_mut() = request.headers().clone();
    Some(attempt)
}

/// A typed client of 0.2.0 needs the host's document for its retries. It fetches with `cache: "no-cache"`, of which the
/// Fetch standard makes these headers. A browser that reloads the document accepts HTML.
fn is_of_older_client(request: &Request<RequestContent>) -> bool {
    let headers = request.headers();
    request.uri().query().is_none()
        && headers.get(ACCEPT).is_some_and(|value| value == "*/*")
        && headers.get(CACHE_CONTROL).is_some_and(|value| value == "max-age=0")
}

/// Many applications respond to every path with a page.
pub fn is_document<B>(response: &Response<B>) -> bool {
    let media_type = pages::media_type(response.headers()).unwrap_or_default().to_ascii_lowercase();
    let is_json = media_type.ends_with("/json") || media_type.ends_with("+json");
    response.status() == StatusCode::OK && is_json || response.status() == StatusCode::NOT_MODIFIED
}
