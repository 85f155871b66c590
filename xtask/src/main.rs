//! The commands of this repository. `cargo xtask --help` lists them.

mod bench;
mod cargo;
mod checks;
mod clients;
mod cross;
mod demo;
mod dist;
mod embedder;
mod guests;
mod host;
mod http;
mod install;
mod languages;
mod model;
mod pgo;
mod platform;
mod releases;
mod sources;
mod steps;
mod test;
mod tools;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Parser, Subcommand};

use crate::platform::Platform;

#[derive(Parser)]
#[command(bin_name = "cargo xtask", about = "Build, test, measure and show Stead", version)]
struct Arguments {
    #[command(subcommand)]
    task: Task,
}

#[derive(Subcommand)]
enum Task {
    /// Build Stead and show a shopping cart that survives kill -9
    Demo {
        /// Run three nodes over PostgreSQL; kill one, add one, drain one
        #[arg(long, conflicts_with = "keep")]
        cluster: bool,
        /// Leave the host running and print what to try next
        #[arg(long)]
        keep: bool,
    },
    /// Run the default suites of tests, other suites, or tests by name
    Test(test::TestArgs),
    /// Hunt faults with fresh seeds of the model of the whole system
    Model(model::ModelArgs),
    /// Short for `test` with all suites of faults
    Faults {
        /// Run only the tests whose name contains one of these
        names: Vec<String>,
    },
    /// Short for `test --suite packages`
    Packages,
    /// Prepare a fixture for a test
    #[command(hide = true)]
    Prepare { fixture: String },
    /// Run the benchmarks and write docs/reference/benchmarks.md
    Bench(bench::BenchArgs),
    /// Build every example and test guest into target/guests
    Guests,
    /// Build Stead, and install the command `stead` with the SDKs in it
    Install {
        /// Install the development build of the host: it is made faster, and runs slower
        #[arg(long)]
        debug: bool,
        /// Install into DIR/bin [default: ~/.cargo]
        #[arg(long, value_name = "DIR")]
        root: Option<PathBuf>,
    },
    /// Make the packages for npm, PyPI, crates.io and Debian in target/dist
    Dist {
        /// Pack the development build of the host, as tests do: it is made faster, and runs slower
        #[arg(long, conflicts_with = "publish")]
        debug: bool,
        /// Upload them to crates.io, npm and PyPI afterwards; needs the accounts
        #[arg(long)]
        publish: bool,
        /// Pack only for these [default: all; with --debug, this machine's]
        #[arg(long, value_delimiter = ',', conflicts_with = "publish")]
        platform: Vec<Platform>,
    },
    /// Compile and link the host for macOS and for Linux on ARM
    Cross {
        /// [default: all but this machine's]
        platform: Vec<Platform>,
        /// Optimise it
        #[arg(long)]
        release: bool,
    },
    /// Build a release from git, and record its stores and names in tests/releases; needs faketime
    RecordRelease {
        /// Its commit or tag, which also names the folder
        commit: String,
    },
    /// Check formatting, lints, documentation, deploy/ and licences, as CI does
    CiChecks,
}

fn main() -> ExitCode {
    if std::env::var_os(checks::rust::WRAPPER_VARIABLE).is_some() {
        return checks::rust::wrap_rustc();
    }
    let done = match Arguments::parse().task {
        Task::Demo { cluster: true, .. } => demo::run_cluster(),
        Task::Demo { keep, .. } => demo::run(keep),
        Task::Test(args) => timed(test::run(&args)),
        Task::Model(args) => model::run(&args),
        Task::Faults { names } => test_suites(
            "faults,long-kills,long-atomic,long-stores,long-networks,ownership,update",
            names,
        ),
        Task::Packages => test_suites("packages", Vec::new()),
        Task::Prepare { fixture } => test::fixtures::prepare_for_test(&fixture),
        Task::Bench(args) => bench::run(&args),
        Task::Guests => guests::run(),
        Task::Install { debug, root } => install::run(debug, root),
        Task::Dist { debug, publish, platform } => dist::run(debug, publish, &platform),
        Task::Cross { platform, release } => cross::run(&platform, release),
        Task::RecordRelease { commit } => releases::record(&commit),
        Task::CiChecks => timed(checks::run()),
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            steps::failed(&error);
            ExitCode::FAILURE
        }
    }
}

fn test_suites(suites: &str, names: Vec<String>) -> anyhow::Result<()> {
    let arguments = ["test", "--suite", suites].map(String::from).into_iter().chain(names);
    timed(test::run(&test::TestArgs::parse_from(arguments)))
}

fn timed(done: anyhow::Result<()>) -> anyhow::Result<()> {
    steps::summary();
    done
}
