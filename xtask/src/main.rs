//! The commands of this repository: `cargo xtask demo | test | faults | bench | guests | install | dist |
//! cross | record-release | ci-checks`.

mod bench;
mod cargo;
mod checks;
mod clients;
mod cross;
mod demo;
mod dist;
mod faults;
mod guests;
mod host;
mod http;
mod install;
mod languages;
mod pgo;
mod platform;
mod releases;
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
    /// Run all tests, including the end-to-end tests with real clients
    Test {
        /// Run only tests whose name contains this
        filter: Option<String>,
    },
    /// Run all fault-injection tests; needs root, takes half an hour or more
    Faults {
        /// Run only tests whose name contains this
        filter: Option<String>,
    },
    /// Run the packages from npm and PyPI that the manual lists; takes ten minutes or more at first
    Packages,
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
    let done = match Arguments::parse().task {
        Task::Demo { cluster: true, .. } => demo::run_cluster(),
        Task::Demo { keep, .. } => demo::run(keep),
        Task::Test { filter } => timed(test::run(filter.as_deref())),
        Task::Faults { filter } => faults::run(filter.as_deref()),
        Task::Packages => {
            steps::all([languages::typescript::test_packages(), languages::python::test_packages()])
        }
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

fn timed(done: anyhow::Result<()>) -> anyhow::Result<()> {
    steps::summary();
    done
}
