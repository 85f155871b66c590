//! Operators delete entities, and erasures drop what a node has of one in memory.

use std::sync::Arc;
use std::time::Duration;

use crate::entity::endings::Endings;
use crate::entity::entities::Entities;
use crate::entity::hold::HeldEntity;
use crate::entity::life;
use crate::entity::runner::ended_timers::EndedTimers;
use crate::entity::store_errors::unreadable;
use crate::request::CallError;
use stead_common::log::OPERATOR;
use stead_common::{Address, Fence, JournalName, Seq, Status};
use stead_journal::{EffectId, EntityWrite, Journal, StoreError, StoredEvent};
use stead_registry::kind::ending::{self, Reason};
use stead_registry::kind::lives::Lives;
use stead_registry::kind::workflow;
use stead_registry::output::OutputEntry;
use stead_registry::{Kind, Live};

impl Entities {
    pub fn endings(&self) -> &Arc<Endings> {
        &self.inner.commands.runner.endings
    }

    /// Deletes an entity without its code. Returns the number of its tombstone, and when its data is due to be purged.
    /// The number is 0 if it had only timers or connections.
    pub async fn delete(&self, address: &Address) -> Result<(Seq, u64), CallError> {
        let journal = self.journal();
        let held = self.hold(address).await?;
        let newest = journal.newest_events(std::slice::from_ref(address)).await;
        let newest = newest.map_err(unreadable)?.pop().flatten();
        if newest.as_ref().is_none_or(|it| ending::reason(&it.event).is_some())
            && self.inner.commands.runner.registry.live().of_entity(address).is_some()
            && has_timers_or_connections(journal, address).await.map_err(unreadable)?
        {
            let mut write = held.next_write().await?;
            ending::complete_deletion(&mut write, Duration::ZERO);
            EndedTimers::read(journal, &mut write).await?;
            let at_ms = write.at_ms;
            held.store(write).await?;
            tracing::warn!(target: OPERATOR, %address, "an operator deleted an entity that had only timers or connections");
            return Ok((Seq::ZERO, at_ms));
        }
        let newest = match newest {
            None => return Err(Status::not_found(format!("there is no entity {address}")).into()),
            Some(newest) if ending::reason(&newest.event).is_some() => {
                return Err(Status::not_found(format!("{address} is deleted already")).into());
            }
            Some(newest) => newest,
        };
        let live = self.inner.commands.runner.registry.live();
        let kind = live.of_entity(address).map(|service| service.kind);
        let refused = |why: &str| Status::failed_precondition(format!("{address} {why}")).into();
        if kind == Some(Kind::Replicated) || newest.event.type_name.starts_with("stead.replicated.")
        {
            return Err(refused(
                "is replicated, so its deletion cannot be undone; have its own code delete it, or use `stead entity erase`",
            ));
        }
        if kind == Some(Kind::Workflow) || workflow::is_of_workflow(&newest.event) {
            if !has_ended(journal, address, &newest).await.map_err(unreadable)? {
                return Err(refused(
                    "is a workflow that has not ended; `stead entity cancel` or `terminate` ends it",
                ));
            }
            if !journal.outbox_of(address, 1).await.map_err(unreadable)?.is_empty() {
                return Err(refused(
                    "still has calls that are on their way or dead letters; `stead entity get` shows them",
                ));
            }
        }
        let mut write = self.deletion(&held, newest.seq, Reason::Deleted);
        let purge_ms = write.tasks.iter().filter_map(|task| task.due_ms).max().unwrap_or_default();
        let tasks = journal.tasks_of(address).await.map_err(unreadable)?;
        write.tasks.extend(Lives::of(&tasks).missing_mark);
        EndedTimers::read(journal, &mut write).await?;
        let seq = held.store(write).await?;
        tracing::warn!(target: OPERATOR, %address, event = %seq, "an operator deleted an entity");
        Ok((seq, purge_ms))
    }

    /// The write that deletes an entity whose newest event has this number.
    pub(crate) fn deletion(&self, held: &HeldEntity, newest: Seq, reason: Reason) -> EntityWrite {
        let mut write = held.write_after(newest);
        write.events.push(ending::tombstone(reason));
        self.complete(&mut write);
        write
    }

    /// Adds the tasks that a write of the host brings: it deletes its entity, or lets it begin.
    pub(super) fn complete(&self, write: &mut EntityWrite) {
        let live = self.inner.commands.runner.registry.live();
        let lifetime = live.of_entity(&write.address).map(|service| &service.lifetime);
        match write.events.last().and_then(ending::reason) {
            Some(_) => {
                ending::complete_deletion(
                    write,
                    life::purge_after(lifetime, self.endings().purge_after),
                );
            }
            None => {
                let at_ms = write.at_ms;
                write
                    .tasks
                    .extend(lifetime.into_iter().flat_map(|it| ending::first_tasks(it, at_ms)));
            }
        }
    }

    /// Keeps effects that the store no longer has from being delivered.
    pub(crate) fn cancel_effects(&self, fence: Fence, ids: &[EffectId]) {
        self.inner.outbox.cancel(fence, ids);
    }

    /// The erased entities that stored work has filled again on this node.
    pub fn refilled(&self) -> Vec<Address> {
        self.endings().log.ids.refilled()
    }

    /// The entities of which this node keeps printed output, a crash report, or a note that they were filled again.
    pub(crate) fn remembered_entities(&self) -> Vec<Address> {
        let registry = &self.inner.commands.runner.registry;
        let (live, mut addresses) = (registry.live(), self.crashed());
        addresses.extend(self.refilled());
        let printed = registry.output().entities().into_iter();
        addresses.extend(printed.filter_map(|(service, id)| {
            Some(Address::new(journal_of(&live, &service)?.clone(), &*id))
        }));
        addresses
    }

    /// Drops what this node has in memory of an erased entity from before `until_ms`. Returns the number of entries of
    /// printed output and of crash reports.
    pub fn forget_erased(&self, address: &Address, until_ms: u64) -> u64 {
        let runner = &self.inner.commands.runner;
        self.inner.commands.remembered.forget(address);
        self.inner.live_answer_ids.forget(address);
        self.endings().log.ids.forget_refill(address, until_ms);
        let live = runner.registry.live();
        // A service that is no longer live may have had this journal.
        let is_its = |entry: &OutputEntry| {
            *entry.entity_id == *address.id.as_str()
                && entry.at_ms <= until_ms
                && journal_of(&live, &entry.service).is_none_or(|it| *it == address.journal)
        };
        runner.registry.output().forget(is_its)
            + u64::from(runner.crashes.forget(address, until_ms))
    }
}

async fn has_timers_or_connections(
    journal: &Journal,
    address: &Address,
) -> Result<bool, StoreError> {
    Ok(!journal.timers_of(address, 1).await?.is_empty()
        || !journal.connections_of(address, "", 1).await?.is_empty())
}

/// The journal whose entities a service runs, or whose events it is a view of.
fn journal_of<'a>(live: &'a Live, service: &str) -> Option<&'a JournalName> {
    let service = live.services.get(service)?;
    Some(service.view().map_or(&service.journal, |view| &view.journal))
}

/// Whether the workflow with this newest event, whose data may be missing, has ended.
pub(crate) async fn has_ended(
    journal: &Journal,
    address: &Address,
    newest: &StoredEvent,
) -> Result<bool, StoreError> {
    match stead_registry::history::is_of_host(&newest.event) {
        true => Ok(workflow::end_at(journal, address, newest.seq).await?.is_some()),
        false => Ok(workflow::is_end(&newest.event)),
    }
}
