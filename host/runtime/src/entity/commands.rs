//! The way of a command: it is admitted, has its turn, and is answered once everything that it saw
//! is durable.

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use tokio::sync::oneshot;

use crate::entity::actor::{Offer, Task, TurnResult};
use crate::entity::admission::{Admission, AdmissionPermit};
use crate::entity::endings;
use crate::entity::key_owner::KeyOwner;
use crate::entity::remembered::RememberedAnswers;
use crate::entity::residents::Residents;
use crate::entity::runner::Runner;
use crate::limiter::MethodLimiter;
use crate::request::{
    CallError, Caller, Consistency, MessageCaller, ReplyFuture, Request, SentBy, WriteToken,
};
use stead_common::clock::{self, Instant};
use stead_common::telemetry::ResultLabels;
use stead_common::trace::{Span, SpanKind};
use stead_common::{Address, Code, Fence, Status};
use stead_journal::{AppendError, Commit, DueTimer};
use stead_registry::descriptor::has_no_side_effects;
use stead_registry::kind::call::{IdempotencyKey, KEY};
use stead_registry::{Kind, Live};
use stead_wasm::{Answer, AnswerMetadata, Call};

pub(crate) struct Commands {
    pub(crate) runner: Arc<Runner>,
    pub(crate) residents: Arc<Residents>,
    pub(crate) admission: Arc<Admission>,
    pub(crate) remembered: RememberedAnswers,
    /// Without one, calls of functions reach the entities of this process.
    pub(crate) caller: OnceLock<Arc<dyn Caller>>,
    pub(crate) message_caller: OnceLock<Arc<dyn MessageCaller>>,
    pub(crate) limiter: OnceLock<Arc<MethodLimiter>>,
}

impl Commands {
    pub(crate) fn new(
        runner: Arc<Runner>,
        residents: Arc<Residents>,
        admission: Arc<Admission>,
    ) -> Self {
        let remembered = RememberedAnswers::new(&runner.journal);
        Self {
            runner,
            residents,
            admission,
            remembered,
            caller: OnceLock::new(),
            message_caller: OnceLock::new(),
            limiter: OnceLock::new(),
        }
    }

    /// Runs a command on the entity that its payload names.
    pub(crate) async fn call(self: &Arc<Self>, request: &Request) -> Result<Bytes, CallError> {
        match request.address() {
            Ok(address) => self.deliver(request, &address).await,
            Err(status) => self.counted(request, clock::now(), Err(status.into())),
        }
    }

    /// Runs a command on the entity at `address`.
    pub(crate) async fn deliver(
        self: &Arc<Self>,
        request: &Request,
        address: &Address,
    ) -> Result<Bytes, CallError> {
        let started = clock::now();
        let result = match RememberedAnswers::concerns(request) {
            true => {
                let revision = self.runner.registry.generation();
                match self.remembered.find(&request.method, &request.payload, revision) {
                    Some(answer) => Ok(answer.reply.clone()),
                    None => Box::pin(self.run_and_remember(request, address, revision)).await,
                }
            }
            false => self.run(request, address).await,
        };
        self.counted(request, started, result)
    }

    async fn run_and_remember(
        self: &Arc<Self>,
        request: &Request,
        address: &Address,
        revision: u64,
    ) -> Result<Bytes, CallError> {
        let seen = self.remembered.look(address, revision);
        // Headers count even if this caller is a function, which gets none.
        let added = request.answer_metadata.clone().unwrap_or_default();
        let request = Request { answer_metadata: Some(added.clone()), ..request.clone() };
        let reply = self.run(&request, address).await?;
        if let Some(seen) = seen.filter(|_| added.get() == Default::default()) {
            self.remembered.remember(&request.method, &request.payload, seen, &reply);
        }
        Ok(reply)
    }

