//! `cargo xtask test`: selects tests, builds what they need, and runs each in a process of its own.

pub mod fixtures;
mod process;
mod report;
mod runner;
mod rust;
mod scripts;
pub mod skips;
mod suites;

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::ensure;
use clap::Parser;
use clap::builder::PossibleValuesParser;

use self::fixtures::{Fixtures, HOST, HOST_WITH_SDK};
use self::runner::Runner;
use self::suites::{SUITES, Suite, Tier};
use crate::languages::TYPESCRIPT;
use crate::tools::programs::{self, MissingPrograms};
use crate::{cargo, clients, dist, guests, steps, tools};

#[derive(Parser)]
#[command(after_help = suites::table())]
pub struct TestArgs {
    /// Run the tests whose name contains one of these, in any suite
    names: Vec<String>,
    /// Run these suites
    #[arg(long, value_delimiter = ',', group = "suites", hide_possible_values = true)]
    #[arg(value_parser = PossibleValuesParser::new(SUITES.iter().map(|suite| suite.name)))]
    suite: Vec<String>,
    /// Also run the suites of CI, and fail if a test is skipped
    #[arg(long, group = "suites")]
    ci: bool,
    /// Run every suite, and fail if a test is skipped
    #[arg(long, group = "suites")]
    all: bool,
    /// Compile with clippy, and stop at a warning, so that `ci-checks` has little left to lint
    #[arg(long)]
    lint: bool,
    /// Print the tests and their suites, and run none
    #[arg(long)]
    list: bool,
    /// The seed of random tests [default: from the hash of the commit]
    #[arg(long, env = "STEAD_TEST_SEED")]
    seed: Option<u64>,
    /// How many tests run at once [default: twice the processors, since tests wait a lot]
    #[arg(long, env = "RUST_TEST_THREADS")]
    jobs: Option<std::num::NonZeroUsize>,
}

impl TestArgs {
    fn allows_no_skip(&self) -> bool {
        self.ci || self.all
    }

    fn selects(&self, suite: &Suite) -> bool {
        if !self.suite.is_empty() {
            return self.suite.iter().any(|name| name == suite.name);
        }
        match self.ci {
            true => suite.tier <= Tier::Ci,
            false => self.all || !self.names.is_empty() || suite.tier == Tier::Default,
        }
    }
}

/// A test in Rust, a file of vitest or pytest, or another command that passes or fails.
#[derive(Default)]
struct Test {
    /// `PROGRAM::module::function`, or a path from the root.
    name: String,
    /// It is ignored by `cargo test`, or left out by vitest or pytest.
    is_long: bool,
    program: PathBuf,
    arguments: Vec<OsString>,
    environment: Vec<(OsString, OsString)>,
    dir: PathBuf,
    /// The [`fixtures`] that it cannot ask for by itself.
    needs: Vec<String>,
    /// The flag that has it write a JUnit report.
    junit_flag: Option<&'static str>,
}

/// A test as one suite runs it.
#[derive(Clone, Copy)]
struct Job<'a> {
    suite: &'a Suite,
    test: &'a Test,
}

pub fn run(args: &TestArgs) -> anyhow::Result<()> {
    steps::title("Tests of Stead");
    skips::begin("tests")?;
    cargo::LINTS.store(args.lint, std::sync::atomic::Ordering::Relaxed);
    let (selected, left_out): (Vec<_>, Vec<_>) = SUITES.iter().partition(|it| args.selects(it));
    // Tests that are selected by name ask for what they need.
    let mut needs = Vec::new();
    if args.names.is_empty() {
        cargo::without_incremental_cache();
        if !args.list {
            needs.extend(selected.iter().flat_map(|suite| suite.needs));
        }
    }
    provide_programs(args, &needs)?;
    tools::ensure_toolchain()?;
    let fixtures = Fixtures::begin()?;
    let tests = build_tests(args, &selected, &needs, &fixtures)?;
    let jobs = jobs(&tests, &selected, &args.names);
    for name in &args.names {
        let is_found = jobs.iter().any(|job| job.test.name.contains(name));
        ensure!(
            is_found,
            "no selected test has {name:?} in its name; `cargo xtask test --all --list` prints all names"
        );
    }
    let are_all_built = args.names.is_empty() && args.allows_no_skip();
    let table = suites::check(SUITES, &tests, are_all_built);
    if args.list {
        jobs.iter().for_each(|job| println!("{}\t{}", job.suite.name, job.test.name));
        return table;
    }
    if jobs.iter().any(|job| job.suite.needs.contains(&HOST_WITH_SDK)) {
        let linked = steps::long("host", "adding the TypeScript SDK", "the host has it", || {
            fixtures.put_sdk_into_host()
        });
        // Without its compilers, the tests that need the SDK are skipped.
        if TYPESCRIPT.programs.iter().all(|program| program.is_there()) {
            linked?;
        }
    }
    let seed = args.seed.unwrap_or_else(seed_of_commit);
    let processors = std::thread::available_parallelism().map_or(1, usize::from);
    let at_once = args.jobs.map_or(2 * processors, usize::from);
    let doing = format!("running {} tests, {at_once} at once, with --seed {seed}", jobs.len());
    let passed = steps::long("test", &doing, "the tests have run", || {
        let outcomes = Runner::new(&fixtures, seed, at_once).run(&jobs);
        report::print(&outcomes, &left_out, seed)
    });
    let is_complete = if args.allows_no_skip() { skips::ensure_none() } else { Ok(()) };
    steps::all([table, passed, is_complete])
}

