//! `stead store ..`

use std::path::PathBuf;

use clap::{Args, Subcommand};

use crate::limits::{SHARDS_DEFAULT, SHARDS_MAX};

use crate::args::AdminPort;

#[derive(Debug, Subcommand)]
pub enum StoreCommand {
    /// Write the data of a single node to a file, and check it. The node may be running.
    Backup(StoreBackupArgs),
    /// Check a backup, and make it the data of a single node.
    Restore(StoreRestoreArgs),
    /// Make a copy of a store independent of its original, with effects, timers and consumers paused.
    #[command(after_help = DETACH_HELP)]
    Detach(StoreArgs),
    /// Let the paused effects, timers and consumers of a store run.
    #[command(after_help = RESUME_HELP)]
    Resume(StoreArgs),
    /// Copy the data of a stopped node into the database of a new cluster, or back, and compare both.
    Copy(StoreCopyArgs),
    /// Show the bytes of a running host's store by entity type and purpose, and what waits to be purged.
    #[command(after_help = USAGE_HELP)]
    Usage(AdminPort),
    /// Shrink the files of a stopped single node, and drop what their unused parts still hold.
    Compact(StoreCompactArgs),
}

const USAGE_HELP: &str = "\
The host reads the whole store for it. The parts count the data alone, without the database's own structures.

JSON: {store, disk_bytes, free_bytes, module_bytes, journals: [{journal, service, entities, deleted_entities, event_bytes, \
snapshot_bytes, receipt_bytes, effect_bytes, timer_bytes}], views: [{group, rows, bytes}], waiting: [{journal, reason, count}]}";

const COMPACT_HELP: &str = "\
A running node uses free pages again, so this is only needed to give space back. It needs free space of twice the size of \
the data.

JSON: {bytes_before, bytes}";

#[derive(Debug, Args)]
#[command(after_help = COMPACT_HELP)]
pub struct StoreCompactArgs {
    /// Data directory of the node [default: stead-data].
    #[arg(long, value_name = "DIR", env = "STEAD_DATA")]
    pub data: Option<PathBuf>,
}

const BACKUP_HELP: &str = "\
The backup has the journal and the views of one moment, but no tables in a --query-store. It does not have secrets.key: keep that in another place. \
For a cluster, use the tools of PostgreSQL.

Example:
  stead store backup /backups/monday.stead --data /var/lib/stead

JSON: {file, bytes, entities, events, modules, revision, secrets}";

#[derive(Debug, Args)]
#[command(after_help = BACKUP_HELP)]
pub struct StoreBackupArgs {
    /// File to write; it must not exist.
    pub file: PathBuf,

    /// Data directory of the node [default: stead-data].
    #[arg(long, value_name = "DIR", env = "STEAD_DATA")]
    pub data: Option<PathBuf>,
}

const RESTORE_HELP: &str = "\
Run it as the user of the node. To replace the data of a node, stop it and move its directory away first.

It repeats the erasures since the backup. It finds them in the erasure log where the node wrote it, also if its \
directory was renamed; in the data directory; and in the files of --erasures.

Example:
  stead store restore /backups/monday.stead --data drill --paused

JSON: {data, entities, events, modules, revision, secrets, unreadable_secrets, paused, erasure_logs, missing_erasure_log, erased, dropped}";

#[derive(Debug, Args)]
#[command(after_help = RESTORE_HELP)]
pub struct StoreRestoreArgs {
    /// File that `stead store backup` wrote.
    pub file: PathBuf,

    /// Data directory to restore into; it must not have a database [default: stead-data].
    #[arg(long, value_name = "DIR", env = "STEAD_DATA")]
    pub data: Option<PathBuf>,

    /// Keep effects, timers and consumers paused until `stead store resume`, as a drill needs.
    #[arg(long)]
    pub paused: bool,

    /// The node's secrets.key, to copy into the directory. Without it, functions cannot read their secrets.
    #[arg(long, value_name = "FILE")]
    pub secrets_key: Option<PathBuf>,

    /// An erasure log, or the old data directory that has it. May be given several times.
    #[arg(long, value_name = "FILE")]
    pub erasures: Vec<PathBuf>,
}

const DETACH_HELP: &str = "\
A cluster's database gets a new id, forgets its nodes, and takes the cluster key of the next node that \
starts. A store that nodes are using is refused.

Example:
  STEAD_STORE=postgres://stead@db.internal/drill stead store detach

JSON: {cluster_id, secrets}, both null for a data directory";

const RESUME_HELP: &str = "\
Running nodes notice it within a few seconds. On a copy, they then repeat what the original has done \
since the copy was made.

JSON: {was_paused}";

#[derive(Debug, Args)]
pub struct StoreArgs {
    /// Database of a cluster; PGPASSWORD can give its password [env: STEAD_STORE]
    #[arg(long, value_name = "URL")]
    pub store: Option<String>,

    /// Data directory of a single node [env: STEAD_DATA] [default: stead-data]
    #[arg(long, value_name = "DIR", conflicts_with = "store")]
    pub data: Option<PathBuf>,
}

const COPY_HELP: &str = "\
Stop every node of both stores first. The target must be empty. If a copy is interrupted, start again \
with a new target. A store is sqlite:DIR or postgres://user@host/database. Other users can see the \
command line, so give a password in STEAD_STORE or PGPASSWORD.

Example:
  stead store copy --from sqlite:stead-data --to postgres://stead@db.internal/stead

JSON: {entities, events, snapshots, receipts, effects, timers, groups, view_rows, secrets, modules, revisions}";

#[derive(Debug, Args)]
#[command(after_help = COPY_HELP)]
pub struct StoreCopyArgs {
    /// Store to copy; it is not changed.
    #[arg(long, env = "STEAD_STORE", hide_env_values = true, value_name = "STORE")]
    pub from: String,

    /// Empty store to copy into.
    #[arg(long, env = "STEAD_STORE", hide_env_values = true, value_name = "STORE")]
    pub to: String,

    /// The --query-store of the source's nodes, if they have one; it is not changed.
    #[arg(long, value_name = "URL", conflicts_with = "without_consumers")]
    pub from_query_store: Option<String>,

    /// The --query-store that the nodes of the copy will have: an empty database or schema.
    #[arg(long, value_name = "URL", conflicts_with = "without_consumers")]
    pub to_query_store: Option<String>,

    /// Do not copy consumer groups and views: on the copy, groups start again and views are rebuilt.
    #[arg(long)]
    pub without_consumers: bool,

    /// With `journal-trimmed`, let groups and views start again although they get only the events that were not trimmed.
    #[arg(long, value_name = "RULE", requires = "without_consumers", value_parser = ["journal-trimmed"])]
    pub allow: Option<String>,

    /// Number of shards of the new cluster; it can never change.
    #[arg(long, value_name = "N", default_value_t = SHARDS_DEFAULT)]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=SHARDS_MAX as i64))]
    pub shards: u32,
}
