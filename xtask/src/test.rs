//! Runs all tests: unit tests of host, SDKs and examples, and end-to-end tests with real clients.

pub mod skips;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Context;
use serde_json::Value;

use crate::languages::{LANGUAGES, Language};
use crate::{cargo, clients, dist, guests, steps, tools};

/// Packages that are left out of the test build: xtask, whose binary is running, and a guest that
/// compiles only to WebAssembly.
pub const EXCLUDED: [&str; 4] = ["--exclude", "xtask", "--exclude", "misbehaving-guest"];

/// Other processors have other instructions.
const HAS_BUDGETS: bool = cfg!(target_arch = "x86_64");

pub fn run(filter: Option<&str>) -> anyhow::Result<()> {
    steps::title("Tests of Stead");
    skips::begin("tests")?;
    tools::ensure_toolchain()?;
    tools::ensure_postgres()?;
    if HAS_BUDGETS {
        tools::ensure_valgrind()?;
    }
    let compile = || {
        steps::long("build", "building the host and all tests", "host and tests are built", || {
            cargo::announce_first_build();
            cargo::build(&mut build())
        })
    };
    // A missing tool is told before the long build.
    tools::ensure_python()?;
    tools::ensure_node()?;
    let is_first = dist::prepare_later()?;
    if !is_first {
        dist::prepare()?;
    }
    steps::both(compile, || {
        if is_first {
            dist::prepare()?;
        }
        tools::install_test_programs();
        clients::install()
    })?;
    if is_first {
        cargo::build(&mut build())?;
    }
    let stead = cargo::host_binary("debug");
    let mut sdk_tests = Ok(());
    let others = || {
        guests::build_in_other_languages(&stead)?;
        // Only the tests of new projects install packages.
        if filter.is_none_or(|filter| filter.contains("project")) {
            dist::build(&stead)?;
        }
        // The guests in Rust take longer, and leave a processor idle. A failure does not stop the other tests.
        if filter.is_none() {
            sdk_tests = LANGUAGES.iter().try_for_each(|language| (language.test)());
        }
        Ok(())
    };
    steps::long("guests", "building guests and packages", "guests and packages are built", || {
        steps::both(|| guests::build_in_rust(&stead), others)
    })?;
    if let Some(filter) = filter.filter(|filter| *filter != "budgets") {
        ensure_matches(filter)?;
    }
    steps::long("test", "cargo test", "all tests passed", || {
        let mut test = cargo::cargo(&["test", "--workspace", "--no-fail-fast"]);
        tools::run(with_parts(with_threads(&mut test).args(EXCLUDED).args(filter), &stead))
    })?;
    steps::detail(
        "Tests that are marked as ignored are no part of this run: long faults, which \
         `cargo xtask faults` runs, and measurements.",
    );
    if filter.is_none() {
        test_the_portable_way(&stead)?;
    }
    if filter.is_none_or(|filter| filter == "budgets") {
        check_budgets(&stead)?;
    }
    // A test program takes no two filters that must both match.
    if filter.is_some_and(|filter| !filter.starts_with("models")) {
        return Ok(());
    }
    let end_to_end = end_to_end_tests()?;
    let models = |stead: &Path| {
        LANGUAGES.iter().try_for_each(|language| test_models(language, &end_to_end, stead, filter))
    };
    if filter.is_some() {
        return models(&stead);
    }
    // The installation replaces the binary, and leaves a processor idle.
    let kept = stead.with_file_name("stead-tested");
    let _ = fs::remove_file(&kept);
    fs::hard_link(&stead, &kept).with_context(|| format!("{} cannot be made", kept.display()))?;
    steps::both(|| models(&kept), || test_installation_from_git(&end_to_end, &kept))?;
    sdk_tests
}

fn test_installation_from_git(end_to_end: &Path, stead: &Path) -> anyhow::Result<()> {
    steps::long("install", "cargo install --git", "the installed host works", || {
        let mut test = cargo::plugin(end_to_end);
        test.current_dir(tools::root().join("tests")).args(["--ignored", "projects::git::"]);
        tools::run(with_parts(&mut test, stead))
    })
}

