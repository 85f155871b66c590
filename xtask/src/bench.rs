//! Runs the benchmarks on the release build.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::ensure;
use clap::Args;

use crate::languages::typescript;
use crate::tools::programs;
use crate::{cargo, clients, dist, embedder, guests, pgo, steps, test, tools};

#[derive(Args)]
pub struct BenchArgs {
    /// Measure only briefly; write no report
    #[arg(long)]
    quick: bool,
    /// Compare with Node and PostgreSQL, Apache Pekko, workerd and Restate instead; needs Java and Maven
    #[arg(long, group = "part")]
    peers: bool,
    /// With --peers, compare only the writes on PostgreSQL; write no report
    #[arg(long, requires = "peers")]
    writes: bool,
    /// Compare code that computes in TypeScript and Python with Node and CPython instead
    #[arg(long, group = "part")]
    compute: bool,
    /// Compare a pretrained model with onnxruntime, and a product of matrices with native code, instead
    #[arg(long, group = "part")]
    inference: bool,
    /// Measure the processor time, WAL and stored bytes of a command on PostgreSQL instead
    #[arg(long, group = "part")]
    sizing: bool,
    /// Compare atomic commands with Node and transactions of PostgreSQL instead
    #[arg(long, group = "part")]
    atomic: bool,
    /// Compare a Hono route with workerd, and static files with bare hyper, instead
    #[arg(long, group = "part")]
    web: bool,
    /// Compare a room of 1,000 connections with workerd instead
    #[arg(long, group = "part")]
    rooms: bool,
    /// Measure edits of TypeScript under `stead dev` instead
    #[arg(long, group = "part")]
    edits: bool,
    /// Compare the time to compile a module with plain wasmtime instead
    #[arg(long, group = "part")]
    compilation: bool,
    /// Measure a shop with views, consumers and live lists against a tenth of it instead
    #[arg(long, group = "part", group = "timed", group = "sized")]
    shop: bool,
    /// Measure a large store against a tenth of it instead
    #[arg(long, group = "part", group = "sized")]
    growth: bool,
    /// Measure commands beside an open snapshot of PostgreSQL instead; write no report; takes 40 minutes
    #[arg(long, group = "part", group = "timed")]
    dumps: bool,
    /// Measure reads, replays, memory, functions and clusters instead
    #[arg(long, group = "part")]
    nodes: bool,
    /// Measure only effects, actions, timers, consumers and workflows; write no report
    #[arg(long, group = "part")]
    functions: bool,
    /// Measure only clusters; write no report
    #[arg(long, group = "part")]
    cluster: bool,
    /// Measure only what the check of the state costs; write no report
    #[arg(long, group = "part")]
    checks: bool,
    /// Compare Rust, TypeScript, Python and Go instead
    #[arg(long, group = "part")]
    languages: bool,
    /// Measure expiry, purging and erasure instead
    #[arg(long, group = "part", group = "timed", group = "sized")]
    endings: bool,
    /// The number of entities that --endings purges, or that --growth or --shop stores [default: 1000000; for
    /// --shop 100000]
    #[arg(long, requires = "sized", value_parser = clap::value_parser!(u64).range(1_000..))]
    entities: Option<u64>,
    /// For how long --endings creates sessions in each store, --shop goes on, or --dumps holds a snapshot
    /// [default: 600; 240; 600]
    #[arg(long, requires = "timed", value_parser = clap::value_parser!(u64).range(4..))]
    seconds: Option<u64>,
    /// Measure the queries of views instead
    #[arg(long, group = "part")]
    queries: bool,
    /// Measure commands from NATS and publishing instead
    #[arg(long, group = "part")]
    brokers: bool,
    /// Measure commands from Kafka instead; needs Java
    #[arg(long, group = "part")]
    kafka: bool,
    /// Simulate the membership and placement of large clusters instead
    #[arg(long, group = "part")]
    simulate: bool,
    /// Count the instructions of each kind of call instead; write no report; needs valgrind
    #[arg(long, group = "part")]
    instructions: bool,
    /// Compare the hot path with that of other builds of `stead` instead; write no report
    #[arg(long, group = "part", value_name = "BINARY")]
    against: Vec<PathBuf>,
    /// Measure the host as `dist` builds it, with profile-guided optimisation; that adds about an hour
    #[arg(long, conflicts_with = "simulate")]
    pgo: bool,
    /// Page whose table is replaced [default: docs/reference/benchmarks.md for commands, --peers,
    /// --compute, --inference, --sizing, --atomic, --web, --rooms, --edits, --compilation, --nodes and --languages;
    /// else docs/internals/measurements.md]
    #[arg(long)]
    out: Option<PathBuf>,
    /// Measure this build of `stead`, and build none; takes `bench` from the same folder
    #[arg(long, value_name = "BINARY", conflicts_with_all = ["pgo", "simulate"])]
    host: Option<PathBuf>,
}

