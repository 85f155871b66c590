//! Reads the feeds of shards for one group, step by step. A step consumes a page of events, or tries laggards again, and
//! stores the result in one transaction. A consumer takes one shard at a time, and a view many.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use crate::consumer::target::{self, EventOutlets};
use crate::limits;
use crate::reader::entity_events::{self, EntityEvents};
use crate::reader::gaps;
use crate::reader::notes::GroupNotes;
use crate::reader::shard_position::{ShardPosition, due_ms, is_recovered};
use crate::reader::step_error::StepError;
use crate::reader::stores::GroupStores;
use crate::reader::subscription::Subscription;
use crate::view::projection::ConsumeResult;
use stead_common::telemetry::{GroupLabels, Metrics};
use stead_common::{Address, Seq, clock, shrunk};
use stead_journal::{Checkpoint, FeedEntry, FeedPage, FeedRead, Laggard, ShardChange, ShardWrite};
use stead_registry::Registry;
use stead_registry::kind::ending;
use stead_tables::{FeedMark, RowWrite, TablePosition, TableStep};

#[derive(Clone)]
pub struct ShardReader {
    pub subscription: Subscription,
    pub registry: Registry,
    pub outlets: EventOutlets,
    pub stores: GroupStores,
    pub metrics: Metrics,
    pub notes: Arc<GroupNotes>,
}

/// What a step changes in one shard.
struct ShardStep<'p> {
    position: &'p mut ShardPosition,
    change: TableStep,
    rows: Vec<RowWrite>,
    /// Each entity that has one, with its event after it.
    gaps: Vec<(Address, Seq)>,
    /// The count of news, if the step reaches the end of the feed.
    reaches: Option<u64>,
}

impl<'p> ShardStep<'p> {
    fn new(position: &'p mut ShardPosition) -> Self {
        let change =
            TableStep { position: position.at, laggards: Vec::new(), caught_up: Vec::new() };
        Self { position, change, rows: Vec::new(), gaps: Vec::new(), reaches: None }
    }
}

impl ShardReader {
    /// Returns whether there may be more to do at once.
    pub async fn step(&self, positions: &mut [ShardPosition]) -> Result<bool, StepError> {
        let mut has_retried = false;
        for position in positions.iter_mut() {
            (position.retry_at, position.is_behind) = (None, false);
            if !position.is_stored {
                self.store(vec![ShardStep::new(position)]).await?;
            }
            has_retried |= self.retry(position).await?;
        }
        let has_read = self.next_pages(positions).await?;
        for position in positions.iter_mut().filter(|it| it.retry_at.is_none()) {
            if position.failures > 0 {
                self.notes.end_stall();
            }
            (position.failures, position.is_suspect) = (0, false);
        }
        Ok((has_retried || has_read) && positions.iter().all(|it| it.retry_at.is_none()))
    }

