//! The actor of one entity: its mailbox, and its instance between turns. It runs nothing by itself.

mod lending;

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};

use parking_lot::Mutex;
use tokio::sync::oneshot;

use crate::entity::admission::AdmissionPermit;
use crate::entity::answer::{PendingAnswer, TurnResult};
use crate::entity::change::{EntityChange, HeldFor};
use crate::entity::instance::LiveInstance;
use crate::entity::life::Life;
use crate::limits;
use crate::request::{CallError, Request};
use stead_common::clock::Instant;
use stead_common::trace::{Span, SpanKind, Trace};
use stead_common::{Address, Seq, Shard, Status, clock};
use stead_journal::{Commit, DueTimer};
use stead_registry::Service;

pub(crate) use lending::{LentGuard, LockOffer};

/// An entity in memory. The residents forget it only while it is at rest, cold, and has no write on
/// its way.
pub(crate) struct Actor {
    pub(crate) address: Address,
    pub(crate) shard: Shard,
    inner: Mutex<Inner>,
    // Read by operators and the eviction without disturbing a turn.
    seq: AtomicU64,
    memory_bytes: AtomicUsize,
    /// It is loaded and not deleted. Otherwise only the store can say whether it exists.
    is_present: AtomicBool,
    pub(crate) used_at: Mutex<Instant>,
    /// It kept the entities waiting with which it shared an instance, or found no room among them.
    lives_alone: AtomicBool,
    /// Its last instance was too large for a snapshot.
    has_large_state: AtomicBool,
    pub(crate) listed: Listed,
}

/// In which lists of the residents the actor is: at most once in each.
#[derive(Default)]
pub(crate) struct Listed {
    pub(crate) in_ring: AtomicBool,
    pub(crate) has_idle_check: AtomicBool,
    pub(crate) passivate_after_ms: AtomicU64,
}

struct Inner {
    phase: Phase,
    queue: VecDeque<Envelope>,
    /// The newest write of the entity. Outlives the instance: the next activation waits for it.
    last_write: Option<Commit>,
    /// The instance is to be dropped after the turn that runs.
    retire: bool,
    /// Gets the right to run turns before the next task of the mailbox. Dropped if the entity comes to rest first.
    holder: Option<oneshot::Sender<LentGuard>>,
    /// Dropped when an atomic command begins to wait for the entity.
    unwanted: Option<oneshot::Sender<()>>,
}

enum Phase {
    /// No instance. After failed activations, none is tried before `retry_at`.
    Cold { failures: u32, retry_at: Option<(Instant, Status)> },
    /// At rest, with an instance.
    Ready(Box<LiveInstance>),
    /// A [`TurnGuard`] has the instance, or is making one.
    Busy { failures: u32 },
    /// Forgotten by the residents: look there again.
    Gone,
}

const COLD: Phase = Phase::Cold { failures: 0, retry_at: None };

