//! Tests in a real browser.

mod auction;
mod chat;
mod console;
mod pages;
mod tutorial;
mod typed_client;

use std::path::Path;

use stead_tests::cli::run;
use stead_tests::files;
use tokio::process::Command;

/// Runs a script of `tests/support/clients`, which prints `ok` at its end. `test` tells copies of the script apart.
pub async fn run_script(
    script: &str,
    test: &str,
    chromium: &Path,
    arguments: &[&str],
    environment: &[(&str, &str)],
) {
    // Node resolves packages relative to the script, so the script is copied beside them.
    let copy = files::clients().join(format!("{script}-{test}.mjs"));
    std::fs::copy(files::source(&format!("tests/support/clients/{script}.mjs")), &copy)
        .expect("the script is copied");
    let mut node = Command::new("node");
    node.arg(copy).arg(chromium).args(arguments).envs(environment.iter().copied());
    let ended = run(&mut node).await.ok();
    assert_eq!(ended.stdout.trim(), "ok", "{}", ended.stderr);
}
