//! The way of a command to a replicated entity: it runs on this node's data, and the others get what
//! it has changed.

use std::sync::atomic::Ordering;

use bytes::Bytes;
use futures_util::future::BoxFuture;

use crate::action::name_unstarted;
use crate::entity::MoveReason;
use crate::limits::{
    COMMANDS_IN_FLIGHT_MAX, REPLICATED_CONFIRM_MAX, REPLICATED_ENTITY_BYTES_MAX,
    REPLICATED_READS_MAX, REPLICATED_TURNS,
};
use crate::replicated::Replicated;
use crate::replicated::assurance::Assurance;
use crate::replicated::copies::EditedData;
use crate::replicated::knowledge::{Knowledge, ReplicaChange};
use crate::replicated::membership::Joined;
use crate::replicated::twin;
use crate::request::Request;
use stead_common::clock::{self, Instant};
use stead_common::{Address, Code, Status, has_share};
use stead_crdt::Edit;
use stead_registry::descriptor::has_no_side_effects;
use stead_wasm::{Answer, Effect, Failure, Outcome, PoolError, ReplicatedInstance, StateChange};

/// The result of a command, and the change that it made.
pub struct ReplicaTurn<R> {
    pub result: R,
    /// None if it has changed nothing.
    pub change: Option<ReplicaChange>,
}

/// The answer and the effects that a handler asks for. They follow the change.
pub struct HandledCommand {
    pub answer: Answer,
    pub effects: Vec<Effect>,
    /// The stream of a streamed command goes on.
    pub keeps_open: bool,
}

impl Replicated {
    /// Runs a command on this node's data, and returns the reply once the change is as sure as the
    /// request's consistency asks for.
    pub async fn call(&self, request: Request) -> Result<Bytes, Status> {
        let started = clock::now();
        let result = self.run(&request).await;
        let metrics = request.method.metrics_of(&request.service.name, self.metrics());
        metrics.answered(Code::of(&result), clock::now() - started);
        result
    }

    async fn run(&self, request: &Request) -> Result<Bytes, Status> {
        let (_permit, in_hand) =
            (self.inner.in_flight.enter(), request.service.take_in_hand(request.payload.len()));
        if self.inner.draining.load(Ordering::SeqCst) {
            return Err(stopping());
        }
        let all = self.inner.in_flight.count() - 1;
        if !has_share(all, in_hand.others().0, COMMANDS_IN_FLIGHT_MAX) {
            return Err(Status::resource_exhausted(
                "the node has as many commands in hand as it may; try again later",
            ));
        }
        let address = request.address()?;
        let assurance = assurance_of(request)?;
        let turn = self.handled(request, &address, assurance).await?;
        if assurance > Assurance::Local && !turn.result.effects.is_empty() {
            return self.finish_apart(request.clone(), address, turn, assurance).await;
        }
        self.make_sure(request, &address, &turn, assurance).await?;
        self.finish(request, turn.result.answer, turn.result.effects).await
    }

