//! The first minutes after `cargo install --git`, whose binary has only the source of the SDKs.

use stead_tests::cli::run;
use stead_tests::files;
use tokio::process::Command;

use crate::install::packages::first_minutes;
use stead_tests::files::target_dir;

/// Cargo does not read the repository's settings for this command, and would compile SQLite again without them.
const SETTINGS: &str = ".cargo/config.toml";

#[tokio::test]
#[ignore = "long"]
async fn a_project_begins_with_a_binary_from_a_git_url() {
    let dir = tempfile::tempdir().expect("a directory");
    let (clone, root) = (dir.path().join("clone"), dir.path().join("root"));
    let mut git = Command::new("git");
    run(git.args(["clone", "--quiet"]).arg(files::source("")).arg(&clone)).await.ok();
    let mut cargo = Command::new("cargo");
    cargo.args(["install", "--git", &format!("file://{}", clone.display()), "stead"]);
    cargo.args(["--locked", "--debug", "--config"]).arg(files::source(SETTINGS));
    cargo.arg("--root").arg(&root).arg("--target-dir").arg(dir.path().join("target"));
    // It has the compiled dependencies. As the target directory, it would lose its binary.
    cargo.env("CARGO_BUILD_BUILD_DIR", target_dir());
    run(cargo.env_remove("STEAD_TYPESCRIPT_PACKAGE")).await.ok();
    std::fs::remove_dir_all(clone).expect("the clone is deleted");
    first_minutes(&root.join("bin"), dir.path(), "cart", "ts", "src/index.ts").await;
}
