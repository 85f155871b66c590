//! Work that is older than the erasure of the entity that it calls stores nothing there.
//!
//! A step and an atomic command are rejected, because other changes depend on theirs. So is a line of a bulk run, whose
//! operator counts the successes. Any other sender gets a success without a response, as if the call had run just before
//! the erasure. The command still has its turn, because only that shows whether it merely reads.

use crate::entity::actor::TurnGuard;
use crate::entity::answer::PendingAnswer;
use crate::entity::change::{TurnOutcome, TurnRole};
use crate::entity::instance::LiveInstance;
use crate::entity::runner::Runner;
use crate::entity::store_errors::unreadable;
use crate::request::{Request, SentBy};
use stead_common::account::{self, DropReason, DroppedWork, OwedWork};
use stead_common::telemetry::Metrics;
use stead_common::{Address, Fence, Repeater, Status};
use stead_registry::descriptor::{WorkflowRole, workflow_role};
use stead_registry::kind::ending;
use stead_wasm::Answer;

impl Runner {
    /// Whether the command needs no look at the erasure log.
    #[inline]
    pub(crate) fn follows_erasures(
        &self,
        request: &Request,
        address: &Address,
        fence: Fence,
    ) -> bool {
        let Some(origin_ms) = origin_to_check(request) else { return true };
        self.endings.log.rules_out(address, Some(fence), origin_ms)
    }

    /// The time of the loaded entity's erasure, if the command is older.
    pub(super) async fn later_erasure(
        &self,
        guard: &mut TurnGuard,
        request: &Request,
    ) -> Result<Option<u64>, Status> {
        let Some(origin_ms) = origin_to_check(request) else { return Ok(None) };
        let fence = guard.live.as_ref().map(|live| live.fence);
        let address = &guard.actor.address;
        let erased = self.endings.log.erased_after(&self.journal, address, fence, origin_ms);
        Box::pin(erased).await.map_err(unreadable)
    }

    /// For a turn of stored work. Work that counts as newer than an erasure may still carry data from before it.
    pub(super) fn report_reuse(
        &self,
        live: &LiveInstance,
        request: &Request,
        outcome: &TurnOutcome,
        was_new: bool,
    ) {
        let TurnOutcome::Changed(change) = outcome else { return };
        let write = &change.write;
        // An erasure drops the entity's own timers and steps, so these are of its present life.
        let is_own = matches!(request.sent_by, SentBy::Timer(_) | SentBy::Effect(..));
        if is_own && !was_new || change.erases {
            return;
        }
        let tombstones = usize::from(write.is_deletion());
        let sets_timer = write.timers.iter().any(|update| update.set.is_some());
        if write.events.len() <= tombstones && !sets_timer {
            return;
        }
        let ids = &self.endings.log.ids;
        if was_new && live.life.is_erased {
            ids.warn_of_reuse(request, &write.address);
        } else {
            ids.check_reuse(&self.journal, request, &write.address, Some(live.fence), write.at_ms);
        }
    }

    /// Passes the origin of a command on to its write. Returns an answer if the outcome is dropped instead. The instance
    /// may have applied that outcome, so it must go too.
    #[inline]
    pub(super) fn apply_origin(
        &self,
        live: &LiveInstance,
        request: &Request,
        outcome: &mut TurnOutcome,
        role: TurnRole,
    ) -> Option<PendingAnswer> {
        let mut origin_ms = request.chain.origin_ms()?;
        if let TurnRole::BeforeErasure { erased_ms } = role {
            if is_dropped(live, request, outcome) {
                note_dropped_call(&self.metrics, request);
                return Some(live.answer(answer_for_dropped(request, outcome)));
            }
            // Erasing again must not let older work in.
            origin_ms = erased_ms;
        }
        if let TurnOutcome::Changed(change) = outcome {
            for effect in &mut change.write.effects {
                effect.call.origin_ms = Some(origin_ms);
            }
            if change.erases {
                ending::date_erasure(&mut change.write, origin_ms);
            }
        }
        None
    }
}

/// None for new work, for a live read, and for the result of the entity's own step.
#[inline]
pub(crate) fn origin_to_check(request: &Request) -> Option<u64> {
    let origin_ms = request.chain.origin_ms()?;
    let is_exempt = request.live.is_some() || request.sent_by.result_of().is_some();
    (!is_exempt).then_some(origin_ms)
}

fn is_dropped(live: &LiveInstance, request: &Request, outcome: &TurnOutcome) -> bool {
    match outcome {
        TurnOutcome::Answered(Ok(_)) | TurnOutcome::Outdated => false,
        TurnOutcome::Sent(..) => true,
        TurnOutcome::Answered(Err(_)) | TurnOutcome::Crashed(_) => !gets_failures(request),
        // The effects of an erasure are owed, but not at the cost of the id's next life.
        TurnOutcome::Changed(change) => !(change.erases && live.life.is_new),
    }
}

fn answer_for_dropped(request: &Request, outcome: &TurnOutcome) -> Result<Answer, Status> {
    // The outbox makes a success of this, with a note for the workflow. An action in between would end at an error.
    let is_direct_compensation = request.chain.is_compensation() && request.chain.hops() <= 1;
    if is_direct_compensation || is_bulk_line(request) {
        return Err(Status::overtaken_by_erasure(&request.method.path));
    }
    let TurnOutcome::Changed(change) = outcome else { return Ok(Answer::None) };
    let is_step = matches!(request.chain.repeater(), Some(Repeater::Step { .. }))
        && !request.chain.is_compensation();
    // What an older step wants to erase is gone.
    if change.atomic.is_some() || is_step && !change.erases {
        return Err(Status::overtaken_by_erasure(&request.method.path));
    }
    Ok(Answer::None)
}

/// False for the calls that a line leads to, because an action in between would end at an error.
pub(crate) fn is_bulk_line(request: &Request) -> bool {
    matches!(request.chain.repeater(), Some(Repeater::Bulk { .. })) && request.chain.hops() == 0
}

/// Whether older work learns that the erased entity refuses it. A workflow must not take a refused payment for a made
/// one, and a call without a key may be a read. Other work would only be blocked, or keep its data in a dead letter.
pub(crate) fn gets_failures(request: &Request) -> bool {
    match request.chain.repeater() {
        Some(Repeater::Step { .. }) => {
            !request.chain.is_compensation() || request.idempotency_key.is_none()
        }
        Some(Repeater::Message { .. }) => false,
        Some(Repeater::Effect { .. } | Repeater::Event { .. } | Repeater::Bulk { .. }) | None => {
            request.idempotency_key.is_none()
        }
    }
}

/// Counts a call as a piece of the work that has caused it.
pub(crate) fn note_dropped_call(metrics: &Metrics, request: &Request) {
    let is_signal = workflow_role(&request.method.descriptor) == WorkflowRole::Signal;
    let work = match request.chain.repeater() {
        Some(Repeater::Effect { .. }) if is_signal => OwedWork::Signal,
        Some(Repeater::Effect { .. }) => OwedWork::Effect,
        Some(Repeater::Event { .. }) => OwedWork::Event,
        Some(Repeater::Message { .. }) => OwedWork::Message,
        Some(Repeater::Step { .. }) if request.chain.is_compensation() => OwedWork::Compensation,
        Some(Repeater::Step { .. }) => OwedWork::Step,
        Some(Repeater::Bulk { .. }) => OwedWork::BulkLine,
        // Only a timer has an origin but no repeater.
        None => OwedWork::Timer,
    };
    let owner = &*request.method.path;
    account::note_dropped(
        metrics,
        DroppedWork { work, reason: DropReason::Erasure, count: 1, owner },
    );
}
