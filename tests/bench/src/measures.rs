//! Reads, replays, memory and starts of a single node, and the other parts of the table of nodes.

use std::time::{Duration, Instant};

use anyhow::ensure;
use bytes::Bytes;
use prost::Message;
use stead_tests::cart::{self, SERVICE};
use stead_tests::host::Options;
use stead_tests::{Host, grpc, proto};

use crate::load::{self, Measured, Requests, Until};
use crate::report::{Result, Unit};
use crate::{Settings, TURNS, cluster, functions, grpc_load, hello, process};

const PROTO: &str = "application/proto";
const JSON: &str = "application/json";
/// Less than the cart's snapshot interval, so that every event is replayed.
pub const EVENTS_PER_REPLAYED_CART: usize = 99;
const LOADERS: usize = 64;
/// Idle carts are passivated after 30 s, so the measurement must take less.
const POPULATION_SECONDS_MAX: f64 = 28.0;

pub async fn all(settings: &Settings) -> anyhow::Result<Vec<Result>> {
    let mut results = throughput(settings).await?;
    results.push(replay(settings).await?);
    results.extend(memory(settings).await?);
    results.push(first_call(settings).await?);
    results.extend(functions::all(settings).await?);
    results.extend(cluster::all(settings).await?);
    Ok(results)
}

/// Measures all rows in turn, so that a slow minute affects all of them.
async fn throughput(settings: &Settings) -> anyhow::Result<Vec<Result>> {
    let host = big().start().await;
    host.deploy(cart::GUEST).await;
    let hello = hello::start()?;
    let users: Vec<_> = (0..settings.carts).map(|n| format!("cart-{n}")).collect();
    let add: Vec<_> = users.iter().map(|user| add(user, 1)).collect();
    let get: Vec<_> = users.iter().map(|user| get(user)).collect();
    let get_json: Vec<_> = users.iter().map(|user| get_json(user)).collect();
    let get_url = format!("{}/{SERVICE}/GetCart", host.services.base());
    let get_grpc: Vec<_> = users.iter().map(|user| grpc::frame(&cart_of(user)).into()).collect();
    let large: Vec<_> = (0..settings.carts).map(|n| format!("large-{n}")).collect();
    let get_large: Vec<_> = large.iter().map(|user| self::get_json(user)).collect();
    let fill = |n| large.iter().map(move |user| add_product(user, &format!("product-{n}"), 1));
    let fill: Vec<_> = (0..11).flat_map(fill).collect();
    let hello_request = vec![load::request("GET", "/", JSON, b"")];

    let rate = |name| Result::new(name, Unit::PerSecond);
    let mut rows = [
        rate("bare hyper, fixed body"),
        rate("read, Connect"),
        rate("read, JSON"),
        rate("read, JSON, 11 items").detail(),
        rate("read, Connect, at half load"),
        rate("read, gRPC"),
        rate("write, Connect").detail(),
        rate("write, Connect, 512 connections"),
        Result::new("disk traffic of a write", Unit::Bytes),
    ];
    call(host.services.address(), &fill, LOADERS, Until::Sent).await?;
    call(host.services.address(), &add, LOADERS, Until::Sent).await?;
    call(host.services.address(), &get, LOADERS, Until::Elapsed(settings.time)).await?;
    for round in 0..settings.rounds {
        eprintln!("  round {} of {}", round + 1, settings.rounds);
        let services = host.services.address();
        let until = Until::Elapsed(settings.time);
        let (short, mut mean) = (Until::Elapsed(settings.time / TURNS as u32), 0);
        for _ in 0..TURNS {
            rows[0].measured(call(&hello, &hello_request, 64, short).await?);
            rows[2].measured(call(services, &get_json, 64, short).await?);
            let reads = call(services, &get, 64, short).await?;
            mean += reads.per_second() as u32 / TURNS as u32;
            rows[1].measured(reads);
        }
        rows[3].measured(call(services, &get_large, 64, until).await?);
        rows[4].measured(call(services, &get, 64, Until::Paced(settings.time, mean / 2)).await?);
        rows[5].measured(grpc_load::run(&get_url, &get_grpc, settings.time).await?);
        let (measured, bytes) = durable(&host, &add, 64, until).await?;
        rows[6].measured(measured);
        rows[8].value(bytes);
        rows[7].measured(call(services, &add, 512, until).await?);
    }
    Ok(rows.into())
}

/// Measures the rate of commands, and the bytes written for each, including checkpoints.
async fn durable(
    host: &Host,
    requests: &[Bytes],
    connections: usize,
    until: Until,
) -> anyhow::Result<(Measured, f64)> {
    let before = process::written_bytes(host.pid())?;
    let measured = call(host.services.address(), requests, connections, until).await?;
    let written = process::written_bytes(host.pid())? - before;
    let bytes = written as f64 / measured.calls as f64;
    Ok((measured, bytes))
}

