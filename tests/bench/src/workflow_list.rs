//! Measures how the time of a list of workflows grows with those that have ended.

use std::time::Instant;

use anyhow::ensure;
use serde_json::json;
use sqlx::{AssertSqlSafe, Connection, SqliteConnection};
use stead_common::testing::PATIENCE;
use stead_tests::Host;
use stead_tests::eventually::becomes;
use stead_tests::releases::stores::{Store, StoreKind};

use crate::report::{Result, Unit};

const QUERIES: [&str; 4] = ["", "states=RUNNING", "states=FAILED&olderThan=60s", "step=reserve"];
const ROUNDS: usize = 51;

pub async fn all() -> anyhow::Result<Vec<Result>> {
    let mut results = Vec::new();
    for (kind, name) in [(StoreKind::Sqlite, "SQLite"), (StoreKind::Postgres, "PostgreSQL")] {
        eprintln!("  the list of workflows, {name}");
        let store = Store::empty(kind);
        let host = store.options().start().await;
        host.deploy("checkout").await;
        // One fails, and one waits for its approval.
        for cents in [1, 1_000_000] {
            let order = json!({"sku": "s", "customer": "c", "quantity": 1, "cents": cents});
            host.services.post(&format!("/orders/o{cents}"), &order).await.ok();
        }
        let is_incomplete =
            async || host.admin.get("/v1/workflows").await.ok()["incomplete"].clone();
        becomes("the list", json!(false), is_incomplete).await;
        let host = with_ended(host, &store, 1, 1_000).await?;
        let few = seconds(&host).await?;
        let many = seconds(&with_ended(host, &store, 1_001, 1_000_000).await?).await?;
        let name = format!("list among a million ended workflows, of the time among 1,000, {name}");
        results.push(Result::of(&name, Unit::Percent, 100.0 * many / few));
    }
    Ok(results)
}

/// Adds only their rows, because a list reads no journal. A quarter has failed.
async fn with_ended(host: Host, store: &Store, first: u32, last: u32) -> anyhow::Result<Host> {
    let bytes = if store.kind() == StoreKind::Sqlite { "BLOB" } else { "BYTEA" };
    let step = if store.kind() == StoreKind::Sqlite { "'charge'" } else { "'charge'::bytea" };
    let sql = format!(
        "WITH RECURSIVE t (n) AS (SELECT {first} UNION ALL SELECT n + 1 FROM t WHERE n < {last}) \
         INSERT INTO workflow SELECT w.journal, CAST('ended-' || n AS {bytes}), 1, CASE n % 4 WHEN 0 THEN 1 ELSE 10 END, n, \
         CASE n % 4 WHEN 0 THEN {step} ELSE '' END, NULL, w.detail FROM t, workflow w WHERE w.id = CAST('o1' AS {bytes}); \
         UPDATE workflow_shard SET is_final = TRUE"
    );
    let stopped = host.terminate(PATIENCE).await;
    if store.kind() == StoreKind::Sqlite {
        let url = format!("sqlite:{}", store.data().join("stead.db").display());
        let mut connection = SqliteConnection::connect(&url).await?;
        sqlx::raw_sql(AssertSqlSafe(sql)).execute(&mut connection).await?;
        connection.close().await?;
    } else {
        store.execute(sql.into_bytes()).await;
    }
    Ok(stopped.start().await)
}

/// The median time of one page of each query.
async fn seconds(host: &Host) -> anyhow::Result<f64> {
    let mut times = Vec::new();
    for _ in 0..ROUNDS {
        let start = Instant::now();
        for query in QUERIES {
            let page = host.admin.get(&format!("/v1/workflows?pageSize=10&{query}")).await.ok();
            ensure!(page["workflows"] != json!([]), "{query} finds nothing");
        }
        times.push(start.elapsed());
    }
    times.sort();
    Ok(times[ROUNDS / 2].as_secs_f64())
}
