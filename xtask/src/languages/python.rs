//! Python: the package in `guest-sdk/python`.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::{clients, steps, tools};

const SDK: &str = "guest-sdk/python";
const EXAMPLES: &str = "examples/python";

/// The virtual environment with the SDK's tools.
fn environment() -> PathBuf {
    tools::target_dir().join("python/venv")
}

pub fn install() -> anyhow::Result<()> {
    tools::ensure_python()?;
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

/// Checks the source of SDK and examples. [`test()`] checks the types of the examples, once `stead build` has generated
/// their messages.
pub fn check() -> anyhow::Result<()> {
    install()?;
    steps::long("python", "ruff and mypy", "the Python source is in order", || {
        let root = tools::root();
        let places = ["--config", "guest-sdk/python/ruff.toml", SDK, EXAMPLES];
        tool("ruff", &[&["format", "--check", "--quiet"], &places[..]].concat(), &root)?;
        tool("ruff", &[&["check", "--quiet"], &places[..]].concat(), &root)?;
        tool("mypy", &["src"], &root.join(SDK))
    })
}

pub fn test() -> anyhow::Result<()> {
    let test = |_: &mut String| {
        const PYTEST: [&str; 3] = ["--quiet", "-p", "no:cacheprovider"];
        tool("pytest", &PYTEST, &tools::root().join(SDK))?;
        for entry in std::fs::read_dir(tools::root().join(EXAMPLES))? {
            let example = entry?.path();
            if example.join("pyproject.toml").is_file() {
                tool("mypy", &["--strict", "src"], &example)?;
                tool("pytest", &PYTEST, &example)?;
            }
        }
        Ok(())
    };
    steps::short("test", "all tests of the Python SDK passed", test)
}
