//! A group's record and its gauges, as the steps on one node share them.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;

use crate::limits::CONSUMER_STALL_KEPT;
use stead_common::clock::{self, Instant};
use stead_common::telemetry::{Gauge, GroupLabels, Metrics};
use stead_common::{Address, Seq};
use stead_journal::{Journal, StoreError};
use stead_registry::group_record::GroupRecord;

pub struct GroupNotes {
    group: Arc<str>,
    journal: Journal,
    keeps_rows: AtomicBool,
    is_inherited: AtomicBool,
    /// Why its steps keep failing, and when the last one did.
    stall: Mutex<Option<(String, Instant)>>,
    pub laggards: Gauge,
    pub gaps: Gauge,
}

/// The group's gauges are exported until this is dropped. A step that ends later does not bring them back.
pub struct ExportedGauges(Metrics, GroupLabels);

impl Drop for ExportedGauges {
    fn drop(&mut self) {
        self.0.consumer_laggards.remove(&self.1);
        self.0.consumer_gaps.remove(&self.1);
    }
}

impl GroupNotes {
    pub fn new(
        group: Arc<str>,
        journal: Journal,
        metrics: &Metrics,
    ) -> (Arc<Self>, ExportedGauges) {
        let labels = GroupLabels { group: group.clone() };
        let laggards = metrics.consumer_laggards.get_or_create_owned(&labels);
        let gaps = metrics.consumer_gaps.get_or_create_owned(&labels);
        let (keeps_rows, is_inherited) = Default::default();
        let stall = Mutex::default();
        let notes = Self { group, journal, keeps_rows, is_inherited, stall, laggards, gaps };
        (Arc::new(notes), ExportedGauges(metrics.clone(), labels))
    }

    pub fn note_stall(&self, reason: &str) {
        *self.stall.lock() = Some((reason.to_owned(), clock::now()));
    }

    pub fn end_stall(&self) {
        *self.stall.lock() = None;
    }

    /// Why the group's steps keep failing on this node.
    pub fn stall(&self) -> Option<String> {
        let (reason, failed_at) = self.stall.lock().clone()?;
        (failed_at.elapsed() < CONSUMER_STALL_KEPT).then_some(reason)
    }

    /// Takes in what other nodes have noted.
    pub async fn read(&self) -> Result<GroupRecord, StoreError> {
        let record = GroupRecord::read(&self.journal, &self.group).await?;
        self.keeps_rows.fetch_or(record.keeps_rows, Ordering::AcqRel);
        self.is_inherited.store(record.began.is_empty(), Ordering::Release);
        self.gaps.set(record.gaps as i64);
        Ok(record)
    }

    /// Whether a stored row of the view may belong to a life that has ended.
    pub fn keeps_rows(&self) -> bool {
        self.keeps_rows.load(Ordering::Acquire)
    }

    /// An earlier release has begun the view, and has not noted whether it keeps rows.
    pub fn is_inherited(&self) -> bool {
        self.is_inherited.load(Ordering::Acquire)
    }

    /// Comes before the step that keeps the row is stored.
    pub async fn note_kept_row(&self) -> Result<(), StoreError> {
        if !self.keeps_rows() {
            GroupRecord::change(&self.journal, &self.group, |it| it.keeps_rows = true).await?;
            self.keeps_rows.store(true, Ordering::Release);
        }
        Ok(())
    }

    /// Each gap is an entity with the number of its event after the gap. This comes before the step is stored, so a crash
    /// can count a gap twice, but cannot hide it.
    pub async fn note_gaps(&self, gaps: &[(Address, Seq)]) -> Result<(), StoreError> {
        if gaps.is_empty() {
            return Ok(());
        }
        for (address, before) in gaps {
            tracing::error!(group = &*self.group, %address, %before, "a group has missed events");
        }
        GroupRecord::change(&self.journal, &self.group, |it| it.gaps += gaps.len() as u64).await?;
        self.gaps.inc_by(gaps.len() as i64);
        Ok(())
    }
}