/// Installs the programs of the whole run, or names all that are missing, before the long build.
fn provide_programs(args: &TestArgs, needs: &[&str]) -> anyhow::Result<()> {
    // git lists the files with tests.
    let mut needed = vec![&programs::GIT];
    for need in needs {
        needed.extend(fixtures::programs_of(need)?);
    }
    let Err(error) = programs::require(&needed) else { return Ok(()) };
    let can_skip = error.is::<MissingPrograms>() && programs::GIT.is_there();
    if !can_skip || args.allows_no_skip() {
        return Err(error);
    }
    steps::warn(&format!("{error} The tests that need them will be skipped."));
    Ok(())
}

fn jobs<'a>(tests: &'a [Test], selected: &[&'a Suite], names: &[String]) -> Vec<Job<'a>> {
    let is_named = |test: &&Test| names.is_empty() || names.iter().any(|it| test.name.contains(it));
    let mut jobs = Vec::new();
    for &suite in selected {
        let own = tests.iter().filter(is_named).filter(|test| suite.has(test, SUITES));
        jobs.extend(own.map(|test| Job { suite, test }));
    }
    jobs
}

/// Builds only the programs that may have a selected test.
fn build_tests(
    args: &TestArgs,
    selected: &[&Suite],
    needs: &[&str],
    fixtures: &Fixtures,
) -> anyhow::Result<Vec<Test>> {
    let mut tests = scripts::tests()?;
    let mut targets = rust::targets()?;
    let programs: Vec<_> = targets.iter().map(|target| target.name.clone()).collect();
    targets.retain(|target| {
        let may_have = |name: &String| match name.split_once("::") {
            Some((first, _)) if programs.iter().any(|it| it == first) => target.name == first,
            _ => target.may_have(name),
        };
        let is_named = args.names.is_empty() || args.names.iter().any(may_have);
        is_named && selected.iter().any(|suite| suite.may_use(&target.name))
    });
    if targets.iter().any(rust::Target::runs_host)
        || !jobs(&tests, selected, &args.names).is_empty()
    {
        steps::long("host", "building the host", "the host is built", || fixtures.prepare(HOST))?;
    }
    let compile = || {
        tests.extend(rust::tests(&targets, fixtures)?);
        Ok(())
    };
    steps::long("build", "building the tests and what they need", "the tests are built", || {
        steps::both(compile, || fixtures.prepare_ahead(needs))
    })?;
    Ok(tests)
}

/// So the same commit tests the same cases, and the next one others.
fn seed_of_commit() -> u64 {
    let mut git = Command::new("git");
    let hash = tools::output(git.args(["rev-parse", "HEAD"]).current_dir(tools::root()));
    hash.ok().and_then(|hash| u64::from_str_radix(hash.get(..8)?, 16).ok()).unwrap_or(1)
}

/// Builds the host, and the programs `bench` and `record`, with what the tests have compiled.
pub fn build() -> Command {
    let mut build = cargo::selecting("build", ["stead-bench", "stead-tests"]);
    build.arg("--bins");
    build
}

/// Tells tests and benchmarks where to find what was built for them.
pub fn with_parts<'a>(test: &'a mut Command, stead: &Path) -> &'a mut Command {
    test.env(stead_test_fixtures::BINARY_VARIABLE, stead)
        .env("STEAD_BINARY", stead)
        .env("STEAD_TEST_GUESTS", guests::dir())
        .env("STEAD_TEST_CLIENTS", clients::dir())
        .env("STEAD_TEST_PACKAGES", dist::dir())
        .envs(skips::file().map(|file| (skips::VARIABLE, file)))
}
