//! HTTP requests of actions, and the host's side of `wasi:http`. They reach only the origins that the
//! revision grants.
//!
//! Redirects are not followed. Requests and answers have limits of time, size and number.

mod bodies;

use std::io;
use std::time::Duration;

use http::{HeaderName, HeaderValue, StatusCode};
use http_body_util::BodyExt;
use wasmtime::component::ResourceTable;
use wasmtime_wasi_http::{
    Error, RequestOptions, WasiBody, WasiHttpCtx, WasiHttpCtxView, WasiHttpHooks,
};

use crate::granted::{CallPlace, Granted};
use crate::limits;
use stead_common::trace::{Span, SpanKind, TRACEPARENT};
use stead_common::url;
use stead_outgoing::{HttpVersion, Outgoing, OutgoingConnection, OutgoingError};

/// The interfaces that need a grant, at any version 0.2.x.
const INTERFACES: [&str; 2] = ["wasi:http/outgoing-handler", "wasi:http/types"];

pub fn is_http(import: &str) -> bool {
    import.split_once('@').is_some_and(|(interface, version)| {
        INTERFACES.contains(&interface) && version.starts_with("0.2.")
    })
}

/// The HTTP state of one store.
pub struct Http {
    ctx: WasiHttpCtx,
    granted: Granted,
}

impl Http {
    pub fn new(granted: Granted) -> Self {
        let mut ctx = WasiHttpCtx::new();
        ctx.set_field_size_limit(limits::HTTP_FIELDS_BYTES_MAX);
        Self { ctx, granted }
    }

    /// For the call that begins.
    pub fn set_place(&mut self, place: CallPlace) {
        self.granted.place = place;
    }

    pub fn view<'a>(&'a mut self, table: &'a mut ResourceTable) -> WasiHttpCtxView<'a> {
        WasiHttpCtxView { ctx: &mut self.ctx, table, hooks: &mut self.granted }
    }
}

/// Keeps the connection while the answer is read.
pub type Io = Box<dyn Future<Output = Result<(), Error>> + Send>;

/// wasmtime-wasi-http asks these hooks to send each request.
impl WasiHttpHooks for Granted {
    fn send_request(
        &mut self,
        request: http::Request<WasiBody>,
        options: Option<RequestOptions>,
        _fut: Io,
    ) -> Box<dyn Future<Output = Result<(http::Response<WasiBody>, Io), Error>> + Send> {
        Box::new(send(self.clone(), request, Bounds::of(options.unwrap_or_default())))
    }
}

/// The limits of one exchange.
#[derive(Clone, Copy)]
pub struct Bounds {
    /// The wait while the module has as many open requests as it may.
    pub turn: Duration,
    pub connect: Duration,
    pub head: Duration,
    pub pause: Duration,
    pub request_bytes: usize,
    pub response_bytes: usize,
}

impl Bounds {
    pub const WHOLE: Self = Self {
        turn: Duration::ZERO,
        connect: limits::HTTP_TIMEOUT_MAX,
        head: limits::HTTP_TIMEOUT_MAX,
        pause: limits::HTTP_TIMEOUT_MAX,
        request_bytes: limits::HTTP_BODY_BYTES_MAX,
        response_bytes: limits::HTTP_BODY_BYTES_MAX,
    };
    /// Actions that send many requests at once would soon use up those of their module.
    pub const WHOLE_TASK: Self = Self { turn: limits::HTTP_TIMEOUT_MAX, ..Self::WHOLE };
    pub const STREAMED: Self = Self {
        head: limits::HTTP_STREAM_PAUSE_MAX,
        pause: limits::HTTP_STREAM_PAUSE_MAX,
        response_bytes: usize::MAX,
        ..Self::WHOLE_TASK
    };
    /// An upload limits the wait for the head itself, because that begins again with each piece.
    pub const UPLOAD: Self =
        Self { head: Duration::MAX, request_bytes: usize::MAX, ..Self::STREAMED };

    fn of(options: RequestOptions) -> Self {
        Self {
            connect: capped(options.connect_timeout),
            head: capped(options.first_byte_timeout),
            pause: capped(options.between_bytes_timeout),
            ..Self::WHOLE
        }
    }
}

