//! Measures replicated entities: on one node, and between the nodes of a cluster.
//!
//! The load increments 1,000 durable counters at consistency `local`. Clusters get a fixed 5,000 updates a second, plus
//! those of the probes that time visibility. Traffic is all TCP between nodes, with TLS; each node sends to every other.

use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use bytes::Bytes;
use prost::Message as _;
use serde_json::json;
use stead_tests::cart::GUEST;
use stead_tests::cluster::relay::Relay;
use stead_tests::cluster::{Cluster, Setup};
use stead_tests::eventually::becomes;
use stead_tests::{Client, Host};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::task::JoinSet;

use crate::load::{self, Until};
use crate::measures::{add, big, call, get};
use crate::report::{Result, Unit};
use crate::{Settings, process};

const MODEL: &str = "replicated-model";
const INCREMENT: &str = "/replicated.model.Counters/Increment";
const CONNECTIONS: usize = 64;
/// The counters that the loads change.
const COUNTERS: usize = 1_000;
const KEY_BYTES: usize = 8;
const UPDATES_PER_SECOND: usize = 5_000;
/// Divisible by each number of nodes.
const STEADY_CONNECTIONS: usize = 30;
const PROBES: usize = 6;
const LOOK_EVERY: Duration = Duration::from_millis(4);
const PARTITION: Duration = Duration::from_secs(10);
const EQUAL_WITHIN: Duration = Duration::from_secs(60);

pub async fn all(settings: &Settings) -> anyhow::Result<Vec<Result>> {
    let mut rows = Vec::from(rates(&settings.interleaved()).await?);
    rows.push(memory(settings).await?);
    let mut cluster = Setup::nodes(2).relayed().start(GUEST).await;
    cluster.host(0).deploy(MODEL).await;
    let mut traffic_rows = Vec::new();
    for nodes in [2, 3, 5] {
        eprintln!("  {nodes} nodes");
        grow(&mut cluster, nodes).await?;
        traffic_rows.push(traffic(settings, &cluster).await?);
        if nodes == 3 {
            rows.extend(visibility(settings, &cluster).await?);
            rows.push(partition(&cluster).await?);
        }
    }
    rows.extend(traffic_rows);
    Ok(rows)
}

fn key(number: usize) -> String {
    format!("{number:0KEY_BYTES$}")
}

fn increment(number: usize) -> Bytes {
    // A string encodes as a message that has it as its first field.
    load::request("POST", INCREMENT, "application/proto", &key(number).encode_to_vec())
}

async fn count(services: &Client, id: &str) -> anyhow::Result<u64> {
    let answer = services.get(&format!("/counters/{id}")).await.ok();
    Ok(answer["state"].as_str().context("an answer without a state")?.parse()?)
}

async fn rates(settings: &Settings) -> anyhow::Result<[Result; 2]> {
    eprintln!("  increments");
    let mut rows = [
        Result::new("read of a cart", Unit::PerSecond).detail(),
        Result::new("increment, one node", Unit::PerSecond),
    ];
    let host = big().start().await;
    host.deploy(GUEST).await;
    host.deploy(MODEL).await;
    let services = host.services.address();
    let first: Vec<_> = (0..COUNTERS).flat_map(|n| [add(&key(n), 1), increment(n)]).collect();
    call(services, &first, CONNECTIONS, Until::Sent).await?;
    let reads: Vec<_> = (0..COUNTERS).map(|n| get(&key(n))).collect();
    let increments: Vec<_> = (0..COUNTERS).map(increment).collect();
    for _ in 0..settings.rounds {
        for (row, requests) in rows.iter_mut().zip([&reads, &increments]) {
            row.measured(
                call(services, requests, CONNECTIONS, Until::Elapsed(settings.time)).await?,
            );
        }
    }
    rows[1].note = Some(rows[1].compared(&rows[0], "a read"));
    Ok(rows)
}

async fn memory(settings: &Settings) -> anyhow::Result<Result> {
    eprintln!("  memory");
    let counters = settings.populations.last().copied().unwrap_or(COUNTERS);
    let host = Host::with_guest(MODEL).await;
    let mut resident_kib = [0; 2];
    for (half, kib) in resident_kib.iter_mut().enumerate() {
        let requests: Vec<_> = (half * counters..(half + 1) * counters).map(increment).collect();
        call(host.services.address(), &requests, CONNECTIONS, Until::Sent).await?;
        *kib = process::resident_kib(host.pid())?;
    }
    let mut row = Result::new("memory of a counter, without its key", Unit::Bytes);
    let grown = (resident_kib[1] as f64 - resident_kib[0] as f64) * 1_024.0;
    row.value(grown / counters as f64 - KEY_BYTES as f64);
    row.note = Some(format!("{counters} counters"));
    Ok(row)
}

/// Returns when the cluster has so many nodes, and each has changed each counter.
async fn grow(cluster: &mut Cluster, nodes: usize) -> anyhow::Result<()> {
    while cluster.len() < nodes {
        cluster.add().await;
    }
    let increments: Vec<_> = (0..COUNTERS).map(increment).collect();
    for services in cluster.services() {
        let look = async || services.get("/model/Voters/any").await.json();
        becomes("the nodes know each other", json!({"state": nodes.to_string()}), look).await;
        call(services.address(), &increments, CONNECTIONS, Until::Sent).await?;
    }
    Ok(())
}