    /// Counts a command that was answered: one that is routed again is counted where it is
    /// answered.
    pub(crate) fn counted(
        &self,
        request: &Request,
        started: Instant,
        result: Result<Bytes, CallError>,
    ) -> Result<Bytes, CallError> {
        let code = match &result {
            Ok(_) => Code::Ok,
            Err(CallError::Status(status)) if status.is_wait => return result,
            Err(CallError::Status(status)) => status.code,
            Err(CallError::NotHere) => return result,
        };
        let counters = request.method.metrics_of(&request.service.name, &self.runner.metrics);
        counters.answered(code, clock::now() - started);
        result
    }

    async fn run(
        self: &Arc<Self>,
        request: &Request,
        address: &Address,
    ) -> Result<Bytes, CallError> {
        let bytes = request.payload.len();
        let mut permit = self.admission.admit(Some(&request.service), bytes, &request.sent_by)?;
        let owned_shards = &self.runner.owned_shards;
        let fence = permit.enter(owned_shards.shard_of(address))?;
        if request.consistency.is_leased() && !owned_shards.lease_holds() {
            return Err(lease_ended().into());
        }
        let mut permit = Arc::new(permit);
        let task = Task::Command(request);
        let result = match self.offer(task, address, &permit, fence)? {
            Offered::Done(result) => result,
            Offered::Waits(result) => self.wait_for(result, request.deadline).await?,
        };
        let result = match result.held {
            Some(begun) => Box::pin(self.held(begun, address, request.deadline)).await?,
            None => result,
        };
        let TurnResult { answer, after_commit, leased_fence, sync_effects, erases, .. } = result;
        if let Some(commit) = after_commit {
            let mut span = self.commit_span(&commit, leased_fence.is_some(), request);
            let stored = durable(&commit, request.deadline).await;
            if stored.is_err() {
                span.fail("not_stored", "");
            }
            stored?;
        }
        if result.causes_ending {
            // It leaves its shard, so that a hand-over does not wait for the delay.
            permit = Arc::new(self.admission.count(Some(&request.service), bytes));
            if Box::pin(self.runner.endings.pace.delay(request.deadline)).await {
                self.runner.metrics.retention_delays.inc();
            }
        }
        if result.repeats_atomic
            && let Some(writes) = &request.writes
        {
            writes.add(WriteToken::of_all());
        }
        if let Some(fence) = leased_fence {
            self.confirm(fence, request.consistency).await?;
        } else if let (Some(writes), Ok(_)) = (&request.writes, &answer)
            && self.runner.registry.live().has_view_of(&address.journal)
        {
            // An answer that is not from memory has stored something, now or for its receipt.
            writes.add(WriteToken::of(address, fence.shard));
        }
        match answer? {
            Answer::Reply(reply) if sync_effects.is_empty() => Ok(reply),
            Answer::None if sync_effects.is_empty() => Ok(Bytes::new()),
            answer => {
                // The command waits for other functions. It leaves its shard, so that no shard
                // waits for another one, but still counts.
                let _permit = self.admission.count(Some(&request.service), bytes);
                drop(permit);
                let mut result =
                    Box::pin(self.finish_elsewhere(answer, sync_effects, request, address, erases))
                        .await;
                if let Err(CallError::Status(status)) = &mut result {
                    status.follows_change |= leased_fence.is_none();
                }
                result
            }
        }
    }

    /// The result of a command whose write was held. An erasure is complete then, or was refused.
    async fn held(
        &self,
        begun: oneshot::Receiver<TurnResult>,
        address: &Address,
        deadline: Instant,
    ) -> Result<TurnResult, CallError> {
        let result = self.wait_for(begun, deadline).await.map_err(|status| match status.code {
            Code::DeadlineExceeded => journal_is_late(),
            _ => node_failed(),
        })?;
        if let Some(commit) = result.after_commit.as_ref().filter(|_| result.erases) {
            durable(commit, deadline).await?;
            self.runner.endings.erasure_begun(address);
            let erased =
                tokio::time::timeout_at(deadline, endings::erased(&self.runner.journal, address));
            if !matches!(erased.await, Ok(Ok(()))) {
                let reason = "the command took effect, but the erasure is not complete yet; it goes on by itself";
                return Err(Status::deadline_exceeded(reason).into());
            }
        }
        Ok(result)
    }

