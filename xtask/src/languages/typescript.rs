//! TypeScript and JavaScript: the npm package in `guest-sdk/typescript`.

use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value, json};

use crate::languages::TYPESCRIPT;
use crate::test::skips;
use crate::tools::programs;
use crate::{cargo, clients, guests, sources, steps, tools};

const EXAMPLES: &str = "examples/typescript";
/// The packages of the manual's table. The examples use some of them.
const PACKAGES: &str = "guest-sdk/typescript/tests/packages";
/// The manual's recipes for frameworks, whose packages only long tests need.
pub const FRAMEWORKS: &str = "guest-sdk/typescript/tests/frameworks";

pub fn sdk() -> PathBuf {
    tools::root().join("guest-sdk/typescript")
}

/// Returns their folder. Tests and checks, which run side by side, both need it.
fn install_packages() -> anyhow::Result<PathBuf> {
    programs::require(&[&programs::NODE])?;
    let modules = sdk().join("node_modules");
    let done = "installed what the TypeScript SDK needs from npm";
    let package = sdk().join("package.json");
    clients::once("typescript", done, &package, &modules, || clients::npm_install(&sdk()))?;
    Ok(modules)
}

/// Node.js looks for a package in the parent of an example if the example's own folder has none.
pub fn install_tested_packages() -> anyhow::Result<()> {
    programs::require(&[&programs::ADDON_TOOLS])?;
    let dir = tools::root().join(PACKAGES);
    let (package, modules) = (dir.join("package.json"), dir.join("node_modules"));
    let done = "installed the packages of the manual's table from npm";
    clients::once("typescript", done, &package, &modules, || clients::npm_install(&dir))?;
    let from_examples = Path::new("../..").join(PACKAGES).join("node_modules");
    link(&from_examples, &tools::root().join(EXAMPLES).join("node_modules"))
}

pub fn install_frameworks() -> anyhow::Result<()> {
    let dir = tools::root().join(FRAMEWORKS);
    let package = dir.join("package.json");
    let modules = dir.join("node_modules");
    let done = "installed the manual's frameworks from npm";
    clients::once("typescript", done, &package, &modules, || clients::npm_install(&dir))
}

/// The SDK's compiler.
pub fn tsc() -> anyhow::Result<Command> {
    Ok(Command::new(install_packages()?.join(".bin/tsc")))
}

/// Whether [`install`] or a test checks the types of this file, or for a page `stead build`.
pub fn checks_types_of(file: &str) -> bool {
    let parts: Vec<_> = file.split('/').collect();
    file.ends_with(".ts")
        && matches!(
            parts[..],
            ["guest-sdk", "typescript", "src", ..]
                | ["examples", "typescript", _, "src" | "web", ..]
        )
}

/// Installs the packages of the SDK once for all examples, and compiles the SDK.
pub fn install() -> anyhow::Result<()> {
    require_compilers()?;
    let modules = install_packages()?;
    // The examples use the package by its name, as everybody does.
    link(Path::new("../.."), &modules.join("@stead/sdk"))?;
    for (_, folder) in guests::projects(TYPESCRIPT.folder, "package.json")? {
        let to_root = "../".repeat(folder.matches('/').count());
        let from_project = Path::new(&to_root).join("guest-sdk/typescript/node_modules");
        link(&from_project, &tools::root().join(folder).join("node_modules"))?;
    }
    sources::build_if_changed("typescript", &sdk().join("dist/engine.wasm"), &[], is_source, || {
        let mut npm = cargo::plugin("npm");
        npm.args(["run", "build"]).current_dir(sdk());
        steps::short("typescript", "compiled the TypeScript SDK", |_| {
            tools::output(&mut npm).map(drop)
        })
    })
}

fn require_compilers() -> anyhow::Result<()> {
    programs::require(&[&programs::CLANG, &programs::NODE])?;
    tools::ensure_target(tools::GUEST_TARGET)
}

/// Installs what a project needs for its build.
pub fn install_for(folder: &str) -> anyhow::Result<()> {
    install()?;
    let package: Value = serde_json::from_str(&sources::text(&format!("{folder}package.json")))?;
    let dependencies = package["dependencies"].as_object();
    if dependencies.is_some_and(|packages| packages.keys().any(|name| name != "@stead/sdk")) {
        install_tested_packages()?;
    }
    Ok(())
}

/// Whether the SDK is compiled from this file.
pub fn is_source(file: &str) -> bool {
    TYPESCRIPT.is_sdk_source(file)
        || sources::is_below(
            file,
            &["wit/", "guest-sdk/src/contract/bindings.rs", "rust-toolchain.toml"],
        )
}

/// The SDK's own workspaces in Rust. Cargo cannot read the engine's until QuickJS is patched.
pub fn workspaces() -> anyhow::Result<[PathBuf; 2]> {
    install_packages()?;
    let _lock = tools::lock_installations()?;
    tools::output(Command::new("node").arg(sdk().join("scripts/quickjs.js")))?;
    Ok(["engine", "libraries"].map(|folder| sdk().join(folder)))
}

/// Checks the [`workspaces`]. With `--release` it shares the compiled QuickJS with the build of the SDK.
pub fn check() -> anyhow::Result<()> {
    require_compilers()?;
    steps::long("typescript", "cargo fmt and clippy", "the engine's source is in order", || {
        let clippy = ["clippy", "--release", "--locked", "--", "--deny", "warnings"];
        workspaces()?.iter().try_for_each(|workspace| {
            tools::run(cargo::cargo(&["fmt", "--all", "--check"]).current_dir(workspace))?;
            tools::run(cargo::cargo(&clippy).current_dir(workspace))
        })
    })?;
    lint_quickjs()
}

/// Lints our files, as the parts of the patched QuickJS that they are.
fn lint_quickjs() -> anyhow::Result<()> {
    if let Err(error) = programs::require(&[&programs::CLANG_TIDY]) {
        return skips::skipped("quickjs", &format!("{error:#}"));
    }
    let patched = tools::root().join("target/engine/rquickjs-sys");
    let mut ours = Vec::new();
    for entry in std::fs::read_dir(patched.join("stead"))? {
        ours.push(json!({ "name": format!("stead/{}", entry?.file_name().display()) }));
    }
    let mut tidy = Command::new("clang-tidy");
    tidy.args(["--quiet", "--config-file=stead/.clang-tidy"]);
    tidy.arg(format!("--line-filter={}", json!(ours)));
    tidy.args(["quickjs/quickjs.c", "quickjs/libregexp.c", "--", "--target=wasm32", "-Wall"]);
    tidy.args(["-DEMSCRIPTEN", "-DNDEBUG", "-D_GNU_SOURCE", "-Istead"]);
    tidy.args(["-isystemvendor/wasi-libc/include", "-isystemwasm-shim/include"]);
    tidy.current_dir(patched);
    steps::run("quickjs", "clang-tidy", "the changes to QuickJS are in order", &mut tidy)
}

fn link(to: &Path, at: &Path) -> anyhow::Result<()> {
    let _lock = tools::lock("links")?;
    if std::fs::read_link(at).is_ok_and(|found| found == to) {
        return Ok(());
    }
    if let Some(folder) = at.parent() {
        std::fs::create_dir_all(folder)?;
    }
    symlink(to, at)?;
    Ok(())
}
