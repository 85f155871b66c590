//! Accounts for the timers that a deletion, an expiry or an erasure cancels, and for the closes of connections, whose
//! rows are among those of timers.
//!
//! A commit does not report which rows it has deleted. So they are read before it, while the entity runs no turn.

use crate::entity::actor::TurnGuard;
use crate::entity::connections::hub::count_closes;
use crate::entity::connections::roster::Roster;
use crate::entity::runner::Runner;
use crate::entity::store_errors::unreadable;
use stead_common::account::{self, DropReason, DroppedWork, OwedWork};
use stead_common::telemetry::Metrics;
use stead_common::{Address, Status};
use stead_journal::{Commit, EntityWrite, Journal};
use stead_registry::kind::ending::{self, Reason};

/// The timers and closes that one write drops.
pub(crate) struct EndedTimers {
    address: Address,
    reason: DropReason,
    timers: u32,
    closes: u32,
}

impl EndedTimers {
    /// Notes their number in the write, unless the command itself cancels or replaces them. The entity's earlier writes
    /// must have ended.
    pub(crate) async fn read(journal: &Journal, write: &mut EntityWrite) -> Result<(), Status> {
        let timers = journal.timers_of(&write.address, usize::MAX >> 1);
        let (rows, roster) = tokio::join!(timers, Roster::read(journal, &write.address));
        write.dropped_closes = roster.map_err(unreadable)?.table().len() as u32;
        let mut rows = rows.map_err(unreadable)?;
        rows.retain(|row| write.timers.iter().all(|update| update.name != row.name));
        write.dropped_timers = rows.len() as u32;
        Ok(())
    }

    #[inline]
    pub(crate) fn of(write: &EntityWrite) -> Option<Self> {
        if write.dropped_timers == 0 && write.dropped_closes == 0 {
            return None;
        }
        let reason = match write.events.last().and_then(ending::reason) {
            Some(Reason::Erased) => DropReason::Erasure,
            Some(Reason::Deleted | Reason::Expired) | None => DropReason::Deletion,
        };
        let address = write.address.clone();
        Some(Self { address, reason, timers: write.dropped_timers, closes: write.dropped_closes })
    }

    pub(crate) fn note(self, metrics: &Metrics) {
        let Self { address, reason, timers, closes } = self;
        let entity = address.to_string();
        let owner = if reason == DropReason::Erasure { address.journal.as_str() } else { &entity };
        for (work, count) in [(OwedWork::Timer, timers), (OwedWork::Close, closes)] {
            if count > 0 {
                account::note_dropped(
                    metrics,
                    DroppedWork { work, reason, count: count.into(), owner },
                );
            }
        }
        count_closes(metrics, "dropped", closes as usize);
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
