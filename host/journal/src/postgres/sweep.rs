//! Deletes old snapshots, forgotten events and expired receipts. Commits do not wait for it, and
//! any node may delete the rows of any shard.

use std::collections::HashSet;

use sqlx::PgPool;
use tokio::sync::mpsc;
use tokio::time::interval;

use crate::owned_shards::OwnedShards;
use crate::postgres::inner::Inner;
use crate::store::Snapshot;
use stead_common::limits::{
    RECEIPT_SWEEP_EVERY, RECEIPT_SWEEP_ROWS, SNAPSHOTS_KEPT, STORE_PRUNE_AT_ONCE_MAX,
};
use stead_common::{Address, clock};

/// An entity with rows that may be deleted.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Superfluous {
    Snapshots(Address),
    Events(Address),
}

/// Deletes rows until the store is closed.
pub async fn keep(
    pool: PgPool,
    owned_shards: OwnedShards,
    mut pruned: mpsc::Receiver<Superfluous>,
) {
    let mut sweep = interval(RECEIPT_SWEEP_EVERY);
    let mut some = Vec::new();
    loop {
        tokio::select! {
            count = pruned.recv_many(&mut some, STORE_PRUNE_AT_ONCE_MAX) => {
                if count == 0 || pool.is_closed() {
                    return;
                }
                let (mut snapshots, mut events) = (HashSet::new(), HashSet::new());
                for superfluous in some.drain(..) {
                    match superfluous {
                        Superfluous::Snapshots(of) => snapshots.insert(of),
                        Superfluous::Events(of) => events.insert(of),
                    };
                }
                let done = prune(&pool, &owned_shards, (SNAPSHOTS, SNAPSHOTS_KEPT as i64 - 1), snapshots).await;
                tell(done, "old snapshots were not deleted");
                let done = prune(&pool, &owned_shards, (EVENTS, 0), events).await;
                tell(done, "forgotten events were not deleted");
            }
            _ = sweep.tick() => {
                if pool.is_closed() {
                    return;
                }
                tell(forget_receipts(&pool).await, "expired idempotency keys were not deleted");
            }
        }
    }
}

/// An error does no harm: the journal is only larger than necessary.
fn tell(done: Result<(), sqlx::Error>, what: &str) {
    if let Err(error) = done {
        tracing::warn!(%error, "{what}");
    }
}

/// Deletes all but the newest few snapshots.
const SNAPSHOTS: &str = "DELETE FROM snapshot s USING unnest($1::int[], $2::bytea[], $3::bytea[]) \
        AS e (shard_id, journal, id) \
     WHERE s.shard_id = e.shard_id AND s.journal = e.journal AND s.id = e.id AND s.seq < ( \
        SELECT k.seq FROM snapshot k \
        WHERE k.shard_id = e.shard_id AND k.journal = e.journal AND k.id = e.id \
        ORDER BY k.seq DESC LIMIT 1 OFFSET $4)";

/// The newest event always stays, because the number of the next one follows it.
const EVENTS: &str = "DELETE FROM journal j USING unnest($1::int[], $2::bytea[], $3::bytea[]) \
        AS e (shard_id, journal, id) JOIN forgotten f ON f.shard_id = e.shard_id \
        AND f.journal = e.journal AND f.id = e.id \
     WHERE j.shard_id = e.shard_id AND j.journal = e.journal AND j.id = e.id AND j.seq < f.before \
     AND j.seq < (SELECT k.seq FROM journal k \
        WHERE k.shard_id = e.shard_id AND k.journal = e.journal AND k.id = e.id \
        ORDER BY k.seq DESC LIMIT 1 OFFSET $4)";

async fn prune(
    pool: &PgPool,
    owned_shards: &OwnedShards,
    (delete, spared): (&'static str, i64),
    addresses: HashSet<Address>,
) -> Result<(), sqlx::Error> {
    if addresses.is_empty() {
        return Ok(());
    }
    let shards: Vec<i32> = addresses.iter().map(|a| owned_shards.shard_of(a).0 as i32).collect();
    let journals: Vec<&[u8]> = addresses.iter().map(|a| a.journal.as_str().as_bytes()).collect();
    let ids: Vec<&[u8]> = addresses.iter().map(|a| a.id.as_str().as_bytes()).collect();
    let delete = sqlx::query(delete).bind(&shards).bind(&journals).bind(&ids).bind(spared);
    delete.execute(pool).await.map(drop)
}

/// Stores one snapshot, on a connection that no commit needs.
pub async fn put_snapshot(
    inner: &Inner,
    address: &Address,
    Snapshot { seq, state }: &Snapshot,
) -> Result<(), sqlx::Error> {
    let insert = inner.about(
        address,
        "INSERT INTO snapshot (shard_id, journal, id, seq, type, data) VALUES ($1, $2, $3, $4, $5, $6) \
         ON CONFLICT (shard_id, journal, id, seq) \
            DO UPDATE SET type = excluded.type, data = excluded.data",
    );
    let insert = insert.bind(seq.0 as i64).bind(state.type_name.as_bytes()).bind(&state.data[..]);
    insert.execute(&inner.listers).await?;
    let of = HashSet::from([address.clone()]);
    prune(&inner.listers, &inner.owned_shards, (SNAPSHOTS, SNAPSHOTS_KEPT as i64 - 1), of).await
}

async fn forget_receipts(pool: &PgPool) -> Result<(), sqlx::Error> {
    loop {
        let deleted = sqlx::query(
            "DELETE FROM receipt WHERE (shard_id, journal, id, key) IN ( \
                SELECT shard_id, journal, id, key FROM receipt WHERE expires_at_ms <= $1 \
                LIMIT $2 FOR UPDATE SKIP LOCKED)",
        )
        .bind(clock::unix_ms() as i64)
        .bind(RECEIPT_SWEEP_ROWS)
        .execute(pool)
        .await?;
        if deleted.rows_affected() < RECEIPT_SWEEP_ROWS as u64 {
            return Ok(());
        }
    }
}
