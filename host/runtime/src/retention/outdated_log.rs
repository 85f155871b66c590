//! Warns that a node's erasure log can be as old as a restored store, so that comparing the two finds nothing.
//!
//! A snapshot may roll back both, or the node may have stopped before the others. To the node, such a restore looks
//! like a time without nodes. Only the operator can tell them apart.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::Duration;

use crate::limits::RESTART_TAKES_MAX;
use stead_journal::{Journal, StoreError};
use stead_proto::time;

/// The time for which the store knows of no running node.
pub struct StoreDowntime {
    began_ms: u64,
    length: Duration,
}

impl StoreDowntime {
    /// None if nothing was ever deployed. Call it before the node stores its time.
    pub async fn read(journal: &Journal) -> Result<Option<Self>, StoreError> {
        let Some(revision) = journal.newest_revision().await? else { return Ok(None) };
        let in_ms = |micros: i64| u64::try_from(micros / 1_000).unwrap_or(0);
        let began_ms = match journal.clock_record().await? {
            Some(record) => in_ms(record.reference_us),
            None => revision.created_at_ms,
        };
        let now_ms = in_ms(journal.reference_us().await?);
        let length = Duration::from_millis(now_ms.abs_diff(began_ms));
        Ok(Some(Self { began_ms, length }))
    }

    pub fn log(&self) {
        let began = time::timestamp(self.began_ms / 1_000 * 1_000);
        let message = format!(
            "the store was last in use at about {began}; if a node ran later, the store is from a backup or snapshot, \
             and entities that were erased since may be back: unless you have repeated those erasures, stop every \
             node and run `stead erasures apply` with your newest erasure log, or erase the entities again"
        );
        if self.length > RESTART_TAKES_MAX {
            tracing::warn!("{message}");
        } else {
            tracing::info!("{message}");
        }
    }
}

/// After the snapshot is restored, it is too late to save the log.
pub(super) fn warn_of_shared_file_system(log: &Path, store_dir: &Path) {
    let (Ok(of_log), Ok(of_store)) = (log.metadata(), store_dir.metadata()) else { return };
    if of_log.dev() == of_store.dev() {
        tracing::warn!(
            file = %log.display(),
            "the erasure log is on the store's file system, so a lost disk or a restored snapshot takes its entries \
             too, and a restore brings erased entities back; name a file on another disk with --erasure-log"
        );
    }
}
