//! Compresses a handler's streamed response. Whenever the handler pauses, the client can decode all that it has written.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::stream::{self, BoxStream};
use futures_util::{FutureExt as _, TryStreamExt as _};
use http::HeaderValue;
use http::header::{CONTENT_ENCODING, CONTENT_LENGTH, VARY};
use http::response::Parts;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::limits::COMPRESSED_AT_ONCE_BYTES_MAX;
use crate::{pages, raw_body};
use stead_codec::compression::{self, GzipWriter};
use stead_common::Status;

type ResponsePieces = BoxStream<'static, Result<Bytes, Status>>;

struct CompressedStream {
    pieces: ResponsePieces,
    /// The part of a piece that is not compressed yet.
    rest: Bytes,
    /// None after the end.
    writer: Option<GzipWriter>,
    _permit: OwnedSemaphorePermit,
}

/// Returns the pieces to send, and fits the head to them.
pub fn negotiate(
    compressors: &Arc<Semaphore>,
    head: &mut Parts,
    accept_encoding: Option<&str>,
    pieces: ResponsePieces,
) -> ResponsePieces {
    // Events are small, and their stream would keep a compressor for hours.
    let has_events = pages::media_type(&head.headers)
        .is_some_and(|name| name.eq_ignore_ascii_case("text/event-stream"));
    if has_events || !raw_body::may_compress_unseen(head) {
        return pieces;
    }
    head.headers.append(VARY, HeaderValue::from_static("accept-encoding"));
    if !compression::accepts_gzip(accept_encoding) {
        return pieces;
    }
    let Ok(permit) = compressors.clone().try_acquire_owned() else { return pieces };
    head.headers.insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    head.headers.remove(CONTENT_LENGTH);
    let writer = Some(GzipWriter::default());
    let compressed = CompressedStream { pieces, rest: Bytes::new(), writer, _permit: permit };
    Box::pin(stream::try_unfold(compressed, CompressedStream::step))
}

impl CompressedStream {
    /// Waits for one piece, and compresses it together with those that are there already.
    async fn step(mut self) -> Result<Option<(Bytes, Self)>, Status> {
        let Some(mut writer) = self.writer.take() else { return Ok(None) };
        let mut written = 0;
        while written < COMPRESSED_AT_ONCE_BYTES_MAX {
            if self.rest.is_empty() {
                let next = self.pieces.try_next();
                let ready = if written == 0 { Some(next.await) } else { next.now_or_never() };
                let Some(piece) = ready else { break };
                match piece? {
                    Some(piece) => self.rest = piece,
                    None => return Ok(Some((writer.finish().map_err(failed)?, self))),
                }
            }
            let length = self.rest.len().min(COMPRESSED_AT_ONCE_BYTES_MAX - written);
            writer.write(&self.rest.split_to(length)).map_err(failed)?;
            written += length;
        }
        if written == COMPRESSED_AT_ONCE_BYTES_MAX {
            tokio::task::yield_now().await;
        }
        let bytes = writer.flush().map_err(failed)?;
        self.writer = Some(writer);
        Ok(Some((bytes, self)))
    }
}

fn failed(error: std::io::Error) -> Status {
    Status::internal(format!("the response cannot be compressed: {error}"))
}
