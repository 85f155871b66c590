//! Measures the mixed load of a shop on three nodes: first as fast as it goes, then at half that rate for a long time.

use std::time::{Duration, Instant};

use anyhow::Context;
use sqlx::{Connection, PgConnection};
use stead_common::limits;
use stead_tests::{Host, files};

use crate::carts::{self, CartIds, CartLoad};
use crate::load::Until;
use crate::report::{Result, Unit, thousands};
use crate::tokens::SignedTokens;
use crate::{Settings, cluster, distance, process, queries};

const CARTS: CartIds = CartIds::Skewed(1_000_000);
const USERS: usize = 5_000;
/// The long run has so many parts. The first fills the memory and the tables, so the last is compared with the second.
const PARTS: usize = 6;
/// In each direction. Threads that wake up add to it, so the table has the round trip as measured.
const DELAY: Duration = Duration::from_micros(400);
const PINGS: u32 = 200;
const TABLES: [(&str, &str); 3] =
    [("outbox", "effects"), ("timer", "timers"), ("receipt", "receipts of effects")];

pub async fn all(settings: &Settings) -> anyhow::Result<Vec<Result>> {
    let server = cluster::server_with(&[]);
    let (direct, signed) = (server.database(), SignedTokens::new(USERS)?);
    let port = distance::delayed(server.port(), DELAY)?;
    let url = direct.replace(&format!(":{}/", server.port()), &format!(":{port}/"));
    let mut nodes = Vec::new();
    for _ in 0..3 {
        nodes.push(signed.trusted_by(cluster::options(&url)).start().await);
    }
    cluster::settle(&nodes.iter().collect::<Vec<_>>()).await?;
    let mut database = PgConnection::connect(&direct).await?;
    keep_receipts_for(settings.shop_for / (2 * PARTS as u32), &mut database).await?;
    let source = |file| std::fs::read_to_string(files::source("tests/guests/shop").join(file));
    let project = files::script_project(&source("app.proto")?, &source("index.js")?);
    nodes[0].stead(&["deploy", &project.path().to_string_lossy()]).await.ok();

    let kinds = [
        (70, CartLoad::new("GET", "/carts/{id}", "", CARTS)),
        (22, CartLoad::add(CARTS).with_key()),
        (3, CartLoad::new("POST", "/cart/{id}/checkout", "", CARTS).with_key()),
        (5, CartLoad::new("GET", "/fullest", "", CARTS)),
    ]
    .map(|(percent, load)| (percent, load.with_tokens(signed.tokens.clone())));
    let addresses: Vec<&str> = nodes.iter().map(|node| node.services.address()).collect();
    let mut most = Result::new("requests, as many as possible", Unit::PerSecond);
    let trip = round_trip(&url).await?;
    // The first round waits for the other nodes to have the module.
    for round in 0..=settings.rounds {
        let measured = carts::mixed(&addresses, &kinds, Until::Elapsed(3 * settings.time)).await?;
        if round > 0 {
            most.measured(measured);
        }
    }
    queries::caught_up(&nodes[0]).await?;

    let part = Until::Paced(settings.shop_for / PARTS as u32, most.median() as u32 / 2);
    let mut rate = Result::new(
        &format!("requests, {} s at half that rate", settings.shop_for.as_secs()),
        Unit::PerSecond,
    );
    let mut figures = Vec::new();
    for _ in 0..PARTS {
        let measured = carts::mixed(&addresses, &kinds, part).await?;
        let p99 = f64::from(measured.percentile_us(99)) / 1_000.0;
        figures.push(state(p99, &nodes, &mut database).await?);
        rate.measured(measured);
    }
    let (last, second) = (figures.pop().context("no part")?, &figures[1]);
    let mut rows = vec![trip, most, rate];
    for (mut row, before) in last.into_iter().zip(second) {
        let count = row.note.take().map(|count| format!(", {count}")).unwrap_or_default();
        row.note = Some(row.compared(before, "that at a third of the time") + &count);
        rows.push(row);
    }
    Ok(rows)
}

/// Receipts are kept for a day, so a shorter run would never see them deleted and their space used again.
/// The receipts of clients are in partitions, which are emptied as a whole and need no such proof.
async fn keep_receipts_for(time: Duration, database: &mut PgConnection) -> anyhow::Result<()> {
    let less_ms = limits::IDEMPOTENCY_KEPT.saturating_sub(time).as_millis();
    let sql = format!(
        "CREATE FUNCTION age() RETURNS trigger LANGUAGE plpgsql AS \
            'BEGIN NEW.expires_at_ms := NEW.expires_at_ms - {less_ms}; RETURN NEW; END'; \
         CREATE TRIGGER age BEFORE INSERT ON receipt FOR EACH ROW EXECUTE FUNCTION age()"
    );
    sqlx::raw_sql(sqlx::AssertSqlSafe(sql)).execute(database).await?;
    Ok(())
}

async fn round_trip(url: &str) -> anyhow::Result<Result> {
    let (mut connection, start) = (PgConnection::connect(url).await?, Instant::now());
    for _ in 0..PINGS {
        connection.ping().await?;
    }
    Ok(Result::of(
        "round trip from a node to PostgreSQL",
        Unit::Ms,
        (start.elapsed() / PINGS).as_secs_f64() * 1_000.0,
    ))
}

/// The figures that should not grow.
async fn state(
    p99_ms: f64,
    nodes: &[Host],
    database: &mut PgConnection,
) -> anyhow::Result<Vec<Result>> {
    let memory: anyhow::Result<u64> =
        nodes.iter().map(|node| process::resident_kib(node.pid())).sum();
    let mut rows = vec![
        Result::of("p99 at the end", Unit::Ms, p99_ms),
        Result::of("memory of the three nodes", Unit::Kib, memory? as f64),
    ];
    for (table, name) in TABLES {
        let sql = format!("SELECT pg_total_relation_size('{table}'), count(*) FROM {table}");
        let (bytes, count): (i64, i64) =
            sqlx::query_as(sqlx::AssertSqlSafe(sql)).fetch_one(&mut *database).await?;
        let mut row = Result::of(&format!("table of {name}"), Unit::Bytes, bytes as f64);
        row.note = Some(format!("{} rows", thousands(count as f64)));
        rows.push(row);
    }
    Ok(rows)
}