    async fn next_pages(&self, positions: &mut [ShardPosition]) -> Result<bool, StepError> {
        let journal = &self.stores.journal;
        let is_careful = positions.iter().any(|it| it.is_suspect);
        // The count is from before the read.
        let open = positions.iter_mut().map(|it| (journal.feed_notifier().of(it.shard()), it));
        let open: Vec<_> = open.filter(|(news, it)| it.at_end != Some(*news)).collect();
        let is_view = self.subscription.table().is_some();
        // A whole page could wait for minutes, and a crash would repeat all of it.
        let mut methods = self.subscription.service.methods.values();
        let is_limited = methods.any(|it| it.consume().is_some() && it.limit.is_some());
        let most = if is_limited { limits::CONSUMED_AT_ONCE_MAX } else { limits::FEED_PAGE_EVENTS };
        let read = |(_, it): &(u64, &mut ShardPosition)| {
            let limit = if is_view { it.page_events } else { most };
            FeedRead { shard: it.shard(), from_offset: it.at.offset, limit }
        };
        let reads: Vec<FeedRead> = open.iter().map(read).collect();
        if reads.is_empty() {
            return Ok(false);
        }
        let pages = journal.feed_pages(&reads, limits::FEED_PAGE_BYTES).await?;
        let (mut steps, mut entities, mut places) = (Vec::new(), Vec::new(), HashMap::new());
        for ((news, position), (page, is_last)) in open.into_iter().zip(pages) {
            let mut step =
                ShardStep { reaches: is_last.then_some(news), ..ShardStep::new(position) };
            step.change.position.offset = page.next_offset;
            if let Some(last) = page.entries.last().filter(|_| is_view) {
                step.change.position.mark = FeedMark::of(last);
            }
            let found = self.unread(&mut step, page).await?;
            places.extend(found.iter().map(|it| (it.address.clone(), steps.len())));
            entities.extend(found);
            steps.push(step);
        }
        let results = self.consume(entities, is_careful).await?;
        let bytes: usize = results.iter().map(|it| it.bytes).sum();
        for ConsumeResult { address, next, fault, retry_after, row, stays_blocked, .. } in results {
            let Some(step) = places.get(&address).and_then(|at| steps.get_mut(*at)) else {
                continue;
            };
            step.rows.extend(row);
            match fault {
                Some(error) => step.change.laggards.push(step.position.failed(
                    address,
                    next,
                    1,
                    error,
                    retry_after,
                )),
                None if !stays_blocked && step.position.laggards.contains_key(&address) => {
                    step.change.caught_up.push(address)
                }
                None => {}
            }
        }
        steps.retain_mut(|step| self.complete(step, bytes));
        let has_more = steps.iter().any(|step| step.reaches.is_none());
        self.store(steps).await.map(|()| has_more)
    }

    /// The events of a page that are to be consumed now. Those of a laggard are read from its own journal later.
    async fn unread(
        &self,
        step: &mut ShardStep<'_>,
        page: FeedPage,
    ) -> Result<Vec<EntityEvents>, StepError> {
        let (position, of) = (&mut *step.position, &self.subscription.journal);
        position.has_passed_hole |= page.holes(position.at.offset) > 0;
        let (journal, is_view) = (&self.stores.journal, self.subscription.table().is_some());
        let (mut after_gaps, mut beginnings) = (HashMap::new(), HashMap::new());
        if position.has_passed_hole {
            let is_next = |it: &&FeedEntry| {
                let laggard = position.laggards.get(&it.address);
                it.address.journal == *of
                    && laggard.is_none_or(|laggard| is_recovered(laggard) && it.seq > laggard.next)
            };
            let (owed, older) =
                page.entries.iter().filter(is_next).partition(|it| it.offset >= position.owed_from);
            after_gaps = Box::pin(gaps::after_gaps(journal, owed)).await?;
            // Events that were forgotten before a view began can be deleted while it reads them, tombstones too.
            if is_view {
                beginnings = Box::pin(gaps::after_forgotten(journal, older)).await?;
            }
        }
        let mut found = entity_events::by_entity(of, page.entries);
        found.retain_mut(|entity| {
            position.sift(entity);
            !entity.events.is_empty() && (!entity.is_blocked || is_view)
        });
        for entity in &mut found {
            if let Some(seq) = beginnings.get(&entity.address) {
                entity.begin_life_at(*seq);
            }
            if let Some(seq) = after_gaps.get(&entity.address) {
                Box::pin(self.pass_gap(step, entity, *seq)).await?;
            }
        }
        let damaged = page.damaged.into_iter().filter(|(address, _)| address.journal == *of);
        step.gaps.extend(damaged.map(|(address, seq)| (address, seq.plus(1))));
        Ok(found)
    }

    /// The entity's events before `seq` are gone. Waiting would not bring them back, so the group goes on and says so.
    async fn pass_gap(
        &self,
        step: &mut ShardStep<'_>,
        entity: &mut EntityEvents,
        seq: Seq,
    ) -> Result<(), StepError> {
        if self.subscription.table().is_some() {
            // A view needs no events of a life that has ended.
            let has_ended =
                entity.events.iter().any(|it| it.seq >= seq && ending::reason(&it.event).is_some());
            if has_ended && !self.notes.keeps_rows() {
                return Ok(());
            }
            if gaps::hides_deletion(&self.stores.journal, &entity.address, seq).await? {
                entity.begin_life_at(seq);
            }
        }
        step.gaps.push((entity.address.clone(), seq));
        Ok(())
    }

