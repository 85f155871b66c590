//! What a running action and its caller know of each other.
//!
//! An action that is ended between two writes cannot clean up. So it runs on when its caller leaves, and gets a signal.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use std::task::{Context, Poll};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::SetOnce;

use crate::action::hand_over::HandOverSlot;
use crate::limits;
use crate::request::{ReplyFuture, Request};
use stead_common::clock::Instant;
use stead_common::{Code, Status};
use stead_wasm::Failure;

#[derive(Default)]
pub(super) struct CallerLink {
    /// The guest has begun, and has its whole request or is an HTTP handler.
    must_finish: AtomicBool,
    gone: SetOnce<()>,
    /// The bytes of its request's body that an HTTP handler has received.
    body_bytes: AtomicUsize,
    /// The running requests of the client's address at that handler.
    address_requests: Option<Arc<AtomicUsize>>,
    /// An HTTP handler has given the head of its response.
    has_responded: AtomicBool,
    /// An HTTP handler has made a call, an effect or a request, or has crashed. Only certain after its end.
    has_worked: AtomicBool,
    /// Why a stream cannot go on, for the caller. The guest learns only that the caller is gone.
    pub(super) broken: Mutex<Option<Status>>,
    /// When the guest last got a piece of its request.
    pub(super) received_at: Mutex<Option<Instant>>,
    /// The code and the header `retry-after` of the last call that has failed with one.
    pub(super) retry_after: Mutex<Option<(Code, (String, String))>>,
    pub(super) hand_over: HandOverSlot,
}

impl CallerLink {
    pub(super) fn of_address(requests: Arc<AtomicUsize>) -> Self {
        Self { address_requests: Some(requests), ..Self::default() }
    }

    pub(super) fn address_requests(&self) -> usize {
        self.address_requests.as_ref().map_or(1, |requests| requests.load(SeqCst))
    }

    pub(super) fn let_finish(&self) {
        self.must_finish.store(true, SeqCst);
    }

    pub(super) fn must_finish(&self) -> bool {
        self.must_finish.load(SeqCst)
    }

    pub(super) fn body_bytes(&self) -> usize {
        self.body_bytes.load(SeqCst)
    }

    pub(super) fn count_body(&self, bytes: usize) {
        self.body_bytes.fetch_add(bytes, SeqCst);
    }

    pub(super) fn note_work(&self) {
        self.has_worked.store(true, SeqCst);
    }

    pub(super) fn has_worked(&self) -> bool {
        self.has_worked.load(SeqCst)
    }

    pub(super) fn note_response(&self) {
        self.has_responded.store(true, SeqCst);
    }

    /// Any client can send a body that takes more memory, time or stack than a handler has, so that counts as no crash.
    /// None if the failure has another cause.
    pub(super) fn refusal_of_body(&self, request: &Request, failure: &Failure) -> Option<Status> {
        let bytes = self.body_bytes();
        let is_too_large = bytes >= limits::HANDLER_COSTLY_BODY_BYTES_MIN && failure.is_at_limit();
        let is_too_deep =
            bytes >= limits::HANDLER_DEEP_BODY_BYTES_MIN && failure.is_stack_overflow();
        if self.has_responded.load(SeqCst) || !(is_too_large || is_too_deep) {
            return None;
        }
        let text = format!(
            "the host has ended the handler after {bytes} bytes of a body, and responded with 413: {failure}\n"
        );
        request.add_output("", Some(text));
        let sentence = "the request's body is too large or too complex for its handler, which may have done a part of its work; \
                        send less";
        // RESOURCE_EXHAUSTED would promise that nothing was stored.
        Some(Status::new(Code::Unknown, sentence).with_http(413))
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
