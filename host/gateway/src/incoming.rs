//! The body of a request, and what becomes of it if nobody reads it to its end.
//!
//! Over HTTP/1.1 the next request follows behind the body. So the host reads the rest of a body although it has
//! refused the request. If that takes long, the answer announces that the connection closes.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use http::header::{CONNECTION, EXPECT};
use http::{HeaderValue, Request, Response, Version};
use http_body::{Frame, SizeHint};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use parking_lot::Mutex;

use crate::body::Body;
use crate::limits;

#[derive(Default)]
pub struct RequestContent {
    body: Option<Incoming>,
    /// None for HTTP/2, and when the body has come to its end.
    connection: Option<Arc<UnreadBody>>,
    /// The client sends the body only when the host begins to read it.
    held_back: bool,
}

/// The request of an HTTP/1 connection whose body has not come to its end.
#[derive(Default)]
pub struct UnreadBody {
    arriving: AtomicBool,
    rest: Mutex<Rest>,
}

#[derive(Default)]
enum Rest {
    /// The call still has the body.
    #[default]
    InUse,
    Dropped(Incoming),
    /// The answer has announced that the connection closes.
    Announced,
}

impl UnreadBody {
    pub fn begin(self: &Arc<Self>, request: Request<Incoming>) -> Request<RequestContent> {
        let watched = request.version() <= Version::HTTP_11
            && !http_body::Body::is_end_stream(request.body());
        let held_back = watched && request.headers().contains_key(EXPECT);
        self.arriving.store(watched, Relaxed);
        let connection = watched.then(|| self.clone());
        request.map(|body| RequestContent { body: Some(body), connection, held_back })
    }

    /// Called with the answer: reads the rest of the body if that is quick, and otherwise announces the end of the
    /// connection. Then the client has `rest_max` to send the rest, since it may read the answer only after that.
    pub async fn settle(&self, response: &mut Response<Body>, rest_max: Duration) {
        if !self.arriving.load(Relaxed) {
            return;
        }
        let rest = std::mem::replace(&mut *self.rest.lock(), Rest::Announced);
        if let Rest::Dropped(mut body) = rest {
            let read = tokio::time::timeout(limits::REFUSED_BODY_WAIT_MAX, discard(&mut body));
            if let Ok(true) = read.await {
                *self.rest.lock() = Rest::InUse;
                return;
            }
            discard_later(body, rest_max);
        }
        response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
    }
}

/// Reads up to a limit. True if the body has come to its end.
async fn discard(body: &mut Incoming) -> bool {
    let mut bytes = 0;
    while let Some(piece) = body.frame().await {
        let Ok(piece) = piece else { return false };
        bytes += piece.data_ref().map_or(0, Bytes::len);
        if bytes > limits::DISCARDED_BYTES_MAX {
            return false;
        }
    }
    true
}

fn discard_later(mut body: Incoming, within: Duration) {
    if tokio::runtime::Handle::try_current().is_ok() {
        stead_common::spawn(async move {
            let _ = tokio::time::timeout(within, discard(&mut body)).await;
        });
    }
}

impl Drop for RequestContent {
    fn drop(&mut self) {
        // A client that holds the body back will not send it.
        if self.held_back {
            return;
        }
        let (Some(connection), Some(body)) = (self.connection.take(), self.body.take()) else {
            return;
        };
        let mut rest = connection.rest.lock();
        match *rest {
            Rest::Announced => discard_later(body, limits::BODY_READ_TIMEOUT),
            Rest::InUse | Rest::Dropped(_) => *rest = Rest::Dropped(body),
        }
    }
}

impl http_body::Body for RequestContent {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, hyper::Error>>> {
        self.held_back = false;
        let Some(body) = &mut self.body else { return Poll::Ready(None) };
        let frame = Pin::new(body).poll_frame(cx);
        if matches!(frame, Poll::Ready(None | Some(Err(_))))
            && let Some(connection) = self.connection.take()
        {
            connection.arriving.store(false, Relaxed);
        }
        frame
    }

    fn is_end_stream(&self) -> bool {
        self.body.as_ref().is_none_or(Incoming::is_end_stream)
    }

    fn size_hint(&self) -> SizeHint {
        self.body.as_ref().map_or_else(SizeHint::new, Incoming::size_hint)
    }
}
