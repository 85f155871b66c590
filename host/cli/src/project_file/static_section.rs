//! The section `[static]` of a project's file.

use std::path::PathBuf;

use toml::Value;

use super::{KEYS, shown, texts};
use stead_common::names;
use stead_registry::PathPrefix;
use stead_registry::static_folder::composed;

const STATIC_KEYS: [&str; 4] = ["folder", "prefix", "fallback", "immutable"];

#[derive(Debug)]
pub struct StaticSection {
    /// Relative to the project.
    pub folder: PathBuf,
    pub prefix: PathPrefix,
    /// A file in the folder.
    pub fallback: Option<String>,
    /// Subfolders whose files never change.
    pub immutable: Vec<String>,
}

impl StaticSection {
    pub fn parse(value: &Value) -> Result<Self, String> {
        let how = "write one section [static] with a line such as folder = \"public\"";
        let table = value.as_table().ok_or(how)?;
        if let Some(key) = table.keys().find(|key| !STATIC_KEYS.contains(&key.as_str())) {
            let what = format!("there is no key static.{}", shown(key));
            return Err(match KEYS.contains(&key.as_str()) {
                true => format!("{what}; move that line above the section's heading"),
                false => names::unknown(&what, key, STATIC_KEYS.into_iter()),
            });
        }
        let text = |key: &str, example: &str| match table.get(key) {
            None => Ok(None),
            Some(Value::String(text)) => Ok(Some(text.as_str())),
            Some(_) => Err(format!("static.{key} is no text; write it as {key} = \"{example}\"")),
        };
        let folder = PathBuf::from(text("folder", "public")?.ok_or(how)?.replace('\\', "/"));
        if folder.has_root() {
            return Err("static.folder must be relative to the project, as in \"web/dist\"".into());
        }
        let prefix = PathPrefix::parse(text("prefix", "/app")?.unwrap_or("/"));
        let immutable = table.get("immutable").map_or(Some(Vec::new()), texts);
        let immutable =
            immutable.ok_or("static.immutable is a list of folders, as in [\"assets\"]")?;
        Ok(Self {
            folder,
            prefix: prefix.map_err(|fault| format!("in static.prefix, {fault}"))?,
            fallback: text("fallback", "index.html")?.map(inner_path),
            immutable: immutable.into_iter().map(inner_path).collect(),
        })
    }
}

/// People also write `/index.html` and `./assets/`.
fn inner_path(written: &str) -> String {
    composed(written.replace('\\', "/").trim_start_matches("./").trim_matches('/')).into_owned()
}
