//! What a run leaves out because this machine lacks something. Steps and tests write a line each into one file.
//! The run prints it at its end, and `.ci/run` fails unless it is empty.

use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use anyhow::Context;

use crate::{steps, tools};

/// Names the file, for tests and for this program.
pub const VARIABLE: &str = "STEAD_TEST_SKIPPED";

static FILE: OnceLock<PathBuf> = OnceLock::new();

/// Begins an empty list for this run.
pub fn begin(run: &str) -> anyhow::Result<()> {
    let own = || tools::target_dir().join(format!("skipped-{run}"));
    let path = std::env::var_os(VARIABLE).map_or_else(own, |path| tools::root().join(path));
    begin_in(path)
}

pub fn begin_in(path: PathBuf) -> anyhow::Result<()> {
    path.parent().map(std::fs::create_dir_all).transpose()?;
    File::create(&path).with_context(|| format!("cannot write {}", path.display()))?;
    FILE.get_or_init(|| path);
    Ok(())
}

/// Continues the list of the run that has started this process.
pub fn resume() {
    if let Some(path) = std::env::var_os(VARIABLE) {
        FILE.get_or_init(|| path.into());
    }
}

/// The file of this run, if it keeps a list.
pub fn file() -> Option<&'static Path> {
    FILE.get().map(PathBuf::as_path)
}

pub fn skipped(what: &str, why: &str) -> anyhow::Result<()> {
    let line = format!("{what}: {}\n", why.replace('\n', " "));
    steps::detail(&format!("SKIPPED {line}"));
    if let Some(path) = file() {
        File::options().append(true).open(path)?.write_all(line.as_bytes())?;
    }
    Ok(())
}

/// Records the tests that pytest or vitest have skipped.
pub fn read_junit(report: &Path) -> anyhow::Result<()> {
    let report = std::fs::read_to_string(report).context("the tests wrote no report")?;
    anyhow::ensure!(report.contains("<testcase "), "no test ran");
    skipped_cases(&report).try_for_each(|(name, why)| skipped(name, why))
}

fn skipped_cases(report: &str) -> impl Iterator<Item = (&str, &str)> {
    fn attribute<'a>(tag: &'a str, name: &str) -> Option<&'a str> {
        tag.split_once(&format!(" {name}=\""))?.1.split('"').next()
    }
    report.split("<testcase").skip(1).filter_map(|case| {
        let skip = case.split_once("<skipped")?.1.split('>').next()?;
        let why = attribute(skip, "message").unwrap_or("the test is marked so");
        Some((attribute(case, "name").unwrap_or("a test"), why))
    })
}

pub fn ensure_none() -> anyhow::Result<()> {
    let list = file().map(std::fs::read_to_string).transpose()?.unwrap_or_default();
    anyhow::ensure!(list.is_empty(), "nothing may be skipped here, but these were:\n{list}");
    Ok(())
}

/// The end of a run.
pub fn print() {
    let Some(path) = file() else { return };
    match std::fs::read_to_string(path) {
        Ok(list) if list.is_empty() => eprintln!("\n  Nothing was skipped."),
        Ok(list) => {
            eprintln!("\n  SKIPPED:");
            list.lines().for_each(|line| eprintln!("    {line}"));
        }
        Err(error) => eprintln!("\n  The list of skipped tests, {}: {error}", path.display()),
    }
}
