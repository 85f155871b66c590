//! Finds, builds and lists the tests in Rust.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, ensure};
use serde_json::Value;

use super::Test;
use super::fixtures::Fixtures;
use crate::{cargo, guests, sources, tools};

/// The tests of new projects run these.
pub const TEMPLATES: &str = "host/cli/templates/";
const DOCTESTS: &str = "doctests";

/// A target of cargo that has tests.
pub struct Target {
    /// The first part of the names of its tests.
    pub name: String,
    package: String,
    /// Selects it in a command of cargo.
    flag: String,
    root: PathBuf,
    package_dir: PathBuf,
    /// The text of all its files.
    source: String,
    has_doctests: bool,
}

/// Fails if a file has a test that belongs to no target, and so would never run.
pub fn targets() -> anyhow::Result<Vec<Target>> {
    let mut targets = Vec::new();
    for package in cargo::packages()? {
        let all = package["targets"].as_array().into_iter().flatten();
        for target in all.filter(|target| target["test"] == true) {
            targets.push(Target::of(&package, target).context("cargo metadata is incomplete")?);
        }
    }
    let is_rust = |file: &&String| file.ends_with(".rs") && !file.starts_with(TEMPLATES);
    for file in sources::all()?.iter().filter(is_rust) {
        let (path, text) = (tools::root().join(file), sources::text(file));
        let around = targets
            .iter_mut()
            .filter(|it| it.root.parent().is_some_and(|dir| path.starts_with(dir)));
        match around.max_by_key(|it| (it.root == path, it.root.iter().count())) {
            Some(target) => target.source.push_str(&text),
            None => ensure!(
                !has_tests(&text),
                "{file} has tests, but is in no target of the workspace that cargo tests"
            ),
        }
    }
    for target in &mut targets {
        target.has_doctests &=
            ["/// ```", "//! ```", "#![doc = "].iter().any(|it| target.source.contains(it));
    }
    targets.retain(|target| target.has_doctests || has_tests(&target.source));
    Ok(targets)
}

fn has_tests(source: &str) -> bool {
    source.contains("#[test]") || source.contains("#[tokio::test")
}

impl Target {
    fn of(package: &Value, target: &Value) -> Option<Self> {
        let (own, package_name) = (target["name"].as_str()?, package["name"].as_str()?);
        let (name, flag) = match target["kind"][0].as_str()? {
            kind @ ("bin" | "test") => (own, format!("--{kind}={own}")),
            _ => (package_name, "--lib".into()),
        };
        let package_dir = Path::new(package["manifest_path"].as_str()?).parent()?;
        // The tests of guests are named by their folder, in every language.
        let is_parent = |parent: &&str| package_dir.starts_with(tools::root().join(parent));
        let name = match guests::PARENTS.into_iter().find(is_parent) {
            Some(parent) => format!("{parent}/{name}"),
            None => name.to_owned(),
        };
        Some(Self {
            name,
            package: package_name.into(),
            flag,
            root: target["src_path"].as_str()?.into(),
            package_dir: package_dir.into(),
            source: String::new(),
            has_doctests: target["doctest"] == true,
        })
    }

    /// Whether the name of one of its tests may contain this. Only the compiled program knows for certain.
    pub fn may_have(&self, name: &str) -> bool {
        let is_word = |part| self.name.contains(part) || self.source.contains(part);
        self.has_doctests && DOCTESTS.contains(name) || name.split(':').all(is_word)
    }

    /// The crates of the host and the repository's own tools test themselves without the binary.
    pub fn runs_host(&self) -> bool {
        let is_in = |dir| self.root.starts_with(tools::root().join(dir));
        !["host", "proto", "xtask", "tests/support/postgres"].into_iter().any(is_in)
    }

    fn test(&self, name: &str, program: &Path, arguments: &[&str]) -> Test {
        Test {
            name: format!("{}::{name}", self.name),
            program: program.into(),
            arguments: arguments.iter().map(Into::into).collect(),
            dir: self.package_dir.clone(),
            ..Test::default()
        }
    }

    fn tests_in(&self, program: &Path) -> anyhow::Result<Vec<Test>> {
        let list = |flags: &[&str]| -> anyhow::Result<BTreeSet<String>> {
            let listed = tools::output(Command::new(program).arg("--list").args(flags))?;
            Ok(listed.lines().filter_map(|it| it.strip_suffix(": test")).map(Into::into).collect())
        };
        let ignored = list(&["--ignored"])?;
        let is_example = self.root.starts_with(tools::root().join("examples"));
        let own_guest =
            (is_example && self.source.contains("STEAD_TEST_GUESTS")).then_some(&self.package);
        // The test kit finds a project by this variable. A cargo that inherited it would rebuild ring.
        let manifest_dir = (!["stead-bench", "stead-tests"].contains(&self.package.as_str()))
            .then(|| ("CARGO_MANIFEST_DIR".into(), self.package_dir.clone().into()));
        let test = |name: &String| Test {
            is_long: ignored.contains(name),
            needs: own_guest.into_iter().cloned().collect(),
            environment: manifest_dir.iter().cloned().collect(),
            ..self.test(name, program, &[name, "--exact", "--include-ignored", "--nocapture"])
        };
        Ok(list(&[])?.iter().map(test).collect())
    }
}

/// One test for all, because cargo compiles the dependencies again for each selection of packages.
fn doctests(targets: &[Target]) -> Option<Test> {
    let packages = targets.iter().filter(|target| target.has_doctests);
    let packages: Vec<_> = packages.map(|it| it.package.as_str()).collect();
    let mut command = cargo::selecting("test", packages.iter().copied());
    command.args(["--doc", "--no-fail-fast"]);
    let environment = command.get_envs().filter_map(|(name, it)| Some((name.into(), it?.into())));
    (!packages.is_empty()).then(|| Test {
        name: DOCTESTS.into(),
        program: command.get_program().into(),
        arguments: command.get_args().map(Into::into).collect(),
        environment: environment.collect(),
        dir: tools::root(),
        ..Test::default()
    })
}

/// Builds these targets, and asks each for its tests.
pub fn tests(targets: &[Target], fixtures: &Fixtures) -> anyhow::Result<Vec<Test>> {
    let mut tests = Vec::from_iter(doctests(targets));
    if targets.is_empty() {
        return Ok(tests);
    }
    let mut build = cargo::selecting("test", targets.iter().map(|target| target.package.as_str()));
    build.arg("--no-run").args(targets.iter().map(|target| &target.flag).collect::<BTreeSet<_>>());
    // The guests in Rust are built beside this, one after the other. At the same priority they would end last, on one core.
    cargo::at_low_priority(&mut build);
    let messages = cargo::build_with_messages(&mut build)?;
    for target in targets {
        let is_it = |it: &&Value| {
            it["profile"]["test"] == true
                && it["target"]["src_path"].as_str() == target.root.to_str()
        };
        let program = messages.iter().find(is_it).and_then(|it| it["executable"].as_str());
        let program =
            program.with_context(|| format!("cargo built no tests of {}", target.name))?;
        tests.extend(target.tests_in(&fixtures.keep(program.as_ref())?)?);
    }
    Ok(tests)
}
