//! The files that `cargo xtask` builds or installs for the tests.

use std::path::{Path, PathBuf};

pub use stead_test_fixtures::{faketime, prepare, program, run_dir};
use tempfile::NamedTempFile;

pub fn target_dir() -> PathBuf {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("tests/ has a parent");
    match std::env::var_os("CARGO_TARGET_DIR") {
        Some(dir) => root.join(dir),
        None => root.join("target"),
    }
}

fn there(variable: &str, default: PathBuf) -> PathBuf {
    let path = std::env::var_os(variable).map_or(default, PathBuf::from);
    assert!(
        path.exists(),
        "{} is missing: run `cargo xtask test`, which builds it",
        path.display()
    );
    path
}

/// The `stead` binary of the newest release.
pub fn release() -> PathBuf {
    if std::env::var_os("STEAD_TEST_RELEASE").is_none() {
        prepare("release");
    }
    there("STEAD_TEST_RELEASE", target_dir().join("releases/newest"))
}

/// The folder of the TypeScript SDK, which is built and has its packages.
pub fn typescript_sdk() -> PathBuf {
    prepare("typescript");
    source("guest-sdk/typescript")
}

/// The virtual environment with the tools of the Python SDK.
pub fn python_environment() -> PathBuf {
    prepare("python");
    target_dir().join("python/venv")
}

/// The folder with `go` and `gofmt`.
pub fn go_programs() -> PathBuf {
    prepare("go");
    target_dir().join("go/root/bin")
}

/// The `stead` binary.
pub fn binary() -> PathBuf {
    prepare("host");
    there(stead_test_fixtures::BINARY_VARIABLE, target_dir().join("debug/stead"))
}

/// A component that `cargo xtask guests` built.
pub fn guest(name: &str) -> PathBuf {
    prepare(name);
    let path = there("STEAD_TEST_GUESTS", target_dir().join("guests")).join(format!("{name}.wasm"));
    assert!(path.exists(), "{} is missing: run `cargo xtask guests`", path.display());
    path
}

/// The same component with another custom section: another digest, but the same behaviour.
pub fn another_version(name: &str, version: u8) -> Vec<u8> {
    let bytes = std::fs::read(guest(name)).expect("the component can be read");
    let section = [&[7][..], b"version", &[version]].concat();
    [&bytes[..], &[0, section.len() as u8], &section].concat()
}

/// The same component after somebody has renamed something. Both names have the same length.
pub fn renamed(name: &str, old: &str, new: &str) -> NamedTempFile {
    replaced(&guest(name), old, new)
}

/// A module of today's SDKs that the newest release can load, because it does not ask for the times of events.
pub fn for_release(module: &Path) -> NamedTempFile {
    replaced(module, "event-times", "           ")
}

fn replaced(module: &Path, old: &str, new: &str) -> NamedTempFile {
    assert_eq!(old.len(), new.len(), "offsets would move");
    let mut bytes = std::fs::read(module).expect("the component can be read");
    let mut found = 0;
    while let Some(at) = memchr::memmem::find(&bytes, old.as_bytes()) {
        bytes[at..at + old.len()].copy_from_slice(new.as_bytes());
        found += 1;
    }
    assert!(found > 0, "{} does not contain {old:?}", module.display());
    let file = tempfile::Builder::new().suffix(".wasm").tempfile().expect("a file");
    std::fs::write(file.path(), bytes).expect("the component can be written");
    file
}

/// Where all hosts of the tests keep their compiled modules.
pub fn cache() -> PathBuf {
    target_dir().join("test-compiled")
}

/// The directory with the clients from PyPI and npm.
pub fn clients() -> PathBuf {
    prepare("clients");
    there("STEAD_TEST_CLIENTS", target_dir().join("clients"))
}

/// Where the tests of the console leave pictures of its pages.
pub fn screenshots() -> PathBuf {
    target_dir().join("console")
}

/// The directory with the packages that `cargo xtask dist` makes.
pub fn packages() -> PathBuf {
    prepare("packages");
    there("STEAD_TEST_PACKAGES", target_dir().join("dist"))
}

/// A file of this repository.
pub fn source(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("tests/ has a parent").join(path)
}

/// Where `cargo xtask bench --peers` has installed `tests/bench/peers`.
pub fn peers() -> PathBuf {
    target_dir().join("peers")
}

/// A project in JavaScript with one .proto file, whose types are in `./gen/app.js`.
pub fn script_project(proto: &str, script: &str) -> tempfile::TempDir {
    let dir = tempfile::tempdir().expect("a directory");
    for (file, text) in [
        ("package.json", r#"{"name":"app","type":"module","dependencies":{"@stead/sdk":"*"}}"#),
        ("proto/app.proto", proto),
        ("src/index.js", script),
    ] {
        let path = dir.path().join(file);
        std::fs::create_dir_all(path.parent().expect("a folder")).expect("created");
        std::fs::write(path, text).expect("written");
    }
    let modules = typescript_sdk().join("node_modules");
    std::os::unix::fs::symlink(modules, dir.path().join("node_modules")).expect("linked");
    dir
}
