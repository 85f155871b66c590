//! Gives a component that exports only `wasi:http/incoming-handler` what a handler of an SDK declares in its code.

use crate::args::DeployTerms;
use crate::failed::Failed;
use crate::module_file::ModuleFile;
use stead_wasm::WasiHandlerOptions;

/// Adds the name and the settings to each such module, so that a rollback restores them too.
pub fn declare(files: &mut [ModuleFile], terms: &DeployTerms) -> Result<(), Failed> {
    let prefix = terms.prefix.iter().map(|prefix| ("http-prefix".to_owned(), prefix.clone()));
    let settings: Vec<_> = terms.handler.iter().cloned().chain(prefix).collect();
    let mut has_handler = false;
    for file in files {
        let Some(mut options) = WasiHandlerOptions::of(&file.bytes) else { continue };
        options.name_after(file.name.strip_suffix(".wasm").unwrap_or(&file.name));
        options.settings.extend(settings.iter().cloned());
        let mut bytes = file.bytes.to_vec();
        options.append_to(&mut bytes);
        (file.bytes, has_handler) = (bytes.into(), true);
    }
    if !(has_handler || settings.is_empty()) {
        return Err(Failed::usage(
            "--prefix and --handler are for a component that exports wasi:http/incoming-handler; other handlers \
             declare these in their code, and static files in stead.project.toml",
        ));
    }
    Ok(())
}
