//! Tells whether a connection is idle, owes the rest of a request, or takes no answer.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering::Relaxed};
use std::task::{Context, Poll};
use std::time::Duration;

use parking_lot::Mutex;
use smallvec::SmallVec;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::limits;
use crate::wire::Wire;
use stead_common::clock::{self, Instant};

/// Nearly always only the task of the connection uses it.
pub struct Activity {
    since: Instant,
    in_flight: AtomicU32,
    /// Milliseconds from `since` to the start of the newest request.
    newest_ms: AtomicU64,
    /// Milliseconds from `since` to when the client stopped to take bytes, plus one; 0 if it takes them.
    stuck_ms: AtomicU64,
    /// The same for when part of a request arrived whose rest is due.
    owed_ms: AtomicU64,
    wire: Mutex<Wire>,
}

impl Activity {
    pub fn new(since: Instant) -> Self {
        Self {
            since,
            in_flight: AtomicU32::new(0),
            newest_ms: AtomicU64::new(0),
            stuck_ms: AtomicU64::new(0),
            owed_ms: AtomicU64::new(1),
            wire: Mutex::new(Wire::new(since)),
        }
    }

    /// The head of a request has arrived. `body_bytes` is none if it does not tell how long the body is.
    pub fn begin(self: &Arc<Self>, body_bytes: Option<u64>) -> Busy {
        self.in_flight.fetch_add(1, Relaxed);
        self.newest_ms.store(self.ms(clock::now()), Relaxed);
        self.follow(|wire| wire.began(body_bytes));
        Busy(self.clone())
    }

    fn follow(&self, follow: impl FnOnce(&mut Wire)) {
        let mut wire = self.wire.lock();
        follow(&mut wire);
        let owed_ms = wire.owed_since(self.is_busy()).map_or(0, |since| self.ms(since) + 1);
        self.owed_ms.store(owed_ms, Relaxed);
    }

    fn ms(&self, at: Instant) -> u64 {
        at.saturating_duration_since(self.since).as_millis() as u64
    }

    fn at(&self, ms: u64) -> Instant {
        self.since + Duration::from_millis(ms)
    }

    fn is_busy(&self) -> bool {
        self.in_flight.load(Relaxed) > 0
    }

    /// Whether several requests are being answered, as streams of HTTP/2.
    pub fn is_multiplexing(&self) -> bool {
        self.in_flight.load(Relaxed) > 1
    }

    /// Since when part of a request has been there whose rest is due.
    pub fn owed_since(&self) -> Option<Instant> {
        self.owed_ms.load(Relaxed).checked_sub(1).map(|ms| self.at(ms))
    }

    /// Since when the client has taken none of the bytes that wait for it.
    pub fn stuck_since(&self) -> Option<Instant> {
        self.stuck_ms.load(Relaxed).checked_sub(1).map(|ms| self.at(ms))
    }

    /// The start of the newest request, or none while a request is being answered.
    pub fn idle_since(&self) -> Option<Instant> {
        (!self.is_busy()).then(|| self.at(self.newest_ms.load(Relaxed)))
    }
}

/// A request that is being answered. It goes on for as long as its answer does.
pub struct Busy(Arc<Activity>);

impl Drop for Busy {
    fn drop(&mut self) {
        if self.0.in_flight.fetch_sub(1, Relaxed) == 1 {
            self.0.follow(Wire::answered);
        }
    }
}

/// Shows the bytes of a connection to its [`Activity`].
pub struct WatchedIo<T> {
    io: T,
    activity: Arc<Activity>,
}

impl<T> WatchedIo<T> {
    pub fn new(io: T, activity: Arc<Activity>) -> Self {
        Self { io, activity }
    }

    fn wrote(&self, result: &Poll<io::Result<usize>>) {
        let stuck_ms = &self.activity.stuck_ms;
        match (result.is_pending(), stuck_ms.load(Relaxed)) {
            (true, 0) => stuck_ms.store(self.activity.ms(clock::now()) + 1, Relaxed),
            (false, 1..) => stuck_ms.store(0, Relaxed),
            _ => {}
        }
    }
}

impl<T: AsyncRead + Unpin> AsyncRead for WatchedIo<T> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buf.filled().len();
        let read = Pin::new(&mut self.io).poll_read(cx, buf);
        let bytes = &buf.filled()[before..];
        if !bytes.is_empty() {
            let is_busy = self.activity.is_busy();
            self.activity.follow(|wire| wire.saw(bytes, is_busy));
        }
        read
    }
}

impl<T: AsyncWrite + Unpin> AsyncWrite for WatchedIo<T> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.io).poll_write(cx, bytes);
        self.wrote(&written);
        written
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        // The kernel takes one buffer (`send`) faster than a head and a body (`writev`).
        if let [head, body] = bytes
            && head.len() + body.len() <= limits::JOINED_WRITE_BYTES_MAX
        {
            let mut joined = SmallVec::<[u8; limits::JOINED_WRITE_BYTES_MAX]>::from_slice(head);
            joined.extend_from_slice(body);
            return self.poll_write(cx, &joined);
        }
        let written = Pin::new(&mut self.io).poll_write_vectored(cx, bytes);
        self.wrote(&written);
        written
    }

    fn is_write_vectored(&self) -> bool {
        self.io.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(cx)
    }
}
