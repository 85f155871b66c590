//! Watches the dead rows of the table `shard`.
//!
//! Moves of shards and removals of entities update rows there. While the server keeps their old versions for a long
//! transaction, each commit goes through all versions of its rows, and so gets slower and slower.

use std::sync::Weak;

use sqlx::Row;

use crate::limits::{
    STORE_COMMIT_MAX, STORE_DEAD_ROWS_COUNTED_EVERY, STORE_DEAD_ROWS_HARMLESS,
    STORE_DEAD_ROWS_HARMLESS_PER_SHARD,
};
use crate::postgres::fault;
use crate::postgres::inner::Inner;

/// The server's statistics, which any role may read. They show the harm, whatever keeps the rows.
const DEAD_ROWS: &str = "SELECT pg_stat_get_dead_tuples('shard'::regclass)";

/// Counts from time to time until the store is closed. Warns again whenever the rows have doubled.
pub async fn watch(store: Weak<Inner>) {
    let mut warned_of: i64 = 0;
    loop {
        tokio::time::sleep(STORE_DEAD_ROWS_COUNTED_EVERY).await;
        let Some(store) = store.upgrade().filter(|it| it.refuse_if_closed().is_ok()) else {
            return;
        };
        let dead_rows = match count(&store).await {
            Ok(dead_rows) => dead_rows,
            Err(error) => {
                tracing::debug!(error = fault::reason(&error), "cannot count dead rows");
                continue;
            }
        };
        store.metrics.store_dead_shard_rows.set(dead_rows);
        let shards = i64::from(store.owned_shards.shards());
        let harmless = STORE_DEAD_ROWS_HARMLESS.max(shards * STORE_DEAD_ROWS_HARMLESS_PER_SHARD);
        if dead_rows > harmless.max(warned_of.saturating_mul(2)) {
            warned_of = dead_rows;
            tracing::warn!(
                dead_rows,
                "commits get slower, because PostgreSQL keeps old rows of the table shard: end the long \
                 transaction or dump that needs them; the runbook says how to find it, under \"Commits are slow\""
            );
        } else if dead_rows <= harmless / 2 {
            warned_of = 0;
        }
    }
}

async fn count(store: &Inner) -> Result<i64, sqlx::Error> {
    let rows = store.listers.fetch(sqlx::query(DEAD_ROWS), STORE_COMMIT_MAX).await?;
    rows.first().ok_or(sqlx::Error::RowNotFound)?.try_get(0)
}
