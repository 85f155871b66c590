//! Shows and checks that a shopping cart survives kill -9.

mod cluster;

use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use serde_json::{Value, json};

use crate::guests::Purpose;
use crate::host::Host;
use crate::tools::programs;
use crate::{cargo, guests, http, steps, tools};

const SERVICE: &str = "com.example.shoppingcart.ShoppingCart";
const CUSTOMER: &str = "ada";

/// Builds the host and the cart; returns the paths of both.
fn build() -> anyhow::Result<(PathBuf, PathBuf)> {
    tools::ensure_toolchain()?;
    cargo::without_incremental_cache();
    let cart = guests::named(guests::CART)?;
    // The host's build leaves a processor idle at times.
    steps::long("host", "building the host and the cart", "both are compiled", || {
        steps::both(|| cargo::build_host().map(drop), || cart.compile_ahead())
    })?;
    let stead = cargo::host_binary("debug");
    cart.build(&stead, Purpose::Tests)?;
    Ok((stead, cart.path()))
}

pub fn run_cluster() -> anyhow::Result<()> {
    steps::title("Stead: a cluster that loses no item while nodes come and go");
    programs::require(&[&programs::POSTGRESQL])?;
    let (stead, component) = build()?;
    let dir = temporary_dir()?;
    cluster::run(&stead, &component, &dir)
        .with_context(|| format!("data and logs are in {}", dir.display()))?;
    std::fs::remove_dir_all(&dir)?;
    eprintln!("\nEverything was correct.");
    Ok(())
}

pub fn run(keep: bool) -> anyhow::Result<()> {
    steps::title("Stead: a shopping cart that survives kill -9");
    let (stead, component) = build()?;
    let dir = temporary_dir()?;
    let host = show(&stead, &component, &dir)
        .with_context(|| format!("data and log are in {}", dir.display()))?;
    if keep {
        what_next(&stead, &host, &dir);
        host.leave_running();
        return Ok(());
    }
    drop(host);
    std::fs::remove_dir_all(&dir)?;
    eprintln!("\nEverything was correct. `cargo xtask demo --keep` leaves the host running.");
    Ok(())
}

fn show(stead: &Path, component: &Path, dir: &Path) -> anyhow::Result<Host> {
    let host = Host::start(stead, dir, "with an empty data directory", |_| ())?;
    host.deploy(component)?;

    add_over_http(&host, "kettle", "Kettle", 1)?;
    add_over_grpc(&host, "teapot", "Teapot", 2)?;
    add_over_http(&host, "tea", "Assam, 250 g", 3)?;
    let before = cart(&host)?;
    let wanted = json!({"items": [
        {"productId": "kettle", "name": "Kettle", "quantity": 1},
        {"productId": "teapot", "name": "Teapot", "quantity": 2},
        {"productId": "tea", "name": "Assam, 250 g", "quantity": 3},
    ]});
    if sorted(&before) != sorted(&wanted) {
        bail!("the cart is wrong: {before}");
    }

    let pid = host.pid();
    steps::short("kill", "", |text| {
        *text = format!("kill -9 {pid}: {}", host.kill()?);
        Ok(())
    })?;
    let host = Host::start(stead, dir, "again, with the same data directory", |_| ())?;
    let after = cart(&host)?;
    if after != before {
        bail!("before the kill the cart was {before}; now it is {after}");
    }
    journal(&host)?;
    Ok(host)
}

fn add_over_http(host: &Host, product: &str, name: &str, quantity: u32) -> anyhow::Result<()> {
    let path = format!("/cart/{CUSTOMER}/items/add");
    let item = json!({"productId": product, "name": name, "quantity": quantity});
    steps::short("http", &format!("POST {path}  {quantity} x {product}"), |_| {
        http::post(&host.services, &path, &item, None)
    })?;
    Ok(())
}

fn add_over_grpc(host: &Host, product: &str, name: &str, quantity: u32) -> anyhow::Result<()> {
    let item = json!({
        "userId": CUSTOMER, "productId": product, "name": name, "quantity": quantity
    });
    let mut call = host.client();
    call.arg("call").arg(format!("{SERVICE}/AddItem")).arg(item.to_string());
    steps::short(
        "grpc",
        &format!("stead call ShoppingCart/AddItem  {quantity} x {product}"),
        |_| tools::output(&mut call),
    )?;
    Ok(())
}

fn cart(host: &Host) -> anyhow::Result<Value> {
    let path = format!("/carts/{CUSTOMER}");
    let cart = steps::short("http", &format!("GET {path}"), |_| http::get(&host.services, &path))?;
    for item in cart["items"].as_array().into_iter().flatten() {
        steps::detail(&format!(
            "{:>3} x {}",
            item["quantity"],
            item["name"].as_str().unwrap_or("?")
        ));
    }
    Ok(cart)
}

/// Prints the journal, and checks that it has the events 1 to 3.
fn journal(host: &Host) -> anyhow::Result<()> {
    let path = format!("/v1/entities/{SERVICE}/{CUSTOMER}/events");
    let answer = steps::short("journal", &format!("stead entity events of {CUSTOMER}"), |_| {
        http::get(&host.admin, &path)
    })?;
    let events = answer["events"].as_array().context("the journal is empty")?;
    for event in events {
        let seq = event["seq"].as_str().unwrap_or("?");
        let name = event["type"].as_str().unwrap_or("?").rsplit('.').next().unwrap_or("?");
        steps::detail(&format!("{seq:>3}  {name}  {}", event["json"]));
    }
    let numbers: Vec<_> = events.iter().filter_map(|event| event["seq"].as_str()).collect();
    if numbers != ["1", "2", "3"] {
        bail!("the journal should have the events 1 to 3, but has {numbers:?}");
    }
    Ok(())
}

/// The items sorted: a cart promises no order.
fn sorted(cart: &Value) -> Vec<String> {
    let mut items: Vec<_> =
        cart["items"].as_array().into_iter().flatten().map(Value::to_string).collect();
    items.sort();
    items
}

fn temporary_dir() -> anyhow::Result<PathBuf> {
    let dir = std::env::temp_dir().join(format!("stead-demo-{}", std::process::id()));
    std::fs::create_dir_all(&dir)
        .with_context(|| format!("cannot create the data directory {}", dir.display()))?;
    Ok(dir)
}

fn what_next(stead: &Path, host: &Host, dir: &Path) {
    let Host { services, admin, log, .. } = host;
    let stead = stead.display();
    eprintln!(
        "
The host is still running (pid {pid}). Try:

  export STEAD_URL={services} STEAD_ADMIN_URL={admin}
  curl -s {services}/carts/{CUSTOMER}
  curl -s {services}/cart/{CUSTOMER}/items/add -d '{{\"productId\":\"scone\",\"name\":\"Scone\",\"quantity\":4}}' \\
       -H 'content-type: application/json' -H 'idempotency-key: scones-1'
  {stead} call {SERVICE}/GetCart '{{\"userId\":\"{CUSTOMER}\"}}'
  {stead} entity list
  {stead} entity events {SERVICE} {CUSTOMER}

Stop it with `kill {pid}`. Its log is {log}, its data is in {data}.",
        pid = host.pid(),
        log = log.display(),
        data = dir.join("data").display(),
    );
}
