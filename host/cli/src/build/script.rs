//! Has the SDK for TypeScript or Python build a project.
//!
//! The SDK's package contains a builder. It gets the descriptors of the project's .proto files, generates types from
//! them beside the source, and writes the component.
//!
//! `stead dev` keeps the TypeScript builder running, so that a build reuses the work on packages. It writes a line for
//! each build, and the builder responds with a line. The builder of an older SDK exits instead, and the next one is
//! started before the next change.

use std::env;
use std::fs::OpenOptions;
use std::io::Write as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use anyhow::{Context, bail, ensure};
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Lines};
use tokio::process::{Child, ChildStdout, Command};

use crate::build::packages::{node_manager, uv_root};
use crate::build::tools::{self, ToolMessages, tool};
use crate::project::{Language, Project};
use crate::static_files;

/// In the private folder of the project.
pub const DESCRIPTORS: &str = "descriptors.binpb";
/// The lines to and from a standby builder, as in the SDK's `build/standby.ts`.
const BUILD_AND_STAY: &[u8] = b"stay\n";
const BUILT: &str = "stead: built";
const FAILED: &str = "stead: failed";
/// In `node_modules`. Every installation or build of these tools writes one of the files.
const TOOL_FILES: [&str; 3] =
    ["@stead/sdk/bin/build.js", "@stead/sdk/dist/build/main.js", "typescript/package.json"];

/// Generates the types only.
pub async fn generate(project: &Project, messages: ToolMessages) -> anyhow::Result<()> {
    run(project, "generate", None, messages).await.map(drop)
}

/// Generates the types, and writes the component to `out`. Returns the warnings that were not shown.
pub async fn build(
    project: &Project,
    out: &Path,
    messages: ToolMessages,
) -> anyhow::Result<Vec<String>> {
    let warnings = run(project, "build", Some(out), messages).await?;
    add_comments(project, out)?;
    Ok(warnings)
}

/// A builder for TypeScript that waits for the next change.
pub struct StandbyBuilder {
    process: Child,
    responses: Lines<BufReader<ChildStdout>>,
    tools: ToolStamp,
    out: PathBuf,
}

/// Differs once a project may have other tools than a running builder has loaded.
#[derive(PartialEq)]
struct ToolStamp {
    manifest: Vec<u8>,
    /// The inode of each file, and the time of its last change.
    files: Vec<(u64, i64, i64)>,
}

impl ToolStamp {
    fn of(project: &Project) -> Self {
        let mut files = Vec::new();
        for dir in project.dir.ancestors() {
            for name in TOOL_FILES {
                if let Ok(file) = std::fs::metadata(dir.join("node_modules").join(name)) {
                    files.push((file.ino(), file.ctime(), file.ctime_nsec()));
                }
            }
        }
        Self { manifest: std::fs::read(project.manifest()).unwrap_or_default(), files }
    }
}

impl StandbyBuilder {
    /// Starts a builder, unless the present one can build the project. Leaves none for other languages, and if it
    /// cannot be started. An ordinary build then says why.
    pub async fn renew(standby: &mut Option<Self>, project: &Project) {
        if !standby.as_mut().is_some_and(|builder| builder.can_build(project)) {
            *standby = Self::start(project).await;
        }
    }

    async fn start(project: &Project) -> Option<Self> {
        if project.language != Language::TypeScript {
            return None;
        }
        let tools = ToolStamp::of(project);
        let out = project.private_dir().ok()?.join(format!("{}.wasm", project.name()));
        let mut command = builder(project, "build", Some(&out)).await.ok()?;
        command.arg("--standby").process_group(0);
        let mut process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().ok()?;
        let responses = BufReader::new(process.stdout.take()?).lines();
        Some(Self { process, responses, tools, out })
    }

    fn can_build(&mut self, project: &Project) -> bool {
        matches!(self.process.try_wait(), Ok(None)) && self.tools == ToolStamp::of(project)
    }

