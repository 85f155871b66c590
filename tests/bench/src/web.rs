//! Measures an awaited read beside the read alone, a Hono route beside the same route in workerd, and static files beside
//! a bare hyper server.

use std::fs;

use anyhow::ensure;
use stead_tests::{Client, Host, cart, files};
use tempfile::TempDir;

use crate::carts::{CartId, CartIds, CartLoad};
use crate::report::{Result, Unit};
use crate::{Settings, cluster, hello, peers, process};

const ROUTE: &str = "/api/carts/{id}";
const CART_PROTO: &str = "examples/shopping-cart/proto/shoppingcart/shoppingcart.proto";
const FILES_KIB: [usize; 2] = [1, 48];

pub async fn all(settings: &Settings) -> anyhow::Result<Vec<Result>> {
    let host = cluster::single_node(None, |options| options).await?;
    host.deploy("shopping-cart-ts").await;
    host.stead(&["deploy", &project()?.path().to_string_lossy()]).await.ok();
    let (stead, carts) = (host.services.address(), settings.carts as u64);

    let workerd = peers::Peer::start("hono", None)?;
    for address in [stead, &workerd.address] {
        CartLoad::add(CartIds::Among(carts)).once_each(address, carts).await?;
        let path = ROUTE.replace("{id}", &CartId(0).to_string());
        let read = Client::new(&format!("http://{address}")).get(&path).await.ok();
        ensure!(cart::items(&read).get("kettle") == Some(&1), "the route responds with {read}");
    }
    let (what, load) =
        ("Hono route that reads an entity", CartLoad::new("GET", ROUTE, "", CartIds::Among(carts)));
    let servers = [("Stead", stead), (&*workerd.version, &*workerd.address)];
    let mut rows = Vec::from(compare(settings, what, &load, servers).await?);
    drop(workerd);

    for kib in FILES_KIB {
        let (what, bare) = (format!("static file of {kib} KiB"), hello::start_with(kib * 1024)?);
        let load = CartLoad::new("GET", &format!("/{kib}.js"), "", CartIds::New);
        rows.extend(
            compare(settings, &what, &load, [("Stead", stead), ("bare hyper", &bare)]).await?,
        );
    }
    deploy_reader(&host).await?;
    rows.extend(costs_of_a_read(settings, &host).await?);
    Ok(rows)
}

/// Adds the routes `/action/{id}` and `/handler/{id}`, each of which awaits one read of that cart.
pub async fn deploy_reader(host: &Host) -> anyhow::Result<()> {
    let source = |path| fs::read_to_string(files::source(path));
    let script = source("tests/bench/peers/reader/stead.mjs")?;
    let project = files::script_project(&source(CART_PROTO)?, &script);
    let dir = project.path();
    fs::write(dir.join("proto/reader.proto"), source("tests/bench/peers/reader/reader.proto")?)?;
    // With the name of the Hono app's package, it would replace that app.
    let package = fs::read_to_string(dir.join("package.json"))?;
    fs::write(dir.join("package.json"), package.replace("\"app\"", "\"reader\""))?;
    host.stead(&["deploy", &dir.to_string_lossy()]).await.ok();
    Ok(())
}

/// The node's processor time for each way to read a cart. The ways take turns.
async fn costs_of_a_read(settings: &Settings, host: &Host) -> anyhow::Result<[Result; 3]> {
    eprintln!("  awaited read");
    let ways = [
        ("a read by the entity's own route", "/carts/{id}"),
        ("a typed action that awaits the read", "/action/{id}"),
        ("a bare handler that awaits the read", "/handler/{id}"),
    ];
    let ids = CartIds::Among(settings.carts as u64);
    let loads = ways.map(|(_, path)| CartLoad::new("GET", path, "", ids));
    let mut rows =
        ways.map(|(name, _)| Result::new(&format!("processor time of {name}"), Unit::Micros));
    let address = host.services.address();
    for load in &loads {
        load.run(address, settings.time).await?;
    }
    let turns = settings.interleaved();
    for _ in 0..turns.rounds {
        for (row, load) in rows.iter_mut().zip(&loads) {
            let before = process::own_time(host.pid())?;
            let measured = load.run(address, turns.time).await?;
            let spent = process::own_time(host.pid())? - before;
            row.value(spent.as_secs_f64() * 1e6 / measured.calls as f64);
        }
    }
    let [read, others @ ..] = &mut rows;
    for row in others {
        row.note = Some(row.compared(read, "the read"));
    }
    Ok(rows)
}

fn project() -> anyhow::Result<TempDir> {
    let source = |path| fs::read_to_string(files::source(path));
    let proto = source(CART_PROTO)?;
    let project = files::script_project(&proto, &source("tests/bench/peers/hono/stead.mjs")?);
    let dir = project.path();
    fs::write(dir.join("src/app.mjs"), source("tests/bench/peers/hono/app.mjs")?)?;
    std::os::unix::fs::symlink(files::peers().join("node_modules"), dir.join("src/node_modules"))?;
    fs::write(dir.join("stead.project.toml"), "[static]\nfolder = \"public\"\n")?;
    fs::create_dir(dir.join("public"))?;
    for kib in FILES_KIB {
        fs::write(dir.join(format!("public/{kib}.js")), ";".repeat(kib * 1024))?;
    }
    Ok(project)
}

/// Each server is a name and an address. They take turns, after some time to warm up.
async fn compare(
    settings: &Settings,
    what: &str,
    load: &CartLoad,
    servers: [(&str, &str); 2],
) -> anyhow::Result<[Result; 2]> {
    eprintln!("  {what}");
    let mut rows =
        servers.map(|(name, _)| Result::new(&format!("{what}, {name}"), Unit::PerSecond));
    for (_, address) in servers {
        load.run(address, 2 * settings.time).await?;
    }
    let turns = settings.interleaved();
    for _ in 0..turns.rounds {
        for (row, (_, address)) in rows.iter_mut().zip(servers) {
            row.measured(load.run(address, turns.time).await?);
        }
    }
    rows[0].note = Some(rows[0].compared(&rows[1], servers[1].0));
    Ok(rows)
}
