//! The turns of atomic commands, whose writes wait until all of them have run.

use tokio::sync::oneshot;

use crate::entity::activation::ActivationFailure;
use crate::entity::actor::{HeldChange, LentGuard, QueuedTask, TurnGuard};
use crate::entity::answer::{QueuedWrite, TurnResult};
use crate::entity::change::{EntityChange, TurnRole};
use crate::entity::follow_up::FollowUp;
use crate::entity::instance::LiveInstance;
use crate::entity::runner::Runner;
use crate::entity::runner::ended_timers::EndedTimers;
use crate::entity::runner::erased::note_dropped_call;
use crate::entity::sharing::MoveReason;
use crate::entity::store_errors::unreadable;
use crate::request::{CallError, Request, SentBy};
use crate::timers::calendars::KnownCalendars;
use stead_common::trace::Trace;
use stead_common::{Fence, Status, clock};
use stead_journal::{Commit, DueTimer, EffectId, EntityWrite};
use stead_registry::Kind;
use stead_wasm::{Answer, Failure, TimedEvent};

impl Runner {
    /// Runs a home's command as if it came from the mailbox: it may have a receipt by now, or its timer may be gone.
    pub(crate) async fn run_again(&self, lock: &mut LentGuard, request: &Request) -> TurnResult {
        let task = match &request.sent_by {
            SentBy::Timer(row) => QueuedTask::Timer(DueTimer {
                shard: lock.guard.actor.shard,
                address: lock.guard.actor.address.clone(),
                name: row.name.clone(),
                due_ms: row.timer.due_ms,
                token: row.timer.token,
            }),
            _ => QueuedTask::Command(request.clone()),
        };
        loop {
            if let Err(error) = self.load_locked(lock, &request.trace).await {
                return error.into();
            }
            if let Some(result) = self.queued_turn(&mut lock.guard, &task).await {
                lock.guard.release();
                return result;
            }
        }
    }

    /// Runs a call of a participant, behind what its earlier calls have put into `unstored`. The first call begins that.
    pub(crate) async fn take_part(
        &self,
        lock: &mut LentGuard,
        fence: Fence,
        request: &Request,
        unstored: &mut Option<EntityWrite>,
    ) -> Result<(Answer, Option<EntityChange>, Trace), CallError> {
        // The home's commit does not wait for the participant's earlier writes.
        if let Some(write) = lock.last_write() {
            write.ended().await;
        }
        let (result, erased_ms) = loop {
            self.load_locked(lock, &request.trace).await?;
            let guard = &mut lock.guard;
            let erased_ms = self.later_erasure(guard, request).await?;
            let live = guard.live.as_mut().filter(|live| live.fence == fence);
            let live = live.ok_or(CallError::NotHere)?;
            if !live.claim().await {
                continue;
            }
            let address = &guard.actor.address;
            let empty = || EntityWrite::new(address.clone(), fence, live.seq, clock::unix_ms());
            let unstored = unstored.get_or_insert_with(empty);
            if let Err(failure) = catch_up(live, unstored) {
                if !failure.comes_from_sharing() {
                    let crashed = || "the entity crashed between two calls in together".into();
                    return Err(failure.to_status(crashed).into());
                }
                self.move_out(&guard.actor, &live.service, MoveReason::Full);
                continue;
            }
            let permit = request.service.worker_permit().await;
            let role = TurnRole::Participant { now_ms: unstored.at_ms };
            let result = permit.run(|| self.turn(guard, request, None, role));
            if let Some(result) = result {
                break (result, erased_ms);
            }
        };
        let guard = &mut lock.guard;
        guard.release();
        if let TurnResult::Ready(pending) = result {
            let is_rejected =
                matches!(&pending.answer, Err(CallError::Status(status)) if status.is_rejection());
            // The code's own rejection would block a consumer, or keep the data in a dead letter.
            if is_rejected && erased_ms.is_some() {
                return Err(self.drop_overtaken(request));
            }
            return Ok((pending.answer?, None, Trace::default()));
        }
        let held = guard.held.take().ok_or_else(|| Status::internal("a held write is missing"))?;
        if erased_ms.is_some() {
            // The instance has applied the change.
            guard.live = None;
            return Err(self.drop_overtaken(request));
        }
        lock.is_ahead = true;
        let HeldChange { mut change, trace, .. } = *held;
        if let Some(live) = &mut guard.live {
            live.seq = change.write.head();
        }
        Ok((std::mem::replace(&mut change.answer, Answer::None), Some(change), trace))
    }

