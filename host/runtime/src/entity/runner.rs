//! Runs turns: on the task of a call if the entity is at rest, otherwise on a task that works
//! through the mailbox.
//!
//! A turn ends by handing its write to the journal. Nothing in it waits, so the writes of an entity
//! reach the journal in the order of its turns, and the next turn may begin at once.

mod atomic;
mod large;
mod reports;
mod workflows;
mod writes;

use std::borrow::Cow;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tokio::sync::oneshot;

use crate::entity::EntitiesConfig;
use crate::entity::activation::{ActivationFailure, Activator};
use crate::entity::actor::{Actor, LentGuard, QueuedTask, TurnGuard, TurnResult};
use crate::entity::admission::AdmissionPermit;
use crate::entity::crash::{CrashReport, Crashes};
use crate::entity::endings::Endings;
use crate::entity::heavy::{HeavyEntities, TurnCosts};
use crate::entity::ids::Ids;
use crate::entity::instance::LiveInstance;
use crate::entity::receipts;
use crate::entity::receipts::ReceiptLookup;
use crate::entity::runner::reports::{note_end, turn_end};
use crate::entity::sharing::MoveReason;
use crate::entity::turn::{Turn, TurnOutcome};
use crate::limits;
use crate::request::{CallError, Request};
use crate::timers::due_timer;
use stead_common::clock::Instant;
use stead_common::telemetry::{CrashLabels, Metrics};
use stead_common::trace::{Span, SpanKind, Trace};
use stead_common::{Address, Fence, LogThrottle, Status, clock};
use stead_journal::{Commit, EffectId, Journal, NewEffect, OwnedShards, TimerUpdate};
use stead_registry::kind::workflow;
use stead_registry::verification::shadow::ShadowSlot;
use stead_registry::{Kind, Registry, Service};
use stead_wasm::{Answer, CallStart, Failure};

pub(crate) struct Runner {
    pub(crate) registry: Registry,
    pub(crate) journal: Journal,
    pub(crate) owned_shards: OwnedShards,
    pub(crate) activator: Activator,
    pub(crate) crashes: Arc<Crashes>,
    pub(crate) ids: Ids,
    pub(crate) metrics: Metrics,
    pub(crate) heavy: HeavyEntities,
    pub(crate) endings: Arc<Endings>,
    /// By service.
    size_warnings: LogThrottle<Arc<str>>,
    shadow: ShadowSlot,
    follow_up: OnceLock<TakeFollowUp>,
    coordinator: OnceLock<TakeHome>,
}

/// Effects and timers of a write that is on its way to the journal.
pub(crate) struct FollowUp {
    pub(crate) source: Address,
    pub(crate) fence: Fence,
    pub(crate) commit: Commit,
    pub(crate) effects: Vec<NewEffect>,
    /// The command waits for the first try of these effects.
    pub(crate) synchronous: Vec<EffectId>,
    pub(crate) timers: Vec<TimerUpdate>,
    /// A workflow withdraws its steps that have not begun.
    pub(crate) stops_steps: bool,
    /// When the command ran, milliseconds since 1970.
    pub(crate) now_ms: u64,
}

/// Returns one receiver for each synchronous effect: it ends once the effect was tried, or will not
/// be tried here. MUST NOT wait: it is called within turns, so that it hears of an entity's writes
/// in their order.
pub(crate) type TakeFollowUp = Box<dyn Fn(FollowUp) -> Vec<oneshot::Receiver<()>> + Send + Sync>;

/// Takes over a home whose guard holds the write of an atomic command. It must not wait.
pub(crate) type TakeHome = Box<dyn Fn(LentGuard) + Send + Sync>;

impl Runner {
    pub(crate) fn new(
        registry: Registry,
        journal: Journal,
        activator: Activator,
        config: &EntitiesConfig,
    ) -> Self {
        Self {
            shadow: config.shadow.clone(),
            endings: Endings::new(config.purge_after),
            registry,
            owned_shards: journal.owned_shards().clone(),
            journal,
            crashes: activator.crashes.clone(),
            metrics: activator.metrics.clone(),
            activator,
            ids: Ids::new(),
            heavy: HeavyEntities::new(),
            size_warnings: LogThrottle::default(),
            follow_up: OnceLock::new(),
            coordinator: OnceLock::new(),
        }
    }

