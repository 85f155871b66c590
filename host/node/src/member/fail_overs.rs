//! Warns when the database has failed over to a standby.
//!
//! Only the writer of a lost event can halt its shard, and that node may have stopped. The promoted standby cannot know
//! what it lacks, but its timeline differs from the one that the store has recorded.

use stead_common::clock;
use stead_journal::{Journal, StoreError};
use stead_registry::host_record::{HostRecord, RecordKey};
use stead_registry::timeline_record::TimelineRecord;
use stead_runtime::feed;

pub struct FailOverWatch {
    journal: Journal,
    /// The timeline that this node has compared last.
    known: Option<String>,
    owes_record: bool,
    /// The time of a fail-over that is not recorded yet.
    failed_over_ms: Option<u64>,
}

impl FailOverWatch {
    pub fn new(journal: Journal) -> Self {
        if journal.timeline().is_none() {
            tracing::warn!(
                "the database does not tell its timeline, so nodes cannot warn of a fail-over; make sure that its \
                 standbys are synchronous"
            );
        }
        Self { journal, known: None, owes_record: false, failed_over_ms: None }
    }

    /// Returns whether the database has failed over since the last call. Only a new timeline costs statements.
    pub async fn check(&mut self) -> bool {
        let compared = self.compare().await;
        let has_failed_over = matches!(compared, Ok(true));
        // Other parts of the node warn of a store that is away or full, and the next call tries again.
        if let Err(error) = compared.and(self.record().await) {
            tracing::debug!(%error, "the database's timeline is not recorded yet");
        }
        has_failed_over
    }

    async fn compare(&mut self) -> Result<bool, StoreError> {
        let Some(timeline) = self.journal.timeline() else { return Ok(false) };
        let has_failed_over = match &self.known {
            Some(known) if *known == timeline => return Ok(false),
            Some(_) => true,
            None => {
                let recorded = TimelineRecord::read(&self.journal).await?.timeline;
                // A promotion raises the timeline, and `pg_upgrade` lowers it.
                !recorded.is_empty() && recorded < timeline
            }
        };
        if has_failed_over {
            self.failed_over_ms = Some(clock::unix_ms());
            tracing::warn!(
                timeline,
                "the database has failed over or was restored; unless a synchronous standby took over, it may lack \
                 acknowledged writes even if no shard is halted; keep the old primary's data, and see the runbook"
            );
        }
        self.known = Some(timeline);
        self.owes_record = true;
        Ok(has_failed_over)
    }

    async fn record(&mut self) -> Result<(), StoreError> {
        let Some(timeline) = &self.known else { return Ok(()) };
        if !self.owes_record {
            return Ok(());
        }
        // This makes the connected readers of the feed check their positions.
        if self.failed_over_ms.is_some() {
            feed::end_feed_era(&self.journal).await?;
        }
        let note = |record: &mut TimelineRecord| {
            record.timeline.clone_from(timeline);
            record.failed_over_ms = self.failed_over_ms.or(record.failed_over_ms);
        };
        HostRecord::change(&self.journal, RecordKey::Timeline, note).await?;
        tracing::info!(timeline, "recorded the database's timeline");
        self.owes_record = false;
        self.failed_over_ms = None;
        Ok(())
    }
}
