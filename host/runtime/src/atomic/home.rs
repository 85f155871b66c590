//! Takes an atomic command from the home's first turn to its response.
//!
//! Only that turn tells which entities take part, so the home is locked out of order. If that could close a cycle, the
//! command gives way. Each further attempt first takes the locks that are known by then, in their order.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::{sleep, timeout, timeout_at};

use crate::atomic::attempt::AtomicAttempt;
use crate::atomic::calls::{self, AdmittedCalls, ParticipantCall};
use crate::atomic::node::AtomicNode;
use crate::atomic::protocol::{check_size, named, not_allowed, too_late};
use crate::entity::actor::{HeldChange, LentGuard};
use crate::entity::answer::{AfterCommit, PendingAnswer, QueuedWrite, TurnResult};
use crate::entity::change::{AtomicTurn, EntityChange};
use crate::entity::store_errors::append_error;
use crate::limits;
use crate::request::{CallError, Request, SentBy, WriteToken};
use crate::timers::due_timer;
use stead_common::clock::{self, Instant};
use stead_common::telemetry::ResultLabels;
use stead_common::test_hooks::{self, AtomicStep, Safeguard};
use stead_common::trace::{SpanKind, Trace};
use stead_common::{Address, Fence, Status, backoff};
use stead_journal::{AppendError, AtomicRole, EntityWrite};
use stead_wasm::AnswerMetadata;

/// Takes a home from the runner, after the turn that has held this write.
pub(crate) fn take_over(
    node: &Arc<AtomicNode>,
    lock: LentGuard,
    held: HeldChange,
    atomic: Box<AtomicTurn>,
) {
    let HeldChange { change, trace, caller, .. } = held;
    stead_common::spawn(coordinate(node.clone(), HomeTurn { lock, change, atomic, trace }, caller));
}

/// The home after its turn, whose write is not queued.
struct HomeTurn {
    lock: LentGuard,
    change: EntityChange,
    atomic: Box<AtomicTurn>,
    trace: Trace,
}

struct Coordinator {
    node: Arc<AtomicNode>,
    home: Address,
    fence: Fence,
    request: Request,
    /// For participants. It is before that of the request.
    deadline: Instant,
    /// The number of attempts that have ended.
    attempts: u32,
    conflicts: u32,
    /// Of the last turn.
    calls: Vec<ParticipantCall>,
    counted: AdmittedCalls,
    /// The entities that this attempt has locked before the home's turn. The first attempt has none.
    early_locks: BTreeSet<Address>,
}

/// Why the home's write was not queued.
enum AttemptEnd {
    GaveWay,
    /// The owner of a shard has changed, or the revision.
    Moved,
    Failed(Status),
    Answered(Box<TurnResult>),
}

/// The home's write is queued, and the home runs further turns.
struct QueuedHome {
    write: QueuedWrite,
    tokens: Vec<WriteToken>,
    headers: Option<Box<AnswerMetadata>>,
}

impl From<CallError> for AttemptEnd {
    fn from(error: CallError) -> Self {
        match error {
            CallError::NotHere => Self::Moved,
            CallError::Status(status) => Self::Failed(status),
        }
    }
}