    /// The change stays if the caller goes away while it becomes sure, so its effects wait on a task of their own.
    fn finish_apart(
        &self,
        request: Request,
        address: Address,
        turn: ReplicaTurn<HandledCommand>,
        assurance: Assurance,
    ) -> BoxFuture<'static, Result<Bytes, Status>> {
        let replicated = self.clone();
        let permit = self.inner.in_flight.enter();
        let task = stead_common::spawn(async move {
            let _permit = permit;
            replicated.make_sure(&request, &address, &turn, assurance).await?;
            replicated.finish(&request, turn.result.answer, turn.result.effects).await
        });
        Box::pin(async move {
            task.await.map_err(|_| Status::internal("the host failed after it ran the command"))?
        })
    }

    pub(super) async fn finish(
        &self,
        request: &Request,
        answer: Answer,
        effects: Vec<Effect>,
    ) -> Result<Bytes, Status> {
        match answer {
            Answer::Reply(reply) if effects.is_empty() => Ok(reply),
            Answer::None if effects.is_empty() => Ok(Bytes::new()),
            answer => {
                let stopping = || Status::unavailable("the node is stopping");
                let actions = self.inner.actions.upgrade().ok_or_else(stopping)?;
                Box::pin(actions.finish(request, answer, effects)).await
            }
        }
    }

    /// Has the handler answer.
    async fn handled(
        &self,
        request: &Request,
        address: &Address,
        assurance: Assurance,
    ) -> Result<ReplicaTurn<HandledCommand>, Status> {
        let mut reads = 0;
        loop {
            let turn = self.handle(request, address, !request.may_only_read()).await?;
            reads += 1;
            // If the others know more, the answer may be another one.
            if turn.change.is_some()
                || assurance < Assurance::Majority
                || reads == REPLICATED_READS_MAX
                || !Box::pin(self.inner.refresh(address, patience(request))).await?
            {
                return Ok(ReplicaTurn { result: turn.result?, change: turn.change });
            }
        }
    }

    /// Returns once a command that its handler has accepted may be answered.
    pub(super) async fn make_sure(
        &self,
        request: &Request,
        address: &Address,
        turn: &ReplicaTurn<HandledCommand>,
        assurance: Assurance,
    ) -> Result<(), Status> {
        let change = turn.change.as_ref();
        // Read after the change: either the stop finds the change, or this finds the stop.
        let assurance = match change.is_some() && self.inner.stopping.load(Ordering::SeqCst) {
            true => assurance.max(Assurance::Stored),
            false => assurance,
        };
        let only_reads =
            || request.live.is_some() || has_no_side_effects(&request.method.descriptor);
        if assurance == Assurance::Local || change.is_none() && only_reads() {
            return Ok(());
        }
        let assured =
            Box::pin(self.inner.assure(address, change, assurance, patience(request))).await;
        if assured.is_err() {
            let cause = "the command has not reached its consistency level";
            name_unstarted(request, &turn.result.effects, cause);
        }
        assured
    }

    pub(super) async fn handle(
        &self,
        request: &Request,
        address: &Address,
        may_change: bool,
    ) -> Result<ReplicaTurn<Result<HandledCommand, Status>>, Status> {
        let Some(pool) = request.service.replicated_pool() else {
            let name = &request.service.name;
            return Err(Status::internal(format!("{name} has no replicated entities")));
        };
        let (mut instance, place) = match pool.take(request.deadline).await {
            Ok(taken) => taken,
            Err(error @ PoolError::Full { .. }) => {
                return Err(Status::resource_exhausted(format!("{error}; try again later")));
            }
            Err(PoolError::Failed(failure)) => return Err(self.crashed(request, address, &failure)),
        };
        loop {
            let turn = self.handle_in(&mut instance, request, address, may_change).await;
            match turn {
                // Nothing was changed. A fresh instance is never crowded.
                Ok(ReplicaTurn { result: None, .. }) => {
                    MoveReason::Full.count(self.metrics(), &request.service);
                    let fresh = Box::pin(pool.replace(instance)).await;
                    instance = fresh.map_err(|failure| self.crashed(request, address, &failure))?;
                }
                Ok(ReplicaTurn { result: Some(result), change }) => {
                    place.keep(instance);
                    return Ok(ReplicaTurn { result, change });
                }
                Err(status) => {
                    place.keep(instance);
                    return Err(status);
                }
            }
        }
    }

    /// The result is none if the instance is full, perhaps of what earlier commands have left.
    async fn handle_in(
        &self,
        instance: &mut ReplicatedInstance,
        request: &Request,
        address: &Address,
        may_change: bool,
    ) -> Result<ReplicaTurn<Option<Result<HandledCommand, Status>>>, Status> {
        let twin = match request.service.module.component.is_strict() {
            true => Box::pin(twin::start(&request.service)).await,
            false => None,
        };
        let is_durable = request.service.is_durable();
        let turn = self.edit(address, is_durable, request.deadline, |edit, now_ms| {
            let seed = self.inner.seeds.next_u64();
            let command = request.command(now_ms, seed, || seed);
            let (service, id) = (request.service.name.as_str(), address.id.as_str());
            let again = twin.map(|mut twin| twin.handle(service, id, &command, edit.clone()));
            let handled = instance.handle(service, id, &command, edit);
            if let Err(Failure::Crowded) = handled {
                return (None, EditEnd::Undo);
            }
            let handled = twin::agreed(&command, handled, again);
            request.add_answer_metadata(instance.take_answer_metadata());
            request.add_output(address.id.as_str(), instance.take_output());
            let (result, end) = match handled {
                Ok((Ok(outcome), edit)) => match checked(request, &outcome) {
                    Ok(()) if !may_change => (only_read(request, outcome, edit), EditEnd::Undo),
                    Ok(()) => {
                        let end = match outcome.state_change {
                            StateChange::Delete => EditEnd::Delete,
                            StateChange::None | StateChange::Update(_) => EditEnd::Keep(edit),
                        };
                        (Ok(outcome.into()), end)
                    }
                    Err(failure) => (Err(self.crashed(request, address, &failure)), EditEnd::Undo),
                },
                Ok((Err(rejection), _)) => (Err(Status::from(rejection)), EditEnd::Undo),
                Err(failure) => (Err(self.crashed(request, address, &failure)), EditEnd::Undo),
            };
            (Some(result), end)
        });
        turn.await
    }

    /// Changes the data of an entity, and sends the change to the other nodes.
    pub(crate) async fn edit<R>(
        &self,
        address: &Address,
        is_durable: bool,
        deadline: Instant,
        run: impl FnOnce(Edit, u64) -> (R, EditEnd),
    ) -> Result<ReplicaTurn<R>, Status> {
        let inner = &self.inner;
        let late = || {
            Status::deadline_exceeded(
                "the deadline passed before the entity could be used; nothing was changed",
            )
        };
        let needed = if is_durable { Joined::ForDurable } else { Joined::ForAll };
        if *inner.joined.borrow() < needed {
            let mut joined = inner.joined.clone();
            let joined = tokio::time::timeout_at(deadline, joined.wait_for(|now| *now >= needed));
            if !joined.await.is_ok_and(|joined| joined.is_ok()) {
                return Err(Status::unavailable(
                    "this node does not have the replicated entities of the others yet; a retry is safe",
                ));
            }
        }
        let turn = &inner.turns[address.shard(REPLICATED_TURNS as u32).0 as usize];
        let _turn = match turn.try_lock() {
            Ok(turn) => turn,
            Err(_) => tokio::time::timeout_at(deadline, turn.lock()).await.map_err(|_| late())?,
        };
        let replication = &inner.replication;
        let usable = || replication.copies.usable(address, is_durable);
        let (knowledge, bytes) = match usable() {
            Some(usable) => usable,
            None if is_durable => {
                let whole = Box::pin(inner.storage.ensure_whole(address));
                tokio::time::timeout_at(deadline, whole).await.map_err(|_| late())??;
                usable().unwrap_or_default()
            }
            None => Default::default(),
        };
        let Knowledge::Data(data) = knowledge else {
            return Err(
                Status::not_found(format!("{address} was deleted, for ever")).with_http(410)
            );
        };
        let now_ms = clock::unix_ms();
        let is_new = data.is_empty();
        // Nodes may exceed the limit together. Commands can still remove data then.
        let before = data;
        let (result, end) = run(replication.edit(&before, now_ms), now_ms);
        let mut edited = None;
        let knowledge = match end {
            EditEnd::Undo => None,
            EditEnd::Delete => Some(Knowledge::Deleted { at_ms: now_ms }),
            EditEnd::Keep(edit) => match edit.finish() {
                Some((data, change))
                    if bytes + change.memory_bytes() > REPLICATED_ENTITY_BYTES_MAX
                        && data.memory_bytes() > REPLICATED_ENTITY_BYTES_MAX
                        && data.memory_bytes() > before.memory_bytes() =>
                {
                    return Err(Status::resource_exhausted(format!(
                        "{address} would have {} bytes of data; the limit is {REPLICATED_ENTITY_BYTES_MAX}",
                        data.memory_bytes()
                    )));
                }
                changed => changed.map(|(after, change)| {
                    edited = Some(EditedData { before, after });
                    Knowledge::Data(change)
                }),
            },
        };
        let Some(knowledge) = knowledge else { return Ok(ReplicaTurn { result, change: None }) };
        let address = address.clone();
        let is_whole = is_new || knowledge.is_deleted();
        let change = ReplicaChange { address, knowledge, is_durable, is_whole };
        let is_news = replication
            .change(&change, edited)
            .map_err(|full| Status::resource_exhausted(format!("{full}; nothing was changed")))?;
        Ok(ReplicaTurn { result, change: Some(change).filter(|_| is_news) })
    }

    /// Deletes an entity for ever, without its code. Returns once the journal and all nodes have that.
    pub(crate) async fn erase(&self, address: &Address, is_durable: bool) -> Result<(), Status> {
        let deadline = clock::now() + REPLICATED_CONFIRM_MAX;
        let change =
            match self.edit(address, is_durable, deadline, |_, _| ((), EditEnd::Delete)).await {
                Ok(turn) => turn.change,
                Err(deleted) if deleted.code == Code::NotFound => None,
                Err(status) => return Err(status),
            };
        self.inner.assure(address, change.as_ref(), Assurance::All, deadline).await
    }

    fn crashed(&self, request: &Request, address: &Address, failure: &Failure) -> Status {
        match self.inner.actions.upgrade() {
            Some(actions) => actions.crashed(request, address.id.as_str(), failure),
            None => Status::unavailable("the node is stopping"),
        }
    }
}

