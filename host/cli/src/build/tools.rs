//! The tools that compile projects: how they are run, and how to get one that is missing.

use std::io;
use std::os::fd::AsFd;
use std::path::Path;
use std::process::Stdio;

use anyhow::{Context, bail};
use tokio::process::Command;

const NODE_MAJOR_MIN: u32 = 20;

/// Build tools run the scripts of other people's packages, which must not get these.
const SECRET_VARIABLES: [&str; 10] = [
    "STEAD_ADMIN_TOKEN",
    "STEAD_ADMIN_DEPLOY_TOKEN",
    "STEAD_ADMIN_READ_TOKEN",
    "STEAD_CLUSTER_KEY",
    "STEAD_CLUSTER_KEY_PREVIOUS",
    "STEAD_STORE",
    "STEAD_QUERY_STORE",
    "STEAD_BROKERS",
    "STEAD_JWT_KEYS",
    "STEAD_COLLECTOR",
];

/// Where the messages of a tool go.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ToolMessages {
    /// To stderr, as they come.
    #[default]
    Shown,
    /// Into the error, if the tool fails.
    Kept,
}

pub struct ToolOutput {
    pub stdout: String,
    /// Empty if the tool's messages were shown.
    pub warnings: Vec<String>,
}

/// A tool that runs in a folder. It is killed if nobody waits for it any more.
pub fn tool(dir: &Path, program: impl AsRef<std::ffi::OsStr>) -> Command {
    let mut command = Command::new(program);
    command.current_dir(dir).stdin(Stdio::null()).kill_on_drop(true);
    for name in SECRET_VARIABLES {
        command.env_remove(name);
    }
    command
}

/// Runs a tool and returns what it writes to stdout.
pub async fn output(command: &mut Command) -> anyhow::Result<String> {
    let name = name_of(command);
    let done = command.output().await.map_err(|error| absent(&name, &error))?;
    if !done.status.success() {
        bail!("{name} failed: {}", String::from_utf8_lossy(&done.stderr).trim());
    }
    Ok(String::from_utf8_lossy(&done.stdout).into_owned())
}

/// Runs a tool whose messages are for the user, and returns what it writes to stdout. `failed` is the error if it does
/// not succeed.
pub async fn run(
    command: &mut Command,
    messages: ToolMessages,
    failed: impl FnOnce() -> String,
) -> anyhow::Result<String> {
    Ok(run_with_warnings(command, messages, failed).await?.stdout)
}

/// As [`run`], and returns the warnings that were kept too.
pub async fn run_with_warnings(
    command: &mut Command,
    messages: ToolMessages,
    failed: impl FnOnce() -> String,
) -> anyhow::Result<ToolOutput> {
    command.stderr(match messages {
        ToolMessages::Shown => Stdio::inherit(),
        ToolMessages::Kept => Stdio::piped(),
    });
    let name = name_of(command);
    let done = command.stdout(Stdio::piped()).spawn().map_err(|error| absent(&name, &error))?;
    let done = done.wait_with_output().await.with_context(|| format!("{name} was lost"))?;
    let kept = String::from_utf8_lossy(&done.stderr).trim().to_owned();
    if !done.status.success() {
        match kept.is_empty() {
            true => bail!("{}", failed()),
            false => bail!("{}:\n{kept}", failed()),
        }
    }
    let warnings = kept.lines().filter_map(|line| line.strip_prefix("warning: "));
    Ok(ToolOutput {
        stdout: String::from_utf8_lossy(&done.stdout).into_owned(),
        warnings: warnings.map(str::to_owned).collect(),
    })
}

/// Runs a tool that writes to the terminal.
pub async fn run_tool(command: &mut Command, failed: &str) -> anyhow::Result<()> {
    let name = name_of(command);
    let done = command.status().await.map_err(|error| absent(&name, &error))?;
    anyhow::ensure!(done.success(), "{failed}");
    Ok(())
}

/// Sends what a tool writes to stdout to stderr, because stdout is for data of this command.
pub fn stdout_to_stderr() -> Stdio {
    let copy = io::stderr().as_fd().try_clone_to_owned();
    copy.map_or_else(|_| Stdio::null(), Stdio::from)
}

pub async fn require_node(dir: &Path) -> anyhow::Result<()> {
    let version = output(tool(dir, "node").arg("--version")).await?;
    if is_old_node(&version) {
        bail!(
            "node {} is too old: the SDK needs {NODE_MAJOR_MIN} or newer, from https://nodejs.org",
            version.trim().trim_start_matches('v')
        );
    }
    Ok(())
}

