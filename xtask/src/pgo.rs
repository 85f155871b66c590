//! Builds the host with profile-guided optimisation: once with counters, which the short benchmarks fill, and again
//! with what they have counted. See <https://doc.rust-lang.org/rustc/profile-guided-optimization.html>.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Context;

use crate::{cargo, guests, steps, test, tools};

/// The compiler makes code that none of these runs small rather than fast.
const TRAINING: [&[&str]; 3] = [&["--quick"], &["--quick", "--nodes"], &["--quick", "--training"]];
/// The guests that only `--training` deploys.
const TRAINING_GUESTS: &[&str] = &["chat", "replicated-model"];

/// Returns the binary. It keeps its symbols.
pub fn build_host() -> anyhow::Result<PathBuf> {
    let profdata = find_profdata()?;
    tools::programs::require(&[&tools::programs::POSTGRESQL])?;
    steps::detail("The host is built three times, which takes about an hour on two cores.");
    let dir = tools::target_dir().join("pgo");
    let (counts, profile) = (dir.join("raw"), dir.join("stead.profdata"));
    let counting =
        steps::long("counters", "building the host with counters", "it is built", || {
            build(&dir, &format!("-Cprofile-generate={}", counts.display()))
        })?;
    steps::long("training", "running the short benchmarks", "the profile is made", || {
        train(&counting, &counts)?;
        tools::run(Command::new(profdata).args(["merge", "-o"]).arg(&profile).arg(&counts))
    })?;
    steps::long("host", "building the host with the profile", "the host is built", || {
        build(&dir.join("optimised"), &format!("-Cprofile-use={}", profile.display()))
    })
}

/// Both builds must differ in nothing but `flag`, or the counts do not fit the functions.
fn build(dir: &Path, flag: &str) -> anyhow::Result<PathBuf> {
    // With a named target, build scripts are compiled without the flag.
    let target = rustc("host-tuple")?;
    let mut build = cargo::cargo(&["build", "--release", "--package", "stead", "--bin", "stead"]);
    build.args(["--target", &target, "--config=profile.release.package.stead.strip=false"]);
    build.env("CARGO_TARGET_DIR", dir).env("CARGO_ENCODED_RUSTFLAGS", flag);
    cargo::build(&mut build)?;
    Ok(dir.join(target).join("release/stead"))
}

fn train(counting: &Path, counts: &Path) -> anyhow::Result<()> {
    cargo::build(&mut test::build())?;
    let plain = cargo::host_binary("debug");
    guests::build(&plain, guests::FOR_LOADS)?;
    guests::build(&plain, TRAINING_GUESTS)?;
    let _ = fs::remove_dir_all(counts);
    TRAINING.into_iter().try_for_each(|arguments| {
        let mut bench = Command::new(plain.with_file_name("bench"));
        bench.args(arguments).env("LLVM_PROFILE_FILE", counts.join("default_%m.profraw"));
        tools::output(test::with_parts(&mut bench, counting)).map(drop)
    })
}

/// It must be that of the compiler's own version of LLVM.
fn find_profdata() -> anyhow::Result<PathBuf> {
    let program = Path::new(&rustc("target-libdir")?).with_file_name("bin").join("llvm-profdata");
    if !program.exists() {
        steps::detail("rustup component add llvm-tools");
        let mut add = Command::new("rustup");
        tools::run(add.args(["component", "add", "llvm-tools"]).current_dir(tools::root()))
            .context("llvm-profdata was not found; run `rustup component add llvm-tools`")?;
    }
    Ok(program)
}

fn rustc(print: &str) -> anyhow::Result<String> {
    Ok(tools::output(Command::new("rustc").args(["--print", print]))?.trim().to_owned())
}
