//! `stead erasures ..`, and the erasures that a restore repeats.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde_json::json;
use stead_proto::admin::v1 as api;

use crate::admin::{AdminApi, AdminConnection};
use crate::args::{AdminPort, ErasuresApplyArgs, ErasuresCommand, ErasuresExportArgs};
use crate::failed::Failed;
use crate::limits::{LIST_PAGE_MAX, SHARDS_DEFAULT};
use crate::output::Printer;
use crate::store::claimed::ClaimedCluster;
use crate::store::location::{StoreLocation, not_opened, require_database};
use crate::units::counted;
use stead_common::account::{DropReason, OwedWork, dropped_count};
use stead_common::telemetry::Metrics;
use stead_journal::postgres::{Claim, ClusterHome};
use stead_journal::sqlite::{SqliteStore, StoreToRead};
use stead_journal::{Erasure, Journal, OwnedShards};
use stead_runtime::reader::GroupStores;
use stead_runtime::retention::{log, reapply};
use stead_tables::QueryDatabase;

const NOT_EXPORTED: &str =
    "nothing was exported; if no node runs, name the store with --store or --data";

/// The result of repeating a log's erasures in a store.
#[derive(Default)]
pub struct RepeatedErasures {
    /// The entries that the store lacked.
    pub new: usize,
    /// The entities that were erased.
    pub erased: usize,
    /// The pieces of work that went with them, by kind. No node counts those.
    pub dropped: BTreeMap<&'static str, u64>,
}

pub async fn run(command: ErasuresCommand, out: &Printer) -> Result<(), Failed> {
    match command {
        ErasuresCommand::Export(args) => export(args, out).await,
        ErasuresCommand::Apply(args) => apply(args, out).await,
    }
}

async fn export(args: ErasuresExportArgs, out: &Printer) -> Result<(), Failed> {
    // The host's log may be a restored one, which lacks entries.
    let there = args.file.as_deref().filter(|file| file.exists());
    let known: BTreeSet<Erasure> =
        there.map_or(Ok(Vec::new()), log::read_file).map_err(Failed::local)?.into_iter().collect();
    // STEAD_STORE and STEAD_DATA do not count, because scripts that ask a host may have them set.
    let mut new = match (args.store, args.data) {
        (Some(store), _) => log_of_store(StoreLocation::parse("--store", &store)?).await?,
        (None, Some(data)) => log_of_store(StoreLocation::Directory(data)).await?,
        (None, None) => log_of_host(&args.port).await.inspect_err(|_| out.warn(NOT_EXPORTED))?,
    };
    new.retain(|entry| !known.contains(entry));
    let Some(file) = args.file else {
        new.iter().for_each(|entry| out.print(log::line(entry).trim_end()));
        return Ok(());
    };
    add_to(&file, &new)?;
    let (file, all) = (file.display().to_string(), known.len() + new.len());
    out.json(&json!({ "file": file, "erasures": all, "added": new.len() }));
    out.say(&format!("{file} has {}, {} of them new", counted(all as u64, "erasure"), new.len()));
    Ok(())
}

async fn log_of_host(port: &AdminPort) -> Result<Vec<Erasure>, Failed> {
    let mut admin = AdminConnection::connect(port).await?;
    let mut entries = Vec::new();
    let mut page_token = String::new();
    loop {
        let request = api::ListErasuresRequest { page_size: LIST_PAGE_MAX as i32, page_token };
        let page = admin.call(AdminApi::list_erasures, request).await?;
        for listed in page.erasures {
            let at_ms = listed
                .time
                .map_or(0, |time| time.seconds as u64 * 1_000 + time.nanos as u64 / 1_000_000);
            let entry = log::entry(at_ms, &listed.salt, &listed.hash, &listed.life);
            entries
                .push(entry.ok_or_else(|| Failed::local("the host has sent a malformed entry"))?);
        }
        page_token = page.next_page_token;
        if page_token.is_empty() {
            return Ok(entries);
        }
    }
}

/// Only reads, because a store that is about to be restored may be damaged or have halted shards.
async fn log_of_store(store: StoreLocation) -> Result<Vec<Erasure>, Failed> {
    match store {
        StoreLocation::Directory(dir) => {
            require_database(&dir)?;
            let opened = StoreToRead::open(&dir).await.map_err(not_opened)?;
            let journal =
                Journal::start(opened.store.clone(), OwnedShards::alone(), Metrics::default());
            let entries = log::all(&journal, None).await;
            journal.close().await;
            entries.map_err(|error| Failed::local(error.to_string()))
        }
        StoreLocation::Database(url) => {
            let mut home = ClusterHome::connect(&url).await.map_err(not_opened)?;
            home.erasure_log(LIST_PAGE_MAX).await.map_err(not_opened)
        }
    }
}

fn add_to(file: &Path, entries: &[Erasure]) -> Result<(), Failed> {
    log::append_to_file(file, entries)
        .map_err(|error| Failed::local(format!("{} cannot be written: {error}", file.display())))
}

