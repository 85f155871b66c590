//! The entities that a shard has, so that a new one is activated without a trip to the database.
//!
//! During an epoch only the owner's commits add entities to a shard. So it reads their addresses once, and adds those that
//! it writes. What it knows only rules entities out: the database answers for every other one.
//!
//! A shard is read when look-ups have found nothing, and only as far as those would have paid for. So a store without
//! new entities never reads one, and a filter that removed entities have filled up is replaced.
//!
//! Ids are spread evenly. So once one shard was small enough, the node reads its other shards as far, without waiting for
//! their own look-ups.

use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Semaphore;

use crate::error::StoreError;
use crate::limits::{
    KNOWN_ENTITIES_BYTES_MAX, KNOWN_ENTITIES_PER_SHARD_BYTES_MAX, KNOWN_ENTITIES_READ_AFTER,
    KNOWN_ENTITIES_READ_PER_LOOKUP, KNOWN_ENTITIES_READ_ROWS_MAX,
};
use crate::owned_shards::OwnedShards;
use crate::postgres::pool::ConnectionPool;
use crate::postgres::query::{get, has_lost_writes, rows};
use stead_common::{Address, Epoch, Fence, Shard};

/// The entities of the shard in a table, with one look-up for each, however many rows it has. The first row is empty.
macro_rules! entities_in {
    ($table:literal) => {
        concat!(
            "in_",
            $table,
            " (journal, id) AS (SELECT ''::bytea, ''::bytea UNION ALL SELECT n.* FROM in_",
            $table,
            " p, LATERAL (SELECT t.journal, t.id FROM ",
            $table,
            " t WHERE t.shard_id = $1 AND (t.journal, t.id) > (p.journal, p.id) \
             ORDER BY t.journal, t.id LIMIT 1) n)"
        )
    };
}

/// Covers the tables that an activation reads; an entity in `period_receipt` has events too.
/// NULL stands for writes that the database has lost.
const STATEMENT: &str = concat!(
    "WITH RECURSIVE ",
    entities_in!("journal"),
    ", ",
    entities_in!("receipt"),
    ", ",
    entities_in!("snapshot"),
    " SELECT NULL::bytea, NULL::bytea \
     FROM (SELECT $1::int AS shard_id, $2::bigint AS epoch, $3::bigint AS stored_end) e WHERE ",
    has_lost_writes!(),
    " UNION ALL SELECT * FROM in_journal WHERE journal <> '' \
     UNION ALL SELECT * FROM in_receipt WHERE journal <> '' \
     UNION ALL SELECT * FROM in_snapshot WHERE journal <> '' LIMIT $4"
);

pub struct KnownEntities {
    owned_shards: OwnedShards,
    pool: ConnectionPool,
    hasher: RandomState,
    /// By number of the shard.
    shards: Vec<Mutex<ShardEntities>>,
    /// By number of the shard: its new entities whose commits have not ended.
    arriving: Vec<AtomicUsize>,
    /// One shard is read at a time.
    reading: Arc<Semaphore>,
}

#[derive(Default)]
struct ShardEntities {
    epoch: Epoch,
    all: Option<AddressFilter>,
    /// While the shard is read: the entities of the commits that the statement may not see.
    written: Option<AddressFilter>,
    /// Look-ups that have found nothing since the shard was last read in full.
    in_vain: usize,
    /// That number at the last attempt to read it.
    tried_at: usize,
}

/// While it lives, no read of the shard begins: that one might neither see the entity's commit nor be told of it.
#[must_use]
pub struct ArrivingEntity<'a>(&'a AtomicUsize);

impl Drop for ArrivingEntity<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, SeqCst);
    }
}

/// A Bloom filter. The bits of an address are in one word.
struct AddressFilter(Box<[u64]>);

impl AddressFilter {
    fn new(bytes: usize) -> Self {
        Self(vec![0; bytes / size_of::<u64>()].into())
    }

    fn word_and_bits(&self, hash: u64) -> (usize, u64) {
        let bit = |shift: u32| 1 << ((hash >> shift) % 64);
        ((hash >> 32) as usize % self.0.len(), bit(0) | bit(6) | bit(12))
    }

    fn add(&mut self, hash: u64) {
        let (word, bits) = self.word_and_bits(hash);
        self.0[word] |= bits;
    }

    fn lacks(&self, hash: u64) -> bool {
        let (word, bits) = self.word_and_bits(hash);
        self.0[word] & bits != bits
    }
}

impl KnownEntities {
    pub fn new(owned_shards: OwnedShards, pool: ConnectionPool) -> Arc<Self> {
        Arc::new(Self {
            shards: (0..owned_shards.shards()).map(|_| Mutex::default()).collect(),
            arriving: (0..owned_shards.shards()).map(|_| AtomicUsize::new(0)).collect(),
            owned_shards,
            pool,
            hasher: RandomState::new(),
            reading: Arc::new(Semaphore::new(1)),
        })
    }

    /// Whether it is certain that the entity has no event, snapshot or receipt.
    pub fn lacks(&self, shard: Shard, address: &Address) -> bool {
        let hash = self.hash_of(address);
        let known = self.shards[shard.0 as usize].lock();
        // The lease first: one that was granted anew says nothing about an earlier epoch.
        // A closing shard may have its next owner already.
        known.all.as_ref().is_some_and(|all| all.lacks(hash))
            && self.owned_shards.lease_holds()
            && self.owned_shards.served(shard) == Some(known.epoch)
    }

