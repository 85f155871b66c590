//! Finds the tests in TypeScript and Python. Each file runs as one test.

use std::collections::BTreeSet;
use std::path::PathBuf;

use anyhow::bail;

use super::Test;
use super::rust::TEMPLATES;
use crate::languages::{python, typescript};
use crate::{sources, tools};

/// The end-to-end tests run these.
const CLIENTS: &str = "tests/clients/";

/// Fails if a file of tests is in a place where nothing runs it.
pub fn tests() -> anyhow::Result<Vec<Test>> {
    let mut tests = Vec::new();
    for file in sources::all()?.iter().filter(|it| !sources::is_below(it, &[TEMPLATES, CLIENTS])) {
        let needs_packages = file.starts_with(python::EXAMPLE_WITH_PACKAGES);
        tests.push(match file.split('/').collect::<Vec<_>>()[..] {
            ["examples", "typescript", example, "package.json"] => tsc(example),
            ["examples", "python", example, "pyproject.toml"] if needs_packages => {
                without_build(example)
            }
            _ if needs_packages => continue,
            ["examples", "python", example, "pyproject.toml"] => mypy(example),
            ["tests", "kubernetes", "run.py"] => kubernetes(file),
            [.., name] if !is_test(name) => continue,
            ["guest-sdk", "typescript", "tests", ..] | ["examples", "typescript", ..] => {
                vitest(file)
            }
            ["guest-sdk", "python", "tests", ..] => pytest(file, None),
            ["examples", "python", example, ..] => pytest(file, Some(example)),
            _ => {
                bail!("{file} has tests, but xtask/src/test/scripts.rs does not know how to run it")
            }
        });
    }
    Ok(tests)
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
    let examples = text.split("examples/typescript/").skip(1).filter_map(|it| it.split_once('/'));
    let guests: BTreeSet<_> = examples.map(|(example, _)| format!("{example}-ts")).collect();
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
        needs: guests.into_iter().collect(),
        junit_flag: Some("--outputFile.junit"),
    }
}

fn tsc(example: &str) -> Test {
    Test {
        name: format!("examples/typescript/{example}/types"),
        program: typescript::sdk().join("node_modules/.bin/tsc"),
        dir: tools::root().join("examples/typescript").join(example),
        needs: vec![format!("{example}-ts")],
        ..Test::default()
    }
}

fn pytest(file: &str, example: Option<&str>) -> Test {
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

fn mypy(example: &str) -> Test {
    Test {
        name: format!("examples/python/{example}/types"),
        arguments: vec!["--strict".into(), "src".into()],
        ..python_tool("mypy", python::environment(), "python", Some(example))
    }
}

/// The types and the short tests of an example whose build takes minutes.
fn without_build(example: &str) -> Test {
    const SCRIPT: &str = r#""$STEAD_BINARY" generate && "$VIRTUAL_ENV/bin/mypy" --strict src &&
        "$VIRTUAL_ENV/bin/pytest" --quiet -pno:cacheprovider"#;
    Test {
        name: format!("examples/python/{example}/types-and-scenarios"),
        program: "sh".into(),
        arguments: vec!["-c".into(), SCRIPT.into()],
        dir: tools::root().join("examples/python").join(example),
        ..python_tool("pytest", python::packages_environment(), "python-packages", None)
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

fn python_tool(tool: &str, environment: PathBuf, need: &str, example: Option<&str>) -> Test {
    let sdk = tools::root().join(python::SDK);
    Test {
        program: environment.join("bin").join(tool),
        environment: vec![
            ("VIRTUAL_ENV".into(), environment.into()),
            ("PYTHONPATH".into(), sdk.join("src").into()),
        ],
        dir: example.map_or(sdk, |example| tools::root().join("examples/python").join(example)),
        needs: [need.into()].into_iter().chain(example.map(|it| format!("{it}-py"))).collect(),
        ..Test::default()
    }
}
