//! Finds the files of a server in any layout: its entries, the files that they import, and their source maps.
//!
//! A text can mislead, and a site may offer a server's code for download. So a file stays if a public one names it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::PathBuf;

use super::FolderListing;
use super::listeners::{self, ListenerSide};
use super::script_tokens::tokens;
use super::server_signs::{is_script, is_server_code, relative_imports};
use stead_registry::static_folder;

/// An import may leave these out.
const IMPLIED_ENDINGS: &[&str] = &["", ".js", ".ts", ".json", "/index.js", "/index.ts"];

pub struct ServerFiles {
    pub private: Vec<String>,
    pub warnings: Vec<String>,
}

impl ServerFiles {
    /// `workers` are the places of known entries. `is_private` tells the files that are left out for other reasons.
    pub fn find(
        listing: &FolderListing,
        workers: &[PathBuf],
        is_private: impl Fn(&str) -> bool,
    ) -> Self {
        let texts = read_texts(listing);
        let mut entries = Vec::new();
        for (&path, text) in &texts {
            let (place, _) = &listing[path];
            if workers.contains(place) || is_server_code(&ending(path), text) {
                entries.push(path);
            }
        }
        let mut suspects = with_imports(&entries, &texts);
        suspects.retain(|path| !is_private(path));
        let mut warnings = Vec::new();
        let mut public: Vec<&str> = texts.keys().copied().collect();
        public.retain(|path| !suspects.contains(path) && !is_private(path));
        let mut published = Vec::new();
        while let Some(page) = public.pop() {
            let kind = ending(page);
            if !is_script(&kind) && !matches!(kind.as_str(), "html" | "htm") {
                continue;
            }
            published.push(page);
            suspects.retain(|&path| {
                if !has_name(&texts[page], seen_from(page, path)) {
                    return true;
                }
                if entries.contains(&path) {
                    warnings.push(format!("the static folder's {path:?} looks like a server's code, but is published, because {page:?} names it; if it is private, list it in .assetsignore"));
                }
                public.push(path);
                false
            });
        }
        for &path in &published {
            let is_doubtful = is_script(&ending(path))
                && !entries.contains(&path)
                && listeners::side(&tokens(&texts[path])) == Some(ListenerSide::Either);
            if is_doubtful && !published.iter().any(|&page| registers(page, &texts[page], path)) {
                warnings.push(format!("the static folder's {path:?} is published, but may be a server's code, because it answers requests and no page registers it as a service worker; if it is private, list it and its imports and source map in .assetsignore"));
            }
        }
        Self { private: suspects.into_iter().map(str::to_owned).collect(), warnings }
    }
}

/// The packing reports a file that cannot be read.
fn read_texts(listing: &FolderListing) -> BTreeMap<&str, String> {
    let mut texts = BTreeMap::new();
    for (path, (place, _)) in listing {
        if static_folder::is_compressed(path) {
            // Only the name counts, for a copy such as `server.js.gz`.
            texts.insert(path.as_str(), String::new());
        } else if let Ok(bytes) = fs::read(place) {
            texts.insert(path.as_str(), encoding_rs::UTF_8.decode(&bytes).0.into_owned());
        }
    }
    texts
}

fn with_imports<'a>(entries: &[&'a str], texts: &BTreeMap<&'a str, String>) -> BTreeSet<&'a str> {
    let listed = |path: String| texts.get_key_value(path.as_str()).map(|(&path, _)| path);
    let mut found = BTreeSet::new();
    let mut waiting = entries.to_vec();
    while let Some(path) = waiting.pop() {
        if !found.insert(path) {
            continue;
        }
        waiting
            .extend(["map", "gz", "br"].iter().filter_map(|copy| listed(format!("{path}.{copy}"))));
        if !is_script(&ending(path)) {
            continue;
        }
        for import in relative_imports(&texts[path]) {
            let target = resolve(path, import);
            let file =
                IMPLIED_ENDINGS.iter().find_map(|implied| listed(format!("{target}{implied}")));
            // A server also imports the pages and pictures that it serves.
            waiting.extend(file.filter(|file| is_script(&ending(file)) || ending(file) == "json"));
        }
    }
    found
}

fn resolve(importer: &str, import: &str) -> String {
    let mut names: Vec<&str> = importer.split('/').collect();
    names.pop();
    for name in import.split('/') {
        if name == ".." {
            names.pop();
        } else if name != "." {
            names.push(name);
        }
    }
    names.join("/")
}

/// A text with `service-worker.js` does not name `worker.js`.
fn has_name(text: &str, name: &str) -> bool {
    text.match_indices(name).any(|(at, _)| !text[..at].ends_with(['-', '_']))
}

/// Whether `page` gives the script to browsers. This ends a warning, so a mere mention is not enough: a service
/// worker's list of files to cache has every script of the folder.
fn registers(page: &str, text: &str, script: &str) -> bool {
    if page == script || (is_script(&ending(page)) && !text.contains("serviceWorker")) {
        return false;
    }
    let from_root = format!("/{script}");
    let from_page = seen_from(page, script);
    text.split(['"', '\'', '`', '?', '}']).any(|link| {
        if link.starts_with('/') {
            // The folder may be served below a prefix.
            link.ends_with(&from_root)
        } else {
            link.trim_start_matches(['.', '/']) == from_page
        }
    })
}

/// The end of `path` that every link from `page` has.
fn seen_from<'a>(page: &str, path: &'a str) -> &'a str {
    let mut folder_ends = path.rmatch_indices('/').map(|(at, _)| at + 1);
    &path[folder_ends.find(|&end| page.starts_with(&path[..end])).unwrap_or(0)..]
}

fn ending(path: &str) -> String {
    path.rsplit_once('.').map_or("", |(_, ending)| ending).to_ascii_lowercase()
}
