//! Python: the package in `guest-sdk/python`.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::{clients, steps, tools};

pub const SDK: &str = "guest-sdk/python";
/// The folders that are formatted.
const FOLDERS: [&str; 3] = [SDK, "examples/python", "tests/guests/python"];
/// This example needs the packages of `tests/long`, so only `test_examples.py` there builds it.
pub const EXAMPLE_WITH_PACKAGES: &str = "examples/python/profiles/";
const RUFF: [&str; 2] = ["--config", "guest-sdk/python/ruff.toml"];

/// The virtual environment with the SDK's tools.
pub fn environment() -> PathBuf {
    tools::target_dir().join("python/venv")
}

pub fn install() -> anyhow::Result<()> {
    // Without it, a build leaves out the extension modules in Rust.
    tools::ensure_target(tools::WASI_TARGET)?;
    let requirements = tools::root().join(SDK).join("requirements.txt");
    let dir = tools::target_dir().join("python");
    clients::python("python", "installed what the Python SDK needs from PyPI", &requirements, &dir)
        .map(drop)
}

/// Installs further tools beside those of the SDK, and returns their folder.
pub fn install_tools(done: &str, list: &Path) -> anyhow::Result<PathBuf> {
    install()?;
    clients::python("tools", done, list, &tools::target_dir().join("python"))?;
    Ok(environment().join("bin"))
}

/// The SDK is used from its source.
pub fn prepare(command: &mut Command) {
    let source = tools::root().join(SDK).join("src");
    command.env("VIRTUAL_ENV", environment()).env("PYTHONPATH", source);
}

/// A Python that has the SDK.
pub fn interpreter() -> Command {
    let mut python = Command::new(environment().join("bin/python"));
    prepare(&mut python);
    python
}

fn tool(name: &str, arguments: &[&str], dir: &Path) -> anyhow::Result<()> {
    let mut command = Command::new(environment().join("bin").join(name));
    prepare(command.args(arguments).current_dir(dir));
    tools::run(&mut command)
}

/// Checks the source of SDK and examples. A test checks the types of the examples, once `stead build` has generated
/// their messages.
pub fn check() -> anyhow::Result<()> {
    install()?;
    steps::long("python", "ruff and mypy", "the Python source is in order", || {
        let root = tools::root();
        let format = ["format", "--check", "--quiet"];
        tool("ruff", &[&format[..], &FOLDERS, &RUFF].concat(), &root)?;
        lint(&FOLDERS)?;
        tool("mypy", &["src"], &root.join(SDK))
    })
}

/// `paths` are relative to the root.
pub fn lint(paths: &[&str]) -> anyhow::Result<()> {
    install()?;
    tool("ruff", &[&["check", "--quiet"], &RUFF[..], paths].concat(), &tools::root())
}

/// Whether [`check`] or a test checks the types of this file.
pub fn checks_types_of(file: &str) -> bool {
    match file.split('/').collect::<Vec<_>>()[..] {
        ["guest-sdk", "python", "src", "stead", "build", "guest", ..] => false,
        ["guest-sdk", "python", "src", ..] | ["examples", "python", _, "src", ..] => {
            file.ends_with(".py") || file.ends_with(".pyi")
        }
        _ => false,
    }
}

/// Checks files of no project, one at a time: two of them may have the same name.
pub fn check_types(files: &[&str]) -> anyhow::Result<()> {
    install()?;
    let cache = format!("--cache-dir={}", tools::target_dir().join("lint/mypy").display());
    let options = ["--strict", "--ignore-missing-imports", "--follow-imports=silent", &cache];
    files
        .iter()
        .try_for_each(|file| tool("mypy", &[&options[..], &[file]].concat(), &tools::root()))
}

/// The packages of `tests/long` have an environment of their own, because a build finds whatever is installed.
pub fn packages_environment() -> PathBuf {
    tools::target_dir().join("python-packages/venv")
}

pub fn install_packages() -> anyhow::Result<()> {
    tools::ensure_target(tools::WASI_TARGET)?;
    let list = tools::root().join(SDK).join("tests/long/requirements.txt");
    let dir = tools::target_dir().join("python-packages");
    clients::python("python", "installed the packages of the manual from PyPI", &list, &dir)
        .map(drop)
}
