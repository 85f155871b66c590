//! Measures what code that computes costs in Stead's interpreters, beside the same code in Node.js and CPython.

use std::fmt::Write as _;
use std::fs;
use std::time::Duration;

use anyhow::{Context, ensure};
use serde_json::{Value, json};
use stead_tests::cli::run;
use stead_tests::{Client, Host, files};
use tokio::process::Command;

use crate::load::{self, Until};
use crate::measures::call;
use crate::peers::Peer;
use crate::report::{Result, Unit, thousands};
use crate::{Settings, process};

/// The methods of `tests/bench/peers/compute/work.proto`, and their rows. The mean leaves out the first.
const WORK: [(&str, &str); 6] = [
    ("Nothing", "nothing"),
    ("Statistics", "statistics over 500 payments"),
    ("Sorting", "sorting 2,000 players"),
    ("Pricing", "validating and pricing an order of 20 lines"),
    ("Markdown", "rendering 1 kB of Markdown"),
    ("Similarity", "100 dot products of 64 numbers"),
];
const MEAN: &str = "geometric mean of these five";
const PROTO: &str = "tests/bench/peers/compute/work.proto";
/// Enough to keep a server awake. More would measure how many instances fit in the processor's caches.
const CONNECTIONS: usize = 4;

struct WorkServer {
    name: String,
    client: Client,
    pid: u32,
    /// For each of [`WORK`], and then [`MEAN`].
    costs: Vec<Result>,
}

/// The table in Markdown.
pub async fn table(settings: &Settings) -> anyhow::Result<String> {
    let hosts = [typescript_host("stead.mjs").await?, python_host().await?];
    let peers = [Peer::start("compute", None)?, Peer::start("compute-python", None)?];
    let mut pairs = Vec::new();
    for ((language, host), peer) in ["TypeScript", "Python"].iter().zip(&hosts).zip(&peers) {
        let stead =
            WorkServer::new(&format!("Stead, {language}"), host.services.address(), host.pid());
        let peer = WorkServer::new(&peer.version, &peer.address, peer.pid());
        for (method, _) in WORK {
            let (own, other) = (stead.checksum(method).await, peer.checksum(method).await);
            ensure!(
                own == other && own["value"].is_number(),
                "{method} gives {own} in Stead, and {other} in {}",
                peer.name
            );
            // Node.js compiles what runs often.
            stead.cost_us(method, settings.time / 4).await?;
            peer.cost_us(method, settings.time).await?;
        }
        pairs.push([stead, peer]);
    }
    let rounds = 3 * settings.rounds;
    for round in 0..rounds {
        eprintln!("  round {} of {rounds}", round + 1);
        for pair in &mut pairs {
            measure_round(pair, settings.time / 6).await?;
        }
    }
    Ok(markdown(&pairs)? + &imported(&pairs[0][1], settings).await?)
}

/// A sentence on the last workload in an imported .wasm file.
async fn imported(node: &WorkServer, settings: &Settings) -> anyhow::Result<String> {
    let (host, [.., (method, _)]) = (typescript_host("compiled.mjs").await?, WORK);
    let stead = WorkServer::new("Stead, imported", host.services.address(), host.pid());
    let (own, other) = (stead.checksum(method).await, node.checksum(method).await);
    ensure!(own == other, "{method} gives {own} in the .wasm file, and {other} in Node.js");
    let mut costs = [&stead, node].map(|server| (server, Result::new(method, Unit::Micros)));
    for _ in 0..3 * settings.rounds {
        for (server, cost) in &mut costs {
            cost.value(server.cost_us(method, settings.time / 6).await?);
        }
    }
    let [(_, own), (_, other)] = costs;
    Ok(format!(
        "\nWith the dot products in an imported .wasm file, Stead takes {} µs: {:.1}× Node.js.\n",
        thousands(own.median()),
        own.share_of(&other)
    ))
}

/// The two servers take turns with each workload.
async fn measure_round(pair: &mut [WorkServer; 2], time: Duration) -> anyhow::Result<()> {
    let mut products = [1.0_f64; 2];
    for (at, (method, _)) in WORK.into_iter().enumerate() {
        for (server, product) in pair.iter_mut().zip(&mut products) {
            let cost = server.cost_us(method, time).await?;
            server.costs[at].value(cost);
            *product *= if at == 0 { 1.0 } else { cost };
        }
    }
    for (server, product) in pair.iter_mut().zip(products) {
        server.costs[WORK.len()].value(product.powf(1.0 / (WORK.len() - 1) as f64));
    }
    Ok(())
}

