//! Finds the erasures that a restore or a fail-over has taken from the store.

use std::path::{Path, PathBuf};

use crate::entity::endings::erasures::begins_with_erasure;
use crate::entity::store_errors::unreadable;
use crate::retention::log::{self, ErasureIndex};
use crate::retention::log_file::ErasureFile;
use crate::retention::reapply;
use crate::retention::record::RetentionRecord;
use stead_common::{Address, Seq, Status, text};
use stead_journal::{Journal, StoreError};

/// The entries of a node's file that the store lacks.
#[derive(Clone, Debug)]
pub struct LostErasures {
    pub file: PathBuf,
    pub entries: usize,
    /// The erased entities whose events the store has. The file of another store usually names none.
    pub entities: usize,
    /// It repeats the erasures.
    pub command: String,
}

impl LostErasures {
    /// Also brings the file up to date. If entries are lost, it goes through all entities.
    pub async fn find(
        journal: &Journal,
        file: &ErasureFile,
        data_dir: &Path,
    ) -> Result<Option<Self>, Status> {
        if !file.path().exists() {
            return Ok(None);
        }
        let lost = file.reconcile(journal).await?;
        if lost.is_empty() {
            return Ok(None);
        }
        tracing::warn!(
            count = lost.len(),
            "erasures are missing in the store; searching it for their entities"
        );
        let entities =
            count_exposed(journal, &ErasureIndex::of(&lost)).await.map_err(unreadable)?;
        let word = |path: &Path| text::shell_word(&path.to_string_lossy()).to_string();
        let store = if journal.owned_shards().is_alone() {
            format!("--data {}", word(data_dir))
        } else {
            "--store URL".to_owned()
        };
        let command = format!("stead erasures apply {} {store}", word(file.path()));
        Ok(Some(Self { file: file.path().to_owned(), entries: lost.len(), entities, command }))
    }

    pub fn summary(&self) -> String {
        let Self { entries, entities, .. } = self;
        let effect = match entities {
            0 => "no erased entity has its events back, but repeated work can fill one".to_owned(),
            1 => "1 erased entity is back".to_owned(),
            _ => format!("{entities} erased entities are back"),
        };
        let file = self.file.display();
        format!("the store lacks {entries} of the erasures in {file}, as after a restore; {effect}")
    }

    pub fn advice(&self) -> String {
        let command = &self.command;
        format!(
            "keep a copy of that file, stop every node, and run `{command}`; if the file is from another store, move \
             it away instead"
        )
    }
}

/// Whether the store has had a life that the file does not know: the file is not there, or was copied with the store.
pub async fn is_new_to_store(journal: &Journal, file: &ErasureFile) -> Result<bool, StoreError> {
    let record = RetentionRecord::read(journal).await?.value;
    if !file.path().exists() {
        // The scan follows the first deploy, and so does the file.
        return Ok(record.has_scanned_entities);
    }
    // In a cluster, the record describes only the leader's file.
    let is_recorded = journal.owned_shards().is_alone() && !record.log_identity.is_empty();
    Ok(is_recorded && log::identity(file.path()) != Some(record.log_identity))
}

async fn count_exposed(journal: &Journal, lost: &ErasureIndex) -> Result<usize, StoreError> {
    let mut count = 0;
    for (address, end) in reapply::erased_ones(journal, lost).await? {
        if has_data_before(journal, &address, end).await? {
            count += 1;
        }
    }
    Ok(count)
}

/// False if the store has lost only the entry, or somebody has erased the entity again.
async fn has_data_before(
    journal: &Journal,
    address: &Address,
    end: Seq,
) -> Result<bool, StoreError> {
    let Some(oldest) = log::first_after(journal, address, Seq::ZERO).await? else {
        return Ok(true);
    };
    let is_newest = log::first_after(journal, address, oldest.seq).await?.is_none();
    let has_only_tombstone = is_newest && begins_with_erasure(journal, address).await?;
    Ok(oldest.seq < end && !has_only_tombstone)
}
