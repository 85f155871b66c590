//! Installs the packages that the tests need from PyPI and npm, below `target`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Context;

use crate::tools::programs;
use crate::{steps, tools};

const SOURCE: &str = "tests/support/clients";

pub fn dir() -> PathBuf {
    tools::target_dir().join("clients")
}

/// Installs the gRPC, Connect and OpenAPI clients that the tests call Stead with.
pub fn install() -> anyhow::Result<()> {
    let source = tools::root().join(SOURCE);
    let requirements = source.join("requirements.txt");
    python("clients", "installed grpcio and OpenAPI from PyPI", &requirements, &dir())?;
    let package = source.join("package.json");
    once("clients", "installed Connect, buf and Playwright from npm", &package, &dir(), || {
        fs::copy(&package, dir().join("package.json"))?;
        npm_install(&dir())
    })
}

/// Installs the packages that the package.json in `dir` lists.
pub fn npm_install(dir: &Path) -> anyhow::Result<()> {
    programs::require(&[&programs::NODE])?;
    let mut npm = Command::new("npm");
    // No lock file: it would name buf's packages for every platform, and `npm ci` fails if a
    // registry lacks one of them. The versions in package.json are exact.
    npm.args(["install", "--no-package-lock", "--no-audit", "--no-fund", "--loglevel=error"]);
    tools::output(npm.current_dir(dir)).map(drop)
}

/// Installs the packages that the file `requirements` lists into the virtual environment in `dir`, which is created if
/// there is none.
pub fn python(name: &str, done: &str, requirements: &Path, dir: &Path) -> anyhow::Result<PathBuf> {
    programs::require(&[&programs::PYTHON_VENV])?;
    let python = dir.join("venv/bin/python");
    once(name, done, requirements, dir, || {
        if !python.exists() {
            tools::output(Command::new("python3").args(["-m", "venv"]).arg(dir.join("venv")))?;
        }
        tools::output(
            Command::new(&python)
                // Python compiles the few modules that are used when it imports them.
                .args([
                    "-m",
                    "pip",
                    "install",
                    "--no-compile",
                    "--quiet",
                    "--disable-pip-version-check",
                    "-r",
                ])
                .arg(requirements),
        )?;
        Ok(())
    })?;
    Ok(python)
}

/// Runs an installation into `dir`, unless this list is installed there already.
///
/// Neither npm nor pip repairs what an installation has left half done. So after one that failed or was interrupted,
/// `dir` is removed, with all lists that were installed there.
pub fn once(
    name: &str,
    done: &str,
    list: &Path,
    dir: &Path,
    install: impl FnOnce() -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let _lock = tools::lock(&format!("folder{}", dir.display()).replace('/', "-"))?;
    let whole = dir.join("installed-wholly");
    if dir.exists() && !whole.exists() {
        fs::remove_dir_all(dir).with_context(|| format!("cannot remove {}", dir.display()))?;
    }
    let file = list.file_name().unwrap_or_default().to_string_lossy();
    let stamp = dir.join(format!("installed-{file}"));
    let wanted = fs::read(list)?;
    if fs::read(&stamp).is_ok_and(|installed| installed == wanted) {
        return Ok(());
    }
    fs::create_dir_all(dir)?;
    if whole.exists() {
        fs::remove_file(&whole)?;
    }
    steps::short(name, done, |_| install())?;
    fs::write(stamp, wanted)?;
    Ok(fs::write(whole, "")?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_next_installation_begins_without_the_remains_of_a_failed_one() {
        let dir = tools::target_dir().join(format!("test-of-installations-{}", std::process::id()));
        let list = tools::root().join("xtask/Cargo.toml");
        let remains = dir.join("remains");
        let failed = once("test", "", &list, &dir, || {
            fs::write(&remains, "")?;
            anyhow::bail!("the network is gone")
        });
        assert!(failed.is_err() && remains.exists());

        let installed = dir.join("package");
        once("test", "", &list, &dir, || Ok(fs::write(&installed, "")?)).unwrap();
        assert!(installed.exists() && !remains.exists());

        once("test", "", &list, &dir, || panic!("it is installed")).unwrap();
        assert!(installed.exists());
        fs::remove_dir_all(dir).unwrap();
    }
}