    /// Empty for a response from memory that need not wait. A command's own commit has one, however soon it has ended.
    pub(crate) fn commit_span(
        &self,
        commit: &Commit,
        is_from_memory: bool,
        request: &Request,
    ) -> Span {
        if !request.trace.is_recorded() || is_from_memory && commit.outcome().is_some() {
            return Span::default();
        }
        let mut span = request.trace.span(SpanKind::Client, format_args!("commit"));
        let store = if self.runner.owned_shards.is_alone() { "sqlite" } else { "postgresql" };
        span.text("db.system.name", store);
        span.text("db.operation.name", "commit");
        span
    }

    /// Fires a timer of an entity whose shard is held here. Returns when its command is durable. A forward is
    /// one of its effects then.
    pub(crate) async fn fire(&self, due: &DueTimer, deadline: Instant) -> Result<(), CallError> {
        let mut permit = self.admission.admit(None, 0, &SentBy::Function)?;
        let fence = permit.enter(self.runner.owned_shards.shard_of(&due.address))?;
        let (permit, task) = (Arc::new(permit), Task::Timer(due));
        let result = match self.offer(task, &due.address, &permit, fence)? {
            Offered::Done(result) => result,
            Offered::Waits(result) => self.wait_for(result, deadline).await?,
        };
        let result = match result.held {
            Some(begun) => Box::pin(self.held(begun, &due.address, deadline)).await?,
            None => result,
        };
        if let Some(commit) = result.after_commit {
            durable(&commit, deadline).await?;
        }
        result.answer.map(drop)
    }

    fn offer(
        &self,
        task: Task<'_>,
        address: &Address,
        permit: &Arc<AdmissionPermit>,
        fence: Fence,
    ) -> Result<Offered, Status> {
        let runner = &self.runner;
        let generation = runner.registry.generation();
        // A turn that has to wait for the store or for a permit cannot run on the task of its call.
        let request = match task {
            Task::Command(request) => Some(request).filter(|request| !request.service.is_slow()),
            Task::Timer(_) => None,
        };
        loop {
            let offer = self.residents.actor_in(fence.shard, address).offer(task, permit, |live| {
                let is_new = |request: &Request| {
                    runner.has_no_receipt(request)
                        || request
                            .idempotency_key
                            .as_ref()
                            .is_some_and(|key| live.receipts.keys.lacks(key))
                };
                request.is_some_and(is_new)
                    && live.generation == generation
                    && live.fence == fence
                    && live.try_claim()
            });
            match (offer, request) {
                (Offer::Run(guard), Some(request)) => {
                    let result = runner.run(guard, request, permit);
                    return Ok(result.map_or_else(Offered::Waits, Offered::Done));
                }
                (Offer::Run(_), None) => return Err(Status::internal("a turn without a command")),
                (Offer::Work(guard, result), _) => {
                    runner.spawn(guard);
                    return Ok(Offered::Waits(result));
                }
                (Offer::Queued(result), _) => return Ok(Offered::Waits(result)),
                (Offer::Refused(status), _) => return Err(status),
                (Offer::Gone, _) => {}
            }
        }
    }

    async fn wait_for(
        &self,
        result: oneshot::Receiver<TurnResult>,
        deadline: Instant,
    ) -> Result<TurnResult, Status> {
        match tokio::time::timeout_at(deadline, result).await {
            Ok(Ok(result)) => Ok(result),
            Ok(Err(_)) if self.admission.is_draining() => {
                Err(Status::unavailable("the node is stopping; a retry is safe"))
            }
            Ok(Err(_)) => Err(node_failed()),
            Err(_) => Err(Status::deadline_exceeded(
                "the deadline passed before the command had its turn; it is skipped unless it is \
                 running already",
            )),
        }
    }

