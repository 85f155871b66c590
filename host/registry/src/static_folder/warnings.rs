//! Names the static files that visitors will not get as their author expects.

use super::section::{self, FolderHead};
use super::{ForeignFile, StaticFolder, quoted};
use crate::limits::{FAULTS_TOLD_MAX, STATIC_PATH_BYTES_MAX};
use stead_common::text;

/// The warnings that the build has stored in a module.
pub fn build_warnings(module: &[u8]) -> Vec<String> {
    let mut content = section::content(module).unwrap_or_default();
    let head: FolderHead = section::next(&mut content).unwrap_or_default();
    bounded(head.warnings.lines())
}

impl StaticFolder {
    /// The warnings of a deploy or a rollback that brings this folder while the others are `live`.
    pub(crate) fn warnings(&self, live: &[&Self]) -> Vec<String> {
        let replaced = live.iter().find(|old| old.prefix == self.prefix);
        let mut found = Vec::new();
        for (path, file) in &self.files {
            // An older build has left out none of these.
            if let Some(foreign) = ForeignFile::at(path) {
                found.push(format!(
                    "the static file {} is public until you build the module again, but {}",
                    quoted(path),
                    foreign.reason()
                ));
            }
            let before = replaced.and_then(|old| old.file(path));
            if before.is_some_and(|old| old.is_immutable && old.plain.etag != file.plain.etag) {
                found.push(format!(
                    "the static file {} has changed, but was served as immutable, so browsers keep the old one for a year; give it a new name",
                    quoted(path)
                ));
            }
        }
        found.sort();
        let mut warnings = self.build_warnings.clone();
        warnings.extend(bounded(found.iter().map(String::as_str)));
        warnings
    }
}

/// Any program may have written the lines.
pub(super) fn bounded<'a>(mut lines: impl Iterator<Item = &'a str>) -> Vec<String> {
    let told = lines.by_ref().take(FAULTS_TOLD_MAX);
    let mut warnings: Vec<_> =
        told.map(|line| text::printable(line, 2 * STATIC_PATH_BYTES_MAX)).collect();
    let further = lines.count();
    if further > 0 {
        warnings.push(format!("further static files with such a warning: {further}"));
    }
    warnings
}
