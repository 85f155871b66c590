//! The bodies of a handler's requests and responses.

use std::io::{self, BufRead, Read, Write};

use crate::action::Responses;
use crate::context::Context;
use crate::host;
use crate::rejection::{Code, Gone, Rejection};
use crate::web::messages::HandlerResponse;

pub(super) const PIECE_BYTES_MAX: usize = 1 << 20;

/// The body of a request, which is read while it arrives.
///
/// A read fails if the body is broken, too slow or too large. The host has then told the client why.
#[derive(Debug)]
pub struct RequestBody {
    piece: io::Cursor<Vec<u8>>,
    /// A failure stays, so that no later read takes half a body for a whole one.
    has_more: Result<bool, Gone>,
}

impl RequestBody {
    pub(super) fn new(first: Vec<u8>, has_more: bool) -> Self {
        Self { piece: io::Cursor::new(first), has_more: Ok(has_more) }
    }

    /// Waits for the next piece; none at the end.
    pub fn next_piece(&mut self) -> Result<Option<Vec<u8>>, Rejection> {
        let read = self.piece.position() as usize;
        let mut rest = std::mem::take(&mut self.piece).into_inner();
        rest.drain(..read.min(rest.len()));
        if !rest.is_empty() {
            return Ok(Some(rest));
        }
        let piece =
            self.has_more.and_then(|has_more| if has_more { host::receive() } else { Ok(None) });
        self.has_more = piece.as_ref().map(Option::is_some).map_err(|gone| *gone);
        piece.map_err(|_| {
            Rejection::new(Code::Cancelled, "the request's body is broken, too slow or too large")
        })
    }

    /// Waits for all of it.
    pub fn bytes(mut self) -> Result<Vec<u8>, Rejection> {
        let mut all = self.next_piece()?.unwrap_or_default();
        while let Some(piece) = self.next_piece()? {
            all.extend(piece);
        }
        Ok(all)
    }

    /// Waits for all of it. Fails with INVALID_ARGUMENT unless it is UTF-8.
    pub fn text(self) -> Result<String, Rejection> {
        String::from_utf8(self.bytes()?)
            .map_err(|_| Rejection::new(Code::InvalidArgument, "the request's body is not UTF-8"))
    }
}

impl BufRead for RequestBody {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        if self.piece.fill_buf()?.is_empty() {
            self.piece =
                io::Cursor::new(self.next_piece().map_err(io::Error::other)?.unwrap_or_default());
        }
        self.piece.fill_buf()
    }

    fn consume(&mut self, bytes: usize) {
        self.piece.consume(bytes);
    }
}

impl Read for RequestBody {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.fill_buf()?;
        self.piece.read(buffer)
    }
}

/// The body of a response of the handler `H`: text or bytes by `into()`, or a [stream](Self::stream).
pub struct ResponseBody<H>(pub(super) Content<H>);

pub(super) enum Content<H> {
    Whole(Vec<u8>),
    Streamed(WriteBody<H>),
}

type WriteBody<H> = Box<dyn FnOnce(&mut Context<H>, &mut BodySender) -> Result<(), Rejection>>;

impl<H> ResponseBody<H> {
    /// `write` runs once the head has left. If it fails, the host breaks the response off.
    pub fn stream(
        write: impl FnOnce(&mut Context<H>, &mut BodySender) -> Result<(), Rejection> + 'static,
    ) -> Self {
        Self(Content::Streamed(Box::new(write)))
    }
}

impl<H, B: Into<Vec<u8>>> From<B> for ResponseBody<H> {
    fn from(bytes: B) -> Self {
        Self(Content::Whole(bytes.into()))
    }
}

/// Sends a streamed body. It has no buffer, so put a `BufWriter` before many small writes.
pub struct BodySender(pub(super) Responses<HandlerResponse>);

impl BodySender {
    /// Waits while the client reads too slowly, and fails once it has gone.
    pub fn send(&mut self, bytes: impl AsRef<[u8]>) -> Result<(), Gone> {
        bytes.as_ref().chunks(PIECE_BYTES_MAX).try_for_each(|piece| {
            self.0.send(HandlerResponse { body: piece.into(), more: true, ..Default::default() })
        })
    }
}

impl Write for BodySender {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.send(bytes).map_err(|gone| io::Error::other(Rejection::from(gone)))?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// So `?` passes on the failure of a body that is used as `Read` or `Write`.
impl From<io::Error> for Rejection {
    fn from(error: io::Error) -> Self {
        error.downcast().unwrap_or_else(|other| Self::new(Code::Internal, other.to_string()))
    }
}
