//! The crates for crates.io: those of the host and of the Rust SDK.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::dist::{VERSION, dir};
use crate::{cargo, tools};

/// The packages of the workspace that have `publish = true`.
pub fn names() -> anyhow::Result<Vec<String>> {
    let packages = cargo::packages()?;
    let public = packages.iter().filter(|package| package["publish"].is_null());
    Ok(public.filter_map(|package| package["name"].as_str()).map(str::to_owned).collect())
}

/// The setting in the manifest of `stead` that has new projects use the registries.
pub fn are_published() -> anyhow::Result<bool> {
    Ok(cargo::packages()?.iter().any(|package| package["metadata"]["stead"]["published"] == true))
}

/// Writes each crate as a file and as a folder, because cargo cannot depend on the file. Returns the file of `stead`.
pub fn package(work: &Path) -> anyhow::Result<PathBuf> {
    let names = names()?;
    let mut package = cargo::cargo(&["package", "--offline", "--no-verify", "--allow-dirty"]);
    package.args(names.iter().flat_map(|name| ["--package", name]));
    tools::output(package.arg("--target-dir").arg(work))?;
    let crates = dir().join("crates");
    fs::create_dir_all(&crates)?;
    for name in names {
        let file = format!("{name}-{VERSION}.crate");
        fs::copy(work.join("package").join(&file), crates.join(&file))?;
        // All files of a crate have one fixed time. Without -m, cargo would not notice that they have changed.
        tools::output(Command::new("tar").arg("-xzmf").arg(file).current_dir(&crates))?;
    }
    Ok(crates.join(format!("stead-{VERSION}.crate")))
}
