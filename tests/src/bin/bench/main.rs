//! The program behind `cargo xtask bench`.

mod cluster;
mod deploys;
mod functions;
mod hello;
mod languages;
mod load;
mod measures;
mod observability;
mod page;
mod process;
mod report;
mod simulate;
mod sqlite;

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Parser;

use crate::page::Part;

#[derive(Parser)]
struct Arguments {
    /// Measure only briefly
    #[arg(long)]
    quick: bool,
    /// Measure only clusters
    #[arg(long)]
    cluster: bool,
    /// Measure only effects, actions, timers, consumers and workflows
    #[arg(long)]
    functions: bool,
    /// Measure only deployments
    #[arg(long)]
    deploys: bool,
    /// Compare Rust, TypeScript and Python instead
    #[arg(long)]
    languages: bool,
    /// Measure the cost of traces and of the console instead
    #[arg(long)]
    observability: bool,
    /// Simulate the membership and placement of large clusters instead
    #[arg(long)]
    simulate: bool,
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
    pub carts: usize,
    /// The numbers of entities in memory for which memory is measured.
    pub populations: &'static [usize],
    pub replay_carts: usize,
    pub starts: usize,
    /// As many as a node can have in memory.
    pub many_carts: usize,
}

const FULL: Settings = Settings {
    rounds: 5,
    time: Duration::from_secs(2),
    carts: 1_000,
    populations: &[1_000, 10_000, 100_000],
    replay_carts: 2_000,
    starts: 10,
    many_carts: 1_000_000,
};

const QUICK: Settings = Settings {
    rounds: 1,
    time: Duration::from_secs(1),
    carts: 1_000,
    populations: &[1_000, 10_000],
    replay_carts: 500,
    starts: 3,
    many_carts: 20_000,
};

fn main() -> anyhow::Result<()> {
    let arguments = Arguments::parse();
    if arguments.simulate {
        return simulated(arguments.quick, arguments.out.as_deref());
    }
    let settings = if arguments.quick { QUICK } else { FULL };
    // This runtime starts and queries the host. The load generator has its own thread.
    let runtime =
        tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
    let results = match &arguments {
        Arguments { languages: true, .. } => runtime.block_on(languages::all(&settings))?,
        Arguments { observability: true, .. } => runtime.block_on(observability::all(&settings))?,
        Arguments { deploys: true, .. } => runtime.block_on(deploys::all(&settings))?,
        Arguments { cluster: true, .. } => runtime.block_on(cluster::all(&settings))?,
        Arguments { functions: true, .. } => runtime.block_on(functions::all(&settings))?,
        _ => runtime.block_on(measures::all(&settings))?,
    };
    let report = report::Report::new(&settings, results);
    print!("{}", report.table());
    let Some(out) = arguments.out else { return Ok(()) };
    if arguments.observability {
        return page::write(
            &out,
            Part::Observability,
            &observability::markdown(&settings, &report),
        );
    }
    match arguments.languages {
        true => page::write(&out, Part::Languages, &languages::markdown(&settings, &report)),
        false => page::write(&out, Part::Nodes, &report.markdown()),
    }
}

fn simulated(quick: bool, out: Option<&Path>) -> anyhow::Result<()> {
    let simulated = simulate::run(if quick { 3 } else { 20 })?;
    if let Some(out) = out {
        std::fs::write(out.with_file_name("membership.svg"), simulate::plot(&simulated))?;
        page::write(out, Part::Simulation, &simulate::markdown(&simulated))?;
    }
    Ok(())
}
