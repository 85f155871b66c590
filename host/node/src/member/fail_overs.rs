//! Warns of each fail-over of the database.
//!
//! Only the writer of a lost event can halt its shard, and that node may have stopped. The promoted standby cannot know
//! what it lacks, but its timeline differs from the one that the store has recorded.

use stead_journal::{Journal, StoreError};
use stead_registry::host_record::{HostRecord, RecordKey};

/// The timeline that this node has last compared with the store's record.
#[derive(Default)]
pub struct KnownTimeline(Option<String>);

impl KnownTimeline {
    /// Returns whether the database has failed over. Asks the store only if the node's connections have a new timeline.
    pub async fn follow(&mut self, journal: &Journal) -> Result<bool, StoreError> {
        let Some(timeline) = journal.timeline() else { return Ok(false) };
        if self.0.as_ref() == Some(&timeline) {
            return Ok(false);
        }
        let mut record = HostRecord::<String>::read(journal, RecordKey::Timeline).await?;
        let previous = self.0.as_ref().unwrap_or(&record.value);
        let has_failed_over = !previous.is_empty() && *previous != timeline;
        if has_failed_over {
            tracing::warn!(
                previous,
                timeline,
                "the database has failed over or was restored; unless a synchronous standby took over, it may lack \
                 acknowledged writes even if no shard is halted; keep the old primary's data, and see the runbook"
            );
        }
        if record.value != timeline {
            record.value.clone_from(&timeline);
            if record.store(journal).await? {
                tracing::info!(timeline, "recorded the database's timeline");
            }
        }
        self.0 = Some(timeline);
        Ok(has_failed_over)
    }
}