    /// Notes an entity that may get its first rows. Call it before the commit is sent, because others can see the rows
    /// before its response comes. Keep the result until the commit has ended.
    pub fn add(&self, shard: Shard, address: &Address) -> Option<ArrivingEntity<'_>> {
        let (hash, at) = (self.hash_of(address), shard.0 as usize);
        let known = &mut *self.shards.get(at)?.lock();
        known.all.iter_mut().chain(&mut known.written).for_each(|filter| filter.add(hash));
        self.arriving[at].fetch_add(1, SeqCst);
        Some(ArrivingEntity(&self.arriving[at]))
    }

    /// Counts a look-up that has found nothing, and now and then has the shard read in the background.
    pub fn looked_in_vain(self: &Arc<Self>, shard: Shard) {
        let Some(mut known) = self.of_present_epoch(shard) else { return };
        known.in_vain += 1;
        if known.in_vain < KNOWN_ENTITIES_READ_AFTER * known.tried_at.max(1)
            || self.arriving[shard.0 as usize].load(SeqCst) > 0
        {
            return;
        }
        let Ok(turn) = self.reading.clone().try_acquire_owned() else { return };
        let lookups = known.in_vain;
        let fence = self.begin_read(shard, &mut known, lookups);
        let this = self.clone();
        stead_common::spawn(async move {
            if this.learn(fence, lookups).await {
                for other in 0..this.owned_shards.shards() {
                    if let Some(fence) = this.begin_first_read(Shard(other), lookups) {
                        this.learn(fence, lookups).await;
                    }
                }
            }
            drop(turn);
        });
    }

    fn of_present_epoch(&self, shard: Shard) -> Option<MutexGuard<'_, ShardEntities>> {
        let epoch = self.owned_shards.epoch(shard)?;
        let mut known = self.shards[shard.0 as usize].lock();
        if known.epoch != epoch {
            *known = ShardEntities { epoch, ..ShardEntities::default() };
        }
        Some(known)
    }

    /// Begins to read a shard that has no filter, unless a read of about this length has failed.
    fn begin_first_read(&self, shard: Shard, lookups: usize) -> Option<Fence> {
        let mut known = self.of_present_epoch(shard)?;
        let is_due = known.all.is_none() && lookups >= KNOWN_ENTITIES_READ_AFTER * known.tried_at;
        let is_quiet = self.arriving[shard.0 as usize].load(SeqCst) == 0;
        (is_due && is_quiet).then(|| self.begin_read(shard, &mut known, lookups))
    }

    fn begin_read(&self, shard: Shard, known: &mut ShardEntities, lookups: usize) -> Fence {
        known.tried_at = lookups;
        let bytes = KNOWN_ENTITIES_BYTES_MAX / self.shards.len();
        known.written = Some(AddressFilter::new(bytes.min(KNOWN_ENTITIES_PER_SHARD_BYTES_MAX)));
        Fence { shard, epoch: known.epoch }
    }

    /// Reads as far as so many look-ups have paid for, and returns whether the shard has got a filter.
    async fn learn(&self, fence: Fence, lookups: usize) -> bool {
        let rows_max = (lookups * KNOWN_ENTITIES_READ_PER_LOOKUP).min(KNOWN_ENTITIES_READ_ROWS_MAX);
        let stored = self.read(fence, rows_max).await.unwrap_or_else(|error| {
            tracing::debug!(%error, shard = %fence.shard, "cannot read the entities of a shard");
            None
        });
        let mut known = self.shards[fence.shard.0 as usize].lock();
        // Another epoch has dropped `written`.
        if let (Some(mut all), Some(stored)) = (known.written.take(), stored) {
            stored.into_iter().for_each(|hash| all.add(hash));
            *known = ShardEntities { epoch: fence.epoch, all: Some(all), ..Default::default() };
            return true;
        }
        false
    }

    /// The hashes of a shard's entities, unless some may be missing.
    pub async fn read(
        &self,
        fence: Fence,
        rows_max: usize,
    ) -> Result<Option<Vec<u64>>, StoreError> {
        let query = sqlx::query(STATEMENT)
            .bind(fence.shard.0 as i32)
            .bind(fence.epoch.0 as i64)
            .bind(self.owned_shards.stored_end(fence.shard))
            .bind(rows_max as i64 + 1);
        let rows = rows(&self.pool, query).await?;
        if rows.len() > rows_max {
            return Ok(None);
        }
        let hashes = rows.iter().map(|row| {
            let (journal, id): (Option<&[u8]>, Option<&[u8]>) = (get(row, 0)?, get(row, 1)?);
            Ok(journal.zip(id).map(|(journal, id)| self.hash(journal, id)))
        });
        hashes.collect()
    }

    fn hash_of(&self, address: &Address) -> u64 {
        self.hash(address.journal.as_str().as_bytes(), address.id.as_str().as_bytes())
    }

    fn hash(&self, journal: &[u8], id: &[u8]) -> u64 {
        self.hasher.hash_one((journal, id))
    }

    /// Returns when no shard is being read.
    #[cfg(test)]
    pub async fn settled(&self) {
        drop(self.reading.acquire().await);
    }
}
