//! The end of a run: where the time went, what was left out, and every failure.

use std::cmp::Reverse;
use std::fs;
use std::time::Duration;

use anyhow::ensure;

use super::runner::Outcome;
use super::suites::{SUITES, Suite};
use super::{Job, process};
use crate::steps::elapsed;
use crate::tools;

const SLOWEST_SHOWN: usize = 10;
const OUTPUT_LINES_SHOWN: usize = 150;
const REASON_LINES_SHOWN: usize = 4;
const COLUMNS_SHOWN: usize = 400;
const TIMES: &str = "test-times.tsv";

/// Fails if a test has failed.
pub fn print(outcomes: &[Outcome], left_out: &[&Suite], seed: u64) -> anyhow::Result<()> {
    let failures: Vec<_> = outcomes.iter().filter_map(failure).collect();
    times(outcomes)?;
    if !left_out.is_empty() {
        let names: Vec<_> = left_out.iter().map(|suite| suite.name).collect();
        eprintln!(
            "\n  Suites left out: {}.\n  --suite NAME runs one, and --all runs all.",
            names.join(", ")
        );
    }
    eprintln!();
    ensure!(
        failures.is_empty(),
        "{} of {} tests; `cargo xtask test --seed {seed} NAME` repeats one\n\n{}",
        failures.len(),
        outcomes.len(),
        failures.join("\n")
    );
    ensure!(!process::is_interrupted(), "interrupted after {} tests", outcomes.len());
    Ok(())
}

/// Prints the output of a test that has failed. Returns its reason for the last lines, which a cut log keeps.
fn failure(outcome: &Outcome) -> Option<String> {
    let (error, Job { suite, test }) = (outcome.result.as_ref().err()?, outcome.job);
    let output = fs::read(&outcome.log).unwrap_or_default();
    let output = String::from_utf8_lossy(&output);
    let lines: Vec<_> =
        output.lines().map(|line| format!("    {line:.COLUMNS_SHOWN$}\n")).collect();
    let end = &lines[lines.len().saturating_sub(OUTPUT_LINES_SHOWN)..];
    eprintln!("\n  The end of {}:\n{}", outcome.log.display(), end.concat());
    let is_reason =
        |line: &str| [" panicked at ", " FAIL ", "FAILED "].iter().any(|it| line.contains(it));
    let reason = lines.into_iter().skip_while(|line| !is_reason(line)).take(REASON_LINES_SHOWN);
    Some(format!("{} in {}: {error:#}\n{}", test.name, suite.name, reason.collect::<String>()))
}

fn times(outcomes: &[Outcome]) -> anyhow::Result<()> {
    eprintln!(
        "\n  {:<16}{:>6}{:>8}{:>14}{:>12}",
        "suite", "tests", "failed", "sum of times", "processor"
    );
    for Suite { name, .. } in SUITES {
        let own = || outcomes.iter().filter(|it| it.job.suite.name == *name);
        let (count, failed) = (own().count(), own().filter(|it| it.result.is_err()).count());
        let wall = elapsed(own().map(|it| it.times.wall).sum::<Duration>());
        let processor = elapsed(own().map(|it| it.times.processor).sum::<Duration>());
        if count > 0 {
            eprintln!("  {name:<16}{count:>6}{failed:>8}{wall:>14}{processor:>12}");
        }
    }
    let mut slowest: Vec<_> = outcomes.iter().collect();
    slowest.sort_by_key(|it| Reverse(it.times.wall));
    eprintln!("\n  The slowest tests; target/{TIMES} has all:");
    for Outcome { job, times, .. } in slowest.iter().take(SLOWEST_SHOWN) {
        eprintln!("  {:>10}  {}", elapsed(times.wall), job.test.name);
    }
    let rows = slowest.iter().map(|Outcome { job, times, .. }| {
        let (wall, processor) = (times.wall.as_secs_f64(), times.processor.as_secs_f64());
        format!("{wall:.2}\t{processor:.2}\t{}\t{}\n", job.suite.name, job.test.name)
    });
    let table = format!("seconds\tprocessor seconds\tsuite\ttest\n{}", rows.collect::<String>());
    Ok(fs::write(tools::target_dir().join(TIMES), table)?)
}
