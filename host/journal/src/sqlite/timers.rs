//! Reads of timers.

use async_trait::async_trait;
use sqlx::sqlite::SqliteRow;

use crate::error::StoreError;
use crate::limits::ROWS_READ_BYTES_MAX;
use crate::sqlite::entities::resolve;
use crate::sqlite::inner::{Inner, SqliteStore};
use crate::sqlite::readers::{Readers, SqliteQuery, get, json_list};
use crate::store::{CONNECTION_DUE_MS, DueTimer, TimerOrigin, TimerRow, TimerStore};
use crate::stored_row::{StoredRow, due_timer, number, timer_row};
use stead_common::{Address, Shard};

#[async_trait]
impl TimerStore for SqliteStore {
    async fn timers(
        &self,
        shards: &[Shard],
        until_ms: u64,
        limit: usize,
    ) -> Result<Vec<DueTimer>, StoreError> {
        let query = sqlx::query(
            "SELECT t.shard, e.journal, e.id, t.name, t.due_ms, t.token \
             FROM timer t CROSS JOIN entity e ON e.no = t.entity \
             WHERE t.due_ms <= ? AND t.shard IN (SELECT value FROM json_each(?)) ORDER BY t.due_ms LIMIT ? + 0",
        )
        .bind(number(until_ms))
        .bind(json_list(shards))
        .bind(limit as i64);
        self.0.listers.all(query).await?.iter().map(due_timer).collect()
    }

    async fn count_timers(&self, limit: usize) -> Result<usize, StoreError> {
        let count = "SELECT count(*) FROM (SELECT 1 FROM timer WHERE due_ms < ? LIMIT ? + 0)";
        let query = sqlx::query(count).bind(number(CONNECTION_DUE_MS)).bind(limit as i64);
        let row = self.0.readers.one(query).await?;
        Ok(get::<i64>(&row, 0)? as usize)
    }

    async fn timers_put_off(
        &self,
        shards: &[Shard],
        now_ms: u64,
        limit: usize,
    ) -> Result<Vec<DueTimer>, StoreError> {
        let [first, last] = TimerOrigin::tokens_since(now_ms, true);
        let [first_absolute, last_absolute] = TimerOrigin::tokens_since(now_ms, false);
        let query = sqlx::query(
            "SELECT t.shard, e.journal, e.id, t.name, t.due_ms, t.token \
             FROM timer t CROSS JOIN entity e ON e.no = t.entity \
             WHERE (t.tries > 0 OR t.token BETWEEN ? AND ? \
                OR t.token BETWEEN ? AND ? AND (t.every_ms IS NOT NULL OR instr(t.method, '|') > 0)) \
             AND t.shard IN (SELECT value FROM json_each(?)) LIMIT ? + 0",
        )
        .bind(first)
        .bind(last).bind(first_absolute).bind(last_absolute)
        .bind(json_list(shards))
        .bind(limit as i64);
        self.0.listers.all(query).await?.iter().map(due_timer).collect()
    }

    async fn timers_of_journal(
        &self,
        shards: &[Shard],
        journal: &str,
        limit: usize,
    ) -> Result<Vec<DueTimer>, StoreError> {
        let query = sqlx::query(
            "SELECT t.shard, e.journal, e.id, t.name, t.due_ms, t.token \
             FROM entity e CROSS JOIN timer t ON t.entity = e.no \
             WHERE e.journal = ? AND t.shard IN (SELECT value FROM json_each(?)) LIMIT ? + 0",
        )
        .bind(journal)
        .bind(json_list(shards))
        .bind(limit as i64);
        self.0.listers.all(query).await?.iter().map(due_timer).collect()
    }

    async fn connected_entities(&self, shards: &[Shard]) -> Result<Vec<Address>, StoreError> {
        let query = sqlx::query(
            "SELECT DISTINCT e.journal, e.id FROM timer t CROSS JOIN entity e ON e.no = t.entity \
             WHERE t.due_ms = ? AND t.shard IN (SELECT value FROM json_each(?))",
        );
        let query = query.bind(number(CONNECTION_DUE_MS)).bind(json_list(shards));
        self.0.listers.all(query).await?.iter().map(|row| row.address(0)).collect()
    }

