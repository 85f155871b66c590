//! Installs the packages that the tests need from PyPI and npm, below `target`.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::{steps, tools};

const SOURCE: &str = "tests/support/clients";

pub fn dir() -> PathBuf {
    tools::target_dir().join("clients")
}

/// Installs the gRPC, Connect and OpenAPI clients that the tests call Stead with.
pub fn install() -> anyhow::Result<()> {
    tools::ensure_python()?;
    tools::ensure_node()?;
    let source = tools::root().join(SOURCE);
    let requirements = source.join("requirements.txt");
    python("clients", "installed grpcio and OpenAPI from PyPI", &requirements, &dir())?;
    let package = source.join("package.json");
    once("clients", "installed Connect, buf and Playwright from npm", &package, &dir(), || {
        std::fs::copy(&package, dir().join("package.json"))?;
        npm_install(&dir())
    })
}

/// Installs the packages that the package.json in `dir` lists.
pub fn npm_install(dir: &Path) -> anyhow::Result<()> {
    let mut npm = Command::new("npm");
    // No lock file: it would name buf's packages for every platform, and `npm ci` fails if a
    // registry lacks one of them. The versions in package.json are exact.
    npm.args(["install", "--no-package-lock", "--no-audit", "--no-fund", "--loglevel=error"]);
    tools::output(npm.current_dir(dir)).map(drop)
}

/// Installs the packages that the file `requirements` lists into the virtual environment in `dir`, which is created if
/// there is none.
pub fn python(name: &str, done: &str, requirements: &Path, dir: &Path) -> anyhow::Result<PathBuf> {
    let python = dir.join("venv/bin/python");
    let _lock = tools::lock(&format!("venv{}", dir.display()).replace('/', "-"))?;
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
pub fn once(
    name: &str,
    done: &str,
    list: &Path,
    dir: &Path,
    install: impl FnOnce() -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let file = list.file_name().unwrap_or_default().to_string_lossy();
    let stamp = dir.join(format!("installed-{file}"));
    let wanted = std::fs::read(list)?;
    if std::fs::read(&stamp).is_ok_and(|installed| installed == wanted) {
        return Ok(());
    }
    std::fs::create_dir_all(dir)?;
    steps::short(name, done, |_| install())?;
    std::fs::write(stamp, wanted)?;
    Ok(())
}