    /// Builds the project as it is now, and returns the path of the component.
    pub async fn build(&mut self, project: &Project) -> anyhow::Result<PathBuf> {
        let files = static_files::section(project, &self.out).await?;
        write_descriptors(project)?;
        if !self.ask().await.context("node was lost")? {
            tools::require_node(&project.dir).await?;
            bail!(not_built(project));
        }
        add_comments(project, &self.out)?;
        append(&self.out, &files)?;
        Ok(self.out.clone())
    }

    /// Returns whether the builder has written the component.
    async fn ask(&mut self) -> std::io::Result<bool> {
        if let Some(input) = &mut self.process.stdin {
            // If the builder has ended, its exit status says how.
            let _ = input.write_all(BUILD_AND_STAY).await;
        }
        while let Some(line) = self.responses.next_line().await? {
            // Code that Node.js preloads may print too.
            if line == BUILT || line == FAILED {
                return Ok(line == BUILT);
            }
        }
        Ok(self.process.wait().await?.success())
    }
}

impl Drop for StandbyBuilder {
    /// Ends the builder together with its tools. If esbuild loses the builder during its work, it prints a trace of Go.
    fn drop(&mut self) {
        // A process that was waited for has no id, so this never meets another one's group.
        let leader = self.process.id().and_then(|id| Pid::from_raw(id.try_into().ok()?));
        if let Some(leader) = leader {
            let _ = kill_process_group(leader, Signal::KILL);
        }
    }
}

fn not_built(project: &Project) -> String {
    format!("{} was not built, for the reason above", project.name())
}

pub fn write_descriptors(project: &Project) -> anyhow::Result<()> {
    let file = project.private_dir()?.join(DESCRIPTORS);
    let folder = project.dir.join("proto");
    // A project with only HTTP handlers needs no .proto file.
    let described =
        if may_have_proto(&folder) { stead_build::describe(&folder)? } else { Vec::new() };
    std::fs::write(&file, described)
        .with_context(|| format!("{} cannot be written", file.display()))
}

/// A folder that cannot be read counts, so that the user gets the reason.
fn may_have_proto(folder: &Path) -> bool {
    let Ok(entries) = std::fs::read_dir(folder) else { return folder.symlink_metadata().is_ok() };
    let visible =
        entries.flatten().filter(|it| !it.file_name().as_encoded_bytes().starts_with(b"."));
    visible.map(|entry| entry.path()).any(|path| match path.is_dir() {
        true => may_have_proto(&path),
        false => path.extension().is_some_and(|ending| ending == "proto"),
    })
}

/// The SDKs leave the comments of the .proto files out, because each instance would have them in its memory.
pub fn add_comments(project: &Project, component: &Path) -> anyhow::Result<()> {
    let descriptors = std::fs::read(project.private_dir()?.join(DESCRIPTORS))?;
    append(component, &stead_build::comment_section(&descriptors))
}

pub fn append(component: &Path, section: &[u8]) -> anyhow::Result<()> {
    let file = OpenOptions::new().append(true).open(component);
    file.and_then(|mut file| file.write_all(section))
        .with_context(|| format!("{} cannot be written", component.display()))
}

/// Whether the SDK's package is installed.
pub async fn has_sdk(project: &Project) -> bool {
    match project.language {
        Language::Python => python(project).await.is_ok(),
        _ => node_builder(project).is_ok(),
    }
}

/// The command that has the SDK's builder do a task.
async fn builder(project: &Project, task: &str, out: Option<&Path>) -> anyhow::Result<Command> {
    let (program, arguments) = match project.language {
        Language::Python => (python(project).await?, vec!["-m".into(), "stead.build".into()]),
        _ => ("node".into(), vec![node_builder(project)?.into_os_string()]),
    };
    let descriptors = project.private_dir()?.join(DESCRIPTORS);
    let mut command = tool(&project.dir, program);
    command.args(arguments).arg(task).arg("--descriptors").arg(descriptors);
    if let Some(out) = out {
        command.arg("--out").arg(out);
    }
    Ok(command)
}

