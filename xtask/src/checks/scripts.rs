//! Lints every file in JavaScript, TypeScript, Python and Java, and checks the types of those that are no tests. A file
//! is checked wherever it is, unless `xtask/lint/unchecked.txt` lists it. Prettier checks the format of TypeScript,
//! unless `xtask/lint/unformatted.txt` lists the file.

use std::collections::BTreeSet;
use std::process::Command;

use anyhow::{Context, bail, ensure};
use serde_json::json;

use crate::languages::{python, typescript};
use crate::{clients, steps, tools};

const LINT: &str = "xtask/lint";
const UNCHECKED: &str = "xtask/lint/unchecked.txt";
const UNFORMATTED: &str = "xtask/lint/unformatted.txt";
const JAVASCRIPT: &[&str] = &["js", "mjs", "cjs", "jsx"];
const TYPESCRIPT: &[&str] = &["ts", "mts", "cts", "tsx"];
const PYTHON: &[&str] = &["py", "pyi"];

pub fn check() -> anyhow::Result<()> {
    let unchecked = exempt_files(UNCHECKED)?;
    let javascript = files_of(JAVASCRIPT, &unchecked)?;
    let typescript = files_of(TYPESCRIPT, &unchecked)?;
    let python = files_of(PYTHON, &unchecked)?;
    let java = files_of(&["java"], &unchecked)?;
    let formatted = files_of(TYPESCRIPT, &exempt_files(UNFORMATTED)?)?;
    steps::long(
        "scripts",
        "ESLint, Prettier, tsc, ruff, mypy and Checkstyle",
        "all scripts are in order",
        || {
            steps::all([
                eslint(&[&javascript[..], &typescript].concat()),
                prettier(&formatted),
                // JavaScript has no annotations, so what cannot be inferred may be anything.
                tsc(&sources(&javascript), false, &unchecked),
                tsc(&sources(&typescript), true, &unchecked),
                python::lint(&python),
                python::check_types(&sources(&python)),
                checkstyle(&java),
            ])
        },
    )
}

/// Reads a list of files that a check leaves alone.
fn exempt_files(list: &str) -> anyhow::Result<BTreeSet<&'static str>> {
    let all = crate::sources::all()?;
    let text = std::fs::read_to_string(tools::root().join(list))?;
    let mut exempt = BTreeSet::new();
    for line in text.lines().filter(|line| !line.starts_with('#')) {
        // Otherwise a new file of that name would not be checked.
        let Some(file) = all.get(line) else {
            bail!("{list} lists {line}, which is gone; remove that line");
        };
        exempt.insert(file.as_str());
    }
    Ok(exempt)
}

fn files_of(endings: &[&str], exempt: &BTreeSet<&str>) -> anyhow::Result<Vec<&'static str>> {
    let has_ending = |file: &str| endings.iter().any(|end| file.ends_with(&format!(".{end}")));
    let all = crate::sources::all()?.iter().map(String::as_str);
    Ok(all.filter(|file| has_ending(file) && !exempt.contains(file)).collect())
}

/// Those whose types are checked here: no tests, and none that are checked with their project.
fn sources<'a>(files: &[&'a str]) -> Vec<&'a str> {
    let is_test = |file: &str| file.split('/').any(|part| part == "tests");
    let has_project =
        |file: &str| python::checks_types_of(file) || typescript::checks_types_of(file);
    files.iter().copied().filter(|file| !is_test(file) && !has_project(file)).collect()
}

/// A program of `xtask/lint/package.json`, which runs in the root.
fn npm_tool(name: &str) -> anyhow::Result<Command> {
    let dir = tools::root().join(LINT);
    let package = dir.join("package.json");
    let modules = dir.join("node_modules");
    let done = "installed ESLint and Prettier from npm";
    clients::once("scripts", done, &package, &modules, || clients::npm_install(&dir))?;
    let mut tool = Command::new(modules.join(".bin").join(name));
    tool.current_dir(tools::root());
    Ok(tool)
}

fn eslint(files: &[&str]) -> anyhow::Result<()> {
    let mut eslint = npm_tool("eslint")?;
    eslint.arg("--config").arg(tools::root().join(LINT).join("eslint.config.mjs"));
    tools::run(eslint.arg("--max-warnings=0").args(files)).context("ESLint found faults")
}

fn prettier(files: &[&str]) -> anyhow::Result<()> {
    let mut prettier = npm_tool("prettier")?;
    prettier.args(["--check", "--log-level=warn"]).args(files);
    tools::run(&mut prettier).with_context(|| {
        format!("format the files above: `{LINT}/node_modules/.bin/prettier --write FILE`")
    })
}

fn checkstyle(files: &[&str]) -> anyhow::Result<()> {
    tools::programs::require(&[&tools::programs::JAVA])?;
    let (dir, jars) = (tools::root().join(LINT), tools::target_dir().join("checkstyle"));
    let fetch = || tools::java::fetch_jars(LINT, &[], &jars);
    clients::once(
        "scripts",
        "fetched Checkstyle through Maven",
        &dir.join("pom.xml"),
        &jars,
        fetch,
    )?;
    let mut java = Command::new("java");
    java.arg("-cp").arg(jars.join("*")).arg("com.puppycrawl.tools.checkstyle.Main");
    java.arg("-c").arg(dir.join("checkstyle.xml"));
    tools::run(java.args(files).current_dir(tools::root())).context("Checkstyle found faults")
}

/// Faults in unchecked files, which these may import, do not count.
fn tsc(files: &[&str], is_strict: bool, unchecked: &BTreeSet<&str>) -> anyhow::Result<()> {
    if files.is_empty() {
        return Ok(());
    }
    let (root, sdk) = (tools::root(), typescript::sdk());
    let project = json!({
        "compilerOptions": {
            "strict": is_strict,
            "checkJs": true,
            "noEmit": true,
            "skipLibCheck": true,
            "target": "es2023",
            "lib": ["es2024", "dom"],
            "module": "preserve",
            "moduleDetection": "force",
            "types": ["node"],
            "typeRoots": [sdk.join("node_modules/@types")],
            "paths": {"@stead/sdk": [sdk.join("src/index.ts")]},
        },
        "files": files.iter().map(|file| root.join(file)).collect::<Vec<_>>(),
    });
    let path = tools::target_dir().join("scripts.tsconfig.json");
    std::fs::write(&path, project.to_string())?;
    let mut tsc = typescript::tsc()?;
    let done = tsc.args(["--pretty", "false", "--project"]).arg(path).current_dir(root).output()?;
    let report = String::from_utf8_lossy(&done.stdout);
    let faults: Vec<_> = report.lines().filter(|line| line.contains("error TS")).collect();
    let stderr = String::from_utf8_lossy(&done.stderr);
    ensure!(done.status.success() || !faults.is_empty(), "tsc failed: {report}{stderr}");
    let counts = |fault: &&str| !unchecked.contains(fault.split('(').next().unwrap_or_default());
    let faults: Vec<_> = faults.into_iter().filter(counts).collect();
    ensure!(faults.is_empty(), "tsc found faults:\n{}", faults.join("\n"));
    Ok(())
}
