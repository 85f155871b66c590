//! Compiles a cargo package to a component.
//!
//! The target is wasm32-unknown-unknown, so the module imports nothing from an operating system. The component is encoded
//! here, so cargo and the target are all that a user needs. A package whose dependencies need clocks or random numbers
//! chooses wasm32-wasip2 in its manifest.
//!
//! A module without actions imports only the host's interface for output.

mod vector_flags;
mod vector_floats;

use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use serde_json::Value;
use wit_component::{ComponentEncoder, DecodedWasm};

use crate::build::tools::{self, ToolMessages, output, require_target, tool};
use crate::build::{BuildOptions, write};
use crate::project::Project;
use crate::static_files;
use stead_wasm::properties::ModuleProperties;
use vector_flags::CargoSettings;

const TARGET: &str = "wasm32-unknown-unknown";
/// Its linker produces a component.
const WASI_TARGET: &str = "wasm32-wasip2";

/// The interfaces that a module has to export. A host knows whether it can run their version.
const EXPORTS: [&str; 2] = ["stead:function/discovery@", "stead:function/entity@"];
/// A module may export this one instead.
const WASI_HANDLER: &str = "wasi:http/incoming-handler@";

/// Overrides the release profile of the package. The names of functions stay in the module, because backtraces
/// of traps need them.
const PROFILE: [(&str, &str); 4] = [
    ("CARGO_PROFILE_RELEASE_LTO", "fat"),
    ("CARGO_PROFILE_RELEASE_PANIC", "abort"),
    ("CARGO_PROFILE_RELEASE_STRIP", "debuginfo"),
    ("CARGO_PROFILE_RELEASE_CODEGEN_UNITS", "1"),
];

/// It is 3, unless the user has set this variable.
const OPT_LEVEL: &str = "CARGO_PROFILE_RELEASE_OPT_LEVEL";

/// Rust's own default is 1 MiB, which every hot entity would reserve.
const STACK_BYTES: usize = 64 * 1024;

/// The host checks the deadline in each round of a loop, which costs several times as much as one vector instruction. With
/// this flag a round handles eight vectors, and a plain product of matrices takes a quarter of the time. Results stay the
/// same, but the code grows, so only modules that compute get it.
const LONGER_ROUNDS: &str = "-Cllvm-args=-force-vector-interleave=8";

/// Builds the component and returns its path.
pub async fn build(
    project: &Project,
    options: &BuildOptions,
    progress: &dyn Fn(&str),
) -> anyhow::Result<PathBuf> {
    let package = Package::read(&project.dir).await?;
    require_target(&project.dir, package.target).await?;

    progress(&format!("compiling {} for {}", package.name, package.target));
    let module = compile(&project.dir, &package, options, progress).await?;
    progress("encoding the component");
    let bytes =
        fs::read(&module).with_context(|| format!("{} cannot be read", module.display()))?;
    let mut component = match package.target {
        WASI_TARGET => require_world(&bytes).map(|()| bytes)?,
        _ => encode(&bytes)?,
    };
    if package.computes {
        ModuleProperties { computes: true, ..ModuleProperties::default() }
            .append_to(&mut component);
    }

    let out = options.out.clone().unwrap_or_else(|| package.default_out());
    write(&out, &component, &static_files::section(project, &out).await?)?;
    Ok(out)
}

/// The package in a directory, as cargo describes it.
struct Package {
    name: String,
    manifest: PathBuf,
    target: &'static str,
    target_dir: PathBuf,
    /// It has only actions, and asks for the processor's own arithmetic.
    computes: bool,
}

impl Package {
    async fn read(dir: &Path) -> anyhow::Result<Self> {
        let manifest = dir.join("Cargo.toml");
        let mut cargo = tool(dir, "cargo");
        cargo.args(["metadata", "--no-deps", "--format-version", "1"]);
        let metadata: Value = serde_json::from_str(&output(&mut cargo).await?)
            .context("cargo metadata answered something that is not JSON")?;
        let packages = metadata["packages"].as_array().map(Vec::as_slice).unwrap_or_default();
        let Some(package) = packages.iter().find(|package| is_path(package, &manifest)) else {
            bail!(
                "{} is a workspace, not a package; name the directory of one of its members",
                dir.display()
            );
        };
        let name = text(package, "name")?;
        let targets = package["targets"].as_array().map(Vec::as_slice).unwrap_or_default();
        if !targets.iter().any(is_library) {
            bail!("the package {name} has no library; the functions of a guest are in src/lib.rs");
        }
        let target_dir = text(&metadata, "target_directory")?.into();
        let target = match &package["metadata"]["stead"]["target"] {
            chosen if chosen.is_null() || chosen == TARGET => TARGET,
            chosen if chosen == WASI_TARGET => WASI_TARGET,
            other => bail!(
                "package.metadata.stead.target of {name} is {other}; choose {TARGET} or {WASI_TARGET}"
            ),
        };
        let computes = match &package["metadata"]["stead"]["compute"] {
            Value::Null => false,
            Value::Bool(computes) => *computes,
            other => {
                bail!("package.metadata.stead.compute of {name} is {other}; write true or false")
            }
        };
        Ok(Self { name, manifest, target, target_dir, computes })
    }

