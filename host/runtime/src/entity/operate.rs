//! Operators end workflows, and retry or drop effects.

use std::sync::Arc;

use crate::entity::actor::TurnGuard;
use crate::entity::entities::Entities;
use crate::entity::outbox;
use crate::kind::workflow;
use crate::registry::Method;
use crate::request::{CallError, Request};
use stead_common::log::OPERATOR;
use stead_common::{Address, Code, Fence, Message, Seq, Status, clock, limits};
use stead_journal::{
    AppendError, EffectId, EntityWrite, OutboxRow, ShardChange, ShardWrite, StoreError, TimerRow,
};

/// How an operator ends a workflow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WorkflowEnd {
    /// Its steps are undone.
    Cancel,
    Terminate,
}

impl Entities {
    /// Ends a workflow. Returns once that is stored. A workflow that its module cannot load can still
    /// be terminated.
    pub async fn end_workflow(
        &self,
        address: &Address,
        end: WorkflowEnd,
        reason: &str,
    ) -> Result<(), CallError> {
        let live = self.inner.commands.runner.registry.live();
        let service = live.by_journal(&address.journal);
        let Some((service, results)) = service.and_then(|s| Some((s, s.result.as_ref()?))) else {
            let text = format!("{address} is not a workflow of a live module");
            return Err(Status::failed_precondition(text).into());
        };
        let method = match end {
            WorkflowEnd::Cancel => "stead.Cancel",
            WorkflowEnd::Terminate => "stead.Terminate",
        };
        let method = Arc::new(Method::of_host(results, &service.name, method));
        let request = Request::new(service.clone(), method, workflow::end(reason));
        match self.deliver(&request, address).await {
            Ok(_) => Ok(()),
            Err(CallError::Status(status)) if status.code == Code::Unimplemented => {
                let text = "the workflow's module was built with an SDK that cannot end workflows; build it \
                            with the present one, and deploy it";
                Err(Status::failed_precondition(text).into())
            }
            Err(CallError::Status(_))
                if end == WorkflowEnd::Terminate && self.backs_off(address) =>
            {
                self.store_termination(address, reason).await
            }
            Err(error) => Err(error),
        }
    }

    fn backs_off(&self, address: &Address) -> bool {
        self.crash(address).is_some_and(|crash| crash.retry_at_ms.is_some())
    }

    async fn store_termination(&self, address: &Address, reason: &str) -> Result<(), CallError> {
        let event = workflow::terminated(reason, clock::unix_ms());
        self.store_for(address, vec![event], None, |_| Ok(())).await.map(drop)
    }

    /// Stores events of the host in an entity's place, with the state after them. `check` gets the number of the newest
    /// event. Returns that of the last new one. The next command loads the entity again.
    pub(super) async fn store_for(
        &self,
        address: &Address,
        events: Vec<Message>,
        snapshot: Option<Message>,
        check: impl FnOnce(Seq) -> Result<(), Status>,
    ) -> Result<Seq, CallError> {
        let fill =
            |new: EntityWrite| check(new.after).map(|()| EntityWrite { events, snapshot, ..new });
        self.write_for(address, fill).await
    }

    /// The same for any write. `fill` gets an empty one.
    pub(super) async fn write_for(
        &self,
        address: &Address,
        fill: impl FnOnce(EntityWrite) -> Result<EntityWrite, Status>,
    ) -> Result<Seq, CallError> {
        let guard = self.seize(address).await?;
        let (shard, last_write) = (guard.actor.shard, guard.last_write());
        let prepare = async {
            let epoch = self.journal().owned_shards().epoch(shard).ok_or(CallError::NotHere)?;
            if let Some(write) = last_write {
                write.ended().await;
            }
            let seq = self.journal().load(address, None).await.map_err(unreadable)?.seq;
            let fence = Fence { shard, epoch };
            Ok(fill(EntityWrite::new(address.clone(), fence, seq, clock::unix_ms()))?)
        };
        let stored = match prepare.await {
            Ok(write) => {
                let head = write.head();
                let commit = self.journal().append(write);
                guard.note_write(&commit);
                commit.wait().await.map(|()| head).map_err(unconfirmed)
            }
            Err(error) => Err(error),
        };
        self.inner.commands.runner.finish(guard);
        stored
    }

