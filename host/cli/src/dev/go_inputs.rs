//! Finds the inputs of a Go build that the source names without quotes: embedded files, and replaced modules.

use std::fs;
use std::path::{Path, PathBuf};

use crate::sdk::go_module;

const WILDCARDS: [char; 4] = ['*', '?', '[', ']'];

/// For a pattern it may return more files than Go embeds.
pub fn named_in(file: &Path, text: &str) -> Vec<PathBuf> {
    let folder = file.parent().unwrap_or(file);
    if file.ends_with("go.mod") {
        return go_module::replacements(text).map(|path| folder.join(path)).collect();
    }
    let mut files = Vec::new();
    let directives = text.lines().filter_map(|line| line.trim_start().strip_prefix("//go:embed "));
    for pattern in directives.flat_map(str::split_whitespace) {
        let pattern = pattern.trim_matches(['"', '`']).trim_start_matches("all:");
        let root: PathBuf =
            pattern.split('/').take_while(|part| !part.contains(WILDCARDS)).collect();
        let ending = pattern.rsplit_once(WILDCARDS).map_or("", |(_, ending)| ending);
        add_files(folder.join(root), ending, &mut files);
    }
    files
}

/// Follows no links, as Go does not.
fn add_files(path: PathBuf, ending: &str, files: &mut Vec<PathBuf>) {
    if fs::symlink_metadata(&path).is_ok_and(|metadata| metadata.is_dir()) {
        for entry in fs::read_dir(&path).into_iter().flatten().flatten() {
            if !entry.file_name().as_encoded_bytes().starts_with(b".") {
                add_files(entry.path(), ending, files);
            }
        }
    } else if path.to_string_lossy().ends_with(ending) {
        files.push(path);
    }
}
