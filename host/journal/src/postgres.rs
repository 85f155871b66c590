//! The store of a cluster: PostgreSQL, or a database that speaks its language.
//!
//! One statement stores a batch. It checks the epochs of the shards and the numbers of the
//! entities, gives out offsets and stores the rows: all of it or nothing. If the answer to a
//! statement is lost, the store first steps the epochs of the batch's shards, so that the statement
//! cannot be carried out later, and then looks up what was stored.

mod activations;
mod append;
mod atomic;
mod batch;
mod bloat;
mod catalogue;
mod claim;
mod database;
mod detach;
mod entities;
mod expired_receipts;
mod fault;
mod feed;
mod fenced;
mod home;
mod inner;
mod journal_pages;
mod known_entities;
mod known_heads;
mod lane;
mod levels;
mod loss;
mod older_members;
mod open;
mod outbox;
mod pool;
mod query;
mod receipt_periods;
mod reconcile;
mod retention;
mod secrets;
mod side_tables;
mod slot;
mod statement;
mod store_clock;
mod sweep;
mod timers;
mod usage;
mod views;
mod workflows;

#[cfg(test)]
pub mod tests;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use async_trait::async_trait;
use futures_util::future::BoxFuture;
use sqlx::PgConnection;
use tokio::sync::{Mutex, mpsc};
use tokio::time::timeout;

use crate::error::{OpenError, StoreError};
use crate::level::NodeLevel;
use crate::limits::{
    STORE_CLOSE_MAX, STORE_COMMIT_CHECKED_WITHIN, STORE_FEED_READERS, STORE_FENCES_AT_ONCE_MAX,
    STORE_LIST_READERS, STORE_PRUNE_QUEUE_MAX, STORE_READ_MAX, STORE_READERS,
};
use crate::owned_shards::OwnedShards;
use crate::postgres::activations::ActivationQuery;
use crate::postgres::inner::Inner;
use crate::postgres::known_entities::KnownEntities;
use crate::postgres::known_heads::KnownHeads;
use crate::postgres::lane::{Lane, lane_count};
use crate::store::{EntityWrite, Fence, ShardStore, ShardWrite, Snapshot, Store, StoreTables};
use stead_common::config::Secret;
use stead_common::telemetry::Metrics;
use stead_common::{Address, Shard};

pub use claim::Claim;
pub use database::Database;
pub use detach::{DETACHED, Detachment};
pub use fault::{is_demotion, reason};
pub use home::{ClusterHome, HomeRecord, LEASE_CONNECTION, RecordedNode};
pub use inner::PgStore;
pub use open::{ClusterRecord, admit, prepare, prepare_unused};
pub use pool::ConnectionPool;
pub use slot::ConnectionSlot;

