//! Operators act on workflows, retry or drop effects, and run or pause schedules.

mod workflows;

use crate::entity::entities::Entities;
use crate::entity::store_errors::{unconfirmed, unreadable};
use crate::outbox;
use crate::request::CallError;
use crate::schedules::{ScheduleOrder, ScheduleStatus, ScheduleStep, schedule_address};
use stead_common::account::{DropReason, DroppedWork, OwedWork, note_dropped};
use stead_common::log::OPERATOR;
use stead_common::{Address, Fence, Status};
use stead_journal::{EffectId, OutboxRow, ShardChange, ShardWrite, TimerRow};
use stead_registry::descriptor::{WorkflowRole, workflow_role};
use stead_registry::kind::workflow::{StepFate, step_fate};
use stead_registry::{SUBSCRIPTIONS_JOURNAL, Schedule};

pub use workflows::WorkflowEnd;

impl Entities {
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

    /// Of a schedule of the live revision, on any node.
    pub async fn schedule_status(
        &self,
        name: &str,
        schedule: &Schedule,
    ) -> Result<ScheduleStatus, Status> {
        self.inner.schedules.status(name, schedule).await
    }

    /// Returns once the order is stored. [`CallError::NotHere`] if another node holds the schedule's shard.
    pub async fn order_schedule(&self, name: &str, order: ScheduleOrder) -> Result<(), CallError> {
        self.inner.schedules.take(&schedule_address(name), ScheduleStep::Ordered(order)).await?;
        tracing::info!(target: OPERATOR, schedule = name, ?order, "an operator gave a schedule an order");
        Ok(())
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
    /// [`retry_effect`](Self::retry_effect). FAILED_PRECONDITION if a workflow waits for it.
    pub async fn drop_effect(&self, id: EffectId) -> Result<(), CallError> {
        let (row, fence) = self.dead_letter(id).await?;
        self.check_unawaited(&row).await?;
        let work = self.owed_work(&row).await?;
        self.change(fence, ShardChange::EffectDone(vec![id])).await?;
        if let Some(work) = work {
            let dropped = DroppedWork {
                work,
                reason: DropReason::Operator,
                count: 1,
                owner: row.source.journal.as_str(),
            };
            note_dropped(self.journal().metrics(), dropped);
        }
        tracing::warn!(
            target: OPERATOR, source = %row.source, effect = %id, service = row.call.service, method = row.call.method,
            request_id = row.call.request_id, "an operator dropped an effect"
        );
        Ok(())
    }

    /// Without the result of its step, a workflow would wait for ever.
    async fn check_unawaited(&self, row: &OutboxRow) -> Result<(), Status> {
        let OutboxRow { id, source, call, .. } = row;
        let journal = self.journal();
        if call.result_to.is_none() || journal.workflow(source).await.map_err(unreadable)?.is_none()
        {
            return Ok(());
        }
        match step_fate(journal, source, call).await.map_err(unreadable)? {
            StepFate::Abandoned | StepFate::Void => Ok(()),
            StepFate::Awaited | StepFate::Withdrawn => Err(Status::failed_precondition(format!(
                "the dead letter {id} is a step of the workflow {source}, which would wait for ever without it; fix \
                 the cause and run `stead workflows retry {source}`, or end the workflow with `stead workflows \
                 cancel` or `stead workflows terminate`"
            ))),
        }
    }

    /// None for a step that its workflow has given up, and so has counted.
    async fn owed_work(&self, row: &OutboxRow) -> Result<Option<OwedWork>, Status> {
        if row.source.journal.as_str() == SUBSCRIPTIONS_JOURNAL {
            return Ok(Some(OwedWork::Message));
        }
        if row.call.result_to.is_some() {
            let fate =
                step_fate(self.journal(), &row.source, &row.call).await.map_err(unreadable)?;
            return Ok((fate != StepFate::Void).then_some(OwedWork::Step));
        }
        let live = self.inner.commands.runner.registry.live();
        let target = live.method(&row.call.service, &row.call.method);
        let is_signal = target
            .is_some_and(|(_, method)| workflow_role(&method.descriptor) == WorkflowRole::Signal);
        Ok(Some(if is_signal { OwedWork::Signal } else { OwedWork::Effect }))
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

    pub(crate) fn journal(&self) -> &stead_journal::Journal {
        &self.inner.commands.runner.journal
    }
}
