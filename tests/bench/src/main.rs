//! The program behind `cargo xtask bench`.

mod atomic;
mod brokers;
mod carts;
mod checks;
mod cluster;
mod commands;
mod compare;
mod compilation;
mod compute;
mod distance;
mod dumps;
mod edits;
mod endings;
mod functions;
mod growth;
mod grpc_load;
mod hello;
mod inference;
mod instructions;
mod kafka;
mod languages;
mod load;
mod measures;
mod pace;
mod page;
mod peers;
mod process;
mod queries;
mod report;
mod rooms;
mod shop;
mod simulate;
mod sizing;
mod tokens;
mod training;
mod web;

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Parser;

use crate::report::Report;

#[derive(Parser)]
struct Arguments {
    /// Measure only briefly
    #[arg(long)]
    quick: bool,
    /// Compare with other systems instead
    #[arg(long)]
    peers: bool,
    /// With --peers, compare only the writes on PostgreSQL; write no report
    #[arg(long, requires = "peers")]
    writes: bool,
    /// Compare code that computes with Node.js and CPython instead
    #[arg(long)]
    compute: bool,
    /// Compare a pretrained model with onnxruntime, and a product of matrices with native code, instead
    #[arg(long)]
    inference: bool,
    /// Measure what a command costs a node and PostgreSQL instead
    #[arg(long)]
    sizing: bool,
    /// Compare atomic commands with transactions of PostgreSQL instead
    #[arg(long)]
    atomic: bool,
    /// Compare a Hono route with workerd, and static files with bare hyper, instead
    #[arg(long)]
    web: bool,
    /// Compare a room of 1,000 connections with workerd instead
    #[arg(long)]
    rooms: bool,
    /// Measure edits of TypeScript under `stead dev` instead
    #[arg(long)]
    edits: bool,
    /// Compare the time to compile a module with plain wasmtime instead
    #[arg(long)]
    compilation: bool,
    /// Measure a shop with views, consumers and live lists instead
    #[arg(long)]
    shop: bool,
    /// Measure a large store instead
    #[arg(long)]
    growth: bool,
    /// Measure commands beside an open snapshot instead
    #[arg(long)]
    dumps: bool,
    /// Measure reads, replays, memory, functions and clusters instead
    #[arg(long)]
    nodes: bool,
    /// Measure only clusters
    #[arg(long)]
    cluster: bool,
    /// Measure only effects, actions, timers, consumers and workflows
    #[arg(long)]
    functions: bool,
    /// Measure only what the check of the state costs
    #[arg(long)]
    checks: bool,
    /// Compare Rust, TypeScript and Python instead
    #[arg(long)]
    languages: bool,
    /// Measure expiry, purging and erasure instead
    #[arg(long)]
    endings: bool,
    /// The number of entities that --endings purges, --growth and --shop store, or --brokers and --kafka call
    #[arg(long)]
    entities: Option<usize>,
    /// For how long --endings creates sessions, --shop goes on, or --dumps holds a snapshot
    #[arg(long)]
    seconds: Option<u64>,
    /// Measure the queries of views instead
    #[arg(long)]
    queries: bool,
    /// Measure commands from NATS and publishing instead
    #[arg(long)]
    brokers: bool,
    /// Measure commands from Kafka instead
    #[arg(long)]
    kafka: bool,
    /// Simulate the membership and placement of large clusters instead
    #[arg(long)]
    simulate: bool,
    /// Count instructions instead
    #[arg(long)]
    instructions: bool,
    /// Count the instructions of the development build, and fail if they are over their budgets
    #[arg(long)]
    budgets: bool,
    /// Measure nothing; run what the profile of `cargo xtask dist` needs beside the benchmarks
    #[arg(long)]
    training: bool,
    /// Be the bare server that the host is compared with, with a body of so many bytes
    #[arg(long, hide = true)]
    hello: Option<usize>,
    /// Compare the hot path with that of these binaries instead
    #[arg(long)]
    against: Vec<PathBuf>,
    /// Write the report to this file, and a plot of the simulation beside it
    #[arg(long)]
    out: Option<PathBuf>,
}

