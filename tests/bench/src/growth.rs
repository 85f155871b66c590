//! Measures commands on a large store against those on a store of a tenth of its size.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, ensure};
use bytes::Bytes;
use futures_util::future::try_join_all;
use stead_common::config::Secret;
use stead_common::telemetry::Metrics;
use stead_common::{Address, Message, Seq, clock, limits};
use stead_journal::postgres::{self, Claim, PgStore};
use stead_journal::sqlite::SqliteStore;
use stead_journal::{EntityWrite, Fence, OwnedShards, Receipt, Store, VIEW_RECORDS};
use stead_tests::host::Options;
use stead_tests::postgres::Server;
use stead_tests::rng::Rng;
use stead_tests::{Host, cart};
use tempfile::TempDir;

use crate::carts::{CartId, CartIds, CartLoad};
use crate::report::{Result, Unit, thousands};
use crate::{Settings, cluster, process};

const EVENTS_PER_CART: u64 = 10;
const CARTS_AT_ONCE: usize = 400;
const QUIET_FOR: Duration = Duration::from_secs(2);
const PACKED_WITHIN: Duration = Duration::from_secs(20 * 60);
const EVENT_TYPE: &str = "com.example.shoppingcart.persistence.ItemAdded";
/// One kettle.
const EVENT: &[u8] = b"\x0a\x12\x0a\x06kettle\x12\x06Kettle\x18\x01";
/// The record of `retention/survey.rs` in a store that nodes have written. Without it, a node takes the store for one
/// of an earlier release, and reads every entity once during the measurement.
const SURVEYED: &[u8] = b"\x08\x01";

pub async fn all(settings: &Settings) -> anyhow::Result<Vec<Result>> {
    let sizes = [settings.grown_carts / 10, settings.grown_carts];
    // With the default cache of 128 MB.
    let server = Server::start(&["max_wal_size=4GB"]);
    let (mut stores, mut rows) = (Vec::new(), Vec::new());
    for carts in sizes {
        eprintln!("  storing {carts} carts");
        let dir = tempfile::tempdir()?;
        let url = server.database();
        tokio::try_join!(fill_sqlite(dir.path(), carts), fill_postgres(&url, carts))?;
        stores.push((dir, url));
    }
    let database = stores[1].1.rsplit('/').next().unwrap_or_default();
    let bytes: f64 = server.sql(database, "SELECT pg_total_relation_size('journal')").parse()?;
    let beyond = bytes / (EVENTS_PER_CART * sizes[1]) as f64 - EVENT.len() as f64;
    // Else the measurement would pay for the filling.
    for (_, url) in &stores {
        server.sql(url.rsplit('/').next().unwrap_or_default(), "VACUUM ANALYZE");
    }
    server.sql("postgres", "CHECKPOINT");
    for name in ["SQLite", "PostgreSQL"] {
        let mut hosts = Vec::new();
        for store in &stores {
            hosts.push(start(name == "PostgreSQL", store, settings.carts).await?);
        }
        rows.extend(commands(&hosts, sizes, settings).await?.map(|row| row.of_store(name)));
    }
    rows.push(
        Result::of("an event, beyond its own size", Unit::Bytes, beyond).of_store("PostgreSQL"),
    );
    Ok(rows)
}

async fn fill_sqlite(dir: &Path, carts: u64) -> anyhow::Result<()> {
    let store = SqliteStore::open(dir).await?;
    fill(&store, &OwnedShards::alone(), carts).await
}

async fn fill_postgres(url: &str, carts: u64) -> anyhow::Result<()> {
    let url = Secret::new(url);
    let shards =
        OwnedShards::of_member(postgres::prepare(&url, cluster::SHARDS as u32).await?.shards);
    let claim = Claim::take(&url).await?;
    for (shard, epoch) in claim.shards() {
        shards.grant(*shard, *epoch);
    }
    let store = PgStore::open(&url, shards.clone(), Metrics::default()).await?;
    fill(&store, &shards, carts).await?;
    ensure!(claim.release().await?, "a node has taken shards");
    Ok(())
}

