//! A component of `wasi:http` gets its options from the command line of each deploy, where one is easily forgotten.

use crate::error::DeployError;
use crate::modules::{LoadedModule, Modules};
use crate::rule::{Break, Rule};
use stead_common::text::shell_word;
use stead_wasm::WasiHandlerOptions;

/// The options of a live component that its successor lacks.
pub async fn dropped(
    uploads: &Modules,
    old: &LoadedModule,
    new: &LoadedModule,
) -> Result<Vec<Break>, DeployError> {
    let mut breaks = Vec::new();
    let Some(before) = options(uploads, old).await? else { return Ok(breaks) };
    let Some(after) = options(uploads, new).await? else { return Ok(breaks) };
    for (name, value) in &before.settings {
        if !after.settings.contains_key(name) {
            let option = format!("{name}={value}");
            let what =
                format!("the handler {} loses --handler {}", before.name, shell_word(&option));
            breaks.push(Break::new(Rule::OptionDropped, what));
        }
    }
    Ok(breaks)
}

async fn options(
    uploads: &Modules,
    loaded: &LoadedModule,
) -> Result<Option<WasiHandlerOptions>, DeployError> {
    if loaded.module.sdk != WasiHandlerOptions::SDK {
        return Ok(None);
    }
    let (_, bytes) = uploads.read(loaded.module.digest).await?;
    Ok(WasiHandlerOptions::of(&bytes))
}
