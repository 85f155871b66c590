//! The instance of an entity that is in memory.

use std::sync::Arc;

use crate::entity::answer::PendingAnswer;
use crate::entity::change::TurnOutcome;
use crate::entity::connections::hubs::LoadedConnections;
use crate::entity::life::Life;
use crate::entity::memory::MemoryShare;
use crate::entity::receipts::EntityReceipts;
use crate::entity::sharing::GroupMember;
use crate::limits;
use crate::timers::calendars::KnownCalendars;
use stead_common::clock::Instant;
use stead_common::{Fence, Seq, Status};
use stead_journal::Commit;
use stead_registry::Service;
use stead_registry::canary::Canary;
use stead_registry::kind::value::UnknownFields;
use stead_wasm::{Answer, Failure, Instance};

pub(crate) struct LiveInstance {
    pub(super) instance: Instance,
    /// If it shares a WebAssembly instance with others.
    pub(super) member: Option<GroupMember>,
    pub(super) service: Arc<Service>,
    /// The newest generation of the live modules that is known to have `service`.
    pub(super) generation: u64,
    /// If one runs, it hears of the entity's commands.
    pub(super) canary: Option<Arc<Canary>>,
    pub(super) seq: Seq,
    pub(super) life: Life,
    pub(super) unknown: UnknownFields,
    /// The shard, and the epoch under which it was held when the entity was loaded.
    pub(super) fence: Fence,
    pub(super) last_write: Option<Commit>,
    pub(super) receipts: EntityReceipts,
    pub(super) calendars: KnownCalendars,
    /// Only if its service has connections.
    pub(super) connections: Option<LoadedConnections>,
    /// The size of the instance, touched or not, when its share was counted last.
    pub(super) memory_bytes: usize,
    pub(super) turns: u32,
    pub(super) next_snapshot: Instant,
    pub(super) share: MemoryShare,
}

impl LiveInstance {
    /// Adds to the change of a turn what only the instance knows: the last event for its receipt, the write that an atomic
    /// command has seen, and the stored fields of a value entity that its module does not know.
    #[inline]
    pub(super) fn complete_write(&mut self, outcome: &mut TurnOutcome) {
        let TurnOutcome::Changed(change) = outcome else { return };
        let write = &mut change.write;
        if let Some(receipt) = &mut write.receipt {
            let count = write.events.len();
            receipt.last_event = Some(if count == 0 { Seq::ZERO } else { write.after.plus(count) });
        }
        if let Some(atomic) = &mut change.atomic {
            atomic.seen_write.clone_from(&self.last_write);
        }
        if let Err(reason) = self.unknown.keep_in(&mut change.write.events) {
            *outcome = TurnOutcome::Crashed(Failure::Malformed { reason });
        }
    }

    /// An answer that stored nothing. It leaves once everything that the instance has applied is durable.
    pub(super) fn answer(&self, answer: Result<Answer, Status>) -> PendingAnswer {
        PendingAnswer::from_memory(answer, self.last_write.clone(), self.fence)
    }

    /// Whether a write that this instance has applied was not stored: its state is wrong.
    pub(super) fn is_spoilt(&self) -> bool {
        self.last_write.as_ref().is_some_and(|commit| matches!(commit.outcome(), Some(Err(_))))
    }

    /// Whether all the memory of its WebAssembly instance is due to this entity.
    pub(super) fn is_alone(&self) -> bool {
        self.member.as_ref().is_none_or(|member| !member.has_had_others())
    }

    /// Counts the memory that the instance takes, whenever that may have changed much. Returns the
    /// size of its linear memory.
    pub(super) fn count_memory(&mut self) -> usize {
        let memory = self.instance.memory_bytes();
        self.turns = self.turns.wrapping_add(1);
        let is_due = self.turns == 1
            || self.instance.last_call_was_long()
            || self.turns.is_multiple_of(limits::MEMORY_COUNTED_EVERY_TURNS);
        let host_bytes = self.instance.host_bytes();
        let roster_bytes = self.connections.as_ref().map_or(0, |loaded| loaded.roster.bytes());
        let list_bytes = self.receipts.keys.bytes() + roster_bytes;
        match &self.member {
            Some(member) => {
                member.count_memory(is_due);
                self.share.count(limits::HOT_ENTITY_BYTES + list_bytes);
            }
            None if is_due || memory + host_bytes != self.memory_bytes => {
                self.memory_bytes = memory + host_bytes;
                let included = host_bytes.min(limits::GUEST_FOOTPRINT_INCLUDED_BYTES);
                let own = limits::HOT_ENTITY_BYTES - included + list_bytes;
                self.share.resize(own + self.instance.resident_bytes());
            }
            None => {}
        }
        memory
    }

    /// Whether its turn may begin at once. If so, no other entity of the same WebAssembly instance
    /// runs until it is released.
    pub(super) fn try_claim(&mut self) -> bool {
        let is_claimed = self.instance.try_claim();
        if !is_claimed && let Some(member) = &self.member {
            member.note_wait();
        }
        is_claimed && !self.instance.is_lost()
    }

    /// Waits for its turn among the entities of the same WebAssembly instance. False if another one
    /// has failed meanwhile, so that this one has to be loaded again.
    pub(super) async fn claim(&mut self) -> bool {
        if !self.try_claim() {
            self.instance.claim().await;
        }
        !self.instance.is_lost()
    }
}
