//! The embedded store: one SQLite file.
//!
//! A commit appends its events to one table, in commit order and without an index: that makes it
//! fast. The store keeps in memory where the events of each entity are, until the packer has moved
//! them into segments, one entity at a time. Reads never wait for commits.
//!
//! Statements write `LIMIT ? + 0`. SQLite uses the value of a bare parameter for its plan, and
//! would compile the statement again each time it is bound.

mod atomic;
mod backup;
mod backup_file;
mod batch;
mod catalogue;
mod entities;
mod expired_receipts;
mod fault;
mod feed;
mod files;
mod gaps;
pub mod id_file;
mod index;
mod inner;
mod keys;
mod lookup;
mod lost_files;
mod new_receipts;
mod open;
mod open_to_read;
mod outbox;
mod pack;
pub mod pause_file;
mod purge;
mod readers;
mod receipts;
mod retention;
mod rows;
mod secrets;
mod segment;
mod snapshot_files;
mod snapshots;
mod store_clock;
mod sweep;
mod timers;
mod usage;
mod views;
mod views_file;
mod workflows;
mod writer;

#[cfg(test)]
pub mod tests;

use std::path::Path;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};

use async_trait::async_trait;
use futures_util::future::BoxFuture;
use sqlx::Connection;
use tokio::sync::Notify;

use crate::error::{OpenError, StoreError};
use crate::limits::{PACK_AT_CLOSE_MAX, PACK_RETRY_AFTER, RECEIPT_SWEEP_EVERY};
use crate::sqlite::inner::Inner;
use crate::store::{EntityWrite, Fence, ShardStore, ShardWrite, Snapshot, Store, StoreTables};
use stead_common::{Address, Shard, clock};

pub use backup::{BackupContents, BackupError, PendingRestore, back_up};
pub use gaps::{are_all_gaps_found, clear_gaps, clearing_vfs, keep_gaps};
pub use inner::{SqliteOptions, SqliteStore};
pub use open::FILE;
pub use open_to_read::StoreToRead;
pub use views_file::{VIEWS_FILE, compact_views};

impl SqliteStore {
    /// Opens (or creates) `stead.db` in a data directory, takes its exclusive lock, and migrates
    /// its schema.
    pub fn open(data_dir: &Path) -> BoxFuture<'_, Result<Self, OpenError>> {
        Box::pin(async move { Self::open_with(data_dir, SqliteOptions::default()).await })
    }

    pub async fn open_with(data_dir: &Path, options: SqliteOptions) -> Result<Self, OpenError> {
        let inner = Arc::new(open::open(data_dir, options).await?);
        stead_common::spawn_supervised(
            "housekeeping",
            housekeep(Arc::downgrade(&inner), inner.wake.clone()),
        );
        if inner.index().rows() >= inner.options.tail_rows_max {
            inner.wake.notify_one();
        }
        Ok(Self(inner))
    }
}

#[cfg(test)]
impl SqliteStore {
    pub(super) async fn pack_now(&self) {
        self.0.pack(None).await.unwrap();
        self.0.sort_in_receipts().await.unwrap();
    }

    /// Runs a statement on the connection that writes.
    pub(super) async fn meddle(&self, statement: &'static str) {
        let mut writer = self.0.writer.lock().await;
        sqlx::query(statement).execute(writer.connection.as_mut().unwrap()).await.unwrap();
    }
}

/// Packs when there is enough to pack, and sorts new receipts in. Ends with the store.
async fn housekeep(inner: Weak<Inner>, wake: Arc<Notify>) {
    let mut sweep = tokio::time::interval(RECEIPT_SWEEP_EVERY);
    let mut pack_at = clock::now();
    if let Some(inner) = inner.upgrade()
        && let Err(error) = inner.sweep_snapshots().await
    {
        tracing::warn!(%error, "old snapshots were not deleted");
    }
    loop {
        let is_pack = tokio::select! {
            () = wake.notified() => true,
            _ = sweep.tick() => false,
        };
        let Some(inner) = inner.upgrade() else { return };
        if inner.is_closing() {
            return;
        }
        // Every commit wakes the packer while there is much to pack.
        if is_pack && clock::now() < pack_at {
            continue;
        }
        let done = match is_pack {
            true => inner.pack_if_due().await,
            false => inner.sort_in_receipts().await,
        };
        if let Err(error) = done {
            // The journal is whole, only longer than it could be. A later commit tries again.
            pack_at = clock::now() + PACK_RETRY_AFTER;
            tracing::warn!(%error, "housekeeping of the journal failed");
        }
    }
}

impl Inner {
    fn has_long_tail(&self) -> bool {
        let index = self.index();
        index.rows() >= self.options.tail_rows_max
            || index.event_bytes() >= self.options.tail_bytes_max
    }

    fn has_many_new_receipts(&self) -> bool {
        self.new_receipts.lock().len() >= self.options.new_receipts_max
    }

    async fn pack_if_due(&self) -> Result<(), StoreError> {
        if self.has_long_tail() {
            self.pack(None).await?;
        }
        if self.has_many_new_receipts() {
            self.sort_in_receipts().await?;
        }
        Ok(())
    }

    async fn close(&self) {
        if self.closing.swap(true, Ordering::AcqRel) {
            return;
        }
        if self.poisoned.get().is_none()
            && let Err(error) = self.pack(Some(clock::now() + PACK_AT_CLOSE_MAX)).await
        {
            tracing::warn!(%error, "the journal was closed without being packed");
        }
        self.readers.close().await;
        self.listers.close().await;
        // The last connection to close moves the log into the file.
        if let Some(connection) = self.writer.lock().await.connection.take()
            && let Err(error) = connection.close().await
        {
            tracing::warn!(%error, "the journal was not closed cleanly; the next start repairs it");
        }
        if let Some(data_dir) = self.files.as_ref().and_then(|files| files.data_dir()) {
            gaps::note_closed(data_dir);
        }
        drop(self.lock.lock().take());
    }
}

impl StoreTables for SqliteStore {}

#[async_trait]
impl Store for SqliteStore {
    async fn commit(
        &self,
        batch: &[EntityWrite],
        shard_writes: &[ShardWrite],
    ) -> Result<Vec<Fence>, StoreError> {
        self.0.commit(batch, shard_writes, false).await?;
        Ok(Vec::new())
    }

    async fn put_snapshot(&self, address: &Address, snapshot: &Snapshot) -> Result<(), StoreError> {
        self.0.put_snapshot(address, snapshot).await
    }

    async fn import(&self, batch: &[EntityWrite]) -> Result<Vec<Fence>, StoreError> {
        self.0.commit(batch, &[], true).await?;
        Ok(Vec::new())
    }

    async fn close(&self) {
        self.0.close().await;
    }
}

/// No other process can open the store, so this one owns every shard.
#[async_trait]
impl ShardStore for SqliteStore {
    async fn fenced(&self, _fences: &[Fence]) -> Result<Vec<Shard>, StoreError> {
        Ok(Vec::new())
    }
}