    fn default_out(&self) -> PathBuf {
        self.target_dir.join("stead").join(format!("{}.wasm", self.name))
    }
}

fn is_path(package: &Value, manifest: &Path) -> bool {
    package["manifest_path"].as_str().map(Path::new) == Some(manifest)
}

fn is_library(target: &Value) -> bool {
    let is = |kind: &Value| matches!(kind.as_str(), Some("lib" | "rlib" | "cdylib" | "dylib"));
    target["kind"].as_array().is_some_and(|kinds| kinds.iter().any(is))
}

fn text(value: &Value, field: &str) -> anyhow::Result<String> {
    let found = value[field].as_str();
    Ok(found.with_context(|| format!("cargo metadata names no {field}"))?.to_owned())
}

/// Returns the file of the core module, or for WASI of the component.
async fn compile(
    dir: &Path,
    package: &Package,
    options: &BuildOptions,
    progress: &dyn Fn(&str),
) -> anyhow::Result<PathBuf> {
    let settings = CargoSettings::read(dir);
    let mut artifacts = run_cargo(dir, package, options, Some(&settings)).await?;
    if !package.computes
        && !settings.has_chosen(package.target)
        && let Some(name) = vector_floats::find_crate(&artifacts, package.target)
    {
        progress(&format!(
            "compiling again without vector instructions, because with them the crate {name} may round floats \
             differently, and so change replays; to compile once, add -Ctarget-feature=-simd128 or \
             -Ctarget-feature=+simd128 to your rustflags"
        ));
        artifacts = run_cargo(dir, package, options, None).await?;
    }
    artifacts
        .iter()
        .filter(|artifact| is_path(artifact, &package.manifest))
        .filter_map(wasm_file)
        .next_back()
        .with_context(|| format!("cargo compiled {}, but to no .wasm file", package.name))
}

/// Returns cargo's messages about the compiled crates. Without `vectors`, only the user's own flags apply.
async fn run_cargo(
    dir: &Path,
    package: &Package,
    options: &BuildOptions,
    vectors: Option<&CargoSettings>,
) -> anyhow::Result<Vec<Value>> {
    let mut cargo = tool(dir, "cargo");
    // `cargo rustc` passes the last arguments to this package only, so dependencies are not compiled again. A
    // cdylib without other crate types can be optimised as a whole.
    cargo.args(["rustc", "--lib", "--crate-type", "cdylib", "--release"]);
    cargo.args(["--target", package.target]);
    if let Some(settings) = vectors {
        settings.add_vector_flags(&mut cargo, package.target, package.computes);
    }
    cargo.arg("--message-format=json-render-diagnostics");
    if !options.features.is_empty() {
        cargo.args(["--features", &options.features.join(",")]);
    }
    cargo.args(["--", "-C", &format!("link-arg=-zstack-size={STACK_BYTES}")]);
    if package.computes {
        cargo.arg(LONGER_ROUNDS);
    }
    cargo.envs(PROFILE);
    if std::env::var_os(OPT_LEVEL).is_none() {
        cargo.env(OPT_LEVEL, "3");
    }
    let failed = || match options.messages {
        ToolMessages::Shown => {
            format!("{} could not be compiled; cargo says why above", package.name)
        }
        ToolMessages::Kept => format!("{} could not be compiled", package.name),
    };
    let printed = tools::run(&mut cargo, options.messages, failed).await?;
    let messages = printed.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    Ok(messages.filter(|message| message["reason"] == "compiler-artifact").collect())
}

fn wasm_file(artifact: &Value) -> Option<PathBuf> {
    let files = artifact["filenames"].as_array()?;
    let mut paths = files.iter().filter_map(Value::as_str).map(PathBuf::from);
    paths.find(|path| path.extension() == Some(OsStr::new("wasm")))
}

