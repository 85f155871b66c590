//! Runs queries that read, and reads the values of their rows.

use bytes::Bytes;
use sqlx::Row;
use sqlx::postgres::PgRow;

use crate::error::{StoreError, damaged};
use crate::limits::{STORE_READ_MAX, STORE_STATEMENT_MAX};
use crate::postgres::fault;
use crate::postgres::pool::{ConnectionPool, PgQuery};
use crate::stored_row::{ColumnValue, StoredRow};
use stead_common::{Address, Message, Shard};

/// The type's name in this column and the data in the next one.
pub fn message(row: &PgRow, column: usize) -> Result<Message, StoreError> {
    let data: Vec<u8> = get(row, column + 1)?;
    Ok(Message { type_name: text(row, column)?.into(), data: data.into() })
}

pub fn text(row: &PgRow, column: usize) -> Result<&str, StoreError> {
    std::str::from_utf8(get(row, column)?).map_err(|_| damaged("a name is not UTF-8"))
}

pub fn get<'r, T>(row: &'r PgRow, column: usize) -> Result<T, StoreError>
where
    T: sqlx::Decode<'r, sqlx::Postgres> + sqlx::Type<sqlx::Postgres>,
{
    row.try_get(column).map_err(fault::read)
}

impl StoredRow for PgRow {
    fn value<'r, T: ColumnValue<'r>>(&'r self, column: usize) -> Result<T, StoreError> {
        get(self, column)
    }

    fn small_number(&self, column: usize) -> Result<u32, StoreError> {
        Ok(get::<i32>(self, column)? as u32)
    }

    fn guest_text(&self, column: usize) -> Result<String, StoreError> {
        text(self, column).map(String::from)
    }

    fn address(&self, column: usize) -> Result<Address, StoreError> {
        Ok(Address::new(text(self, column)?, text(self, column + 1)?))
    }

    fn payload(&self, column: usize, _id: &[u8; 16]) -> Result<Option<Bytes>, StoreError> {
        Ok(Some(get::<Vec<u8>>(self, column)?.into()))
    }
}

pub fn shard_numbers(shards: &[Shard]) -> Vec<i32> {
    shards.iter().map(|shard| shard.0 as i32).collect()
}

/// The rows of a query. Fails if it takes longer than a read may.
pub async fn rows(pool: &ConnectionPool, query: PgQuery<'_>) -> Result<Vec<PgRow>, StoreError> {
    pool.fetch(query, STORE_READ_MAX).await.map_err(fault::read)
}

/// The same for a query that may have to read much.
pub async fn slow_rows(
    pool: &ConnectionPool,
    query: PgQuery<'_>,
) -> Result<Vec<PgRow>, StoreError> {
    pool.fetch(query, STORE_STATEMENT_MAX).await.map_err(fault::read)
}

/// Whether the entity `e` is deleted: its newest event has a purge.
macro_rules! is_deleted {
    () => {
        "coalesce((SELECT r.seq = (SELECT j.seq FROM journal j WHERE j.shard_id = e.shard_id \
           AND j.journal = e.journal AND j.id = e.id ORDER BY j.seq DESC LIMIT 1) \
         FROM retention r WHERE r.journal = e.journal AND r.id = e.id AND r.kind = 3 \
         ORDER BY r.seq DESC LIMIT 1), FALSE)"
    };
}
pub(super) use is_deleted;

/// The `end_off` of the row `f` of `shard_feed` if that is at least `$known`, and otherwise some lower number. With that
/// bound the look-up reads one entry of the index instead of a page.
macro_rules! end_from {
    ($known:literal) => {
        concat!(
            "coalesce((SELECT o.off + 1 FROM journal o WHERE o.shard_id = f.shard_id AND o.off >= greatest(f.min_end, ",
            $known,
            " - 1) ORDER BY o.off DESC LIMIT 1), f.min_end)"
        )
    };
}
pub(super) use end_from;

/// Whether the database has lost something of the shard `e.shard_id`, of which this process has seen `e.epoch` and `e.stored_end`.
macro_rules! has_lost_writes {
    () => {
        concat!(
            "(SELECT f.halted IS NOT NULL OR f.epoch < e.epoch OR e.stored_end > f.min_end AND e.stored_end > ",
            $crate::postgres::query::end_from!("e.stored_end"),
            " FROM shard_feed f WHERE f.shard_id = e.shard_id)"
        )
    };
}
pub(super) use has_lost_writes;

/// The number of rows that a statement changes, which must be safe to repeat.
pub async fn changed(pool: &ConnectionPool, query: PgQuery<'_>) -> Result<u64, StoreError> {
    pool.execute(query, STORE_READ_MAX).await.map_err(fault::read)
}

/// Commits a write that changes nothing. When it has succeeded, the synchronous standby also has
/// every commit that was visible before, even one whose own wait for the standby was cancelled.
pub fn wait_for_standby() -> PgQuery<'static> {
    sqlx::query("SELECT one FROM cluster FOR KEY SHARE")
}