/// Until when a command waits for other nodes and for the journal.
pub fn patience(request: &Request) -> Instant {
    request.deadline.min(clock::now() + REPLICATED_CONFIRM_MAX)
}

pub fn stopping() -> Status {
    Status::unavailable("the node is stopping; a retry on another node is safe")
}

pub fn assurance_of(request: &Request) -> Result<Assurance, Status> {
    let assurance = Assurance::of(request.consistency);
    if assurance == Assurance::Stored && !request.service.is_durable() {
        return Err(Status::failed_precondition(format!(
            "{} lives in memory alone, so nothing of it can be stored; ask for `majority`",
            request.service.name
        )));
    }
    Ok(assurance)
}

impl From<Outcome> for HandledCommand {
    fn from(outcome: Outcome) -> Self {
        let keeps_open = matches!(outcome.state_change, StateChange::Update(_));
        Self { answer: outcome.answer, effects: outcome.effects, keeps_open }
    }
}

/// The answer of a handler that runs after each change, and so must not make one.
fn only_read(request: &Request, outcome: Outcome, edit: Edit) -> Result<HandledCommand, Status> {
    let has_changed =
        edit.finish().is_some() || matches!(outcome.state_change, StateChange::Delete);
    let calls = !outcome.effects.is_empty() || matches!(outcome.answer, Answer::Forward(_));
    if request.may_only_read() && (has_changed || calls) {
        return Err(request.must_only_read());
    }
    if has_changed {
        return Err(Status::failed_precondition(format!(
            "{} may change the entity only when its stream is opened or cancelled",
            request.method.path
        )));
    }
    Ok(outcome.into())
}

/// Whether the host keeps the changes of a command, undoes them or deletes the entity.
pub enum EditEnd {
    Keep(Edit),
    Undo,
    Delete,
}

/// Checks what a handler asks for before anything is changed.
fn checked(request: &Request, outcome: &Outcome) -> Result<(), Failure> {
    let malformed = |reason: &str| Err(Failure::Malformed { reason: reason.into() });
    let streams = request.method.is_streamed_command();
    let has_state = !streams && matches!(outcome.state_change, StateChange::Update(_));
    if !outcome.events.is_empty() || has_state {
        return malformed(
            "a replicated entity changes its data in place, without events or a state",
        );
    }
    if !outcome.timers.is_empty() {
        return malformed("a replicated entity has no timers");
    }
    let response = &request.method.response;
    let reply = match &outcome.answer {
        Answer::Reply(reply) => response.check(reply),
        Answer::None if streams => Ok(()),
        Answer::None => response.check(&Bytes::new()),
        Answer::Forward(_) => Ok(()),
    };
    reply.map_err(|reason| Failure::Malformed { reason })
}
