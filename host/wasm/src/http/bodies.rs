//! The bodies of requests and responses, with their limits of size and time.

use std::time::Duration;

use futures_util::stream::{self, StreamExt};
use http::header::CONTENT_LENGTH;
use http::{Method, Request};
use http_body::Body;
use http_body_util::{BodyExt, BodyStream, Limited, StreamBody};
use wasmtime_wasi_http::{Error, WasiBody};

use crate::limits;
use stead_outgoing::{OutgoingBody, OutgoingBodyError};

pub(super) async fn of_request(
    request: Request<WasiBody>,
    bytes_max: usize,
) -> Request<OutgoingBody> {
    let (head, mut body) = request.into_parts();
    let is_chunked = body.size_hint().exact().is_none()
        && !head.headers.contains_key(CONTENT_LENGTH)
        && ![Method::GET, Method::HEAD].contains(&head.method);
    // Libraries open a stream for the body even if there is none, and some servers refuse chunks with 411.
    if is_chunked {
        let begun = tokio::time::timeout(limits::HTTP_BODY_BEGINS_MAX, body.frame()).await;
        body = match begun {
            Ok(None) => WasiBody::default(),
            Ok(first) => BodyExt::boxed_unsync(StreamBody::new(
                stream::iter(first).chain(BodyStream::new(body)),
            )),
            Err(_) => body,
        };
    }
    let body = bounded(body, bytes_max, Error::HttpRequestBodySize);
    Request::from_parts(
        head,
        body.map_err(|error| OutgoingBodyError(Box::new(error))).boxed_unsync(),
    )
}

pub(super) fn of_response(body: WasiBody, pause_max: Duration, bytes_max: usize) -> WasiBody {
    let frames = stream::unfold(body, move |mut body| async move {
        let frame = tokio::time::timeout(pause_max, body.frame()).await;
        Some((frame.unwrap_or(Some(Err(Error::ConnectionReadTimeout)))?, body))
    });
    bounded(StreamBody::new(frames.fuse()).boxed_unsync(), bytes_max, Error::HttpResponseBodySize)
}

fn bounded(body: WasiBody, most: usize, too_large: fn(Option<u64>) -> Error) -> WasiBody {
    Limited::new(body, most)
        .map_err(move |error| match error.downcast::<Error>() {
            Ok(error) => *error,
            Err(_) => too_large(Some(most as u64)),
        })
        .boxed_unsync()
}
