//! Adds up the bytes of the store, shard by shard, so that no statement runs for long.

use async_trait::async_trait;

use crate::error::StoreError;
use crate::postgres::inner::PgStore;
use crate::postgres::query::{get, is_deleted, slow_rows, text};
use crate::store::{StoreUsage, UsageField, UsageStore, VIEW_RECORDS};

/// Adds up an expression over the rows that a table has in the shard `$1`, by journal.
macro_rules! sums {
    ($bytes:literal, $table:literal) => {
        concat!(
            "SELECT journal, sum(",
            $bytes,
            ")::bigint FROM ",
            $table,
            " WHERE shard_id = $1 GROUP BY journal"
        )
    };
}

const OF_SHARD: [(&str, UsageField); 5] = [
    (sums!("octet_length(type) + octet_length(data)", "journal"), |it| &mut it.event_bytes),
    (sums!("octet_length(data)", "snapshot"), |it| &mut it.snapshot_bytes),
    (sums!("octet_length(key) + 32 + octet_length(reply)", "receipt"), |it| &mut it.receipt_bytes),
    (sums!("octet_length(call) + octet_length(error)", "outbox"), |it| &mut it.effect_bytes),
    (sums!("octet_length(name) + octet_length(payload)", "timer"), |it| &mut it.timer_bytes),
];

const OF_ALL: [(&str, UsageField); 3] = [
    ("SELECT journal, count(*) FROM entity GROUP BY journal", |it| &mut it.entities),
    (
        concat!(
            "SELECT journal, count(*) FROM entity e WHERE ",
            is_deleted!(),
            " GROUP BY journal"
        ),
        |it| &mut it.deleted_entities,
    ),
    ("SELECT journal, sum(octet_length(data))::bigint FROM base GROUP BY journal", |it| {
        &mut it.snapshot_bytes
    }),
];

const VIEWS: &str = "SELECT view, count(*), sum(octet_length(key) + octet_length(data))::bigint \
    FROM view_row GROUP BY view \
    UNION ALL SELECT view, 0, sum(octet_length(value))::bigint FROM view_value GROUP BY view";

const TABLES: &str = "SELECT (SELECT sum(pg_total_relation_size(name::regclass))::bigint FROM unnest(ARRAY[\
    'journal', 'entity', 'snapshot', 'receipt', 'module', 'deployment', 'outbox', 'timer', 'forgotten', 'consumed', \
    'laggard', 'view_row', 'view_value', 'retention', 'base', 'fork', 'erasure', 'shard']) AS name), \
    (SELECT coalesce(sum(bytes), 0)::bigint FROM module)";

#[async_trait]
impl UsageStore for PgStore {
    async fn usage(&self) -> Result<StoreUsage, StoreError> {
        let pool = &self.0.listers;
        let count = |row: &_, column| get::<i64>(row, column).map(|count| count as u64);
        let mut usage = StoreUsage::default();
        let mut queries =
            Vec::from(OF_ALL.map(|(statement, field)| (sqlx::query(statement), field)));
        for shard in 0..self.0.owned_shards.shards() as i32 {
            queries.extend(
                OF_SHARD.map(|(statement, field)| (sqlx::query(statement).bind(shard), field)),
            );
        }
        for (query, field) in queries {
            for row in slow_rows(pool, query).await? {
                *field(usage.journals.entry(text(&row, 0)?.into()).or_default()) += count(&row, 1)?;
            }
        }
        for row in slow_rows(pool, sqlx::query(VIEWS)).await? {
            let (rows, bytes) = usage.views.entry(text(&row, 0)?.into()).or_default();
            *rows += count(&row, 1)?;
            *bytes += count(&row, 2)?;
        }
        usage.views.remove(VIEW_RECORDS);
        let waiting =
            "SELECT journal, reason, count(*) FROM retention WHERE reason <> '' GROUP BY 1, 2";
        for row in slow_rows(pool, sqlx::query(waiting)).await? {
            usage.waiting.insert((text(&row, 0)?.into(), text(&row, 1)?.into()), count(&row, 2)?);
        }
        for row in slow_rows(pool, sqlx::query(TABLES)).await? {
            (usage.disk_bytes, usage.module_bytes) = (count(&row, 0)?, count(&row, 1)?);
        }
        Ok(usage)
    }
}
