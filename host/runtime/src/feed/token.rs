//! The position that a reader of the feed keeps, and whether it still belongs to the store.

use crate::feed::eras::FeedEra;
use crate::limits;
use crate::reader::resumption;
use stead_common::Shard;
use stead_journal::{Journal, StoreError};
use stead_tables::{FeedMark, TablePosition};

#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct FeedToken {
    #[prost(uint64, repeated, tag = "1")]
    pub(super) offsets: Vec<u64>,
    #[prost(message, optional, tag = "2")]
    pub(super) newest: Option<NewestRead>,
}

/// The newest event that a reader has passed. A store that is set back loses this one first.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub(super) struct NewestRead {
    #[prost(uint32, tag = "1")]
    pub(super) shard: u32,
    /// 0 if the reader has passed no event yet.
    #[prost(uint64, tag = "2")]
    pub(super) offset: u64,
    #[prost(fixed64, tag = "3")]
    pub(super) hash: u64,
    /// The event's time, which a token replaces with its era, because earlier releases refuse a token with a new field.
    /// They take the era for an old time, and so drop it at their first event.
    #[prost(uint64, tag = "4")]
    pub(super) time_or_era: u64,
}

impl FeedToken {
    pub(super) fn era(&self) -> Option<FeedEra> {
        self.newest.and_then(|newest| FeedEra::from_id(newest.time_or_era))
    }

    /// The newest event, with its time again if the store still has the event.
    pub(super) async fn newest_in(
        &self,
        journal: &Journal,
    ) -> Result<Option<NewestRead>, StoreError> {
        let names_event = |newest: &NewestRead| newest.offset > 0 && newest.shard < journal.feeds();
        let Some(mut newest) = self.newest.filter(names_event) else {
            return Ok(None);
        };
        let page =
            journal.feed(Shard(newest.shard), newest.offset, 1, limits::FEED_PAGE_BYTES).await?;
        let event = page.entries.first().filter(|entry| entry.offset == newest.offset);
        newest.time_or_era = event.map_or(0, |entry| entry.at_ms);
        Ok(Some(newest))
    }

    /// Whether the store still has the history in which a reader came to this position during `era`.
    pub(super) async fn holds_in(
        &self,
        journal: &Journal,
        era: Option<FeedEra>,
    ) -> Result<bool, StoreError> {
        // In this order, because the ends show a loss until its shard resumes, and the era shows it from then on.
        if !resumption::has_read_this_journal(journal, &self.positions()).await? {
            return Ok(false);
        }
        match era {
            Some(era) => era.includes(journal, &self.offsets).await,
            None => Ok(true),
        }
    }

    pub(super) fn positions(&self) -> Vec<TablePosition> {
        let position = |(shard, offset): (u32, &u64)| {
            let newest = self.newest.filter(|newest| newest.shard == shard);
            let mark = newest.map(|newest| FeedMark { offset: newest.offset, hash: newest.hash });
            TablePosition {
                mark: mark.unwrap_or_default(),
                ..TablePosition::new(Shard(shard), *offset)
            }
        };
        (0..).zip(&self.offsets).map(position).collect()
    }
}
