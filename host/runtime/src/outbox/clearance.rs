//! The one check before a stored call leaves.
//!
//! It comes after every wait: for a rate, a free delivery, the lane, a backoff or an operator. Whatever can make a call
//! unwanted meanwhile is asked here. An act may end a wait early too, but that only saves time.

use std::sync::atomic::Ordering;

use crate::outbox::effect::PendingEffect;
use crate::outbox::erased_cause::drop_if_missed;
use crate::outbox::memory::Outbox;
use crate::outbox::shard::before;
use stead_common::{Code, FailureOrigin, Shard, Status, clock};
use stead_journal::StoreError;
use stead_registry::kind::workflow::{self, StepFate};

/// What becomes of an effect whose turn has come.
pub(super) enum CallClearance {
    Granted,
    /// An erasure has dropped it from the store, and has counted it.
    Erased,
    /// It stays in the store, for the end of a pause or for the shard's next owner.
    NotNow,
    /// It is a step that was skipped, or whose workflow was stopped. The workflow gets this result, and counts the step.
    Withdrawn(Status),
    /// An earlier call for the same workflow comes first.
    Behind,
}

impl Outbox {
    pub(super) async fn clearance(
        &self,
        effect: &PendingEffect,
    ) -> Result<CallClearance, StoreError> {
        let is_withdrawn =
            self.may_be_withdrawn(effect) && Box::pin(self.is_withdrawn(effect)).await?;
        // An erasure tells only its own node, and only of the effects that are in memory.
        let may_be_gone = effect.call.is_about_others() || effect.was_dead_letter;
        if may_be_gone && !Box::pin(self.is_stored(effect)).await? || self.is_cancelled(effect) {
            return Ok(CallClearance::Erased);
        }
        let journal = &self.commands.runner.journal;
        if may_be_gone && Box::pin(drop_if_missed(journal, effect)).await? {
            return Ok(CallClearance::Erased);
        }
        if effect.result.is_some() {
            return Ok(CallClearance::Granted);
        }
        Ok(if self.is_paused() || self.is_stopped() || !self.commands.serves(effect.fence) {
            CallClearance::NotNow
        } else if is_withdrawn {
            CallClearance::Withdrawn(withdrawal(effect))
        } else if effect.is_behind() {
            CallClearance::Behind
        } else {
            CallClearance::Granted
        })
    }

    pub(super) fn note_withdrawal(&self, shard: Shard) {
        if let Some(at_ms) = self.withdrawn_ms.get(shard.0 as usize) {
            at_ms.fetch_max(clock::unix_ms(), Ordering::SeqCst);
        }
    }

    async fn is_stored(&self, effect: &PendingEffect) -> Result<bool, StoreError> {
        let journal = &self.commands.runner.journal;
        let rows = journal.outbox(&[effect.fence.shard], before(effect.id), 1).await?;
        Ok(rows.first().is_some_and(|row| row.id == effect.id))
    }

    /// Spares a new step the read of its workflow's row.
    fn may_be_withdrawn(&self, effect: &PendingEffect) -> bool {
        if effect.result.is_some() || effect.call.result_to.is_none() {
            return false;
        }
        let withdrawn_ms = self.withdrawn_ms.get(effect.fence.shard.0 as usize);
        !effect.is_untried()
            || effect.has_waited
            || withdrawn_ms
                .is_none_or(|at_ms| at_ms.load(Ordering::SeqCst) >= effect.call.created_ms)
    }

    async fn is_withdrawn(&self, effect: &PendingEffect) -> Result<bool, StoreError> {
        let journal = &self.commands.runner.journal;
        Ok(match workflow::step_fate(journal, &effect.source, &effect.call).await? {
            StepFate::Awaited | StepFate::Abandoned => false,
            StepFate::Withdrawn => !self.needs_response(effect),
            StepFate::Void => true,
        })
    }

    /// If an attempt may have begun, only its repetition tells whether an entity has something to undo.
    fn needs_response(&self, effect: &PendingEffect) -> bool {
        let live = self.commands.runner.registry.live();
        let service = live.services.get(effect.call.service.as_str());
        let is_entity = service.is_some_and(|service| service.kind.folds_journals());
        let method = live.method(&effect.call.service, &effect.call.method);
        // An entity without a limit has run, and then its forward had to wait.
        let has_run = effect.has_waited && method.is_none_or(|(_, method)| method.limit.is_none());
        is_entity && !effect.is_untried() && !has_run
    }
}

fn withdrawal(effect: &PendingEffect) -> Status {
    let reason = if effect.is_untried() {
        "the workflow was stopped before this attempt began"
    } else {
        "the workflow was stopped; this attempt may have been made"
    };
    let status = Status::new(Code::Cancelled, reason).with_origin(FailureOrigin::Rejection);
    Status { follows_change: !effect.is_untried(), ..status }
}
