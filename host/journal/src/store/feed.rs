//! The feed: all events in the order in which they were stored, and the positions of consumer
//! groups.

use async_trait::async_trait;

use crate::error::StoreError;
use stead_common::{Address, Fence, JournalName, Message, Seq, Shard};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FeedEntry {
    /// The event's place in the feed. Offsets begin at 1 and rise, with gaps.
    pub offset: u64,
    pub address: Address,
    pub seq: Seq,
    pub at_ms: u64,
    pub event: Message,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FeedPage {
    /// Events of all journals, in order, without those that were forgotten.
    pub entries: Vec<FeedEntry>,
    /// Where the next page begins. No later event gets an offset below it.
    pub next_offset: u64,
    /// Events that are left out because they cannot be read.
    pub damaged: Vec<(Address, Seq)>,
}

impl FeedPage {
    pub(crate) fn empty(from_offset: u64) -> Self {
        Self { next_offset: from_offset.max(1), ..Self::default() }
    }

    /// How many of the offsets that it has passed have no event.
    pub fn holes(&self, from_offset: u64) -> u64 {
        self.next_offset
            .saturating_sub(from_offset.max(1))
            .saturating_sub(self.entries.len() as u64)
    }
}

/// The events of one journal in a stretch of a feed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FilteredPage {
    /// The events of other journals count among its holes.
    pub page: FeedPage,
    /// Whether it is known to reach the end of the feed.
    pub is_last: bool,
    /// The event with which the stretch ends, if that is of another journal. Its data may be left out.
    pub other: Option<FeedEntry>,
}

/// Where to read in one of several feeds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FeedRead {
    pub shard: Shard,
    pub from_offset: u64,
    pub limit: usize,
}

/// Who wrote the newest events of a feed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WritersPage {
    /// Each entity once, the one that wrote last first.
    pub writers: Vec<Address>,
    /// Where the page before this one ends. The same as `from` if there is none.
    pub below: u64,
}

/// How far a group has read the feed of a shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GroupPosition {
    pub shard: Shard,
    /// The group has consumed all events below this offset, except those of laggards.
    pub offset: u64,
}

/// An entity whose events are consumed separately after one failed, until it has caught up.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Laggard {
    pub shard: Shard,
    pub address: Address,
    /// The event to consume next.
    pub next: Seq,
    /// Failed tries of that event.
    pub tries: u32,
    /// When the next try is due, milliseconds since 1970.
    pub due_ms: u64,
    pub error: String,
}

/// A step of a group in a shard: the new position and all that follows from it, in one
/// transaction.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Checkpoint {
    /// 1 to 256 bytes.
    pub group: String,
    pub shard: Shard,
    /// The position before the step; 0 if the group has none in this shard. If the group is
    /// elsewhere, the store refuses the step with [`StoreError::Moved`].
    pub expected_offset: u64,
    /// The position after the step, at least 1. It may be the same, or lower.
    pub offset: u64,
    /// New or changed laggards. They belong to this shard, whatever their own field says.
    pub laggards: Vec<Laggard>,
    /// Entities to remove from the laggards.
    pub caught_up: Vec<Address>,
}

impl Checkpoint {
    pub(super) fn rows(&self) -> usize {
        1 + self.laggards.len() + self.caught_up.len()
    }

    pub(super) fn bytes(&self) -> usize {
        let address =
            |address: &Address| address.journal.as_str().len() + address.id.as_str().len();
        let laggards = self.laggards.iter().map(|l| 32 + address(&l.address) + l.error.len());
        let caught_up = self.caught_up.iter().map(address);
        self.group.len() + laggards.chain(caught_up).sum::<usize>()
    }
}

#[async_trait]
pub trait FeedStore {
    /// The number of feeds: one for each shard, or a single one with the events of all shards,
    /// which is the feed of shard 0.
    fn feeds(&self) -> u32 {
        1
    }

    /// Events of a shard's feed from an offset on: at most `limit` of them and about `bytes_max`
    /// bytes, but at least one if there is one.
    async fn feed(
        &self,
        shard: Shard,
        from_offset: u64,
        limit: usize,
        bytes_max: usize,
    ) -> Result<FeedPage, StoreError>;

