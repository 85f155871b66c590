//! Finds the scripts that Cloudflare's Wrangler deploys as Workers.

use std::fs;
use std::path::{Path, PathBuf};

use super::script_tokens::{texts, tokens};
use super::server_signs::ending;
use stead_common::text_file;
use stead_registry::limits::STATIC_BYTES_MAX;

const USUAL_NAMES: [&str; 3] = ["wrangler.toml", "wrangler.json", "wrangler.jsonc"];
const JSON_KEYS: [&str; 4] = ["\"main\"", "\"vars\"", "\"env\"", "\"compatibility_date\""];

/// The real path of each `main` that is configured in the project, in the static folder, or above that.
///
/// The files belong to another tool, so a broken one does not fail the build.
pub fn entries<'a>(
    project: &Path,
    root: &Path,
    listed_paths: impl Iterator<Item = &'a String>,
) -> Vec<PathBuf> {
    let mut files = configurations(project, root);
    files.extend(listed_paths.map(|path| root.join(path)).filter(|file| has_name(file)));
    let mut entries = Vec::new();
    for file in files {
        let Some(folder) = file.parent() else { continue };
        let Ok(text) = text_file::read(&file, STATIC_BYTES_MAX) else { continue };
        let is_toml = file.extension().is_some_and(|ending| ending == "toml");
        let mains = if is_toml { mains_of_toml(&text) } else { mains_of_json(&text) };
        for main in mains {
            // The file may have been written on Windows.
            entries.extend(fs::canonicalize(folder.join(main.replace('\\', "/"))).ok());
        }
    }
    entries
}

/// Wrangler's files in the project and above the static folder.
pub fn configurations(project: &Path, root: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for folder in root.ancestors().skip(1).chain([project]) {
        // `stead dev` asks often, and a folder that belongs to no project may be huge.
        let is_of_project = folder.starts_with(project)
            || [".git", "package.json"].iter().any(|name| folder.join(name).exists());
        if is_of_project {
            let found = fs::read_dir(folder).into_iter().flatten().flatten();
            files.extend(found.map(|entry| entry.path()));
        } else {
            files.extend(USUAL_NAMES.map(|name| folder.join(name)));
        }
    }
    files.retain(|file| has_name(file) && file.is_file());
    files
}

/// A name is not enough for JSON, because a shop may have `wrangler-jeans.json`.
pub fn is_configuration(path: &str, text: &str) -> bool {
    has_name(Path::new(path))
        && (ending(path) != "json" || JSON_KEYS.iter().any(|&key| text.contains(key)))
}

/// A stage may have a file of its own, such as `wrangler.staging.toml`.
fn has_name(file: &Path) -> bool {
    let name = file.file_name().unwrap_or_default().to_string_lossy();
    name.contains("wrangler") && matches!(ending(&name).as_str(), "toml" | "json" | "jsonc")
}

fn mains_of_toml(text: &str) -> Vec<String> {
    let Ok(settings) = toml::from_str::<toml::Table>(text) else { return Vec::new() };
    let mut mains = vec![settings.get("main")];
    if let Some(stages) = settings.get("env").and_then(toml::Value::as_table) {
        mains.extend(stages.values().map(|stage| stage.get("main")));
    }
    mains.into_iter().flatten().filter_map(toml::Value::as_str).map(str::to_owned).collect()
}

/// This JSON may have comments and trailing commas, as a script may.
fn mains_of_json(text: &str) -> Vec<String> {
    let mut mains = Vec::new();
    let mut is_in_env = false;
    for member in tokens(text).windows(3) {
        let [key, ":"] = texts(member) else { continue };
        let depth = member[0].depth;
        if depth == 1 {
            is_in_env = key == "\"env\"";
        }
        if key == "\"main\"" && (depth == 1 || (is_in_env && depth == 3)) {
            mains.extend(member[2].string().map(str::to_owned));
        }
    }
    mains
}
