//! Finds the files of a server in any layout: its entries, the files that they import, their source maps, and leftover copies.
//!
//! A text can mislead, and a site may offer a server's code for download. So a file stays if a public one names it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::PathBuf;

use super::links::{self, FolderTexts};
use super::listeners::{self, ListenerSide};
use super::script_tokens::tokens;
use super::server_signs::{ending, is_script, is_server_code, maps_server_code, relative_imports};
use super::{FolderListing, leftovers, wrangler};
use stead_registry::PathPrefix;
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
        prefix: &PathPrefix,
        workers: &[PathBuf],
        is_private: impl Fn(&str) -> bool,
    ) -> Self {
        let texts = read_texts(listing);
        let is_lone_map = |path: &str| {
            path.strip_suffix(".map")
                .is_some_and(|script| !texts.contains_key(script) || is_private(script))
        };
        let mut entries = Vec::new();
        let mut copies = Vec::new();
        for (&path, text) in &texts {
            let (place, _) = &listing[path];
            if workers.contains(place)
                || is_server_code(&ending(path), text)
                || wrangler::is_configuration(path, text)
                || (is_lone_map(path) && maps_server_code(text))
            {
                entries.push(path);
            } else if leftovers::is_certain(path) {
                copies.push(path);
            }
        }
        let mut suspects = with_imports(&entries, &texts);
        suspects.extend(with_imports(&copies, &texts));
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
                if !links::names(&texts, page, path) {
                    return true;
                }
                if entries.contains(&path) {
                    warnings.push(format!("the static folder's {path:?} looks like a server's code, but is published, because {page:?} names it; if it is private, list it in .assetsignore"));
                }
                public.push(path);
                false
            });
        }
        for (&path, text) in &texts {
            if suspects.contains(path) || entries.contains(&path) || is_private(path) {
                continue;
            }
            let is_named = || published.iter().any(|&page| links::names(&texts, page, path));
            let hides_source = is_lone_map(path) && text.contains("sourcesContent");
            let hides_script = packed_script(path)
                .is_some_and(|script| !texts.contains_key(script) || is_private(script));
            if is_unused_listener(&texts, prefix, &published, path) {
                warnings.push(format!("the static folder's {path:?} is published, but may be a server's code, because it answers requests and no page registers it as a service worker; if it is private, list it and its imports and source map in .assetsignore"));
            } else if leftovers::is_possible(path, text) {
                warnings.push(format!("the static folder's {path:?} is published, but may be a leftover copy; if it is private, delete it or list it in .assetsignore"));
            } else if (hides_source || hides_script) && !is_named() {
                warnings.push(format!("the static folder's {path:?} is published, but has the source of a file that is not; if it is private, list it in .assetsignore"));
            }
        }
        Self { private: suspects.into_iter().map(str::to_owned).collect(), warnings }
    }
}

/// Whether a script answers requests, although none of the `pages` gives it to browsers.
fn is_unused_listener(
    texts: &FolderTexts<'_>,
    prefix: &PathPrefix,
    pages: &[&str],
    path: &str,
) -> bool {
    if !is_script(&ending(path)) {
        return false;
    }
    let Some(side) = listeners::side(&tokens(&texts[path])) else { return false };
    let mut others = pages.iter().copied().filter(|&page| page != path);
    if side == ListenerSide::Browser {
        // One script may be written for both sides, so even a browser's sign needs a mention.
        !others.any(|page| {
            links::names(texts, page, path) || links::imports_without_ending(texts, page, path)
        })
    } else {
        !others.any(|page| links::registers(texts, prefix, page, path))
    }
}

/// The script or source map of which this file is a compressed copy.
fn packed_script(path: &str) -> Option<&str> {
    let (plain, "gz" | "br" | "zst") = path.rsplit_once('.')? else { return None };
    let kind = ending(plain);
    if is_script(&kind) || kind == "map" { Some(plain) } else { None }
}

/// The packing reports a file that cannot be read.
fn read_texts(listing: &FolderListing) -> FolderTexts<'_> {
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

fn with_imports<'a>(entries: &[&'a str], texts: &FolderTexts<'a>) -> BTreeSet<&'a str> {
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
            let target = links::resolve(path, import);
            let file =
                IMPLIED_ENDINGS.iter().find_map(|implied| listed(format!("{target}{implied}")));
            // A server also imports the pages and pictures that it serves.
            waiting.extend(file.filter(|file| is_script(&ending(file)) || ending(file) == "json"));
        }
    }
    found
}