    /// Whether an answer from memory may leave: no other node can have written what it did not see.
    async fn confirm(&self, fence: Fence, consistency: Consistency) -> Result<(), CallError> {
        let owned_shards = &self.runner.owned_shards;
        if owned_shards.is_alone() || consistency == Consistency::Stale {
            return Ok(());
        }
        // The node may have registered again meanwhile: then the lease says nothing about this
        // epoch.
        if owned_shards.epoch(fence.shard) != Some(fence.epoch) {
            return Err(CallError::NotHere);
        }
        if consistency.is_leased() {
            return if owned_shards.lease_holds() { Ok(()) } else { Err(lease_ended().into()) };
        }
        match self.runner.journal.fenced(&[fence]).await {
            Ok(fenced) if fenced.is_empty() => Ok(()),
            Ok(_) => {
                owned_shards.lose(fence.shard, fence.epoch);
                Err(CallError::NotHere)
            }
            Err(error) => {
                tracing::warn!(%error, "cannot confirm an epoch");
                let reason = "the store cannot be asked who owns the entity; a retry is safe";
                Err(Status::unavailable(reason).into())
            }
        }
    }

    /// What is left to do for a command that is durable: its synchronous effects, and its forward.
    async fn finish_elsewhere(
        self: &Arc<Self>,
        answer: Answer,
        sync_effects: Vec<oneshot::Receiver<()>>,
        request: &Request,
        address: &Address,
        erases: bool,
    ) -> Result<Bytes, CallError> {
        let cause =
            (!erases && matches!(answer, Answer::Forward(_))).then(|| (address, clock::now()));
        for effect in sync_effects {
            // An error means that the effect was not tried. It stays in the outbox, as a failed one
            // does.
            let ended = tokio::time::timeout_at(request.deadline, effect).await;
            ended.map(drop).map_err(|_| {
                Status::deadline_exceeded(
                    "the deadline passed before the command's effects had ended; the command took \
                     effect, and its effects will",
                )
            })?;
        }
        match answer {
            Answer::Reply(reply) => Ok(reply),
            Answer::None => Ok(Bytes::new()),
            Answer::Forward(call) => self.forward(call, request, address, cause).await,
        }
    }

    /// Has another function answer a command of `source`.
    async fn forward(
        self: &Arc<Self>,
        call: Call,
        request: &Request,
        source: &Address,
        cause: Option<(&Address, Instant)>,
    ) -> Result<Bytes, CallError> {
        let from = &request.method.path;
        let target = format!("{}/{}", call.service, call.method);
        let result = match forwarded(&self.runner.registry.live(), call, request, source) {
            Ok(mut forwarded) => {
                forwarded.chain = forwarded.chain.caused_by(cause);
                let ignores_keys =
                    matches!(forwarded.service.kind, Kind::Action | Kind::Replicated);
                let method = forwarded.method.clone();
                let result = self.reach(forwarded).await;
                if result.is_err() && ignores_keys && !has_no_side_effects(&method.descriptor) {
                    mark_failed_forward(request);
                }
                result
            }
            Err(_) => {
                tracing::error!(
                    from = &**from,
                    target,
                    request_id = &*request.request_id,
                    "a forward to a function that is not deployed"
                );
                let reason = format!("{from} forwards to {target}, which is not deployed");
                Err(Status { is_passed_on: true, ..Status::internal(reason) })
            }
        };
        let labels = ResultLabels { result: Code::of(&result).name() };
        self.runner.metrics.command_forwards.get_or_create(&labels).inc();
        Ok(result?)
    }

    /// Calls a function, on whichever node it is.
    pub(crate) fn reach(self: &Arc<Self>, request: Request) -> ReplyFuture {
        if let Some(caller) = self.caller.get() {
            return caller.call(request);
        }
        let commands = self.clone();
        Box::pin(async move {
            request.check_chain()?;
            commands.call(&request).await.map_err(CallError::into_status)
        })
    }

