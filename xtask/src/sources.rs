//! The files of the repository, and builds that are skipped while their files are unchanged.

use std::collections::BTreeSet;
use std::fs;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::Path;
use std::process::Command;
use std::sync::OnceLock;

use crate::tools;

/// All files that no `.gitignore` names, from the root.
pub fn all() -> anyhow::Result<&'static BTreeSet<String>> {
    static FILES: OnceLock<anyhow::Result<BTreeSet<String>>> = OnceLock::new();
    FILES.get_or_init(list).as_ref().map_err(|error| anyhow::anyhow!("{error:#}"))
}

/// An empty repository lists them, so that a copy without `.git` works too.
fn list() -> anyhow::Result<BTreeSet<String>> {
    let _lock = tools::lock("sources")?;
    let empty = tools::target_dir().join("empty.git");
    tools::output(Command::new("git").args(["init", "--quiet", "--bare"]).arg(&empty))?;
    let mut list = Command::new("git");
    list.arg("--git-dir").arg(empty).current_dir(tools::root()).env_remove("GIT_INDEX_FILE");
    list.args(["--work-tree=.", "ls-files", "-z", "--others"]);
    let listed = tools::output(list.arg("--exclude-per-directory=.gitignore"))?;
    Ok(listed.split_terminator('\0').map(str::to_owned).collect())
}

/// Empty for a link to a folder, and for a file that is no text.
pub fn text(file: &str) -> String {
    fs::read_to_string(tools::root().join(file)).unwrap_or_default()
}

/// Calls `build`, unless it has made `out` from the same inputs and settings. One process at a time does so.
pub fn build_if_changed(
    name: &str,
    out: &Path,
    settings: &[(&str, &str)],
    is_input: impl Fn(&str) -> bool,
    build: impl FnOnce() -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    // The demo needs no git.
    let Ok(files) = all() else { return build() };
    let _lock = tools::lock(&format!("build-{name}"))?;
    let mut hasher = DefaultHasher::new();
    settings.hash(&mut hasher);
    for file in files.iter().filter(|file| !file.ends_with(".md") && is_input(file)) {
        (file, fs::read(tools::root().join(file)).ok()).hash(&mut hasher);
    }
    let (hash, stamps) = (hasher.finish().to_string(), tools::target_dir().join("built-from"));
    let stamp = stamps.join(name);
    if out.exists() && fs::read_to_string(&stamp).is_ok_and(|built| built == hash) {
        return Ok(());
    }
    fs::create_dir_all(stamps)?;
    fs::write(&stamp, "")?;
    build()?;
    Ok(fs::write(stamp, hash)?)
}

pub fn is_below(file: &str, prefixes: &[&str]) -> bool {
    prefixes.iter().any(|prefix| file.starts_with(prefix))
}
