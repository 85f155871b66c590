//! Reads of effects.

use async_trait::async_trait;
use sqlx::sqlite::SqliteRow;

use crate::error::StoreError;
use crate::limits::ROWS_READ_BYTES_MAX;
use crate::sqlite::entities::resolve;
use crate::sqlite::inner::SqliteStore;
use crate::sqlite::readers::{Readers, SqliteQuery, get, json_list};
use crate::sqlite::segment::{id_key, seal};
use crate::store::{EffectId, OutboxRow, OutboxStore, StoredCall};
use crate::stored_row::{effect_row, first_bytes};
use stead_common::{Address, Fence, Shard};

macro_rules! effects {
    ($rest:literal) => {
        concat!(
            "SELECT o.shard, e.journal, e.id, o.id, o.call, o.tries, o.due_ms, o.error, o.parked, o.failure \
             FROM outbox o CROSS JOIN entity e ON e.no = o.entity WHERE ",
            $rest
        )
    };
}

#[async_trait]
impl OutboxStore for SqliteStore {
    async fn outbox(
        &self,
        shards: &[Shard],
        after: Option<EffectId>,
        limit: usize,
    ) -> Result<Vec<OutboxRow>, StoreError> {
        let query = sqlx::query(effects!(
            "o.id > ? AND NOT o.parked AND o.shard IN (SELECT value FROM json_each(?)) ORDER BY o.id LIMIT ? + 0"
        ));
        let query = query.bind(first_bytes(after)).bind(json_list(shards)).bind(limit as i64);
        effects(&self.0.readers, query).await
    }

    async fn count_outbox(&self, limit: usize) -> Result<usize, StoreError> {
        let count = "SELECT count(*) FROM (SELECT 1 FROM outbox LIMIT ? + 0)";
        let row = self.0.readers.one(sqlx::query(count).bind(limit as i64)).await?;
        Ok(get::<i64>(&row, 0)? as usize)
    }

    async fn count_dead_letters(&self, limit: usize) -> Result<usize, StoreError> {
        let count = "SELECT count(*) FROM (SELECT 1 FROM outbox WHERE parked LIMIT ? + 0)";
        let row = self.0.readers.one(sqlx::query(count).bind(limit as i64)).await?;
        Ok(get::<i64>(&row, 0)? as usize)
    }

    async fn dead_letters(
        &self,
        after: Option<EffectId>,
        limit: usize,
    ) -> Result<Vec<OutboxRow>, StoreError> {
        let query = sqlx::query(effects!("o.id > ? AND o.parked ORDER BY o.id LIMIT ? + 0"));
        effects(&self.0.listers, query.bind(first_bytes(after)).bind(limit as i64)).await
    }

    async fn effect(&self, id: EffectId) -> Result<Option<OutboxRow>, StoreError> {
        let query = sqlx::query(effects!("o.id = ?")).bind(id.0.to_vec());
        let row = self.0.readers.optional(query).await?;
        row.map(|row| effect_row(&row)).transpose()
    }

    async fn effects_about(
        &self,
        journal: &str,
        entity: &Address,
        after: Option<EffectId>,
        limit: usize,
    ) -> Result<Vec<OutboxRow>, StoreError> {
        let query = sqlx::query(effects!(
            "o.id > ? AND e.journal = ? AND instr(o.call, ?) ORDER BY o.id LIMIT ? + 0"
        ));
        let query =
            query.bind(first_bytes(after)).bind(journal).bind(StoredCall::mention_of(entity));
        effects(&self.0.listers, query.bind(limit as i64)).await
    }

    async fn erase_effect(&self, _: Shard, id: EffectId) -> Result<(), StoreError> {
        let delete = sqlx::query("DELETE FROM outbox WHERE id = ?").bind(id.0.to_vec());
        self.0.write_one(delete).await.map(drop)
    }

    async fn replace_call(
        &self,
        _: Fence,
        id: EffectId,
        call: &StoredCall,
    ) -> Result<(), StoreError> {
        let update = sqlx::query("UPDATE outbox SET call = ? WHERE id = ?");
        let update = update.bind(seal(&id_key(&id.0), &call.encode())).bind(id.0.to_vec());
        self.0.write_one(update).await.map(drop)
    }

    async fn outbox_of(
        &self,
        source: &Address,
        limit: usize,
    ) -> Result<Vec<OutboxRow>, StoreError> {
        let known = resolve(&self.0, source).await?;
        let query = sqlx::query(effects!("o.entity = ? ORDER BY o.id LIMIT ? + 0"));
        effects(&self.0.listers, query.bind(known.no).bind(limit as i64)).await
    }
}

async fn effects(readers: &Readers, query: SqliteQuery<'_>) -> Result<Vec<OutboxRow>, StoreError> {
    let read = |row: &SqliteRow| match effect_row(row) {
        Ok(effect) => {
            let bytes = effect.call.size();
            Ok(Some((effect, bytes)))
        }
        // A damaged effect must not keep the others from being delivered.
        Err(error) => {
            tracing::error!(%error, "ignored a damaged effect");
            Ok(None)
        }
    };
    readers.page(query, ROWS_READ_BYTES_MAX, read).await
}