/// Sends a request if its origin is granted.
pub async fn send(
    granted: Granted,
    mut request: http::Request<WasiBody>,
    bounds: Bounds,
) -> Result<(http::Response<WasiBody>, Io), Error> {
    if !granted.has_origin(request.uri()) {
        let (scheme, authority) = (request.uri().scheme_str(), url::host_and_port(request.uri()));
        tracing::warn!(
            ?scheme,
            ?authority,
            "a request of an action was refused: its origin is not granted"
        );
        return Err(Error::HttpRequestDenied);
    }
    let permit = match bounds.turn.is_zero() {
        true => granted.at_once.try_acquire_owned().ok(),
        false => {
            let turn = tokio::time::timeout(bounds.turn, granted.at_once.acquire_owned());
            turn.await.ok().and_then(Result::ok)
        }
    };
    let Some(permit) = permit else { return Err(Error::ConnectionLimitReached) };
    let mut span = granted.place.begin_request(&mut request);
    granted.notes.reaches_out();
    let sent = exchange(&granted.outside.outgoing(), request, bounds).await;
    match &sent {
        Ok((response, _)) => note_status(&mut span, response.status()),
        Err(error) => span.fail("unreachable", &error.to_string()),
    }
    drop(span);
    let (response, connection) = sent?;
    granted.notes.responded(response.status(), response.headers());
    let io: Io = Box::new(async move {
        let _permit = permit;
        connection.finish().await;
        Ok(())
    });
    Ok((response, io))
}

async fn exchange(
    outgoing: &Outgoing,
    request: http::Request<WasiBody>,
    bounds: Bounds,
) -> Result<(http::Response<WasiBody>, OutgoingConnection), Error> {
    let request = bodies::of_request(request, bounds.request_bytes).await;
    let connected = outgoing.connect(request.uri(), HttpVersion::Http1, bounds.connect);
    let mut connection = connected.await.map_err(for_guest)?;
    let sent = tokio::time::timeout(bounds.head, connection.send(request));
    let response = sent.await.map_err(|_| Error::ConnectionReadTimeout)?.map_err(for_guest)?;
    let response = response.map(|body| body.map_err(Error::Hyper).boxed_unsync());
    Ok((
        response.map(|body| bodies::of_response(body, bounds.pause, bounds.response_bytes)),
        connection,
    ))
}

fn for_guest(error: OutgoingError) -> Error {
    match error {
        OutgoingError::Connect(error) => Error::Connect(error),
        OutgoingError::Http(error) => Error::Hyper(error),
        OutgoingError::TimedOut(_) => Error::ConnectionTimeout,
        OutgoingError::ProxyTimedOut(..) => {
            // A guest's error has no place for the proxy.
            tracing::warn!(reason = %error, "a request of an action has failed");
            Error::ConnectionTimeout
        }
        OutgoingError::Tls(_) => Error::Tls(io::Error::other(error.to_string())),
        error => Error::Connect(io::Error::other(error.to_string())),
    }
}

impl CallPlace {
    /// Begins the span of a request, which tells the server about it unless the function has said something else.
    fn begin_request<T>(&self, request: &mut http::Request<T>) -> Span {
        let method = request.method().as_str();
        let mut span = self.trace.span(SpanKind::Client, format_args!("{method}"));
        let mut named = self.headers.clone();
        if span.is_recorded() {
            let uri = request.uri();
            span.text("http.request.method", method);
            span.text("server.address", uri.host().unwrap_or_default());
            span.number("server.port", url::port(uri).into());
            let (scheme, authority) =
                (uri.scheme_str().unwrap_or_default(), url::host_and_port(uri));
            // The query may have secrets.
            span.text("url.full", &format!("{scheme}://{authority}{}", uri.path()));
            span.trace().name_in(&mut named);
        }
        if !request.headers().contains_key(TRACEPARENT) {
            for (name, value) in named {
                if let (Ok(name), Ok(value)) =
                    (HeaderName::try_from(name), HeaderValue::try_from(value))
                {
                    request.headers_mut().insert(name, value);
                }
            }
        }
        span
    }
}

fn note_status(span: &mut Span, status: StatusCode) {
    span.number("http.response.status_code", status.as_u16().into());
    if status.is_client_error() || status.is_server_error() {
        span.fail(status.as_str(), "");
    }
}

fn capped(asked: Option<Duration>) -> Duration {
    asked.map_or(limits::HTTP_TIMEOUT_MAX, |asked| asked.min(limits::HTTP_TIMEOUT_MAX))
}
