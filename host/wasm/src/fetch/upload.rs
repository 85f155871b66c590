//! Bodies of requests that an action writes piece by piece.
//!
//! A server must never take a part of a body for all of it. So a body whose writer has gone fails, and the piece that
//! completes a `content-length` leaves only when the action has ended the body.

use bytes::Bytes;
use futures_util::stream::{self, StreamExt};
use http::header::{CONTENT_LENGTH, TRANSFER_ENCODING};
use http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode};
use http_body::Frame;
use http_body_util::{BodyExt, BodyStream, StreamBody};
use tokio::sync::{mpsc, oneshot, watch};
use wasmtime_wasi_http::{Error, WasiBody};

use crate::contract::Rejection;
use crate::granted::Granted;
use crate::http::{Bounds, Io};
use crate::limits;
use crate::tasks::room::Held;
use stead_common::Code;

/// The action's end of an upload. Dropping it breaks off a body that has not ended.
pub struct UploadWriter(mpsc::UnboundedSender<UploadWrite>);

/// The connection's end of an upload.
pub struct UploadReader {
    /// The room of the action's tasks bounds these.
    writes: mpsc::UnboundedReceiver<UploadWrite>,
    /// The part of the last piece that the connection has not taken yet.
    rest: Bytes,
    declared_bytes: Option<u64>,
    written_bytes: u64,
    has_ended: bool,
    /// Changes with each frame, and says why the body has failed.
    progress: watch::Sender<Option<String>>,
}

/// A piece, or the end of the body, that waits for the connection.
struct UploadWrite {
    piece: Option<Bytes>,
    taken: oneshot::Sender<()>,
}

/// Bytes that count for their action until the connection has sent them.
struct HeldPiece {
    bytes: Vec<u8>,
    _held: Held,
}

/// Why an upload has no response.
pub(super) enum UploadFailure {
    /// The action's fault, as a sentence.
    Body(String),
    Exchange(Error),
}

pub fn channel() -> (UploadWriter, UploadReader) {
    let (writer, writes) = mpsc::unbounded_channel();
    let reader = UploadReader {
        writes,
        rest: Bytes::new(),
        declared_bytes: None,
        written_bytes: 0,
        has_ended: false,
        progress: watch::Sender::new(None),
    };
    (UploadWriter(writer), reader)
}

/// The error of a write that comes too late.
pub fn closed() -> Rejection {
    let message =
        "the request takes no more of its body: it has ended, failed, or got its response";
    Rejection { code: Code::FailedPrecondition, message: message.into(), details: Vec::new() }
}

impl UploadWriter {
    /// Queues the piece at once. The future waits until the connection has taken it.
    pub fn write(
        &self,
        piece: Option<Vec<u8>>,
        held: Held,
    ) -> impl Future<Output = Result<(), Rejection>> + use<> {
        let piece = piece.map(|bytes| Bytes::from_owner(HeldPiece { bytes, _held: held }));
        let (taken, was_taken) = oneshot::channel();
        // If the reader has gone, `taken` is dropped here.
        let _ = self.0.send(UploadWrite { piece, taken });
        async move { was_taken.await.map_err(|_| closed()) }
    }
}

impl AsRef<[u8]> for HeldPiece {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl UploadReader {
    /// Sends the request with this body in place of its own.
    pub(super) async fn send(
        mut self,
        granted: Granted,
        mut request: Request<WasiBody>,
    ) -> Result<(Response<WasiBody>, Io), UploadFailure> {
        self.declared_bytes = length_of(request.headers());
        if self.declared_bytes.is_none() {
            if request.headers().contains_key(CONTENT_LENGTH) {
                return Err(UploadFailure::Body("the header content-length is no number".into()));
            }
            // Otherwise hyper would leave the body of these methods out.
            if [Method::GET, Method::HEAD].contains(request.method()) {
                let chunked = HeaderValue::from_static("chunked");
                let inserted = request.headers_mut().try_insert(TRANSFER_ENCODING, chunked);
                inserted
                    .map_err(|_| UploadFailure::Body("the request has too many headers".into()))?;
            }
        }
        let progress = self.progress.subscribe();
        let exchange = async {
            // The head alone completes such a request.
            if self.declared_bytes == Some(0) {
                self.next_frame().await?;
            } else {
                *request.body_mut() = self.into_body();
            }
            let (response, io) = crate::http::send(granted, request, Bounds::UPLOAD).await?;
            if !response.status().is_success() {
                return Ok((response, io));
            }
            let nothing_left: Io = Box::new(std::future::ready(Ok(())));
            Ok((ending_last(response, io, progress.clone()).await?, nothing_left))
        };
        watched(progress.clone(), Box::pin(exchange)).await
    }

    fn into_body(self) -> WasiBody {
        let frames = stream::try_unfold(self, |mut reader| async move {
            let frame = reader.next_frame().await?;
            Ok::<_, Error>(frame.map(|bytes| (Frame::data(bytes), reader)))
        });
        StreamBody::new(frames).boxed_unsync()
    }

    async fn next_frame(&mut self) -> Result<Option<Bytes>, Error> {
        while self.rest.is_empty() {
            let Some(piece) = self.next_piece().await? else { return Ok(None) };
            self.rest = piece;
            if self.declared_bytes == Some(self.written_bytes) {
                while self.next_piece().await?.is_some() {}
            }
        }
        self.progress.send_replace(None);
        let bytes = self.rest.len().min(limits::HTTP_PIECE_BYTES_MAX);
        Ok(Some(self.rest.split_to(bytes)))
    }

