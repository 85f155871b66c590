//! Hands the writes of turns to the journal, and their effects and timers to the outbox and the timer queue.

use crate::entity::actor::{HeldChange, TurnGuard, TurnResult};
use crate::entity::endings;
use crate::entity::instance::LiveInstance;
use crate::entity::runner::{FollowUp, Runner, no_instance};
use crate::entity::store_errors::unreadable;
use crate::entity::turn::EntityChange;
use stead_common::Status;
use stead_common::telemetry::{DeletionLabels, TypeLabels};
use stead_common::trace::{self, Trace};
use stead_journal::{Commit, EffectId, EntityWrite};
use stead_registry::kind::{ending, workflow};
use stead_wasm::Answer;

impl Runner {
    pub(super) fn store(
        &self,
        guard: &TurnGuard,
        live: &mut LiveInstance,
        change: EntityChange,
        trace: &Trace,
    ) -> TurnResult {
        let EntityChange { write, answer, synchronous, .. } = change;
        self.note_events(Some(live), &write, trace);
        let receipt = write.receipt.clone();
        live.seq = write.head();
        let result = self.append(guard, write, answer, synchronous);
        live.last_write.clone_from(&result.after_commit);
        if let Some((receipt, commit)) = receipt.zip(result.after_commit.as_ref()) {
            live.receipts.push(receipt, commit.clone());
        }
        result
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
            let service = live.by_journal(&write.address.journal).map(|it| it.name.to_arc());
            let labels = DeletionLabels {
                service: service.unwrap_or_default(),
                reason: ending::label(reason),
            };
            self.metrics.deletions.get_or_create(&labels).inc();
        }
    }

    pub(super) fn append(
        &self,
        guard: &TurnGuard,
        write: EntityWrite,
        answer: Answer,
        synchronous: Vec<EffectId>,
    ) -> TurnResult {
        let mut causes_ending = false;
        if !write.tasks.is_empty() {
            causes_ending = self.endings.pace.note(&write);
            self.count_deletion(&write);
        }
        let (fence, now_ms) = (write.fence, write.at_ms);
        let (effects, timers) = (write.effects.clone(), write.timers.clone());
        let stops_steps = workflow::stops_steps(&write);
        let commit = self.journal.append(write);
        let mut result = TurnResult::of(Ok(answer), Some(commit.clone()));
        // A write that was refused at once must not hide the ones before it, for which the next
        // activation waits.
        if matches!(commit.outcome(), Some(Err(_))) {
            return result;
        }
        guard.note_write(&commit);
        result.causes_ending = causes_ending;
        if (stops_steps || !effects.is_empty() || !timers.is_empty())
            && let Some(take) = self.follow_up.get()
        {
            let source = guard.actor.address.clone();
            result.sync_effects = take(FollowUp {
                source,
                fence,
                commit,
                effects,
                synchronous,
                timers,
                stops_steps,
                now_ms,
            });
        }
        result
    }

    /// Queues a write that belongs to no turn, and has its effects and timers followed.
    pub(crate) fn append_for_host(&self, write: EntityWrite) -> Commit {
        let (source, fence, now_ms) = (write.address.clone(), write.fence, write.at_ms);
        let (effects, timers) = (write.effects.clone(), write.timers.clone());
        let stops_steps = workflow::stops_steps(&write);
        let commit = self.journal.append(write);
        if let Some(take) = self.follow_up.get() {
            let (commit, synchronous) = (commit.clone(), Vec::new());
            take(FollowUp {
                source,
                fence,
                commit,
                effects,
                synchronous,
                timers,
                stops_steps,
                now_ms,
            });
        }
        commit
    }

    pub(super) async fn store_held(&self, guard: &mut TurnGuard, held: HeldChange) {
        let HeldChange { change, trace, result } = held;
        let stored = match guard.live.take() {
            _ if change.erases => self.begin_erasure(guard, change).await,
            Some(live) => self.store_calendars(guard, live, change, &trace).await,
            None => Ok(no_instance()),
        };
        // If the caller has gone away, an erasure's task is found in the store.
        let _ = result.send(stored.unwrap_or_else(TurnResult::from));
    }

    /// Stores the write of a command that erases its entity, unless something forbids that.
    async fn begin_erasure(
        &self,
        guard: &mut TurnGuard,
        change: EntityChange,
    ) -> Result<TurnResult, Status> {
        let EntityChange { write, answer, synchronous, erases, .. } = change;
        self.endings.check_erasable().await?;
        let forks = endings::all_forks(&self.journal, &write.address).await.map_err(unreadable)?;
        if !forks.is_empty() {
            return Err(endings::has_forks(&write.address, &forks));
        }
        Ok(TurnResult { erases, ..self.append(guard, write, answer, synchronous) })
    }

    /// Stores a write that sets timers with a calendar. A failure drops the instance, which has applied the write.
    async fn store_calendars(
        &self,
        guard: &mut TurnGuard,
        mut live: Box<LiveInstance>,
        mut change: EntityChange,
        trace: &Trace,
    ) -> Result<TurnResult, Status> {
        if let Some(write) = live.last_write.clone()
            && write.wait().await.is_err()
        {
            return Err(Status::unavailable("a write before it was not stored; a retry is safe"));
        }
        live.calendars
            .keep_due_runs(&self.journal, &self.ids, &mut change.write)
            .await
            .map_err(unreadable)?;
        let result = self.store(guard, &mut live, change, trace);
        guard.actor.note_size(live.seq, &live.life, live.instance.memory_bytes());
        guard.live = Some(live);
        Ok(result)
    }
}