/// Runs the tests of memory, clocks, files and `kill -9` again, without what only Linux has.
fn test_the_portable_way(stead: &Path) -> anyhow::Result<()> {
    const TESTS: [&str; 15] = [
        "os::tests::",
        "arena::",
        "resident::",
        "cluster::identity::tests::",
        "doctor::machine::",
        "sqlite::tests::",
        "crash::",
        "bad_disks::a_deleted_log",
        "bad_disks::a_second_node",
        "bad_guests::queued_commands_survive",
        "idempotency::a_key_is_remembered_over",
        "lifecycle::a_terminal_that_is_gone",
        "sandbox::entities_with_many_globals",
        "postgresql::the_primary_is_found",
        "cluster::functions::a_node_that_is_killed",
    ];
    steps::long("portable", "testing the portable way", "the portable way passed", || {
        let mut test = cargo::cargo(&["test", "--workspace", "--tests", "--no-fail-fast"]);
        with_threads(&mut test)
            .env("STEAD_TEST_PORTABLE", "1")
            .args(EXCLUDED)
            .arg("--")
            .args(TESTS);
        tools::run(with_parts(&mut test, stead))
    })
}

/// cargo passes if no test has that name.
fn ensure_matches(filter: &str) -> anyhow::Result<()> {
    let mut list = cargo::cargo(&["test", "--workspace"]);
    let listed = tools::output(list.args(EXCLUDED).args([filter, "--", "--list"]))?;
    let has_test = listed.lines().any(|line| line.ends_with(": test"));
    anyhow::ensure!(has_test, "no test has {filter:?} in its name");
    Ok(())
}

fn check_budgets(stead: &Path) -> anyhow::Result<()> {
    if !HAS_BUDGETS {
        return skips::skipped("budgets of instructions", "they are for x86-64");
    }
    steps::long("budgets", "counting instructions", "all calls are within their budgets", || {
        let mut bench = Command::new(stead.with_file_name("bench"));
        tools::run(with_parts(bench.arg("--budgets"), stead))
    })
}

/// Selects the same packages as the test run: another selection would compile some twice.
pub fn build() -> Command {
    let mut build = cargo::cargo(&["build", "--workspace", "--all-targets"]);
    build.args(EXCLUDED);
    build
}

/// Tells tests and benchmarks where to find what was built for them.
pub fn with_parts<'a>(test: &'a mut Command, stead: &Path) -> &'a mut Command {
    test.env("STEAD_TEST_BINARY", stead)
        .env("STEAD_BINARY", stead)
        .env("STEAD_TEST_GUESTS", guests::dir())
        .env("STEAD_TEST_CLIENTS", clients::dir())
        .env("STEAD_TEST_PACKAGES", dist::dir())
        .envs(skips::file().map(|file| (skips::VARIABLE, file)))
}

/// Tests wait a lot, so one more runs than there are processors, unless the user has chosen a number.
fn with_threads(test: &mut Command) -> &mut Command {
    const NAME: &str = "RUST_TEST_THREADS";
    let processors = std::thread::available_parallelism().map_or(1, usize::from);
    test.env(NAME, std::env::var(NAME).unwrap_or_else(|_| (processors + 1).to_string()))
}

/// The program with the end-to-end tests. Cargo names it in a build, which has nothing to compile anymore.
fn end_to_end_tests() -> anyhow::Result<PathBuf> {
    let built = tools::output(build().args(["--message-format", "json"]))?;
    let mut messages = built.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    let program = messages.find_map(|message| {
        let is_it = message["target"]["name"] == "e2e" && message["profile"]["test"] == true;
        message["executable"].as_str().filter(|_| is_it).map(PathBuf::from)
    });
    program.context("cargo names no program for the end-to-end tests")
}

/// Runs the tests of the models with the guest in this language.
fn test_models(
    language: &Language,
    end_to_end: &Path,
    stead: &Path,
    filter: Option<&str>,
) -> anyhow::Result<()> {
    let doing = format!("the models in {}", language.name);
    let done = format!("all tests of the models passed in {}", language.name);
    steps::long(language.ending, &doing, &done, || {
        let mut test = Command::new(end_to_end);
        test.current_dir(tools::root().join("tests")).env("STEAD_TEST_LANGUAGE", language.ending);
        with_parts(with_threads(&mut test), stead);
        tools::run(test.arg(filter.unwrap_or("models::")))
    })
}
