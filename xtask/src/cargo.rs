//! Runs cargo.

use std::io::{BufReader, IsTerminal, Read, stderr};
use std::path::PathBuf;
use std::process::{ChildStderr, Command, Stdio};
use std::sync::OnceLock;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use serde_json::Value;

use crate::{steps, tools};

/// About what the host takes to compile on an empty cache, in seconds of one slow core.
const FIRST_BUILD_CORE_SECONDS: u64 = 1_800;
const PROGRESS_EVERY: Duration = Duration::from_secs(20);

/// The npm package of the SDK, once this process has built it. Each later build puts it into the binary.
pub static TYPESCRIPT_PACKAGE: OnceLock<PathBuf> = OnceLock::new();

/// A cargo command that runs in the root of the repository.
pub fn cargo(arguments: &[&str]) -> Command {
    let program = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let mut command = plugin(program);
    command.args(arguments);
    command
}

/// The same for a program that runs cargo.
pub fn plugin(program: impl AsRef<std::ffi::OsStr>) -> Command {
    let mut command = Command::new(program);
    command.current_dir(tools::root());
    command.envs(TYPESCRIPT_PACKAGE.get().map(|file| ("STEAD_TYPESCRIPT_PACKAGE", file)));
    // With huge pages, rustc's allocator saves it a tenth of its time.
    if cfg!(target_os = "linux") && std::env::var_os("MALLOC_CONF").is_none() {
        command.env("MALLOC_CONF", "thp:always,metadata_thp:always");
    }
    // `cargo run` sets these for xtask. Build scripts that read them (ring's does) would run again,
    // and rebuild everything above them, whenever a plain `cargo build` follows.
    for (name, _) in std::env::vars_os() {
        let is_ours = |prefix| name.to_str().is_some_and(|name| name.starts_with(prefix));
        if ["CARGO_PKG_", "CARGO_MANIFEST_"].into_iter().any(is_ours) {
            command.env_remove(name);
        }
    }
    command
}

/// The packages of the workspace, as `cargo metadata` describes them.
pub fn packages() -> anyhow::Result<Vec<Value>> {
    let metadata = tools::output(&mut cargo(&["metadata", "--no-deps", "--format-version", "1"]))?;
    let metadata: Value = serde_json::from_str(&metadata)?;
    metadata["packages"].as_array().cloned().context("cargo metadata lists no packages")
}

/// Builds the `stead` binary in the development profile. Its dependencies are most of what the tests need too.
pub fn build_host() -> anyhow::Result<PathBuf> {
    announce_first_build();
    build(&mut cargo(&["build", "--package", "stead", "--bin", "stead"]))?;
    Ok(host_binary("debug"))
}

pub fn host_binary(profile: &str) -> PathBuf {
    tools::target_dir().join(profile).join(format!("stead{}", std::env::consts::EXE_SUFFIX))
}

/// Says how long the first build takes, unless there was one.
pub fn announce_first_build() {
    if host_binary("debug").exists() {
        return;
    }
    let cores = std::thread::available_parallelism().map_or(1, |cores| cores.get() as u64);
    let minutes = FIRST_BUILD_CORE_SECONDS.div_ceil(60 * cores);
    steps::detail(&format!(
        "The first build compiles Stead and all that it depends on, such as wasmtime and SQLite: about {minutes} \
         minutes on {cores} cores. Later builds take seconds."
    ));
}

/// Runs a build. On a terminal cargo shows how far it is; elsewhere a line now and then does.
pub fn build(command: &mut Command) -> anyhow::Result<()> {
    if stderr().is_terminal() {
        return tools::run(command);
    }
    build_with_progress_lines(command)
}

/// For builds with a crate that takes minutes, during which cargo's own display stands still.
pub fn build_with_progress_lines(command: &mut Command) -> anyhow::Result<()> {
    command.env("CARGO_TERM_PROGRESS_WHEN", "always").env("CARGO_TERM_PROGRESS_WIDTH", "100");
    let mut child = command
        .stderr(Stdio::piped())
        .spawn()
        .with_context(|| format!("cannot start {}", tools::show(command)))?;
    let output = child.stderr.take().context("cargo has no standard error")?;
    let (since, count) = (Instant::now(), &Mutex::new(None));
    let (ended, has_ended) = mpsc::channel();
    std::thread::scope(|scope| {
        scope.spawn(move || ended.send(read_progress(output, count)));
        loop {
            match has_ended.recv_timeout(PROGRESS_EVERY) {
                Err(RecvTimeoutError::Timeout) => {}
                read => return read,
            }
            if let Some((done, all)) = *count.lock().unwrap_or_else(PoisonError::into_inner) {
                steps::detail(&format!(
                    "{done} of {all} crates, {}",
                    steps::elapsed(since.elapsed())
                ));
            }
        }
    })??;
    let status = child.wait()?;
    if !status.success() {
        bail!("{} ended with {status}", tools::show(command));
    }
    Ok(())
}

/// Runs a build, and returns what cargo says about each file that it has made.
pub fn build_with_messages(command: &mut Command) -> anyhow::Result<Vec<Value>> {
    let file = tools::target_dir().join(format!("messages-{}.jsonl", std::process::id()));
    command.arg("--message-format=json-render-diagnostics").stdout(std::fs::File::create(&file)?);
    let built = build(command).and_then(|()| Ok(std::fs::read_to_string(&file)?));
    std::fs::remove_file(file)?;
    Ok(built?.lines().filter_map(|line| serde_json::from_str(line).ok()).collect())
}

/// Reads what cargo writes for a terminal. Keeps its count of crates, and passes on what is not routine.
fn read_progress(output: ChildStderr, count: &Mutex<Option<(u32, u32)>>) -> std::io::Result<()> {
    const ROUTINE: [&str; 7] =
        ["Compiling", "Checking", "Downloading", "Downloaded", "Fresh", "Building", "Executable"];
    let mut line = Vec::new();
    for byte in BufReader::new(output).bytes().chain([Ok(b'\n')]) {
        match byte? {
            b'\r' | b'\n' => {}
            byte => {
                line.push(byte);
                continue;
            }
        }
        let whole = String::from_utf8_lossy(&line);
        let text = whole.trim().trim_start_matches("\u{1b}[K");
        if let Some(units) = units(text) {
            *count.lock().unwrap_or_else(PoisonError::into_inner) = Some(units);
        } else if !text.is_empty() && !ROUTINE.iter().any(|word| text.starts_with(word)) {
            eprintln!("{}", whole.trim_end());
        }
        line.clear();
    }
    Ok(())
}

/// 12 and 450 of `Building [=>    ] 12/450: syn, quote`.
fn units(line: &str) -> Option<(u32, u32)> {
    let rest = line.strip_prefix("Building [")?.split_once("] ")?.1;
    let (done, all) = rest.split([':', ' ']).next()?.split_once('/')?;
    Some((done.parse().ok()?, all.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_progress_of_cargo_is_understood() {
        assert_eq!(units("Building [=====>      ] 12/450: syn, quote"), Some((12, 450)));
        assert_eq!(units("Building [===========>] 450/450"), Some((450, 450)));
        assert_eq!(units("Compiling syn v2.0.1"), None);
    }
}
