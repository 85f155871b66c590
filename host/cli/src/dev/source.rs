//! Notices when a file of a project changes.
//!
//! It looks at the files again and again, which works on every disk and costs little: installed packages, generated code
//! and caches are left out.

use std::collections::{BTreeMap, HashSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use stead_common::limits;

/// What tools write, beside folders and files whose names begin with a dot.
const NEVER_SOURCE: [&str; 7] =
    ["node_modules", "target", "__pycache__", "dist", "venv", "Cargo.lock", "package-lock.json"];

pub struct SourceFiles {
    dir: PathBuf,
    seen: Versions,
}

/// When each file was written, and its size.
type Versions = BTreeMap<PathBuf, (Option<SystemTime>, u64)>;

impl SourceFiles {
    pub fn of(dir: &Path) -> Self {
        Self { dir: dir.to_owned(), seen: look(dir) }
    }

    /// Returns a file that was written, created or deleted since the last call, once nothing else changes.
    pub async fn changed(&mut self) -> PathBuf {
        let mut found = None;
        loop {
            let now = look(&self.dir);
            match difference(&self.seen, &now) {
                Some(path) => found = Some(path),
                None => {
                    if let Some(path) = found {
                        return path;
                    }
                }
            }
            self.seen = now;
            let pause = match found {
                Some(_) => limits::SOURCE_SETTLES_FOR,
                None => limits::SOURCE_LOOKED_AT_EVERY,
            };
            tokio::time::sleep(pause).await;
        }
    }
}

fn look(dir: &Path) -> Versions {
    let mut versions = Versions::new();
    let mut folders = vec![dir.to_owned()];
    let mut visited = HashSet::new();
    while let Some(folder) = folders.pop() {
        // Links may lead in a circle.
        if !fs::canonicalize(&folder).is_ok_and(|real| visited.insert(real)) {
            continue;
        }
        // Folders and files may be deleted meanwhile.
        for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
            let (name, path) = (entry.file_name(), entry.path());
            let Ok(metadata) = fs::metadata(&path) else { continue };
            if name.to_string_lossy().starts_with('.')
                || NEVER_SOURCE.iter().any(|never| name == *never)
            {
                continue;
            }
            if metadata.is_file() {
                let path = path.strip_prefix(dir).unwrap_or(&path).to_owned();
                versions.insert(path, (metadata.modified().ok(), metadata.len()));
            } else if !is_generated(&path) {
                folders.push(path);
            }
        }
    }
    versions
}

/// Tools mark what they write with a .gitignore for the whole folder.
fn is_generated(folder: &Path) -> bool {
    fs::read_to_string(folder.join(".gitignore")).is_ok_and(|text| text.trim() == "*")
}

fn difference(before: &Versions, now: &Versions) -> Option<PathBuf> {
    let changed = now.iter().find(|(path, version)| before.get(*path) != Some(version));
    let deleted = || before.keys().find(|path| !now.contains_key(*path));
    changed.map(|(path, _)| path).or_else(deleted).cloned()
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn a_link_to_a_parent_folder_is_not_followed_in_circles() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("index.ts"), "1").unwrap();
        std::os::unix::fs::symlink(dir.path(), dir.path().join("again")).unwrap();
        assert_eq!(look(dir.path()).len(), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn only_changes_of_the_source_are_noticed() {
        let dir = tempfile::tempdir().unwrap();
        let write = |path: &str, text: &str| {
            let path = dir.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        };
        write("generated/.gitignore", "*\n");
        write("src/index.ts", "1");
        let mut source = SourceFiles::of(dir.path());
        write("generated/cart.ts", "1");
        write("node_modules/x/index.js", "1");
        write(".stead/cart.wasm", "1");
        let quiet = tokio::time::timeout(limits::SOURCE_LOOKED_AT_EVERY * 5, source.changed());
        assert!(quiet.await.is_err());
        write("src/index.ts", "22");
        assert_eq!(source.changed().await, Path::new("src/index.ts"));
        fs::remove_file(dir.path().join("src/index.ts")).unwrap();
        assert_eq!(source.changed().await, Path::new("src/index.ts"));
    }
}
