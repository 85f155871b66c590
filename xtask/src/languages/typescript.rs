//! TypeScript and JavaScript: the npm package in `guest-sdk/typescript`.

use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::{cargo, clients, steps, tools};

const EXAMPLES: &str = "examples/typescript";

pub fn sdk() -> PathBuf {
    tools::root().join("guest-sdk/typescript")
}

/// Installs the packages of the SDK once for all examples, and compiles the SDK.
pub fn install() -> anyhow::Result<()> {
    tools::ensure_node()?;
    tools::ensure_clang()?;
    let modules = sdk().join("node_modules");
    let done = "installed what the TypeScript SDK needs from npm";
    let package = sdk().join("package.json");
    clients::once("typescript", done, &package, &modules, || clients::npm_install(&sdk()))?;
    // The examples use the package by its name, as everybody does.
    link(Path::new("../.."), &modules.join("@stead/sdk"))?;
    for entry in std::fs::read_dir(tools::root().join(EXAMPLES))? {
        let example = entry?.path();
        if example.join("package.json").is_file() {
            link(
                Path::new("../../../guest-sdk/typescript/node_modules"),
                &example.join("node_modules"),
            )?;
        }
    }
    steps::short("typescript", "compiled the TypeScript SDK", |_| npm(&["run", "build"]))
}

/// Checks the engine, which is no member of the workspace. With `--release` it shares the compiled QuickJS with the
/// build of the SDK.
pub fn check() -> anyhow::Result<()> {
    tools::ensure_clang()?;
    steps::long("typescript", "cargo fmt and clippy", "the engine's source is in order", || {
        let clippy = ["clippy", "--release", "--locked", "--", "--deny", "warnings"];
        [&["fmt", "--check"][..], &clippy].into_iter().try_for_each(|arguments| {
            tools::run(cargo::cargo(arguments).current_dir(sdk().join("engine")))
        })
    })
}

pub fn test() -> anyhow::Result<()> {
    steps::short("test", "all tests of the TypeScript SDK passed", |_| npm(&["test"]))
}

fn npm(arguments: &[&str]) -> anyhow::Result<()> {
    tools::output(Command::new("npm").args(arguments).current_dir(sdk())).map(drop)
}

fn link(to: &Path, at: &Path) -> anyhow::Result<()> {
    if std::fs::read_link(at).is_ok_and(|found| found == to) {
        return Ok(());
    }
    if let Some(folder) = at.parent() {
        std::fs::create_dir_all(folder)?;
    }
    symlink(to, at)?;
    Ok(())
}
