//! Adds up the bytes of the store, a few shards at a time, so that no statement runs for long.

use async_trait::async_trait;

use crate::error::{StoreError, damaged};
use crate::limits::{USAGE_SHARDS_AT_ONCE_MAX, USAGE_STATEMENT_QUICK};
use crate::postgres::inner::PgStore;
use crate::postgres::query::{get, is_deleted, slow_rows, text};
use crate::store::{LIMIT_RECORDS, StoreUsage, UsageField, UsageStore, VIEW_RECORDS};
use stead_common::clock;

/// Adds up an expression over the rows that a table has in the shards `$1` to `$2`, by journal.
macro_rules! sums {
    ($field:literal, $bytes:literal, $table:literal) => {
        concat!(
            "SELECT journal, sum(",
            $bytes,
            ")::bigint, ",
            $field,
            " FROM ",
            $table,
            " WHERE shard_id BETWEEN $1 AND $2 GROUP BY journal"
        )
    };
}

/// The last column is an index into [`SHARD_FIELDS`].
const OF_SHARDS: &str = concat!(
    sums!(0, "octet_length(type) + octet_length(data)", "journal"),
    " UNION ALL ",
    sums!(1, "octet_length(data)", "snapshot"),
    " UNION ALL ",
    sums!(2, "octet_length(key) + 32 + octet_length(reply)", "receipt"),
    " UNION ALL ",
    sums!(2, "octet_length(key) + 32 + octet_length(reply)", "period_receipt"),
    " UNION ALL ",
    sums!(3, "octet_length(call) + octet_length(error)", "outbox"),
    " UNION ALL ",
    sums!(4, "octet_length(name) + octet_length(payload)", "timer"),
);

const SHARD_FIELDS: [UsageField; 5] = [
    |it| &mut it.event_bytes,
    |it| &mut it.snapshot_bytes,
    |it| &mut it.receipt_bytes,
    |it| &mut it.effect_bytes,
    |it| &mut it.timer_bytes,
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
    'laggard', 'view_row', 'view_value', 'retention', 'base', 'fork', 'erasure', 'shard', 'progress', \
    'pending', 'atomic_change', 'period_receipt_0', 'period_receipt_1', 'period_receipt_2', 'period_receipt_3']) AS name), \
    (SELECT coalesce(sum(bytes), 0)::bigint FROM module)";

#[async_trait]
impl UsageStore for PgStore {
    async fn usage(&self) -> Result<StoreUsage, StoreError> {
        let pool = &self.0.listers;
        let count = |row: &_, column| get::<i64>(row, column).map(|count| count as u64);
        let mut usage = StoreUsage::default();
        let mut add = |row: &_, field: UsageField| -> Result<(), StoreError> {
            *field(usage.journals.entry(text(row, 0)?.into()).or_default()) += count(row, 1)?;
            Ok(())
        };
        for (statement, field) in OF_ALL {
            for row in slow_rows(pool, sqlx::query(statement)).await? {
                add(&row, field)?;
            }
        }
        // On a busy node each statement waits for its turn, so small shards share one.
        let (mut first, mut shards) = (0, 1);
        while first < self.0.owned_shards.shards() as i32 {
            let (query, began) = (sqlx::query(OF_SHARDS), clock::now());
            for row in slow_rows(pool, query.bind(first).bind(first + shards - 1)).await? {
                let field = SHARD_FIELDS.get(get::<i32>(&row, 2)? as usize);
                add(&row, *field.ok_or_else(|| damaged("a sum is of no table"))?)?;
            }
            first += shards;
            if began.elapsed() < USAGE_STATEMENT_QUICK {
                shards = (2 * shards).min(USAGE_SHARDS_AT_ONCE_MAX);
            }
        }
        for row in slow_rows(pool, sqlx::query(VIEWS)).await? {
            let (rows, bytes) = usage.views.entry(text(&row, 0)?.into()).or_default();
            *rows += count(&row, 1)?;
            *bytes += count(&row, 2)?;
        }
        usage.views.remove(VIEW_RECORDS);
        usage.views.remove(LIMIT_RECORDS);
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
