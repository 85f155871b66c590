//! Builds a Go module to a component.
//!
//! The SDK has a builder, which runs protoc-gen-go on the descriptors of the project, and then the compiler. Go compiles
//! only to core modules for WASI preview 1, so the component is encoded here. The contract and the adapter of WASI
//! come from the builder's folder, so a project keeps those of its own SDK.

use std::fs;
use std::path::Path;

use anyhow::{Context, ensure};
use wit_component::{ComponentEncoder, StringEncoding};

use crate::build::script::{self, DESCRIPTORS};
use crate::build::tools::{self, ToolMessages, ToolOutput, tool};
use crate::project::Project;
use crate::sdk;
use stead_wasm::properties::{ModuleProperties, append_section};

/// The first release with `go:wasmexport`.
const GO_MINOR_MIN: u32 = 24;
const BUILDER: &str = "stead/cmd/builder";

/// Generates the types only.
pub async fn generate(project: &Project, messages: ToolMessages) -> anyhow::Result<()> {
    run_builder(project, None, messages).await.map(drop)
}

/// Generates the types, and writes the component to `out`. Returns the warnings that were not shown.
pub async fn build(
    project: &Project,
    out: &Path,
    messages: ToolMessages,
) -> anyhow::Result<Vec<String>> {
    // Go does not link again if this file is up to date.
    let core = project.private_dir()?.join("core-module");
    let ToolOutput { stdout, warnings } = run_builder(project, Some(&core), messages).await?;
    let (sdk_name, folder) =
        stdout.trim_end().split_once(' ').context("the SDK's builder did not name its folder")?;
    let module = fs::read(&core).with_context(|| format!("{} cannot be read", core.display()))?;
    let mut component = encode(module, Path::new(folder))?;
    append_section(&mut component, "stead:sdk", sdk_name.as_bytes());
    // The linker keeps the client of net/http also in a program that only serves.
    append_section(&mut component, "stead:optional", b"stead:function/http@0.1.0");
    let properties = ModuleProperties {
        has_state_checks: true,
        has_guard_regions: true,
        has_event_times: !stead_wasm::lacks_event_times(sdk_name),
        ..ModuleProperties::default()
    };
    properties.append_to(&mut component);
    sdk::write(out, &component)?;
    script::add_comments(project, out)?;
    Ok(warnings)
}

async fn run_builder(
    project: &Project,
    out: Option<&Path>,
    messages: ToolMessages,
) -> anyhow::Result<ToolOutput> {
    require_go(&project.dir).await?;
    script::write_descriptors(project)?;
    let mut go = tool(&project.dir, "go");
    // The builder runs on this machine, also if the user's shell is set up for WebAssembly.
    go.env_remove("GOOS").env_remove("GOARCH");
    go.args(["tool", BUILDER, "--descriptors"]).arg(project.private_dir()?.join(DESCRIPTORS));
    if let Some(out) = out {
        go.arg("--out").arg(out);
    }
    let failed = || {
        if !project.manifest_text().contains(BUILDER) {
            return format!(
                "go.mod does not name the SDK's builder; run `go mod edit -tool={BUILDER}`"
            );
        }
        match messages {
            ToolMessages::Shown => {
                format!("{} was not built, for the reason above", project.name())
            }
            ToolMessages::Kept => format!("{} was not built", project.name()),
        }
    };
    tools::run_with_warnings(&mut go, messages, failed).await
}

/// Asks in the project's folder, where Go may switch to a newer toolchain.
async fn require_go(dir: &Path) -> anyhow::Result<()> {
    check_version(&tools::output(tool(dir, "go").arg("version")).await?)
}

fn check_version(printed: &str) -> anyhow::Result<()> {
    let Some((_, version)) = printed.split_once("go1.") else { return Ok(()) };
    let minor: String = version.chars().take_while(char::is_ascii_digit).collect();
    let is_old = minor.parse::<u32>().is_ok_and(|minor| minor < GO_MINOR_MIN);
    ensure!(
        !is_old,
        "Go 1.{minor} is too old: the SDK needs 1.{GO_MINOR_MIN} or newer, from https://go.dev/dl"
    );
    Ok(())
}

fn encode(mut module: Vec<u8>, builder_dir: &Path) -> anyhow::Result<Vec<u8>> {
    embed_world(&mut module, &builder_dir.join("function.wit"), "all-functions")?;
    let mut adapter = wat::parse_file(builder_dir.join("wasi.wat"))?;
    embed_world(&mut adapter, &builder_dir.join("wasi.wit"), "adapter")?;
    // The engine validates it when it is loaded.
    ComponentEncoder::default()
        .validate(false)
        .module(&module)
        .and_then(|encoder| encoder.adapter("wasi_snapshot_preview1", &adapter))
        .and_then(|mut encoder| encoder.encode())
        .context("the module cannot be encoded as a component; if imports are missing, a package needs another host than Stead")
}

fn embed_world(module: &mut Vec<u8>, wit: &Path, world: &str) -> anyhow::Result<()> {
    // wit-component does not export the type of its parser, but returns one.
    let empty = wit_component::decode(&wat::parse_str("(component)")?)?;
    let mut resolve = empty.resolve().clone();
    let text =
        fs::read_to_string(wit).with_context(|| format!("{} cannot be read", wit.display()))?;
    let package = resolve.push_str(wit, &text)?;
    let world = resolve.select_world(&[package], Some(world))?;
    wit_component::embed_component_metadata(module, &resolve, world, StringEncoding::UTF8)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_old_go_is_named_with_the_one_that_is_needed() {
        let error = check_version("go version go1.19.8 linux/amd64").unwrap_err().to_string();
        assert!(error.starts_with("Go 1.19 is too old: the SDK needs 1.24"), "{error}");
        for version in ["go1.24", "go1.100.1", "go1.28rc1", "devel"] {
            check_version(&format!("go version {version} darwin/arm64")).unwrap();
        }
    }
}
