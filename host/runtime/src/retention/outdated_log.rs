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

const CONSEQUENCE: &str = "entities that were erased since may be back: unless you have repeated those erasures, stop \
    every node and run `stead erasures apply` with your newest erasure log, or erase the entities again";

/// Call it before the node stores its time.
pub async fn log_last_use(journal: &Journal) -> Result<(), StoreError> {
    if journal.newest_revision().await?.is_none() {
        return Ok(());
    }
    let Some(record) = journal.clock_record().await? else {
        tracing::info!(
            "the store does not say when it was last in use, as after `stead store copy`; if it is from a backup \
             or snapshot, {CONSEQUENCE}"
        );
        return Ok(());
    };
    let now_us = journal.reference_us().await?;
    let downtime = Duration::from_micros(now_us.abs_diff(record.reference_us));
    let seconds = u64::try_from(record.reference_us / 1_000_000).unwrap_or(0);
    let last_use = time::timestamp(seconds * 1_000);
    let message = format!(
        "the store was last in use at about {last_use}; if a node ran later, its writes are lost, as after \
         a restore, and {CONSEQUENCE}"
    );
    if downtime > RESTART_TAKES_MAX {
        tracing::warn!("{message}");
    } else {
        tracing::info!("{message}");
    }
    Ok(())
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
