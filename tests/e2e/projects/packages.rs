//! The first minutes of users of TypeScript and Python: with the packages of `cargo xtask dist`, in empty folders and
//! without the repository.

use std::path::{Path, PathBuf};

use serde_json::json;
use stead_tests::cli::run;
use stead_tests::dev::Dev;
use stead_tests::files;
use tokio::process::Command;

use super::replace;

/// The packages whose names begin and end like this.
fn package(start: &str, end: &str) -> PathBuf {
    let entries = std::fs::read_dir(files::packages()).expect("packages").flatten();
    let found = entries.map(|entry| entry.path()).find(|path| {
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        name.starts_with(start) && name.ends_with(end)
    });
    found.unwrap_or_else(|| panic!("there is no package {start}*{end}: run `cargo xtask dist`"))
}

/// A command that finds the installed `stead`, and nothing of this repository.
fn command(program: impl AsRef<std::ffi::OsStr>, bin: &Path, dir: &Path) -> Command {
    let mut command = Command::new(program);
    let path = std::env::var("PATH").unwrap_or_default();
    command.env("PATH", format!("{}:{path}", bin.display())).current_dir(dir);
    command
}

/// Begins a project, calls it, and changes it.
async fn first_minutes(bin: &Path, dir: &Path, language: &str, source: &str) {
    let mut new = command(bin.join("stead"), bin, dir);
    new.args(["new", "cart", "--lang", language]).env("STEAD_PACKAGES", files::packages());
    run(&mut new).await.ok();
    let project = dir.join("cart");
    let mut dev = Dev::start(command(bin.join("stead"), bin, dir), &project, &[]);
    let client = dev.client().await;
    let tea = json!({"item": "tea", "quantity": 2});
    assert_eq!(client.post("/cart/ada/items", &tea).await.ok(), json!({"items": {"tea": 2}}));
    assert!(dev.says("Cart/Add").await.ends_with("ok"));
    replace(&project.join(source), "name an item", "there is no item");
    dev.client().await;
    let refused = client.post("/cart/ada/items", &json!({})).await.refused(400, "invalid_argument");
    assert!(refused.starts_with("there is no item"), "{refused}");
    assert_eq!(client.get("/cart/ada").await.ok(), json!({"items": {"tea": 2}}));
    dev.interrupt().await;
}

#[tokio::test]
async fn a_typescript_project_begins_with_the_packages_of_npm() {
    let dir = tempfile::tempdir().expect("a directory");
    let prefix = dir.path().join("npm");
    let mut npm = Command::new("npm");
    npm.args(["install", "--global", "--no-audit", "--no-fund", "--prefix"]).arg(&prefix);
    npm.arg(package("stead-linux", ".tgz")).arg(package("stead-0", ".tgz"));
    run(npm.current_dir(dir.path())).await.ok();
    let bin = prefix.join("bin");
    first_minutes(&bin, dir.path(), "ts", "src/index.ts").await;
    let project = dir.path().join("cart");
    run(command("npm", &bin, &project).arg("test")).await.ok();
    a_global_state_and_a_type_error_are_found(&bin, &project).await;
}

async fn a_global_state_and_a_type_error_are_found(bin: &Path, project: &Path) {
    let source = project.join("src/index.ts");
    replace(&source, "new Map<string, number>()", "everybodys");
    replace(&source, "export class", "const everybodys = new Map<string, number>();\nexport class");
    let mut dev = Dev::start(command(bin.join("stead"), bin, project), project, &[]);
    dev.says("such as a global variable").await;
    dev.says("cart/ada").await;
    // The compiler was started before this change.
    replace(&source, "const everybodys =", "const everybodys: string =");
    dev.says("error TS2322").await;
    dev.says("the code from before still serves").await;
    dev.interrupt().await;
}

#[tokio::test]
async fn a_python_project_begins_with_the_package_of_pypi() {
    let dir = tempfile::tempdir().expect("a directory");
    run(Command::new("python3").args(["-m", "venv"]).arg(dir.path().join("tools"))).await.ok();
    let bin = dir.path().join("tools/bin");
    let wheel = package("stead-0", ".whl");
    run(Command::new(bin.join("pip")).arg("install").arg(wheel)).await.ok();
    first_minutes(&bin, dir.path(), "python", "src/cart/__init__.py").await;
    run(&mut command(".venv/bin/pytest", &bin, &dir.path().join("cart"))).await.ok();
}