/// Writes what commands would have, only faster: each cart gets its events between those of others, and one receipt.
async fn fill(store: &dyn Store, shards: &OwnedShards, carts: u64) -> anyhow::Result<()> {
    let (now_ms, mut random) = (clock::unix_ms(), Rng::new(carts));
    for first in (0..carts).step_by(CARTS_AT_ONCE) {
        let mut lanes = vec![Vec::new(); store.lanes()];
        for after in 0..EVENTS_PER_CART {
            for cart in (first..carts).take(CARTS_AT_ONCE) {
                let address = Address::new("shopping-cart", CartId(cart).to_string());
                let shard = shards.shard_of(&address);
                let fence = Fence { shard, epoch: shards.epoch(shard).context("no epoch")? };
                let receipt = (after == 0).then(|| Receipt {
                    key: format!("{:036x}", random.number()),
                    request_hash: [1; 32],
                    reply: Bytes::from_static(&[0; 30]),
                    expires_at_ms: now_ms + limits::IDEMPOTENCY_KEPT.as_millis() as u64,
                    ..Receipt::default()
                });
                let (events, empty) = (
                    vec![Message::new(EVENT_TYPE, EVENT)],
                    EntityWrite::new(address, fence, Seq(after), now_ms),
                );
                let write = EntityWrite { events, receipt, ..empty };
                lanes[shard.0 as usize % store.lanes()].push(write);
            }
        }
        let fenced = try_join_all(lanes.iter().map(|batch| store.commit(batch, &[]))).await?;
        ensure!(fenced.iter().all(Vec::is_empty), "writes were fenced");
    }
    let surveyed = Message::new("stead.RetentionRecord", SURVEYED);
    ensure!(store.swap_view_row(VIEW_RECORDS, " retention", None, &surveyed).await?, "not empty");
    store.close().await;
    Ok(())
}

async fn start(
    is_postgres: bool,
    (dir, url): &(TempDir, String),
    hot: usize,
) -> anyhow::Result<Host> {
    let options =
        if is_postgres { cluster::options(url) } else { Options::default().data(dir.path()) };
    let host = options.env("STEAD_HOT_ENTITIES", &(2 * hot).to_string()).start().await;
    if is_postgres {
        cluster::settle(&[&host]).await?;
    }
    host.deploy(cart::GUEST).await;
    let stored = host.cart(&CartId(0).to_string()).await;
    ensure!(
        stored.get("kettle") == Some(&(EVENTS_PER_CART as i64)),
        "the first cart has {stored:?}"
    );
    packed(&host).await?;
    Ok(host)
}

/// Commits do not wait for SQLite's packer. A host that catches up would slow down the one that it is compared with.
async fn packed(host: &Host) -> anyhow::Result<()> {
    let until = clock::now() + PACKED_WITHIN;
    loop {
        ensure!(clock::now() < until, "the host still writes after {PACKED_WITHIN:?} without load");
        let before = process::written_bytes(host.pid())?;
        tokio::time::sleep(QUIET_FOR).await;
        if process::written_bytes(host.pid())? == before {
            return Ok(());
        }
    }
}

async fn commands(
    hosts: &[Host],
    sizes: [u64; 2],
    settings: &Settings,
) -> anyhow::Result<[Result; 2]> {
    let events = thousands((EVENTS_PER_CART * sizes[1]) as f64);
    let measure = async |what: &str, among: [u64; 2]| {
        let mut rows = [0, 1].map(|_| {
            Result::new(&format!("command with a key to {what}, {events} events"), Unit::PerSecond)
        });
        // The first round loads the carts.
        for round in 0..=settings.rounds {
            for ((host, carts), row) in hosts.iter().zip(among).zip(&mut rows) {
                let load = CartLoad::add(CartIds::Among(carts)).with_key();
                let measured = load.run(host.services.address(), settings.time).await?;
                if round > 0 {
                    row.measured(measured);
                }
            }
        }
        let [small, mut large] = rows;
        large.note = Some(large.compared(&small, "a tenth"));
        anyhow::Ok(large)
    };
    Ok([
        measure("a loaded cart", [settings.carts as u64; 2]).await?,
        measure("any cart", sizes).await?,
    ])
}