async fn run(
    project: &Project,
    task: &str,
    out: Option<&Path>,
    messages: ToolMessages,
) -> anyhow::Result<Vec<String>> {
    let mut command = builder(project, task, out).await?;
    write_descriptors(project)?;
    let done = tools::run_with_warnings(&mut command, messages, || match messages {
        ToolMessages::Shown => not_built(project),
        ToolMessages::Kept => format!("{} was not built", project.name()),
    });
    let error = match done.await {
        Ok(output) => return Ok(output.warnings),
        Err(error) => error,
    };
    // Only asked after a failure, because it takes time.
    if project.language == Language::TypeScript {
        tools::require_node(&project.dir).await?;
    }
    Err(error)
}

/// Looks in the folders above too, as node does.
fn node_builder(project: &Project) -> anyhow::Result<PathBuf> {
    let place = |dir: &Path| dir.join("node_modules/@stead/sdk/bin/build.js");
    if let Some(found) = project.dir.ancestors().map(place).find(|path| path.is_file()) {
        return Ok(found);
    }
    ensure!(project.manifest_text().contains("@stead/sdk"), names_no_sdk(project));
    let manager = node_manager(&project.dir);
    ensure!(
        manager != "yarn" || !project.dir.ancestors().any(|dir| dir.join(".pnp.cjs").exists()),
        "the build cannot use Yarn's Plug'n'Play; run `yarn config set nodeLinker node-modules && yarn install`"
    );
    bail!("@stead/sdk is not installed; run `{manager} install` in {}", project.dir.display())
}

fn names_no_sdk(project: &Project) -> String {
    format!(
        "{} does not name the SDK; begin a project with `stead new`, and take its folder sdk and its dependencies",
        project.manifest().display()
    )
}