/// The extent of the measurements.
#[derive(Clone, Debug)]
pub struct Settings {
    pub rounds: usize,
    /// The duration of one measurement.
    pub time: Duration,
    /// For how long a server that is compared with others gets load before it is measured.
    pub warm_up_s: usize,
    pub jvm_warm_up_s: usize,
    pub carts: usize,
    /// The numbers of entities in memory for which memory is measured.
    pub populations: &'static [usize],
    pub replay_carts: usize,
    pub starts: usize,
    /// As many as a node can have in memory.
    pub many_carts: usize,
    pub purged_entities: usize,
    pub sessions_for: Duration,
    pub view_rows: u64,
    pub grown_carts: u64,
    pub shop_entities: u64,
    pub shop_requests_per_second: u32,
    pub shop_for: Duration,
    pub dump_for: Duration,
}

const FULL: Settings = Settings {
    rounds: 5,
    time: Duration::from_secs(2),
    warm_up_s: 6,
    jvm_warm_up_s: 160,
    carts: 1_000,
    populations: &[1_000, 10_000, 100_000],
    replay_carts: 2_000,
    starts: 10,
    many_carts: 1_000_000,
    purged_entities: 1_000_000,
    sessions_for: Duration::from_secs(600),
    view_rows: 1_000_000,
    grown_carts: 1_000_000,
    shop_entities: 100_000,
    shop_requests_per_second: 200,
    shop_for: Duration::from_secs(240),
    dump_for: Duration::from_secs(600),
};

const QUICK: Settings = Settings {
    rounds: 1,
    time: Duration::from_secs(1),
    warm_up_s: 2,
    jvm_warm_up_s: 10,
    carts: 1_000,
    populations: &[1_000, 10_000],
    replay_carts: 500,
    starts: 3,
    many_carts: 20_000,
    purged_entities: 30_000,
    sessions_for: Duration::from_secs(30),
    view_rows: 100_000,
    grown_carts: 30_000,
    shop_entities: 10_000,
    shop_requests_per_second: 20,
    shop_for: Duration::from_secs(20),
    dump_for: Duration::from_secs(20),
};

/// A machine's speed changes within seconds. So rows that are compared take so many turns in the time of one round.
const TURNS: usize = 5;

impl Settings {
    /// The same time in [`TURNS`] times as many rounds.
    fn interleaved(&self) -> Self {
        Self { rounds: self.rounds * TURNS, time: self.time / TURNS as u32, ..self.clone() }
    }
}

fn main() -> anyhow::Result<()> {
    let arguments = Arguments::parse();
    if let Some(body_bytes) = arguments.hello {
        return hello::run(body_bytes);
    }
    if arguments.simulate {
        return simulated(arguments.quick, arguments.out.as_deref());
    }
    let mut settings = if arguments.quick { QUICK } else { FULL };
    settings.purged_entities = arguments.entities.unwrap_or(settings.purged_entities);
    settings.sessions_for = arguments.seconds.map_or(settings.sessions_for, Duration::from_secs);
    settings.grown_carts = arguments.entities.map_or(settings.grown_carts, |count| count as u64);
    settings.shop_entities =
        arguments.entities.map_or(settings.shop_entities, |count| count as u64);
    settings.dump_for = arguments.seconds.map_or(settings.dump_for, Duration::from_secs);
    settings.shop_for = arguments.seconds.map_or(settings.shop_for, Duration::from_secs);
    if arguments.brokers || arguments.kafka {
        settings.carts = arguments.entities.map_or(settings.carts, |count| count.max(1));
    }
    // This runtime starts and queries the host. The load generator has its own thread.
    let runtime =
        tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
    match (runtime.block_on(measure(&arguments, &settings))?, &arguments.out) {
        (Some((name, table)), Some(out)) => {
            let entities = arguments.entities.map(|count| format!("entities {count}"));
            let seconds = arguments.seconds.map(|seconds| format!("seconds {seconds}"));
            let flags = [(name != MAIN).then_some(name), entities.as_deref(), seconds.as_deref()];
            let origin = report::origin(flags.into_iter().flatten());
            page::write(out, name, &format!("{origin}\n\n{table}"))
        }
        _ => Ok(()),
    }
}

