//! Where a store is, and why it cannot be opened.

use std::path::{Path, PathBuf};

use crate::args::StoreArgs;
use crate::failed::{Exit, Failed};
use crate::limits;
use stead_common::config::Secret;
use stead_common::text_file;
use stead_journal::OpenError;
use stead_journal::postgres::ClusterHome;
use stead_journal::sqlite::{self, pause_file};

pub enum StoreLocation {
    Directory(PathBuf),
    Database(Secret),
}

impl StoreLocation {
    pub fn parse(flag: &str, text: &str) -> Result<Self, Failed> {
        if let Some(dir) = text.strip_prefix("sqlite:").filter(|dir| !dir.is_empty()) {
            return Ok(Self::Directory(dir.into()));
        }
        if text.starts_with("postgres://") || text.starts_with("postgresql://") {
            return Ok(Self::Database(Secret::new(text)));
        }
        // Not shown: it may contain a password.
        Err(Failed::usage(format!("{flag} must be sqlite:DIR or postgres://user@host/database")))
    }

    /// The store that the arguments name. A data directory must have a database.
    pub fn of(args: StoreArgs) -> Result<Self, Failed> {
        let store = Self::named_by(args)?;
        if let Self::Directory(dir) = &store {
            let advice = "name the data directory of a single node with --data, or a cluster's database with --store";
            check_database(dir, advice)?;
        }
        Ok(store)
    }

    /// Flags take precedence over variables, and a cluster over a data directory, as in `stead serve`.
    fn named_by(args: StoreArgs) -> Result<Self, Failed> {
        let variable = |name| std::env::var_os(name).filter(|value| !value.is_empty());
        match (args.store, args.data, variable("STEAD_STORE")) {
            (Some(store), ..) => Self::parse("--store", &store),
            (None, Some(data), _) => Ok(Self::Directory(data)),
            (None, None, Some(store)) => Self::parse("STEAD_STORE", &store.to_string_lossy()),
            (None, None, None) => Ok(Self::Directory(match variable("STEAD_DATA") {
                Some(data) => data.into(),
                None => default_directory()?,
            })),
        }
    }

    /// Why the store is paused. A database must have the newest schema.
    pub async fn pause_reason(&self) -> Result<Option<String>, Failed> {
        match self {
            Self::Directory(dir) => {
                pause_file::read(dir).map_err(|error| pause_failed(dir, &error))
            }
            Self::Database(url) => {
                let mut home = ClusterHome::connect(url).await.map_err(not_opened)?;
                Ok(home.read().await.map_err(not_opened)?.paused)
            }
        }
    }

    /// Pauses the nodes that start on the store from now on.
    pub async fn pause(&self, reason: &str) -> Result<(), Failed> {
        match self {
            Self::Directory(dir) => {
                pause_file::write(dir, reason).map_err(|error| pause_failed(dir, &error))
            }
            Self::Database(url) => {
                let mut home = ClusterHome::connect(url).await.map_err(not_opened)?;
                home.pause(reason).await.map_err(not_opened)
            }
        }
    }
}

/// For a command that was given no store. Fails if a node that started here would take another one.
pub fn default_directory() -> Result<PathBuf, Failed> {
    let default = PathBuf::from("stead-data");
    let named = std::env::var_os("STEAD_CONFIG").filter(|path| !path.is_empty());
    let file = PathBuf::from(named.unwrap_or("stead.toml".into()));
    let text = text_file::read(&file, limits::TEXT_FILE_BYTES_MAX).unwrap_or_default();
    let settings: toml::Table = text.parse().unwrap_or_default();
    let setting = |key| settings.get(key).and_then(toml::Value::as_str);
    let is_default = |dir| std::path::absolute(dir).ok() == std::path::absolute(&default).ok();
    let key = match (setting("store"), setting("data")) {
        (Some(store), _) if store.starts_with("postgres") => "store",
        (_, Some(data)) if !is_default(data) => "data",
        _ => return Ok(default),
    };
    Err(Failed::usage(format!(
        "{} sets `{key}`, but `stead store` does not read that file; name the store with a flag or a variable",
        file.display()
    )))
}

pub fn require_database(dir: &Path) -> Result<(), Failed> {
    check_database(
        dir,
        "name the data directory of a single node (a cluster has its data in PostgreSQL)",
    )
}

fn check_database(dir: &Path, advice: &str) -> Result<(), Failed> {
    let file = dir.join(sqlite::FILE);
    match file.try_exists() {
        Ok(true) => Ok(()),
        Ok(false) => Err(Failed::local(format!("there is no {}; {advice}", file.display()))),
        Err(error) => Err(Failed::local(format!("{} cannot be read: {error}", file.display()))),
    }
}

pub fn pause_failed(dir: &Path, error: &std::io::Error) -> Failed {
    Failed::local(format!("{}: {error}", dir.join(pause_file::FILE).display()))
}

pub fn not_opened(error: OpenError) -> Failed {
    let exit = match error {
        OpenError::InUse { .. }
        | OpenError::StoreInUse { .. }
        | OpenError::NodesAlive { .. }
        | OpenError::NoCluster { .. }
        | OpenError::NewerSchema { .. }
        | OpenError::NewerStore { .. }
        | OpenError::OlderNodes { .. }
        | OpenError::ClusterKey { .. } => Exit::Refused,
        OpenError::StoreUrl { .. } => Exit::Usage,
        OpenError::Database { .. } => Exit::Unreachable,
        OpenError::NotWritable { .. } | OpenError::Corrupt { .. } | OpenError::Other { .. } => {
            Exit::Failed
        }
    };
    Failed::new(exit, error.to_string())
}
