//! Jars that Maven fetches.

use std::fs;
use std::path::Path;
use std::process::Command;

use crate::tools::{output, programs, root};

/// Replaces `dir` by the jars that the pom.xml in `folder` of the repository needs.
pub fn fetch_jars(folder: &str, properties: &[String], dir: &Path) -> anyhow::Result<()> {
    programs::require(&[&programs::JAVA, &programs::MAVEN])?;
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
