//! Finds the tests in TypeScript, Python and Go. Each file runs as one test, and in Go each module.

use std::collections::BTreeSet;
use std::path::PathBuf;

use anyhow::bail;

use super::Test;
use super::rust::TEMPLATES;
use crate::guests::{self, ProjectFile};
use crate::languages::{go, python, typescript};
use crate::{sources, tools};

/// The end-to-end tests run these.
const CLIENTS: &str = "tests/support/clients/";
const BARE_SYSTEM: &str = "tests/bare/run.sh";
const KUBERNETES: &str = "tests/deploy/kubernetes/run.py";

/// Fails if a file of tests is in a place where nothing runs it.
pub fn tests() -> anyhow::Result<Vec<Test>> {
    let mut tests = Vec::new();
    for file in sources::all()?.iter().filter(|it| !sources::is_below(it, &[TEMPLATES, CLIENTS])) {
        tests.extend(test_of(file)?);
    }
    Ok(tests)
}

fn test_of(file: &str) -> anyhow::Result<Option<Test>> {
    let project = ProjectFile::of(file);
    let needs_packages = file.starts_with(python::EXAMPLE_WITH_PACKAGES);
    if let Some(project) = &project {
        match (project.language, project.path) {
            ("typescript", "package.json") => return Ok(Some(tsc(project))),
            ("python", "pyproject.toml") if needs_packages => {
                return Ok(Some(without_build(project)));
            }
            ("python", "pyproject.toml") => return Ok(Some(mypy(project))),
            _ => {}
        }
    }
    if let Some(folder) = file.strip_suffix("/go.mod") {
        return Ok(Some(go_module(folder, project.as_ref())));
    }
    if file == KUBERNETES {
        return Ok(Some(kubernetes(file)));
    }
    if file == BARE_SYSTEM {
        return Ok(Some(bare_system(file)));
    }
    let name = file.rsplit('/').next().unwrap_or(file);
    if needs_packages || !is_test(name) {
        return Ok(None);
    }
    let language = project.as_ref().map(|project| project.language);
    if file.starts_with("guest-sdk/typescript/tests/") || language == Some("typescript") {
        return Ok(Some(vitest(file)));
    }
    if file.starts_with("guest-sdk/python/tests/") || language == Some("python") {
        return Ok(Some(pytest(file, project.as_ref())));
    }
    bail!("{file} has tests, but xtask/src/test/scripts.rs does not know how to run it")
}

fn is_test(name: &str) -> bool {
    match name.rsplit_once('.') {
        Some((stem, "py")) => stem.starts_with("test_") || stem.ends_with("_test"),
        Some((stem, "ts" | "tsx" | "js" | "mjs")) => {
            stem.ends_with(".test") || stem.ends_with(".spec")
        }
        _ => false,
    }
}

fn vitest(file: &str) -> Test {
    // An example has its generated messages once it is built.
    let text = format!("{file} {}", sources::text(file));
    let mut guests = BTreeSet::new();
    for parent in guests::PARENTS {
        for rest in text.split(&format!("{parent}/typescript/")).skip(1) {
            guests.extend(rest.split_once('/').map(|(project, _)| format!("{project}-ts")));
        }
    }
    let mut needs = vec!["typescript".to_owned()];
    if text.contains("packages") {
        needs.push("typescript-packages".into());
    }
    if file.starts_with(typescript::FRAMEWORKS) {
        needs.push("typescript-frameworks".into());
    }
    needs.extend(guests);
    Test {
        name: file.into(),
        is_long: file.contains(".long.test."),
        program: typescript::sdk().join("node_modules/.bin/vitest"),
        arguments: vec![
            "run".into(),
            tools::root().join(file).into(),
            "--reporter=default".into(),
            "--reporter=junit".into(),
            // Otherwise each file's process transforms the whole SDK again, which is over half of a short test's time.
            "--experimental.fsModuleCache".into(),
        ],
        // These tests download nothing, and each of their processes would parse all certificates at its start.
        environment: vec![("NODE_EXTRA_CA_CERTS".into(), "".into())],
        dir: typescript::sdk(),
        needs,
        junit_flag: Some("--outputFile.junit"),
    }
}

fn tsc(file: &ProjectFile) -> Test {
    Test {
        name: format!("{}/types", file.folder),
        program: typescript::sdk().join("node_modules/.bin/tsc"),
        dir: tools::root().join(file.folder),
        needs: vec![format!("{}-ts", file.project)],
        ..Test::default()
    }
}

fn pytest(file: &str, example: Option<&ProjectFile>) -> Test {
    let is_long = file.contains("/tests/long/");
    let (environment, need) = match is_long {
        true => (python::packages_environment(), "python-packages"),
        false => (python::environment(), "python"),
    };
    Test {
        name: file.into(),
        is_long,
        arguments: vec![
            "--quiet".into(),
            "-pno:cacheprovider".into(),
            tools::root().join(file).into(),
        ],
        junit_flag: Some("--junitxml"),
        ..python_tool("pytest", environment, need, example)
    }
}

fn mypy(example: &ProjectFile) -> Test {
    Test {
        name: format!("{}/types", example.folder),
        arguments: vec!["--strict".into(), "src".into()],
        ..python_tool("mypy", python::environment(), "python", Some(example))
    }
}

/// The types and the short tests of an example whose build takes minutes.
fn without_build(example: &ProjectFile) -> Test {
    const SCRIPT: &str = r#""$STEAD_BINARY" generate && "$VIRTUAL_ENV/bin/mypy" --strict src &&
        "$VIRTUAL_ENV/bin/pytest" --quiet -pno:cacheprovider"#;
    Test {
        name: format!("{}/types-and-scenarios", example.folder),
        program: "sh".into(),
        arguments: vec!["-c".into(), SCRIPT.into()],
        dir: tools::root().join(example.folder),
        ..python_tool("pytest", python::packages_environment(), "python-packages", None)
    }
}

fn go_module(folder: &str, example: Option<&ProjectFile>) -> Test {
    let mut needs = vec!["staticcheck".to_owned()];
    needs.extend(example.map(|file| format!("{}-go", file.project)));
    Test {
        name: format!("{folder}/lints-and-tests"),
        program: tools::root().join("xtask/lint/go.sh"),
        environment: go::environment(),
        dir: tools::root().join(folder),
        needs,
        ..Test::default()
    }
}

fn kubernetes(file: &str) -> Test {
    Test {
        name: file.into(),
        is_long: true,
        program: "python3".into(),
        arguments: vec![file.into(), tools::target_dir().into()],
        dir: tools::root(),
        needs: vec!["shopping-cart-c".into()],
        ..Test::default()
    }
}

fn bare_system(file: &str) -> Test {
    Test {
        name: file.into(),
        is_long: true,
        program: tools::root().join(file),
        arguments: vec![tools::target_dir().into()],
        dir: tools::root(),
        needs: vec!["debootstrap".into()],
        ..Test::default()
    }
}

fn python_tool(
    tool: &str,
    environment: PathBuf,
    need: &str,
    example: Option<&ProjectFile>,
) -> Test {
    let sdk = tools::root().join(python::SDK);
    Test {
        program: environment.join("bin").join(tool),
        environment: vec![
            ("VIRTUAL_ENV".into(), environment.into()),
            ("PYTHONPATH".into(), sdk.join("src").into()),
        ],
        dir: example.map_or(sdk, |example| tools::root().join(example.folder)),
        needs: [need.into()]
            .into_iter()
            .chain(example.map(|file| format!("{}-py", file.project)))
            .collect(),
        ..Test::default()
    }
}
