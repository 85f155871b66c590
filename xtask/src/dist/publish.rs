//! Uploads the packages to crates.io, npm and PyPI, with the accounts that `cargo login`, `npm login` and twine know.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::dist::{VERSION, crates};
use crate::{cargo, clients, steps, tools};

pub fn run(dir: &Path) -> anyhow::Result<()> {
    // First, because cargo compiles the crates before it uploads one, and may find a fault.
    upload_crates()?;
    let mut files: Vec<PathBuf> =
        std::fs::read_dir(dir)?.filter_map(|entry| Some(entry.ok()?.path())).collect();
    files.sort();
    // `stead-0.3.0.tgz` comes last, because it needs the others.
    files.sort_by_key(|file| file.file_name().map(|name| std::cmp::Reverse(name.len())));
    for file in files {
        let extension = file.extension().unwrap_or_default();
        let mut upload = if extension == "tgz" {
            let mut npm = Command::new("npm");
            npm.args(["publish", "--access", "public"]);
            npm
        } else if extension == "whl" {
            let mut twine = Command::new(python_with_twine()?);
            twine.args(["-m", "twine", "upload"]);
            twine
        } else {
            continue;
        };
        let name = file.file_name().unwrap_or_default().to_string_lossy().into_owned();
        let done = format!("{name} is published");
        steps::run("publish", &name, &done, upload.arg(&file))?;
    }
    Ok(())
}

/// Leaves out the crates that an earlier run has uploaded, here or on another platform.
fn upload_crates() -> anyhow::Result<()> {
    let (published, missing): (Vec<_>, Vec<_>) =
        crates::names()?.into_iter().partition(|name| is_on_crates_io(name));
    for name in published {
        steps::detail(&format!("crates.io has {name} {VERSION} already"));
    }
    if missing.is_empty() {
        return Ok(());
    }
    let mut publish = cargo::cargo(&["publish", "--locked"]);
    publish.args(missing.iter().flat_map(|name| ["--package", name]));
    steps::run("publish", "the crates", "the crates are published", &mut publish)
}

fn is_on_crates_io(name: &str) -> bool {
    let mut info = cargo::cargo(&["info", "--registry", "crates-io", &format!("{name}@{VERSION}")]);
    // In the repository, cargo would describe the member of the workspace.
    tools::output(info.current_dir(std::env::temp_dir())).is_ok()
}

/// A Python that can upload packages.
fn python_with_twine() -> anyhow::Result<PathBuf> {
    let requirements = tools::root().join("deploy/packages/requirements.txt");
    let place = tools::target_dir().join("publish");
    clients::python("python", "installed twine from PyPI", &requirements, &place)
}