async fn apply(args: ErasuresApplyArgs, out: &Printer) -> Result<(), Failed> {
    let entries = log::read_file(&args.file).map_err(|error| {
        Failed::local(format!(
            "{error}; no erasure was repeated, so a restored store still has the entities that were erased after its backup"
        ))
    })?;
    let repeated = match StoreLocation::of(args.store)? {
        StoreLocation::Directory(dir) => apply_in(&dir, &entries).await?,
        StoreLocation::Database(url) => {
            // Otherwise a wrong URL would get a new cluster.
            ClusterHome::connect(&url)
                .await
                .map_err(not_opened)?
                .read()
                .await
                .map_err(not_opened)?;
            Claim::fence_silent_nodes(&url).await.map_err(not_opened)?;
            let cluster = ClaimedCluster::open(&url, SHARDS_DEFAULT).await?;
            let journal = match cluster.journal().await {
                Ok(journal) => journal,
                Err(failed) => return cluster.close(Err(failed)).await,
            };
            // A node that starts repeats them in a query database that is elsewhere.
            let database = QueryDatabase::postgres(&url, &[]).map_err(not_opened)?;
            let done = repeat(&GroupStores { journal, database: database.clone() }, &entries).await;
            database.close().await;
            cluster.close(done).await?
        }
    };
    out.json(&json!({
        "erasures": entries.len(), "new": repeated.new, "erased": repeated.erased, "dropped": repeated.dropped,
    }));
    out.say(&summary(&repeated));
    if repeated.new > 0 {
        out.warn(REUSE_WARNING);
    }
    Ok(())
}

pub const REUSE_WARNING: &str = "work that the store repeats can lead to new events, timers and steps, which can fill an \
    erased id again; once the nodes have caught up, run `stead status`, search their log for \"fills an erased id\", and \
    erase those entities again";

async fn repeat(stores: &GroupStores, entries: &[Erasure]) -> Result<RepeatedErasures, Failed> {
    let (new, erased) =
        reapply::reapply(stores, entries).await.map_err(|status| Failed::local(status.message))?;
    let mut dropped = BTreeMap::new();
    for work in OwedWork::ALL {
        let count = dropped_count(stores.journal.metrics(), work, DropReason::Erasure);
        if count > 0 {
            dropped.insert(work.name(), count);
        }
    }
    Ok(RepeatedErasures { new, erased, dropped })
}

pub fn summary(repeated: &RepeatedErasures) -> String {
    let erased = repeated.erased;
    let entities = if erased == 1 { "entity" } else { "entities" };
    let mut summary = format!(
        "repeated {} that the store lacked, and erased {erased} {entities}",
        counted(repeated.new as u64, "erasure")
    );
    if erased > 0 {
        summary += " with any unread events and signals";
    }
    if repeated.dropped.is_empty() {
        return summary;
    }
    let pieces: Vec<_> =
        repeated.dropped.iter().map(|(work, count)| counted(*count, work)).collect();
    format!("{summary}; that dropped {}", pieces.join(", "))
}

pub async fn apply_in(dir: &Path, entries: &[Erasure]) -> Result<RepeatedErasures, Failed> {
    let store = SqliteStore::open(dir).await.map_err(not_opened)?;
    let journal = Journal::start(store.clone(), OwnedShards::alone(), Metrics::default());
    let stores = GroupStores { journal: journal.clone(), database: QueryDatabase::sqlite(dir) };
    let applied = async {
        let repeated = repeat(&stores, entries).await?;
        if repeated.erased > 0 {
            store.compact().await.map_err(|error| Failed::local(error.to_string()))?;
        }
        Ok::<_, Failed>(repeated)
    };
    let applied = applied.await;
    stores.database.close().await;
    journal.close().await;
    applied
}

/// The logs of a restore, and where one was expected but is not.
#[derive(Default)]
pub struct FoundLogs {
    pub files: Vec<PathBuf>,
    pub entries: Vec<Erasure>,
    pub missing: Option<PathBuf>,
}

impl FoundLogs {
    /// Reads the given files, the one in the `target` directory, and the one that the node of the backup in `restored` has
    /// written. A directory stands for the log in it.
    pub async fn read(given: &[PathBuf], target: &Path, restored: &Path) -> Result<Self, Failed> {
        let opened = StoreToRead::open(restored).await.map_err(not_opened)?;
        let journal =
            Journal::start(opened.store.clone(), OwnedShards::alone(), Metrics::default());
        let of_node = reapply::log_files_of(&journal).await;
        journal.close().await;
        let of_node = of_node.map_err(|error| Failed::local(error.to_string()))?;
        let named =
            given.iter().map(|it| if it.is_dir() { it.join(log::FILE) } else { it.clone() });
        let usual =
            of_node.iter().cloned().chain([target.join(log::FILE)]).filter(|it| it.exists());
        let mut found = Self { files: named.chain(usual).collect(), ..Self::default() };
        found.files.dedup_by_key(|file| std::path::absolute(&*file).ok());
        for file in &found.files {
            found.entries.extend(log::read_file(file).map_err(Failed::local)?);
        }
        found.missing = of_node.into_iter().next().filter(|_| found.files.is_empty());
        Ok(found)
    }

    /// The logs with entries in directories like `data.2` beside `data`. They may be of another store, so they are not read.
    pub fn unread_beside(&self, target: &Path) -> Vec<PathBuf> {
        let (Ok(target), Some(name)) = (target.canonicalize(), target.file_name()) else {
            return Vec::new();
        };
        let read: Vec<PathBuf> = self.files.iter().flat_map(|it| it.canonicalize()).collect();
        let beside = target.parent().and_then(|parent| parent.read_dir().ok());
        let beside = beside.into_iter().flatten().flatten().filter(|it| it.path() != target);
        beside
            .filter(|it| it.file_name().as_encoded_bytes().starts_with(name.as_encoded_bytes()))
            .map(|it| it.path().join(log::FILE))
            .filter(|file| !read.contains(file) && file.metadata().is_ok_and(|it| it.len() > 0))
            .collect()
    }
}
