//! Finds crates that have their own code for vectors of floats.
//!
//! The compiler keeps the order of a sum when it uses vectors, but such code need not: with `simd128`, glam adds the terms
//! of a dot product in another order. A stored journal would then fold to another state.

use std::ffi::OsStr;
use std::fs;
use std::path::Path;

use serde_json::Value;

/// Functions of `core::arch::wasm32`.
const SUMS: [&str; 2] = ["f32x4_add", "f64x2_add"];
/// Parsers of WebAssembly name those instructions too, but not these words.
const GATES: [&str; 2] = ["wasm32", "simd128"];

/// The name of the first such crate among cargo's artifacts. Build scripts and macros do not count.
pub fn find_crate(artifacts: &[Value], target: &str) -> Option<String> {
    for artifact in artifacts {
        let compiled = Path::new(artifact["filenames"][0].as_str().unwrap_or_default());
        let root = Path::new(artifact["target"]["src_path"].as_str().unwrap_or_default());
        let is_in_module = compiled.iter().any(|folder| folder == OsStr::new(target));
        if is_in_module && root.parent().is_some_and(adds_vectors) {
            return artifact["target"]["name"].as_str().map(str::to_owned);
        }
    }
    None
}

/// Follows no links to folders.
fn adds_vectors(folder: &Path) -> bool {
    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        let path = entry.path();
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            if !path.ends_with("target") && adds_vectors(&path) {
                return true;
            }
        } else if path.extension() == Some(OsStr::new("rs")) {
            let source = fs::read_to_string(&path).unwrap_or_default();
            let has = |word: &str| source.contains(word);
            if SUMS.into_iter().any(has) && GATES.into_iter().any(has) {
                return true;
            }
        }
    }
    false
}