/// Runs on a task of its own, because a caller that is slow or gone must not keep locks.
async fn coordinate(
    node: Arc<AtomicNode>,
    turn: HomeTurn,
    mut caller: oneshot::Sender<PendingAnswer>,
) {
    let commands = node.commands.clone();
    let _in_hand = commands.admission.count(None, 0);
    let peers = &commands.links.wait().await.atomic_peers;
    let mut this = Coordinator::new(node, &turn);
    let (trace, mut first) = (this.request.trace.clone(), Some(turn));
    let result = loop {
        let mut attempt = AtomicAttempt::new(&this.node, peers.clone(), this.fence, this.deadline);
        let mut span = trace.span(SpanKind::Internal, format_args!("together"));
        if span.is_recorded() {
            span.text("stead.atomic_command", &attempt.name.id.to_string());
            this.request.trace = span.trace();
        }
        // Owners get half of the margin to say which entity they have waited for.
        let until = this.deadline + (this.request.deadline - this.deadline) / 2;
        let queued = tokio::select! {
            biased;
            queued = timeout_at(until, this.attempt(&mut attempt, first.take())) => queued.ok(),
            () = caller.closed() => None,
        };
        let waited_for = attempt.waited_for.take().unwrap_or_else(|| this.home.clone());
        let late = || named(&waited_for, too_late());
        let end = match queued.unwrap_or_else(|| Err(late().into())) {
            Ok(queued) => this.conclude(attempt, queued).await,
            Err(end) => {
                attempt.abort();
                Err(end)
            }
        };
        let result = end.as_ref().map_or_else(AttemptEnd::label, |_| "committed");
        commands.runner.metrics.atomic_attempts.get_or_create(&ResultLabels { result }).inc();
        span.text("stead.atomic_result", result);
        drop(span);
        this.attempts += 1;
        match end {
            Ok(answer) => break TurnResult::Ready(answer),
            Err(AttemptEnd::Answered(result)) => break *result,
            Err(AttemptEnd::Failed(status)) => break status.into(),
            Err(AttemptEnd::GaveWay) => {}
            Err(AttemptEnd::Moved) => {
                let (first, longest) = (limits::ATOMIC_BACKOFF_MIN, limits::ATOMIC_BACKOFF_MAX);
                let _ =
                    timeout_at(this.deadline, sleep(backoff(this.attempts, first, longest))).await;
            }
        }
        if commands.runner.owned_shards.served(this.fence.shard) != Some(this.fence.epoch) {
            break CallError::NotHere.into();
        }
        if clock::now() >= this.deadline || caller.is_closed() {
            break late().into();
        }
    };
    // A further turn may have ended without `together`, and with a write that is held for another reason.
    let answer = match result {
        TurnResult::Ready(answer) => Some(answer),
        TurnResult::Held(answer) => answer.await.ok(),
    };
    if let Some(answer) = answer {
        let _ = caller.send(answer);
    }
}

impl AttemptEnd {
    fn label(&self) -> &'static str {
        match self {
            Self::GaveWay => "gave_way",
            Self::Moved => "moved",
            Self::Failed(_) => "failed",
            Self::Answered(result) => match &**result {
                TurnResult::Ready(PendingAnswer { answer: Err(error), .. }) => match error {
                    CallError::Status(status) if status.is_rejection() => "rejected",
                    CallError::Status(_) => "failed",
                    CallError::NotHere => "moved",
                },
                TurnResult::Ready(_) | TurnResult::Held(_) => "rejected",
            },
        }
    }
}

impl Coordinator {
    fn new(node: Arc<AtomicNode>, turn: &HomeTurn) -> Self {
        // Between two attempts, a repetition of the command may store its receipt.
        let request = Request { fresh: None, ..turn.atomic.request.clone() };
        let left = request.deadline.saturating_duration_since(clock::now());
        Self {
            node,
            home: turn.change.write.address.clone(),
            fence: turn.change.write.fence,
            deadline: request.deadline - (left / 8).min(limits::ATOMIC_DEADLINE_MARGIN_MAX),
            request,
            attempts: 0,
            conflicts: 0,
            calls: Vec::new(),
            counted: AdmittedCalls::default(),
            early_locks: BTreeSet::new(),
        }
    }

    /// The future may be dropped: it does not wait once it has queued the write.
    async fn attempt(
        &mut self,
        attempt: &mut AtomicAttempt,
        first: Option<HomeTurn>,
    ) -> Result<QueuedHome, AttemptEnd> {
        let mut turn = match first {
            Some(turn) => turn,
            None => Box::pin(self.run_again(attempt)).await?,
        };
        match self.collect(attempt, &mut turn).await {
            Ok(()) => Ok(self.queue(attempt, turn)),
            Err(AttemptEnd::Failed(status)) => {
                Err(AttemptEnd::Answered(Box::new(self.refuse(turn, status).into())))
            }
            Err(end) => Err(end),
        }
    }