    /// A participant that was erased after the command's origin stores nothing, so no other entity may.
    fn drop_overtaken(&self, request: &Request) -> CallError {
        note_dropped_call(&self.metrics, request);
        Status::overtaken_by_erasure(&request.method.path).into()
    }

    /// After an error the lock has ended.
    async fn load_locked(&self, lock: &mut LentGuard, trace: &Trace) -> Result<(), CallError> {
        self.drop_outdated(&mut lock.guard);
        if lock.guard.live.is_none() {
            match Box::pin(self.activator.activate(&mut lock.guard, trace)).await {
                Ok(live) => lock.guard.live = Some(live),
                Err(ActivationFailure { error, failures, retry_at }) => {
                    lock.guard.take().give_up(failures, retry_at, &error);
                    return Err(error);
                }
            }
        }
        Ok(())
    }

    /// Completes a write that sets timers with a calendar, or that ends all timers.
    pub(crate) async fn keep_due_runs(
        &self,
        guard: &mut TurnGuard,
        write: &mut EntityWrite,
        sent_by: &SentBy,
    ) -> Result<(), Status> {
        if write.ends_timers {
            let is_of_timer = matches!(sent_by, SentBy::Timer(_));
            return Box::pin(self.read_ended_timers(guard, write, is_of_timer)).await;
        }
        let (earlier, mut unknown) = (guard.last_write(), KnownCalendars::default());
        let calendars = guard.live.as_mut().map_or(&mut unknown, |live| &mut live.calendars);
        if !calendars.must_read(write, sent_by) {
            return Ok(());
        }
        if let Some(earlier) = earlier {
            earlier.ended().await;
        }
        // Several calls may have changed one timer, and the last one counts.
        for update in std::mem::take(&mut write.timers) {
            write.timers.retain(|it| it.name != update.name);
            write.timers.push(update);
        }
        Box::pin(calendars.keep_due_runs(&self.journal, &self.ids, write)).await.map_err(unreadable)
    }

    /// From here on the home's write is like that of any turn.
    pub(crate) fn store_home(
        &self,
        lock: &mut LentGuard,
        change: EntityChange,
        trace: &Trace,
    ) -> QueuedWrite {
        lock.is_ahead = false;
        let guard = &mut lock.guard;
        // A write that failed meanwhile must not be hidden behind this one.
        let Some(mut live) = guard.live.take().filter(|live| !live.is_spoilt()) else {
            self.note_events(None, &change.write, trace);
            return self.append(guard, change);
        };
        let queued = self.store(guard, &mut live, change, trace);
        guard.actor.note_size(live.seq, &live.life, live.instance.memory_bytes());
        guard.live = Some(live);
        queued
    }

    /// Counts a participant's write, once it is committed.
    pub(crate) fn note_applied(&self, guard: &TurnGuard, write: &EntityWrite, trace: &Trace) {
        self.note_events(guard.live.as_deref(), write, trace);
        if let Some(live) = &guard.live {
            guard.actor.note_size(live.seq, &live.life, live.instance.memory_bytes());
        }
        self.note_endings(write);
        if let Some(timers) = EndedTimers::of(write) {
            timers.note(&self.metrics);
        }
    }

    /// Has the effects and timers of a participant's write followed, which `commit` stores.
    pub(crate) fn follow_participant(
        &self,
        write: &EntityWrite,
        commit: &Commit,
        synchronous: Vec<EffectId>,
    ) -> Vec<oneshot::Receiver<()>> {
        let Some(follow_up) = FollowUp::of(write, synchronous) else { return Vec::new() };
        self.follow(FollowUp { now_ms: clock::unix_ms(), ..follow_up }, commit)
    }
}

/// An instance that was loaded again between two calls lacks the events and attachments of the earlier ones.
fn catch_up(live: &mut LiveInstance, unstored: &EntityWrite) -> Result<(), Failure> {
    if let Some(connections) = &mut live.connections {
        connections.roster.apply(&unstored.timers);
    }
    let Some(newest) = unstored.events.last().filter(|_| live.seq == unstored.after) else {
        return Ok(());
    };
    (live.seq, live.life.is_new) = (unstored.head(), false);
    match live.service.kind {
        Kind::Value => live.instance.restore(newest),
        _ => live.instance.apply(&TimedEvent::all_at(unstored.at_ms, &unstored.events)),
    }
}