    /// Says who delivers effects and fires timers. Only the first call counts; without it, they
    /// stay in the store.
    pub(crate) fn set_follow_up(&self, take: TakeFollowUp) {
        let _ = self.follow_up.set(take);
    }

    /// Runs a command on the task of its call. If it has to run again, the error gives the result later.
    pub(crate) fn run(
        self: &Arc<Self>,
        mut guard: TurnGuard,
        request: &Request,
        permit: &Arc<AdmissionPermit>,
    ) -> Result<TurnResult, oneshot::Receiver<TurnResult>> {
        let result = self.turn(&mut guard, request, None);
        let result = result.ok_or_else(|| guard.put_back(request, permit));
        guard.release();
        if let Some(guard) = guard.rest_without_room() {
            self.finish(guard);
        }
        result
    }

    /// Ends the right to run turns, or passes it to a task if others wait.
    pub(crate) fn finish(self: &Arc<Self>, guard: TurnGuard) {
        if let Some(guard) = guard.finish() {
            self.spawn(guard);
        }
    }

    /// Drops the instance, because the host acts in the entity's place.
    pub(crate) fn lend(self: &Arc<Self>, mut guard: TurnGuard) -> LentGuard {
        guard.live = None;
        self.lend_loaded(guard)
    }

    pub(crate) fn lend_loaded(self: &Arc<Self>, guard: TurnGuard) -> LentGuard {
        let runner = self.clone();
        LentGuard::new(guard, move |guard| {
            let cold = guard.live.is_none().then(|| guard.actor.clone());
            runner.finish(guard);
            // A purge holds thousands in a second.
            cold.iter().for_each(|actor| runner.activator.residents.forget(actor));
        })
    }

    /// Has a task work through the mailbox.
    pub(crate) fn spawn(self: &Arc<Self>, guard: TurnGuard) {
        tokio::spawn(self.clone().work(guard));
    }

    /// Loads an entity for which no command waits yet.
    pub(crate) async fn warm(self: Arc<Self>, mut guard: TurnGuard) {
        match self.activator.activate(&mut guard, &Trace::default()).await {
            Ok(live) => guard.live = Some(live),
            Err(ActivationFailure { error, failures, retry_at }) => {
                return guard.give_up(failures, retry_at, &error);
            }
        }
        self.finish(guard);
    }

    async fn work(self: Arc<Self>, mut guard: TurnGuard) {
        let mut turns = 0;
        loop {
            if let Some(held) = guard.held.take() {
                if held.change.atomic.is_some() {
                    guard.held = Some(held);
                    if let Some(take) = self.coordinator.get() {
                        take(self.lend_loaded(guard));
                    }
                    return;
                }
                Box::pin(self.store_held(&mut guard, *held)).await;
            }
            if let Some(holder) = guard.take_holder() {
                // If the holder has gone away, the right comes back at once.
                let _ = holder.send(self.lend(guard));
                return;
            }
            let Some(mut envelope) = guard.next() else { return };
            drop(std::mem::take(&mut envelope.wait));
            if envelope.result.is_closed() {
                continue;
            }
            let result = loop {
                self.drop_outdated(&mut guard);
                if guard.live.is_none() {
                    let trace = envelope.task.trace();
                    match Box::pin(self.activator.activate(&mut guard, &trace)).await {
                        Ok(live) => guard.live = Some(live),
                        Err(ActivationFailure { error, failures, retry_at }) => {
                            // A caller that went away wants no answer, here and below.
                            let _ = envelope.result.send(error.clone().into());
                            return guard.give_up(failures, retry_at, &error);
                        }
                    }
                }
                if let QueuedTask::Lock(taker) = envelope.task {
                    let _ = taker.send(self.lend_loaded(guard));
                    return;
                }
                if let Some(result) = self.queued_turn(&mut guard, &envelope.task).await {
                    break result;
                }
            };
            guard.release();
            let _ = envelope.result.send(result);
            guard = match guard.rest_without_room() {
                Some(guard) => guard,
                None => return,
            };
            turns += 1;
            if turns % limits::TURNS_PER_RUN_MAX == 0 {
                tokio::task::yield_now().await;
            }
        }
    }