fn markdown(pairs: &[[WorkServer; 2]]) -> anyhow::Result<String> {
    let mut table = String::from("| µs for a call |");
    for [stead, peer] in pairs {
        write!(table, " {} | {} | ratio |", stead.name, peer.name)?;
    }
    writeln!(table, "\n|---|{}", "---:|".repeat(3 * pairs.len()))?;
    for (at, name) in row_names().enumerate() {
        write!(table, "| {name} |")?;
        for [stead, peer] in pairs {
            let (own, other) = (&stead.costs[at], &peer.costs[at]);
            let [own_us, other_us] = [own, other].map(|cost| thousands(cost.median()));
            write!(table, " {own_us} | {other_us} | {:.1}× |", own.share_of(other))?;
        }
        table.push('\n');
    }
    Ok(table)
}

fn row_names() -> impl Iterator<Item = &'static str> {
    WORK.into_iter().map(|(_, name)| name).chain([MEAN])
}

impl WorkServer {
    fn new(name: &str, address: &str, pid: u32) -> Self {
        let costs = row_names().map(|name| Result::new(name, Unit::Micros)).collect();
        Self { name: name.into(), client: Client::new(&format!("http://{address}")), pid, costs }
    }

    async fn checksum(&self, method: &str) -> Value {
        self.client.post(&path(method), &json!({})).await.ok()
    }

    /// The processor time of a call.
    async fn cost_us(&self, method: &str, time: Duration) -> anyhow::Result<f64> {
        let request = load::request("POST", &path(method), "application/json", b"{}");
        let before = process::family_time(self.pid)?;
        let load = call(self.client.address(), &[request], CONNECTIONS, Until::Elapsed(time)).await;
        let calls = load.with_context(|| format!("{}: {method}", self.name))?.calls;
        Ok((process::family_time(self.pid)? - before).as_micros() as f64 / calls as f64)
    }
}

fn path(method: &str) -> String {
    format!("/compute.Work/{method}")
}

async fn typescript_host(entry: &str) -> anyhow::Result<Host> {
    let sources = files::source("tests/bench/peers/compute");
    let proto = fs::read_to_string(files::source(PROTO))?;
    let project = files::script_project(&proto, &fs::read_to_string(sources.join(entry))?);
    let dir = project.path();
    for file in ["work.mjs", "stead.mjs"] {
        fs::copy(sources.join(file), dir.join("src").join(file))?;
    }
    let mut rustc = Command::new("rustc");
    rustc.args(["--edition=2024", "--target=wasm32-unknown-unknown", "--crate-type=cdylib", "-O"]);
    run(rustc.arg(sources.join("dots.rs")).arg("-o").arg(dir.join("src/dots.wasm"))).await.ok();
    std::os::unix::fs::symlink(files::peers().join("node_modules"), dir.join("src/node_modules"))?;
    let host = Host::start().await;
    host.stead(&["deploy", &dir.to_string_lossy()]).await.ok();
    Ok(host)
}

async fn python_host() -> anyhow::Result<Host> {
    let project = tempfile::tempdir()?;
    let dir = project.path();
    fs::write(dir.join("pyproject.toml"), "[project]\nname = \"app\"\nversion = \"1\"\n")?;
    for (from, to) in [
        (PROTO, "proto/app.proto"),
        ("tests/bench/peers/compute-python/action.py", "src/app/__init__.py"),
        ("tests/bench/peers/compute-python/work.py", "src/app/work.py"),
        ("tests/bench/peers/compute-python/article.txt", "src/app/article.txt"),
    ] {
        fs::create_dir_all(dir.join(to).with_file_name(""))?;
        fs::copy(files::source(from), dir.join(to))?;
    }
    let host = Host::start().await;
    let mut deploy = Command::new(files::binary());
    deploy.arg("deploy").arg(dir).env("STEAD_ADMIN_URL", host.admin.base());
    deploy.env("VIRTUAL_ENV", files::peers().join("venv"));
    run(deploy.env("PYTHONPATH", files::source("guest-sdk/python/src"))).await.ok();
    Ok(host)
}
