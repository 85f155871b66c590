//! Measures commands from NATS against commands from HTTP with an idempotency key, and publishing under full load.

use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use bytes::Bytes;
use serde_json::json;
use stead_tests::endings::number;
use stead_tests::nats::NatsServer;
use stead_tests::postgres::Server;
use stead_tests::{Host, files};

use crate::load::{self, Until};
use crate::measures::call;
use crate::report::{Result, Unit};
use crate::{Settings, cluster};

const CONNECTIONS: usize = 64;
/// For each sensor and each second of a round.
const MESSAGES: usize = 10;
const LOOK_EVERY: Duration = Duration::from_millis(20);
const STALLS_AFTER: Duration = Duration::from_secs(120);
const SHUTDOWN: Duration = Duration::from_secs(60);

pub async fn all(settings: &Settings) -> anyhow::Result<Vec<Result>> {
    let mut rows = Vec::new();
    for name in ["SQLite", "PostgreSQL"] {
        eprintln!("  {name}");
        let server = (name == "PostgreSQL").then(|| cluster::server_with(&[]));
        let nats = NatsServer::start(&["t.>"]).await.context("nats-server is missing")?;
        let mut measured = subscribed(&nats, server.as_ref(), settings).await?;
        measured.extend(published(&nats, server.as_ref(), settings).await?);
        rows.extend(measured.into_iter().map(|row| row.of_store(name)));
    }
    Ok(rows)
}

async fn host(
    nats: &NatsServer,
    server: Option<&Server>,
    guest: &str,
    topics: &[&str],
) -> anyhow::Result<Host> {
    let topics: Vec<String> = topics.iter().map(|topic| format!("{topic}=t.{topic}")).collect();
    connected(&format!("nats://{}", nats.address), server, guest, &topics).await
}

pub async fn connected(
    url: &str,
    server: Option<&Server>,
    guest: &str,
    topics: &[String],
) -> anyhow::Result<Host> {
    let host = cluster::single_node(server, |options| options.env("STEAD_BROKERS", url)).await?;
    host.stead(&["deploy", &files::guest(guest).to_string_lossy(), "--topic", &topics.join(",")])
        .await
        .ok();
    Ok(host)
}

/// Waits until the counters with this result have together reached `count`.
async fn reaches(host: &Host, result: &str, count: usize) -> anyhow::Result<()> {
    let (start, label) = (Instant::now(), format!("result=\"{result}\"}} "));
    loop {
        let metrics = host.metrics().await;
        let lines = metrics.lines().filter(|line| line.starts_with("stead_topic_messages_total"));
        let found: usize =
            lines.filter_map(|line| line.split_once(&label)?.1.parse::<usize>().ok()).sum();
        if found >= count {
            return Ok(());
        }
        ensure!(start.elapsed() < STALLS_AFTER, "{found} of {count} messages were {result}");
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

async fn subscribed(
    nats: &NatsServer,
    server: Option<&Server>,
    settings: &Settings,
) -> anyhow::Result<Vec<Result>> {
    let host = host(nats, server, "readings", &["readings", "alerts"]).await?;
    let send = async |readings: &[String]| {
        host.signal(libc::SIGSTOP);
        tokio::task::block_in_place(|| {
            nats.client().publish("t.readings", &[], readings.iter().map(String::as_bytes))
        });
        host.signal(libc::SIGCONT);
    };
    let rows = against_http(&host, "NATS", send, settings).await?;
    host.terminate(SHUTDOWN).await;
    Ok(rows)
}

/// `send` keeps the messages from the host until it returns, so that storing them takes no processor time from reading them.
pub async fn against_http(
    host: &Host,
    broker: &str,
    mut send: impl AsyncFnMut(&[String]),
    settings: &Settings,
) -> anyhow::Result<Vec<Result>> {
    let count = MESSAGES * settings.carts * settings.time.as_secs() as usize;
    let reading = |at: usize| {
        json!({"sensor": format!("sensor-{}", at % settings.carts), "celsius": 20}).to_string()
    };
    let readings: Vec<String> = (0..count).map(reading).collect();
    let mut http = Result::new("commands over HTTP with a key", Unit::PerSecond);
    let mut messages = Result::new(&format!("commands from {broker}"), Unit::PerSecond);
    // The first round loads the entities.
    for round in 0..=settings.rounds {
        let keyed = |(at, body): (usize, &String)| {
            let key = ((round * count + at) as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15);
            let headers = format!("application/json\r\nidempotency-key: {key:016x}");
            load::request("POST", "/com.example.readings.Sensors/Record", &headers, body.as_bytes())
        };
        let requests: Vec<Bytes> = readings.iter().enumerate().map(keyed).collect();
        let called = call(host.services.address(), &requests, CONNECTIONS, Until::Sent).await?;
        send(&readings).await;
        let start = Instant::now();
        reaches(host, "delivered", (round + 1) * count).await?;
        if round > 0 {
            messages.value(count as f64 / start.elapsed().as_secs_f64());
            http.measured(called);
        }
    }
    let stored = number(&host.services.get("/sensors/sensor-0").await.ok()["readings"]) as usize;
    ensure!(
        stored == 2 * (settings.rounds + 1) * count / settings.carts,
        "a sensor has {stored} readings"
    );
    messages.note = Some(messages.compared(&http, "HTTP"));
    Ok(vec![http, messages])
}

async fn published(
    nats: &NatsServer,
    server: Option<&Server>,
    settings: &Settings,
) -> anyhow::Result<Vec<Result>> {
    let host =
        host(nats, server, "topics", &["notes", "news", "calls", "events", "shouts", "echoes"])
            .await?;
    let add = |at| {
        load::request(
            "POST",
            "/topics.v1.Logs/Add",
            "application/json",
            json!({"id": format!("log-{at}")}).to_string().as_bytes(),
        )
    };
    let requests: Vec<Bytes> = (0..settings.carts).map(add).collect();
    let mut commands = Result::new("commands whose events are published", Unit::PerSecond);
    let mut lag = Result::new("from the last of them until all are in NATS", Unit::Ms);
    let mut sent = 0;
    let mut write_for = async |time| {
        let called =
            call(host.services.address(), &requests, CONNECTIONS, Until::Elapsed(time)).await?;
        let start = Instant::now();
        sent += called.calls as usize;
        reaches(&host, "published", sent).await?;
        anyhow::Ok((called, start.elapsed().as_secs_f64() * 1_000.0))
    };
    for _ in 0..settings.rounds {
        let (called, lag_ms) = write_for(settings.time).await?;
        lag.value(lag_ms);
        commands.measured(called);
    }
    // A publisher that does not keep up would be ten times as far behind.
    let (_, late_ms) = write_for(10 * settings.time).await?;
    let mut late = Result::of("the same after a load ten times as long", Unit::Ms, late_ms);
    late.note = Some(format!("{:.2}× the row above", late_ms / lag.median()));
    Ok(vec![commands, lag, late])
}
