//! The statement with which activations read the heads, snapshots, newest events and receipt keys of their entities.

use std::sync::Arc;

use async_trait::async_trait;
use sqlx::postgres::PgRow;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use crate::batched_read::{BatchedRead, ListQuery};
use crate::error::{StoreError, damaged};
use crate::limits::{
    ACTIVATION_BYTES_MAX, ACTIVATION_KEYS_MAX, STORE_ACTIVATION_STATEMENTS,
    STORE_ACTIVATIONS_AT_ONCE_MAX, STORE_ACTIVATIONS_COLLECTED_MAX,
};
use crate::postgres::pool::ConnectionPool;
use crate::postgres::query::{get, has_lost_writes, message, rows};
use crate::postgres::receipt_periods::entity_hash;
use crate::store::{ActivationRows, LoadedEntity, Snapshot, StoredEvent};
use stead_common::{Address, Epoch, Message, Seq, Shard};

/// One row for each entity. The events begin with the newest, and end with that of the snapshot at the latest.
/// The last column says whether the database has lost something of the shard.
const STATEMENT: &str = concat!(
    "\
SELECT e.place, s.seq, s.type, CASE WHEN octet_length(s.data) <= $5 THEN s.data END, j.*, \
    ARRAY((SELECT r.key FROM receipt r WHERE r.shard_id = e.shard_id AND r.journal = e.journal AND r.id = e.id \
        ORDER BY r.key LIMIT $6) \
        UNION ALL SELECT r.key FROM period_receipt r WHERE j.seqs IS NOT NULL AND r.shard_id = e.shard_id \
            AND r.entity_hash = e.entity_hash AND r.journal = e.journal AND r.id = e.id LIMIT $6), ",
    has_lost_writes!(),
    " \
FROM unnest($1::int[], $2::bytea[], $3::bytea[], $4::bigint[], $7::bigint[], $8::bigint[], $9::int[]) \
    WITH ORDINALITY AS e (shard_id, journal, id, events, epoch, stored_end, entity_hash, place) \
LEFT JOIN LATERAL (SELECT n.seq, n.type, n.data FROM snapshot n \
    WHERE n.shard_id = e.shard_id AND n.journal = e.journal AND n.id = e.id ORDER BY n.seq DESC LIMIT 1) s ON TRUE, \
LATERAL (SELECT array_agg(k.seq) AS seqs, array_agg(k.at_ms) AS times, array_agg(k.type) AS types, \
    array_agg(CASE WHEN octet_length(k.data) * e.events <= $5 THEN k.data END) AS data \
    FROM (SELECT m.seq, m.at_ms, m.type, m.data FROM journal m \
        WHERE m.shard_id = e.shard_id AND m.journal = e.journal AND m.id = e.id AND m.seq >= coalesce(s.seq, 0) \
        ORDER BY m.seq DESC LIMIT e.events) k) j"
);

pub struct ActivationQuery {
    readers: ConnectionPool,
    running: Arc<Semaphore>,
}

pub struct ActivatedEntity {
    pub shard: Shard,
    /// What this process has seen stored of the shard.
    pub epoch: Epoch,
    pub stored_end: i64,
    pub address: Address,
    /// At least 1.
    pub events: usize,
}

impl ActivationQuery {
    pub fn batched(readers: ConnectionPool) -> BatchedRead<Self> {
        let running = Arc::new(Semaphore::new(STORE_ACTIVATION_STATEMENTS));
        BatchedRead::new(Self { readers, running }, STORE_ACTIVATIONS_AT_ONCE_MAX)
    }
}

#[async_trait]
impl ListQuery for ActivationQuery {
    type Key = ActivatedEntity;
    /// None if the entity has to be read by itself.
    type Found = Option<ActivationRows>;
    type Permit = Option<OwnedSemaphorePermit>;

    async fn permit(&self) -> Self::Permit {
        let permit = self.running.clone().acquire_owned();
        timeout(STORE_ACTIVATIONS_COLLECTED_MAX, permit).await.ok()?.ok()
    }