/// Measures the replay of carts with events but no snapshot after a restart.
async fn replay(settings: &Settings) -> anyhow::Result<Result> {
    eprintln!("  replay");
    let mut row = Result::new("replay", Unit::EventsPerSecond);
    let mut host = big().start().await;
    host.deploy(cart::GUEST).await;
    let users: Vec<_> = (0..settings.replay_carts).map(|n| format!("cart-{n}")).collect();
    let add: Vec<_> =
        (0..EVENTS_PER_REPLAYED_CART).flat_map(|_| users.iter().map(|user| add(user, 1))).collect();
    call(host.services.address(), &add, LOADERS, Until::Sent).await?;
    let get: Vec<_> = users.iter().map(|user| get(user)).collect();
    for _ in 0..settings.rounds {
        host = host.terminate(Duration::from_secs(10)).await.start().await;
        let measured = call(host.services.address(), &get, LOADERS, Until::Sent).await?;
        let events = host.metric("stead_replayed_events_total").await;
        let wanted = (users.len() * EVENTS_PER_REPLAYED_CART) as f64;
        ensure!(events == wanted, "{events} events were replayed instead of {wanted}");
        row.value(events / measured.seconds);
    }
    Ok(row)
}

/// Measures how much memory a cart with one item adds.
async fn memory(settings: &Settings) -> anyhow::Result<Vec<Result>> {
    let mut rows = Vec::new();
    for &population in settings.populations {
        eprintln!("  memory of {population} hot carts");
        let mut row = Result::new(&format!("memory of a cart, {population} loaded"), Unit::Kib);
        let host = big().start().await;
        host.deploy(cart::GUEST).await;
        call(host.services.address(), &[add("first", 1)], 1, Until::Sent).await?;
        let before = process::resident_kib(host.pid())?;
        let add: Vec<_> = (0..population).map(|n| add(&format!("cart-{n}"), 1)).collect();
        let measured = call(host.services.address(), &add, LOADERS, Until::Sent).await?;
        let after = process::resident_kib(host.pid())?;
        let hot = host.metric("stead_hot_entities").await;
        if hot < population as f64 {
            row.note = Some(format!("only {hot} were hot at the end"));
        }
        ensure!(
            measured.seconds < POPULATION_SECONDS_MAX || hot >= population as f64,
            "{population} carts took {:.0} s: the first were passivated meanwhile",
            measured.seconds
        );
        row.value((after - before) as f64 / hot.max(1.0));
        rows.push(if settings.populations.last() == Some(&population) {
            row
        } else {
            row.detail()
        });
    }
    Ok(rows)
}

/// Measures the time from process start to the first answer. The module has been compiled before.
async fn first_call(settings: &Settings) -> anyhow::Result<Result> {
    eprintln!("  first call");
    let mut row = Result::new("process start to first response", Unit::Ms);
    let mut host = big().start().await;
    host.deploy(cart::GUEST).await;
    host.add("ada", "kettle", 1).await.ok();
    for _ in 0..settings.starts {
        let stopped = host.kill();
        let start = Instant::now();
        host = stopped.start().await;
        host.cart("ada").await;
        row.value(start.elapsed().as_secs_f64() * 1_000.0);
    }
    Ok(row)
}

pub fn big() -> Options {
    Options::default().env("STEAD_HOT_ENTITIES", "200000").env("STEAD_HOT_MEMORY", "1024GiB")
}

/// Sends prepared requests to one address.
pub async fn call(
    address: &str,
    requests: &[Bytes],
    connections: usize,
    until: Until,
) -> anyhow::Result<Measured> {
    load::run(&[address], Requests::Prepared(requests.into()), connections, until).await
}

pub fn add(user: &str, quantity: i32) -> Bytes {
    add_product(user, "kettle", quantity)
}

pub fn add_product(user: &str, product: &str, quantity: i32) -> Bytes {
    let item = proto::AddLineItem {
        user_id: user.into(),
        product_id: product.into(),
        name: "Kettle".into(),
        quantity,
    };
    load::request("POST", &format!("/{SERVICE}/AddItem"), PROTO, &item.encode_to_vec())
}

pub fn get_json(user: &str) -> Bytes {
    load::request("GET", &format!("/carts/{user}"), JSON, b"")
}

pub fn get(user: &str) -> Bytes {
    load::request("POST", &format!("/{SERVICE}/GetCart"), PROTO, &cart_of(user))
}

fn cart_of(user: &str) -> Vec<u8> {
    proto::GetShoppingCart { user_id: user.into() }.encode_to_vec()
}