/// The name of the table that needs no flag. The others have the names of their flags.
const MAIN: &str = "main";

/// Prints the results, and returns the name and text of their table if a page has one.
async fn measure(
    arguments: &Arguments,
    settings: &Settings,
) -> anyhow::Result<Option<(&'static str, String)>> {
    if arguments.budgets {
        return instructions::check_budgets(&instructions::count().await?).map(|()| None);
    }
    if arguments.training {
        return training::run(settings).await.map(|()| None);
    }
    if arguments.instructions {
        print!("\n{}", instructions::table(&instructions::count().await?));
        return Ok(None);
    }
    if arguments.writes {
        print!("\n{}", peers::write_tables(settings).await?);
        return Ok(None);
    }
    let own_table = match arguments {
        Arguments { atomic: true, .. } => Some(("atomic", atomic::table(settings).await?)),
        Arguments { peers: true, .. } => Some(("peers", peers::table(settings).await?)),
        Arguments { compute: true, .. } => Some(("compute", compute::table(settings).await?)),
        Arguments { sizing: true, .. } => Some(("sizing", sizing::table(settings).await?)),
        Arguments { shop: true, .. } => Some(("shop", shop::table(settings).await?)),
        _ => None,
    };
    if let Some((_, table)) = &own_table {
        print!("\n{table}");
        return Ok(own_table);
    }
    let (results, name) = match arguments {
        Arguments { inference: true, .. } => (inference::all(settings).await?, Some("inference")),
        Arguments { web: true, .. } => (web::all(settings).await?, Some("web")),
        Arguments { rooms: true, .. } => (rooms::all(settings).await?, Some("rooms")),
        Arguments { edits: true, .. } => (edits::all(settings).await?, Some("edits")),
        Arguments { compilation: true, .. } => {
            (compilation::all(settings).await?, Some("compilation"))
        }
        Arguments { growth: true, .. } => (growth::all(settings).await?, Some("growth")),
        Arguments { dumps: true, .. } => (dumps::all(settings).await?, None),
        Arguments { nodes: true, .. } => (measures::all(settings).await?, Some("nodes")),
        Arguments { languages: true, .. } => (languages::all(settings).await?, Some("languages")),
        Arguments { endings: true, .. } => (endings::all(settings).await?, Some("endings")),
        Arguments { queries: true, .. } => (queries::all(settings).await?, Some("queries")),
        Arguments { brokers: true, .. } => (brokers::all(settings).await?, Some("brokers")),
        Arguments { kafka: true, .. } => (kafka::all(settings).await?, Some("kafka")),
        Arguments { checks: true, .. } => (checks::all(settings).await?, None),
        Arguments { cluster: true, .. } => (cluster::all(settings).await?, None),
        Arguments { functions: true, .. } => (functions::all(settings).await?, None),
        Arguments { against, .. } if !against.is_empty() => {
            (compare::all(settings, against).await?, None)
        }
        _ => (commands::all(settings).await?, Some(MAIN)),
    };
    let report = Report::new(results);
    print!("{}", report.table());
    Ok(name.map(|name| (name, report.markdown())))
}

fn simulated(quick: bool, out: Option<&Path>) -> anyhow::Result<()> {
    let simulated = simulate::run(if quick { 3 } else { 20 })?;
    if let Some(out) = out {
        std::fs::write(out.with_file_name("membership.svg"), simulate::plot(&simulated))?;
        page::write(out, "placement", &simulate::placement_table(&simulated))?;
        page::write(out, "membership", &simulate::membership_table(&simulated))?;
    }
    Ok(())
}