/// The project's own Python, that of the active environment, or that of the machine.
async fn python(project: &Project) -> anyhow::Result<PathBuf> {
    let own = project.dir.join(".venv/bin/python");
    // The members of a workspace of uv share its environment.
    let shared = uv_root(&project.dir).map(|dir| dir.join(".venv/bin/python"));
    let active = env::var_os("VIRTUAL_ENV").map(|dir| Path::new(&dir).join("bin/python"));
    let found = [Some(own), shared, active].into_iter().flatten().find(|path| path.is_file());
    let python = found.unwrap_or_else(|| "python3".into());
    let script = "import importlib.util as u; print(u.find_spec('stead') is not None)";
    let has_sdk = tools::output(tool(&project.dir, &python).args(["-c", script])).await?;
    if has_sdk.trim() != "True" {
        bail!(
            "the Python package stead is not installed; run `python3 -m venv .venv && .venv/bin/pip install -e .` \
             in {}",
            project.dir.display()
        );
    }
    Ok(python)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use tokio::io::AsyncReadExt as _;

    use super::*;

    fn project(manifest: &str, text: &str) -> (tempfile::TempDir, Project) {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join(manifest), text).unwrap();
        let project = Project::find(dir.path()).unwrap();
        (dir, project)
    }

    #[test]
    fn packages_that_are_not_installed_are_told_with_the_command() {
        let (_dir, typescript) =
            project("package.json", r#"{"dependencies": {"@stead/sdk": "1"}}"#);
        let error = node_builder(&typescript).unwrap_err().to_string();
        assert!(error.contains("run `npm install` in /"), "{error}");
        for file in ["yarn.lock", ".pnp.cjs"] {
            fs::write(typescript.dir.join(file), "").unwrap();
        }
        assert!(node_builder(&typescript).unwrap_err().to_string().contains("nodeLinker"));
        let (_dir, foreign) = project("package.json", "{}");
        let error = node_builder(&foreign).unwrap_err().to_string();
        assert!(error.contains("does not name the SDK"), "{error}");
    }

    #[tokio::test]
    async fn a_python_without_the_sdk_is_told_with_the_command() {
        let (dir, python_project) = project("pyproject.toml", "");
        fs::create_dir_all(dir.path().join(".venv/bin")).unwrap();
        let python = dir.path().join(".venv/bin/python");
        std::os::unix::fs::symlink("/bin/true", python).unwrap();
        let error = super::python(&python_project).await.unwrap_err().to_string();
        assert!(error.contains(".venv/bin/pip install -e ."), "{error}");
    }

    #[tokio::test]
    #[ignore = "needs Node.js; the suite projects runs it"]
    async fn the_tools_of_a_standby_builder_end_with_it() {
        let (dir, typescript) = project("package.json", "{}");
        let bin = dir.path().join("node_modules/@stead/sdk/bin");
        fs::create_dir_all(&bin).unwrap();
        // As esbuild may, the tool complains when its input ends.
        let script = r#"const tool = `const socket = require("node:net").connect("tool.socket");
                process.stdin.resume().on("end", () => socket.end("deadlock"));`;
            require("node:child_process").spawn(process.execPath, ["--eval", tool]);"#;
        fs::write(bin.join("build.js"), script).unwrap();
        let listener = tokio::net::UnixListener::bind(dir.path().join("tool.socket")).unwrap();
        let mut standby = StandbyBuilder::start(&typescript).await.unwrap();
        let (mut tool, _) = listener.accept().await.unwrap();
        fs::create_dir(dir.path().join("proto")).unwrap();
        fs::write(dir.path().join("proto/cart.proto"), "syntax = \"proto3\" message A {}").unwrap();
        standby.build(&typescript).await.unwrap_err();
        drop(standby);
        let mut said = String::new();
        tool.read_to_string(&mut said).await.unwrap();
        assert_eq!(said, "");
    }

    #[tokio::test]
    #[ignore = "needs Node.js; the suite projects runs it"]
    async fn one_builder_makes_all_builds_until_the_tools_change() {
        let (dir, typescript) = project("package.json", "{}");
        let write = |path: &str, text: &str| {
            crate::sdk::write(&dir.path().join(path), text.as_bytes()).unwrap();
        };
        let script = r#"let builds = 0;
            process.stdin.on("data", () => {
                require("node:fs").writeFileSync(process.argv.at(-2), Buffer.of(++builds));
                console.log(builds === 2 ? "stead: failed" : "stead: built");
            });"#;
        write("node_modules/@stead/sdk/bin/build.js", script);
        let mut standby = None;
        for (changed, count) in [
            ("src/a.ts", Some(1)),
            ("src/b.ts", None),
            ("src/c.ts", Some(3)),
            ("node_modules/typescript/package.json", Some(1)),
            ("package.json", Some(1)),
        ] {
            write(changed, "{ }");
            StandbyBuilder::renew(&mut standby, &typescript).await;
            let built = standby.as_mut().unwrap().build(&typescript).await;
            assert_eq!(built.ok().map(|out| fs::read(out).unwrap()[0]), count, "{changed}");
        }
    }

    #[tokio::test]
    #[ignore = "needs Node.js; the suite projects runs it"]
    async fn the_builder_gets_the_descriptors_and_writes_the_component() {
        let (dir, typescript) = project("package.json", "{}");
        let bin = dir.path().join("node_modules/@stead/sdk/bin");
        fs::create_dir_all(&bin).unwrap();
        let script = r#"import { copyFileSync } from "node:fs";
            const [task, , descriptors, , out] = process.argv.slice(2);
            if (task !== "build") throw new Error(task);
            copyFileSync(descriptors, out);"#;
        fs::write(bin.join("build.js"), script).unwrap();
        fs::write(bin.join("../package.json"), r#"{"type": "module"}"#).unwrap();
        let out = dir.path().join("cart.wasm");
        build(&typescript, &out, ToolMessages::Kept).await.unwrap();
        assert_eq!(fs::read(&out).unwrap(), b"", "a project needs no .proto file");
        fs::create_dir(dir.path().join("proto")).unwrap();
        fs::write(dir.path().join("proto/cart.proto"), "syntax = \"proto3\"; message A {}")
            .unwrap();
        build(&typescript, &out, ToolMessages::Kept).await.unwrap();
        assert!(fs::read(&out).unwrap().windows(10).any(|part| part == b"cart.proto"));
    }
}
