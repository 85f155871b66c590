//! Counts the instructions that the host runs for each kind of call. The host has a clock that follows its work, so
//! these numbers do not depend on what else the machine does.

mod callgrind;

use std::fmt::Write as _;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, ensure};
use bytes::Bytes;
use serde_json::json;
use stead_common::testing::PATIENCE;
use stead_tests::host::Options;
use stead_tests::{Host, cart};

use crate::functions::{ACTION, MODEL, post};
use crate::instructions::callgrind::{LAYERS, Profile};
use crate::load::{self, Until};
use crate::measures::{EVENTS_PER_REPLAYED_CART, add, add_product, call, get, get_json};
use crate::report::thousands;
use crate::web;

/// The instructions of the development build on x86-64, in the order of [`count_rust`].
const BUDGETS: [f64; 8] =
    [200_000.0, 200_000.0, 385_000.0, 280_000.0, 2_100_000.0, 27_300.0, 530_000.0, 810_000.0];
/// The same for [`count_typescript`]: all instructions, and those of the guest alone. The host of the development build
/// is so slow that it would hide a slower guest.
const TYPESCRIPT_BUDGETS: [[f64; 2]; 4] = [
    [1_240_000.0, 447_000.0],
    [465_000.0, 77_000.0],
    [820_000.0, 420_000.0],
    [1_295_000.0, 792_000.0],
];
/// The share by which a count may be above its budget.
const SPARE: f64 = 0.05;

/// The lowest count of the rounds is taken: periodic work of the host only adds to it.
const ROUNDS: usize = 4;
const CALLS: usize = 40;
const FULL_CART_READS: usize = 10;
const AWAITED_READS: usize = 10;
const REPLAYED_CARTS: usize = 8;
const ACTIVATED_CARTS: usize = 10;

pub struct Counted {
    name: &'static str,
    profile: Profile,
    /// The calls or events in the profile.
    units: f64,
}

impl Counted {
    fn total(&self) -> f64 {
        self.profile.total() / self.units
    }

    fn of_guest(&self) -> f64 {
        self.profile.by_layer()[callgrind::GUEST] / self.units
    }
}

pub async fn count() -> anyhow::Result<Vec<Counted>> {
    let mut rows = count_rust().await?;
    rows.extend(count_typescript().await?);
    Ok(rows)
}

async fn count_rust() -> anyhow::Result<Vec<Counted>> {
    let events = cold_carts().flat_map(|user| vec![add(&user, 1); EVENTS_PER_REPLAYED_CART]);
    let events: Vec<_> = events.chain(short_carts().map(|user| add(&user, 1))).collect();
    let host = start(&[cart::GUEST, "tck-every-kind"], &events, 64).await?;
    let host = under_callgrind(host).await?;
    let emit = json!({"emit": {"value": "x"}});
    let effect = |n| {
        let effect = json!({"id": format!("t{n}"), "actions": [emit], "synchronous": true});
        post(MODEL, &json!({"id": format!("e{n}"), "actions": [emit, {"effect": effect}]}))
    };
    let action = post(ACTION, &json!({"groups": [{"steps": [{"reply": {"message": "x"}}]}]}));
    let each = |request: &dyn Fn(usize) -> Bytes| (0..CALLS).map(|n| request(n % 4)).collect();
    let loads: [(_, Vec<_>); 5] = [
        ("read", each(&|n| get(&format!("cart-{n}")))),
        ("read, JSON", each(&|n| get_json(&format!("cart-{n}")))),
        ("durable command", each(&|n| add(&format!("cart-{n}"), 1))),
        ("action, JSON", each(&|_| action.clone())),
        ("command with effect, JSON", each(&effect)),
    ];
    for (_, requests) in &loads {
        call(host.services.address(), &requests[..4], 1, Until::Sent).await?;
    }
    callgrind::tell(&host, "instrumentation on")?;
    let mut rows = Vec::new();
    for (name, requests) in &loads {
        rows.push(lowest(&host, name, [&requests[..]; ROUNDS], CALLS).await?);
    }
    let cold: Vec<_> = cold_carts().map(|user| get(&user)).collect();
    let events = REPLAYED_CARTS * EVENTS_PER_REPLAYED_CART;
    rows.push(lowest(&host, "replayed event", cold.chunks(REPLAYED_CARTS), events).await?);
    let keyed: Vec<_> =
        (0..ROUNDS * CALLS).map(|n| with_key(&add(&format!("cart-{}", n % 4), 1), n)).collect();
    rows.push(lowest(&host, "command with a key", keyed.chunks(CALLS), CALLS).await?);
    let short: Vec<_> = short_carts().map(|user| get(&user)).collect();
    rows.push(lowest(&host, "activation", short.chunks(ACTIVATED_CARTS), ACTIVATED_CARTS).await?);
    Ok(rows)
}

/// It has a host of its own, because both carts have the same service.
async fn count_typescript() -> anyhow::Result<[Counted; 4]> {
    let items: Vec<_> =
        (0..50).map(|n| add_product("full", &format!("kettle-{n:02}"), 1)).collect();
    // One connection keeps the order of the items, on which the instructions of the cart's sort depend.
    let host = start(&["shopping-cart-ts"], &items, 1).await?;
    web::deploy_reader(&host).await?;
    let host = under_callgrind(host).await?;
    let (reads, writes) = (vec![get_json("full"); FULL_CART_READS], vec![add("cart", 1); CALLS]);
    let awaited =
        |path: &str| vec![load::request("GET", path, "application/json", b""); AWAITED_READS];
    let actions = awaited("/action/cart");
    let handled = awaited("/handler/cart");
    let firsts = [&reads, &writes, &actions, &handled].map(|requests| requests[0].clone());
    call(host.services.address(), &firsts, 1, Until::Sent).await?;
    callgrind::tell(&host, "instrumentation on")?;
    Ok([
        lowest(&host, "TypeScript, read of 50", [&reads[..]; ROUNDS], reads.len()).await?,
        lowest(&host, "TypeScript, command", [&writes[..]; ROUNDS], writes.len()).await?,
        lowest(&host, "action with a call", [&actions[..]; ROUNDS], AWAITED_READS).await?,
        lowest(&host, "handler with a call", [&handled[..]; ROUNDS], AWAITED_READS).await?,
    ])
}

