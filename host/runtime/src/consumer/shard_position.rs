//! How far a group has read the feed of one shard, as its node remembers it.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use crate::consumer::entity_events::EntityEvents;
use crate::history;
use stead_common::clock::{self, Instant};
use stead_common::{Address, Seq, Shard, backoff, limits};
use stead_journal::{Fence, GroupPosition, Laggard, StoredEvent};
use stead_tables::TablePosition;

/// The first offset of every feed.
pub const FEED_START: u64 = 1;

pub struct ShardPosition {
    pub fence: Fence,
    /// All events below its offset are consumed, except those of laggards. Only a view uses the rest.
    pub at: TablePosition,
    /// Whether the store has a position of the group in this shard.
    pub is_stored: bool,
    pub laggards: BTreeMap<Address, Laggard>,
    /// The shard's count of news when the feed was read to its end; none: not yet.
    pub at_end: Option<u64>,
    /// The events that a view asks for next, and whether it got all that it asked for last.
    pub page_events: usize,
    pub is_behind: bool,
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
            laggards: BTreeMap::new(),
            at_end: None,
            page_events: limits::VIEW_PAGE_EVENTS_MIN,
            is_behind: false,
            stepped_at: None,
            retry_at: None,
            failures: 0,
            is_suspect: false,
        }
    }

    pub fn shard(&self) -> Shard {
        self.fence.shard
    }

    /// A group that begins in the middle would begin elsewhere after a restart.
    pub fn must_store_beginning(&self) -> bool {
        !self.is_stored && self.at.offset != FEED_START
    }

    /// Whether to consume events of the feed now. Removes those that were consumed already.
    pub fn takes(&self, entity: &mut EntityEvents, is_view: bool) -> bool {
        match self.laggards.get(&entity.address) {
            None => true,
            Some(laggard) if is_recovered(laggard) => {
                entity.events.retain(|event| event.seq >= laggard.next);
                entity.next = entity.next.max(laggard.next);
                !entity.events.is_empty()
            }
            // A laggard's events are read from its own journal. But a view needs none from before a deletion or a restore.
            Some(laggard) => {
                let is_new_start =
                    |it: &StoredEvent| it.seq >= laggard.next && history::is_of_host(&it.event);
                is_view && entity.events.iter().any(is_new_start)
            }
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
        let wait = backoff(self.failures, limits::CONSUMER_RETRY_AFTER, max);
        (self.retry_at, self.is_behind) = (Some(clock::now() + wait), false);
        if is_suspect {
            (self.is_suspect, self.page_events) = (true, limits::VIEW_PAGE_EVENTS_MIN);
        }
        wait
    }

    /// When the next laggard is due, milliseconds since 1970.
    pub fn next_due_ms(&self) -> Option<u64> {
        self.waiting().map(|laggard| laggard.due_ms).min()
    }

    pub fn is_due(&self) -> bool {
        self.next_due_ms().is_some_and(|due| due <= clock::unix_ms())
    }

    pub fn failed(&self, address: Address, next: Seq, tries: u32, mut error: String) -> Laggard {
        error.truncate(error.floor_char_boundary(limits::LAGGARD_ERROR_BYTES_MAX));
        let wait = backoff(tries, limits::LAGGARD_BACKOFF_MIN, limits::LAGGARD_BACKOFF_MAX);
        let wait_ms = wait.as_millis() as u64;
        tracing::warn!(%address, event = %next, tries, wait_ms, error, "an event could not be consumed");
        let due_ms = clock::unix_ms() + wait_ms;
        Laggard { shard: self.shard(), address, next, tries, due_ms, error }
    }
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
