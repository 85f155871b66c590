//! Hands writes to the journal, and what follows them to the outbox and the timer queue.

use tokio::sync::oneshot;

use crate::entity::actor::TurnGuard;
use crate::entity::answer::{QueuedWrite, WriteSteps};
use crate::entity::change::EntityChange;
use crate::entity::connections::dispatch::ConnectionDispatch;
use crate::entity::follow_up::FollowUp;
use crate::entity::instance::LiveInstance;
use crate::entity::runner::Runner;
use crate::entity::runner::ended_timers::EndedTimers;
use stead_common::telemetry::{DeletionLabels, TypeLabels};
use stead_common::trace::{self, Trace};
use stead_journal::{Commit, EntityWrite};
use stead_registry::kind::ending;

impl Runner {
    /// Queues the write of a turn. The instance has applied it, so its next answers depend on the commit.
    pub(super) fn store(
        &self,
        guard: &TurnGuard,
        live: &mut LiveInstance,
        change: EntityChange,
        trace: &Trace,
    ) -> QueuedWrite {
        let write = &change.write;
        self.note_events(Some(live), write, trace);
        let receipt = write.receipt.clone();
        live.seq = write.head();
        let queued = self.append(guard, change);
        live.last_write = Some(queued.commit.clone());
        if let Some(receipt) = receipt {
            live.receipts.push(receipt, queued.commit.clone());
        }
        queued
    }

    /// Queues a write of the entity, whether it has an instance or not.
    pub(super) fn append(&self, guard: &TurnGuard, change: EntityChange) -> QueuedWrite {
        let EntityChange { mut write, answer, synchronous, dispatch, .. } = change;
        if let Some(dispatch) = &dispatch {
            dispatch.correct_dropped_closes(&mut write);
        }
        let dispatch = ConnectionDispatch::with_ending(dispatch, &write);
        let fence = write.fence;
        let keeps_pace = self.note_endings(&write);
        let follow_up = FollowUp::of(&write, synchronous);
        let ended_timers = EndedTimers::of(&write);
        let commit = self.journal.append(write);
        if let Some(timers) = ended_timers {
            timers.note_after(commit.clone(), self.metrics.clone());
        }
        // A write that was refused at once must not hide the ones before it, for which the next
        // activation waits.
        if matches!(commit.outcome(), Some(Err(_))) {
            return QueuedWrite { answer, commit, steps: WriteSteps::default() };
        }
        guard.note_write(&commit);
        if let Some(dispatch) = dispatch {
            self.activator.hubs.dispatch(&guard.actor.address, fence, dispatch, &commit);
        }
        let synchronous_effects = match follow_up {
            Some(follow_up) => self.follow(follow_up, &commit),
            None => Vec::new(),
        };
        QueuedWrite { answer, commit, steps: WriteSteps { keeps_pace, synchronous_effects } }
    }

    /// Queues a write that belongs to no turn, and has its effects and timers followed.
    pub(crate) fn append_for_host(&self, write: EntityWrite) -> Commit {
        let follow_up = FollowUp::of(&write, Vec::new());
        let commit = self.journal.append(write);
        if let Some(follow_up) = follow_up {
            self.follow(follow_up, &commit);
        }
        commit
    }

    pub(super) fn follow(
        &self,
        follow_up: FollowUp,
        commit: &Commit,
    ) -> Vec<oneshot::Receiver<()>> {
        (self.links.follow_up)(follow_up, commit)
    }

    /// Counts a deletion. Returns whether the write brings an expiry or a purge.
    pub(super) fn note_endings(&self, write: &EntityWrite) -> bool {
        if write.tasks.is_empty() {
            return false;
        }
        self.count_deletion(write);
        self.endings.pace.note(write)
    }

    #[inline]
    pub(super) fn note_events(
        &self,
        live: Option<&LiveInstance>,
        write: &EntityWrite,
        trace: &Trace,
    ) {
        if let Some(tracer) = trace::tracer().filter(|_| trace.is_recorded()) {
            tracer.events.note(&write.address, write.after, write.head(), trace);
        }
        if let (Some(_), Some(live)) = (&write.snapshot, live) {
            let labels = TypeLabels { service: live.service.name.to_arc() };
            self.metrics.snapshots.get_or_create(&labels).inc();
        }
    }

    pub(crate) fn count_deletion(&self, write: &EntityWrite) {
        if let Some(reason) = write.events.last().and_then(ending::reason) {
            let live = self.registry.live();
            let service =
                live.by_journal(&write.address.journal).map(|service| service.name.to_arc());
            let labels = DeletionLabels {
                service: service.unwrap_or_default(),
                reason: ending::label(reason),
            };
            self.metrics.deletions.get_or_create(&labels).inc();
        }
    }
}
