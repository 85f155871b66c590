//! What a running action and its caller know of each other.
//!
//! An action that is ended between two writes cannot clean up. So it runs on when its caller leaves, and gets a signal.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::task::{Context, Poll};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::SetOnce;

use crate::request::ReplyFuture;
use stead_common::clock::Instant;
use stead_common::{Code, Status};

#[derive(Default)]
pub(super) struct CallerLink {
    /// The guest has begun, and has its whole request or is an HTTP handler.
    must_finish: AtomicBool,
    gone: SetOnce<()>,
    /// Why a stream cannot go on, for the caller. The guest learns only that the caller is gone.
    pub(super) broken: Mutex<Option<Status>>,
    /// When the guest last got a piece of its request.
    pub(super) received_at: Mutex<Option<Instant>>,
    /// The code and the header `retry-after` of the last call that has failed with one.
    pub(super) retry_after: Mutex<Option<(Code, (String, String))>>,
}

impl CallerLink {
    pub(super) fn let_finish(&self) {
        self.must_finish.store(true, SeqCst);
    }

    pub(super) fn must_finish(&self) -> bool {
        self.must_finish.load(SeqCst)
    }

    pub(super) fn signal(&self) {
        _ = self.gone.set(());
    }

    pub(super) async fn gone(&self) {
        self.gone.wait().await;
    }
}

/// A call that moves to a task of its own if it is dropped, so that only such a call pays for a task.
pub(super) struct LastingCall {
    pub(super) running: Option<ReplyFuture>,
    /// None if the call ends where it waits.
    pub(super) link: Option<Arc<CallerLink>>,
}

impl Future for LastingCall {
    type Output = Result<Bytes, Status>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let Some(mut running) = self.running.take() else { return Poll::Pending };
        let polled = running.as_mut().poll(cx);
        self.running = polled.is_pending().then_some(running);
        polled
    }
}

impl Drop for LastingCall {
    fn drop(&mut self) {
        if let (Some(running), Some(link)) = (self.running.take(), &self.link)
            && link.must_finish()
            && let Ok(runtime) = tokio::runtime::Handle::try_current()
        {
            link.signal();
            runtime.spawn(running);
        }
    }
}