fn with_key(request: &[u8], key: usize) -> Bytes {
    let (line, rest) = request.split_at(memchr::memchr(b'\n', request).map_or(0, |at| at + 1));
    [line, format!("idempotency-key: {key:036}\r\n").as_bytes(), rest].concat().into()
}

/// They have one event each.
fn short_carts() -> impl Iterator<Item = String> {
    (0..ROUNDS * ACTIVATED_CARTS).map(|n| format!("short-{n}"))
}

fn cold_carts() -> impl Iterator<Item = String> {
    (0..ROUNDS * REPLAYED_CARTS).map(|n| format!("cold-{n}"))
}

/// Compiles the guests and fills journals at full speed.
async fn start(guests: &[&str], commands: &[Bytes], connections: usize) -> anyhow::Result<Host> {
    // Valgrind has under 128 GiB of address space, and runs one thread at a time.
    let options = Options::default().env("STEAD_HOT_ENTITIES", "100");
    let host = options.env("TOKIO_WORKER_THREADS", "1").start().await;
    for guest in guests {
        host.deploy(guest).await;
    }
    call(host.services.address(), commands, connections, Until::Sent).await?;
    Ok(host)
}

async fn under_callgrind(host: Host) -> anyhow::Result<Host> {
    let clock = build_clock(host.dir())?;
    let mut stopped = host.terminate(PATIENCE).await;
    stopped.options = stopped.options.under(&callgrind::COMMAND).env("LD_PRELOAD", &clock);
    Ok(stopped.start().await)
}

/// Returns the path of the library.
fn build_clock(dir: &Path) -> anyhow::Result<String> {
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/src/instructions/clock.c");
    let library = dir.join("clock.so").display().to_string();
    let built =
        Command::new("cc").args(["-O2", "-shared", "-fPIC", "-o", &library, source]).status();
    ensure!(built.context("cannot start cc")?.success(), "cannot compile {source}");
    Ok(library)
}

/// Each round has so many `units`.
async fn lowest<'a>(
    host: &Host,
    name: &'static str,
    rounds: impl IntoIterator<Item = &'a [Bytes]>,
    units: usize,
) -> anyhow::Result<Counted> {
    eprintln!("  {name}");
    let mut profiles = Vec::new();
    for requests in rounds {
        callgrind::tell(host, "zero")?;
        call(host.services.address(), requests, 1, Until::Sent).await?;
        profiles.push(callgrind::take(host)?);
    }
    let lowest = profiles.into_iter().min_by(|one, other| one.total().total_cmp(&other.total()));
    let profile = lowest.filter(|it| it.total() > 0.0).context("callgrind has counted nothing")?;
    Ok(Counted { name, profile, units: units as f64 })
}

pub fn check_budgets(rows: &[Counted]) -> anyhow::Result<()> {
    let (rust, typescript) = rows.split_at(BUDGETS.len());
    let mut lines: Vec<_> = rust
        .iter()
        .zip(BUDGETS)
        .map(|(row, all)| (row.name.to_owned(), row.total(), all))
        .collect();
    for (row, [all, of_guest]) in typescript.iter().zip(TYPESCRIPT_BUDGETS) {
        lines.push((row.name.into(), row.total(), all));
        lines.push((format!("{}, guest", row.name), row.of_guest(), of_guest));
    }
    let mut over = Vec::new();
    println!("{:<30} {:>12} {:>12}", "instructions for each", "counted", "budget");
    for (name, counted, budget) in lines {
        ensure!(counted > 0.0, "callgrind has counted nothing for: {name}");
        let more = counted / budget - 1.0;
        let (counted, budget) = (thousands(counted), thousands(budget));
        println!("{name:<30} {counted:>12} {budget:>12} {:>+6.1} %", 100.0 * more);
        over.extend((more > SPARE).then_some(name));
    }
    ensure!(
        over.is_empty(),
        "more than {} % over the budget: {}. Make the path cheaper, or raise it in {} and say \
         why in the commit.\n\n{}",
        100.0 * SPARE,
        over.join("; "),
        file!(),
        table(rows)
    );
    Ok(())
}

/// In Markdown, and aligned for a terminal.
pub fn table(rows: &[Counted]) -> String {
    let mut text = String::new();
    let counts: Vec<_> = rows.iter().map(|row| row.profile.by_layer()).collect();
    let mut line = |first: &str, cell: &dyn Fn(usize) -> String| {
        let _ = write!(text, "| {first:<31} |");
        for (at, row) in rows.iter().enumerate() {
            let _ = write!(text, " {:>1$} |", cell(at), row.name.len().max(7));
        }
        text.push('\n');
    };
    line("layer", &|at| rows[at].name.into());
    line("---", &|_| "---:".into());
    for (layer, (name, _)) in LAYERS.iter().enumerate() {
        line(name, &|at| thousands(counts[at][layer] / rows[at].units));
    }
    line("all", &|at| thousands(rows[at].total()));
    text
}