/// Encodes a core module, which was linked against the world, as a component.
fn encode(module: &[u8]) -> anyhow::Result<Vec<u8>> {
    let component = ComponentEncoder::default()
        .validate(true)
        .module(module)
        .and_then(|mut encoder| encoder.encode())
        .context(
            "the module cannot be encoded as a component; if imports are missing, a dependency of \
             the package needs a browser or an operating system",
        )?;
    require_world(&component)?;
    Ok(component)
}

fn require_world(component: &[u8]) -> anyhow::Result<()> {
    let exports: Vec<_> = match wit_component::decode(component)? {
        DecodedWasm::Component(resolve, world) => {
            resolve.worlds[world].exports.keys().map(|key| resolve.name_world_key(key)).collect()
        }
        DecodedWasm::WitPackage(..) => Vec::new(),
    };
    if exports.iter().any(|export| export.starts_with(WASI_HANDLER)) {
        return Ok(());
    }
    for wanted in EXPORTS {
        if !exports.iter().any(|export| export.starts_with(wanted)) {
            bail!(
                "the package does not export {wanted}0.1.x; is there a `stead_sdk::export!(..)` in its \
                 src/lib.rs?"
            );
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn built(dir: &Path) -> String {
        let project = Project::find(dir).unwrap();
        let built = build(&project, &BuildOptions::default(), &|_| ()).await;
        format!("{:#}", built.unwrap_err())
    }

    #[tokio::test]
    async fn a_workspace_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("Cargo.toml"), "[workspace]\nmembers = []\n").unwrap();
        assert!(built(dir.path()).await.contains("name the directory of one of its members"));
    }

    #[tokio::test]
    async fn a_package_without_a_library_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let manifest = "[package]\nname = \"cart\"\nedition = \"2024\"\n[workspace]\n";
        fs::write(dir.path().join("Cargo.toml"), manifest).unwrap();
        fs::create_dir(dir.path().join("src")).unwrap();
        fs::write(dir.path().join("src/main.rs"), "fn main() {}").unwrap();
        assert!(built(dir.path()).await.contains("the package cart has no library"));
    }

    #[tokio::test]
    async fn a_crate_with_its_own_vector_floats_gets_vectors_only_by_choice() {
        let source = r#"#![no_std]
            #[panic_handler] fn stop(_: &core::panic::PanicInfo) -> ! { loop {} }
            #[cfg(target_feature = "simd128")] pub use core::arch::wasm32::f32x4_add;
            #[cfg(target_feature = "simd128")] #[unsafe(no_mangle)] pub fn with_vectors() {}"#;
        let manifest = "[package]\nname = 'sums'\nedition = '2024'\n[workspace]";
        let folder = tempfile::tempdir().unwrap();
        let dir = folder.path().canonicalize().unwrap();
        fs::create_dir(dir.join("src")).unwrap();
        fs::create_dir(dir.join(".cargo")).unwrap();
        fs::write(dir.join("Cargo.toml"), manifest).unwrap();
        fs::write(dir.join("src/lib.rs"), source).unwrap();
        let package = Package::read(&dir).await.unwrap();
        let options = BuildOptions { messages: ToolMessages::Kept, ..BuildOptions::default() };
        let chosen = "build.rustflags = ['-Ctarget-feature=+simd128']";
        for (settings, has_vectors) in [("", false), (chosen, true)] {
            fs::write(dir.join(".cargo/config.toml"), settings).unwrap();
            let file = compile(&dir, &package, &options, &|_| ()).await.unwrap();
            let module = fs::read(file).unwrap();
            assert_eq!(String::from_utf8_lossy(&module).contains("with_vectors"), has_vectors);
        }
    }

    #[tokio::test]
    async fn compute_must_be_a_boolean() {
        let dir = tempfile::tempdir().unwrap();
        let manifest = "[package]\nname = 'cart'\nmetadata.stead.compute = 'yes'\n[lib]\npath = 'lib.rs'\n[workspace]";
        fs::write(dir.path().join("Cargo.toml"), manifest).unwrap();
        assert!(
            built(dir.path()).await.contains(r#"compute of cart is "yes"; write true or false"#)
        );
    }

    #[test]
    fn a_module_without_the_world_is_refused() {
        let module = wat::parse_str("(module (memory (export \"memory\") 1))").unwrap();
        let error = format!("{:#}", encode(&module).unwrap_err());
        assert!(error.contains("does not export stead:function/discovery"), "{error}");
    }

    #[test]
    fn a_module_with_an_import_that_nobody_gives_is_refused() {
        let module = wat::parse_str("(module (import \"env\" \"now\" (func)))").unwrap();
        let error = format!("{:#}", encode(&module).unwrap_err());
        assert!(error.contains("if imports are missing") && error.contains("env::now"), "{error}");
    }
}
