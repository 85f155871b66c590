//! A file that gets its name only when it is complete.

use std::fs::Permissions;
use std::io::{self, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use tempfile::NamedTempFile;

use crate::failed::Failed;

/// Leaves nothing behind if it is dropped.
pub struct ExportFile {
    path: PathBuf,
    unfinished: NamedTempFile,
}

impl ExportFile {
    pub fn begin(path: &Path) -> Result<Self, Failed> {
        let existing = std::fs::metadata(path).ok();
        if path == Path::new("-") || existing.as_ref().is_some_and(|it| !it.is_file()) {
            return Err(Failed::usage(format!(
                "{} is no ordinary file; name one with --out, or leave --out out to get the rows on stdout",
                path.display()
            )));
        }
        // A link stays a link.
        let path = path.canonicalize().unwrap_or_else(|_| path.into());
        let folder = path.parent().filter(|it| *it != Path::new("")).unwrap_or(Path::new("."));
        if !folder.is_dir() {
            return Err(Failed::local(format!(
                "{} cannot be written, because there is no folder {}",
                path.display(),
                folder.display()
            )));
        }
        // Rows may be confidential, so a file that is replaced gets no more readers.
        let mode = existing.map_or(Permissions::from_mode(0o666), |it| it.permissions());
        let unfinished =
            tempfile::Builder::new().prefix(".stead-").permissions(mode).tempfile_in(folder);
        Ok(Self { unfinished: unfinished.map_err(|error| not_written(&path, &error))?, path })
    }

    pub fn write(&mut self, text: &str) -> Result<(), Failed> {
        let written = self.unfinished.as_file_mut().write_all(text.as_bytes());
        written.map_err(|error| not_written(&self.path, &error))
    }

    pub fn finish(self) -> Result<(), Failed> {
        let Self { path, unfinished } = self;
        let synced = unfinished.as_file().sync_all();
        let named = synced.and_then(|()| Ok(unfinished.persist(&path)?));
        named.map(drop).map_err(|error| not_written(&path, &error))
    }
}

fn not_written(path: &Path, error: &io::Error) -> Failed {
    Failed::local(format!("{} cannot be written: {error}", path.display()))
}
