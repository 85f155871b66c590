//! The host acts in an entity's place, between two of its turns.

use std::sync::Arc;

use parking_lot::Mutex;

use crate::entity::actor::LentGuard;
use crate::entity::connections::dispatch::ConnectionDispatch;
use crate::entity::entities::Entities;
use crate::entity::runner::Runner;
use crate::entity::runner::ended_timers::EndedTimers;
use crate::entity::store_errors::{unconfirmed, unreadable};
use crate::limits;
use crate::request::CallError;
use stead_common::{Address, Fence, Seq, Status, clock};
use stead_journal::EntityWrite;

/// An entity that is not in memory, and runs no turn until this is dropped. Its earlier writes have ended.
pub(crate) struct HeldEntity {
    runner: Arc<Runner>,
    /// It is not `Sync`.
    guard: Mutex<LentGuard>,
    pub(crate) address: Address,
    pub(crate) fence: Fence,
}

impl Entities {
    /// Waits for the turn that runs, and takes the entity out of memory. Commands in its mailbox come afterwards.
    pub(crate) async fn hold(&self, address: &Address) -> Result<HeldEntity, CallError> {
        let runner = &self.inner.commands.runner;
        let fence = self.fence_of(address)?;
        let lent = async {
            loop {
                match self.inner.residents.actor_in(fence.shard, address).interrupt() {
                    Ok(guard) => return runner.lend(guard),
                    Err(lent) => match lent.await {
                        Ok(lent) => return lent,
                        Err(_) => tokio::time::sleep(limits::OPERATOR_TURN_LOOKS_EVERY).await,
                    },
                }
            }
        };
        let lent = tokio::time::timeout(limits::OPERATOR_TURN_WAIT_MAX, lent).await;
        let lent =
            lent.map_err(|_| Status::unavailable(format!("{address} is busy; try again")))?;
        self.held(lent, address, fence).await
    }

    /// None if the entity is in use.
    pub(crate) async fn try_hold(
        &self,
        address: &Address,
    ) -> Result<Option<HeldEntity>, CallError> {
        let fence = self.fence_of(address)?;
        self.passivate(address).await;
        let Some(guard) = self.inner.residents.actor_in(fence.shard, address).seize() else {
            return Ok(None);
        };
        let lent = self.inner.commands.runner.lend(guard);
        self.held(lent, address, fence).await.map(Some)
    }

    fn fence_of(&self, address: &Address) -> Result<Fence, CallError> {
        let owned_shards = &self.inner.commands.runner.owned_shards;
        let shard = owned_shards.shard_of(address);
        Ok(Fence { shard, epoch: owned_shards.epoch(shard).ok_or(CallError::NotHere)? })
    }

    async fn held(
        &self,
        lent: LentGuard,
        address: &Address,
        fence: Fence,
    ) -> Result<HeldEntity, CallError> {
        // An atomic command may have given up the shard meanwhile, and left the entity's write to the next epoch.
        if self.fence_of(address)? != fence {
            return Err(CallError::NotHere);
        }
        if let Some(actor) = self.inner.residents.find(address) {
            actor.note_held();
        }
        let (runner, last_write) = (self.inner.commands.runner.clone(), lent.last_write());
        if let Some(write) = last_write {
            write.ended().await;
        }
        Ok(HeldEntity { runner, guard: Mutex::new(lent), address: address.clone(), fence })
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
        // After a move, the listeners may not have arrived yet. A hub keeps the reason of the end for them.
        if write.dropped_closes > 0 && !self.runner.owned_shards.is_alone() {
            let loaded = Box::pin(self.runner.activator.hubs.load(&self.address, self.fence)).await;
            loaded.map_err(unreadable)?;
        }
        let head = write.head();
        self.runner.count_deletion(&write);
        let ended_timers = EndedTimers::of(&write);
        let stops = write.ends_timers;
        let dispatch = ConnectionDispatch::with_ending(None, &write);
        let commit = match write.workflow {
            Some(_) => self.runner.append_for_host(write),
            None => self.runner.journal.append(write),
        };
        self.guard.lock().note_write(&commit);
        if let Some(dispatch) = dispatch {
            self.runner.activator.hubs.dispatch(&self.address, self.fence, dispatch, &commit);
        }
        let stored = commit.wait().await;
        if stops {
            self.runner.journal.change_watchers().workflow_stopped(&self.address);
        }
        stored.map_err(unconfirmed)?;
        if let Some(timers) = ended_timers {
            timers.note(&self.runner.metrics);
        }
        Ok(head)
    }
}
