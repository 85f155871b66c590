//! The state that all parts of the store share: connections, lanes, and queues to background tasks.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::sync::{Mutex, MutexGuard, mpsc};

use crate::batched_read::BatchedRead;
use crate::error::StoreError;
use crate::owned_shards::OwnedShards;
use crate::postgres::activations::ActivationQuery;
use crate::postgres::batch::PgBatch;
use crate::postgres::database::Database;
use crate::postgres::fenced::FenceQuestion;
use crate::postgres::known_entities::KnownEntities;
use crate::postgres::known_heads::KnownHeads;
use crate::postgres::lane::Lane;
use crate::postgres::pool::{ConnectionPool, PgQuery};
use crate::postgres::sweep::Superfluous;
use stead_common::telemetry::Metrics;
use stead_common::{Address, Shard};

/// Cheap to clone.
#[derive(Clone)]
pub struct PgStore(pub(super) Arc<Inner>);

pub struct Inner {
    pub database: Database,
    pub owned_shards: OwnedShards,
    pub metrics: Metrics,
    pub lanes: Vec<Mutex<Lane>>,
    /// A node with a single lane sends a second batch through this connection.
    pub passing_lane: Option<Mutex<Lane>>,
    pub known_heads: KnownHeads,
    /// For activations and commands.
    pub readers: ConnectionPool,
    pub activations: BatchedRead<ActivationQuery>,
    pub known_entities: Arc<KnownEntities>,
    /// For lists, which must not keep an entity from being activated.
    pub listers: ConnectionPool,
    /// For consumers and views, which must not either.
    pub feeders: ConnectionPool,
    pub questions: mpsc::Sender<FenceQuestion>,
    pub superfluous: mpsc::Sender<Superfluous>,
    pub closed: AtomicBool,
}

impl Inner {
    /// A lane for a batch with this shard. The committer has no other batch with that shard under way.
    pub async fn free_lane(&self, shard: Shard) -> MutexGuard<'_, Lane> {
        let lane = self.lane(shard);
        if let Ok(free) = lane.try_lock() {
            return free;
        }
        self.passing_lane.as_ref().unwrap_or(lane).lock().await
    }

    /// The shard's lane and the passing lane. While both are held, no commit of the shard is under way.
    pub async fn exclusive_lane(
        &self,
        shard: Shard,
    ) -> (MutexGuard<'_, Lane>, Option<MutexGuard<'_, Lane>>) {
        let lane = self.lane(shard).lock().await;
        match &self.passing_lane {
            Some(passing) => (lane, Some(passing.lock().await)),
            None => (lane, None),
        }
    }

    fn lane(&self, shard: Shard) -> &Mutex<Lane> {
        &self.lanes[shard.0 as usize % self.lanes.len()]
    }

    /// A statement whose first three parameters are the shard, the journal name and the id of an entity.
    pub fn about(&self, address: &Address, statement: &'static str) -> PgQuery<'static> {
        sqlx::query(statement)
            .bind(self.owned_shards.shard_of(address).0 as i32)
            .bind(address.journal.as_str().as_bytes())
            .bind(address.id.as_str().as_bytes())
    }

    pub fn refuse_if_closed(&self) -> Result<(), StoreError> {
        match self.closed.load(Ordering::Acquire) {
            true => Err(StoreError::Poisoned { reason: "the store is closed".into() }),
            false => Ok(()),
        }
    }

    /// Queues the deletion of snapshots and events that a batch has replaced or forgotten.
    pub fn prune(&self, batch: &PgBatch<'_>) {
        let snapshots =
            batch.snapshots.iter().map(|address| Superfluous::Snapshots((*address).clone()));
        let forgotten = batch.changes.forgotten.iter().filter(|it| it.is_of_write);
        let events = forgotten.map(|it| Superfluous::Events(it.address.clone()));
        let applied = (batch.applied > 0).then_some(Superfluous::Applied(batch.applied));
        for superfluous in snapshots.chain(events).chain(applied) {
            // If the queue is full, the entity's next snapshot or forgotten event causes the
            // deletion.
            let _ = self.superfluous.try_send(superfluous);
        }
    }
}
