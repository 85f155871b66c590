//! Measures expiry, purging and erasure on both stores, each against the same host at another time.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use bytes::Bytes;
use serde_json::json;
use stead_tests::endings::{number, purges};
use stead_tests::postgres::Server;
use stead_tests::{Host, cart};

use crate::load::{self, Measured, Requests, Until};
use crate::measures::{add, call};
use crate::report::{Result, Unit};
use crate::{Settings, cluster, process};

const CONNECTIONS: usize = 64;
/// The load of sessions is looked at after each of so many parts. A session lives for one.
const PARTS: usize = 20;
/// PostgreSQL's default. A short run vacuums more often, so that it has as many cycles as the full one.
const VACUUM_EVERY_MAX: Duration = Duration::from_secs(60);
const ERASED_EVENTS: usize = 10_000;
const LOOK_EVERY: Duration = Duration::from_millis(100);
/// A large backlog takes longer than anybody would watch it.
const BACKLOG_WATCHED_FOR: Duration = Duration::from_secs(60);

pub async fn all(settings: &Settings) -> anyhow::Result<Vec<Result>> {
    let vacuum_every = (settings.sessions_for / 10).clamp(Duration::from_secs(1), VACUUM_EVERY_MAX);
    let naptime = format!("autovacuum_naptime={}", vacuum_every.as_secs());
    let mut rows = Vec::new();
    for name in ["SQLite", "PostgreSQL"] {
        let server = (name == "PostgreSQL").then(|| cluster::server_with(&[&naptime]));
        let store = MeasuredStore { name, server };
        rows.extend(sessions(&store, settings).await?);
        rows.extend(backlog(&store, settings).await?);
        rows.push(erasure(&store, settings).await?);
    }
    Ok(rows)
}

struct MeasuredStore {
    name: &'static str,
    server: Option<Server>,
}

impl MeasuredStore {
    /// A host on an empty store.
    async fn host(&self, guest: &str) -> anyhow::Result<Host> {
        let (name, value) = stead_tests::endings::BRIEF_TOMBSTONES;
        let host =
            cluster::single_node(self.server.as_ref(), |options| options.env(name, value)).await?;
        host.deploy(guest).await;
        Ok(host)
    }

    fn row(&self, what: &str, unit: Unit) -> Result {
        Result::new(what, unit).of_store(self.name)
    }
}

/// Creates sessions with new ids at full speed. `idle` gets the number of each, and says when it expires.
async fn log_in(
    host: &Host,
    until: Until,
    idle: impl Fn(u64) -> Duration + Send + Sync + 'static,
) -> anyhow::Result<Measured> {
    static IDS: AtomicU64 = AtomicU64::new(0);
    let first = IDS.load(Ordering::Relaxed);
    let make = move |request: &mut Vec<u8>| {
        let number = IDS.fetch_add(1, Ordering::Relaxed);
        // Ids of sessions are random, so they go to all pages of an index.
        let path = format!("/sessions/{:016x}", number.wrapping_mul(0x9e37_79b9_7f4a_7c15));
        let body = json!({"user": "u", "idleSeconds": idle(number - first).as_secs().max(1)});
        request.extend(load::request(
            "POST",
            &path,
            "application/json",
            body.to_string().as_bytes(),
        ));
    };
    load::run(&[host.services.address()], Requests::Made(Arc::new(make)), CONNECTIONS, until).await
}

/// The same for about so many sessions.
async fn log_in_many(
    host: &Host,
    count: usize,
    idle: impl Fn() -> Duration + Send + Sync + 'static,
) -> anyhow::Result<Measured> {
    static ARE_SENT: AtomicBool = AtomicBool::new(false);
    ARE_SENT.store(false, Ordering::Relaxed);
    let counted = move |number: u64| {
        ARE_SENT.store(number + 1 >= count as u64, Ordering::Relaxed);
        idle()
    };
    log_in(host, Until::Set(&ARE_SENT), counted).await
}

/// Divides `time` into equal parts, and calls `look` at the end of each.
async fn after_each_part<T>(time: Duration, look: impl AsyncFn() -> T) -> Vec<T> {
    let (start, mut found) = (tokio::time::Instant::now(), Vec::new());
    for part in 1..=PARTS as u32 {
        tokio::time::sleep_until(start + time * part / PARTS as u32).await;
        found.push(look().await);
    }
    found
}

/// Sessions are created as fast as the host takes them, while the earlier ones expire.
async fn sessions(store: &MeasuredStore, settings: &Settings) -> anyhow::Result<Vec<Result>> {
    eprintln!("  {}: sessions that expire", store.name);
    let (host, time) = (store.host("sessions").await?, settings.sessions_for);
    let size = async || number(&host.admin.get("/v1/store/usage").await.ok()["diskBytes"]);
    let count =
        async || (host.metric("stead_commands_total").await, purges(&host, "removed").await as f64);
    let (load, sizes, counts) = tokio::join!(
        log_in(&host, Until::Elapsed(time), move |_| time / PARTS as u32),
        after_each_part(time, size),
        after_each_part(time, count),
    );
    let (load, (created, removed)): (_, (Vec<f64>, Vec<f64>)) = (load?, counts.into_iter().unzip());
    let (half, end) = (PARTS / 2 - 1, PARTS - 1);
    let rate = |counts: &[f64]| (counts[end] - counts[half]) / (time / 2).as_secs_f64();
    let overdue = |part: usize| (created[part - 1] - removed[part]).max(0.0);

    let mut creating = store.row("sessions created while others end", Unit::PerSecond);
    creating.value(rate(&created));
    creating.note = Some(format!("p99 {} ms", load.percentile_us(99) / 1_000));
    let mut ending = store.row("sessions expired and purged meanwhile", Unit::PerSecond);
    ending.value(rate(&removed));
    ending.note = Some(format!(
        "{}; {:.0} overdue at half the time, {:.0} at the end",
        ending.compared(&creating, "those created"),
        overdue(half),
        overdue(end)
    ));
    let largest = |quarter: usize| {
        let of_quarter = sizes.iter().skip(quarter * PARTS / 4).take(PARTS / 4);
        of_quarter.max().map_or(0.0, |bytes| *bytes as f64)
    };
    let mut size =
        store.row(&format!("size on disk after {} s of that", time.as_secs()), Unit::Bytes);
    size.value(largest(3));
    size.note = Some(format!("{:.2}× that at half the time", largest(3) / largest(1)));
    eprintln!("    bytes on disk: {sizes:?}");
    Ok(vec![creating, ending, size])
}