/// A request to an actor.
#[derive(Clone, Copy)]
pub(crate) enum Task<'a> {
    Command(&'a Request),
    Timer(&'a DueTimer),
}

/// A task in a mailbox.
pub(crate) enum QueuedTask {
    Command(Request),
    /// The turn reads the timer's command from the store.
    Timer(DueTimer),
    /// An atomic command gets the right to run turns, once the entity is loaded.
    Lock(oneshot::Sender<LentGuard>),
}

impl QueuedTask {
    /// Empty for a timer, whose trace begins with its turn.
    pub(crate) fn trace(&self) -> Trace {
        match self {
            Self::Command(request) => request.trace.clone(),
            Self::Timer(_) | Self::Lock(_) => Trace::default(),
        }
    }
}

pub(crate) struct Envelope {
    pub(crate) task: QueuedTask,
    /// Counts the task for as long as it waits, even if its caller goes away.
    _permit: Arc<AdmissionPermit>,
    /// Ends when the task has its turn. Empty if none was before it.
    pub(crate) wait: Span,
    pub(crate) result: oneshot::Sender<TurnResult>,
}

/// What became of a task that was offered to an actor.
pub(crate) enum Offer {
    /// The entity was at rest: the caller runs the turn.
    Run(TurnGuard),
    /// The entity was at rest, but the turn has to wait for something. The caller has the mailbox
    /// worked through.
    Work(TurnGuard, oneshot::Receiver<TurnResult>),
    /// Others are before it.
    Queued(oneshot::Receiver<TurnResult>),
    Refused(Status),
    /// Look the actor up again.
    Gone,
}

impl Actor {
    pub(crate) fn new(address: Address, shard: Shard) -> Self {
        let (queue, last_write, retire) = (VecDeque::new(), None, false);
        Self {
            address,
            shard,
            inner: Mutex::new(Inner {
                phase: COLD,
                queue,
                last_write,
                retire,
                holder: None,
                unwanted: None,
            }),
            seq: AtomicU64::new(0),
            memory_bytes: AtomicUsize::new(0),
            is_present: AtomicBool::new(false),
            used_at: Mutex::new(clock::now()),
            lives_alone: AtomicBool::new(false),
            has_large_state: AtomicBool::new(false),
            listed: Listed::default(),
        }
    }

    /// Takes a task in. `can_run_now` says whether its turn can run on this instance without
    /// waiting.
    pub(crate) fn offer(
        self: &Arc<Self>,
        task: Task<'_>,
        permit: &Arc<AdmissionPermit>,
        can_run_now: impl FnOnce(&mut LiveInstance) -> bool,
    ) -> Offer {
        let mut inner = self.inner.lock();
        let failures = match &inner.phase {
            Phase::Gone => return Offer::Gone,
            Phase::Busy { .. } if inner.queue.len() >= limits::MAILBOX_COMMANDS_MAX => {
                return Offer::Refused(mailbox_is_full());
            }
            Phase::Busy { .. } => {
                let wait = match task {
                    Task::Command(request) => request.span(SpanKind::Internal, "wait "),
                    Task::Timer(_) => Span::default(),
                };
                return Offer::Queued(inner.enqueue(task, permit, wait));
            }
            Phase::Cold { retry_at: Some((at, status)), .. } if clock::now() < *at => {
                return Offer::Refused(status.clone());
            }
            Phase::Cold { failures, .. } => *failures,
            Phase::Ready(_) => 0,
        };
        let mut live = match std::mem::replace(&mut inner.phase, Phase::Busy { failures }) {
            Phase::Ready(live) => Some(live),
            Phase::Cold { .. } | Phase::Busy { .. } | Phase::Gone => None,
        };
        let runs_now = !inner.retire
            && live.as_mut().is_some_and(|live| !live.is_spoilt() && can_run_now(live));
        let guard = TurnGuard::new(self, live);
        if runs_now {
            return Offer::Run(guard);
        }
        let result = inner.enqueue(task, permit, Span::default());
        drop(inner);
        Offer::Work(guard, result)
    }

    /// The right to load the entity, if it is cold and does not back off.
    pub(crate) fn load(self: &Arc<Self>) -> Option<TurnGuard> {
        let mut inner = self.inner.lock();
        if !matches!(inner.phase, Phase::Cold { retry_at: None, .. }) {
            return None;
        }
        inner.phase = Phase::Busy { failures: 0 };
        Some(TurnGuard::new(self, None))
    }

    /// The right to do something in an entity's place that is not in memory, whether it backs off or
    /// not.
    pub(crate) fn seize(self: &Arc<Self>) -> Option<TurnGuard> {
        self.forgive();
        self.load()
    }

    /// The right to act in an entity's place, ahead of its mailbox. The error gives it after the turn that runs, or ends
    /// if it is to be asked for again.
    pub(crate) fn interrupt(self: &Arc<Self>) -> Result<TurnGuard, oneshot::Receiver<LentGuard>> {
        let mut inner = self.inner.lock();
        if matches!(inner.phase, Phase::Busy { .. } | Phase::Gone) {
            let (holder, lent) = oneshot::channel();
            if matches!(inner.phase, Phase::Busy { .. })
                && inner.holder.as_ref().is_none_or(oneshot::Sender::is_closed)
            {
                inner.holder = Some(holder);
            }
            return Err(lent);
        }
        Ok(match std::mem::replace(&mut inner.phase, Phase::Busy { failures: 0 }) {
            Phase::Ready(live) => TurnGuard::new(self, Some(live)),
            Phase::Cold { .. } | Phase::Busy { .. } | Phase::Gone => TurnGuard::new(self, None),
        })
    }

    /// Ends the pause after failed activations: their cause may be gone.
    pub(crate) fn forgive(&self) {
        let mut inner = self.inner.lock();
        if matches!(inner.phase, Phase::Cold { .. }) {
            inner.phase = COLD;
        }
    }

    /// For operators.
    pub(crate) fn note_size(&self, seq: Seq, life: &Life, memory_bytes: usize) {
        self.is_present.store(!life.is_new || seq == Seq::ZERO, Ordering::Relaxed);
        self.seq.store(seq.0, Ordering::Relaxed);
        self.memory_bytes.store(memory_bytes, Ordering::Relaxed);
    }

    /// The host acts in its place, and may delete it.
    pub(crate) fn note_held(&self) {
        self.is_present.store(false, Ordering::Relaxed);
    }

    pub(crate) fn is_present(&self) -> bool {
        self.is_present.load(Ordering::Relaxed)
    }

    pub(crate) fn seq(&self) -> Seq {
        Seq(self.seq.load(Ordering::Relaxed))
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.memory_bytes.load(Ordering::Relaxed)
    }

    /// How many commands wait.
    pub(crate) fn queued(&self) -> usize {
        self.inner.lock().queue.len()
    }

    pub(crate) fn is_hot(&self) -> bool {
        match self.inner.lock().phase {
            Phase::Ready(_) | Phase::Busy { .. } => true,
            Phase::Cold { .. } | Phase::Gone => false,
        }
    }

    /// The service of the instance, if the entity is at rest.
    pub(crate) fn service_at_rest(&self) -> Option<Arc<Service>> {
        match &self.inner.lock().phase {
            Phase::Ready(live) => Some(live.service.clone()),
            Phase::Cold { .. } | Phase::Busy { .. } | Phase::Gone => None,
        }
    }

    /// The newest write, unless it and all before it are known to have ended.
    pub(crate) fn pending_write(&self) -> Option<Commit> {
        let inner = self.inner.lock();
        inner.last_write.clone().filter(|commit| !commit.has_ended())
    }

    /// Takes the instance out, if the entity is at rest, has not been used after `idle_since`, and
    /// its writes have ended.
    pub(crate) fn evict(&self, idle_since: Option<Instant>) -> Option<Box<LiveInstance>> {
        let mut inner = self.inner.lock();
        let used = idle_since.is_some_and(|since| *self.used_at.lock() > since);
        if used || !inner.writes_ended() {
            return None;
        }
        match std::mem::replace(&mut inner.phase, COLD) {
            Phase::Ready(live) => {
                inner.retire = false;
                inner.last_write = None;
                Some(live)
            }
            other @ (Phase::Cold { .. } | Phase::Busy { .. } | Phase::Gone) => {
                inner.phase = other;
                None
            }
        }
    }

    /// Has the instance dropped before the next turn.
    pub(crate) fn retire(&self) {
        let mut inner = self.inner.lock();
        inner.retire = matches!(inner.phase, Phase::Busy { .. } | Phase::Ready(_));
    }

    /// Its next loads are into an instance of its own.
    pub(crate) fn live_alone(&self) {
        self.lives_alone.store(true, Ordering::Relaxed);
    }

    pub(crate) fn lives_alone(&self) -> bool {
        self.lives_alone.load(Ordering::Relaxed)
    }

    /// Its next instance does without snapshots for a while.
    pub(crate) fn note_large_state(&self) {
        self.has_large_state.store(true, Ordering::Relaxed);
    }

    pub(crate) fn take_large_state(&self) -> bool {
        self.has_large_state.swap(false, Ordering::Relaxed)
    }

    /// Makes the actor unusable if it is cold and does not back off, so that the residents may
    /// forget it.
    pub(crate) fn bury(&self) -> bool {
        let mut inner = self.inner.lock();
        let can_go = match &inner.phase {
            Phase::Cold { retry_at, .. } => {
                // The number of failures is remembered for as long as the longest wait.
                retry_at
                    .as_ref()
                    .is_none_or(|(at, _)| *at + limits::ACTIVATION_BACKOFF_MAX <= clock::now())
            }
            Phase::Ready(_) | Phase::Busy { .. } | Phase::Gone => false,
        };
        if can_go && inner.writes_ended() {
            inner.phase = Phase::Gone;
            return true;
        }
        false
    }
}

pub(crate) fn mailbox_is_full() -> Status {
    Status::resource_exhausted(format!(
        "{} commands are waiting for this entity already; try again later",
        limits::MAILBOX_COMMANDS_MAX
    ))
}

impl Inner {
    fn enqueue(
        &mut self,
        task: Task<'_>,
        permit: &Arc<AdmissionPermit>,
        wait: Span,
    ) -> oneshot::Receiver<TurnResult> {
        let (result, receiver) = oneshot::channel();
        let task = match task {
            Task::Command(request) => QueuedTask::Command(request.clone()),
            Task::Timer(due) => QueuedTask::Timer(due.clone()),
        };
        self.queue.push_back(Envelope { task, _permit: permit.clone(), wait, result });
        receiver
    }

    fn writes_ended(&self) -> bool {
        self.last_write.as_ref().is_none_or(Commit::has_ended)
    }

    /// Puts the instance to rest. One that is to be dropped stays with the caller, who drops it
    /// once the lock is free.
    fn rest(&mut self, live: &mut Option<Box<LiveInstance>>) {
        let retire = std::mem::take(&mut self.retire);
        let live = if retire { None } else { live.take() };
        self.phase = live.map_or(COLD, Phase::Ready);
        self.holder = None;
        self.unwanted = None;
        // The room of an empty mailbox would be a third of a small entity.
        self.queue.shrink_to_fit();
    }
}

/// The write of a turn that has ended, while it waits for something before it goes to the journal.
pub(crate) struct HeldChange {
    pub(crate) change: EntityChange,
    pub(crate) held_for: HeldFor,
    pub(crate) trace: Trace,
    pub(crate) caller: oneshot::Sender<PendingAnswer>,
}

/// The right to run an entity's turns. Exactly one exists while the actor is busy.
#[must_use]
pub(crate) struct TurnGuard {
    pub(crate) actor: Arc<Actor>,
    pub(crate) live: Option<Box<LiveInstance>>,
    /// The node had no room for the last turn: others are refused for a while.
    pub(crate) no_room: Option<Status>,
    /// The write of the last turn, which is checked and stored before the next turn.
    pub(crate) held: Option<Box<HeldChange>>,
    is_finished: bool,
}

impl TurnGuard {
    fn new(actor: &Arc<Actor>, live: Option<Box<LiveInstance>>) -> Self {
        Self { actor: actor.clone(), live, no_room: None, held: None, is_finished: false }
    }

    /// Leaves a write to the task that works through the mailbox.
    #[cold]
    pub(crate) fn hold(
        &mut self,
        change: EntityChange,
        held_for: HeldFor,
        trace: Trace,
    ) -> TurnResult {
        let (caller, answer) = oneshot::channel();
        self.held = Some(Box::new(HeldChange { change, held_for, trace, caller }));
        TurnResult::Held(answer)
    }

    /// Has a command that ran on the task of its call run again, before those that have arrived since.
    #[cold]
    pub(crate) fn put_back(
        &self,
        request: &Request,
        permit: &Arc<AdmissionPermit>,
    ) -> oneshot::Receiver<TurnResult> {
        let mut inner = self.actor.inner.lock();
        let result = inner.enqueue(Task::Command(request), permit, Span::default());
        inner.queue.rotate_right(1);
        result
    }

    /// Lets the entities run with which this one shares an instance.
    pub(crate) fn release(&mut self) {
        if let Some(live) = &mut self.live {
            live.instance.release();
        }
    }

    /// Ends the right if the node had no room for the last turn.
    pub(crate) fn rest_without_room(mut self) -> Option<Self> {
        let Some(status) = self.no_room.take() else { return Some(self) };
        let failures = self.failures();
        self.give_up(failures, Some(clock::now() + limits::NO_ROOM_PAUSE), &status.into());
        None
    }

    /// The next task of the mailbox. None: the mailbox was empty, and the right has ended.
    pub(crate) fn next(&mut self) -> Option<Envelope> {
        let mut inner = self.actor.inner.lock();
        let next = inner.queue.pop_front();
        if next.is_none() {
            inner.rest(&mut self.live);
            self.is_finished = true;
        }
        next
    }

    /// Ends the right, unless tasks wait: then it comes back, for the mailbox to be worked through.
    pub(crate) fn finish(mut self) -> Option<Self> {
        let mut inner = self.actor.inner.lock();
        if inner.queue.is_empty() && self.held.is_none() {
            inner.rest(&mut self.live);
            self.is_finished = true;
        }
        drop(inner);
        (!self.is_finished).then_some(self)
    }

    pub(crate) fn take_holder(&self) -> Option<oneshot::Sender<LentGuard>> {
        self.actor.inner.lock().holder.take()
    }

    /// Whether the instance is to be dropped before the next turn.
    pub(crate) fn take_retire(&self) -> bool {
        std::mem::take(&mut self.actor.inner.lock().retire)
    }

    pub(crate) fn last_write(&self) -> Option<Commit> {
        self.actor.inner.lock().last_write.clone()
    }

    pub(crate) fn note_write(&self, commit: &Commit) {
        self.actor.inner.lock().last_write = Some(commit.clone());
    }

    /// Activations that failed in a row before this one.
    pub(crate) fn failures(&self) -> u32 {
        match self.actor.inner.lock().phase {
            Phase::Busy { failures } | Phase::Cold { failures, .. } => failures,
            Phase::Ready(_) | Phase::Gone => 0,
        }
    }

    pub(crate) fn activated(&self) {
        if let Phase::Busy { failures } = &mut self.actor.inner.lock().phase {
            *failures = 0;
        }
    }

    /// The entity cannot be loaded: answers everything that waits, and everything that comes before
    /// `retry_at`, with `error`.
    pub(crate) fn give_up(mut self, failures: u32, retry_at: Option<Instant>, error: &CallError) {
        self.is_finished = true;
        let waiting = {
            let mut inner = self.actor.inner.lock();
            let retry_at = retry_at.map(|at| (at, error.clone().into_status()));
            inner.phase = Phase::Cold { failures, retry_at };
            inner.holder = None;
            inner.retire = false;
            std::mem::take(&mut inner.queue)
        };
        for envelope in waiting {
            // A caller that went away wants no answer.
            let _ = envelope.result.send(error.clone().into());
        }
    }
}

impl Drop for TurnGuard {
    /// Does something only after a panic, or if the task was cancelled because the node stops. The
    /// instance may be in the middle of a turn, so it goes; callers learn that the node failed when
    /// their envelopes are dropped.
    fn drop(&mut self) {
        if self.is_finished {
            return;
        }
        self.live = None;
        let mut inner = self.actor.inner.lock();
        let waiting = std::mem::take(&mut inner.queue);
        inner.rest(&mut self.live);
        drop(inner);
        drop(waiting);
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot::error::TryRecvError;

    use super::*;
    use crate::entity::admission::Admission;
    use crate::request::SentBy;
    use stead_common::telemetry::Metrics;
    use stead_journal::OwnedShards;

    fn actor() -> Arc<Actor> {
        Arc::new(Actor::new(Address::new("j", "a"), Shard(0)))
    }

    fn offer(actor: &Arc<Actor>) -> oneshot::Receiver<TurnResult> {
        let admission = Admission::new(OwnedShards::alone(), Metrics::default());
        let permit = Arc::new(admission.admit(None, 0, &SentBy::Function).unwrap());
        let due = DueTimer {
            shard: actor.shard,
            address: actor.address.clone(),
            name: "t".into(),
            due_ms: 1,
            token: [0; 16].into(),
        };
        match actor.offer(Task::Timer(&due), &permit, |_| false) {
            Offer::Queued(result) => result,
            _ => panic!("the actor is busy"),
        }
    }

    #[test]
    fn the_right_to_run_turns_comes_back_while_tasks_wait() {
        let actor = actor();
        let guard = actor.load().expect("the actor is cold");
        assert!(actor.load().is_none(), "a second right");
        let _result = offer(&actor);
        let mut guard = guard.finish().expect("a task waits");
        assert!(guard.next().is_some());
        assert!(guard.finish().is_none());
        assert!(!actor.is_hot());
    }

    #[test]
    fn after_a_panic_waiting_callers_are_told_and_the_entity_goes_on() {
        let actor = actor();
        let guard = actor.load().expect("the actor is cold");
        let mut result = offer(&actor);
        drop(guard);
        assert!(matches!(result.try_recv(), Err(TryRecvError::Closed)));
        assert!(actor.load().is_some());
    }
}
