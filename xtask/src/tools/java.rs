//! Java, and jars that Maven fetches.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::ensure;

use crate::tools::{find_or_install, output, root, runs};

/// Makes sure that Java, its compiler and Maven are there.
pub fn ensure_kit(for_what: &str) -> anyhow::Result<()> {
    const PACKAGES: [&str; 2] = ["default-jdk-headless", "maven"];
    let has_tools = || has_java() && runs("javac", "--version") && runs("mvn", "--version");
    ensure!(
        find_or_install(has_tools, &PACKAGES, &format!("for {for_what}"))?,
        "{for_what} needs a JDK 17 or later, and Maven. Install them with `apt-get install {}`, \
         `dnf install java-devel maven` or `brew install maven`",
        PACKAGES.join(" ")
    );
    Ok(())
}

pub fn has_java() -> bool {
    let version = output(Command::new("java").arg("--version")).unwrap_or_default();
    let major = version.split([' ', '.', '-']).nth(1).and_then(|it| it.parse::<u32>().ok());
    major >= Some(17)
}

/// Replaces `dir` by the jars that the pom.xml in `folder` of the repository needs.
pub fn fetch_jars(folder: &str, properties: &[String], dir: &Path) -> anyhow::Result<()> {
    let partial = dir.with_extension("partial");
    for earlier in [dir, &partial] {
        _ = fs::remove_dir_all(earlier);
    }
    let mut maven = Command::new("mvn");
    maven.args(["--quiet", "--batch-mode", "--strict-checksums", "dependency:copy-dependencies"]);
    maven.args(properties).arg(format!("-DoutputDirectory={}", partial.display()));
    let options = std::env::var("MAVEN_OPTS").unwrap_or_default();
    maven.env("MAVEN_OPTS", format!("-XX:TieredStopAtLevel=1 {options}"));
    output(maven.current_dir(root().join(folder)))?;
    Ok(fs::rename(partial, dir)?)
}
