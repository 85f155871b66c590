//! Effects that wait for the declared limit of their target, or for an earlier call of the same workflow. That is no
//! attempt.
//!
//! Only their ids stay in memory, outside of the lanes and of their type's share. So they delay no other effect.

use std::time::Duration;

use crate::limits::{EFFECT_BACKOFF_MAX, WAITING_EFFECTS_MAX};
use crate::outbox::effect::{PendingEffect, WaitingEffect};
use crate::outbox::memory::Outbox;
use crate::outbox::workflow_lines::WorkflowCall;
use stead_common::{clock, has_share, jittered};
use stead_journal::{EffectId, ShardChange, ShardWrite};
use stead_registry::kind::call::ACTIONS_JOURNAL;
use stead_registry::{MethodLimit, SUBSCRIPTIONS_JOURNAL};

impl Outbox {
    /// Gives a call of a workflow its place behind the earlier ones, unless it has one.
    pub(super) fn join_line(&self, effect: &mut PendingEffect) {
        let journal = effect.source.journal.as_str();
        if effect.places.is_some() || effect.result.is_some() || journal == SUBSCRIPTIONS_JOURNAL {
            return;
        }
        let live = self.commands.runner.registry.live();
        let call = &effect.call;
        if let Some(call) = WorkflowCall::of(&live, &call.service, &call.method, &call.payload) {
            let sender = (journal != ACTIONS_JOURNAL).then_some(&effect.source);
            effect.places = Some(Box::new(self.workflow_lines.join(sender, &call, effect.id)));
        }
    }

    pub(super) fn wait_for_limit(&self, effect: PendingEffect, limit: &MethodLimit) {
        self.wait(effect, Some(limit));
    }

    pub(super) fn wait_in_line(&self, effect: PendingEffect) {
        self.wait(effect, None);
    }

    /// Has waiting effects queue again. The calls of workflows keep their places meanwhile, and steps stay
    /// known as untried.
    pub(super) fn requeue(&self, ids: &[EffectId]) {
        let mut others = Vec::new();
        for &id in ids {
            match self.state.lock().waiting.get_mut(&id) {
                Some(waiting) if waiting.places.is_some() || waiting.is_step => {
                    waiting.ticket = None;
                    self.workflow_lines.wake(id);
                }
                Some(_) | None => others.push(id),
            }
        }
        self.release_waiting(&others);
    }

    fn wait(&self, effect: PendingEffect, limit: Option<&MethodLimit>) {
        if self.drop_if_cancelled(&effect) {
            return;
        }
        let mut state = self.state.lock();
        if state.shard(effect.fence).is_none_or(|shard| shard.is_leaving) {
            drop(state);
            return self.release([effect.to_ref()]);
        }
        let queued = limit.map_or(state.waiting.len(), |limit| self.limiter.queued(limit));
        if !has_share(state.waiting.len(), queued, WAITING_EFFECTS_MAX) {
            // From now on other effects may be held up, so this one can be overdue.
            state.expected.remove(&effect.id);
            drop(state);
            return self.start_in(effect, EFFECT_BACKOFF_MAX);
        }
        state.remove(&effect.to_ref());
        let PendingEffect { fence, id, call, tries, is_new, waiting_command, places, .. } = effect;
        // The ticket of an earlier epoch would take the new one's place with it.
        state.waiting.remove(&id);
        let ticket = limit.map(|limit| self.limiter.queue(limit, id, &call));
        if ticket.is_none()
            && let Some(places) = &places
        {
            places.wake_when_first();
        }
        let bytes = call.size();
        let is_step = call.result_to.is_some();
        let waiting =
            WaitingEffect { fence, bytes, is_step, tries, is_new, waiting_command, ticket, places };
        state.waiting.insert(id, waiting);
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
}
