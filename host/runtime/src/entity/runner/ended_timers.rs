//! Accounts for the timers that a deletion, an expiry or an erasure cancels.
//!
//! A commit does not report which rows it has deleted. So they are read before it, while the entity runs no turn.

use crate::entity::actor::TurnGuard;
use crate::entity::runner::Runner;
use crate::entity::store_errors::unreadable;
use stead_common::account::{self, DropReason, DroppedWork, OwedWork};
use stead_common::telemetry::Metrics;
use stead_common::{Address, Status};
use stead_journal::{Commit, EntityWrite, Journal};
use stead_registry::kind::ending::{self, Reason};

/// The timers that one write drops.
pub(crate) struct EndedTimers {
    address: Address,
    reason: DropReason,
    count: u64,
}

impl EndedTimers {
    /// Notes their number in the write, unless the command itself cancels or replaces them. The entity's earlier writes
    /// must have ended.
    pub(crate) async fn read(journal: &Journal, write: &mut EntityWrite) -> Result<(), Status> {
        let rows = journal.timers_of(&write.address, usize::MAX >> 1).await;
        let mut rows = rows.map_err(unreadable)?;
        rows.retain(|row| write.timers.iter().all(|update| update.name != row.name));
        write.dropped_timers = rows.len() as u32;
        Ok(())
    }

    #[inline]
    pub(crate) fn of(write: &EntityWrite) -> Option<Self> {
        if write.dropped_timers == 0 {
            return None;
        }
        let reason = match write.events.last().and_then(ending::reason) {
            Some(Reason::Erased) => DropReason::Erasure,
            Some(Reason::Deleted | Reason::Expired) | None => DropReason::Deletion,
        };
        let address = write.address.clone();
        Some(Self { address, reason, count: write.dropped_timers.into() })
    }

    pub(crate) fn note(self, metrics: &Metrics) {
        let Self { address, reason, count } = self;
        let entity = address.to_string();
        let owner = if reason == DropReason::Erasure { address.journal.as_str() } else { &entity };
        account::note_dropped(metrics, DroppedWork { work: OwedWork::Timer, reason, count, owner });
    }

    pub(super) fn note_after(self, commit: Commit, metrics: Metrics) {
        stead_common::spawn(async move {
            if commit.wait().await.is_ok() {
                self.note(&metrics);
            }
        });
    }
}

impl Runner {
    /// For the held write of a command that deletes or erases. `is_of_timer`: one of the timers is done by this write.
    pub(super) async fn read_ended_timers(
        &self,
        guard: &mut TurnGuard,
        write: &mut EntityWrite,
        is_of_timer: bool,
    ) -> Result<(), Status> {
        let earlier = guard.last_write();
        if let Some(earlier) = earlier {
            earlier.ended().await;
            // A failure from before the entity was loaded does not matter.
            if matches!(earlier.outcome(), Some(Err(_))) {
                let stored = self.journal.load(&write.address, None).await.map_err(unreadable)?;
                if stored.seq != write.after {
                    let reason = "a write before it was not stored; a retry is safe";
                    return Err(Status::unavailable(reason));
                }
            }
        }
        EndedTimers::read(&self.journal, write).await?;
        write.dropped_timers = write.dropped_timers.saturating_sub(is_of_timer.into());
        Ok(())
    }
}
