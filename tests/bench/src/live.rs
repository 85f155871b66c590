//! Measures remembered answers and live methods.
//!
//! Callers read JSON lines over HTTP/2. To measure writes, 1,000 carts have ten callers each. They get 5,000 paced changes
//! a second, and then as many as possible.

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use bytes::Bytes;
use stead_tests::eventually::becomes;
use stead_tests::live_carts::LiveCarts;
use stead_tests::{Host, cart};

use crate::load::{self, Measured, Until};
use crate::measures::{add, big, call};
use crate::report::{Result, Unit};
use crate::{Settings, hello, process};

const JSON: &str = "application/json";
const CONNECTIONS: usize = 64;
const HOT_CHANGES_EVERY: Duration = Duration::from_millis(50);
const CHANGES_PER_SECOND: u32 = 5_000;
const CALLERS_PER_CART: usize = 10;

pub async fn all(settings: &Settings) -> anyhow::Result<Vec<Result>> {
    let mut results = remembered(&settings.interleaved()).await?;
    results.push(memory(settings).await?);
    results.push(hot_cart(settings).await?);
    results.extend(many_carts(settings).await?);
    Ok(results)
}

async fn remembered(settings: &Settings) -> anyhow::Result<Vec<Result>> {
    eprintln!("  remembered answers");
    let host = big().start().await;
    host.deploy("chat").await;
    let requests = |method: &str, body: &[u8]| -> Vec<Bytes> {
        let path = |room| format!("/chat/room-{room}/messages");
        (0..settings.carts).map(|room| load::request(method, &path(room), JSON, body)).collect()
    };
    let (say, get) =
        (requests("POST", br#"{"author":"Ada","text":"Hello"}"#), requests("GET", b""));
    let (services, hello) = (host.services.address(), hello::start()?);
    call(services, &say, CONNECTIONS, Until::Sent).await?;
    call(services, &get, CONNECTIONS, Until::Sent).await?;
    let mut rows = [
        Result::new("bare hyper, fixed body", Unit::PerSecond).detail(),
        Result::new("cached response, JSON", Unit::PerSecond),
    ];
    for _ in 0..settings.rounds {
        for (row, address) in rows.iter_mut().zip([&hello, services]) {
            row.measured(call(address, &get, CONNECTIONS, Until::Elapsed(settings.time)).await?);
        }
    }
    rows[1].note = Some(rows[1].compared(&rows[0], "bare hyper"));
    Ok(rows.into())
}

fn users(name: &str, carts: usize, callers: usize) -> Vec<String> {
    (0..callers).map(|caller| format!("{name}-{}", caller % carts)).collect()
}

fn additions(name: &str, carts: usize) -> Vec<Bytes> {
    users(name, carts, carts).iter().map(|user| add(user, 1)).collect()
}

/// A host whose carts have one item each.
async fn with_carts(carts: usize) -> anyhow::Result<Host> {
    let host = big().start().await;
    host.deploy(cart::GUEST).await;
    call(host.services.address(), &additions("cart", carts), CONNECTIONS, Until::Sent).await?;
    Ok(host)
}

async fn memory(settings: &Settings) -> anyhow::Result<Result> {
    let Settings { carts, live_callers, .. } = *settings;
    eprintln!("  {live_callers} callers");
    let host = with_carts(carts).await?;
    let before = process::resident_kib(host.pid())?;
    let callers = LiveCarts::connect(&host, &users("cart", carts, live_callers));
    callers.all_see(1).await;
    call(host.services.address(), &additions("cart", carts), CONNECTIONS, Until::Sent).await?;
    callers.all_see(2).await;
    let added = process::resident_kib(host.pid())?.saturating_sub(before);
    let name = format!("memory for each of {live_callers} callers");
    let mut row = Result::new(&name, Unit::Kib);
    row.value(added as f64 / live_callers as f64);
    Ok(row)
}

#[derive(Default)]
struct Delays {
    /// When each change was sent. The first one makes the quantity 2.
    sent: Vec<Instant>,
    ms: Vec<f64>,
}

async fn hot_cart(settings: &Settings) -> anyhow::Result<Result> {
    eprintln!("  one hot cart");
    let (host, count) = (with_carts(1).await?, settings.live_callers / 10);
    let delays = Arc::new(Mutex::new(Delays::default()));
    let observed = delays.clone();
    let callers = LiveCarts::observed(&host, &users("cart", 1, count), move |before, now| {
        let Delays { sent, ms } = &mut *observed.lock().expect("no panic");
        let included = &sent[before.saturating_sub(1) as usize..now as usize - 1];
        ms.extend(included.iter().map(|sent| sent.elapsed().as_secs_f64() * 1_000.0));
    });
    callers.all_see(1).await;
    let changes = settings.time.div_duration_f64(HOT_CHANGES_EVERY) as u64 * settings.rounds as u64;
    let (change, mut ticks) = (additions("cart", 1), tokio::time::interval(HOT_CHANGES_EVERY));
    for _ in 0..changes {
        let due = ticks.tick().await;
        delays.lock().expect("no panic").sent.push(due.into_std());
        call(host.services.address(), &change, 1, Until::Sent).await?;
    }
    callers.all_see(changes + 1).await;
    let mut ms = std::mem::take(&mut delays.lock().expect("no panic").ms);
    ms.sort_by(f64::total_cmp);
    let name = format!("delay of a change, {count} callers of one cart, 20 changes/s");
    let mut row = Result::new(&name, Unit::Ms);
    row.spread(ms);
    Ok(row)
}

async fn many_carts(settings: &Settings) -> anyhow::Result<Vec<Result>> {
    eprintln!("  many carts");
    // The share of durable commands differs much from round to round, so there are more and shorter ones.
    let (carts, rounds, time) = (settings.carts, settings.rounds * 3, settings.time / 2);
    let host = with_carts(carts).await?;
    let services = host.services.address();
    let (watched, others) = (additions("cart", carts), additions("other", carts));
    call(services, &others, CONNECTIONS, Until::Sent).await?;
    let paced = || call(services, &watched, CONNECTIONS, Until::Paced(time, CHANGES_PER_SECOND));
    let fast = |requests| call(services, requests, CONNECTIONS, Until::Elapsed(time));
    let beside =
        async || -> anyhow::Result<Measured> { Ok(tokio::try_join!(fast(&others), paced())?.0) };
    let row = |name| Result::new(name, Unit::PerSecond);
    let mut rows = [
        row("paced changes").detail(),
        row("messages for the paced changes"),
        row("write to other carts, no callers").detail(),
        row("write to other carts meanwhile"),
        row("write to the watched carts, no callers").detail(),
        row("write to the watched carts"),
    ];
    for _ in 0..rounds {
        becomes("callers", 0.0, async || host.metric("stead_live_callers").await).await;
        rows[2].measured(beside().await?);
        rows[4].measured(fast(&watched).await?);
        let callers = LiveCarts::connect(&host, &users("cart", carts, carts * CALLERS_PER_CART));
        callers.all_see(1).await;
        let before = callers.messages();
        let changes = paced().await?;
        rows[1].value((callers.messages() - before) as f64 / changes.seconds);
        rows[0].measured(changes);
        rows[3].measured(beside().await?);
        rows[5].measured(fast(&watched).await?);
        // Fails if a stream has ended meanwhile.
        callers.all_see(1).await;
    }
    for at in [3, 5] {
        rows[at].note = Some(rows[at].compared(&rows[at - 1], "no callers"));
    }
    Ok(rows.into())
}
