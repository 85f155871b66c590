//! Reads the feeds of shards for one group, step by step. A step consumes a page of events from each of its shards, or
//! tries laggards again, and stores the result.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use crate::limits;
use crate::reader::entity_events::EntityEvents;
use crate::reader::gaps;
use crate::reader::notes::GroupNotes;
use crate::reader::shard_position::{ShardPosition, due_ms, is_recovered};
use crate::reader::sink::{ConsumeResult, EventSink, ShardStep};
use crate::reader::step_error::StepError;
use crate::reader::stores::GroupStores;
use crate::reader::subscription::Subscription;
use stead_common::telemetry::{GroupLabels, Metrics};
use stead_common::{Address, Seq, clock, shrunk};
use stead_journal::{Laggard, RunningReader};
use stead_registry::kind::ending;
use stead_tables::{RowWrite, TablePosition, TableStep};

#[derive(Clone)]
pub struct ShardReader {
    pub subscription: Subscription,
    pub sink: Arc<dyn EventSink>,
    pub running: Arc<RunningReader>,
    pub stores: GroupStores,
    pub metrics: Metrics,
    pub notes: Arc<GroupNotes>,
}

impl ShardReader {
    pub async fn step(&self, positions: &mut [ShardPosition]) -> Result<(), StepError> {
        let unstored = positions.iter_mut().filter(|position| !position.is_stored);
        let first_steps = unstored.map(ShardStep::new).collect();
        self.store(first_steps).await?;
        for position in positions.iter_mut() {
            (position.retry_at, position.is_behind) = (None, false);
            self.retry(position).await?;
        }
        self.next_pages(positions).await?;
        for position in positions.iter_mut().filter(|it| it.retry_at.is_none()) {
            if position.failures > 0 {
                self.notes.end_stall();
            }
            (position.failures, position.is_suspect) = (0, false);
        }
        Ok(())
    }

    async fn next_pages(&self, positions: &mut [ShardPosition]) -> Result<(), StepError> {
        let is_careful = positions.iter().any(|it| it.is_suspect);
        let (mut steps, pages) = self.read_pages(positions).await?;
        let mut entities = Vec::new();
        let mut places = HashMap::new();
        for (place, found) in self.unread(&mut steps, pages).await?.into_iter().enumerate() {
            places.extend(found.iter().map(|entity| (entity.address.clone(), place)));
            entities.extend(found);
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
        self.store(steps).await
    }

    /// The entity's events before `seq` are gone. Waiting would not bring them back, so the group goes on and says so.
    pub async fn pass_gap(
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
        let ShardStep { position, change, reaches, offsets, events, .. } = step;
        if position.laggards.len() + change.laggards.len() > limits::LAGGARDS_MAX
            && let Some(laggard) = change.laggards.first()
        {
            let wait = position.back_off(true, limits::CONSUMER_RETRY_AFTER_MAX);
            self.log_failure(position, &laggard.error, wait);
            return false;
        }
        position.has_more = reaches.is_none();
        position.is_behind = position.has_more && *offsets >= position.page_events;
        let wanted = if bytes > limits::VIEW_STEP_ROW_BYTES_MAX / 8 {
            *events / 2
        } else if position.has_more {
            (*offsets).min(position.page_events) * 4
        } else {
            *events * 4
        };
        position.page_events =
            wanted.clamp(limits::GROUP_PAGE_EVENTS_MIN, limits::GROUP_PAGE_EVENTS_MAX);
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
        let is_change = *offsets > 0 || !change.caught_up.is_empty();
        if !is_change {
            position.at_end = *reaches;
            position.has_passed_hole &= reaches.is_none();
            self.running.post(position.posted());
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

    /// Tries the laggards that are due, with events from their own journals.
    async fn retry(&self, position: &mut ShardPosition) -> Result<(), StepError> {
        let now_ms = clock::unix_ms();
        let due = position.waiting().filter(|laggard| due_ms(laggard) <= now_ms);
        let due = due.take(limits::LAGGARDS_TRIED_AT_ONCE);
        let due: Vec<(Address, Seq)> = due.map(|one| (one.address.clone(), one.next)).collect();
        if due.is_empty() {
            return Ok(());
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
        self.store(vec![step]).await
    }

    pub async fn consume(
        &self,
        entities: Vec<EntityEvents>,
        is_careful: bool,
    ) -> Result<Vec<ConsumeResult>, StepError> {
        if entities.is_empty() {
            return Ok(Vec::new());
        }
        let events: usize = entities.iter().map(|entity| entity.events.len()).sum();
        let results = self.sink.consume(&self.subscription, entities, is_careful).await?;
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
        if steps.is_empty() {
            return Ok(());
        }
        for step in &steps {
            self.notes.note_gaps(&step.gaps).await?;
        }
        self.sink.store(&self.subscription, &steps).await?;
        let mut stored_steps = Vec::new();
        let mut stored_rows = Vec::new();
        for ShardStep { position, change, reaches, rows, .. } in steps {
            let TableStep { position: at, laggards, caught_up } = change;
            (position.at, position.is_stored) = (TablePosition { step: at.step + 1, ..at }, true);
            position.at_end = reaches.or(position.at_end);
            position.has_passed_hole &= reaches.is_none();
            position.laggards.extend(laggards.into_iter().map(|it| (it.address.clone(), it)));
            caught_up.iter().for_each(|address| _ = position.laggards.remove(address));
            self.running.post(position.posted());
            stored_steps.push((at.shard, position.at.step));
            stored_rows.extend(rows);
        }
        self.sink.note_stored(&self.subscription, stored_steps, &stored_rows);
        Ok(())
    }
}