    /// Waits until no turn runs, and takes the entity out of memory.
    async fn seize(&self, address: &Address) -> Result<TurnGuard, Status> {
        let until = clock::now() + limits::OPERATOR_TURN_WAIT_MAX;
        loop {
            self.passivate(address).await;
            if let Some(guard) = self.inner.residents.actor(address).seize() {
                return Ok(guard);
            }
            if clock::now() >= until {
                return Err(Status::unavailable(format!("{address} is busy; try again")));
            }
            tokio::time::sleep(limits::OPERATOR_TURN_LOOKS_EVERY).await;
        }
    }

    /// Dead letters of all shards, by id, after `after`.
    pub async fn dead_letters(
        &self,
        after: Option<EffectId>,
        limit: usize,
    ) -> Result<Vec<OutboxRow>, Status> {
        self.journal().dead_letters(after, limit).await.map_err(unreadable)
    }

    /// An effect, unless it was delivered or dropped.
    pub async fn effect(&self, id: EffectId) -> Result<Option<OutboxRow>, Status> {
        self.journal().effect(id).await.map_err(unreadable)
    }

    /// Effects of an entity, dead letters included, by id.
    pub async fn effects_of(
        &self,
        source: &Address,
        limit: usize,
    ) -> Result<Vec<OutboxRow>, Status> {
        self.journal().outbox_of(source, limit).await.map_err(unreadable)
    }

    /// Timers of an entity, by name.
    pub async fn timers_of(
        &self,
        address: &Address,
        limit: usize,
    ) -> Result<Vec<TimerRow>, Status> {
        self.journal().timers_of(address, limit).await.map_err(unreadable)
    }

    /// How many effects wait in memory. Others may be in the store alone.
    pub fn pending_effects(&self) -> usize {
        self.inner.outbox.len()
    }

    /// Delivers a dead letter, as if it had never been tried. Returns once that is stored.
    /// NOT_FOUND if there is none of this id; [`CallError::NotHere`] if another node holds the
    /// shard of its source.
    pub async fn retry_effect(&self, id: EffectId) -> Result<(), CallError> {
        let (row, fence) = self.dead_letter(id).await?;
        // Otherwise the outbox would take the effect for one that is being delivered.
        self.inner.outbox.dead_letters_forgotten().await;
        self.change(fence, ShardChange::EffectRetry(id)).await?;
        let row = OutboxRow { tries: 0, due_ms: 0, is_dead_letter: false, ..row };
        outbox::revive(&self.inner.outbox, row, fence);
        Ok(())
    }

    /// Deletes a dead letter. Returns once that is stored; errors as of
    /// [`retry_effect`](Self::retry_effect).
    pub async fn drop_effect(&self, id: EffectId) -> Result<(), CallError> {
        let (row, fence) = self.dead_letter(id).await?;
        self.change(fence, ShardChange::EffectDone(vec![id])).await?;
        tracing::warn!(
            target: OPERATOR, source = %row.source, effect = %id, service = row.call.service, method = row.call.method,
            request_id = row.call.request_id, "an operator dropped an effect"
        );
        Ok(())
    }

    async fn dead_letter(&self, id: EffectId) -> Result<(OutboxRow, Fence), CallError> {
        let row = self.effect(id).await?.filter(|row| row.is_dead_letter);
        let Some(row) = row else {
            return Err(Status::not_found(format!("there is no dead letter {id}")).into());
        };
        let shard = row.shard;
        let owned_shards = self.journal().owned_shards();
        let epoch = owned_shards.epoch(shard).ok_or(CallError::NotHere)?;
        Ok((row, Fence { shard, epoch }))
    }

    async fn change(&self, fence: Fence, change: ShardChange) -> Result<(), CallError> {
        let written = self.journal().shard_write(ShardWrite { fence, change }).wait().await;
        written.map_err(unconfirmed)
    }

    pub(super) fn journal(&self) -> &stead_journal::Journal {
        &self.inner.commands.runner.journal
    }
}

fn unconfirmed(error: AppendError) -> CallError {
    match error {
        AppendError::Fenced => CallError::NotHere,
        error => {
            let reason = format!("the store did not confirm the change: {error}; try again");
            Status::unavailable(reason).into()
        }
    }
}

pub(super) fn unreadable(error: StoreError) -> Status {
    Status::unavailable(format!("the store cannot be read: {error}"))
}
