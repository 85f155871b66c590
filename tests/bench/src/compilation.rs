//! Compares the processor time in which Stead and plain wasmtime compile the same modules, without caches.

use anyhow::ensure;
use stead_tests::files;
use tokio::process::Command;

use crate::report::{Result, Unit};
use crate::{Settings, process};

/// A Rust cart compiles too quickly to compare.
const CARTS: [(&str, &str); 3] = [
    ("TypeScript", "shopping-cart-ts"),
    ("Python", "shopping-cart-py"),
    ("Go", "shopping-cart-go"),
];
/// A round takes more than a minute of processor time.
const ROUNDS_MAX: usize = 3;

pub async fn all(settings: &Settings) -> anyhow::Result<Vec<Result>> {
    let mut results = Vec::new();
    for (language, guest) in CARTS {
        eprintln!("  {language}");
        let module = files::guest(guest);
        let mut stead = Command::new(files::binary());
        stead.arg("check").arg(&module);
        let mut wasmtime = Command::new(files::target_dir().join("wasmtime/venv/bin/python"));
        wasmtime.arg(files::source("tests/bench/peers/wasmtime/compile.py")).arg(&module);

        let mut own = Result::new(&format!("the cart in {language}"), Unit::Seconds);
        let mut plain = Result::new(&format!("wasmtime, {language}"), Unit::Seconds).detail();
        for _ in 0..settings.rounds.min(ROUNDS_MAX) {
            own.value(processor_seconds(&mut stead).await?);
            plain.value(processor_seconds(&mut wasmtime).await?);
        }
        own.note = Some(own.compared(&plain, "wasmtime"));
        results.extend([own, plain]);
    }
    Ok(results)
}

/// The time of a command and of the processes that it starts.
async fn processor_seconds(command: &mut Command) -> anyhow::Result<f64> {
    let before = process::family_time(std::process::id())?;
    let ended = command.output().await?;
    ensure!(ended.status.success(), "{}", String::from_utf8_lossy(&ended.stderr));
    let after = process::family_time(std::process::id())?;
    Ok(after.saturating_sub(before).as_secs_f64())
}
