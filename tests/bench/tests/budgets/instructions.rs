//! The budgets of instructions in `tests/bench/src/instructions.rs`.

use stead_tests::cli::run;
use stead_tests::{files, skipped};
use tokio::process::Command;

#[tokio::test]
async fn every_kind_of_call_is_within_its_budget() {
    if !cfg!(target_arch = "x86_64") {
        return skipped("the budgets of instructions are for x86-64");
    }
    files::prepare("valgrind");
    let mut bench = Command::new(env!("CARGO_BIN_EXE_bench"));
    let ended = run(bench.arg("--budgets").current_dir(files::source(""))).await.ok();
    println!("{}{}", ended.stdout, ended.stderr);
}
