//! `stead erasures ..`

use std::path::PathBuf;

use clap::{Args, Subcommand};

use crate::args::{AdminPort, StoreArgs};

#[derive(Debug, Subcommand)]
pub enum ErasuresCommand {
    /// Write the erasure log of a running host, or of a store, to a file. Keep it outside the database.
    Export(ErasuresExportArgs),
    /// Repeat the erasures of a log in a store that was restored from a backup, while no node runs.
    Apply(ErasuresApplyArgs),
}

const EXPORT_HELP: &str = "\
The log has no ids, only salted hashes, with one JSON object in each line. A file that exists keeps its entries, and gets \
the new ones. Before you restore a cluster, stop its nodes and export with --store, so that the file misses no erasure.

Examples:
  stead erasures export /backups/erasures.jsonl
  stead erasures export /backups/erasures.jsonl --store postgres://stead@db.internal/stead

JSON: {file, erasures, added}";

#[derive(Debug, Args)]
#[command(after_help = EXPORT_HELP)]
pub struct ErasuresExportArgs {
    /// File to write, or to add to [default: standard output].
    pub file: Option<PathBuf>,

    /// Read this database of a cluster instead of asking a host; PGPASSWORD can give its password.
    #[arg(long, value_name = "URL")]
    pub store: Option<String>,

    /// Read this data directory of a stopped single node instead of asking a host.
    #[arg(long, value_name = "DIR", conflicts_with = "store")]
    pub data: Option<PathBuf>,

    #[command(flatten)]
    pub port: AdminPort,
}

const APPLY_HELP: &str = "\
Entries that the store has already are skipped, so it can be repeated. An entity that began after its erasure stays. \
`stead store restore` does this by itself for a single node.

Example:
  STEAD_STORE=postgres://stead@db.internal/stead stead erasures apply /backups/erasures.jsonl

JSON: {erasures, new, erased, dropped}";

#[derive(Debug, Args)]
#[command(after_help = APPLY_HELP)]
pub struct ErasuresApplyArgs {
    /// File that `stead erasures export` or a node has written.
    pub file: PathBuf,

    #[command(flatten)]
    pub store: StoreArgs,
}