impl BenchArgs {
    fn page(&self) -> &Path {
        let is_internal = self.shop
            || self.growth
            || self.endings
            || self.queries
            || self.brokers
            || self.kafka
            || self.simulate;
        let default = match is_internal {
            true => "docs/internals/measurements.md",
            false => "docs/reference/benchmarks.md",
        };
        self.out.as_deref().unwrap_or(Path::new(default))
    }
}

pub fn run(args: &BenchArgs) -> anyhow::Result<()> {
    if args.simulate {
        return simulate(args.quick, args.page());
    }
    steps::title("Benchmarks of Stead");
    tools::ensure_toolchain()?;
    if args.instructions {
        programs::require(&[&programs::VALGRIND])?;
    }
    if args.peers {
        programs::require(&[&programs::JDK, &programs::MAVEN])?;
    }
    let plain = match &args.host {
        Some(host) => built_elsewhere(host)?,
        None => build(args)?,
    };
    let stead = if args.pgo { pgo::build_host()? } else { plain.clone() };
    if args.languages {
        guests::build(&stead, guests::CARTS)?;
        guests::build(&stead, &["shopping-cart-go"])?;
        crate::languages::go::install()?;
        // For new projects.
        dist::prepare()?;
        dist::build(&stead)?;
    } else if args.peers {
        guests::build(&stead, &[guests::CART, "shopping-cart-ts"])?;
        install_peers()?;
        install_pekko()?;
    } else if args.compute {
        typescript::install()?;
        install_peers()?;
        install_python_peer()?;
    } else if args.inference {
        guests::build(&stead, &["matrices"])?;
        embedder::build(&stead)?;
    } else if args.sizing {
        guests::build(&stead, &[guests::CART, "shopping-cart-ts"])?;
    } else if args.instructions {
        guests::build(&stead, &[guests::CART, "shopping-cart-ts", "tck-every-kind"])?;
    } else if args.atomic {
        guests::build(&stead, &["together"])?;
        install_peers()?;
    } else if args.web {
        typescript::install()?;
        guests::build(&stead, &["shopping-cart-ts"])?;
        install_peers()?;
    } else if args.rooms {
        typescript::install()?;
        install_peers()?;
    } else if args.shop || args.edits {
        typescript::install()?;
    } else if args.compilation {
        guests::build(&stead, &["shopping-cart-ts", "shopping-cart-py", "shopping-cart-go"])?;
        install_wasmtime()?;
    } else if args.checks {
        guests::build(&stead, guests::CARTS)?;
    } else if args.brokers {
        tools::nats::install(&tools::nats::CURRENT)?;
        guests::build(&stead, &["readings", "topics"])?;
    } else if args.kafka {
        tools::kafka::install(tools::kafka::CURRENT)?;
        programs::require(&[&programs::IP, &programs::OPENSSL])?;
        guests::build(&stead, &["readings"])?;
    } else if args.queries {
        guests::build(&stead, &["lots", "lots-without-view"])?;
    } else {
        guests::build(&stead, guests::FOR_LOADS)?;
    }
    if args.kafka {
        clients::install()?;
    }
    steps::long("bench", "measuring", "all measured", || {
        let mut bench = Command::new(plain.with_file_name("bench"));
        test::with_parts(&mut bench, &stead).envs(args.pgo.then_some(("STEAD_BENCH_PGO", "1")));
        for (flag, is_given) in [
            ("--quick", args.quick),
            ("--peers", args.peers),
            ("--writes", args.writes),
            ("--compute", args.compute),
            ("--inference", args.inference),
            ("--sizing", args.sizing),
            ("--atomic", args.atomic),
            ("--web", args.web),
            ("--rooms", args.rooms),
            ("--edits", args.edits),
            ("--compilation", args.compilation),
            ("--shop", args.shop),
            ("--growth", args.growth),
            ("--dumps", args.dumps),
            ("--nodes", args.nodes),
            ("--functions", args.functions),
            ("--cluster", args.cluster),
            ("--checks", args.checks),
            ("--instructions", args.instructions),
            ("--languages", args.languages),
            ("--endings", args.endings),
            ("--queries", args.queries),
            ("--brokers", args.brokers),
            ("--kafka", args.kafka),
        ] {
            bench.args(is_given.then_some(flag));
        }
        bench.args(args.entities.map(|count| format!("--entities={count}")));
        bench.args(args.seconds.map(|seconds| format!("--seconds={seconds}")));
        for binary in &args.against {
            bench.arg("--against").arg(binary);
        }
        if !args.quick {
            bench.arg("--out").arg(tools::root().join(args.page()));
        }
        tools::run(&mut bench)
    })
}

