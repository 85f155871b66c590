//! The files of a static folder that the build does not publish, each with its reason.
//!
//! A name such as `server` or `functions` proves nothing, because a manual may have such a chapter. So those folders
//! stay, unless they have the entry of a server.

use std::collections::{BTreeMap, HashMap};
use std::fs;
use std::path::Path;

use anyhow::Context as _;

use super::server_files::ServerFiles;
use super::{FolderListing, leftovers, wrangler};
use stead_registry::PathPrefix;
use stead_registry::limits::STATIC_BYTES_MAX;
use stead_registry::static_folder::ForeignFile;

/// Frameworks list their private files here for Cloudflare, in the syntax of `.gitignore`.
pub const IGNORE_FILE: &str = ".assetsignore";

#[derive(Default)]
pub struct PrivateFiles {
    /// By the path of a file or a folder.
    reasons: BTreeMap<String, &'static str>,
    warnings: Vec<String>,
}

impl PrivateFiles {
    pub fn note_hidden(&mut self, path: String) {
        // Finder writes its file at any time, which must not change the module.
        if path.ends_with(".DS_Store") {
            return;
        }
        let hidden = "its name begins with a dot; rename it if a page needs it";
        let reason = ForeignFile::at(&path).map_or(hidden, ForeignFile::reason);
        self.reasons.insert(path, reason);
    }

    pub fn remove_from(
        &mut self,
        project: &Path,
        root: &Path,
        prefix: &PathPrefix,
        listing: &mut FolderListing,
    ) -> anyhow::Result<()> {
        let patterns = self.read_patterns(root)?;
        for (path, (place, _)) in listing.iter() {
            if let Some(folder) = server_folder(root, path, place) {
                self.reasons.insert(folder.to_owned(), ForeignFile::ServerCode.reason());
            }
        }
        let workers = wrangler::entries(project, root, listing.keys());
        let server = ServerFiles::find(listing, prefix, &workers, |path| {
            self.judge(path, &patterns).is_some()
        });
        self.warnings.extend(server.warnings);
        for path in server.private {
            let reason = if leftovers::is_certain(&path) {
                "it seems to be left over from an editor or a merge; if visitors need it, name it in a page of the folder"
            } else {
                "it seems to belong to another host's server; if visitors need it, name it in a page of the folder"
            };
            self.reasons.insert(path, reason);
        }
        let mut places = HashMap::new();
        for (path, (place, _)) in listing.iter() {
            if let Some((private, reason)) = self.judge(path, &patterns) {
                self.reasons.insert(private.to_owned(), reason);
                places.insert(place.clone(), reason);
            }
        }
        // A link gives a private file a second path.
        listing.retain(|path, (place, _)| {
            let Some(&reason) = places.get(&*place) else { return true };
            if self.judge(path, &patterns).is_none() {
                self.reasons.insert(path.clone(), reason);
            }
            false
        });
        Ok(())
    }

    pub fn into_warnings(mut self) -> Vec<String> {
        for (path, reason) in self.reasons {
            self.warnings
                .push(format!("the static folder's {path:?} is left out, because {reason}"));
        }
        self.warnings
    }

    /// The file or its outermost folder that is private, with the reason.
    fn judge<'a>(&self, path: &'a str, patterns: &[String]) -> Option<(&'a str, &'static str)> {
        let folders = path.match_indices('/').map(|(at, _)| &path[..at]);
        for part in folders.chain([path]) {
            if let Some(&reason) = self.reasons.get(part) {
                return Some((part, reason));
            }
            if let Some(foreign) = ForeignFile::at(part).and(ForeignFile::at(path)) {
                return Some((part, foreign.reason()));
            }
            if patterns.iter().any(|pattern| is_listed(pattern, part)) {
                return Some((part, ".assetsignore lists it"));
            }
        }
        None
    }

    fn read_patterns(&mut self, root: &Path) -> anyhow::Result<Vec<String>> {
        let mut patterns = Vec::new();
        let file = root.join(IGNORE_FILE);
        if !file.is_file() {
            return Ok(patterns);
        }
        self.reasons.remove(IGNORE_FILE);
        let text = stead_common::text_file::read(&file, STATIC_BYTES_MAX)
            .with_context(|| format!("{IGNORE_FILE} cannot be read"))?;
        for line in
            text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'))
        {
            let anywhere = line.strip_prefix("**/").filter(|name| !name.contains('/'));
            let pattern = anywhere.unwrap_or(line);
            // A folder is left out with all that is below it.
            let pattern =
                if pattern.ends_with("/**") { &pattern[..pattern.len() - 1] } else { pattern };
            if pattern.contains(['!', '?', '[', '\\']) || pattern.matches('*').count() > 1 {
                self.warnings.push(format!("the line {line:?} of {IGNORE_FILE} is ignored; write paths with at most one `*`"));
            } else {
                patterns.push(pattern.trim_end_matches('/').to_owned());
            }
        }
        Ok(patterns)
    }
}

/// A pattern without a slash stands for a name in any folder.
fn is_listed(pattern: &str, path: &str) -> bool {
    let subject =
        if pattern.contains('/') { path } else { path.rsplit('/').next().unwrap_or(path) };
    let pattern = pattern.trim_start_matches('/');
    match pattern.split_once('*') {
        None => subject == pattern,
        Some((start, end)) => {
            let middle = subject.strip_prefix(start).and_then(|rest| rest.strip_suffix(end));
            middle.is_some_and(|middle| !middle.contains('/'))
        }
    }
}

/// The folder that a script shows to be a server's.
fn server_folder<'a>(root: &Path, path: &'a str, place: &Path) -> Option<&'a str> {
    let (folder, name) = path.rsplit_once('/')?;
    let (stem, "js" | "mjs" | "cjs" | "ts" | "mts") = name.rsplit_once('.')? else { return None };
    let lies_in = |folder: &&str| Path::new(path).starts_with(folder);
    if let Some(folder) = ["netlify/functions", "netlify/edge-functions"].into_iter().find(lies_in)
    {
        return Some(folder);
    }
    // The functions of Cloudflare Pages export such a name.
    let has_handler = |code: Vec<u8>| String::from_utf8_lossy(&code).contains("onRequest");
    if path.starts_with("functions/") && fs::read(place).is_ok_and(has_handler) {
        return Some("functions");
    }
    let is_configured =
        ["wrangler.json", ".vc-config.json"].iter().any(|name| place.with_file_name(name).exists());
    let is_half_of_build = folder == "server"
        && (matches!(stem, "index" | "entry" | "entry-server" | "server")
            || root.join("BUILD_ID").exists());
    (is_configured || is_half_of_build).then_some(folder)
}
