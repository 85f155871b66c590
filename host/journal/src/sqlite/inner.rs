//! The state that all parts of the store share: connections, the index in memory, and options.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use parking_lot::{Mutex as SyncMutex, MutexGuard, RwLock, RwLockReadGuard};
use sqlx::SqliteConnection;
use tokio::sync::{Mutex, Notify};

use crate::directory::DirectoryLock;
use crate::error::{StoreError, damaged};
use crate::limits::{
    MESSAGE_TYPES_MAX, NEW_RECEIPTS_MAX, NEW_RECEIPTS_MOVED_AT_ONCE, PACK_SLICE_BYTES,
    PACK_SLICE_ENTITIES, SEGMENT_BYTES_MAX, SEGMENT_MERGE_BYTES_MAX, TAIL_BYTES_MAX, TAIL_ROWS_MAX,
};
use crate::sqlite::files::DatabaseFiles;
use crate::sqlite::index::{TailIndex, Types, UNNUMBERED, named};
use crate::sqlite::lookup::EntityLookups;
use crate::sqlite::new_receipts::NewReceipts;
use crate::sqlite::readers::Readers;
use crate::sqlite::rows::Statements;
use crate::sqlite::snapshot_files::SnapshotFiles;
use stead_common::Message;

/// When and how events are packed. Tests take small numbers.
#[derive(Clone, Debug)]
pub struct SqliteOptions {
    /// The packer starts at so many unpacked events, or at so many bytes of them in memory.
    pub tail_rows_max: usize,
    pub tail_bytes_max: usize,
    pub segment_bytes_max: usize,
    pub segment_merge_bytes_max: usize,
    pub pack_slice_bytes: usize,
    pub pack_slice_entities: usize,
    pub message_types_max: usize,
    pub new_receipts_max: usize,
    pub receipts_moved_at_once: usize,
}

impl Default for SqliteOptions {
    fn default() -> Self {
        Self {
            tail_rows_max: TAIL_ROWS_MAX,
            tail_bytes_max: TAIL_BYTES_MAX,
            segment_bytes_max: SEGMENT_BYTES_MAX,
            segment_merge_bytes_max: SEGMENT_MERGE_BYTES_MAX,
            pack_slice_bytes: PACK_SLICE_BYTES,
            pack_slice_entities: PACK_SLICE_ENTITIES,
            message_types_max: MESSAGE_TYPES_MAX,
            new_receipts_max: NEW_RECEIPTS_MAX,
            receipts_moved_at_once: NEW_RECEIPTS_MOVED_AT_ONCE,
        }
    }
}

/// Cheap to clone.
#[derive(Clone)]
pub struct SqliteStore(pub(super) Arc<Inner>);

pub struct Inner {
    pub options: SqliteOptions,
    pub writer: Mutex<Writer>,
    /// For activations and commands.
    pub readers: Arc<Readers>,
    pub lookups: EntityLookups,
    /// For lists and consumers, which must not keep an entity from being activated.
    pub listers: Readers,
    pub index: SyncMutex<TailIndex>,
    pub new_receipts: SyncMutex<NewReceipts>,
    pub types: RwLock<Types>,
    pub poisoned: OnceLock<Arc<str>>,
    pub closing: AtomicBool,
    /// Held during a round of packing. The feed was swept of forgotten events up to this offset.
    pub packing: Mutex<i64>,
    pub wake: Arc<Notify>,
    /// None if nothing is written.
    pub files: Option<DatabaseFiles>,
    pub snapshot_files: SnapshotFiles,
    /// Held while a large snapshot is written.
    pub snapshot_writing: Mutex<()>,
    /// Held while the log is emptied after an erasure. Has the time at which that failed last.
    pub log_emptying: Mutex<Option<tokio::time::Instant>>,
    /// No retention task is due before this time. Only the holder of the writer changes it: to 0 before it writes a task.
    pub no_task_before_ms: AtomicU64,
    /// Where the last commit with events has left the feed, or 0 before the first.
    pub commit_end: AtomicU64,
    pub lock: SyncMutex<Option<DirectoryLock>>,
}

/// The one connection that writes.
pub struct Writer {
    /// None when it is closed.
    pub connection: Option<SqliteConnection>,
    pub statements: Statements,
    pub next_offset: i64,
    pub next_entity: i64,
}

impl Drop for Inner {
    fn drop(&mut self) {
        self.wake.notify_one();
    }
}

impl Inner {
    pub fn index(&self) -> MutexGuard<'_, TailIndex> {
        self.index.lock()
    }

    pub fn types(&self) -> RwLockReadGuard<'_, Types> {
        self.types.read()
    }

    pub fn add_types(&self, new: Vec<(Arc<str>, i64)>) {
        let mut types = self.types.write();
        new.into_iter().for_each(|(name, number)| types.insert(name, number));
    }

    /// The message that [`type_and_data`] has taken apart.
    pub fn message(&self, type_no: i64, data: Bytes) -> Result<Message, StoreError> {
        if type_no == UNNUMBERED {
            return named(data).ok_or_else(|| damaged("a message without the name of its type"));
        }
        let type_name = self.types().name(type_no);
        let type_name =
            type_name.ok_or_else(|| damaged(format!("there is no message type {type_no}")))?;
        Ok(Message { type_name, data })
    }

    /// The store takes no more writes until it is opened again.
    pub fn poison(&self, reason: Arc<str>) -> StoreError {
        let reason = self.poisoned.get_or_init(|| reason).clone();
        StoreError::Poisoned { reason }
    }

    pub fn refuse_if_poisoned(&self) -> Result<(), StoreError> {
        match self.poisoned.get() {
            Some(reason) => Err(StoreError::Poisoned { reason: reason.clone() }),
            None => Ok(()),
        }
    }

    pub fn is_closing(&self) -> bool {
        self.closing.load(Ordering::Acquire)
    }
}

pub fn closed() -> StoreError {
    StoreError::Poisoned { reason: "the store is closed".into() }
}