    /// Whether effects and timers of a shard may be acted upon here.
    pub(crate) fn serves(&self, fence: Fence) -> bool {
        self.runner.owned_shards.served(fence.shard) == Some(fence.epoch)
            && !self.admission.is_draining()
    }
}

enum Offered {
    Done(TurnResult),
    Waits(oneshot::Receiver<TurnResult>),
}

/// Tells the client that a retry would run the target again, although the command has a key.
fn mark_failed_forward(request: &Request) {
    let headers = vec![("stead-error".to_owned(), "forward".to_owned())];
    request.add_answer_metadata(Some(Box::new(AnswerMetadata { headers, trailers: Vec::new() })));
}

/// The call that answers a command in its entity's place, with the caller's metadata and deadline.
/// A command that is sent again with its key reaches the target again with the same key.
fn forwarded(
    live: &Live,
    call: Call,
    request: &Request,
    source: &Address,
) -> Result<Request, Status> {
    let Call { service, method, payload, metadata: mut own } = call;
    let chosen = own.iter().find(|(name, _)| name == KEY).map(|(_, key)| key.clone());
    let again =
        || request.idempotency_key.as_deref().map(|key| IdempotencyKey::of_forward(source, key));
    let mut metadata = request.metadata.clone();
    metadata.retain(|(name, _)| own.iter().all(|(other, _)| other != name));
    metadata.append(&mut own);
    let mut target =
        Request::to(live, Call { service, method, payload, metadata })?.with_claims_of(request);
    if let Some(key) = &chosen {
        KeyOwner::pass_on(request, key, &mut target);
    }
    Ok(Request {
        idempotency_key: chosen.map(|key| IdempotencyKey::own(source, &key)).or_else(again),
        deadline: request.deadline,
        request_id: request.request_id.clone(),
        trace: request.trace.clone(),
        chain: request.chain.through(&request.method.path),
        consistency: request.consistency,
        has_timeout: request.has_timeout,
        answer_metadata: request.answer_metadata.clone(),
        writes: request.writes.clone(),
        ..target
    })
}

/// Returns when a write is durable.
async fn durable(commit: &Commit, deadline: Instant) -> Result<(), CallError> {
    let outcome = match commit.outcome() {
        Some(outcome) => outcome,
        None => {
            tokio::time::timeout_at(deadline, commit.wait()).await.map_err(|_| journal_is_late())?
        }
    };
    outcome.map_err(|error| append_error(&error))
}

fn node_failed() -> Status {
    Status::new(
        Code::Unknown,
        "the node failed while it ran the command, which may have taken effect; retry it \
         only with an idempotency key",
    )
}

fn journal_is_late() -> Status {
    Status::deadline_exceeded(
        "the deadline passed before the journal had answered; the command may take effect, so \
         retry it with an idempotency key",
    )
}

fn lease_ended() -> Status {
    Status::unavailable(
        "this node has lost touch with the store, so it does not know whether it still owns the entity; a \
         retry is safe",
    )
}

pub(crate) fn append_error(error: &AppendError) -> CallError {
    let status = match error {
        AppendError::Fenced => return CallError::NotHere,
        AppendError::Unavailable => Status::unavailable(
            "the journal's database cannot be reached; nothing was stored, and a retry is safe",
        ),
        AppendError::Conflict => Status::aborted(
            "a write that this answer depends on was not stored; nothing was changed, and a retry \
             is safe",
        ),
        AppendError::Full => Status::resource_exhausted(
            "the journal's disk is full; nothing was stored, and a retry is safe once there is space",
        ),
        AppendError::Busy => Status::resource_exhausted(
            "as many writes wait for the journal as may; nothing was stored, and a retry is safe",
        ),
        AppendError::Unknown { .. } => Status::new(
            Code::Unknown,
            "it is unknown whether a write that this answer depends on was stored; the command may have \
             taken effect, so retry it only with its idempotency key",
        ),
        AppendError::Stopped { .. } => {
            Status::unavailable("the journal has stopped; nothing was stored, and a retry is safe")
        }
    };
    status.into()
}
