//! Reads of timers.

use async_trait::async_trait;
use sqlx::postgres::PgRow;

use crate::error::StoreError;
use crate::limits::ROWS_READ_BYTES_MAX;
use crate::postgres::inner::{Inner, PgStore};
use crate::postgres::query::{get, rows, shard_numbers};
use crate::store::{CONNECTION_DUE_MS, DueTimer, TimerOrigin, TimerRow, TimerStore};
use crate::stored_row::{StoredRow, due_timer, number, timer_row};
use stead_common::{Address, Shard};

#[async_trait]
impl TimerStore for PgStore {
    async fn timers(
        &self,
        shards: &[Shard],
        until_ms: u64,
        limit: usize,
    ) -> Result<Vec<DueTimer>, StoreError> {
        let query = sqlx::query(
            "SELECT t.* FROM unnest($1::int[]) AS s (shard_id), LATERAL ( \
                SELECT r.shard_id, r.journal, r.id, r.name, r.due_ms, r.token FROM timer r \
                WHERE r.shard_id = s.shard_id AND r.due_ms <= $2 ORDER BY r.due_ms LIMIT $3) t \
             ORDER BY t.due_ms LIMIT $3",
        );
        let query =
            query.bind(shard_numbers(shards)).bind(number(until_ms)).bind(number(limit as u64));
        let found = rows(&self.0.listers, query).await?;
        found.iter().map(due_timer).collect()
    }

    async fn count_timers(&self, limit: usize) -> Result<usize, StoreError> {
        let query = sqlx::query(
            "SELECT count(*) FROM ( \
                SELECT 1 FROM timer WHERE due_ms < $1 ORDER BY shard_id, due_ms LIMIT $2) t",
        );
        let query = query.bind(number(CONNECTION_DUE_MS)).bind(number(limit as u64));
        let rows = rows(&self.0.listers, query).await?;
        Ok(rows.first().map_or(Ok(0), |row| get::<i64>(row, 0))? as usize)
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
            "SELECT shard_id, journal, id, name, due_ms, token FROM timer \
             WHERE shard_id = ANY($1) AND (tries > 0 OR token BETWEEN $2 AND $3 \
                OR token BETWEEN $4 AND $5 AND (every_ms IS NOT NULL OR position('|'::bytea IN method) > 0)) LIMIT $6",
        )
        .bind(shard_numbers(shards))
        .bind(first)
        .bind(last).bind(first_absolute).bind(last_absolute)
        .bind(number(limit as u64));
        rows(&self.0.listers, query).await?.iter().map(due_timer).collect()
    }

    async fn timers_of_journal(
        &self,
        shards: &[Shard],
        journal: &str,
        limit: usize,
    ) -> Result<Vec<DueTimer>, StoreError> {
        let query = sqlx::query(
            "SELECT shard_id, journal, id, name, due_ms, token FROM timer \
             WHERE shard_id = ANY($1) AND journal = $2 LIMIT $3",
        )
        .bind(shard_numbers(shards))
        .bind(journal.as_bytes())
        .bind(number(limit as u64));
        rows(&self.0.listers, query).await?.iter().map(due_timer).collect()
    }

    async fn connected_entities(&self, shards: &[Shard]) -> Result<Vec<Address>, StoreError> {
        let query = sqlx::query(
            "SELECT DISTINCT journal, id FROM timer WHERE shard_id = ANY($1) AND due_ms = $2",
        );
        let query = query.bind(shard_numbers(shards)).bind(number(CONNECTION_DUE_MS));
        rows(&self.0.listers, query).await?.iter().map(|row| row.address(0)).collect()
    }

    async fn connections_of(
        &self,
        address: &Address,
        after: &str,
        limit: usize,
    ) -> Result<Vec<TimerRow>, StoreError> {
        let query = self.0.about(
            address,
            "SELECT shard_id, name, due_ms, every_ms, method, payload, token, tries, error, failure, trace \
             FROM timer WHERE shard_id = $1 AND journal = $2 AND id = $3 AND name > $4 AND due_ms + 0 = $5 \
             ORDER BY name LIMIT $6",
        );
        let query =
            query.bind(after.as_bytes()).bind(number(CONNECTION_DUE_MS)).bind(number(limit as u64));
        rows(&self.0.readers, query).await?.iter().map(|row| timer_row(row, address)).collect()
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
        let query = self.0.about(
            address,
            "SELECT name FROM timer WHERE shard_id = $1 AND journal = $2 AND id = $3 \
             AND (due_ms + 0 <= $4 OR tries > 0) ORDER BY name LIMIT 1",
        );
        let found = rows(&self.0.readers, query.bind(number(until_ms))).await?;
        found.first().map(|row| row.guest_text(0)).transpose()
    }

    async fn list_timers(
        &self,
        after: Option<(&Address, &str)>,
        limit: usize,
    ) -> Result<Vec<TimerRow>, StoreError> {
        let (of, name) = after.unzip();
        let query = sqlx::query(
            "SELECT p.shard_id, p.name, p.due_ms, p.every_ms, p.method, p.payload, p.token, p.tries, p.error, \
             CASE WHEN p.failure_try = p.tries THEN p.failure END, p.trace, \
             p.journal, p.id FROM (SELECT t.*, sum(octet_length(t.payload)) OVER ( \
                ORDER BY t.journal, t.id, t.name ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING) AS before \
                FROM timer t WHERE $1 OR (t.journal, t.id, t.name) > ($2, $3, $4) \
                ORDER BY t.journal, t.id, t.name LIMIT $5) p \
             WHERE p.before IS NULL OR p.before < $6 ORDER BY p.journal, p.id, p.name",
        )
        .bind(after.is_none())
        .bind(of.map_or("", |of| of.journal.as_str()).as_bytes())
        .bind(of.map_or("", |of| of.id.as_str()).as_bytes())
        .bind(name.unwrap_or("").as_bytes())
        .bind(number(limit as u64))
        .bind(number(ROWS_READ_BYTES_MAX as u64));
        let found = rows(&self.0.listers, query).await?;
        let timer = |row: &PgRow| timer_row(row, &row.address(11)?);
        found.iter().map(timer).collect()
    }
}

/// The timers of an entity, or only the one with this name.
async fn named_timers(
    inner: &Inner,
    of: &Address,
    name: Option<&str>,
    limit: usize,
) -> Result<Vec<TimerRow>, StoreError> {
    let query = inner.about(
        of,
        "SELECT p.shard_id, p.name, p.due_ms, p.every_ms, p.method, p.payload, p.token, p.tries, p.error, \
         CASE WHEN p.failure_try = p.tries THEN p.failure END, p.trace \
         FROM (SELECT t.*, sum(octet_length(t.payload)) OVER (ORDER BY t.name \
            ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING) AS before FROM timer t \
            WHERE t.shard_id = $1 AND t.journal = $2 AND t.id = $3 AND t.name >= $4 \
            AND ($5 OR t.name = $4) AND t.due_ms + 0 <> $8 ORDER BY t.name LIMIT $6) p \
         WHERE p.before IS NULL OR p.before < $7 ORDER BY p.name",
    )
    .bind(name.unwrap_or_default().as_bytes())
    .bind(name.is_none())
    .bind(number(limit as u64))
    .bind(number(ROWS_READ_BYTES_MAX as u64))
    .bind(number(CONNECTION_DUE_MS));
    let found = rows(&inner.readers, query).await?;
    found.iter().map(|row| timer_row(row, of)).collect()
}
