//! Counts the bytes of messages that are arriving against the port's budget for requests.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use stead_common::budget::{Budget, Reservation};

/// What a socket holds of the budget. The library has no bound for several sockets.
#[derive(Clone)]
pub struct ArrivingBytes(Arc<Mutex<Reservation<Arc<Budget>>>>);

impl ArrivingBytes {
    pub fn new(budget: &Arc<Budget>) -> Self {
        Self(Arc::new(Mutex::new(Reservation::new(budget.clone()))))
    }

    /// The message has arrived, and is on its way to the function.
    pub fn arrived(&self) {
        self.0.lock().release();
    }
}

pub struct MeteredIo<T> {
    pub io: T,
    pub arriving: ArrivingBytes,
}

impl<T: AsyncRead + Unpin> AsyncRead for MeteredIo<T> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buf.filled().len();
        let read = Pin::new(&mut self.io).poll_read(cx, buf);
        let bytes = buf.filled().len() - before;
        match self.arriving.0.lock().add(bytes) {
            Ok(()) => read,
            Err(status) => Poll::Ready(Err(io::Error::other(status.message))),
        }
    }
}

impl<T: AsyncWrite + Unpin> AsyncWrite for MeteredIo<T> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(cx)
    }
}