    /// Returns whether the step is to be stored. `bytes` are those of the rows of all shards.
    fn complete(&self, step: &mut ShardStep, bytes: usize) -> bool {
        let ShardStep { position, change, reaches, .. } = step;
        if position.laggards.len() + change.laggards.len() > limits::LAGGARDS_MAX
            && let Some(laggard) = change.laggards.first()
        {
            let wait = position.back_off(true, limits::CONSUMER_RETRY_AFTER_MAX);
            self.log_failure(position, &laggard.error, wait);
            return false;
        }
        let read = (change.position.offset - position.at.offset) as usize;
        position.has_more = reaches.is_none();
        position.is_behind = position.has_more && read >= position.page_events;
        let wanted = if bytes > limits::VIEW_STEP_ROW_BYTES_MAX / 8 {
            read / 2
        } else {
            read.saturating_mul(4)
        };
        position.page_events =
            wanted.clamp(limits::VIEW_PAGE_EVENTS_MIN, limits::VIEW_PAGE_EVENTS_MAX);
        if reaches.is_some() {
            // At the end of the feed, recovered laggards are like all other entities.
            let has_changed = |address: &Address| {
                change.caught_up.contains(address)
                    || change.laggards.iter().any(|it| it.address == *address)
            };
            let recovered = position
                .laggards
                .values()
                .filter(|it| is_recovered(it) && !has_changed(&it.address));
            let recovered: Vec<Address> = recovered.map(|it| it.address.clone()).collect();
            change.caught_up.extend(recovered);
        }
        let is_change = read > 0 || !change.caught_up.is_empty();
        if !is_change {
            position.at_end = *reaches;
            position.has_passed_hole &= reaches.is_none();
        }
        is_change
    }

    pub fn log_failure(&self, position: &ShardPosition, reason: &str, wait: Duration) {
        let group = self.subscription.group.clone();
        tracing::warn!(group = &*group, shard = %position.shard(), reason, ?wait, "a group makes no progress");
        self.metrics.consumer_step_failures.get_or_create(&GroupLabels { group }).inc();
        if position.failures >= limits::CONSUMER_STALL_FAILURES_MIN {
            self.notes.note_stall(reason);
        }
    }

    /// Tries the laggards that are due, with events from their own journals. Returns whether any were.
    async fn retry(&self, position: &mut ShardPosition) -> Result<bool, StepError> {
        let now_ms = clock::unix_ms();
        let due = position.waiting().filter(|laggard| due_ms(laggard) <= now_ms);
        let due = due.take(limits::LAGGARDS_TRIED_AT_ONCE);
        let due: Vec<(Address, Seq)> = due.map(|one| (one.address.clone(), one.next)).collect();
        if due.is_empty() {
            return Ok(false);
        }
        let mut step = ShardStep::new(position);
        let mut entities = Vec::new();
        let mut unfinished = HashSet::new();
        for (address, next) in due {
            let (limit, bytes) = (shrunk!(limits::LAGGARD_PAGE_EVENTS, 2), limits::FEED_PAGE_BYTES);
            let page = self.stores.journal.events(&address, next, limit, bytes).await?;
            if page.more {
                unfinished.insert(address.clone());
            }
            let first = page.events.first().map_or(next, |it| it.seq);
            let mut entity = EntityEvents::new(address, first, page.events);
            let laggard = step.position.laggards.get(&entity.address);
            entity.has_failed =
                first == next && laggard.is_some_and(|laggard| !laggard.error.is_empty());
            if first > next
                && !gaps::begins_with_tombstone(&self.stores.journal, &entity.address).await?
            {
                self.pass_gap(&mut step, &mut entity, first).await?;
            }
            entities.push(entity);
        }
        for ConsumeResult { address, next, fault, retry_after, row, .. } in
            self.consume(entities, true).await?
        {
            step.rows.extend(row);
            let laggard = match fault {
                Some(error) => {
                    // Tries are counted for one event.
                    let same =
                        step.position.laggards.get(&address).filter(|before| before.next == next);
                    let tries = same.map_or(1, |before| before.tries.saturating_add(1));
                    step.position.failed(address, next, tries, error, retry_after)
                }
                None => {
                    let tries = u32::from(unfinished.contains(&address));
                    // Only the end of the feed removes the laggard, and no further event may come.
                    step.position.at_end = None;
                    let shard = step.position.shard();
                    Laggard { shard, address, next, tries, due_ms: 0, error: String::new() }
                }
            };
            step.change.laggards.push(laggard);
        }
        self.store(vec![step]).await.map(|()| true)
    }

