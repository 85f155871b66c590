//! Compiles and links the host for other platforms, with zig as the C compiler and linker.

use std::path::PathBuf;

use anyhow::Context;

use crate::platform::Platform;
use crate::{cargo, clients, steps, tools};

/// That of Debian 10 and RHEL 8.
const GLIBC: &str = "2.28";

/// Without `platforms`, for all but that of this machine.
pub fn run(platforms: &[Platform], release: bool) -> anyhow::Result<()> {
    steps::title("Stead for other platforms");
    tools::ensure_toolchain()?;
    let others: Vec<_> = Platform::ALL.into_iter().filter(|it| !it.is_this_machine()).collect();
    for platform in if platforms.is_empty() { &others } else { platforms } {
        steps::detail(&build_host(*platform, release)?.display().to_string());
    }
    Ok(())
}

/// Returns the binary, which has no symbols.
pub fn build_host(platform: Platform, release: bool) -> anyhow::Result<PathBuf> {
    tools::ensure_target(platform.target())?;
    let requirements = tools::root().join("xtask/cross/requirements.txt");
    let dir = tools::target_dir().join("cross");
    let python = clients::python("zig", "installed zig from PyPI", &requirements, &dir)?;
    let path = std::env::var_os("PATH").unwrap_or_default();
    let programs = python.parent().context("Python has no folder")?.to_owned();
    let path = std::env::join_paths([programs].into_iter().chain(std::env::split_paths(&path)))?;

    let mut build = cargo::plugin(python.with_file_name("cargo-zigbuild"));
    build.args(["rustc", "--locked", "--package", "stead", "--bin", "stead"]);
    build.args(release.then_some("--release")).env("PATH", path);
    if platform.is_macos() {
        build.args(["--target", platform.target(), "--"]);
        // Apple's SDK may be used only on a Mac. These files name the few functions of its frameworks that the host calls.
        build.arg(format!("-Lframework={}", tools::root().join("xtask/cross").display()));
    } else {
        build.args(["--target", &format!("{}.{GLIBC}", platform.target()), "--"]);
    }
    // This machine's `strip` cannot read the binary.
    build.arg("-Cstrip=symbols");
    let name = platform.npm();
    steps::long(
        "cross",
        &format!("building the host for {name}"),
        &format!("{name} is built"),
        || cargo::build(&mut build),
    )?;
    let profile = if release { "release" } else { "debug" };
    Ok(tools::target_dir().join(platform.target()).join(profile).join("stead"))
}
