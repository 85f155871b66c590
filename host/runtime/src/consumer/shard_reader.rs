//! Reads the feed of one shard for one group, step by step. A step consumes a page of events, or
//! tries laggards again, and stores the result as one checkpoint.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use crate::consumer::entity_events::{self, EntityEvents};
use crate::consumer::subscription::Subscription;
use crate::consumer::target::{self, ConsumeResult};
use crate::request::Caller;
use stead_common::telemetry::{GroupLabels, Metrics};
use stead_common::{Address, Seq, Shard, backoff, clock, limits};
use stead_journal::{
    Checkpoint, Fence, GroupPosition, Journal, Laggard, ShardChange, ShardWrite, StoreError,
};

/// The first offset of every feed.
pub const FEED_START: u64 = 1;

/// How far a group has read the feed of a shard.
pub struct ShardPosition {
    pub fence: Fence,
    /// All events below it are consumed, except those of laggards.
    pub offset: u64,
    /// Whether the store has a position of the group in this shard.
    pub is_stored: bool,
    /// Whether the position is stored even before the first event, to show that the shard is read.
    pub is_announced: bool,
    pub laggards: BTreeMap<Address, Laggard>,
    /// The shard's count of news when the feed was read to its end; none: not yet.
    pub at_end: Option<u64>,
    /// Set after a fault of the store or the journal.
    pub retry_at: Option<clock::Instant>,
    pub failures: u32,
}

/// Why a step made no progress.
pub enum StepError {
    /// The stored position is another one than expected: read it again.
    Lost,
    /// The store cannot be read, or too many entities would lag behind if the group went on.
    Stuck(String),
}

impl From<StoreError> for StepError {
    fn from(error: StoreError) -> Self {
        Self::Stuck(error.to_string())
    }
}

/// Cheap to clone.
#[derive(Clone)]
pub struct ShardReader {
    pub subscription: Subscription,
    pub caller: Arc<dyn Caller>,
    pub journal: Journal,
    pub metrics: Metrics,
}

impl ShardReader {
    /// `news` is the shard's count of news from before the call. Returns whether there may be more to
    /// do at once.
    pub async fn step(&self, position: &mut ShardPosition, news: u64) -> Result<bool, StepError> {
        if position.must_store_beginning() {
            self.store(position, position.offset, Checkpoint::default()).await?;
        }
        let has_retried = self.retry(position).await?;
        if position.at_end == Some(news) {
            return Ok(has_retried);
        }
        self.next_page(position, news).await
    }

    async fn next_page(&self, position: &mut ShardPosition, news: u64) -> Result<bool, StepError> {
        let (limit, bytes) = (limits::FEED_PAGE_EVENTS, limits::FEED_PAGE_BYTES);
        let page = self.journal.feed(position.shard(), position.offset, limit, bytes).await?;
        if page.next_offset == position.offset {
            position.at_end = Some(news);
            return self.forget_recovered(position).await.map(|()| false);
        }
        let mut entities = entity_events::by_entity(&self.subscription.journal, page.entries);
        entities.retain_mut(|events| position.takes(events));
        let mut checkpoint = Checkpoint::default();
        for ConsumeResult { address, next, fault, row, .. } in self.consume(entities).await {
            checkpoint.rows.extend(row);
            match fault {
                Some(error) => checkpoint.laggards.push(position.failed(address, next, 1, error)),
                None if position.laggards.contains_key(&address) => {
                    checkpoint.caught_up.push(address);
                }
                None => {}
            }
        }
        if position.laggards.len() + checkpoint.laggards.len() > limits::LAGGARDS_MAX
            && let Some(laggard) = checkpoint.laggards.first()
        {
            return Err(StepError::Stuck(laggard.error.clone()));
        }
        self.store(position, page.next_offset, checkpoint).await.map(|()| true)
    }

    /// Tries the laggards that are due, with events from their own journals. Returns whether any were.
    async fn retry(&self, position: &mut ShardPosition) -> Result<bool, StepError> {
        let now_ms = clock::unix_ms();
        let due = position.waiting().filter(|laggard| laggard.due_ms <= now_ms);
        let due = due.take(limits::LAGGARDS_TRIED_AT_ONCE);
        let due: Vec<(Address, Seq)> = due.map(|one| (one.address.clone(), one.next)).collect();
        if due.is_empty() {
            return Ok(false);
        }
        let mut entities = Vec::new();
        let mut unfinished = HashSet::new();
        for (address, next) in due {
            let (limit, bytes) = (limits::LAGGARD_PAGE_EVENTS, limits::FEED_PAGE_BYTES);
            let page = self.journal.events(&address, next, limit, bytes).await?;
            if page.more {
                unfinished.insert(address.clone());
            }
            entities.push(EntityEvents { address, next, events: page.events });
        }
        let mut checkpoint = Checkpoint::default();
        for ConsumeResult { address, next, fault, row, .. } in self.consume(entities).await {
            checkpoint.rows.extend(row);
            let laggard = match fault {
                Some(error) => {
                    // Tries are counted for one event.
                    let same = position.laggards.get(&address).filter(|before| before.next == next);
                    let tries = same.map_or(1, |before| before.tries.saturating_add(1));
                    position.failed(address, next, tries, error)
                }
                None => {
                    let tries = u32::from(unfinished.contains(&address));
                    let shard = position.shard();
                    Laggard { shard, address, next, tries, due_ms: 0, error: String::new() }
                }
            };
            checkpoint.laggards.push(laggard);
        }
        self.store(position, position.offset, checkpoint).await.map(|()| true)
    }

