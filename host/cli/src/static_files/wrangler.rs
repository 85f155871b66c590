//! Finds the scripts that Cloudflare's Wrangler deploys as Workers.

use std::fs;
use std::path::{Path, PathBuf};

use super::script_tokens::{texts, tokens};
use stead_common::text_file;
use stead_registry::limits::STATIC_BYTES_MAX;

/// The real path of each `main` that is configured in the project, in the static folder, or above that.
///
/// The files belong to another tool, so a broken one does not fail the build.
pub fn entries(project: &Path, root: &Path) -> Vec<PathBuf> {
    let mut entries = Vec::new();
    for folder in root.ancestors().chain([project]) {
        for name in ["wrangler.toml", "wrangler.json", "wrangler.jsonc"] {
            if let Some(main) = main_of(&folder.join(name)) {
                entries.extend(fs::canonicalize(folder.join(main)).ok());
            }
        }
    }
    entries
}

fn main_of(file: &Path) -> Option<String> {
    if !file.is_file() {
        return None;
    }
    let text = text_file::read(file, STATIC_BYTES_MAX).ok()?;
    if file.extension()? == "toml" {
        let settings: toml::Table = toml::from_str(&text).ok()?;
        return settings.get("main")?.as_str().map(str::to_owned);
    }
    // This JSON may have comments and trailing commas, as a script may.
    let tokens = tokens(&text);
    let member = tokens
        .windows(3)
        .find(|member| member[0].depth == 1 && matches!(texts(member), ["\"main\"", ":"]))?;
    member[2].string().map(str::to_owned)
}
