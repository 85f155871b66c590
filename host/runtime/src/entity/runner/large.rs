//! Entities that outgrow a shared instance or their snapshots, or come near their limit of memory.
//!
//! If a snapshot exceeds its size limit, or if taking the snapshot of a large state exceeds the memory limit or the
//! deadline, that is no crash (`Failure::LargeState`). The entity is loaded again, and its commands go on without
//! snapshots. If the state is not large, exceeding the memory limit or the deadline is a crash.

use crate::entity::actor::Actor;
use crate::entity::change::TurnOutcome;
use crate::entity::instance::LiveInstance;
use crate::entity::runner::Runner;
use crate::entity::sharing::MoveReason;
use crate::limits::{MIB, SHARE_RESERVE_PART};
use crate::request::Request;
use stead_common::{Address, clock};
use stead_registry::Service;
use stead_wasm::Failure;

impl Runner {
    /// Has an entity loaded again that has outgrown its instance. Returns whether its turn failed only for that reason.
    pub(super) fn must_run_again(
        &self,
        actor: &Actor,
        live: &LiveInstance,
        request: &Request,
        outcome: &TurnOutcome,
    ) -> bool {
        if live.instance.is_displaced() {
            self.move_out(actor, &live.service, MoveReason::Full);
            // Otherwise only a snapshot or a check was left out.
            if matches!(outcome, TurnOutcome::Crashed(failure) if failure.comes_from_sharing()) {
                return true;
            }
        }
        let Some(failure) = live.instance.large_state() else { return false };
        self.forgo_snapshots(actor, request, failure);
        matches!(outcome, TurnOutcome::Crashed(Failure::LargeState { .. }))
    }

    /// Has the entity loaded into another instance before its next turn.
    #[cold]
    pub(super) fn move_out(&self, actor: &Actor, service: &Service, reason: MoveReason) {
        reason.count(&self.metrics, service);
        match reason {
            MoveReason::Busy | MoveReason::Full => actor.live_alone(),
            MoveReason::Grown => {}
        }
        actor.retire();
    }

    /// Has the entity loaded again, into an instance that is asked for no snapshot for a while.
    #[cold]
    fn forgo_snapshots(&self, actor: &Actor, request: &Request, failure: &Failure) {
        actor.note_large_state();
        actor.live_alone();
        actor.retire();
        let reason = format!("{failure}. The entity goes on without one, so its loads take longer");
        self.warn_of_size(&actor.address, request, &reason);
    }

    /// A command or the load before it has made an instance of the entity's own larger.
    #[cold]
    pub(super) fn note_growth(&self, address: &Address, request: &Request, bytes: usize) {
        let most = request.service.limits.memory_bytes_max;
        if bytes > most - most / SHARE_RESERVE_PART {
            let reason = format!(
                "the entity takes {} of its {} MiB. When they are full, commands that add data are refused; raise \
                 memory_max_mib, or divide its data among entities",
                bytes / MIB,
                most / MIB
            );
            self.warn_of_size(address, request, &reason);
        }
    }

    fn warn_of_size(&self, address: &Address, request: &Request, reason: &str) {
        let service = request.service.name.to_arc();
        if let Some(left_out) = self.size_warnings.admit(&service, clock::now()) {
            tracing::warn!(%address, reason, left_out, "an entity is large");
            request.add_output(address.id.as_str(), Some(format!("{reason}\n")));
        }
    }
}