    async fn consume(&self, entities: Vec<EntityEvents>) -> Vec<ConsumeResult> {
        let events: usize = entities.iter().map(|entity| entity.events.len()).sum();
        let results =
            target::consume(&self.subscription, &self.caller, &self.journal, entities).await;
        let left: usize = results.iter().map(|result| result.left).sum();
        let labels = GroupLabels { group: self.subscription.group.clone() };
        self.metrics.consumed_events.get_or_create(&labels).inc_by((events - left) as u64);
        let faults = results.iter().filter(|result| result.fault.is_some()).count();
        if faults > 0 {
            self.metrics.consumer_faults.get_or_create(&labels).inc_by(faults as u64);
        }
        results
    }

    /// Goes on at another offset, without the laggards.
    pub async fn reset(&self, position: &mut ShardPosition, offset: u64) -> Result<(), StepError> {
        let caught_up = position.laggards.keys().cloned().collect();
        position.at_end = None;
        position.retry_at = None;
        self.store(position, offset, Checkpoint { caught_up, ..Checkpoint::default() }).await
    }

    /// Goes on behind the event at which a laggard fails.
    pub async fn skip(
        &self,
        position: &mut ShardPosition,
        laggard: Laggard,
    ) -> Result<(), StepError> {
        let laggard = Laggard { next: laggard.next.plus(1), tries: 1, due_ms: 0, ..laggard };
        let checkpoint = Checkpoint { laggards: vec![laggard], ..Checkpoint::default() };
        self.store(position, position.offset, checkpoint).await
    }

    /// At the end of the feed, recovered laggards are like all other entities.
    async fn forget_recovered(&self, position: &mut ShardPosition) -> Result<(), StepError> {
        let recovered = position.laggards.values().filter(|laggard| is_recovered(laggard));
        let caught_up: Vec<Address> = recovered.map(|laggard| laggard.address.clone()).collect();
        if caught_up.is_empty() {
            return Ok(());
        }
        let checkpoint = Checkpoint { caught_up, ..Checkpoint::default() };
        self.store(position, position.offset, checkpoint).await
    }

    /// Moves the position to `offset`, with the laggards and rows of the checkpoint.
    async fn store(
        &self,
        position: &mut ShardPosition,
        offset: u64,
        checkpoint: Checkpoint,
    ) -> Result<(), StepError> {
        let (laggards, caught_up) = (checkpoint.laggards.clone(), checkpoint.caught_up.clone());
        let keys: Vec<String> = checkpoint.rows.iter().map(|row| row.key.clone()).collect();
        let change = ShardChange::Checkpoint(Checkpoint {
            group: self.subscription.group.to_string(),
            shard: position.shard(),
            expected_offset: if position.is_stored { position.offset } else { 0 },
            offset,
            ..checkpoint
        });
        let commit = self.journal.shard_write(ShardWrite { fence: position.fence, change });
        commit.wait().await.map_err(|_| StepError::Lost)?;
        if self.subscription.service.view.is_some() {
            let keys: Vec<&str> = keys.iter().map(String::as_str).collect();
            self.journal.change_watchers().view_stored(&self.subscription.group, &keys);
        }
        position.offset = offset;
        position.is_stored = true;
        for laggard in laggards {
            position.laggards.insert(laggard.address.clone(), laggard);
        }
        for address in caught_up {
            position.laggards.remove(&address);
        }
        Ok(())
    }
}

impl ShardPosition {
    pub fn shard(&self) -> Shard {
        self.fence.shard
    }

    /// A group that begins in the middle would begin elsewhere after a restart.
    pub fn must_store_beginning(&self) -> bool {
        !self.is_stored && (self.is_announced || self.offset != FEED_START)
    }

    /// Whether to consume events of the feed now. Removes those that were consumed already.
    fn takes(&self, entity: &mut EntityEvents) -> bool {
        match self.laggards.get(&entity.address) {
            None => true,
            Some(laggard) if is_recovered(laggard) => {
                entity.events.retain(|event| event.seq >= laggard.next);
                entity.next = entity.next.max(laggard.next);
                !entity.events.is_empty()
            }
            // A laggard's events are read from its own journal.
            Some(_) => false,
        }
    }

    fn waiting(&self) -> impl Iterator<Item = &Laggard> {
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

    /// When the next laggard is due, milliseconds since 1970.
    pub fn next_due_ms(&self) -> Option<u64> {
        self.waiting().map(|laggard| laggard.due_ms).min()
    }

    pub fn is_due(&self) -> bool {
        self.next_due_ms().is_some_and(|due| due <= clock::unix_ms())
    }

    fn failed(&self, address: Address, next: Seq, tries: u32, mut error: String) -> Laggard {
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
