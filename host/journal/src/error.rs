//! Errors of the journal.

use std::path::PathBuf;
use std::sync::Arc;

use stead_common::{Address, Fence, Seq, Shard};

/// Why a store could not be opened. Nothing was changed.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    #[error("data directory {} is in use by another stead (process {pid}); stop it, or choose another with --data", path.display())]
    InUse { path: PathBuf, pid: String },
    #[error("data directory {} cannot be written: {reason}", path.display())]
    NotWritable { path: PathBuf, reason: String },
    #[error("{} was written by a newer stead (schema {found}, this one knows {known}); start that version, or restore a backup", path.display())]
    NewerSchema { path: PathBuf, found: i64, known: i64 },
    #[error("{} is damaged: {reason}; restore it from a backup", path.display())]
    Corrupt { path: PathBuf, reason: String },
    #[error("{} cannot be opened: {reason}", path.display())]
    Other { path: PathBuf, reason: String },
    #[error("the store's URL cannot be used: {reason}")]
    StoreUrl { reason: String },
    /// `store` is host, port and database, without credentials.
    #[error("the database {store} {problem}")]
    Database { store: String, problem: String },
    #[error(
        "the cluster in {store} has another cluster key; give this node the same STEAD_CLUSTER_KEY as the others (while the key is replaced, the other one as STEAD_CLUSTER_KEY_PREVIOUS); if the database is a copy, keep this key and run `stead store detach` first"
    )]
    ClusterKey { store: String },
    #[error(
        "the database {store} has no cluster that this user can see; check the URL, restore the backup first, or have the user own its tables"
    )]
    NoCluster { store: String },
    #[error(
        "nodes are running on the database {store}; check that the URL names the copy, and stop the nodes that use it"
    )]
    NodesAlive { store: String },
    #[error(
        "the database {store} is in use: a node is registered there, or was not stopped cleanly; stop every node, or use a new database"
    )]
    StoreInUse { store: String },
    #[error(
        "the database {store} was set up by a newer stead (schema {found}, this one knows {known}); start that version"
    )]
    NewerStore { store: String, found: i64, known: i64 },
    #[error(
        "the node at {address} runs Stead {version} on the database {store}, and cannot work beside this version: {way}; the store was not migrated"
    )]
    OlderNodes { store: String, address: String, version: String, way: String },
}

/// Why an operation of a store failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum StoreError {
    /// Terminal for this batch; the store is unchanged and goes on.
    #[error("{address} is at another sequence number than {expected}")]
    Conflict { address: Box<Address>, expected: Seq },
    /// Terminal for this step and all later steps of the group in this shard. The store is
    /// unchanged and goes on.
    #[error("group {group} is at another position in shard {shard} than {expected}")]
    Moved { group: Arc<str>, shard: Shard, expected: u64 },
    /// Terminal for this write and all later writes of the entity. The store is unchanged and goes
    /// on.
    #[error("{address} cannot be written after {after}: {reason}")]
    Refused { address: Box<Address>, after: Seq, reason: Arc<str> },
    /// As `Refused`, but no fault: a participant of this home has moved or changed, or this participant's write is no longer
    /// pending.
    #[error("the atomic command that writes {address} after {after} is outdated")]
    Outdated { address: Box<Address>, after: Seq },
    /// Terminal until the store is opened again. The batch that caused it may or may not be stored.
    #[error("the journal stopped after a failed commit: {reason}")]
    Poisoned { reason: Arc<str> },
    /// Terminal for the parts of the batch under the fences in `unknown`: they may or may not be
    /// stored, and it cannot be found out. Nothing was stored under the fences in `fenced`, and
    /// everything under the others. The store goes on.
    #[error("the outcome of a commit is unknown: {reason}")]
    InDoubt { fenced: Vec<Fence>, unknown: Vec<Fence>, reason: Arc<str> },
    /// Transient: the disk is full. Nothing of the batch was stored, and the store goes on.
    #[error("no space left for the journal: {reason}")]
    Full { reason: Arc<str> },
    /// Transient: the database cannot be reached or serves no writes. Nothing of the batch was
    /// stored.
    #[error("the journal's database is not available: {reason}")]
    Unavailable { reason: Arc<str> },
    /// A read failed. The store is unchanged.
    #[error("the journal cannot be read: {reason}")]
    Read { reason: Arc<str> },
    /// A read found bytes that cannot be right.
    #[error("the journal is damaged: {reason}")]
    Corrupt { reason: Arc<str> },
    /// No store returns it, but a reader of histories does: events that it needs were purged or trimmed.
    #[error("the events before number {first} are no longer kept")]
    Purged { first: Seq },
}

pub(crate) fn conflict(address: &Address, expected: Seq) -> StoreError {
    StoreError::Conflict { address: Box::new(address.clone()), expected }
}

pub(crate) fn damaged(what: impl Into<Arc<str>>) -> StoreError {
    StoreError::Corrupt { reason: what.into() }
}

/// Why a write was not acknowledged.
#[derive(Clone, Debug, thiserror::Error)]
pub enum AppendError {
    /// Not stored. The instance must be dropped, and a retry is safe.
    #[error("another writer has written to the entity")]
    Conflict,
    /// Not stored, and neither were later writes of the entity. A retry is safe.
    #[error("no space left for the journal")]
    Full,
    /// Not stored: the queue is full. The instance must be dropped, and a retry is safe.
    #[error("too many writes are waiting for the journal")]
    Busy,
    /// Not stored: another node owns the shard, or has owned it since the entity was loaded. Route
    /// the command again.
    #[error("this node no longer owns the shard under this epoch")]
    Fenced,
    /// Not stored: the database cannot be reached. A retry is safe.
    #[error("the journal's database is not available")]
    Unavailable,
    /// May or may not be stored. The instance must be dropped, and a retry is safe only with an
    /// idempotency key.
    #[error("the write may or may not be stored: {reason}")]
    Unknown { reason: Arc<str> },
    /// Not stored: the journal had stopped before. A retry on a restarted node is safe.
    #[error("the journal has stopped: {reason}")]
    Stopped { reason: Arc<str> },
}
