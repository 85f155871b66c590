//! Measures what a deployment costs while it verifies, compares and switches.
//!
//! A verification replays 200 journals of 2,000 events; shorter journals yield fewer events a second. Under the shadow,
//! a fifth of the calls are writes. No call may fail.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::ensure;
use bytes::Bytes;
use serde_json::json;
use stead_tests::{Host, files};
use tempfile::NamedTempFile;

use crate::Settings;
use crate::load::{self, Until};
use crate::measures::{add, big, call, get};
use crate::report::{Result, Unit};

const MODEL: &str = "/stead.tck.v1.EventSourcedModel/Process";
const JOURNALS: usize = 200;
const EVENTS_PER_COMMAND: usize = 500;
const COMMANDS_PER_JOURNAL: usize = 4;
/// The differences are small, so there are more rounds than elsewhere.
const MORE_ROUNDS: usize = 3;
const HOT_CARTS: usize = 1_000;

pub async fn all(settings: &Settings) -> anyhow::Result<Vec<Result>> {
    let mut results = verification(settings).await?;
    results.push(switch(settings).await?);
    results.extend(shadow(settings).await?);
    Ok(results)
}

fn another(guest: &str, version: u8) -> anyhow::Result<NamedTempFile> {
    let file = tempfile::Builder::new().suffix(".wasm").tempfile()?;
    std::fs::write(file.path(), files::another_version(guest, version))?;
    Ok(file)
}

/// Verifies every journal, and returns the events that were read in a second. The module was uploaded before.
async fn verify(host: &Host, file: &NamedTempFile) -> anyhow::Result<f64> {
    let file = file.path().display().to_string();
    let start = Instant::now();
    let verified = host.stead(&["verify", &file, "--verify", "all", "--format", "json"]).await.ok();
    let seconds = start.elapsed().as_secs_f64();
    let report = verified.json();
    ensure!(report["complete"] == true, "not everything was read: {report}");
    Ok(report["events"].as_f64().unwrap_or_default() / seconds)
}

async fn verification(settings: &Settings) -> anyhow::Result<Vec<Result>> {
    eprintln!("  verification");
    let host = big().start().await;
    host.deploy("tck-model").await;
    let emits = vec![json!({"emit": {"value": "x"}}); EVENTS_PER_COMMAND];
    let emitting = |n: usize| {
        let body = json!({"id": format!("e{n}"), "actions": emits}).to_string();
        load::request("POST", MODEL, "application/json", body.as_bytes())
    };
    let emitting: Vec<Bytes> = (0..JOURNALS).map(emitting).collect();
    for _ in 0..COMMANDS_PER_JOURNAL {
        call(host.services.address(), &emitting, 64, Until::Sent).await?;
    }
    host.deploy("shopping-cart").await;
    let durable: Vec<_> = (0..settings.carts).map(|n| add(&format!("u{n}"), 1)).collect();
    call(host.services.address(), &durable, 64, Until::Sent).await?;

    let mut rows = [
        Result::new("verification, idle node", Unit::EventsPerSecond),
        Result::new("write", Unit::PerSecond).detail(),
        Result::new("write during a verification", Unit::PerSecond),
        Result::new("verification during these writes", Unit::EventsPerSecond),
    ];
    let file = another("tck-model", 1)?;
    verify(&host, &file).await?;
    for _ in 0..settings.rounds {
        rows[0].value(verify(&host, &file).await?);
    }
    let (services, rounds) = (host.services.address(), settings.rounds * MORE_ROUNDS);
    for round in 0..rounds {
        eprintln!("  round {} of {rounds}", round + 1);
        // The commands go on for as long as the verification does, and no longer.
        static IS_VERIFIED: AtomicBool = AtomicBool::new(false);
        IS_VERIFIED.store(false, Ordering::Relaxed);
        let verified = async {
            let events = verify(&host, &file).await;
            IS_VERIFIED.store(true, Ordering::Relaxed);
            events
        };
        let (events, commands) =
            tokio::join!(verified, call(services, &durable, 64, Until::Set(&IS_VERIFIED)));
        let commands = commands?;
        let as_long = Until::Elapsed(Duration::from_secs_f64(commands.seconds));
        rows[2].measured(commands);
        rows[3].value(events?);
        rows[1].measured(call(services, &durable, 64, as_long).await?);
    }
    rows[2].note = Some(rows[2].compared(&rows[1], "without"));
    Ok(rows.into())
}

/// The longest wait of a client while 1,000 carts in memory get new code.
async fn switch(settings: &Settings) -> anyhow::Result<Result> {
    eprintln!("  switch");
    let name = "write during a deploy, 16 connections";
    let mut row = Result::new(name, Unit::PerSecond);
    let host = big().start().await;
    host.deploy("shopping-cart").await;
    let carts: Vec<_> = (0..HOT_CARTS).map(|n| add(&format!("u{n}"), 1)).collect();
    call(host.services.address(), &carts, 64, Until::Sent).await?;
    for round in 0..settings.rounds {
        let file = another("shopping-cart", round as u8)?;
        let path = file.path().display().to_string();
        let deploy = async {
            tokio::time::sleep(Duration::from_millis(200)).await;
            host.stead(&["deploy", &path]).await.ok()
        };
        let until = Until::Elapsed(settings.time.max(Duration::from_secs(2)));
        // A call that fails ends the measurement.
        let (_, measured) = tokio::join!(deploy, call(host.services.address(), &carts, 16, until));
        row.measured(measured?);
    }
    Ok(row)
}

async fn shadow(settings: &Settings) -> anyhow::Result<[Result; 2]> {
    eprintln!("  shadow");
    let mut rows = [
        Result::new("calls without a shadow", Unit::PerSecond).detail(),
        Result::new("calls during a shadow", Unit::PerSecond),
    ];
    let host = big().start().await;
    host.deploy("shopping-cart").await;
    let mixed = |n: usize| {
        let user = format!("u{}", n / 5);
        if n.is_multiple_of(5) { add(&user, 1) } else { get(&user) }
    };
    let mixed: Vec<_> = (0..settings.carts * 5).map(mixed).collect();
    let services = host.services.address();
    call(services, &mixed, 64, Until::Sent).await?;
    let file = another("shopping-cart", 1)?;
    // Compiles the module, so that the first shadow begins in time.
    verify(&host, &file).await?;
    let path = file.path().display().to_string();
    let lasts = format!("{}s", settings.time.as_secs() / 2 + 1);
    let (mut compared, mut commands) = (0.0, 0.0);
    for _ in 0..settings.rounds * MORE_ROUNDS {
        let until = Until::Elapsed(settings.time / 2);
        rows[0].measured(call(services, &mixed, 64, until).await?);
        let shadow =
            async { host.stead(&["deploy", &path, "--plan", "--shadow", &lasts]).await.ok() };
        let load = async {
            tokio::time::sleep(Duration::from_millis(500)).await;
            call(services, &mixed, 64, until).await
        };
        let (shadowed, measured) = tokio::join!(shadow, load);
        let measured = measured?;
        let told = shadowed.stderr.lines().find_map(|line| line.strip_prefix("compared "));
        let told = told.and_then(|line| line.split(' ').next()?.parse::<f64>().ok());
        compared += told.unwrap_or_default();
        commands += measured.calls as f64;
        rows[1].measured(measured);
    }
    let share = rows[1].compared(&rows[0], "without");
    rows[1].note = Some(format!("{share}; {:.1} % compared", 100.0 * compared / commands));
    Ok(rows)
}
