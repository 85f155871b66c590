//! The background work for connections: finds those of a gained shard, notices absent listeners, and starts closes.

use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures_util::future::join_all;
use tokio::sync::Semaphore;

use crate::driver::{NextStep, ShardWork, StopStage, WorkError, WorkKind, WorkStep};
use crate::entity::connections::hub::{Hub, HubContext};
use crate::entity::connections::switchboard::Switchboard;
use crate::entity::entities::{Entities, WeakEntities};
use crate::limits;
use crate::request::CallError;
use stead_common::Shard;
use stead_common::clock::{self, Instant};
use stead_journal::ShardEvent;

pub(crate) struct HubUpkeep {
    entities: WeakEntities,
    context: Arc<HubContext>,
    /// Shards whose stored connections may have no hub yet.
    unread: HashSet<Shard>,
    next_sweep: Instant,
    /// Of the live modules at the last sweep.
    generation: u64,
    closing: Arc<Semaphore>,
}

impl HubUpkeep {
    pub(crate) fn new(entities: &Entities) -> Self {
        Self {
            entities: entities.downgrade(),
            context: entities.hubs().context.clone(),
            unread: HashSet::new(),
            next_sweep: clock::now(),
            generation: 0,
            closing: Arc::new(Semaphore::new(limits::HUBS_CLOSING_MAX)),
        }
    }

    async fn read_gained(&mut self, entities: &Entities) -> Result<(), WorkError> {
        let shards: Vec<_> = self.unread.iter().copied().collect();
        let addresses = entities.journal().connected_entities(&shards).await?;
        for some in addresses.chunks(limits::HUBS_CLOSING_MAX) {
            let loads: Vec<_> = some.iter().map(|address| entities.hub(address)).collect();
            for loaded in join_all(loads).await {
                if let Err(CallError::Status(status)) = loaded {
                    return Err(status.into());
                }
            }
        }
        self.unread.clear();
        Ok(())
    }

    /// Returns whether any hub is left.
    async fn sweep(&mut self, entities: &Entities) -> bool {
        let generation = entities.inner.commands.runner.registry.generation();
        let was_deployed = std::mem::replace(&mut self.generation, generation) != generation;
        let mut has_hubs = false;
        for shard in 0..self.context.owned_shards.shards() {
            for hub in entities.hubs().sweep(Shard(shard)) {
                has_hubs = true;
                if was_deployed {
                    hub.with_board(Switchboard::hasten_closes);
                }
                self.start_closes(entities, hub);
                tokio::task::consume_budget().await;
            }
        }
        has_hubs
    }

    /// Runs one batch. The entity then queues again, so a large one holds up no other.
    fn start_closes(&self, entities: &Entities, hub: Arc<Hub>) {
        if hub.is_closing.load(Ordering::SeqCst) || !entities.inner.commands.serves(hub.fence) {
            return;
        }
        let due = hub.with_board(|board| board.due_closes(clock::now()));
        if due.is_empty() {
            return;
        }
        hub.is_closing.store(true, Ordering::SeqCst);
        let entities = self.entities.clone();
        let closing = self.closing.clone();
        stead_common::spawn_supervised("connections", async move {
            let _permit = closing.acquire().await;
            if let Some(entities) = entities.upgrade()
                && entities.inner.commands.serves(hub.fence)
            {
                entities.run_closes(&hub, due).await;
            }
            hub.is_closing.store(false, Ordering::SeqCst);
            hub.with_board(|board| board.has_new_closes = true);
        });
    }
}

impl ShardWork for HubUpkeep {
    const KIND: WorkKind = WorkKind::Timers;
    const STOPS: StopStage = StopStage::WithCommands;
    const FAILURE: &'static str = "cannot read which entities have connections; trying again";
    // Clients connect and leave during a pause too.
    const RUNS_IN_PAUSE: bool = true;

    async fn step(&mut self, step: &WorkStep) -> Result<NextStep, WorkError> {
        let Some(entities) = self.entities.upgrade() else { return Ok(NextStep::WhenWoken) };
        for change in &step.changes {
            match change {
                ShardEvent::Gained(fence) => self.unread.insert(fence.shard),
                ShardEvent::Lost(fence) => self.unread.remove(&fence.shard),
            };
        }
        let closing = std::mem::take(&mut *self.context.closing.lock());
        for address in closing {
            if let Some(hub) = entities.hubs().find(&address) {
                self.start_closes(&entities, hub);
            }
        }
        let mut has_hubs = true;
        if clock::now() >= self.next_sweep {
            has_hubs = self.sweep(&entities).await;
            self.next_sweep = clock::now() + limits::HUBS_SWEPT_EVERY;
        }
        if !self.unread.is_empty() && !step.is_paused {
            self.read_gained(&entities).await?;
        }
        if !has_hubs {
            return Ok(NextStep::WhenWoken);
        }
        Ok(NextStep::After(self.next_sweep.saturating_duration_since(clock::now())))
    }

    async fn woken(&mut self) {
        self.context.upkeep_wanted.notified().await;
    }
}