impl PgStore {
    /// Opens the journal of a cluster that [`prepare`] has prepared. The store removes shards from
    /// `owned_shards` when it steps their epochs. Connects once, so that an unusable database shows
    /// at the start.
    pub fn open(
        url: &Secret,
        owned_shards: OwnedShards,
        metrics: Metrics,
    ) -> BoxFuture<'_, Result<Self, OpenError>> {
        Box::pin(async move {
            let database = Database::parse(url)?;
            let processors = std::thread::available_parallelism().map_or(1, usize::from);
            let mut first = Lane::new(&database);
            let count =
                lane_count(&mut first, processors).await.map_err(|error| database.failed(error))?;
            Ok(Self::with_lanes(database, first, count, owned_shards, metrics).await)
        })
    }

    async fn with_lanes(
        database: Database,
        first: Lane,
        count: usize,
        owned_shards: OwnedShards,
        metrics: Metrics,
    ) -> Self {
        let mut lanes = vec![first];
        lanes.resize_with(count, || Lane::new(&database));
        let mut passing_lane = (count == 1).then(|| Lane::new(&database));
        // Behind a pooler, reads could otherwise take the connections that commits need later.
        for lane in lanes[1..].iter_mut().chain(&mut passing_lane) {
            let taken = tokio::time::timeout(STORE_COMMIT_CHECKED_WITHIN, lane.take()).await;
            if let Ok(Ok(connection)) = taken {
                lane.put_back(connection);
            }
        }
        let (questions, asked) = mpsc::channel(STORE_FENCES_AT_ONCE_MAX);
        let (superfluous, pruned) = mpsc::channel(STORE_PRUNE_QUEUE_MAX);
        let readers = ConnectionPool::new(&database, STORE_READERS);
        let listers = ConnectionPool::new(&database, STORE_LIST_READERS);
        let feeders = ConnectionPool::new(&database, STORE_FEED_READERS);
        stead_common::spawn_supervised("fences", fenced::answer(readers.clone(), asked));
        stead_common::spawn_supervised(
            "housekeeping",
            sweep::keep(listers.clone(), owned_shards.clone(), pruned),
        );
        let inner = Arc::new(Inner {
            database,
            known_entities: KnownEntities::new(owned_shards.clone(), listers.clone()),
            owned_shards,
            metrics,
            lanes: lanes.into_iter().map(Mutex::new).collect(),
            passing_lane: passing_lane.map(Mutex::new),
            known_heads: KnownHeads::default(),
            activations: ActivationQuery::batched(readers.clone()),
            readers,
            listers,
            feeders,
            questions,
            superfluous,
            closed: AtomicBool::new(false),
        });
        stead_common::spawn_supervised("lost events", loss::watch(Arc::downgrade(&inner)));
        stead_common::spawn(bloat::watch(Arc::downgrade(&inner)));
        Self(inner)
    }

    /// A new connection to the same database.
    pub async fn connection(&self) -> Result<PgConnection, sqlx::Error> {
        self.0.database.connect().await
    }

    /// Database, host and port, without credentials.
    pub fn name(&self) -> &str {
        &self.0.database.name
    }
}

impl Inner {
    async fn close(&self) {
        if self.closed.swap(true, Ordering::AcqRel) {
            return;
        }
        let close = async {
            for lane in self.lanes.iter().chain(&self.passing_lane) {
                lane.lock().await.close().await;
            }
            self.readers.close().await;
            self.listers.close().await;
            self.feeders.close().await;
        };
        // Connections that are still open end with the process. Nothing is lost with them.
        if timeout(STORE_CLOSE_MAX, close).await.is_err() {
            tracing::debug!("connections to the database were not closed in time");
        }
    }
}

impl StoreTables for PgStore {}

#[async_trait]
impl Store for PgStore {
    fn lanes(&self) -> usize {
        self.0.lanes.len()
    }

    fn commits_per_lane(&self) -> usize {
        1 + usize::from(self.0.passing_lane.is_some())
    }

    async fn commit(
        &self,
        batch: &[EntityWrite],
        shard_writes: &[ShardWrite],
    ) -> Result<Vec<Fence>, StoreError> {
        self.0.commit(batch, shard_writes, false).await
    }

    async fn put_snapshot(&self, address: &Address, snapshot: &Snapshot) -> Result<(), StoreError> {
        fault::within(STORE_READ_MAX, sweep::put_snapshot(&self.0, address, snapshot)).await
    }

    async fn import(&self, batch: &[EntityWrite]) -> Result<Vec<Fence>, StoreError> {
        self.0.commit(batch, &[], true).await
    }

    async fn close(&self) {
        self.0.close().await;
    }
}

#[async_trait]
impl ShardStore for PgStore {
    fn shards(&self) -> u32 {
        self.0.owned_shards.shards()
    }

    async fn fenced(&self, fences: &[Fence]) -> Result<Vec<Shard>, StoreError> {
        fenced::ask(&self.0.questions, fences).await
    }

    async fn require_level(&self, level: NodeLevel) -> Result<Vec<String>, StoreError> {
        levels::require(&self.0.listers, level).await
    }
}
