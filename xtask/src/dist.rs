//! Makes the packages that users install, in `target/dist`.
//!
//! All have the version of the workspace. The npm package `stead` and the Python wheel carry the host's binary.

mod archive;
mod crates;
mod npm;
mod publish;
mod python;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Context;

use crate::platform::Platform;
use crate::tools::programs;
use crate::{cargo, cross, pgo, steps, tools};

pub const VERSION: &str = env!("CARGO_PKG_VERSION");

pub fn dir() -> PathBuf {
    tools::target_dir().join("dist")
}

/// What goes into the packages.
struct Contents {
    /// The host, without symbols.
    binary: PathBuf,
    platform: Platform,
    /// The host of this machine, which can be run.
    native: PathBuf,
    /// For files that are in no package.
    work: PathBuf,
}

pub fn run(debug: bool, publish: bool, platforms: &[Platform]) -> anyhow::Result<()> {
    steps::title("Packages of Stead");
    tools::ensure_toolchain()?;
    programs::require(&[&programs::CLANG, &programs::NODE, &programs::PYTHON_VENV])?;
    anyhow::ensure!(
        !publish || crates::are_published()?,
        "set `published = true` in host/Cargo.toml first, so that new projects use the registries"
    );
    prepare()?;
    let this = Platform::of_this_machine()?;
    let platforms = match platforms {
        [] if debug => &[this][..],
        [] => &Platform::ALL,
        named => named,
    };
    let host = match debug || !platforms.contains(&this) {
        true => steps::long("host", "building the host", "the host is built", cargo::build_host)?,
        false => pgo::build_host()?,
    };
    pack(&host, platforms, !debug)?;
    if publish { publish::run(&dir()) } else { Ok(()) }
}

/// Builds what every platform's binary carries. Call it before the host is built.
pub fn prepare() -> anyhow::Result<()> {
    let package = npm::build_sdk()?;
    cargo::TYPESCRIPT_PACKAGE.get_or_init(|| package);
    Ok(())
}

/// Makes the packages of this machine with a binary that was built after [`prepare`].
pub fn build(stead: &Path) -> anyhow::Result<()> {
    pack(stead, &[Platform::of_this_machine()?], false)
}

/// Builds the binaries of other platforms.
fn pack(stead: &Path, platforms: &[Platform], release: bool) -> anyhow::Result<()> {
    let work = dir().join("work");
    let _ = fs::remove_dir_all(dir());
    fs::create_dir_all(&work)?;
    step("npm", npm::sdk)?;
    // Go has no packaged form: `stead new --packages` names this folder.
    tools::output(
        Command::new("cp").arg("-RL").arg(tools::root().join("guest-sdk/go")).arg(dir()),
    )?;
    step("crates", || crates::package(&work))?;
    for &platform in platforms {
        let work = work.join(platform.npm());
        fs::create_dir_all(&work)?;
        let mut binary = work.join("stead");
        if platform.is_this_machine() {
            tools::output(Command::new("strip").arg("-o").arg(&binary).arg(stead))?;
        } else {
            binary = cross::build_host(platform, release)?;
        }
        let contents = Contents { binary, platform, native: stead.into(), work };
        step("npm", || npm::host(&contents))?;
        step("python", || python::wheel(&contents))?;
        step("archive", || archive::tar(&contents))?;
        if let Some(architecture) =
            platform.debian().filter(|_| tools::runs("dpkg-deb", "--version"))
        {
            step("debian", || archive::deb(&contents, architecture, release))?;
        }
    }
    fs::remove_dir_all(work).context("the working files cannot be removed")
}

/// Makes a package, and shows its size.
fn step(name: &str, make: impl FnOnce() -> anyhow::Result<PathBuf>) -> anyhow::Result<()> {
    steps::short(name, "", |text| {
        let path = make()?;
        let bytes =
            fs::metadata(&path).with_context(|| format!("{} was not made", path.display()))?.len();
        let file = path.file_name().unwrap_or_default().to_string_lossy();
        *text = format!("{file}, {} KiB", bytes.div_ceil(1024));
        Ok(())
    })
}
