//! The newest answer of a query, and the callers who wait for the next.

use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use parking_lot::Mutex;
use slab::Slab;

use crate::live_query::answer::LiveAnswer;
use stead_common::Status;

/// An error is the last one.
pub(super) type NewestAnswer = Result<Arc<LiveAnswer>, Status>;

#[derive(Default)]
pub(super) struct Broadcast(Mutex<State>);

#[derive(Default)]
struct State {
    newest: Option<NewestAnswer>,
    /// The row that the query asks for did not exist when it began.
    is_missing: bool,
    /// Counts the answers.
    version: u64,
    listeners: Slab<Option<WaitingCaller>>,
}

pub(super) struct WaitingCaller {
    /// The number of its connection.
    pub(super) connection: u64,
    pub(super) waker: Waker,
}

pub(super) struct BroadcastListener {
    broadcast: Arc<Broadcast>,
    key: usize,
    version: u64,
    connection: u64,
}

impl Broadcast {
    pub(super) fn listen(self: &Arc<Self>, connection: u64) -> BroadcastListener {
        let key = self.0.lock().listeners.insert(None);
        BroadcastListener { broadcast: self.clone(), key, version: 0, connection }
    }

    pub(super) fn has_answered(&self) -> bool {
        self.0.lock().newest.is_some()
    }

    /// Lets the callers begin without an answer.
    pub(super) fn note_missing(&self) {
        let mut state = self.0.lock();
        if std::mem::replace(&mut state.is_missing, true) {
            return;
        }
        let waiting: Vec<_> = state.listeners.iter_mut().filter_map(|(_, it)| it.take()).collect();
        drop(state);
        waiting.into_iter().for_each(|caller| caller.waker.wake());
    }

    /// Replaces the newest answer, and returns the callers to be woken. Does nothing after an error.
    #[must_use]
    pub(super) fn replace(&self, answer: NewestAnswer) -> Vec<WaitingCaller> {
        let mut state = self.0.lock();
        if matches!(state.newest, Some(Err(_))) {
            return Vec::new();
        }
        state.newest = Some(answer);
        state.version += 1;
        let mut waiting = Vec::with_capacity(state.listeners.len());
        waiting.extend(state.listeners.iter_mut().filter_map(|(_, caller)| caller.take()));
        waiting
    }

    /// Replaces the newest answer, and wakes the callers who do not wait for a round already.
    pub(super) fn send(&self, answer: NewestAnswer) {
        self.replace(answer).into_iter().for_each(|caller| caller.waker.wake());
    }
}

impl BroadcastListener {
    /// Whether there is no answer yet because the row does not exist.
    pub(super) fn is_missing(&self) -> bool {
        let state = self.broadcast.0.lock();
        state.is_missing && state.newest.is_none()
    }

    /// The newest answer, once it is another than the last time. An error comes again and again.
    pub(super) fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<NewestAnswer> {
        let mut state = self.broadcast.0.lock();
        match &state.newest {
            Some(newest) if state.version != self.version || newest.is_err() => {
                self.version = state.version;
                Poll::Ready(newest.clone())
            }
            Some(_) | None => {
                let (connection, waker) = (self.connection, cx.waker().clone());
                state.listeners[self.key] = Some(WaitingCaller { connection, waker });
                Poll::Pending
            }
        }
    }
}

impl Drop for BroadcastListener {
    fn drop(&mut self) {
        let _caller = self.broadcast.0.lock().listeners.remove(self.key);
    }
}
