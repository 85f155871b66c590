//! Effects that wait for the declared limit of their target. That is no attempt.
//!
//! Only their ids stay in memory, outside of the lanes and of their type's share. So they delay no other effect.

use std::sync::atomic::Ordering;
use std::time::Duration;

use crate::limits::{EFFECT_BACKOFF_MAX, WAITING_EFFECTS_MAX};
use crate::outbox::effect::{PendingEffect, WaitingEffect};
use crate::outbox::memory::Outbox;
use stead_common::{Code, FailureOrigin, Shard, Status, clock, has_share, jittered};
use stead_journal::{EffectId, ShardChange, ShardWrite, StoreError, StoredCall};
use stead_registry::MethodLimit;
use stead_registry::kind::workflow;

impl Outbox {
    pub(super) fn wait_for_limit(&self, effect: PendingEffect, limit: &MethodLimit) {
        if self.drop_if_cancelled(&effect) {
            return;
        }
        let mut state = self.state.lock();
        if state.shard(effect.fence).is_none_or(|shard| shard.is_leaving) {
            drop(state);
            return self.release([effect.to_ref()]);
        }
        if !has_share(state.waiting.len(), self.limiter.queued(limit), WAITING_EFFECTS_MAX) {
            // From now on other effects may be held up, so this one can be overdue.
            state.expected.remove(&effect.id);
            drop(state);
            return self.start_in(effect, EFFECT_BACKOFF_MAX);
        }
        state.remove(&effect.to_ref());
        let PendingEffect { fence, id, call, tries, is_new, waiting_command, .. } = effect;
        // The ticket of an earlier epoch would take the new one's place with it.
        state.waiting.remove(&id);
        let (bytes, _ticket) = (call.size(), self.limiter.queue(limit, id, &call));
        state
            .waiting
            .insert(id, WaitingEffect { fence, bytes, tries, is_new, waiting_command, _ticket });
        self.count_known(&state);
    }

    /// Keeps the effects that wait for a limit: that of their target, or of its forward.
    pub(crate) fn retain_waiting(&self, rows: &mut Vec<stead_journal::OutboxRow>) {
        let state = self.state.lock();
        let later = state.retries.values().filter(|it| it.has_waited && it.result.is_none());
        let postponed: std::collections::BTreeSet<_> = later.map(|it| it.id).collect();
        rows.retain(|row| state.waiting.contains_key(&row.id) || postponed.contains(&row.id));
    }

    /// The effect is not overdue, however old it gets.
    pub(super) fn expect_wait(&self, id: EffectId) {
        let mut state = self.state.lock();
        if state.known.contains_key(&id) {
            state.expected.insert(id);
        }
    }

    /// Calls the target again later, which has told the effect to wait.
    pub(super) fn postpone(&self, mut effect: PendingEffect, after: Duration) {
        // An entity may have stored a receipt before it forwarded.
        (effect.is_new, effect.has_waited) = (false, true);
        self.expect_wait(effect.id);
        // A long backlog must not keep the node busy with asking.
        let age = Duration::from_millis(clock::unix_ms().saturating_sub(effect.call.created_ms));
        let pause = jittered((age / 4).min(EFFECT_BACKOFF_MAX), self.commands.runner.ids.random());
        self.start_in(effect, if clock::stands_still() { after } else { after.max(pause) });
    }

    pub(super) fn start_in(&self, mut effect: PendingEffect, wait: Duration) {
        (effect.permit, effect.waiting_command) = (None, None);
        if self.is_stopped() {
            return;
        }
        // A test host finds its next work in the store.
        if clock::stands_still() {
            let (id, tries, due_ms) =
                (effect.id, effect.tries, clock::unix_ms() + wait.as_millis() as u64);
            let change = ShardChange::EffectLater { id, tries, due_ms, error: Default::default() };
            let _ = self
                .commands
                .runner
                .journal
                .shard_write(ShardWrite { fence: effect.fence, change });
        }
        self.state.lock().retries.insert((clock::now() + wait, effect.id), effect);
        self.signals.retry.notify_one();
    }

    pub(super) fn note_withdrawal(&self, shard: Shard) {
        if let Some(at_ms) = self.withdrawn_ms.get(shard.0 as usize) {
            at_ms.fetch_max(clock::unix_ms(), Ordering::SeqCst);
        }
    }

    fn may_be_withdrawn(&self, effect: &PendingEffect) -> bool {
        if effect.is_untried() {
            let at_ms = self.withdrawn_ms.get(effect.fence.shard.0 as usize);
            return effect.has_waited
                || at_ms.is_none_or(|it| it.load(Ordering::SeqCst) >= effect.call.created_ms);
        }
        // The attempt may have begun. Only its repetition tells whether an entity has something to undo.
        let live = self.commands.runner.registry.live();
        let StoredCall { service, method, .. } = &effect.call;
        let is_entity =
            live.services.get(service.as_str()).is_some_and(|it| it.kind.folds_journals());
        // An entity without a limit has run, and then its forward had to wait.
        !is_entity
            || effect.has_waited
                && live.method(service, method).is_none_or(|it| it.1.limit.is_none())
    }

    /// Gives a step its result without a call, if its workflow was cancelled while it waited.
    pub(super) async fn end_if_withdrawn(
        &self,
        effect: &mut PendingEffect,
    ) -> Result<(), StoreError> {
        let journal = &self.commands.runner.journal;
        if effect.result.is_none()
            && effect.call.result_to.is_some()
            && self.may_be_withdrawn(effect)
            && Box::pin(workflow::is_withdrawn(journal, &effect.source, &effect.call)).await?
        {
            let reason = match effect.is_untried() {
                true => "the workflow was stopped before this attempt began",
                false => "the workflow was stopped; this attempt may have been made",
            };
            let mut status = Status::new(Code::Cancelled, reason);
            status.origin = FailureOrigin::Rejection;
            status.follows_change = !effect.is_untried();
            (effect.result, effect.permit, effect.is_withdrawn) = (Some(Err(status)), None, true);
        }
        Ok(())
    }
}
