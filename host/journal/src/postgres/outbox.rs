//! Reads of effects.

use async_trait::async_trait;

use crate::error::StoreError;
use crate::limits::ROWS_READ_BYTES_MAX;
use crate::postgres::inner::PgStore;
use crate::postgres::pool::{ConnectionPool, PgQuery};
use crate::postgres::query::{changed, get, rows, shard_numbers};
use crate::store::{EffectId, OutboxRow, OutboxStore, StoredCall};
use crate::stored_row::{effect_row, first_bytes, number};
use stead_common::{Address, Fence, Shard};

/// Selects the effects that `$page` finds, until they take `$bytes`. The database adds up the
/// bytes, so that it sends only the effects of the page.
macro_rules! effects {
    ($page:literal, $bytes:literal) => {
        concat!(
            "SELECT o.shard_id, o.journal, o.id, o.effect, o.call, o.tries, o.due_ms, o.error, o.parked, \
             CASE WHEN o.failure_try = o.tries THEN o.failure END \
             FROM (SELECT shard_id, effect, sum(bytes) OVER (ORDER BY effect \
                ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING) AS before FROM (",
            $page,
            ") found) page, LATERAL (SELECT * FROM outbox b \
                WHERE b.shard_id = page.shard_id AND b.effect = page.effect LIMIT 1) o \
             WHERE page.before IS NULL OR page.before < ",
            $bytes,
            " ORDER BY page.effect"
        )
    };
}

#[async_trait]
impl OutboxStore for PgStore {
    async fn outbox(
        &self,
        shards: &[Shard],
        after: Option<EffectId>,
        limit: usize,
    ) -> Result<Vec<OutboxRow>, StoreError> {
        let query = sqlx::query(effects!(
            "SELECT r.* FROM unnest($1::int[]) AS s (shard_id), LATERAL ( \
                SELECT b.shard_id, b.effect, octet_length(b.call) AS bytes FROM outbox b \
                WHERE b.shard_id = s.shard_id AND b.effect > $2 AND NOT b.parked \
                ORDER BY b.effect LIMIT $3) r \
             ORDER BY r.effect LIMIT $3",
            "$4"
        ));
        let query =
            query.bind(shard_numbers(shards)).bind(first_bytes(after)).bind(number(limit as u64));
        effects(&self.0.readers, query).await
    }

    async fn count_outbox(&self, limit: usize) -> Result<usize, StoreError> {
        let count =
            "SELECT count(*) FROM (SELECT 1 FROM outbox ORDER BY shard_id, effect LIMIT $1) o";
        let rows = rows(&self.0.listers, sqlx::query(count).bind(number(limit as u64))).await?;
        Ok(rows.first().map_or(Ok(0), |row| get::<i64>(row, 0))? as usize)
    }

    async fn count_dead_letters(&self, limit: usize) -> Result<usize, StoreError> {
        let count =
            "SELECT count(*) FROM (SELECT 1 FROM outbox WHERE parked ORDER BY effect LIMIT $1) d";
        let rows = rows(&self.0.readers, sqlx::query(count).bind(number(limit as u64))).await?;
        Ok(rows.first().map_or(Ok(0), |row| get::<i64>(row, 0))? as usize)
    }

    async fn dead_letters(
        &self,
        after: Option<EffectId>,
        limit: usize,
    ) -> Result<Vec<OutboxRow>, StoreError> {
        let query = sqlx::query(effects!(
            "SELECT b.shard_id, b.effect, octet_length(b.call) AS bytes FROM outbox b \
             WHERE b.parked AND b.effect > $1 ORDER BY b.effect LIMIT $2",
            "$3"
        ));
        let query = query.bind(first_bytes(after)).bind(number(limit as u64));
        effects(&self.0.listers, query).await
    }

    // The id does not tell the shard, so the query looks into each one.
    async fn effect(&self, id: EffectId) -> Result<Option<OutboxRow>, StoreError> {
        let query = sqlx::query(
            "SELECT o.shard_id, o.journal, o.id, o.effect, o.call, o.tries, o.due_ms, o.error, o.parked, \
             CASE WHEN o.failure_try = o.tries THEN o.failure END \
             FROM shard s, LATERAL (SELECT * FROM outbox b \
                WHERE b.shard_id = s.shard_id AND b.effect = $1 LIMIT 1) o",
        );
        let rows = rows(&self.0.readers, query.bind(id.0.to_vec())).await?;
        rows.first().map(effect_row).transpose()
    }

    async fn effects_about(
        &self,
        journal: &str,
        entity: &Address,
        after: Option<EffectId>,
        limit: usize,
    ) -> Result<Vec<OutboxRow>, StoreError> {
        let query = sqlx::query(effects!(
            "SELECT r.* FROM shard s, LATERAL ( \
                SELECT b.shard_id, b.effect, octet_length(b.call) AS bytes FROM outbox b \
                WHERE b.shard_id = s.shard_id AND b.effect > $1 AND b.journal = $2 \
                AND position($3::bytea IN b.call) > 0 ORDER BY b.effect LIMIT $4) r \
             ORDER BY r.effect LIMIT $4",
            "$5"
        ));
        let query = query
            .bind(first_bytes(after))
            .bind(journal.as_bytes())
            .bind(StoredCall::mention_of(entity));
        effects(&self.0.listers, query.bind(number(limit as u64))).await
    }

    async fn erase_effect(&self, shard: Shard, id: EffectId) -> Result<(), StoreError> {
        // A statement that locks one row cannot deadlock with a commit of the shard's owner.
        let delete = sqlx::query("DELETE FROM outbox WHERE shard_id = $1 AND effect = $2");
        changed(&self.0.listers, delete.bind(shard.0 as i32).bind(id.0.to_vec())).await.map(drop)
    }

    async fn replace_call(
        &self,
        fence: Fence,
        id: EffectId,
        call: &StoredCall,
    ) -> Result<(), StoreError> {
        let update = sqlx::query(
            "UPDATE outbox SET call = $4 WHERE shard_id = $1 AND effect = $3 \
             AND (SELECT epoch FROM shard WHERE shard_id = $1) = $2",
        );
        let update = update.bind(fence.shard.0 as i32).bind(fence.epoch.0 as i64);
        changed(&self.0.listers, update.bind(id.0.to_vec()).bind(call.encode())).await.map(drop)
    }

    async fn outbox_of(
        &self,
        source: &Address,
        limit: usize,
    ) -> Result<Vec<OutboxRow>, StoreError> {
        let statement = effects!(
            "SELECT b.shard_id, b.effect, octet_length(b.call) AS bytes FROM outbox b \
             WHERE b.shard_id = $1 AND b.journal = $2 AND b.id = $3 ORDER BY b.effect LIMIT $4",
            "$5"
        );
        let query = self.0.about(source, statement).bind(number(limit as u64));
        effects(&self.0.listers, query).await
    }
}

/// Gives the query the most bytes of a page as its last parameter.
async fn effects(pool: &ConnectionPool, query: PgQuery<'_>) -> Result<Vec<OutboxRow>, StoreError> {
    let found = rows(pool, query.bind(number(ROWS_READ_BYTES_MAX as u64))).await?;
    let mut effects = Vec::with_capacity(found.len());
    for row in &found {
        match effect_row(row) {
            Ok(effect) => effects.push(effect),
            // A damaged effect must not keep the others from being delivered.
            Err(error) => tracing::error!(%error, "ignored a damaged effect"),
        }
    }
    Ok(effects)
}
