//! Makes the packages that users install, for this machine's platform, in `target/dist`.
//!
//! All have the version of the workspace. The npm package `stead` and the Python wheel carry the host's binary.

mod archive;
mod crates;
mod npm;
mod platform;
mod publish;
mod python;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Context;

use crate::dist::platform::Platform;
use crate::{cargo, pgo, steps, tools};

pub const VERSION: &str = env!("CARGO_PKG_VERSION");

pub fn dir() -> PathBuf {
    tools::target_dir().join("dist")
}

/// What goes into the packages.
struct Contents {
    /// The host, without symbols.
    binary: PathBuf,
    platform: Platform,
    /// For files that are in no package.
    work: PathBuf,
}

pub fn run(debug: bool, publish: bool) -> anyhow::Result<()> {
    steps::title("Packages of Stead");
    tools::ensure_toolchain()?;
    tools::ensure_python()?;
    tools::ensure_node()?;
    anyhow::ensure!(
        !publish || crates::are_published()?,
        "set `published = true` in host/Cargo.toml first, so that new projects use the registries"
    );
    prepare()?;
    let host = match debug {
        true => steps::long("host", "building the host", "the host is built", cargo::build_host)?,
        false => pgo::build_host()?,
    };
    build(&host)?;
    if publish { publish::run(&dir()) } else { Ok(()) }
}

/// Builds what every platform's binary carries. Call it before the host is built.
pub fn prepare() -> anyhow::Result<()> {
    let package = npm::build_sdk()?;
    cargo::TYPESCRIPT_PACKAGE.get_or_init(|| package);
    Ok(())
}

/// Makes the packages with a binary that was built after [`prepare`].
pub fn build(stead: &Path) -> anyhow::Result<()> {
    let work = dir().join("work");
    let _ = fs::remove_dir_all(dir());
    fs::create_dir_all(&work)?;
    let binary = work.join("stead");
    tools::output(Command::new("strip").arg("-o").arg(&binary).arg(stead))?;
    let platform = Platform::of_this_machine(&binary)?;
    let contents = Contents { binary, platform, work };
    step("npm", || npm::host(&contents))?;
    step("npm", npm::sdk)?;
    step("python", || python::wheel(&contents))?;
    step("crates", || crates::package(&contents))?;
    step("archive", || archive::tar(&contents))?;
    if tools::runs("dpkg-deb", "--version") {
        step("debian", || archive::deb(&contents))?;
    }
    fs::remove_dir_all(&contents.work).context("the working files cannot be removed")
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