    /// None if the instance was lost, because another entity in it failed or its memory is full.
    async fn queued_turn(&self, guard: &mut TurnGuard, task: &QueuedTask) -> Option<TurnResult> {
        // Lasts for as long as the turn of a timer.
        let mut span = Span::default();
        let mut further_key = None;
        let request = match task {
            QueuedTask::Command(request) => {
                match self.look_up(guard, request).await {
                    ReceiptLookup::Answered(answer, commit) => {
                        let repeats_atomic = answer.as_ref().is_ok_and(|kept| kept.is_atomic);
                        let result = TurnResult::of(answer.map(|kept| kept.answer), commit);
                        return Some(TurnResult { repeats_atomic, ..result });
                    }
                    ReceiptLookup::New(key) => further_key = key,
                }
                Cow::Borrowed(request)
            }
            QueuedTask::Timer(due) => match Box::pin(self.timer(guard, due)).await {
                Ok(mut request) => {
                    span = request.span(SpanKind::Consumer, "timer ");
                    span.text("stead.timer.name", &due.name);
                    request.trace = span.trace();
                    Cow::Owned(request)
                }
                Err(result) => return Some(result),
            },
            QueuedTask::Lock(_) => return Some(Status::internal("a lock has no turn").into()),
        };
        if let Some(live) = &mut guard.live
            && !live.claim().await
        {
            return None;
        }
        let permit = request.service.worker_permit().await;
        let result = permit.run(|| self.turn(guard, &request, further_key));
        drop(span);
        result
    }

    /// The command of a timer, or an answer if there is none to run.
    async fn timer(
        &self,
        guard: &mut TurnGuard,
        due: &stead_journal::DueTimer,
    ) -> Result<Request, TurnResult> {
        let Some(live) = &guard.live else { return Err(no_instance()) };
        // The write that sets the timer may be on its way. If it fails, the instance's state is
        // wrong.
        let (service, write) = (live.service.clone(), live.last_write.clone());
        if let Some(write) = write
            && write.wait().await.is_err()
        {
            let status = "a write before it was not stored; the timer fires later";
            return Err(Status::unavailable(status).into());
        }
        match due_timer::request(&service, due, &self.journal, &self.ids, &self.metrics).await {
            Ok(Some(request)) => Ok(request),
            Ok(None) => Err(TurnResult::of(Ok(Answer::None), None)),
            Err(status) => Err(status.into()),
        }
    }

    /// Drops an instance that must not run another turn: it was asked to go, a write of it was not
    /// stored, its module is no longer live, or its shard was away meanwhile.
    fn drop_outdated(&self, guard: &mut TurnGuard) {
        let retire = guard.take_retire();
        let Some(live) = guard.live.as_mut() else { return };
        let modules = self.registry.live();
        let is_live = live.generation == modules.generation
            || modules
                .of_entity(&guard.actor.address)
                .is_some_and(|service| service.module.digest == live.service.module.digest);
        let is_held = self.owned_shards.epoch(live.fence.shard) == Some(live.fence.epoch);
        if retire || !is_live || !is_held || live.is_spoilt() || live.instance.is_lost() {
            guard.live = None;
        } else {
            live.generation = modules.generation;
            live.canary.clone_from(&modules.canary);
        }
    }

    /// Whether no receipt can exist for a command.
    pub(crate) fn has_no_receipt(&self, request: &Request) -> bool {
        let Some(fence) = request.fresh else { return request.idempotency_key.is_none() };
        // If the shard whose outbox the effect came from has another owner, that one may have sent
        // it too.
        self.owned_shards.epoch(fence.shard) == Some(fence.epoch) && self.owned_shards.lease_holds()
    }

    /// Whether a command ran before. Looked up within the command's turn, so that no other one can
    /// run in between.
    async fn look_up(&self, guard: &mut TurnGuard, request: &Request) -> ReceiptLookup {
        let address = &guard.actor.address;
        let known = guard.live.as_mut().map(|live| &mut live.receipts);
        let stored = (!self.has_no_receipt(request)).then_some((&self.journal, address));
        receipts::look_up(request, known, stored).await.unwrap_or_else(|error| {
            tracing::error!(%address, %error, "cannot read a receipt");
            let status = Status::unavailable("the journal cannot be read; a retry is safe");
            ReceiptLookup::Answered(Err(status.into()), None)
        })
    }

