//! Measures the cart in TypeScript beside the same cart on what a team would use instead. `tests/peers` has those.

use std::fmt::Write as _;
use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};

use anyhow::{Context, ensure};
use serde_json::Value;
use stead_tests::postgres::Server;
use stead_tests::{Client, cart, files};
use tempfile::TempDir;

use crate::carts::{CartId, CartIds, CartLoad, ITEM};
use crate::report::{Result, Unit, thousands};
use crate::{Settings, cluster};

const LOADS: [&str; 5] = ["read", "write", "write with a key", "one hot cart", "new cart"];
/// Stead and a peer, by their places among the contestants.
const COMPARED: [(usize, usize, &str); 3] = [
    (1, 2, "Stead on PostgreSQL ÷ Node.js with `pg`"),
    (0, 3, "Stead on SQLite ÷ workerd"),
    (0, 4, "Stead on SQLite ÷ Restate"),
];

pub struct Contestant {
    pub name: String,
    pub address: String,
    read: String,
    write: String,
    rates: [Result; LOADS.len()],
}

/// It stops when its input ends.
pub struct PeerProcess {
    child: Child,
    _data: TempDir,
}

impl Drop for PeerProcess {
    fn drop(&mut self) {
        // Waiting closes its input first.
        _ = self.child.wait();
    }
}

/// The table in Markdown.
pub async fn table(settings: &Settings) -> anyhow::Result<String> {
    let server = cluster::server_with(&[]);
    let (mut hosts, mut peers, mut all) = (Vec::new(), Vec::new(), Vec::new());
    for (store, server) in [("SQLite", None), ("PostgreSQL", Some(&server))] {
        let host = cluster::single_node(server, |options| options).await?;
        host.deploy("shopping-cart-ts").await;
        let (name, paths) =
            (format!("Stead, TypeScript, {store}"), ["/carts/{id}", "/cart/{id}/items/add"]);
        all.push(Contestant::new(&name, host.services.address(), paths));
        hosts.push(host);
    }
    for name in ["pg", "workerd", "restate"] {
        let (process, contestant) = start(name, (name == "pg").then_some(&server))?;
        peers.push(process);
        all.push(contestant);
    }
    for round in 0..settings.rounds {
        eprintln!("  round {} of {}", round + 1, settings.rounds);
        for contestant in &mut all {
            let measured = contestant.round(settings).await;
            measured.with_context(|| contestant.name.clone())?;
        }
    }
    let rows: Vec<_> = all.iter().map(|it| (it.name.as_str(), &it.rates[..])).collect();
    markdown("requests", &LOADS, &rows, &COMPARED)
}

/// A table with the rates of each contestant, and with the ratios of those that are compared.
pub fn markdown(
    what: &str,
    loads: &[&str],
    rows: &[(&str, &[Result])],
    compared: &[(usize, usize, &str)],
) -> anyhow::Result<String> {
    let mut table = format!(
        "| {what} a second | {} |\n|---|{}\n",
        loads.join(" | "),
        "---:|".repeat(loads.len())
    );
    for (name, rates) in rows {
        let rates: Vec<_> = rates.iter().map(|it| thousands(it.median())).collect();
        writeln!(table, "| {name} | {} |", rates.join(" | "))?;
    }
    for &(stead, peer, name) in compared {
        let ratio = |(own, other): (&Result, _)| format!("{:.1}×", own.share_of(other));
        let ratios: Vec<_> = rows[stead].1.iter().zip(rows[peer].1).map(ratio).collect();
        writeln!(table, "| {name} | {} |", ratios.join(" | "))?;
    }
    Ok(table)
}

pub fn start(name: &str, server: Option<&Server>) -> anyhow::Result<(PeerProcess, Contestant)> {
    let (data, mut node) = (tempfile::tempdir()?, Command::new("node"));
    node.args(["serve.mjs", name]).arg(data.path()).args(server.map(Server::database));
    node.current_dir(files::peers()).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut child = node
        .spawn()
        .context("cannot start the peers; `cargo xtask bench --peers` installs them")?;
    let output = child.stdout.take().context("no output")?;
    let (process, mut line) = (PeerProcess { child, _data: data }, String::new());
    BufReader::new(output).read_line(&mut line)?;
    let ready: Value =
        serde_json::from_str(&line).with_context(|| format!("{name} did not start"))?;
    let text = |pointer| ready.pointer(pointer).and_then(Value::as_str).context(pointer);
    let paths = [text("/read/path")?, text("/write/path")?];
    Ok((process, Contestant::new(text("/version")?, text("/address")?, paths)))
}

impl Contestant {
    fn new(name: &str, address: &str, [read, write]: [&str; 2]) -> Self {
        let rates = LOADS.map(|load| Result::new(load, Unit::PerSecond));
        Self {
            name: name.into(),
            address: address.into(),
            read: read.into(),
            write: write.into(),
            rates,
        }
    }

    async fn round(&mut self, settings: &Settings) -> anyhow::Result<()> {
        let (hot, add) =
            (settings.carts as u64, |ids| CartLoad::new("POST", &self.write, ITEM, ids));
        // Its carts may have left the memory while the others had their turns.
        add(CartIds::Among(hot)).once_each(&self.address, hot).await?;
        add(CartIds::Among(hot)).run(&self.address, settings.time / 4).await?;
        let loads = [
            CartLoad::new("GET", &self.read, "", CartIds::Among(hot)),
            add(CartIds::Among(hot)),
            add(CartIds::Among(hot)).with_key(),
            add(CartIds::Among(1)),
            add(CartIds::New),
        ];
        let client = Client::new(&format!("http://{}", self.address));
        let first = self.read.replace("{id}", &CartId(0).to_string());
        let kettles = async || cart::items(&client.get(&first).await.ok())["kettle"];
        for ((name, load), rate) in LOADS.into_iter().zip(loads).zip(&mut self.rates) {
            let before = kettles().await;
            let measured = load.run(&self.address, settings.time).await?;
            let (added, calls) = (kettles().await - before, measured.calls as i64);
            ensure!(
                name != "one hot cart" || added == calls,
                "{calls} writes have added {added} items"
            );
            rate.measured(measured);
        }
        Ok(())
    }
}