/// Returns the path of the plain release build of the host.
fn build(args: &BenchArgs) -> anyhow::Result<PathBuf> {
    let (doing, done) = match args.pgo {
        true => ("building the benchmark (release)", "the benchmark is built"),
        false => ("building the host and the benchmark (release)", "host and benchmark are built"),
    };
    steps::long("build", doing, done, || {
        let packages = ["--package", "stead", "--package", "stead-bench"];
        let mut build = cargo::cargo(&["build", "--release", "--bin", "bench"]);
        build.args(packages).args((!args.pgo).then_some("--bin=stead"));
        // Callgrind and perf need the names of functions.
        tools::run(build.arg("--config=profile.release.package.stead.strip=false"))
    })?;
    Ok(cargo::host_binary("release"))
}

fn built_elsewhere(host: &Path) -> anyhow::Result<PathBuf> {
    for program in [host, &host.with_file_name("bench")] {
        ensure!(
            program.is_file(),
            "there is no {}; --host needs the programs of `cargo build --bin stead --bin bench \
             --package stead --package stead-bench` in one folder",
            program.display()
        );
    }
    Ok(std::path::absolute(host)?)
}

/// Copies `tests/bench/peers` to `target/peers`, and installs their packages there.
fn install_peers() -> anyhow::Result<()> {
    let (source, dir) =
        (tools::root().join("tests/bench/peers"), tools::target_dir().join("peers"));
    let copy = || tools::run(Command::new("cp").arg("-R").arg(source.join(".")).arg(&dir));
    let done = "installed the peers and their packages from npm";
    clients::once("peers", done, &source.join("package.json"), &dir, || {
        copy()?;
        clients::npm_install(&dir)
    })?;
    copy()
}

fn install_pekko() -> anyhow::Result<()> {
    const FOLDER: &str = "tests/bench/peers/pekko";
    let (pom, dir) =
        (tools::root().join(FOLDER).join("pom.xml"), tools::target_dir().join("peers"));
    let fetch = || tools::java::fetch_jars(FOLDER, &[], &dir.join("pekko/jars"));
    clients::once("peers", "fetched Apache Pekko through Maven", &pom, &dir, fetch)
}

fn install_python_peer() -> anyhow::Result<()> {
    let list = tools::root().join("tests/bench/peers/compute-python/requirements.txt");
    let done = "installed uvicorn and the packages of the workloads from PyPI";
    clients::python("peers", done, &list, &tools::target_dir().join("peers")).map(drop)
}

fn install_wasmtime() -> anyhow::Result<()> {
    let list = tools::root().join("tests/bench/peers/wasmtime/requirements.txt");
    let dir = tools::target_dir().join("wasmtime");
    clients::python("wasmtime", "installed wasmtime from PyPI", &list, &dir).map(drop)
}

/// Simulates clusters of many nodes. Takes some minutes.
fn simulate(quick: bool, out: &Path) -> anyhow::Result<()> {
    steps::title("Membership and placement, simulated");
    tools::ensure_toolchain()?;
    let mut build =
        cargo::cargo(&["build", "--release", "--package", "stead-bench", "--bin", "bench"]);
    steps::run("build", "building the benchmark (release)", "the benchmark is built", &mut build)?;
    let mut bench = Command::new(cargo::host_binary("release").with_file_name("bench"));
    bench.arg("--simulate");
    if quick {
        bench.arg("--quick");
    } else {
        bench.arg("--out").arg(tools::root().join(out));
    }
    steps::run("simulate", "simulating", "all simulated", &mut bench)
}
