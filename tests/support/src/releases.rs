//! The recordings of releases in `tests/releases`: how they are made and opened. See docs/internals/releases.md.

mod build;
pub mod questions;
mod recorder;
pub mod script;
pub mod stores;
pub mod subjects;
pub mod surface;

use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::endings::{Site, holds_all_shards};
use crate::files;
use stores::{Store, StoreKind};

pub use build::Build;
pub use recorder::{record, surface_of};

const COMPILED_WITHIN: Duration = Duration::from_secs(600);

/// Starts a host with these variables on a copy of a store in this folder.
pub async fn open(folder: &Path, kind: StoreKind, variables: &[(&str, &str)]) -> Site {
    println!("{}", folder.join(kind.store_file()).display());
    let store = Store::recorded(folder, kind).await;
    let options = variables.iter().fold(store.options(), |all, (name, value)| all.env(name, value));
    // The first host compiles the recorded modules, and those of other tests find them in the cache.
    let folder = File::open(folder).expect("the recording");
    let alone = tokio::task::spawn_blocking(move || folder.lock().map(|()| folder));
    let alone = alone.await.expect("it ends").expect("a lock");
    let host = options.ready_within(COMPILED_WITHIN).start().await;
    drop(alone);
    holds_all_shards(&host).await;
    Site { host, store }
}

/// The folders of all recorded releases.
pub fn recordings() -> Vec<PathBuf> {
    let entries = std::fs::read_dir(files::source("tests/releases")).expect("the recordings");
    let paths = entries.map(|entry| entry.expect("a recording").path());
    let mut recordings: Vec<_> = paths.filter(|path| path.is_dir()).collect();
    assert!(!recordings.is_empty(), "no release is recorded");
    recordings.sort();
    recordings
}
