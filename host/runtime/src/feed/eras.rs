//! Tells the positions of the feed's readers from those that a restored backup has made wrong.
//!
//! A restored store gives the offsets of the lost events to new ones, and cannot know that it was restored. But every
//! restore is followed by the start of a node. So each position names its *era*, and each start ends the open era and
//! records the ends of the feeds. A position is wrong if the store does not know its era, or if it is beyond those ends.
//! A loss under running nodes halts its shard, and the era ends before that shard resumes.
//!
//! Readers begin the eras, so a store without readers has none. An era that has ended keeps one small record.

use crate::reader::shard_position::{FEED_START, by_shard};
use stead_common::{Shard, clock};
use stead_journal::{Journal, StoreError};
use stead_registry::host_record::{HostRecord, RecordKey};

/// As a time in milliseconds, this is in 2004. So one field of a position can hold either an era or an event's time.
const IDS_BELOW: u64 = 1 << 40;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FeedEra(u64);

#[derive(Clone, PartialEq, Eq, prost::Message)]
struct UnendedEras {
    #[prost(uint64, optional, tag = "1")]
    open: Option<u64>,
    /// No new position names these, but their ends are not recorded yet.
    #[prost(uint64, repeated, tag = "2")]
    closed: Vec<u64>,
}

#[derive(Clone, PartialEq, Eq, prost::Message)]
struct EraEnds {
    /// One for each feed. Empty unless the era has ended.
    #[prost(uint64, repeated, tag = "1")]
    offsets: Vec<u64>,
}

impl FeedEra {
    pub fn from_id(number: u64) -> Option<Self> {
        (1..IDS_BELOW).contains(&number).then_some(Self(number))
    }

    pub fn id(self) -> u64 {
        self.0
    }

    /// The era of all events that were read before this call.
    pub async fn current(journal: &Journal) -> Result<Self, StoreError> {
        loop {
            let mut eras = HostRecord::<UnendedEras>::read(journal, RecordKey::FeedEras).await?;
            if let Some(id) = eras.value.open {
                return Ok(Self(id));
            }
            let random = getrandom::u64().unwrap_or_else(|_| clock::unix_nanos());
            let id = (random % IDS_BELOW).max(1);
            eras.value.open = Some(id);
            if eras.store(journal).await? {
                return Ok(Self(id));
            }
        }
    }

    /// Whether the feeds of this store have reached these offsets in this era, as far as it has ended.
    pub async fn includes(self, journal: &Journal, offsets: &[u64]) -> Result<bool, StoreError> {
        // In this order, because an era leaves the first record after it has got the second.
        let unended = HostRecord::<UnendedEras>::read(journal, RecordKey::FeedEras).await?.value;
        let ends = HostRecord::<EraEnds>::read(journal, RecordKey::FeedEra(self.0)).await?.value;
        if ends.offsets.is_empty() {
            return Ok(unended.open == Some(self.0) || unended.closed.contains(&self.0));
        }
        Ok(offsets.iter().zip(&ends.offsets).all(|(offset, end)| offset <= end))
    }
}

/// A process must call this before it writes its first event. Other nodes may be writing and reading meanwhile.
pub async fn end_feed_era(journal: &Journal) -> Result<(), StoreError> {
    // The era is closed before its ends are read. Otherwise another node's reader could pass them within the era.
    let close = |eras: &mut UnendedEras| eras.closed.extend(eras.open.take());
    HostRecord::change(journal, RecordKey::FeedEras, close).await?;
    let closed = HostRecord::<UnendedEras>::read(journal, RecordKey::FeedEras).await?.value.closed;
    if closed.is_empty() {
        return Ok(());
    }

    let ends = by_shard(journal.feed_ends().await?);
    let end_of = |feed| ends.get(&Shard(feed)).copied().unwrap_or(FEED_START);
    let offsets: Vec<u64> = (0..journal.feeds()).map(end_of).collect();
    // A node that was faster may have written events since, so its record stays.
    let record = |ends: &mut EraEnds| {
        if ends.offsets.is_empty() {
            ends.offsets.clone_from(&offsets);
        }
    };
    for id in &closed {
        HostRecord::change(journal, RecordKey::FeedEra(*id), record).await?;
    }
    let remove = |eras: &mut UnendedEras| eras.closed.retain(|id| !closed.contains(id));
    HostRecord::change(journal, RecordKey::FeedEras, remove).await
}
