//! Counts the instructions of a host with callgrind, by the layer that each function belongs to.
//!
//! The format of its files: <https://valgrind.org/docs/manual/cl-format.html>.

use std::collections::HashMap;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, bail};
use stead_tests::Host;

/// Runs the host, and counts nothing until it is told to.
pub const COMMAND: [&str; 8] = [
    "valgrind",
    "--tool=callgrind",
    "--quiet",
    "--instr-atstart=no",
    "--separate-threads=yes",
    "--compress-strings=no",
    // Compiled guests never change.
    "--smc-check=none",
    "--callgrind-out-file=callgrind",
];

/// The layers, and the parts of names by which their functions are known. The first part that a name has counts.
pub const LAYERS: [(&str, &[&str]); 10] = [
    ("HTTP (hyper)", &["hyper", "httparse::", "h2::"]),
    ("tasks and sockets (tokio)", &["tokio::runtime", "tokio::net", "tokio::io", "mio::"]),
    ("gateway", &["stead_gateway::", "stead_codec::"]),
    ("router, entities, actions", &["stead_runtime::", "stead_registry::", "stead_cluster::"]),
    ("calls into the guest (wasmtime)", &["stead_wasm::", "wasmtime"]),
    ("the guest", &["0x0"]),
    ("journal", &["stead_journal::"]),
    ("SQLite (sqlx)", &["sqlx", "sqlite3"]),
    ("allocator", &["__rust_alloc", "__rust_dealloc", "malloc", "realloc", "free"]),
    ("others", &[]),
];
/// Its place in [`LAYERS`].
pub const GUEST: usize = 5;
const OTHERS: usize = LAYERS.len() - 1;
/// How many callers are looked at to find the layer of a function.
const CALLERS_MAX: usize = 40;
const COMMAND_TRIES: usize = 5;
const COMMAND_PAUSE: Duration = Duration::from_millis(200);

/// Instructions for each of [`LAYERS`].
pub type Counts = [f64; LAYERS.len()];

/// Sends callgrind a command.
pub fn tell(host: &Host, command: &str) -> anyhow::Result<()> {
    let mut vgdb = Command::new("vgdb");
    // The host never sleeps for long, so it need not be woken with ptrace.
    vgdb.arg(format!("--pid={}", host.pid())).arg("--max-invoke-ms=0").args(command.split(' '));
    let mut error = Vec::new();
    // Callgrind may still be closing the connection of the command before. A repeated command does no harm.
    for _ in 0..COMMAND_TRIES {
        let done = vgdb.output().context("cannot start vgdb, which is a part of valgrind")?;
        if done.status.success() {
            return Ok(());
        }
        error = done.stderr;
        std::thread::sleep(COMMAND_PAUSE);
    }
    bail!("vgdb failed: {}", String::from_utf8_lossy(&error))
}

/// The file that callgrind has written for each thread.
pub struct Profile(Vec<String>);

impl Profile {
    pub fn total(&self) -> f64 {
        let total = |line: &str| line.strip_prefix("totals: ")?.parse::<f64>().ok();
        self.0.iter().filter_map(|thread| thread.lines().rev().find_map(total)).sum()
    }

    pub fn by_layer(&self) -> Counts {
        let mut counts = Counts::default();
        self.0.iter().for_each(|thread| add(&mut counts, thread));
        counts
    }
}

/// The instructions since the last call, or since `zero`.
pub fn take(host: &Host) -> anyhow::Result<Profile> {
    tell(host, "dump")?;
    let mut threads = Vec::new();
    for entry in std::fs::read_dir(host.dir())? {
        let entry = entry?;
        if !entry.file_name().to_string_lossy().starts_with("callgrind.") {
            continue;
        }
        let thread = std::fs::read_to_string(entry.path())?;
        std::fs::remove_file(entry.path())?;
        // The epoch clock costs by the time that passes, not by the calls.
        if thread.contains("tokio") || !thread.contains("nanosleep") {
            threads.push(thread);
        }
    }
    Ok(Profile(threads))
}

fn layer_of(function: &str) -> Option<usize> {
    let found = LAYERS.iter().enumerate().filter_map(|(layer, (_, parts))| {
        Some((parts.iter().filter_map(|part| function.find(part)).min()?, layer))
    });
    found.min().map(|(_, layer)| layer)
}

/// A function of no layer, such as `memcpy`, counts for its callers, by how much each spent in it.
fn add(counts: &mut Counts, profile: &str) {
    let mut own = HashMap::<&str, f64>::new();
    let mut callers = HashMap::<&str, Vec<(&str, f64)>>::new();
    let (mut function, mut callee, mut is_call) = ("", "", false);
    for line in profile.lines() {
        match line.split_once('=') {
            Some(("fn", name)) => function = name,
            Some(("cfn", name)) => callee = name,
            Some(("calls", _)) => is_call = true,
            None if line.starts_with(|c: char| c.is_ascii_digit() || "+-*".contains(c)) => {
                let cost = line.split(' ').nth(1).and_then(|cost| cost.parse().ok()).unwrap_or(0.0);
                if !std::mem::take(&mut is_call) {
                    *own.entry(function).or_default() += cost;
                } else if cost > 0.0 && callee != function {
                    callers.entry(callee).or_default().push((function, cost));
                }
            }
            _ => {}
        }
    }
    let mut layers = HashMap::new();
    for _ in 0..CALLERS_MAX {
        for (function, cost) in std::mem::take(&mut own) {
            let layer = *layers.entry(function).or_insert_with(|| layer_of(function));
            let (None, Some(callers)) = (layer, callers.get(function)) else {
                counts[layer.unwrap_or(OTHERS)] += cost;
                continue;
            };
            let all: f64 = callers.iter().map(|(_, spent)| spent).sum();
            for (caller, spent) in callers {
                *own.entry(caller).or_default() += cost * spent / all;
            }
        }
    }
    counts[OTHERS] += own.values().sum::<f64>();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_function_of_no_layer_counts_for_its_callers() {
        let profile = "summary: 157\nfn=memcpy\n0 40\nfn=main\n3 7\n\
                       fn=<hyper::Conn<stead_gateway::Io>>::poll\n1 100\ncfn=memcpy\ncalls=3 0\n+1 30\n\
                       fn=stead_gateway::handle\ncfn=memcpy\ncalls=1 0\n* 10\n-2 10\n";
        let mut counts = Counts::default();
        add(&mut counts, profile);
        assert_eq!(counts, [130.0, 0.0, 20.0, 0.0, 0.0, 0.0, 0.0, 0.0, 0.0, 7.0]);
    }
}