    async fn run_again(&mut self, attempt: &mut AtomicAttempt) -> Result<HomeTurn, AttemptEnd> {
        let commands = &self.node.commands;
        self.node.warm(&self.home);
        self.counted.book(&commands.limiter, &self.request, &self.calls).await?;
        if self.early_locks.len() + self.calls.len() > limits::ATOMIC_EARLY_LOCKS_MAX {
            self.early_locks.clear();
        }
        self.early_locks.extend(self.calls.iter().map(|call| call.address.clone()));
        self.early_locks.insert(self.home.clone());
        let plan = attempt.plan(&self.early_locks, &[])?;
        attempt.prepare(plan).await?;
        let mut lock = attempt.here.take(&self.home).ok_or(AttemptEnd::Moved)?;
        let result = commands.runner.run_again(&mut lock, &self.request).await;
        match lock.take_atomic() {
            // The owners would take the old epoch for an abort.
            Some((held, _)) if held.change.write.fence != self.fence => Err(AttemptEnd::Moved),
            Some((HeldChange { change, trace, .. }, atomic)) => {
                Ok(HomeTurn { lock, change, atomic, trace })
            }
            None => Err(AttemptEnd::Answered(Box::new(result))),
        }
    }

    /// Gets the writes of all participants.
    async fn collect(
        &mut self,
        attempt: &mut AtomicAttempt,
        turn: &mut HomeTurn,
    ) -> Result<(), AttemptEnd> {
        let (commands, home) = (&self.node.commands, &self.home);
        let (runner, patience) = (&commands.runner, self.unordered_wait());
        if turn.change.erases {
            let reason = "a command that uses together cannot erase its entity; erase it with another command";
            return Err(named(home, not_allowed(reason)).into());
        }
        let together = std::mem::take(&mut turn.atomic.together);
        let generation = runner.registry.generation();
        self.calls = calls::resolve(together, &runner.registry.live(), home, &self.request)
            .map_err(|error| named(home, error))?;
        test_hooks::reached(AtomicStep::HomeRan).await;
        let (write, sent_by) = (&mut turn.change.write, &turn.atomic.request.sent_by);
        runner
            .keep_due_runs(&mut turn.lock.guard, write, sent_by)
            .await
            .map_err(AttemptEnd::Failed)?;
        let booked = self.counted.book(&commands.limiter, &self.request, &self.calls);
        timeout(patience, booked).await.map_err(|_| AttemptEnd::GaveWay)??;
        self.counted.begin();

        let locks: BTreeSet<_> = self.calls.iter().map(|call| call.address.clone()).collect();
        let mut plan = attempt.plan(&locks, &self.calls)?;
        if self.early_locks.is_empty() {
            let (earlier, actor) = (attempt.split_before(&mut plan, home), &turn.lock.guard.actor);
            let must_give_way = async {
                actor.wanted().await;
                sleep(limits::ATOMIC_GIVES_WAY_AFTER).await;
            };
            tokio::select! {
                biased;
                prepared = attempt.prepare(earlier) => prepared?,
                () = must_give_way, if !test_hooks::lacks(Safeguard::GivingWay) => {
                    return Err(AttemptEnd::GaveWay);
                }
            }
        } else {
            let further = attempt.plan(&(&locks - &self.early_locks), &[])?;
            timeout(patience, attempt.prepare(further))
                .await
                .map_err(|_| AttemptEnd::GaveWay)??;
        }
        attempt.prepare(plan).await?;

        let bytes = attempt.prepared.writes.iter().map(EntityWrite::bytes).sum();
        check_size(bytes).map_err(|error| named(home, error))?;
        // The verification of a deploy would miss what the old modules store so late.
        if runner.registry.generation() != generation {
            return Err(AttemptEnd::Moved);
        }
        test_hooks::reached(AtomicStep::Collected).await;
        Ok(())
    }