    async fn next_piece(&mut self) -> Result<Option<Bytes>, Error> {
        if self.has_ended {
            return Ok(None);
        }
        let Some(UploadWrite { piece, taken }) = self.writes.recv().await else {
            return Err(self.fail("the request was closed before its body had ended".into()));
        };
        self.has_ended = piece.is_none();
        self.written_bytes += piece.as_ref().map_or(0, Bytes::len) as u64;
        let written = self.written_bytes;
        if let Some(declared) = self.declared_bytes
            && (written > declared || (self.has_ended && written < declared))
        {
            let how = if self.has_ended { "only" } else { "at least" };
            return Err(self.fail(format!(
                "the request was broken off: its body has {how} {written} bytes, but its content-length is \
                 {declared}; correct that header, or leave it out"
            )));
        }
        let _ = taken.send(());
        Ok(piece)
    }

    /// hyper hides the errors of a body, so the reason takes another way.
    fn fail(&self, reason: String) -> Error {
        self.progress.send_replace(Some(reason));
        Error::HttpRequestBodySize(None)
    }
}

/// A server may accept a request before it has read it. Such a response ends only after the upload, which its end
/// would otherwise break off.
async fn ending_last(
    response: Response<WasiBody>,
    io: Io,
    progress: watch::Receiver<Option<String>>,
) -> Result<Response<WasiBody>, Error> {
    let (head, body) = response.into_parts();
    let uploaded = stream::once(async move {
        match watched(progress, Box::into_pin(io)).await {
            Ok(()) => Ok(Frame::data(Bytes::new())),
            Err(_) => Err(Error::HttpRequestBodySize(None)),
        }
    });
    let mut body = StreamBody::new(BodyStream::new(body).chain(uploaded)).boxed_unsync();
    let is_short = !head.headers.contains_key(TRANSFER_ENCODING)
        && length_of(&head.headers)
            .is_some_and(|bytes| bytes <= limits::HTTP_PIECE_BYTES_MAX as u64);
    // Code that only looks at the status does not wait for the end.
    if is_short || head.status == StatusCode::NO_CONTENT {
        let whole = BodyExt::collect(body).await?;
        body = whole.map_err(|never| match never {}).boxed_unsync();
    }
    Ok(Response::from_parts(head, body))
}

/// Waits for `work` as long as the upload goes on, and for one pause after it.
async fn watched<T>(
    mut progress: watch::Receiver<Option<String>>,
    work: impl Future<Output = Result<T, Error>>,
) -> Result<T, UploadFailure> {
    let pause = limits::HTTP_STREAM_PAUSE_MAX;
    let stalled = async {
        while let Ok(changed) = tokio::time::timeout(pause, progress.changed()).await {
            if changed.is_err() {
                tokio::time::sleep(pause).await;
                break;
            }
        }
    };
    let result = tokio::select! {
        result = work => result,
        () = stalled => Err(Error::ConnectionReadTimeout),
    };
    let failure = progress.borrow().clone();
    match failure {
        Some(reason) => Err(UploadFailure::Body(reason)),
        None => result.map_err(UploadFailure::Exchange),
    }
}

fn length_of(headers: &HeaderMap) -> Option<u64> {
    let text = headers.get(CONTENT_LENGTH)?.to_str().ok()?;
    if text.starts_with('+') { None } else { text.parse().ok() }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::tasks::room::TaskRoom;
    use stead_common::budget::Budget;

    /// What a server gets of these writes, and whether the body ends well.
    async fn sent(declared_bytes: Option<u64>, writes: &[Option<&str>]) -> (String, bool) {
        let room = TaskRoom::new(Arc::new(Budget::new(limits::MIB)));
        let (writer, mut reader) = channel();
        reader.declared_bytes = declared_bytes;
        for &piece in writes {
            drop(writer.write(piece.map(Vec::from), room.hold(0).expect("room")));
        }
        drop(writer);
        let mut text = String::new();
        loop {
            match reader.next_frame().await {
                Ok(Some(bytes)) => text.push_str(&String::from_utf8_lossy(&bytes)),
                end => return (text, end.is_ok()),
            }
        }
    }

    #[tokio::test]
    async fn only_a_body_that_ends_at_its_length_looks_complete() {
        let writes = [Some("ab"), Some(""), Some("cd"), None];
        assert_eq!(sent(None, &writes).await, ("abcd".into(), true));
        assert_eq!(sent(Some(4), &writes).await, ("abcd".into(), true));
        assert_eq!(sent(Some(5), &writes).await, ("abcd".into(), false));
        assert_eq!(sent(Some(2), &writes).await, (String::new(), false));
        assert_eq!(sent(Some(0), &writes).await, (String::new(), false));
        assert_eq!(sent(Some(4), &writes[..3]).await, ("ab".into(), false));
        assert_eq!(sent(None, &writes[..3]).await, ("abcd".into(), false));
    }

    #[tokio::test(start_paused = true)]
    async fn an_upload_may_take_any_time_but_may_not_stall() {
        let pause = limits::HTTP_STREAM_PAUSE_MAX;
        for (step, is_in_time) in [(pause / 2, true), (pause * 2, false)] {
            let progress = watch::Sender::new(None);
            let work = async {
                for _ in 0..10 {
                    tokio::time::sleep(step).await;
                    progress.send_replace(None);
                }
                Ok(())
            };
            assert_eq!(watched(progress.subscribe(), work).await.is_ok(), is_in_time);
        }
    }
}
