//! The messages that one connection has still to send to its client, and its end.

use std::collections::VecDeque;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use parking_lot::Mutex;

use crate::limits;
use crate::live_query::answer::{AnswerRoom, LiveAnswer};
use stead_common::clock::{self, Instant};
use stead_common::{Code, FairReservation, Status};

#[derive(Default)]
pub(super) struct ConnectionInbox(Mutex<State>);

#[derive(Default)]
struct State {
    unread: VecDeque<Arc<LiveAnswer>>,
    bytes: usize,
    /// Since when it has held more than a crowded node allows.
    behind_since: Option<Instant>,
    burst: Option<Box<InboxBurst>>,
    /// It comes behind the messages. Its code may be OK.
    end: Option<Box<Status>>,
    was_evicted: bool,
    reader: Option<Waker>,
}

/// Lets an inbox exceed its usual limits for a moment.
#[derive(Default)]
struct InboxBurst {
    /// None if the inbox was within the limits at the last message.
    since: Option<Instant>,
    /// Counts the growth of the queue until it is empty. The messages are counted already.
    slots: Vec<FairReservation>,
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
        room: &AnswerRoom,
    ) -> Result<Option<Waker>, ReaderTooSlow> {
        let mut state = self.0.lock();
        let is_full =
            state.unread.len() >= limits::CONNECTION_UNREAD_MAX || state.bytes > unread_bytes_max;
        if !is_full && let Some(burst) = &mut state.burst {
            burst.since = None;
        }
        if state.was_evicted || is_full && !state.extend_burst(room) {
            state.drop_unread();
            return Err(ReaderTooSlow);
        }
        state.bytes += memory_bytes(message);
        state.unread.push_back(message.clone());
        if state.bytes > limits::CONNECTION_UNREAD_CROWDED_BYTES_MAX {
            state.behind_since.get_or_insert_with(clock::now);
        }
        Ok(state.reader.take())
    }

    /// The unread bytes, if the client has been behind for too long for a crowded node.
    pub(super) fn overdue_bytes(&self, now: Instant) -> Option<usize> {
        let state = self.0.lock();
        let is_overdue = now >= state.behind_since? + limits::CONNECTION_BEHIND_CROWDED_MAX;
        is_overdue.then_some(state.bytes)
    }

    /// Frees the unread messages. The client is told that it was too slow, and gets no later message.
    pub(super) fn evict(&self) {
        self.0.lock().drop_unread();
    }

    pub(super) fn was_evicted(&self) -> bool {
        self.0.lock().was_evicted
    }

    /// Keeps an earlier end, which says that messages are missing.
    pub(super) fn end(&self, status: Status) {
        let mut state = self.0.lock();
        state.end.get_or_insert_with(|| Box::new(status));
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
            if state.bytes <= limits::CONNECTION_UNREAD_CROWDED_BYTES_MAX {
                state.behind_since = None;
            }
            return Poll::Ready(Ok(Some(message)));
        }
        match state.end.as_deref() {
            Some(end) if end.code == Code::Ok => Poll::Ready(Ok(None)),
            Some(end) => Poll::Ready(Err(end.clone())),
            None => {
                state.unread.shrink_to(limits::CONNECTION_IDLE_SLOTS_MAX);
                state.burst = None;
                state.reader = Some(cx.waker().clone());
                Poll::Pending
            }
        }
    }
}

impl State {
    /// Returns whether a full inbox may take one more message.
    fn extend_burst(&mut self, room: &AnswerRoom) -> bool {
        let now = clock::now();
        let burst = self.burst.get_or_insert_default();
        let is_overdue = now >= *burst.since.get_or_insert(now) + limits::CONNECTION_BURST_MAX;
        let is_crowded = !room.budget.has_room(&room.service, limits::CONNECTION_SPARE_BYTES_MIN);
        if is_overdue || is_crowded || self.bytes > limits::CONNECTION_BURST_BYTES_MAX {
            return false;
        }
        if self.unread.len() == self.unread.capacity() {
            let growth_bytes = self.unread.len() * size_of::<Arc<LiveAnswer>>();
            let Some(slots) = room.budget.reserve(&room.service, growth_bytes) else {
                return false;
            };
            burst.slots.push(slots);
        }
        true
    }

    fn drop_unread(&mut self) {
        self.unread = VecDeque::new();
        self.bytes = 0;
        self.was_evicted = true;
        self.burst = None;
        self.behind_since = None;
        self.end = Some(Box::new(Status::from(ReaderTooSlow)));
        if let Some(reader) = self.reader.take() {
            reader.wake();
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
