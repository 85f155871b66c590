//! The examples of every release build with today's SDKs.

use std::path::{Path, PathBuf};

use stead_tests::cli::run;
use stead_tests::files::{self, target_dir};
use stead_tests::releases::recordings;
use stead_tests::releases::stores::unpack;
use tokio::process::Command;

/// That of `stead build`, with which the guests have compiled most dependencies already.
const PROFILE: [(&str, &str); 5] = [
    ("CARGO_PROFILE_RELEASE_OPT_LEVEL", "3"),
    ("CARGO_PROFILE_RELEASE_LTO", "fat"),
    ("CARGO_PROFILE_RELEASE_PANIC", "abort"),
    ("CARGO_PROFILE_RELEASE_STRIP", "debuginfo"),
    ("CARGO_PROFILE_RELEASE_CODEGEN_UNITS", "1"),
];

/// Unpacks the examples into a folder with the release's name, by which cargo tells them from today's.
fn examples_of(release: &str, dir: &Path) -> PathBuf {
    let recording = files::source("tests/releases").join(release);
    let release = dir.join(release);
    std::fs::create_dir(&release).expect("a folder");
    unpack(&recording.join("examples.tar.gz"), &release);
    release.join("examples")
}

/// The model in a language's folder. Releases up to 372af5cd have it among the examples.
fn model_beside(examples: &Path, language: &str) -> Option<PathBuf> {
    let folders = [examples.to_owned(), examples.with_file_name("tests/guests")];
    let models = folders.map(|folder| folder.join(language).join("tck-model"));
    models.into_iter().find(|model| model.exists())
}

/// Today's workspace, with other members.
fn workspace(members: &[PathBuf]) -> String {
    let manifest = std::fs::read_to_string(files::source("Cargo.toml")).expect("a manifest");
    let shared = &manifest[manifest.find("[workspace.package]").expect("a workspace")..];
    let shared = shared.replace("path = \"", &format!("path = \"{}", files::source("").display()));
    format!("[workspace]\nresolver = \"3\"\nmembers = {members:?}\n{shared}")
}

/// Unpacks them once, so that cargo checks them again only when the SDK has changed.
fn lasting_workspace(release: &str) -> PathBuf {
    let dir = target_dir().join(format!("examples-of-{release}"));
    if !dir.exists() {
        let partial = tempfile::tempdir_in(target_dir()).expect("a directory");
        examples_of(release, partial.path());
        std::fs::rename(partial.keep(), &dir).expect("the examples can be moved");
    }
    dir
}

/// One test for all, because cargo locks the target directory.
#[tokio::test]
async fn the_rust_examples_of_every_release_compile_with_their_tests() {
    for recording in recordings() {
        let release = recording.file_name().and_then(|it| it.to_str()).expect("a name");
        let dir = lasting_workspace(release);
        let folder = dir.join(release).join("examples");
        let examples = std::fs::read_dir(&folder).expect("examples");
        let examples = examples.map(|example| example.expect("an example").path());
        let mut members: Vec<_> = examples.filter(|it| it.join("Cargo.toml").exists()).collect();
        let model = model_beside(&folder, "").expect("every release has a model in Rust");
        if !members.contains(&model) {
            members.push(model);
        }
        std::fs::write(dir.join("Cargo.toml"), workspace(&members)).expect("a manifest");
        for file in ["Cargo.lock", "rust-toolchain.toml"] {
            std::fs::copy(files::source(file), dir.join(file)).expect("a copy");
        }
        let mut check = Command::new("cargo");
        check.args(["check", "--workspace", "--tests", "--release", "--target", "host-tuple"]);
        check.args(["--features", "tck-model/every-kind"]).envs(PROFILE);
        run(check.env("CARGO_TARGET_DIR", target_dir()).current_dir(&dir)).await.ok();
    }
}

#[tokio::test]
async fn the_typescript_model_of_every_release_builds() {
    models_build("typescript").await;
}

#[tokio::test]
async fn the_python_model_of_every_release_builds() {
    models_build("python").await;
}

#[tokio::test]
async fn the_go_model_of_every_release_builds() {
    models_build("go").await;
}

async fn models_build(language: &str) {
    let mut built = 0;
    for recording in recordings() {
        let dir = tempfile::tempdir().expect("a directory");
        let release = recording.file_name().and_then(|it| it.to_str()).expect("a name");
        let Some(project) = model_beside(&examples_of(release, dir.path()), language) else {
            continue;
        };
        if project.join("package.json").exists() {
            let packages = files::typescript_sdk().join("node_modules");
            std::os::unix::fs::symlink(packages, project.join("node_modules")).expect("a link");
        }
        let mut build = Command::new(files::binary());
        build.arg("build").arg(project).arg("--no-check");
        if language == "python" {
            build.env("VIRTUAL_ENV", files::python_environment());
            build.env("PYTHONPATH", files::source("guest-sdk/python/src"));
        }
        if language == "go" {
            // Its go.mod names the SDK by a relative path.
            let sdks = dir.path().join(release).join("guest-sdk");
            std::os::unix::fs::symlink(files::source("guest-sdk"), sdks).expect("a link");
            build.env("PATH", files::go_programs()).env_remove("GOROOT");
        }
        run(&mut build).await.ok();
        built += 1;
    }
    assert!(built > 0, "no release has a model in {language}");
}