fn relays(cluster: &Cluster) -> impl Iterator<Item = &Relay> {
    (0..cluster.len()).filter_map(|node| cluster.node(node).peer.as_ref())
}

/// Sends increments at a steady rate, the same number to each node. Returns how many were acknowledged.
async fn steady(cluster: &Cluster, time: Duration) -> anyhow::Result<u64> {
    let every = Duration::from_secs_f64(STEADY_CONNECTIONS as f64 / UPDATES_PER_SECOND as f64);
    let mut connections = JoinSet::new();
    for number in 0..STEADY_CONNECTIONS {
        let address = cluster.host(number % cluster.len()).services.address();
        let mut stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        connections.spawn(async move {
            let (start, mut ticks) = (Instant::now(), tokio::time::interval(every));
            let (first, mut sent, mut buffer) =
                (number * COUNTERS / STEADY_CONNECTIONS, 0, [0; 4_096]);
            while start.elapsed() < time {
                ticks.tick().await;
                stream.write_all(&increment((first + sent) % COUNTERS)).await?;
                load::read_response(&mut stream, &mut buffer).await?;
                sent += 1;
            }
            anyhow::Ok(sent as u64)
        });
    }
    connections.join_all().await.into_iter().sum()
}

async fn traffic(settings: &Settings, cluster: &Cluster) -> anyhow::Result<Result> {
    let name = format!("traffic for an update, {} nodes", cluster.len());
    let mut row = Result::new(&name, Unit::Bytes);
    let carried = || relays(cluster).map(Relay::carried_bytes).sum::<u64>();
    let before = carried();
    let updates = steady(cluster, settings.time * settings.rounds as u32).await?;
    row.value((carried() - before) as f64 / updates as f64);
    Ok(row)
}

async fn visibility(settings: &Settings, cluster: &Cluster) -> anyhow::Result<[Result; 2]> {
    let time = settings.time * settings.rounds as u32;
    let mut probes: JoinSet<_> = (0..PROBES).map(|n| probe(cluster.services(), n, time)).collect();
    let mut rate = Result::new("updates, 3 nodes", Unit::PerSecond);
    let updates = steady(cluster, time).await?;
    let mut took_ms = Vec::new();
    while let Some(probed) = probes.join_next().await {
        took_ms.extend(probed??);
    }
    rate.value((updates as f64 + took_ms.len() as f64) / time.as_secs_f64());
    took_ms.sort_by(f64::total_cmp);
    let mut visible = Result::new("until an update is visible on all 3 nodes", Unit::Ms);
    visible.spread(took_ms);
    Ok([rate, visible])
}

/// Increments a counter of its own again and again. Returns the times until all nodes had each value.
async fn probe(mut nodes: Vec<Client>, number: usize, time: Duration) -> anyhow::Result<Vec<f64>> {
    let (id, start, mut took_ms) = (format!("probe-{number}"), Instant::now(), Vec::new());
    while start.elapsed() < time {
        nodes.rotate_left(1);
        let sent = Instant::now();
        nodes[0].post(INCREMENT, &json!({ "id": id })).await.ok();
        for other in &nodes[1..] {
            while count(other, &id).await? <= took_ms.len() as u64 {
                ensure!(sent.elapsed() < EQUAL_WITHIN, "an update has not reached a node");
                tokio::time::sleep(LOOK_EVERY).await;
            }
        }
        took_ms.push(sent.elapsed().as_secs_f64() * 1_000.0);
        // Otherwise each update would begin just after a batch has left.
        tokio::time::sleep(Duration::from_millis((took_ms.len() * 7 + number) as u64 % 20)).await;
    }
    Ok(took_ms)
}

async fn partition(cluster: &Cluster) -> anyhow::Result<Result> {
    let nodes = cluster.services();
    let before = equal_sum(&nodes).await?;
    relays(cluster).for_each(Relay::block);
    let updates = steady(cluster, PARTITION).await?;
    relays(cluster).for_each(Relay::heal);
    let healed = Instant::now();
    while equal_sum(&nodes).await? != before + updates {
        ensure!(healed.elapsed() < EQUAL_WITHIN, "the nodes have not counted each update once");
    }
    let mut row = Result::new("convergence after a partition of 10 s", Unit::Ms);
    row.value(healed.elapsed().as_secs_f64() * 1_000.0);
    Ok(row)
}

/// Waits until three nodes agree on each counter, and returns the sum of all.
async fn equal_sum(nodes: &[Client]) -> anyhow::Result<u64> {
    let (start, mut sum) = (Instant::now(), 0);
    for id in (0..COUNTERS).map(key) {
        sum += loop {
            let (a, b, c) = tokio::try_join!(
                count(&nodes[0], &id),
                count(&nodes[1], &id),
                count(&nodes[2], &id)
            )?;
            if a == b && b == c {
                break a;
            }
            ensure!(start.elapsed() < EQUAL_WITHIN, "the nodes differ");
            tokio::time::sleep(LOOK_EVERY).await;
        };
    }
    Ok(sum)
}
