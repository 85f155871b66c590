//! The messages that one connection has still to send to its client, and its end.

use std::collections::VecDeque;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use parking_lot::Mutex;

use crate::limits;
use crate::live_query::answer::LiveAnswer;
use stead_common::{Code, Status};

#[derive(Default)]
pub(super) struct ConnectionInbox(Mutex<State>);

#[derive(Default)]
struct State {
    unread: VecDeque<Arc<LiveAnswer>>,
    bytes: usize,
    /// It comes behind the messages. Its code may be OK.
    end: Option<Box<Status>>,
    reader: Option<Waker>,
}

/// The client is too far behind. Its unread messages were dropped, so the connection must end.
#[derive(Debug)]
pub(super) struct ReaderTooSlow;

impl ConnectionInbox {
    /// Returns the reader if it waits. The caller wakes it after the last of several messages.
    pub(super) fn push(
        &self,
        message: &Arc<LiveAnswer>,
        unread_bytes_max: usize,
    ) -> Result<Option<Waker>, ReaderTooSlow> {
        let mut state = self.0.lock();
        if state.unread.len() >= limits::CONNECTION_UNREAD_MAX || state.bytes > unread_bytes_max {
            state.unread = VecDeque::new();
            return Err(ReaderTooSlow);
        }
        state.bytes += memory_bytes(message);
        state.unread.push_back(message.clone());
        Ok(state.reader.take())
    }

    pub(super) fn end(&self, status: Status) {
        let mut state = self.0.lock();
        state.end = Some(Box::new(status));
        if let Some(reader) = state.reader.take() {
            reader.wake();
        }
    }

    pub(super) fn poll_next(
        &self,
        cx: &mut Context<'_>,
    ) -> Poll<Result<Option<Arc<LiveAnswer>>, Status>> {
        let mut state = self.0.lock();
        if let Some(message) = state.unread.pop_front() {
            state.bytes -= memory_bytes(&message);
            return Poll::Ready(Ok(Some(message)));
        }
        match state.end.as_deref() {
            Some(end) if end.code == Code::Ok => Poll::Ready(Ok(None)),
            Some(end) => Poll::Ready(Err(end.clone())),
            None => {
                state.unread.shrink_to(limits::CONNECTION_IDLE_SLOTS_MAX);
                state.reader = Some(cx.waker().clone());
                Poll::Pending
            }
        }
    }
}

impl From<ReaderTooSlow> for Status {
    fn from(_: ReaderTooSlow) -> Self {
        Self::resource_exhausted(
            "the client reads too slowly, and would miss messages; connect again",
        )
    }
}

fn memory_bytes(message: &LiveAnswer) -> usize {
    limits::CONNECTION_ENTRY_BYTES + message.reply.len()
}