    /// As [`feed`](Self::feed) for the first of several shards, with about `bytes_max` bytes together. Each page comes with
    /// whether it is known to reach the end of its feed.
    async fn feed_pages(
        &self,
        reads: &[FeedRead],
        mut bytes_max: usize,
    ) -> Result<Vec<(FeedPage, bool)>, StoreError> {
        let mut pages = Vec::new();
        for read in reads {
            let page = self.feed(read.shard, read.from_offset, read.limit, bytes_max).await?;
            let bytes: usize = page.entries.iter().map(|entry| entry.event.size()).sum();
            let is_last = page.next_offset <= read.from_offset;
            pages.push((page, is_last));
            let Some(left) = bytes_max.checked_sub(bytes) else { break };
            bytes_max = left;
        }
        Ok(pages)
    }

    /// As [`feed_pages`](Self::feed_pages) for the events of one journal. A page may be empty before the end of its feed.
    async fn journal_pages(
        &self,
        journal: &JournalName,
        reads: &[FeedRead],
        bytes_max: usize,
    ) -> Result<Vec<FilteredPage>, StoreError> {
        let mut pages = Vec::new();
        for (mut page, is_last) in self.feed_pages(reads, bytes_max).await? {
            let other = page.entries.pop_if(|entry| entry.address.journal != *journal);
            page.entries.retain(|entry| entry.address.journal == *journal);
            pages.push(FilteredPage { page, is_last, other });
        }
        Ok(pages)
    }

    /// Where the last commit of this process to a feed has left its end. MUST be none if that is not certain.
    fn commit_end(&self, feed: Shard) -> Option<u64>;

    /// The entities that wrote the newest `limit` events of a shard's feed, from the offset `from` on and below
    /// the offset `below`. Reads no events.
    async fn writers(
        &self,
        shard: Shard,
        from: u64,
        below: u64,
        limit: usize,
    ) -> Result<WritersPage, StoreError>;

    /// The positions behind the newest event of each feed. Each feed costs a look-up.
    async fn feed_ends(&self) -> Result<Vec<GroupPosition>, StoreError>;

    /// The same for these feeds only.
    async fn ends_of(&self, feeds: &[Shard]) -> Result<Vec<GroupPosition>, StoreError> {
        let mut ends = self.feed_ends().await?;
        ends.retain(|end| feeds.contains(&end.shard));
        Ok(ends)
    }

    /// Changes once the node has reached a promoted standby, or a database that was recovered to an earlier time.
    fn timeline(&self) -> Option<String> {
        None
    }

    /// The halted shards whose loss an operator has accepted. They stay halted until [`end_halt`](Self::end_halt).
    async fn accepted_losses(&self) -> Result<Vec<Fence>, StoreError> {
        Ok(Vec::new())
    }

    /// Lets nodes claim such a shard. MUST change nothing at another epoch, because the shard may have a new loss.
    async fn end_halt(&self, _fence: Fence) -> Result<(), StoreError> {
        Ok(())
    }

    /// Names of groups that have a position, ordered (bytewise): at most `limit`, beginning after
    /// `after`.
    async fn groups(&self, after: Option<&str>, limit: usize) -> Result<Vec<String>, StoreError>;

    /// The positions of a group, without the shards in which it has not begun.
    async fn group_positions(&self, group: &str) -> Result<Vec<GroupPosition>, StoreError>;

    /// Laggards of a group in these shards, the next to be due first: at most `limit`.
    async fn laggards(
        &self,
        group: &str,
        shards: &[Shard],
        limit: usize,
    ) -> Result<Vec<Laggard>, StoreError>;

    /// Gives a group these positions in the shards in which it has none, all at once and without a fence.
    async fn begin_group(&self, group: &str, positions: &[GroupPosition])
    -> Result<(), StoreError>;

    /// Deletes the positions and laggards of a group. The group must not consume meanwhile.
    async fn delete_group(&self, group: &str) -> Result<(), StoreError>;
}
