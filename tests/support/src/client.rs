//! An HTTP client that returns status, headers and body unchanged.

use bytes::Bytes;
use http::{HeaderMap, Method, Request, Response, StatusCode};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper_util::client::legacy;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::{TokioExecutor, TokioTimer};
use serde_json::Value;

/// Cheap to clone; clones share connections.
#[derive(Clone)]
pub struct Client {
    base: String,
    http: legacy::Client<HttpConnector, Full<Bytes>>,
    headers: HeaderMap,
}

/// A response.
#[derive(Debug)]
pub struct Answer {
    pub status: StatusCode,
    pub headers: HeaderMap,
    pub trailers: HeaderMap,
    pub body: Bytes,
}

impl Client {
    pub fn new(base: &str) -> Self {
        let mut connector = HttpConnector::new();
        connector.set_nodelay(true);
        let http = legacy::Client::builder(TokioExecutor::new())
            .pool_timer(TokioTimer::new())
            .build(connector);
        Self { base: base.trim_end_matches('/').into(), http, headers: HeaderMap::new() }
    }

    /// `http://127.0.0.1:4711`
    pub fn base(&self) -> &str {
        &self.base
    }

    /// `127.0.0.1:4711`
    pub fn address(&self) -> &str {
        self.base.trim_start_matches("http://")
    }

    /// Returns a client that adds a header to every request.
    pub fn with_header(&self, name: &'static str, value: &str) -> Self {
        let mut client = self.clone();
        client.headers.insert(name, value.as_bytes().try_into().expect("a header value"));
        client
    }

    /// Sends a request. Fails only if there is no response: the connection failed or was closed.
    pub async fn try_send(&self, request: Request<Full<Bytes>>) -> Result<Answer, String> {
        let (parts, body) = self.open(request).await?.into_parts();
        let body = body.collect().await.map_err(|error| format!("{error:?}"))?;
        let trailers = body.trailers().cloned().unwrap_or_default();
        Ok(Answer { status: parts.status, headers: parts.headers, trailers, body: body.to_bytes() })
    }

    /// Sends a request, and returns once the head of the answer has come.
    pub async fn open(
        &self,
        mut request: Request<Full<Bytes>>,
    ) -> Result<Response<Incoming>, String> {
        for (name, value) in &self.headers {
            request.headers_mut().insert(name, value.clone());
        }
        self.http.request(request).await.map_err(|error| format!("{error:?}"))
    }

    pub async fn send(
        &self,
        method: Method,
        path: &str,
        content_type: &str,
        body: impl Into<Bytes>,
    ) -> Answer {
        let request = Request::builder()
            .method(method)
            .uri(format!("{}{path}", self.base))
            .header("content-type", content_type)
            .body(Full::new(body.into()))
            .expect("a request");
        self.try_send(request).await.unwrap_or_else(|error| panic!("no answer: {error}"))
    }

    pub async fn get(&self, path: &str) -> Answer {
        self.send(Method::GET, path, "application/json", "").await
    }

    pub async fn post(&self, path: &str, body: &Value) -> Answer {
        self.send(Method::POST, path, "application/json", body.to_string()).await
    }

    /// Returns the status, or why there was no response.
    pub async fn try_get(&self, path: &str) -> Result<StatusCode, String> {
        let request = Request::get(format!("{}{path}", self.base)).body(Full::new(Bytes::new()));
        let request = request.map_err(|error| error.to_string())?;
        self.try_send(request).await.map(|answer| answer.status)
    }

    /// Returns the JSON of a response with status 200, or what else happened.
    pub async fn try_post(&self, path: &str, body: &Value) -> Result<Value, Failure> {
        let request = Request::post(format!("{}{path}", self.base))
            .header("content-type", "application/json")
            .body(Full::new(Bytes::from(body.to_string())))
            .expect("a request");
        let answer = self.try_send(request).await.map_err(Failure::Connection)?;
        if answer.status == StatusCode::OK {
            return Ok(answer.json());
        }
        Err(Failure::Answered(answer.status.as_u16(), answer.text()))
    }
}

/// Why a call had no result.
#[derive(Debug)]
pub enum Failure {
    /// There was no response, so the command may have taken effect.
    Connection(String),
    Answered(u16, String),
}

impl Answer {
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    #[track_caller]
    pub fn json(&self) -> Value {
        serde_json::from_slice(&self.body)
            .unwrap_or_else(|error| panic!("not JSON ({error}): {}", self.text()))
    }

    /// Returns the JSON; the status must be 200.
    #[track_caller]
    pub fn ok(self) -> Value {
        assert_eq!(self.status, StatusCode::OK, "{}", self.text());
        self.json()
    }

    /// Returns the message of an error, which must have this status and code.
    #[track_caller]
    pub fn refused(self, status: u16, code: &str) -> String {
        assert_eq!(self.status.as_u16(), status, "{}", self.text());
        let body = self.json();
        assert_eq!(body["code"], code, "{body}");
        let message = body["message"].as_str().unwrap_or_default().to_owned();
        assert!(!message.is_empty(), "an error without a message: {body}");
        message
    }

    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }
}
