//! Writes that a turn has held. The task of the mailbox settles them before the entity's next turn.

use std::sync::Arc;

use crate::entity::actor::TurnGuard;
use crate::entity::answer::{AfterCommit, PendingAnswer, QueuedWrite};
use crate::entity::change::{EntityChange, HeldFor};
use crate::entity::endings;
use crate::entity::runner::{Runner, no_instance};
use crate::entity::store_errors::unreadable;
use stead_common::Status;
use stead_common::trace::Trace;

impl Runner {
    /// Returns the right to run turns, unless an atomic command has taken it along with the write.
    pub(super) async fn settle_held(self: &Arc<Self>, mut guard: TurnGuard) -> Option<TurnGuard> {
        let Some(held) = guard.held.take() else { return Some(guard) };
        let stored = match held.held_for {
            HeldFor::Atomic => {
                guard.held = Some(held);
                (self.links.coordinate)(self.lend_loaded(guard));
                return None;
            }
            HeldFor::Erasure { is_of_timer } => {
                self.begin_erasure(&mut guard, held.change, is_of_timer).await
            }
            HeldFor::Deletion { is_of_timer } => {
                self.store_deletion(&mut guard, held.change, is_of_timer, &held.trace).await
            }
            HeldFor::Calendars => self.store_calendars(&mut guard, held.change, &held.trace).await,
        };
        // If the caller has gone away, an erasure's task is found in the store.
        let _ = held.caller.send(stored.unwrap_or_else(PendingAnswer::from));
        Some(guard)
    }

    /// Stores the write of a command that erases its entity, unless something forbids that.
    async fn begin_erasure(
        &self,
        guard: &mut TurnGuard,
        mut change: EntityChange,
        is_of_timer: bool,
    ) -> Result<PendingAnswer, Status> {
        let write = &mut change.write;
        self.endings.check_erasable().await?;
        let forks = endings::all_forks(&self.journal, &write.address).await.map_err(unreadable)?;
        if !forks.is_empty() {
            return Err(endings::has_forks(&write.address, &forks));
        }
        self.read_ended_timers(guard, write, is_of_timer).await?;
        let QueuedWrite { answer, commit, steps } = self.append(guard, change);
        let after_commit = AfterCommit::FinishErasure(steps);
        Ok(PendingAnswer { answer: Ok(answer), commit: Some(commit), after_commit })
    }

    async fn store_deletion(
        &self,
        guard: &mut TurnGuard,
        mut change: EntityChange,
        is_of_timer: bool,
        trace: &Trace,
    ) -> Result<PendingAnswer, Status> {
        let write = &mut change.write;
        self.read_ended_timers(guard, write, is_of_timer).await?;
        self.note_events(None, write, trace);
        Ok(self.append(guard, change).into())
    }

    /// Stores a write that sets timers with a calendar. A failure drops the instance, which has applied the write.
    async fn store_calendars(
        &self,
        guard: &mut TurnGuard,
        mut change: EntityChange,
        trace: &Trace,
    ) -> Result<PendingAnswer, Status> {
        let Some(mut live) = guard.live.take() else { return Ok(no_instance()) };
        if let Some(write) = live.last_write.clone()
            && write.wait().await.is_err()
        {
            return Err(Status::unavailable("a write before it was not stored; a retry is safe"));
        }
        live.calendars
            .keep_due_runs(&self.journal, &self.ids, &mut change.write)
            .await
            .map_err(unreadable)?;
        let queued = self.store(guard, &mut live, change, trace);
        guard.actor.note_size(live.seq, &live.life, live.instance.memory_bytes());
        guard.live = Some(live);
        Ok(queued.into())
    }
}
