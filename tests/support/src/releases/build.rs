//! A version of Stead that was built: a release, or the present one.

use std::path::{Path, PathBuf};

use tokio::process::Command;

use crate::cli::{Ended, run};
use crate::files;
use crate::model::EVERY_KIND;

pub struct Build {
    /// The root of its repository.
    pub source: PathBuf,
    pub binary: PathBuf,
    /// Modules that were built with its SDKs.
    pub guests: Vec<PathBuf>,
}

impl Build {
    /// What the tests run, with the guests that every release has.
    pub fn present() -> Self {
        let guests = [EVERY_KIND, "checkout"].map(files::guest).into();
        Self { source: files::source(""), binary: files::binary(), guests }
    }

    pub(super) fn guest(&self, name: &str) -> Option<&Path> {
        let is_it = |guest: &&Path| guest.file_stem().is_some_and(|stem| stem == name);
        self.guests.iter().map(PathBuf::as_path).find(is_it)
    }

    /// The text of a file of the repository; empty if there is none.
    pub(super) fn read(&self, path: &str) -> String {
        std::fs::read_to_string(self.source.join(path)).unwrap_or_default()
    }

    /// The paths and texts of the files with this extension below a folder of the repository, without tests.
    pub(super) fn files(&self, folder: &str, extension: &str) -> Vec<(PathBuf, String)> {
        let mut found = Vec::new();
        let mut paths = vec![self.source.join(folder)];
        while let Some(path) = paths.pop() {
            if path.is_symlink() || path.file_stem().is_some_and(|stem| stem == "tests") {
                continue;
            }
            if let Ok(entries) = std::fs::read_dir(&path) {
                paths.extend(entries.map(|entry| entry.expect("a file").path()));
            } else if path.extension().is_some_and(|found| found == extension) {
                let mut text = std::fs::read_to_string(&path).expect("a source file");
                text.truncate(text.find("\n#[cfg(test)]\nmod tests {").unwrap_or(text.len()));
                found.push((path, text));
            }
        }
        found.sort();
        found
    }

    /// The binary, without the settings of whoever runs the tests.
    pub(super) fn command(&self) -> Command {
        let mut command = Command::new(&self.binary);
        command.env_clear();
        command
    }

    /// Runs the binary with these arguments, which spaces separate.
    pub(super) async fn stead(&self, arguments: &str) -> Ended {
        run(self.command().args(arguments.split_whitespace())).await
    }
}