    pub async fn consume(
        &self,
        entities: Vec<EntityEvents>,
        is_careful: bool,
    ) -> Result<Vec<ConsumeResult>, StepError> {
        if !entities.is_empty() && self.subscription.is_outdated(&self.registry.live()) {
            return Err(StepError::Lost);
        }
        let events: usize = entities.iter().map(|entity| entity.events.len()).sum();
        let results = target::consume(
            &self.subscription,
            &self.outlets,
            &self.stores,
            &self.notes,
            entities,
            is_careful,
        )
        .await?;
        let left: usize = results.iter().map(|result| result.left).sum();
        let labels = GroupLabels { group: self.subscription.group.clone() };
        self.metrics.consumed_events.get_or_create(&labels).inc_by((events - left) as u64);
        let faults = results.iter().filter(|result| result.fault.is_some()).count();
        if faults > 0 {
            self.metrics.consumer_faults.get_or_create(&labels).inc_by(faults as u64);
        }
        Ok(results)
    }

    /// Goes on at another offset, without the laggards.
    pub async fn reset(&self, position: &mut ShardPosition, offset: u64) -> Result<(), StepError> {
        (position.at_end, position.retry_at) = (None, None);
        let mut step = ShardStep::new(position);
        step.change.position.offset = offset;
        step.change.caught_up = step.position.laggards.keys().cloned().collect();
        self.store(vec![step]).await
    }

    /// Goes on behind the event at which a laggard fails.
    pub async fn skip(
        &self,
        position: &mut ShardPosition,
        laggard: Laggard,
        row: Option<RowWrite>,
    ) -> Result<(), StepError> {
        let mut step = ShardStep::new(position);
        step.rows.extend(row);
        step.change.laggards.push(Laggard {
            next: laggard.next.plus(1),
            tries: 1,
            due_ms: 0,
            error: String::new(),
            ..laggard
        });
        self.store(vec![step]).await
    }

    async fn store(&self, steps: Vec<ShardStep<'_>>) -> Result<(), StepError> {
        let GroupStores { journal, database } = &self.stores;
        for step in &steps {
            self.notes.note_gaps(&step.gaps).await?;
        }
        if let Some(table) = self.subscription.table().filter(|_| !steps.is_empty()) {
            let changes: Vec<TableStep> = steps.iter().map(|step| step.change.clone()).collect();
            let rows: Vec<&RowWrite> = steps.iter().flat_map(|step| &step.rows).collect();
            // After an unknown outcome, the next step finds out by the positions.
            database.store(table, &changes, &rows).await?;
            let keys: Vec<&str> = rows.iter().map(|row| row.entity_id.as_str()).collect();
            journal.change_watchers().view_stored(&table.group, &keys);
        }
        for ShardStep { position, change, reaches, .. } in steps {
            let TableStep { position: at, laggards, caught_up } = change;
            if self.subscription.table().is_none() {
                let change = ShardChange::Checkpoint(Checkpoint {
                    group: self.subscription.group.to_string(),
                    shard: at.shard,
                    expected_offset: if position.is_stored { position.at.offset } else { 0 },
                    offset: at.offset,
                    laggards: laggards.clone(),
                    caught_up: caught_up.clone(),
                });
                let commit = journal.shard_write(ShardWrite { fence: position.fence, change });
                commit.wait().await.map_err(|_| StepError::Lost)?;
            }
            (position.at, position.is_stored) = (TablePosition { step: at.step + 1, ..at }, true);
            position.at_end = reaches.or(position.at_end);
            position.has_passed_hole &= reaches.is_none();
            position.laggards.extend(laggards.into_iter().map(|it| (it.address.clone(), it)));
            caught_up.iter().for_each(|address| _ = position.laggards.remove(address));
        }
        Ok(())
    }
}
