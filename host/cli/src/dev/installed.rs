//! Finds the files that change when a package manager installs, updates or removes a package.
//!
//! The packages themselves have too many files to be looked at again and again.

use std::fs;
use std::path::{Path, PathBuf};

use crate::project::{Language, Project};

const OF_NODE: [&str; 9] = [
    "package-lock.json",
    "node_modules/.package-lock.json",
    "pnpm-lock.yaml",
    "node_modules/.modules.yaml",
    "yarn.lock",
    "node_modules/.yarn-state.yml",
    "node_modules/.yarn-integrity",
    "bun.lock",
    "bun.lockb",
];

/// Most of them do not exist. A workspace has them in a folder above the project.
pub fn records(project: &Project) -> Vec<PathBuf> {
    let folders = project.dir.ancestors();
    match project.language {
        Language::TypeScript => {
            folders.flat_map(|dir| OF_NODE.map(|name| dir.join(name))).collect()
        }
        Language::Python => {
            let active = std::env::var_os("VIRTUAL_ENV").map(PathBuf::from);
            let environments = folders.map(|dir| dir.join(".venv")).chain(active);
            environments.flat_map(|environment| of_python(&environment)).collect()
        }
        Language::Go => vec![project.dir.join("go.sum"), project.dir.join("vendor/modules.txt")],
        // Cargo writes its lock file during a build.
        Language::Rust => Vec::new(),
    }
}

fn of_python(environment: &Path) -> Vec<PathBuf> {
    let mut records = Vec::new();
    for version in entries(&environment.join("lib")) {
        for entry in entries(&version.join("site-packages")) {
            if entry.extension().is_some_and(|ending| ending == "dist-info") {
                records.push(entry.join("RECORD"));
            }
        }
    }
    records
}

fn entries(folder: &Path) -> Vec<PathBuf> {
    fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path()).collect()
}
