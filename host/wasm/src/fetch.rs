//! The HTTP exchanges behind `stead:function/http` and `stead:function/requests`.
//!
//! They exist beside `wasi:http`, so an action needs neither WASI nor a library for a request.

mod inflate;
mod request;
pub mod streamed;
pub mod upload;

use std::time::Duration;

use http::response::Parts;
use http::{HeaderMap, HeaderName, HeaderValue};
use http_body_util::BodyExt;
use wasmtime_wasi_http::{Error, WasiBody};

use crate::bindings::stead::function::http as wit;
use crate::bindings::stead::function::types;
use crate::contract::Rejection;
use crate::fetch::inflate::InflateError;
use crate::fetch::upload::{UploadFailure, UploadReader};
use crate::granted::Granted;
use crate::http::{Bounds, Io, send};
use crate::limits;
use stead_common::budget::Reservation;
use stead_common::{Code, Origin, clock};

/// An exchange whose head has arrived.
struct Begun {
    head: Parts,
    body: WasiBody,
    io: Io,
    server: Server,
    wants_inflated: bool,
    /// Covers the body of the request.
    reservation: Reservation,
}

/// The other side of an exchange, and how long it may take for all of it.
struct Server {
    origin: String,
    timeout: Option<(Duration, clock::Instant)>,
}

impl Server {
    async fn in_time<T>(
        &self,
        work: impl Future<Output = Result<T, Rejection>>,
    ) -> Result<T, Rejection> {
        let Some((timeout, until)) = self.timeout else { return work.await };
        tokio::time::timeout_at(until, work).await.unwrap_or_else(|_| {
            let message = format!("{} did not answer within {timeout:?}", self.origin);
            Err(rejection(Code::DeadlineExceeded, message))
        })
    }

    fn damaged(&self, error: &std::io::Error) -> Rejection {
        let message = format!("the answer of {} cannot be decompressed: {error}", self.origin);
        rejection(Code::Unavailable, message)
    }
}

async fn begin(
    granted: Granted,
    request: wit::Request,
    upload: Option<UploadReader>,
    bounds: Bounds,
) -> Result<Begun, Rejection> {
    let timeout = request.timeout_ms.map(|ms| Duration::from_millis(ms.into()));
    let mut reservation = Reservation::new(granted.outside.bodies.clone());
    reservation.add(request.body.len()).map_err(|_| no_room())?;
    let mut request =
        request::outgoing(request, upload.is_some()).map_err(|error| invalid(error.to_string()))?;
    let wants_inflated = inflate::take_wish(request.headers_mut());
    let server = Server {
        origin: Origin::of(request.uri()).map(|origin| origin.to_string()).unwrap_or_default(),
        timeout: timeout.map(|timeout| (timeout, clock::now() + timeout)),
    };
    let sent = async {
        let explain = |error| explained(error, &server.origin);
        match upload {
            None => send(granted, request, bounds).await.map_err(explain),
            Some(upload) => upload.send(granted, request).await.map_err(|failure| match failure {
                UploadFailure::Body(reason) => invalid(reason),
                UploadFailure::Exchange(error) => explain(error),
            }),
        }
    };
    let (response, io) = server.in_time(sent).await?;
    let (head, body) = response.into_parts();
    Ok(Begun { head, body, io, server, wants_inflated, reservation })
}

/// Keeps the connection while the body is read. When it has ended, what it has received is still to be read.
async fn connected<T>(io: Io, reading: impl Future<Output = T>) -> T {
    let mut reading = Box::pin(reading);
    tokio::select! {
        read = &mut reading => read,
        _ = Box::into_pin(io) => reading.await,
    }
}

/// Sends a request and reads the whole response.
pub async fn whole(
    granted: Granted,
    request: wit::Request,
    bounds: Bounds,
) -> Result<wit::Response, Rejection> {
    let Begun { mut head, body, io, server, wants_inflated, mut reservation } =
        begin(granted, request, None, bounds).await?;
    let reading = connected(io, read(body, &server.origin, &mut reservation));
    let mut body = server.in_time(reading).await?;
    if wants_inflated {
        body = inflate::body(&mut head, body, reservation).await.map_err(|error| match error {
            InflateError::TooLarge => explained(Error::HttpResponseBodySize(None), &server.origin),
            InflateError::NoRoom => no_room(),
            InflateError::Damaged(error) => server.damaged(&error),
        })?;
    }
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
            format!(
                "{origin} is not granted to this module; deploy it with --allow {}",
                stead_common::text::shell_word(origin)
            ),
        ),
        Error::ConnectionLimitReached => (
            Code::ResourceExhausted,
            format!(
                "{} requests of this module are open, and there may be no more; try again later",
                limits::HTTP_REQUESTS_AT_ONCE_MAX
            ),
        ),
        Error::HttpResponseBodySize(_) => {
            (Code::ResourceExhausted, format!("the answer of {origin} has more than {max} bytes"))
        }
        Error::HttpRequestBodySize(_) => (
            Code::Unavailable,
            format!(
                "{origin} has responded, but has not got all of the request: its body has stalled, or \
                 differs from its content-length"
            ),
        ),
        Error::ConnectionTimeout | Error::ConnectionReadTimeout | Error::HttpResponseTimeout => {
            (Code::DeadlineExceeded, format!("{origin} did not answer in time: {error}"))
        }
        Error::Hyper(error) => (
            Code::Unavailable,
            format!("the connection to {origin} broke, and the request may have arrived: {error}"),
        ),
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

pub fn rejection(code: Code, message: String) -> Rejection {
    Rejection { code, message, details: Vec::new() }
}
