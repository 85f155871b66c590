//! The module of the Go SDK. A project's go.mod names its copy with `replace`.

use crate::sdk::Sdks;

pub const SDK: &str = "stead-go";

pub fn files(sdks: &Sdks) -> Vec<(String, Vec<u8>)> {
    let mut files = Vec::new();
    for (path, bytes) in sdks.below("guest-sdk/go") {
        let is_of_tests = path.ends_with("_test.go") || path.contains("testdata/");
        if !is_of_tests {
            files.push((format!("{SDK}/{path}"), bytes.to_vec()));
        }
    }
    files
}

/// The paths that a go.mod puts in the place of modules.
pub fn replacements(manifest: &str) -> impl Iterator<Item = &str> {
    manifest.lines().filter_map(|line| {
        let (_, path) = line.split("//").next()?.split_once("=>")?;
        Some(path.trim().trim_matches('"'))
    })
}
