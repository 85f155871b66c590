//! The host acts in an entity's place, between two of its turns.

use std::sync::Arc;

use parking_lot::Mutex;

use crate::entity::actor::TurnGuard;
use crate::entity::entities::Entities;
use crate::entity::runner::Runner;
use crate::request::CallError;
use stead_common::{Address, Fence, Seq, Status, clock, limits};
use stead_journal::{AppendError, EntityWrite, StoreError};

/// An entity that is not in memory, and runs no turn until this is dropped. Its earlier writes have ended.
pub(crate) struct HeldEntity {
    runner: Arc<Runner>,
    /// None only while it is dropped. An instance is not `Sync`, so its guard is not either.
    guard: Mutex<Option<TurnGuard>>,
    pub(crate) address: Address,
    pub(crate) fence: Fence,
}

impl Entities {
    /// Waits until no turn runs, and takes the entity out of memory.
    pub(crate) async fn hold(&self, address: &Address) -> Result<HeldEntity, CallError> {
        let until = clock::now() + limits::OPERATOR_TURN_WAIT_MAX;
        loop {
            if let Some(held) = self.try_hold(address).await? {
                return Ok(held);
            }
            if clock::now() >= until {
                return Err(Status::unavailable(format!("{address} is busy; try again")).into());
            }
            tokio::time::sleep(limits::OPERATOR_TURN_LOOKS_EVERY).await;
        }
    }

    /// None if a turn runs.
    pub(crate) async fn try_hold(
        &self,
        address: &Address,
    ) -> Result<Option<HeldEntity>, CallError> {
        let runner = self.inner.commands.runner.clone();
        let shard = runner.owned_shards.shard_of(address);
        let epoch = runner.owned_shards.epoch(shard).ok_or(CallError::NotHere)?;
        self.passivate(address).await;
        let Some(guard) = self.inner.residents.actor_in(shard, address).seize() else {
            return Ok(None);
        };
        let (last_write, fence) = (guard.last_write(), Fence { shard, epoch });
        let held =
            HeldEntity { runner, guard: Mutex::new(Some(guard)), address: address.clone(), fence };
        if let Some(write) = last_write {
            write.ended().await;
        }
        Ok(Some(held))
    }
}

impl HeldEntity {
    /// An empty write that follows the entity's newest event.
    pub(crate) async fn next_write(&self) -> Result<EntityWrite, Status> {
        let loaded = self.runner.journal.load(&self.address, None).await;
        Ok(self.write_after(loaded.map_err(unreadable)?.seq))
    }

    pub(crate) fn write_after(&self, seq: Seq) -> EntityWrite {
        EntityWrite::new(self.address.clone(), self.fence, seq, clock::unix_ms())
    }

    /// Returns the number of the write's last event, once it is durable. The next command loads the entity again.
    pub(crate) async fn store(&self, write: EntityWrite) -> Result<Seq, CallError> {
        let head = write.head();
        self.runner.count_deletion(&write);
        let commit = self.runner.journal.append(write);
        self.guard.lock().iter().for_each(|guard| guard.note_write(&commit));
        commit.wait().await.map(|()| head).map_err(unconfirmed)
    }
}

impl Drop for HeldEntity {
    fn drop(&mut self) {
        let Some(guard) = self.guard.get_mut().take() else { return };
        let actor = guard.actor.clone();
        self.runner.finish(guard);
        // A purge holds thousands in a second.
        self.runner.activator.residents.forget(&actor);
    }
}

pub(crate) fn unconfirmed(error: AppendError) -> CallError {
    match error {
        AppendError::Fenced => CallError::NotHere,
        error => {
            let reason = format!("the store did not confirm the change: {error}; try again");
            Status::unavailable(reason).into()
        }
    }
}

pub(crate) fn unreadable(error: StoreError) -> Status {
    match error {
        StoreError::Purged { .. } => Status::new(stead_common::Code::OutOfRange, error.to_string()),
        error => Status::unavailable(format!("the store cannot be read: {error}")),
    }
}