fn is_old_node(version: &str) -> bool {
    let major = version.trim().trim_start_matches('v').split('.').next().unwrap_or_default();
    major.parse::<u32>().is_ok_and(|major| major < NODE_MAJOR_MIN)
}

/// A Python that can make an environment for the SDK.
pub async fn require_python(dir: &Path) -> anyhow::Result<()> {
    let script = "import sys, importlib.util as u; \
                  print(sys.version_info >= (3, 11), u.find_spec('ensurepip') is not None)";
    match output(tool(dir, "python3").args(["-c", script])).await?.trim() {
        "True True" => Ok(()),
        "True False" => bail!("Python has no module venv; run `sudo apt-get install python3-venv`"),
        _ => bail!("python3 is too old: the SDK needs 3.11 or newer, from https://python.org"),
    }
}

fn name_of(command: &Command) -> String {
    let program = Path::new(command.as_std().get_program());
    program.file_name().unwrap_or_default().to_string_lossy().into_owned()
}

fn absent(name: &str, error: &io::Error) -> anyhow::Error {
    let reason = match error.kind() {
        io::ErrorKind::NotFound => "was not found".to_owned(),
        _ => format!("cannot be run ({error})"),
    };
    anyhow::anyhow!("{name} {reason}; {}", remedy(name, has("apt-get")))
}

pub fn has(program: &str) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path).any(|dir| dir.join(program).is_file())
}

/// How to get a tool, as a command where there is one for this machine.
fn remedy(name: &str, has_apt: bool) -> &'static str {
    match (name, has_apt) {
        ("cargo" | "rustc", _) => {
            "install Rust with `curl -sSf https://sh.rustup.rs | sh`, or see https://rustup.rs"
        }
        ("node" | "npm", true) => {
            "install Node.js 20 or newer with `sudo apt-get install nodejs npm`, or from https://nodejs.org"
        }
        ("node" | "npm", false) => {
            "install Node.js 20 or newer with `brew install node`, or from https://nodejs.org"
        }
        ("go", _) => "install Go from https://go.dev/dl",
        ("clang", true) => "install it with `sudo apt-get install clang`",
        ("clang", false) => "install it with `brew install llvm` or `sudo dnf install clang`",
        ("pnpm", _) => "this project uses it, so run `npm install --global pnpm`",
        ("yarn", _) => "this project uses it, so run `npm install --global yarn`",
        ("bun", _) => "this project uses it, so run `npm install --global bun`",
        ("uv", _) => "this project uses it, so run `pipx install uv`",
        ("poetry", _) => "this project uses it, so run `pipx install poetry`",
        (_, true) => {
            "install Python with `sudo apt-get install python3 python3-venv`, or from https://python.org"
        }
        (_, false) => "install Python with `brew install python`, or from https://python.org",
    }
}

/// Without the target, cargo would only report that it cannot find `core`.
pub async fn require_target(dir: &Path, target: &str) -> anyhow::Result<()> {
    let mut rustc = tool(dir, "rustc");
    let libraries = output(rustc.args(["--print", "target-libdir", "--target", target])).await?;
    if !Path::new(libraries.trim()).is_dir() {
        bail!("Rust cannot compile for {target} yet; run `rustup target add {target}`");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_missing_tool_is_named_with_how_to_get_it() {
        let dir = tempfile::tempdir().unwrap();
        let missing = dir.path().join("node");
        let error = output(&mut tool(dir.path(), missing)).await.unwrap_err().to_string();
        assert!(error.starts_with("node was not found; install Node.js 20 or newer"), "{error}");
        assert!(remedy("cargo", true).contains("sh.rustup.rs"));
        assert!(remedy("python3", true).contains("apt-get install python3"));
    }

    #[test]
    fn old_versions_of_node_are_known() {
        assert!(is_old_node("v18.20.4\n"));
        assert!(!is_old_node("v20.0.0\n") && !is_old_node("v100.1.0") && !is_old_node(""));
    }

    #[test]
    fn a_tool_does_not_inherit_the_admin_token() {
        let command = tool(Path::new("/"), "npm");
        assert!(command.as_std().get_envs().any(|it| it == ("STEAD_ADMIN_TOKEN".as_ref(), None)));
    }

    #[tokio::test]
    async fn messages_that_were_kept_are_in_the_error() {
        let mut command = tool(Path::new("/"), "sh");
        command.args(["-c", "echo built; echo src/index.ts:3:5 >&2; exit 1"]);
        let failed = run(&mut command, ToolMessages::Kept, || "cart is broken".into()).await;
        assert_eq!(failed.unwrap_err().to_string(), "cart is broken:\nsrc/index.ts:3:5");
    }
}
