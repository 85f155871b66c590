//! Packs the static folder of a project into a section of its module.

mod leftovers;
mod links;
mod listeners;
mod private;
mod script_tokens;
mod server_files;
mod server_signs;
mod wrangler;

use std::collections::BTreeMap;
use std::fs::{self, Metadata};
use std::io::Write as _;
use std::path::{Path, PathBuf};

use anyhow::{Context, Error, bail, ensure};
use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;

use crate::limits::STATIC_GZIP_SAVES_BYTES_MIN;
use crate::project::Project;
use crate::project_file::{PROJECT_FILE, ProjectFile, StaticSection};
use crate::units;
use private::PrivateFiles;
use stead_common::names;
use stead_registry::static_folder::{self, PackedFile};

/// The files to serve by their paths in the folder, each with its place on the disk.
pub type FolderListing = BTreeMap<String, (PathBuf, Metadata)>;

/// What to append to the module that will be written to `out`. Empty if the project has no static folder.
pub async fn section(project: &Project, out: &Path) -> anyhow::Result<Vec<u8>> {
    let file = ProjectFile::read(&project.dir).map_err(Error::msg)?;
    let Some(declared) = file.and_then(|file| file.static_files) else { return Ok(Vec::new()) };
    let (project, out) = (project.dir.clone(), std::path::absolute(out)?);
    let context = format!("static.folder {:?} of {PROJECT_FILE}", declared.folder);
    tokio::task::spawn_blocking(move || pack(&project, &declared, &out)).await?.context(context)
}

fn pack(project: &Path, declared: &StaticSection, out: &Path) -> anyhow::Result<Vec<u8>> {
    let root = root(project, &declared.folder)?;
    ensure!(
        !out.ancestors().any(|dir| fs::canonicalize(dir).is_ok_and(|dir| dir == root)),
        "the module is written there, and the next build would publish it; choose another folder, or another --out"
    );
    let mut private = PrivateFiles::default();
    let mut listing = walk(&root, &mut private)?;
    private.remove_from(project, &root, &declared.prefix, &mut listing)?;
    let warnings = private.into_warnings();
    if listing.is_empty() {
        let reasons: String = warnings.iter().flat_map(|line| ["\n  ", line.as_str()]).collect();
        bail!("it has no files to serve; build the front end first{reasons}");
    }
    let paths = || listing.keys().map(String::as_str);
    if let Some(page) = declared.fallback.as_ref().filter(|page| !listing.contains_key(*page)) {
        bail!(names::unknown(
            &format!("it has no file {page:?} for static.fallback"),
            page,
            paths()
        ));
    }
    let is_in =
        |path: &str, folder: &str| !folder.is_empty() && Path::new(path).starts_with(folder);
    for folder in &declared.immutable {
        ensure!(
            paths().any(|path| is_in(path, folder)),
            "it has no subfolder {folder:?} with files; correct static.immutable"
        );
    }
    let mut files = Vec::new();
    for (path, (place, _)) in listing {
        let content = fs::read(&place).with_context(|| format!("{path:?} cannot be read"))?;
        files.push(PackedFile {
            gzip: if static_folder::is_compressed(&path) { None } else { gzip(&content) },
            is_immutable: declared.immutable.iter().any(|folder| is_in(&path, folder)),
            content: content.into(),
            path,
        });
    }
    Ok(static_folder::section_with_warnings(
        declared.prefix.as_str(),
        declared.fallback.as_deref(),
        files,
        &warnings,
    ))
}

/// The real path of the folder. Refuses one that would publish source code.
pub fn root(project: &Path, folder: &Path) -> anyhow::Result<PathBuf> {
    let root = fs::canonicalize(project.join(folder)).ok().filter(|root| root.is_dir());
    let root = root.context("there is no such folder; create it, or build the front end first")?;
    ensure!(
        !project.starts_with(&root),
        "it would publish the project's source; put the files into a folder of their own, such as public"
    );
    ensure!(
        !(root.join("node_modules").exists() && root.join("package.json").exists()),
        "it has the source of a front end; name the output of its build, such as {:?}",
        folder.join("dist")
    );
    Ok(root)
}

/// The files to watch for changes. It reads none of them.
pub fn list(root: &Path) -> anyhow::Result<FolderListing> {
    walk(root, &mut PrivateFiles::default())
}

/// Further files to watch, because they decide which files are published. Some may not exist.
pub fn rule_files(project: &Path, root: &Path) -> Vec<PathBuf> {
    let mut files = wrangler::configurations(project, root);
    files.push(root.join(private::IGNORE_FILE));
    files
}

/// Leaves out what is hidden, and refuses all else that cannot be served.
fn walk(root: &Path, private: &mut PrivateFiles) -> anyhow::Result<FolderListing> {
    let mut listing = FolderListing::new();
    let mut folders = vec![(String::new(), root.to_owned())];
    // Folders count too, because links can make endlessly many.
    let (mut folder_count, mut bytes) = (0, 0_u64);
    while let Some((above, folder)) = folders.pop() {
        let cannot = || format!("{} cannot be read", folder.display());
        for entry in fs::read_dir(&folder).with_context(cannot)? {
            let entry = entry.with_context(cannot)?;
            let name = entry.file_name();
            let path = format!("{above}{}", static_folder::composed(&name.to_string_lossy()));
            if static_folder::is_hidden(&path) {
                private.note_hidden(path);
                continue;
            }
            ensure!(name.to_str().is_some(), "the name of {path:?} is not UTF-8; rename it");
            static_folder::check_path(&path).map_err(Error::msg)?;
            let place = match entry.file_type().with_context(cannot)?.is_symlink() {
                true => linked(root, &entry.path(), &path)?,
                false => entry.path(),
            };
            let metadata = fs::metadata(&place).with_context(cannot)?;
            if metadata.is_dir() {
                folder_count += 1;
                folders.push((format!("{path}/"), place));
            } else {
                ensure!(metadata.is_file(), "{path:?} is a device, a pipe or a socket; remove it");
                ensure!(!listing.contains_key(&path), "two files are named {path:?}; rename one");
                bytes = bytes.saturating_add(metadata.len());
                listing.insert(path, (place, metadata));
            }
            static_folder::check_size(listing.len().max(folder_count), 0).map_err(Error::msg)?;
        }
    }
    if let Err(fault) = static_folder::check_size(0, bytes)
        && let Some((size, path)) = listing.iter().map(|(path, it)| (it.1.len(), path)).max()
    {
        bail!("{fault}. The largest file is {path:?}, with {}", units::size(size));
    }
    Ok(listing)
}

/// Follows a link, if its target is served anyway.
fn linked(root: &Path, link: &Path, path: &str) -> anyhow::Result<PathBuf> {
    let Ok(target) = fs::canonicalize(link) else { bail!("{path:?} is a broken link; remove it") };
    let inner = target.strip_prefix(root).map(Path::to_string_lossy);
    ensure!(
        inner.is_ok_and(|inner| !static_folder::is_hidden(&inner)),
        "{path:?} links to {target:?}, which is outside the folder or hidden; remove the link, or replace it with a copy"
    );
    ensure!(!link.starts_with(&target), "{path:?} links to a folder that contains it; remove it");
    Ok(target)
}

/// None if it saves too little.
fn gzip(content: &[u8]) -> Option<Bytes> {
    let saved = STATIC_GZIP_SAVES_BYTES_MIN.max(content.len() / 10);
    let bytes_max = content.len().checked_sub(saved)?;
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    encoder.write_all(content).ok()?;
    encoder.finish().ok().filter(|gzip| gzip.len() <= bytes_max).map(Bytes::from)
}