    fn unordered_wait(&self) -> Duration {
        backoff(self.attempts + 1, limits::ATOMIC_UNORDERED_WAIT_MIN, limits::CALL_DEADLINE_MAX)
    }

    fn queue(&self, attempt: &mut AtomicAttempt, turn: HomeTurn) -> QueuedHome {
        let HomeTurn { mut lock, mut change, atomic, trace } = turn;
        let runner = &self.node.commands.runner;
        let (participants, live) =
            (std::mem::take(&mut attempt.prepared.writes), runner.registry.live());
        let tokens = participants
            .iter()
            .filter(|write| !write.events.is_empty() && live.has_view_of(&write.address.journal))
            .map(|write| WriteToken::of(&write.address, write.fence.shard))
            .collect();
        change.write.atomic =
            Some(Box::new(AtomicRole::Home { id: attempt.name.id, participants }));
        let write = runner.store_home(&mut lock, change, &trace);
        attempt.here.home_queued(&write.commit);
        QueuedHome { write, tokens, headers: atomic.headers }
    }

    /// Nothing is stored. But a timer whose command is rejected for good has fired.
    fn refuse(&self, turn: HomeTurn, status: Status) -> PendingAnswer {
        let HomeTurn { mut lock, change, atomic, trace } = turn;
        if let SentBy::Timer(row) = &self.request.sent_by
            && status.is_rejection()
            && due_timer::report_rejection(&self.request, &self.home, &row.name, &status)
        {
            let EntityWrite { address, fence, after, at_ms, .. } = change.write;
            let write = EntityWrite {
                timers: atomic.fired,
                ..EntityWrite::new(address, fence, after, at_ms)
            };
            let fired = EntityChange::of_host(write);
            lock.guard.live = None;
            return self.node.commands.runner.store_home(&mut lock, fired, &trace).into();
        }
        if let (SentBy::Timer(row), false) = (&self.request.sent_by, status.is_rejection()) {
            let line = format!("the timer {:?} failed, and fires again: {status}\n", row.name);
            self.request.add_output(self.home.id.as_str(), Some(line));
        }
        // The calls were made from the home's state, so that must be durable and still the newest.
        PendingAnswer::from_memory(Err(status), atomic.seen_write, self.fence)
    }

    /// Waits for the commit, whatever the deadline is, and has the owners told.
    async fn conclude(
        &mut self,
        attempt: AtomicAttempt,
        QueuedHome { write, tokens, headers }: QueuedHome,
    ) -> Result<PendingAnswer, AttemptEnd> {
        let QueuedWrite { answer, commit, mut steps } = write;
        let mut span = self.node.commands.commit_span(&commit, false, &self.request);
        if let Err(error) = commit.wait().await {
            span.fail("not_stored", "");
            return Err(self.not_stored(attempt, &error));
        }
        drop(span);
        test_hooks::reached(AtomicStep::Committed).await;
        self.request.add_answer_metadata(headers);
        if let Some(writes) = &self.request.writes
            && !test_hooks::lacks(Safeguard::Tokens)
        {
            tokens.into_iter().for_each(|token| writes.add(token));
        }
        let (waiter, tried) =
            attempt.prepared.has_synchronous_effects.then(oneshot::channel).unzip();
        steps.synchronous_effects.extend(tried);
        stead_common::spawn(attempt.commit(waiter));
        let after_commit = AfterCommit::FinishWrite(steps);
        Ok(PendingAnswer { answer: Ok(answer), commit: None, after_commit })
    }

    fn not_stored(&mut self, attempt: AtomicAttempt, error: &AppendError) -> AttemptEnd {
        match error {
            AppendError::Unknown { .. } => drop(stead_common::spawn(attempt.leave_open())),
            _ => attempt.abort(),
        }
        self.conflicts += 1;
        match error {
            // The shard of a participant has moved: of this command, or of the one before it.
            AppendError::Conflict if self.conflicts <= limits::ATOMIC_CONFLICTS_MAX => {
                AttemptEnd::Moved
            }
            error => append_error(error).into(),
        }
    }
}
