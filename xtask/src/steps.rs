//! Progress on the terminal: one line for each step, with the time that it took.

use std::io::{IsTerminal, stderr};
use std::process::Command;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use crate::test::skips;
use crate::tools;

const NAME_COLUMNS: usize = 10;
const TEXT_COLUMNS: usize = 62;

/// The long steps so far, and how long they took.
static LONG: Mutex<Vec<(String, Duration)>> = Mutex::new(Vec::new());

/// The headline of a task.
pub fn title(text: &str) {
    eprintln!("\n{}\n", paint("1", text));
}

/// Runs a step that prints output of its own, between a line that announces it and one with its
/// time.
pub fn long<T>(
    name: &str,
    doing: &str,
    done: &str,
    work: impl FnOnce() -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    eprintln!("  {} {name:<NAME_COLUMNS$} {doing}", paint("36", ">"));
    let start = Instant::now();
    let result = short(name, done, |_| work());
    LONG.lock().unwrap_or_else(PoisonError::into_inner).push((name.to_owned(), start.elapsed()));
    result
}

/// A long step that is one command.
pub fn run(name: &str, doing: &str, done: &str, command: &mut Command) -> anyhow::Result<()> {
    long(name, doing, done, || tools::run(command))
}

/// Runs two series of steps at the same time, for those that wait for the network or use only one processor.
pub fn both(
    first: impl FnOnce() -> anyhow::Result<()>,
    second: impl FnOnce() -> anyhow::Result<()> + Send,
) -> anyhow::Result<()> {
    std::thread::scope(|scope| {
        let second = scope.spawn(second);
        let first = first();
        first.and(second.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
    })
}

/// The errors of all these steps, so that one failure does not hide the next.
pub fn all(results: impl IntoIterator<Item = anyhow::Result<()>>) -> anyhow::Result<()> {
    let errors = results.into_iter().filter_map(Result::err);
    let errors: Vec<_> = errors.map(|error| format!("{error:#}")).collect();
    anyhow::ensure!(errors.is_empty(), "{}", errors.join("\n"));
    Ok(())
}

/// Lists what took how long, and what was skipped.
pub fn summary() {
    let long = LONG.lock().unwrap_or_else(PoisonError::into_inner);
    let parts: Vec<_> =
        long.iter().map(|(name, time)| format!("{name} {}", elapsed(*time))).collect();
    eprintln!("\n  {}", parts.join(", "));
    skips::print();
}

/// Runs a step that prints nothing itself, then prints one line: `done`, unless the step changes that text.
pub fn short<T>(
    name: &str,
    done: &str,
    work: impl FnOnce(&mut String) -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    let start = Instant::now();
    let mut text = done.to_owned();
    let result = work(&mut text);
    let mark = if result.is_ok() { paint("32", "✓") } else { paint("31", "✗") };
    let time = paint("2", &format!("{:>9}", elapsed(start.elapsed())));
    eprintln!("  {mark} {name:<NAME_COLUMNS$} {text:<TEXT_COLUMNS$} {time}");
    result
}

/// Prints lines that belong to the step above.
pub fn detail(text: &str) {
    for line in text.lines() {
        eprintln!("  {:NAME_COLUMNS$}   {}", "", paint("2", line));
    }
}

pub fn warn(text: &str) {
    eprintln!("  {} {text}\n", paint("1;33", "warning:"));
}

pub fn failed(error: &anyhow::Error) {
    eprintln!("\n{} {error:#}", paint("1;31", "failed:"));
}

/// A time for people.
pub fn elapsed(time: Duration) -> String {
    match time.as_secs() {
        0 => format!("{} ms", time.as_millis()),
        1..60 => format!("{:.1} s", time.as_secs_f64()),
        seconds => format!("{} m {:02} s", seconds / 60, seconds % 60),
    }
}

fn paint(code: &str, text: &str) -> String {
    if stderr().is_terminal() && std::env::var_os("NO_COLOR").is_none() {
        format!("\x1b[{code}m{text}\x1b[0m")
    } else {
        text.to_owned()
    }
}
