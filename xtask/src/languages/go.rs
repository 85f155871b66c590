//! Go: the module in `guest-sdk/go`. The toolchain comes from PyPI, in the version of `examples/tools.txt`.
//!
//! Go keeps compiled packages in the user's cache, so another clone does not compile them again.

use std::ffi::OsString;
use std::fs;
use std::path::PathBuf;
use std::process::Command;

use anyhow::ensure;

use crate::languages::without_sdk;
use crate::{sources, steps, tools};

const STATICCHECK: &str = "honnef.co/go/tools/cmd/staticcheck@v0.8.2";

fn dir() -> PathBuf {
    tools::target_dir().join("go")
}

/// Links the toolchain to `target/go/root`. PyPI's own command would start Python for each call, and lacks gofmt.
pub fn install() -> anyhow::Result<()> {
    let mut go = Command::new("go");
    go.args(["env", "GOROOT"]).env("PATH", without_sdk::path_with_go()?);
    let root = PathBuf::from(tools::output(&mut go)?.trim());
    let _lock = tools::lock("go-root")?;
    let link = dir().join("root");
    if fs::read_link(&link).is_ok_and(|linked| linked == root) {
        return Ok(());
    }
    fs::create_dir_all(dir())?;
    let _ = fs::remove_file(&link);
    Ok(std::os::unix::fs::symlink(root, link)?)
}

pub fn install_staticcheck() -> anyhow::Result<()> {
    install()?;
    let mut go = Command::new("go");
    prepare(go.args(["install", STATICCHECK]).env("GOBIN", dir()));
    tools::output(&mut go).map(drop)
}

/// The variables with which a command finds these tools, and no other Go.
pub fn environment() -> Vec<(OsString, OsString)> {
    let mut path = OsString::new();
    for folder in [dir().join("root/bin"), dir()] {
        path.push(folder);
        path.push(":");
    }
    path.push(std::env::var_os("PATH").unwrap_or_default());
    vec![("PATH".into(), path), ("GOROOT".into(), "".into()), ("CGO_ENABLED".into(), "0".into())]
}

pub fn prepare(command: &mut Command) {
    command.envs(environment());
}

/// Checks the format. The lints run with each module's tests, once `stead build` has generated its messages.
pub fn check() -> anyhow::Result<()> {
    install()?;
    steps::long("go", "gofmt", "the Go source is formatted", || {
        let files = sources::all()?.iter().filter(|file| file.ends_with(".go"));
        let mut gofmt = Command::new("gofmt");
        prepare(gofmt.arg("-l").args(files).current_dir(tools::root()));
        let unformatted = tools::output(&mut gofmt)?;
        ensure!(unformatted.trim().is_empty(), "run `gofmt -w` on these files:\n{unformatted}");
        Ok(())
    })
}
