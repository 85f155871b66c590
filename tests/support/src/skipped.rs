//! Tests that cannot run on this machine.

use std::fs::File;
use std::io::Write;

/// Says that the running test, or a part of it, does not run, and why.
///
/// cargo hides the output of a test that passes. So the line also goes into the file that
/// `cargo xtask test` names, and prints at its end.
pub fn skipped(reason: &str) {
    eprintln!("SKIPPED: {reason}");
    let Some(path) = std::env::var_os("STEAD_TEST_SKIPPED") else { return };
    let thread = std::thread::current();
    let line = format!("{}: {}\n", thread.name().unwrap_or("a test"), reason.replace('\n', " "));
    let file = File::options().create(true).append(true).open(path);
    file.and_then(|mut file| file.write_all(line.as_bytes())).expect("the skip is recorded");
}
