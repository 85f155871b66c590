//! Has a query that callers share evaluated again, for a new caller whose first answer must include its writes.

use parking_lot::Mutex;
use tokio::sync::Notify;

use stead_common::clock::Instant;
use stead_common::wait_until;

#[derive(Default)]
pub(super) struct QueryRenewal {
    state: Mutex<State>,
    changed: Notify,
}

#[derive(Default)]
struct State {
    /// A caller waits for a run of the query that begins at this time or later.
    wanted: Option<Instant>,
    /// When the run began that has answered last.
    answered: Option<Instant>,
    has_ended: bool,
}

impl QueryRenewal {
    /// Returns once the query has an answer from `since` or later, or has ended.
    pub(super) async fn answer_since(&self, since: Instant) {
        self.change(|state| state.wanted = state.wanted.max(Some(since)));
        self.until(|state| state.has_ended || state.answered >= Some(since)).await;
    }

    /// Returns when the run that `began` then has to make way for a new one. It answers first, so that many new callers
    /// cannot keep all from an answer.
    pub(super) async fn outdated(&self, began: Instant) {
        self.until(|state| state.answered == Some(began) && state.wanted > Some(began)).await;
    }

    pub(super) fn note_answer(&self, began: Instant) {
        self.change(|state| state.answered = Some(began));
    }

    pub(super) fn note_end(&self) {
        self.change(|state| state.has_ended = true);
    }

    fn change(&self, change: impl FnOnce(&mut State)) {
        change(&mut self.state.lock());
        self.changed.notify_waiters();
    }

    async fn until(&self, is_so: impl Fn(&State) -> bool) {
        wait_until(&self.changed, || is_so(&self.state.lock())).await;
    }
}
