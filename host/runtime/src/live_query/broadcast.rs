//! The newest answer of a query, and the callers who wait for the next.
//!
//! Callers are woken in the order in which they came, so the streams of one connection run one after the other and
//! share a write. Tokio's `watch` wakes them in a random order.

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
    /// Counts the answers.
    version: u64,
    listeners: Slab<Option<Waker>>,
}

pub(super) struct BroadcastListener {
    broadcast: Arc<Broadcast>,
    key: usize,
    version: u64,
}

impl Broadcast {
    pub(super) fn listen(self: &Arc<Self>) -> BroadcastListener {
        let key = self.0.lock().listeners.insert(None);
        BroadcastListener { broadcast: self.clone(), key, version: 0 }
    }

    pub(super) fn has_answered(&self) -> bool {
        self.0.lock().newest.is_some()
    }

    /// Does nothing after an error.
    pub(super) fn send(&self, answer: NewestAnswer) {
        let mut state = self.0.lock();
        if matches!(state.newest, Some(Err(_))) {
            return;
        }
        state.newest = Some(answer);
        state.version += 1;
        let waiting: Vec<_> = state.listeners.iter_mut().filter_map(|(_, it)| it.take()).collect();
        drop(state);
        waiting.into_iter().for_each(Waker::wake);
    }
}

impl BroadcastListener {
    /// The newest answer, once it is another than the last time. An error comes again and again.
    pub(super) fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<NewestAnswer> {
        let mut state = self.broadcast.0.lock();
        match &state.newest {
            Some(newest) if state.version != self.version || newest.is_err() => {
                self.version = state.version;
                Poll::Ready(newest.clone())
            }
            Some(_) | None => {
                state.listeners[self.key] = Some(cx.waker().clone());
                Poll::Pending
            }
        }
    }
}

impl Drop for BroadcastListener {
    fn drop(&mut self) {
        let _waker = self.broadcast.0.lock().listeners.remove(self.key);
    }
}