    /// Runs a command on the instance. Never waits. Afterwards there may be no instance.
    ///
    /// None if it failed only because the instance is shared, or because a check needed a snapshot of a large state. It
    /// has changed nothing then, and is to run again. Each happens once, because the entity is loaded into an instance
    /// of its own, or without checks.
    fn turn(
        &self,
        guard: &mut TurnGuard,
        request: &Request,
        further_key: Option<String>,
    ) -> Option<TurnResult> {
        let now = clock::now();
        *guard.actor.used_at.lock() = now;
        if now >= request.deadline {
            let late = "the deadline passed while the command waited for its turn; it was not run";
            return Some(Status::deadline_exceeded(late).into());
        }
        let Some(mut live) = guard.live.take() else { return Some(no_instance()) };
        // No answer has to wait for a durable write, or to look at it again.
        live.last_write.take_if(|write| matches!(write.outcome(), Some(Ok(()))));
        let shadow = self.shadow.get();
        let mut span = request.span(SpanKind::Internal, "turn ");
        let turn = Turn {
            trace: span.trace(),
            request,
            address: &guard.actor.address,
            instance: &mut live.instance,
            service: &live.service,
            seq: live.seq,
            life: &mut live.life,
            purge_after: self.endings.purge_after,
            fence: live.fence,
            ids: &self.ids,
            now_ms: clock::unix_ms(),
            next_snapshot: &mut live.next_snapshot,
            shadow: shadow.as_deref(),
            further_key,
        };
        let start = CallStart::now();
        let mut outcome = turn.run();
        live.complete_write(&mut outcome);
        let took = clock::now() - now;
        request.service.call_ended(start, took);
        self.note_costs(guard, request, &outcome, now, took);
        if span.is_recorded() {
            span.text("stead.entity", &guard.actor.address.to_string());
            note_end(&mut span, &outcome);
        }
        if live.instance.is_displaced() {
            self.move_out(&guard.actor, &live.service, MoveReason::Full);
            // Otherwise only a snapshot or a check was left out.
            if matches!(&outcome, TurnOutcome::Crashed(failure) if failure.comes_from_sharing()) {
                return None;
            }
        }
        if let Some(failure) = live.instance.large_state() {
            self.forgo_snapshots(&guard.actor, request, failure);
            if matches!(&outcome, TurnOutcome::Crashed(Failure::LargeState { .. })) {
                return None;
            }
        }
        if let Some(canary) = &live.canary {
            // The first command after loading is slower than the others.
            let took = (live.turns > 1).then_some(took);
            canary.note(&guard.actor.address, turn_end(request, &outcome, took));
        }
        Some(self.end_turn(guard, live, request, outcome, &span, now))
    }

