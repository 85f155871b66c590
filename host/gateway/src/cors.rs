//! Cross-origin requests from browsers.

use http::header::{
    ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS, ACCESS_CONTROL_ALLOW_ORIGIN,
    ACCESS_CONTROL_EXPOSE_HEADERS, ACCESS_CONTROL_MAX_AGE, ACCESS_CONTROL_REQUEST_HEADERS,
    ACCESS_CONTROL_REQUEST_METHOD, ORIGIN, VARY,
};
use http::{HeaderMap, HeaderValue, Method, Response, StatusCode};

use crate::body::Body;
use stead_common::config::CorsConfig;

const EXPOSED: &str = "grpc-status,grpc-message,grpc-status-details-bin,grpc-encoding,content-encoding,\
     connect-content-encoding,connect-accept-encoding,connect-protocol-version,x-request-id";
const METHODS: HeaderValue = HeaderValue::from_static("GET,POST,PUT,PATCH,DELETE,OPTIONS");

pub struct Cors {
    any: bool,
    origins: Vec<String>,
    max_age: HeaderValue,
}

impl Cors {
    /// None if no origin is allowed: then responses have no CORS headers.
    pub fn new(config: &CorsConfig) -> Option<Self> {
        (!config.allowed_origins.is_empty()).then(|| Self {
            any: config.allowed_origins.iter().any(|origin| origin == "*"),
            origins: config.allowed_origins.clone(),
            max_age: HeaderValue::from(config.max_age_seconds),
        })
    }

    pub fn allows_any(&self) -> bool {
        self.any
    }

    pub fn allows(&self, origin: &[u8]) -> bool {
        self.any || self.names(origin)
    }

    /// `*` does not count: it has never stood for requests with cookies.
    pub fn names(&self, origin: &[u8]) -> bool {
        self.origins.iter().any(|allowed| allowed.as_bytes() == origin)
    }

    /// The answer to a preflight, if the request is one.
    pub fn preflight(&self, method: &Method, headers: &HeaderMap) -> Option<Response<Body>> {
        let origin = headers.get(ORIGIN)?;
        if method != Method::OPTIONS || !headers.contains_key(ACCESS_CONTROL_REQUEST_METHOD) {
            return None;
        }
        let mut response = Response::new(Body::empty());
        let answer = response.headers_mut();
        answer.insert(
            VARY,
            HeaderValue::from_static(
                "origin, access-control-request-method, access-control-request-headers",
            ),
        );
        if !self.allows(origin.as_bytes()) {
            *response.status_mut() = StatusCode::FORBIDDEN;
            return Some(response);
        }
        answer.insert(ACCESS_CONTROL_ALLOW_METHODS, METHODS);
        // Any header may be metadata, so all requested headers are allowed.
        if let Some(asked) = headers.get(ACCESS_CONTROL_REQUEST_HEADERS) {
            answer.insert(ACCESS_CONTROL_ALLOW_HEADERS, asked.clone());
        }
        answer.insert(ACCESS_CONTROL_MAX_AGE, self.max_age.clone());
        answer.insert(ACCESS_CONTROL_ALLOW_ORIGIN, self.granted(origin));
        *response.status_mut() = StatusCode::NO_CONTENT;
        Some(response)
    }

    /// Lets the calling page read the response.
    pub fn decorate(&self, origin: Option<&HeaderValue>, response: &mut HeaderMap) {
        response.append(VARY, HeaderValue::from_static("origin"));
        if let Some(origin) = origin.filter(|origin| self.allows(origin.as_bytes())) {
            response.insert(ACCESS_CONTROL_ALLOW_ORIGIN, self.granted(origin));
            response.insert(ACCESS_CONTROL_EXPOSE_HEADERS, exposed(response));
        }
    }

    fn granted(&self, origin: &HeaderValue) -> HeaderValue {
        if self.any { HeaderValue::from_static("*") } else { origin.clone() }
    }
}

/// The headers of the protocols, and those that the function has added.
fn exposed(response: &HeaderMap) -> HeaderValue {
    let added = response.keys().filter(|name| !matches!(name.as_str(), "vary" | "content-type"));
    let names = added.fold(EXPOSED.to_owned(), |names, name| format!("{names},{name}"));
    HeaderValue::try_from(names).unwrap_or(HeaderValue::from_static(EXPOSED))
}
