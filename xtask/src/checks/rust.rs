//! Clippy and rustdoc for every target of the workspace.
//!
//! `cargo clippy` and `cargo doc` would each check all dependencies again, which takes longer than
//! the lints. So this is a `cargo build` on the dependencies that the tests have compiled, in which
//! xtask stands in for rustc and generates no code.
//!
//! With `test --lint`, clippy is also the compiler of the host and its tests. Then each crate's types are checked once,
//! and only the targets that no test needs are left for [`check`].

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use anyhow::Context;

use crate::{cargo, steps, tools};

/// Set when cargo runs xtask instead of rustc.
pub const WRAPPER_VARIABLE: &str = "STEAD_LINT";
/// Its value if the crates are to run.
const WITH_CODE: &str = "with-code";

/// Has a build lint the crates of the workspace that it compiles.
pub fn lint_while_building(build: &mut Command) {
    build.env("RUSTC_WORKSPACE_WRAPPER", wrapper()).env(WRAPPER_VARIABLE, WITH_CODE);
}

/// Cargo reuses a crate only if it was compiled by a wrapper with the same path.
fn wrapper() -> PathBuf {
    tools::target_dir().join("debug/xtask")
}

pub fn check() -> anyhow::Result<()> {
    // Cargo locks its directory, and tests that run beside the checks need theirs.
    let dir = tools::target_dir().join("lints");
    if !dir.exists() && cargo::host_binary("debug").exists() {
        share_build(&dir)?;
    }
    let mut build = cargo::cargo(&["build", "--workspace", "--all-targets", "--keep-going"]);
    // It is linted as a dependency. If it were selected, cargo would compile syn and all above it again.
    build.arg("--exclude=stead-sdk-macros");
    build.env("RUSTC_WORKSPACE_WRAPPER", wrapper()).env(WRAPPER_VARIABLE, "1");
    build.arg("--target-dir").arg(dir);
    steps::run("lints", "clippy and rustdoc", "clippy and rustdoc have no warning", &mut build)
}

fn share_build(dir: &Path) -> anyhow::Result<()> {
    let (from, to) = (tools::target_dir().join("debug"), dir.join("debug"));
    let no_build = fs::File::open(from.join(".cargo-lock"))?;
    no_build.lock()?;
    fs::create_dir_all(to.join("deps"))?;
    for file in fs::read_dir(from.join("deps"))? {
        let name = Path::new("deps").join(file?.file_name());
        let is = |extension| name.extension().unwrap_or_default() == extension;
        // A file without a hash in its name is written again by the lints.
        if ["", "rlib", "rmeta", std::env::consts::DLL_EXTENSION].into_iter().any(is)
            && name.to_string_lossy().contains('-')
            && from.join(&name).is_file()
        {
            fs::hard_link(from.join(&name), to.join(&name))?;
        }
    }
    tools::run(Command::new("cp").args(["-a", ".fingerprint", "build"]).arg(to).current_dir(from))
}

/// Lints the crate that cargo wants compiled.
pub fn wrap_rustc() -> ExitCode {
    let mut arguments = std::env::args().skip(1);
    let rustc = arguments.next().unwrap_or_default().into();
    match (Compilation { rustc, arguments: arguments.collect() }).lint() {
        Ok(true) => return ExitCode::SUCCESS,
        Ok(false) => {}
        Err(error) => eprintln!("{error:#}"),
    }
    ExitCode::FAILURE
}

/// A call of rustc.
struct Compilation {
    rustc: PathBuf,
    arguments: Vec<String>,
}

impl Compilation {
    fn values<'a>(&'a self, flag: &'a str) -> impl Iterator<Item = &'a str> {
        self.arguments.windows(2).filter(move |pair| pair[0] == flag).map(|pair| pair[1].as_str())
    }

    fn lint(mut self) -> anyhow::Result<bool> {
        let Some(out) = self.values("--out-dir").next().map(PathBuf::from) else {
            // Cargo only asks about the compiler.
            return Ok(Command::new(&self.rustc).args(&self.arguments).status()?.success());
        };
        let name = self.values("--crate-name").next().context("the crate has no name")?.to_owned();
        let is_test = self.arguments.iter().any(|it| it == "--test");
        let is_script = name.starts_with("build_script_");
        let is_macro = self.values("--crate-type").any(|it| it == "proc-macro");
        let runs_in_build = !is_test && (is_script || is_macro || name == "stead_build");
        let has_code =
            runs_in_build || std::env::var(WRAPPER_VARIABLE).is_ok_and(|it| it == WITH_CODE);
        if !has_code {
            self.without_code();
        }
        let mut clippy = self.tool("clippy-driver");
        if !clippy.args(&self.arguments).arg("--deny=warnings").status()?.success() {
            return Ok(false);
        }
        let hash = self.values("-C").find_map(|it| it.strip_prefix("extra-filename="));
        let stem = format!("{name}{}", hash.unwrap_or_default());
        if !is_test && !is_script && !self.rustdoc(&out.join(format!("{stem}.doc")))? {
            return Ok(false);
        }
        if !has_code {
            // Without the files that it expects, cargo would lint an unchanged crate again.
            for kind in self.values("--crate-type").chain(is_test.then_some("bin")) {
                let file = out.join(match kind {
                    "bin" => stem.clone(),
                    "cdylib" => format!("lib{stem}{}", std::env::consts::DLL_SUFFIX),
                    _ => format!("lib{stem}.rlib"),
                });
                // It may be a link to a file of the tests.
                let _ = fs::remove_file(&file);
                fs::File::create(file)?;
            }
        }
        Ok(true)
    }

    /// Writes and reads only metadata, as `cargo check` does.
    fn without_code(&mut self) {
        for argument in &mut self.arguments {
            if argument.starts_with("--emit=") {
                *argument = "--emit=dep-info,metadata".into();
            } else if let Some(library) = argument.strip_suffix(".rlib") {
                *argument = format!("{library}.rmeta");
            }
        }
    }

    fn rustdoc(&self, out: &Path) -> anyhow::Result<bool> {
        let mut rustdoc = self.tool("rustdoc");
        for flag in ["--crate-name", "--crate-type", "--cfg", "--check-cfg", "--extern", "-L"] {
            rustdoc.args(self.values(flag).flat_map(|value| [flag, value]));
        }
        let is_shared = |it: &&String| it.ends_with(".rs") || it.starts_with("--edition=");
        rustdoc.args(self.arguments.iter().filter(is_shared));
        if self.values("--crate-type").any(|it| it == "bin") {
            rustdoc.args(["--document-private-items", "--allow=rustdoc::private-intra-doc-links"]);
        }
        let status = rustdoc.args(["--deny=warnings", "--out-dir"]).arg(out).status()?;
        let _ = fs::remove_dir_all(out);
        Ok(status.success())
    }

    fn tool(&self, name: &str) -> Command {
        Command::new(self.rustc.with_file_name(name))
    }
}