    /// Hands the write to the journal, and gives the instance back to the guard unless it has ended.
    fn end_turn(
        &self,
        guard: &mut TurnGuard,
        mut live: Box<LiveInstance>,
        request: &Request,
        outcome: TurnOutcome,
        span: &Span,
        now: Instant,
    ) -> TurnResult {
        let result = match outcome {
            TurnOutcome::Changed(_) if request.may_only_read() => {
                // The instance has applied what is not stored.
                return request.must_only_read().into();
            }
            TurnOutcome::Answered(Ok(Answer::Forward(_))) if request.may_only_read() => {
                from_memory(&live, Err(request.must_only_read()))
            }
            TurnOutcome::Outdated => CallError::NotHere.into(),
            TurnOutcome::Answered(Ok(Answer::Reply(reply)))
                if live.service.kind == Kind::Workflow
                    && self.crashes.stuck.contains(&guard.actor.address, live.fence) =>
            {
                let reply = workflow::with_crash(&request.method, &reply).unwrap_or(reply);
                from_memory(&live, Ok(Answer::Reply(reply)))
            }
            TurnOutcome::Answered(answer) => from_memory(&live, answer),
            TurnOutcome::Changed(change) if guard.takes_part || change.atomic.is_some() => {
                match self.hold_atomic(guard, &live, *change, request, span.trace()) {
                    (result, true) => return result,
                    (result, false) => result,
                }
            }
            // A deletion ends the instance.
            TurnOutcome::Changed(change) if change.erases => {
                return guard.hold(*change, span.trace());
            }
            TurnOutcome::Changed(change) if change.write.ends_timers => {
                return self.store(guard, &mut live, *change, &span.trace());
            }
            TurnOutcome::Changed(change)
                if live.calendars.must_read(&change.write, &request.sent_by)
                    && change.snapshot_crash.is_none() =>
            {
                guard.hold(*change, span.trace())
            }
            TurnOutcome::Changed(mut change) => {
                let snapshot_crash = change.snapshot_crash.take();
                let result = match live.service.kind {
                    Kind::Workflow => {
                        self.store_workflow(guard, &mut live, *change, request, &span.trace())
                    }
                    _ => self.store(guard, &mut live, *change, &span.trace()),
                };
                if let Some(failure) = snapshot_crash {
                    self.record_crash(&live, guard, request, &failure, "snapshot".into());
                    return result;
                }
                result
            }
            TurnOutcome::Crashed(failure) => {
                let method = &request.method.name;
                self.record_crash(&live, guard, request, &failure, format!("handle {method}"));
                if live.service.kind == Kind::Workflow
                    && !workflow::is_query(&request.method)
                    && !matches!(failure, Failure::NoRoom { .. })
                {
                    self.workflow_crashed(guard, &mut live, request);
                }
                let status = failure.to_status(|| {
                    format!(
                        "the entity crashed while it handled {method}; nothing was changed, and `stead entity get` shows why"
                    )
                });
                if let Failure::NoRoom { .. } = failure {
                    guard.no_room = Some(status.clone());
                }
                return from_memory(&live, Err(status));
            }
        };
        let is_first_turn = live.turns == 1;
        let memory_bytes = live.count_memory();
        if (is_first_turn || memory_bytes > guard.actor.memory_bytes()) && live.is_alone() {
            self.note_growth(&guard.actor.address, request, memory_bytes);
        }
        guard.actor.note_size(live.seq, &live.life, memory_bytes);
        if !live.instance.is_displaced()
            && let Some(reason) = live.member.as_mut().and_then(|member| member.had_turn(now))
        {
            self.move_out(&guard.actor, &live.service, reason);
        }
        guard.live = Some(live);
        result
    }

    /// Has the entity loaded into another instance before its next turn.
    #[cold]
    fn move_out(&self, actor: &Actor, service: &Service, reason: MoveReason) {
        reason.count(&self.metrics, service);
        match reason {
            MoveReason::Busy | MoveReason::Full => actor.live_alone(),
            MoveReason::Grown => {}
        }
        actor.retire();
    }

    /// Counts what a turn took, for its method and its entity.
    fn note_costs(
        &self,
        guard: &TurnGuard,
        request: &Request,
        outcome: &TurnOutcome,
        now: Instant,
        took: Duration,
    ) {
        let written_bytes = match outcome {
            TurnOutcome::Changed(change) => change.write.bytes() as u64,
            TurnOutcome::Answered(_) | TurnOutcome::Crashed(_) | TurnOutcome::Outdated => 0,
        };
        request.method.metrics_of(&request.service.name, &self.metrics).ran(took, written_bytes);
        let costs = TurnCosts { calls: 1, nanos: took.as_nanos() as u64, written_bytes };
        self.heavy.note(&guard.actor.address, now, costs);
    }

    fn record_crash(
        &self,
        live: &LiveInstance,
        guard: &TurnGuard,
        request: &Request,
        failure: &Failure,
        during: String,
    ) {
        let (address, service) = (&guard.actor.address, live.service.name.to_arc());
        let report = CrashReport::of(failure, during);
        report.add_output(&live.service, address.id.as_str(), request.request_id.clone());
        if let Some(left_out) = self.crashes.warnings.admit(&service, clock::now()) {
            tracing::warn!(
                %address, what = report.what, during = report.during, reason = report.reason,
                request_id = &*request.request_id, left_out, "entity crashed"
            );
        }
        let labels = CrashLabels { service, what: report.what };
        self.metrics.crashes.get_or_create(&labels).inc();
        self.crashes.record(address, report);
    }
}

/// An answer that stored nothing: it leaves once everything that it may have seen is durable.
fn from_memory(live: &LiveInstance, answer: Result<Answer, Status>) -> TurnResult {
    let answer = answer.map_err(CallError::from);
    TurnResult { leased_fence: Some(live.fence), ..TurnResult::of(answer, live.last_write.clone()) }
}

fn no_instance() -> TurnResult {
    Status::internal("the entity has no instance").into()
}