    async fn connections_of(
        &self,
        address: &Address,
        after: &str,
        limit: usize,
    ) -> Result<Vec<TimerRow>, StoreError> {
        let known = resolve(&self.0, address).await?;
        let query = sqlx::query(
            "SELECT shard, name, due_ms, every_ms, method, payload, token, tries, error, failure, trace \
             FROM timer WHERE entity = ? AND name > ? AND due_ms + 0 = ? ORDER BY name LIMIT ? + 0",
        );
        let query =
            query.bind(known.no).bind(after).bind(number(CONNECTION_DUE_MS)).bind(limit as i64);
        self.0.readers.all(query).await?.iter().map(|row| timer_row(row, address)).collect()
    }

    async fn timers_of(
        &self,
        address: &Address,
        limit: usize,
    ) -> Result<Vec<TimerRow>, StoreError> {
        named_timers(&self.0, address, None, limit).await
    }

    async fn timer(&self, address: &Address, name: &str) -> Result<Option<TimerRow>, StoreError> {
        Ok(named_timers(&self.0, address, Some(name), 1).await?.pop())
    }

    async fn timer_due_by(
        &self,
        address: &Address,
        until_ms: u64,
    ) -> Result<Option<String>, StoreError> {
        let known = resolve(&self.0, address).await?;
        let query = sqlx::query(
            "SELECT name FROM timer WHERE entity = ? AND (due_ms + 0 <= ? OR tries > 0) ORDER BY name LIMIT 1",
        );
        let found = self.0.readers.optional(query.bind(known.no).bind(number(until_ms))).await?;
        found.map(|row| row.guest_text(0)).transpose()
    }

    async fn list_timers(
        &self,
        after: Option<(&Address, &str)>,
        limit: usize,
    ) -> Result<Vec<TimerRow>, StoreError> {
        let (of, name) = after.unzip();
        let query = sqlx::query(ALL_TIMERS)
            .bind(of.map_or("", |of| of.journal.as_str()))
            .bind(of.map_or("", |of| of.id.as_str()).as_bytes())
            .bind(name.unwrap_or(""))
            .bind(after.is_none())
            .bind(limit as i64);
        timer_rows(&self.0.listers, query, |row| timer_row(row, &row.address(11)?)).await
    }
}

const TIMERS: &str = "SELECT shard, name, due_ms, every_ms, method, payload, token, tries, error, \
     failure, trace FROM timer WHERE entity = ?1 AND (?2 IS NULL OR name = ?2) AND due_ms + 0 <> ?4 \
     ORDER BY name LIMIT ?3 + 0";

const ALL_TIMERS: &str = "SELECT t.shard, t.name, t.due_ms, t.every_ms, t.method, t.payload, t.token, t.tries, \
     t.error, t.failure, t.trace, e.journal, e.id FROM entity e CROSS JOIN timer t ON t.entity = e.no \
     WHERE (e.journal, e.id) >= (?1, ?2) AND (?4 OR (e.journal, e.id, t.name) > (?1, ?2, ?3)) \
     ORDER BY e.journal, e.id, t.name LIMIT ?5 + 0";

/// The timers of an entity, or only the one with this name.
async fn named_timers(
    inner: &Inner,
    of: &Address,
    name: Option<&str>,
    limit: usize,
) -> Result<Vec<TimerRow>, StoreError> {
    let known = resolve(inner, of).await?;
    let query = sqlx::query(TIMERS)
        .bind(known.no)
        .bind(name)
        .bind(limit as i64)
        .bind(number(CONNECTION_DUE_MS));
    timer_rows(&inner.readers, query, |row| timer_row(row, of)).await
}

async fn timer_rows(
    readers: &Readers,
    query: SqliteQuery<'_>,
    timer: impl Fn(&SqliteRow) -> Result<TimerRow, StoreError>,
) -> Result<Vec<TimerRow>, StoreError> {
    let read = |row: &SqliteRow| {
        let row = timer(row)?;
        let bytes = row.timer.payload.len();
        Ok(Some((row, bytes)))
    };
    readers.page(query, ROWS_READ_BYTES_MAX, read).await
}
