//! How far a group has read the feed of one shard, as its node remembers it.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use crate::limits;
use crate::reader::entity_events::EntityEvents;
use stead_common::clock::{self, Instant};
use stead_common::failure_rule::retry_pause;
use stead_common::{Address, Seq, Shard, shrunk};
use stead_journal::{Fence, GroupPosition, JournalNews, Laggard, PostedPosition};
use stead_tables::TablePosition;

pub use stead_registry::group_record::FEED_START;

pub struct ShardPosition {
    pub fence: Fence,
    /// All events below its offset are consumed, except those of laggards. Only a view uses the rest.
    pub at: TablePosition,
    /// Whether the store has a position of the group in this shard.
    pub is_stored: bool,
    /// Events that are missing before this offset are no gap.
    pub owed_from: u64,
    /// It has passed an offset without an event since it was last at the end of the feed.
    pub has_passed_hole: bool,
    pub laggards: BTreeMap<Address, Laggard>,
    /// The notifier's count before the feed was read to its end. None has it read again.
    pub at_end: Option<u64>,
    /// The events that the group asks for next, and whether it got all that it asked for last.
    pub page_events: usize,
    pub is_behind: bool,
    /// Its last page ended before the feed did, by events or by bytes.
    pub has_more: bool,
    pub stepped_at: Option<Instant>,
    /// Set after a fault of the store or the journal.
    pub retry_at: Option<Instant>,
    pub failures: u32,
    /// A step has failed, perhaps because of this shard. So the next one has no others.
    pub is_suspect: bool,
}

impl ShardPosition {
    pub fn new(fence: Fence, at: TablePosition, is_stored: bool) -> Self {
        Self {
            fence,
            at,
            is_stored,
            owed_from: FEED_START,
            has_passed_hole: false,
            laggards: BTreeMap::new(),
            at_end: None,
            page_events: limits::GROUP_PAGE_EVENTS_MIN,
            is_behind: false,
            has_more: false,
            stepped_at: None,
            retry_at: None,
            failures: 0,
            is_suspect: false,
        }
    }

    pub fn shard(&self) -> Shard {
        self.fence.shard
    }

    /// Whether the feed may have unread events of the group's journal.
    pub fn has_news(&self, news: &JournalNews) -> bool {
        self.at_end < Some(news.outlook(self.fence, self.at.offset).last_news)
    }

    pub fn posted(&self) -> PostedPosition {
        PostedPosition {
            fence: self.fence,
            offset: self.at.offset,
            at_end: self.at_end,
            has_laggards: self.waiting().next().is_some(),
        }
    }

    /// Removes the events of the feed that were consumed already, and notes whether the others follow one that fails.
    pub fn sift(&self, entity: &mut EntityEvents) {
        // The feed has brought the laggard's first event before, so this one is of another life.
        let begins_again = entity.next == Seq(1);
        if let Some(laggard) = self.laggards.get(&entity.address).filter(|_| !begins_again) {
            entity.events.retain(|event| event.seq >= laggard.next);
            entity.is_blocked = !is_recovered(laggard);
            entity.next =
                if entity.is_blocked { laggard.next } else { entity.next.max(laggard.next) };
        }
    }

    pub fn waiting(&self) -> impl Iterator<Item = &Laggard> {
        self.laggards.values().filter(|laggard| !is_recovered(laggard))
    }

    /// How many entities lag behind.
    pub fn lagging(&self) -> usize {
        self.waiting().count()
    }

    /// Ends all pauses after failures: a newer module may have repaired their cause.
    pub fn forgive(&mut self) {
        (self.retry_at, self.failures) = (None, 0);
        self.laggards.values_mut().for_each(|laggard| laggard.due_ms = 0);
    }

    /// Returns the pause before the next step.
    pub fn back_off(&mut self, is_suspect: bool, max: Duration) -> Duration {
        self.failures = self.failures.saturating_add(1);
        let wait = retry_pause(self.failures, limits::CONSUMER_RETRY_AFTER, max, None);
        (self.retry_at, self.is_behind) = (Some(clock::now() + wait), false);
        if is_suspect {
            (self.is_suspect, self.page_events) = (true, limits::GROUP_PAGE_EVENTS_MIN);
        }
        wait
    }

    /// When the next laggard is due, milliseconds since 1970.
    pub fn next_due_ms(&self) -> Option<u64> {
        self.waiting().map(due_ms).min()
    }

    pub fn is_due(&self) -> bool {
        self.next_due_ms().is_some_and(|due| due <= clock::unix_ms())
    }

    pub fn failed(
        &self,
        address: Address,
        next: Seq,
        tries: u32,
        mut error: String,
        asked: Option<Duration>,
    ) -> Laggard {
        error.truncate(error.floor_char_boundary(limits::LAGGARD_ERROR_BYTES_MAX));
        let longest = shrunk!(limits::LAGGARD_BACKOFF_MAX, limits::LAGGARD_BACKOFF_MIN);
        let wait = retry_pause(tries, limits::LAGGARD_BACKOFF_MIN, longest, asked)
            .min(limits::LAGGARD_BACKOFF_MAX);
        let wait_ms = wait.as_millis() as u64;
        tracing::warn!(%address, event = %next, tries, wait_ms, error, "an event could not be consumed");
        let due_ms = clock::unix_ms() + wait_ms;
        Laggard { shard: self.shard(), address, next, tries, due_ms, error }
    }
}

/// A time beyond the longest backoff is from a clock that was ahead.
pub fn due_ms(laggard: &Laggard) -> u64 {
    let wait = Duration::from_millis(laggard.due_ms.saturating_sub(clock::unix_ms()));
    if wait > limits::LAGGARD_BACKOFF_MAX { 0 } else { laggard.due_ms }
}

/// Whether the entity has caught up with its own journal. The feed may still bring events that it
/// has consumed.
pub fn is_recovered(laggard: &Laggard) -> bool {
    laggard.tries == 0
}

/// How many events of the feeds a group has not read.
pub fn behind(ends: &[GroupPosition], positions: &HashMap<Shard, u64>) -> u64 {
    let position = |end: &GroupPosition| positions.get(&end.shard).copied().unwrap_or(FEED_START);
    ends.iter().map(|end| end.offset.saturating_sub(position(end))).sum()
}

pub fn by_shard(positions: Vec<GroupPosition>) -> HashMap<Shard, u64> {
    positions.into_iter().map(|position| (position.shard, position.offset)).collect()
}
