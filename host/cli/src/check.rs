//! `stead check`: validates a module as a host would, without one.

use std::path::PathBuf;

use serde_json::{Value, json};

use crate::args::CheckArgs;
use crate::failed::Failed;
use crate::module_file::ModuleFile;
use crate::output::Printer;
use crate::units::short;
use crate::{render, sdk, served_paths, services, units};
use stead_common::Digest;
use stead_registry::output::OutputLog;
use stead_registry::{DeployError, LoadedModule, describe_service, static_folder};
use stead_wasm::Engine;
use stead_wasm::engine::EngineConfig;

pub async fn run(args: CheckArgs, out: &Printer) -> Result<(), Failed> {
    let file = ModuleFile::read(&args.file)?;
    let digest = Digest::of(&file.bytes);
    let LoadedModule { module, services, .. } = load(&engine(None)?, &file).await?;
    let services: Vec<_> = services.iter().map(|service| describe_service(service)).collect();
    let folders: Vec<_> = module.files.iter().map(|it| it.describe(digest, &module.name)).collect();
    out.json(&json!({
        "file": file.path,
        "digest": digest.to_string(),
        "bytes": file.bytes.len(),
        "sdk": module.sdk,
        "services": services.iter().map(render::service).collect::<Value>(),
        "static_folders": served_paths::folders_json(&folders),
    }));
    let sdk = if module.sdk.is_empty() { "unknown SDK" } else { &module.sdk };
    out.say(&format!(
        "{} can be deployed: {}, {}, {sdk}\n",
        file.path,
        short(&digest.to_string()),
        units::size(file.bytes.len() as u64),
    ));
    services::print(&services, out);
    served_paths::print(&services, &folders, out);
    out.text("");
    services::print_methods(&services, out);
    Ok(())
}

/// The engine of a command that loads modules without a host. `cache_dir` has modules that a host has compiled.
pub fn engine(cache_dir: Option<PathBuf>) -> Result<Engine, Failed> {
    let compiler = std::env::current_exe().ok();
    Ok(Engine::new(EngineConfig { cache_dir, compiler, instances_max: 1 })?)
}

/// With the cache of `stead dev`, if that can be used.
pub fn caching_engine() -> Result<Engine, Failed> {
    engine(sdk::compiled_dir()).or_else(|_| engine(None))
}

/// Compiles a module and has it describe itself. Fails if a host would refuse it.
pub async fn load(engine: &Engine, file: &ModuleFile) -> Result<LoadedModule, Failed> {
    let digest = Digest::of(&file.bytes);
    let refused = |error: DeployError| faults(&file.path, &error);
    let (component, files) =
        static_folder::load(engine, digest, file.bytes.clone()).await.map_err(refused)?;
    let name = file.name.clone();
    let describing =
        move || LoadedModule::of(digest, &name, component, files, &OutputLog::default());
    // Describing a guest runs its code, which may take until its deadline.
    tokio::task::spawn_blocking(describing)
        .await
        .map_err(|error| Failed::local(format!("cannot judge {}: {error}", file.path)))?
        .and_then(|loaded| loaded.check_for_deploy().map(|()| loaded))
        .map_err(refused)
}

/// Puts a single error behind the name of the file, and several below it.
pub fn faults(path: &str, error: &DeployError) -> Failed {
    match error {
        DeployError::Invalid(faults) if faults.len() > 1 => Failed::refused(format!(
            "{path} has {} faults:\n  {}",
            faults.len(),
            faults.join("\n  ")
        )),
        other => Failed::refused(format!("{path}: {other}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::failed::Exit;
    use crate::output::Format;

    async fn checked(bytes: &[u8]) -> Failed {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), bytes).unwrap();
        let args = CheckArgs { file: file.path().into() };
        run(args, &Printer::new(Format::Text)).await.unwrap_err()
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn what_is_no_component_is_refused_with_the_reason() {
        for (bytes, reason) in [
            (&b""[..], "the module is empty"),
            (b"#!/bin/sh", "not a WebAssembly file"),
            (b"\0asm\x01\0\0\0", "core WebAssembly module"),
        ] {
            let failed = checked(bytes).await;
            assert_eq!(failed.exit, Exit::Refused);
            assert!(failed.message.contains(reason), "{failed}");
        }
    }

    #[test]
    fn every_fault_is_told() {
        let error = DeployError::Invalid(vec!["no key in A".into(), "no key in B".into()]);
        let failed = faults("cart.wasm", &error);
        assert_eq!(failed.message, "cart.wasm has 2 faults:\n  no key in A\n  no key in B");
    }
}