/// Sessions expire in the same second. The first half of them ends beside commands, the second alone.
async fn backlog(store: &MeasuredStore, settings: &Settings) -> anyhow::Result<Vec<Result>> {
    let count = settings.purged_entities;
    eprintln!("  {}: {count} sessions that expire at once", store.name);
    let (host, longest) = (store.host("sessions").await?, Duration::from_mins(30));
    host.deploy(cart::GUEST).await;
    let busy: Vec<Bytes> = (0..settings.carts).map(|it| add(&format!("busy-{it}"), 1)).collect();
    let commands = async |until| call(host.services.address(), &busy, CONNECTIONS, until).await;
    let mut calm = store.row("commands without a backlog", Unit::PerSecond);
    commands(Until::Elapsed(settings.time)).await?;
    for _ in 0..settings.rounds.div_ceil(2) {
        calm.measured(commands(Until::Elapsed(settings.time)).await?);
    }

    // None should expire before all are created. The probe is faster, because it needs little new memory.
    let probe = log_in_many(&host, count / 20, move || longest).await?;
    let needed = Duration::from_secs_f64(count as f64 / probe.per_second() * 3.0 + 2.0);
    let due = Instant::now() + needed.min(longest);
    let created =
        log_in_many(&host, count, move || due.saturating_duration_since(Instant::now())).await?;
    let (count, is_late) = (created.calls as usize, Instant::now() > due);
    let mut creating = store.row("sessions created while none ends", Unit::PerSecond);
    creating.note = is_late.then(|| "some expired too early".into());
    creating.measured(created);
    tokio::time::sleep_until(due.into()).await;

    static IS_WATCHED: AtomicBool = AtomicBool::new(false);
    IS_WATCHED.store(false, Ordering::Relaxed);
    let first_half = async {
        let watched = watch(&host, count / 2).await;
        IS_WATCHED.store(true, Ordering::Relaxed);
        watched
    };
    let (measured, first_half) = tokio::join!(commands(Until::Set(&IS_WATCHED)), first_half);
    let (measured, (beside_commands, resident)) = (measured?, first_half?);
    let mut beside = store.row(
        &format!("ending a backlog of {} beside commands", settings.purged_entities),
        Unit::PerSecond,
    );
    beside.value(beside_commands);
    let mut alone = store.row("ending it alone", Unit::PerSecond);
    alone.value(watch(&host, count).await?.0);
    alone.note = Some(alone.compared(&creating, "those created"));
    let mut slowed = store.row("commands beside the backlog", Unit::PerSecond);
    slowed.note = Some(format!("{:.2}× those without it", measured.per_second() / calm.mean()));
    slowed.measured(measured);
    let mut memory = store.row("most memory of the host meanwhile", Unit::Kib);
    let most = resident.iter().copied().fold(0.0, f64::max);
    memory.value(most);
    let first = resident.first().context("no memory was read")?;
    memory.note = Some(format!("{:.2}× that at its start", most / first));
    Ok(vec![creating, alone, beside, calm, slowed, memory])
}

/// Watches the host until it has removed so many entities. Returns how many went in a second, and its memory meanwhile.
async fn watch(host: &Host, count: usize) -> anyhow::Result<(f64, Vec<f64>)> {
    let (start, early, mut resident) = (Instant::now(), purges(host, "removed").await, Vec::new());
    ensure!(early < count, "all were purged at once; measure with more entities");
    let mut removed = early;
    while removed < count && start.elapsed() < BACKLOG_WATCHED_FOR {
        resident.push(process::resident_kib(host.pid())? as f64);
        tokio::time::sleep(LOOK_EVERY).await;
        removed = purges(host, "removed").await;
    }
    ensure!(removed > early, "the purge stands still after {early} entities");
    Ok(((removed - early) as f64 / start.elapsed().as_secs_f64(), resident))
}

async fn erasure(store: &MeasuredStore, settings: &Settings) -> anyhow::Result<Result> {
    eprintln!("  {}: erasing", store.name);
    let host = store.host(cart::GUEST).await?;
    let mut row = store.row("erasing an entity of 10,000 events", Unit::Ms);
    let mut writing = Result::new("writing", Unit::Ms);
    for round in 0..settings.rounds {
        let id = format!("long-{round}");
        let events = vec![add(&id, 1); ERASED_EVENTS];
        let written = call(host.services.address(), &events, CONNECTIONS, Until::Sent).await?;
        writing.value(written.seconds * 1_000.0);
        let (path, start) = (format!("/v1/entities/{}/{id}:erase", cart::SERVICE), Instant::now());
        let report = host.admin.post(&path, &json!({})).await.ok();
        row.value(start.elapsed().as_secs_f64() * 1_000.0);
        ensure!(number(&report["entities"][0]["events"]) == ERASED_EVENTS as u64, "{report}");
    }
    row.note = Some(row.compared(&writing, "the time of writing them"));
    Ok(row)
}
