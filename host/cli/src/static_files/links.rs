//! Tells which files of a static folder a page or a script names.

use std::collections::BTreeMap;

use super::server_signs::{ending, is_script};
use stead_registry::PathPrefix;

/// The text of each file by its path.
pub type FolderTexts<'a> = BTreeMap<&'a str, String>;

/// A text with `service-worker.js` does not name `worker.js`. Neither does `/js/worker.js`, if that file exists.
pub fn names(texts: &FolderTexts<'_>, page: &str, path: &str) -> bool {
    let text = &texts[page];
    let is_of_link = |sign: char| sign.is_alphanumeric() || "/.-_~@+".contains(sign);
    text.match_indices(seen_from(page, path)).any(|(at, name)| {
        let start = text[..at].trim_end_matches(is_of_link).len();
        let end = text.len() - text[at + name.len()..].trim_start_matches(is_of_link).len();
        !text[..at].ends_with(['-', '_']) && !leads_elsewhere(texts, page, &text[start..end], path)
    })
}

/// Workbox's service workers import their library without its ending.
pub fn imports_without_ending(texts: &FolderTexts<'_>, page: &str, script: &str) -> bool {
    let stem = seen_from(page, script).trim_end_matches(".js");
    texts[page].split(['"', '\'']).any(|link| link.strip_prefix("./") == Some(stem))
}

/// Whether `page` gives the script to browsers. This ends a warning, so a mere mention is not enough: a service
/// worker's list of files to cache has every script of the folder.
pub fn registers(texts: &FolderTexts<'_>, prefix: &PathPrefix, page: &str, script: &str) -> bool {
    let text = &texts[page];
    if is_script(&ending(page)) && !text.contains("serviceWorker") {
        return false;
    }
    let from_root = format!("/{script}");
    let from_page = seen_from(page, script);
    text.split(['"', '\'', '`', '?', '}']).any(|link| {
        let fits = if link.starts_with('/') {
            // A script may take the prefix from a variable.
            link == from_root || prefix.strip(link) == Some(from_root.as_str())
        } else {
            link.trim_start_matches(['.', '/']) == from_page
        };
        fits && !leads_elsewhere(texts, page, link, script)
    })
}

pub fn resolve(importer: &str, import: &str) -> String {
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

/// Whether the link stands for another file of the folder than `path`.
fn leads_elsewhere(texts: &FolderTexts<'_>, page: &str, link: &str, path: &str) -> bool {
    let beside = resolve(page, link);
    if !link.starts_with('/') && texts.contains_key(beside.as_str()) {
        return beside != path;
    }
    // An origin or a prefix may come first, so the longest end that is a file counts.
    let ends = link.match_indices('/').map(|(at, _)| &link[at + 1..]);
    let target = std::iter::once(link).chain(ends).find(|&end| texts.contains_key(end));
    target.is_some_and(|target| target != path)
}

/// The end of `path` that every link from `page` has.
fn seen_from<'a>(page: &str, path: &'a str) -> &'a str {
    let mut folder_ends = path.rmatch_indices('/').map(|(at, _)| at + 1);
    &path[folder_ends.find(|&end| page.starts_with(&path[..end])).unwrap_or(0)..]
}
