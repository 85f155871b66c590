//! The static files of a module. They are a custom section of it, so they are stored, copied and rolled back with its code.
//!
//! No request for one of them reaches a file system.

mod media_types;
mod other_hosts;
mod section;
mod warnings;

use std::borrow::Cow;
use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;
use stead_proto::admin::v1 as api;
use unicode_normalization::UnicodeNormalization as _;
use xxhash_rust::xxh3::xxh3_64;

use crate::PathPrefix;
use crate::error::DeployError;
use crate::limits::{MIB, STATIC_BYTES_MAX, STATIC_FILES_MAX, STATIC_PATH_BYTES_MAX};
use section::FolderHead;
use stead_common::{Digest, text};
use stead_wasm::{Component, Engine};

pub use media_types::{is_asset, is_compressed};
pub use other_hosts::ForeignFile;
pub use section::{PackedFile, has_section, section, section_with_warnings, without_section};
pub use warnings::build_warnings;

pub struct StaticFolder {
    pub prefix: PathPrefix,
    /// The path of the page that a browser gets where there is no file.
    pub fallback: Option<String>,
    /// The size of all files, without compression.
    bytes: usize,
    files: HashMap<String, StaticFile>,
    build_warnings: Vec<String>,
}

pub struct StaticFile {
    pub content_type: Bytes,
    pub plain: FileContent,
    pub gzip: Option<FileContent>,
    /// Other content will have another name.
    pub is_immutable: bool,
}

/// A file in one encoding.
pub struct FileContent {
    pub bytes: Bytes,
    /// It depends only on the bytes, so it is the same on all nodes and in all revisions.
    pub etag: Bytes,
}

impl FileContent {
    fn of(bytes: Bytes) -> Self {
        Self { etag: format!("\"{:016x}\"", xxh3_64(&bytes)).into(), bytes }
    }
}

impl StaticFolder {
    /// `path` is relative to the folder, as in `assets/app.js`.
    pub fn file(&self, path: &str) -> Option<&StaticFile> {
        if path.len() > STATIC_PATH_BYTES_MAX {
            return None;
        }
        self.files.get(&*composed(path))
    }

    pub fn describe(&self, module: Digest, module_name: &str) -> api::StaticFolder {
        api::StaticFolder {
            prefix: self.prefix.to_string(),
            module_digest: module.to_string(),
            module_name: module_name.into(),
            files: self.files.len() as u32,
            bytes: self.bytes as u64,
            fallback: self.fallback.clone().unwrap_or_default(),
        }
    }

    /// Any program may have written the section. Files are copied, so that the module need not stay in memory.
    fn read(mut content: &[u8]) -> Result<Self, String> {
        let FolderHead { prefix, fallback, warnings } = section::next(&mut content)?;
        let prefix = PathPrefix::parse(&prefix)?;
        let mut folder = Self {
            prefix,
            fallback,
            bytes: 0,
            files: HashMap::new(),
            build_warnings: warnings::bounded(warnings.lines()),
        };
        while !content.is_empty() {
            folder.add(section::next(&mut content)?)?;
        }
        match &folder.fallback {
            Some(page) if folder.file(page).is_none() => {
                Err(format!("the fallback page {} is missing", quoted(page)))
            }
            _ => Ok(folder),
        }
    }

    fn add(&mut self, packed: PackedFile) -> Result<(), String> {
        let PackedFile { path, content, gzip, is_immutable } = packed;
        check_path(&path)?;
        self.bytes += content.len();
        check_size(self.files.len() + 1, self.bytes as u64)?;
        let file = StaticFile {
            content_type: media_types::content_type(&path, &content).into(),
            gzip: gzip.filter(|gzip| gzip.len() < content.len()).map(FileContent::of),
            plain: FileContent::of(content),
            is_immutable,
        };
        match self.files.insert(composed(&path).into_owned(), file) {
            None => Ok(()),
            Some(_) => Err(format!("two files are named {}; rename one", quoted(&path))),
        }
    }
}

/// Compiles a module without its files. So the cache has the code of a module in which only files have changed.
pub async fn load(
    engine: &Engine,
    digest: Digest,
    module: Bytes,
) -> Result<(Component, Option<Arc<StaticFolder>>), DeployError> {
    let split = tokio::task::spawn_blocking(move || {
        let Some(content) = section::content(&module) else { return Ok((digest, module, None)) };
        let (folder, code) = (StaticFolder::read(content)?, without_section(&module));
        match has_section(&code) {
            true => Err("it has more than one folder".to_owned()),
            false => Ok((Digest::of(&code), code, Some(Arc::new(folder)))),
        }
    });
    let (digest, code, folder) =
        split.await.map_err(|_| DeployError::stopped())?.map_err(|fault| {
            DeployError::invalid(format!("the module's static files cannot be served: {fault}"))
        })?;
    Ok((engine.load(digest, code).await?, folder))
}

/// Whether a name in a path begins with a dot. Standards put public files into `.well-known`.
pub fn is_hidden(path: &str) -> bool {
    path.split('/').any(|name| name.starts_with('.') && name != ".well-known")
}

/// The error is a sentence that names the path.
pub fn check_path(path: &str) -> Result<(), String> {
    let fault = if path.len() > STATIC_PATH_BYTES_MAX {
        &format!("has more than {STATIC_PATH_BYTES_MAX} bytes; shorten it")
    } else if path.contains(|c: char| c == '\\' || c.is_control()) {
        "has a backslash or a control character; rename it"
    } else if is_hidden(path) || path.split('/').any(str::is_empty) {
        "is hidden, or outside the folder"
    } else {
        return Ok(());
    };
    Err(format!("the path {} {fault}", quoted(path)))
}

pub fn check_size(files: usize, bytes: u64) -> Result<(), String> {
    let limit = if files > STATIC_FILES_MAX {
        format!("{STATIC_FILES_MAX} files")
    } else if bytes > STATIC_BYTES_MAX as u64 {
        format!("{} MiB", STATIC_BYTES_MAX / MIB)
    } else {
        return Ok(());
    };
    Err(format!("the folder has more than {limit}; serve large media from an object store"))
}

/// macOS may store `é` as two characters, while a link has one.
pub fn composed(path: &str) -> Cow<'_, str> {
    if path.is_ascii() { path.into() } else { path.nfc().collect::<String>().into() }
}

fn quoted(path: &str) -> String {
    format!("{:?}", text::clip(path, STATIC_PATH_BYTES_MAX))
}