    async fn run(
        &self,
        _permit: Self::Permit,
        keys: &[ActivatedEntity],
    ) -> Vec<Result<Self::Found, StoreError>> {
        let query = sqlx::query(STATEMENT)
            .bind(keys.iter().map(|it| it.shard.0 as i32).collect::<Vec<_>>())
            .bind(keys.iter().map(|it| it.address.journal.as_str().as_bytes()).collect::<Vec<_>>())
            .bind(keys.iter().map(|it| it.address.id.as_str().as_bytes()).collect::<Vec<_>>())
            .bind(keys.iter().map(|it| it.events as i64).collect::<Vec<_>>())
            .bind(ACTIVATION_BYTES_MAX as i64)
            .bind(ACTIVATION_KEYS_MAX as i64 + 1)
            .bind(keys.iter().map(|it| it.epoch.0 as i64).collect::<Vec<_>>())
            .bind(keys.iter().map(|it| it.stored_end).collect::<Vec<_>>())
            .bind(keys.iter().map(|entity| entity_hash(&entity.address)).collect::<Vec<_>>());
        let mut found = vec![Ok(None); keys.len()];
        match rows(&self.readers, query).await {
            Ok(rows) => {
                for row in &rows {
                    let place = get::<i64>(row, 0).map_or(0, |place| place as usize);
                    if let Some(found) = found.get_mut(place.wrapping_sub(1)) {
                        *found = match get::<Option<bool>>(row, 9) {
                            Ok(Some(true)) => Err(StoreError::Unavailable {
                                reason: "it has lost writes of the entity's shard".into(),
                            }),
                            _ => Ok(read(row).ok().flatten()),
                        };
                    }
                }
            }
            // A page that cannot be read must fail only the entities that are on it.
            Err(StoreError::Corrupt { .. }) => {}
            Err(error) => return vec![Err(error); keys.len()],
        }
        found
    }
}

/// None if the snapshot is large, or if its event is missing.
fn read(row: &PgRow) -> Result<Option<ActivationRows>, StoreError> {
    let seqs: Vec<i64> = list(row, 4)?;
    let snapshot = match get::<Option<i64>>(row, 1)? {
        Some(_) if seqs.is_empty() || get::<Option<&[u8]>>(row, 3)?.is_none() => return Ok(None),
        Some(seq) => Some(Snapshot { seq: Seq(seq as u64), state: message(row, 2)? }),
        None => None,
    };
    let newest = seqs.iter().copied().max().unwrap_or(0);
    let (times, types) = (list::<i64>(row, 5)?, list::<Vec<u8>>(row, 6)?);
    let columns = seqs.into_iter().zip(times).zip(types).zip(list::<Option<Vec<u8>>>(row, 7)?);
    let mut newest_events: Vec<StoredEvent> = Vec::with_capacity(columns.len());
    for (((seq, at_ms), name), data) in columns {
        let is_next = seq == newest - newest_events.len() as i64;
        let Some(data) = data.filter(|_| is_next) else { break };
        let type_name = match newest_events.last().map(|it| &it.event.type_name) {
            Some(same) if same.as_bytes() == name => same.clone(),
            _ => utf8(name)?.into(),
        };
        let event = Message { type_name, data: data.into() };
        newest_events.push(StoredEvent { seq: Seq(seq as u64), at_ms: at_ms as u64, event });
    }
    newest_events.reverse();
    let keys: Vec<Vec<u8>> = list(row, 8)?;
    let are_all = keys.len() <= ACTIVATION_KEYS_MAX;
    let receipt_keys = are_all.then(|| keys.into_iter().map(utf8).collect()).transpose()?;
    let entity = LoadedEntity { snapshot, seq: Seq(newest as u64) };
    Ok(Some(ActivationRows { entity, newest_events, receipt_keys }))
}

/// The aggregate of no rows is NULL.
fn list<T>(row: &PgRow, column: usize) -> Result<Vec<T>, StoreError>
where
    Vec<T>: for<'r> sqlx::Decode<'r, sqlx::Postgres> + sqlx::Type<sqlx::Postgres>,
{
    Ok(get::<Option<Vec<T>>>(row, column)?.unwrap_or_default())
}

fn utf8(bytes: Vec<u8>) -> Result<String, StoreError> {
    String::from_utf8(bytes).map_err(|_| damaged("a name is not UTF-8"))
}
