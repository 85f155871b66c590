//! Python: the package in `guest-sdk/python`.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::test::skips;
use crate::{cargo, clients, steps, tools};

const SDK: &str = "guest-sdk/python";
const EXAMPLES: &str = "examples/python";
const RUFF: [&str; 2] = ["--config", "guest-sdk/python/ruff.toml"];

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
    // The tests of examples start a host.
    command.env("STEAD_BINARY", crate::cargo::host_binary("debug"));
    command.env("STEAD_TEST_GUESTS", crate::guests::dir());
    command.env("STEAD_CACHE", tools::target_dir().join("test-compiled"));
    tools::run(&mut command)
}

/// Checks the source of SDK and examples. [`test()`] checks the types of the examples, once `stead build` has generated
/// their messages.
pub fn check() -> anyhow::Result<()> {
    install()?;
    steps::long("python", "ruff and mypy", "the Python source is in order", || {
        let root = tools::root();
        let format = ["format", "--check", "--quiet", SDK, EXAMPLES];
        tool("ruff", &[&format[..], &RUFF].concat(), &root)?;
        lint(&[SDK, EXAMPLES])?;
        tool("mypy", &["src"], &root.join(SDK))
    })
}

/// `paths` are relative to the root.
pub fn lint(paths: &[&str]) -> anyhow::Result<()> {
    install()?;
    tool("ruff", &[&["check", "--quiet"], &RUFF[..], paths].concat(), &tools::root())
}

/// Whether [`check`] or [`test()`] checks the types of this file.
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

fn pytest(dir: &Path) -> anyhow::Result<()> {
    skips::with_junit(|report| {
        let report = format!("--junitxml={}", report.display());
        tool("pytest", &["--quiet", "-p", "no:cacheprovider", &report], dir)
    })
}

/// Runs `tests/long`. Its packages get an environment of their own, because a build finds whatever is installed.
pub fn test_packages() -> anyhow::Result<()> {
    steps::title("Python's packages on a host");
    tools::ensure_toolchain()?;
    tools::ensure_python()?;
    let stead = steps::long("host", "building the host", "the host is built", cargo::build_host)?;
    let (sdk, dir) = (tools::root().join(SDK), tools::target_dir().join("python-packages"));
    let list = sdk.join("tests/long/requirements.txt");
    let mut pytest =
        Command::new(clients::python("python", "installed the packages", &list, &dir)?);
    prepare(pytest.args(["-m", "pytest", "-p", "no:cacheprovider", "tests/long"]).current_dir(sdk));
    pytest.env("VIRTUAL_ENV", dir.join("venv")).env("STEAD_TEST_BINARY", stead);
    steps::run("test", "pytest tests/long", "all packages work", &mut pytest)
}

pub fn test() -> anyhow::Result<()> {
    let test = |_: &mut String| {
        pytest(&tools::root().join(SDK))?;
        for entry in std::fs::read_dir(tools::root().join(EXAMPLES))? {
            let example = entry?.path();
            if example.join("pyproject.toml").is_file() {
                tool("mypy", &["--strict", "src"], &example)?;
                pytest(&example)?;
            }
        }
        Ok(())
    };
    steps::short("test", "all tests of the Python SDK passed", test)
}
