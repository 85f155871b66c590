//! Lints every file in JavaScript, TypeScript, Python and Java, and checks the types of those that are no tests. A file
//! is checked wherever it is, unless `xtask/lint/unchecked.txt` lists it.

use std::collections::BTreeSet;
use std::process::Command;

use anyhow::{Context, ensure};
use serde_json::json;

use crate::languages::{python, typescript};
use crate::{clients, steps, tools};

const LINT: &str = "xtask/lint";
const UNCHECKED: &str = "xtask/lint/unchecked.txt";
const JAVASCRIPT: &[&str] = &["js", "mjs", "cjs", "jsx"];
const TYPESCRIPT: &[&str] = &["ts", "mts", "cts", "tsx"];
const PYTHON: &[&str] = &["py", "pyi"];

pub fn check() -> anyhow::Result<()> {
    let list = std::fs::read_to_string(tools::root().join(UNCHECKED))?;
    let unchecked: BTreeSet<_> = list.lines().filter(|line| !line.starts_with('#')).collect();
    let mut files = crate::sources::all()?.clone();
    for file in &unchecked {
        // Otherwise a new file of that name would not be checked.
        ensure!(files.remove(*file), "{UNCHECKED} lists {file}, which is gone; remove that line");
    }
    let of = |endings: &[&str]| -> Vec<&str> {
        let has_ending = |file: &&str| endings.iter().any(|it| file.ends_with(&format!(".{it}")));
        files.iter().map(String::as_str).filter(has_ending).collect()
    };
    let (javascript, typescript, python) = (of(JAVASCRIPT), of(TYPESCRIPT), of(PYTHON));
    steps::long(
        "scripts",
        "ESLint, tsc, ruff, mypy and Checkstyle",
        "all scripts are in order",
        || {
            steps::all([
                eslint(&[&javascript[..], &typescript].concat()),
                // JavaScript has no annotations, so what cannot be inferred may be anything.
                tsc(&sources(&javascript), false, &unchecked),
                tsc(&sources(&typescript), true, &unchecked),
                python::lint(&python),
                python::check_types(&sources(&python)),
                checkstyle(&of(&["java"])),
            ])
        },
    )
}

/// Those whose types are checked here: no tests, and none that are checked with their project.
fn sources<'a>(files: &[&'a str]) -> Vec<&'a str> {
    let is_test = |file: &str| file.split('/').any(|part| part == "tests");
    let has_project =
        |file: &str| python::checks_types_of(file) || typescript::checks_types_of(file);
    files.iter().copied().filter(|file| !is_test(file) && !has_project(file)).collect()
}

fn eslint(files: &[&str]) -> anyhow::Result<()> {
    let dir = tools::root().join(LINT);
    let (package, modules) = (dir.join("package.json"), dir.join("node_modules"));
    let done = "installed ESLint from npm";
    clients::once("scripts", done, &package, &modules, || clients::npm_install(&dir))?;
    let mut eslint = Command::new(modules.join(".bin/eslint"));
    eslint.arg("--config").arg(dir.join("eslint.config.mjs")).arg("--max-warnings=0");
    tools::run(eslint.args(files).current_dir(tools::root())).context("ESLint found faults")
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
