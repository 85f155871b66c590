//! Effects, timers, consumer groups and views in memory.

use std::collections::BTreeMap;
use std::ops::Bound;

use async_trait::async_trait;

use crate::error::StoreError;
use crate::limits::ROWS_READ_BYTES_MAX;
use crate::memory::MemoryStore;
use crate::store::{
    AttemptError, CONNECTION_DUE_MS, Checkpoint, DueTimer, EffectId, EntityWrite, FeedEntry,
    FeedPage, FeedStore, GroupPosition, Laggard, OutboxRow, OutboxStore, RowChange, ShardChange,
    ShardWrite, StoredCall, TimerRow, TimerStore, ViewStore, WritersPage,
};
use stead_common::{Address, Fence, Message, Shard};

#[derive(Default)]
pub struct SideTables {
    pub outbox: BTreeMap<EffectId, OutboxRow>,
    timers: BTreeMap<(Address, String), TimerRow>,
    positions: BTreeMap<(String, Shard), u64>,
    laggards: BTreeMap<(String, Shard, Address), Laggard>,
    views: BTreeMap<(String, String), Message>,
}

impl SideTables {
    /// Fails if a step does not begin at the position of its group.
    pub fn check(&self, shard_writes: &[&ShardWrite]) -> Result<(), StoreError> {
        let mut positions = BTreeMap::new();
        for shard_write in shard_writes {
            let ShardChange::Checkpoint(step) = &shard_write.change else { continue };
            let place = (step.group.clone(), step.shard);
            let position = positions
                .entry(place.clone())
                .or_insert_with(|| self.positions.get(&place).copied().unwrap_or(0));
            if *position != step.expected_offset {
                return Err(StoreError::Moved {
                    group: step.group.as_str().into(),
                    shard: step.shard,
                    expected: step.expected_offset,
                });
            }
            *position = step.offset;
        }
        Ok(())
    }

    pub fn write(&mut self, write: &EntityWrite) {
        for effect in &write.effects {
            let row = OutboxRow {
                shard: write.fence.shard,
                source: write.address.clone(),
                id: effect.id,
                call: effect.call.clone(),
                tries: 0,
                due_ms: 0,
                error: AttemptError::default(),
                is_dead_letter: false,
            };
            self.outbox.insert(effect.id, row);
        }
        if let Some(id) = &write.result_of {
            self.outbox.remove(id);
        }
        if write.ends_timers {
            self.timers.retain(|(of, _), _| *of != write.address);
        }
        for change in &write.timers {
            let key = (write.address.clone(), change.name.clone());
            let Some(timer) = &change.set else {
                self.timers.remove(&key);
                continue;
            };
            let row = TimerRow {
                shard: write.fence.shard,
                address: write.address.clone(),
                name: change.name.clone(),
                timer: timer.clone(),
                tries: 0,
                error: AttemptError::default(),
            };
            self.timers.insert(key, row);
        }
    }

    pub fn shard_write(&mut self, shard_write: &ShardWrite) {
        match &shard_write.change {
            ShardChange::EffectDone(ids) => ids.iter().for_each(|id| drop(self.outbox.remove(id))),
            ShardChange::EffectLater { id, tries, due_ms, error } => {
                self.change_effect(*id, *tries, *due_ms, error, false);
            }
            ShardChange::EffectDeadLetter { id, tries, error } => {
                self.change_effect(*id, *tries, 0, error, true)
            }
            ShardChange::EffectRetry(id) => {
                self.change_effect(*id, 0, 0, &AttemptError::default(), false)
            }
            ShardChange::TimerLater { address, name, token, due_ms, tries, error } => {
                let row = self.timers.get_mut(&(address.clone(), name.clone()));
                if let Some(row) = row.filter(|row| row.timer.token == *token) {
                    row.timer.due_ms = *due_ms;
                    row.tries = *tries;
                    row.error.clone_from(error);
                }
            }
            ShardChange::Checkpoint(step) => self.checkpoint(step),
            ShardChange::ViewRows(rows) => self.change_view(rows),
            ShardChange::Forget { .. } => {}
        }
    }

    pub fn drop_errors(&mut self, address: &Address) {
        let laggards = self.laggards.values_mut().filter(|it| it.address == *address);
        laggards.for_each(|laggard| laggard.error.clear());
    }

    fn change_effect(
        &mut self,
        id: EffectId,
        tries: u32,
        due_ms: u64,
        error: &AttemptError,
        is_dead_letter: bool,
    ) {
        let Some(row) = self.outbox.get_mut(&id) else { return };
        row.tries = tries;
        row.due_ms = due_ms;
        row.error.clone_from(error);
        row.is_dead_letter = is_dead_letter;
    }

    fn checkpoint(&mut self, step: &Checkpoint) {
        self.positions.insert((step.group.clone(), step.shard), step.offset);
        for laggard in &step.laggards {
            let key = (step.group.clone(), step.shard, laggard.address.clone());
            self.laggards.insert(key, Laggard { shard: step.shard, ..laggard.clone() });
        }
        for address in &step.caught_up {
            self.laggards.remove(&(step.group.clone(), step.shard, address.clone()));
        }
    }

    fn change_view(&mut self, rows: &[RowChange]) {
        for RowChange { view, key, row } in rows {
            let place = (view.clone(), key.clone());
            match row {
                Some(row) => self.views.insert(place, row.clone()),
                None => self.views.remove(&place),
            };
        }
    }

    fn effects(
        &self,
        after: Option<EffectId>,
        limit: usize,
        is_wanted: impl Fn(&OutboxRow) -> bool,
    ) -> Vec<OutboxRow> {
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        let rows = self.outbox.range((from, Bound::Unbounded)).map(|(_, row)| row);
        let rows = rows.filter(|row| is_wanted(row)).take(limit).cloned().collect();
        bounded(rows, |row| row.call.size())
    }
}

#[async_trait]
impl OutboxStore for MemoryStore {
    async fn outbox(
        &self,
        shards: &[Shard],
        after: Option<EffectId>,
        limit: usize,
    ) -> Result<Vec<OutboxRow>, StoreError> {
        let is_wanted = |row: &OutboxRow| !row.is_dead_letter && shards.contains(&row.shard);
        Ok(self.state()?.side_tables.effects(after, limit, is_wanted))
    }

    async fn count_outbox(&self, limit: usize) -> Result<usize, StoreError> {
        Ok(self.state()?.side_tables.outbox.len().min(limit))
    }

    async fn count_dead_letters(&self, limit: usize) -> Result<usize, StoreError> {
        Ok(self.dead_letters(None, limit).await?.len())
    }

    async fn dead_letters(
        &self,
        after: Option<EffectId>,
        limit: usize,
    ) -> Result<Vec<OutboxRow>, StoreError> {
        Ok(self.state()?.side_tables.effects(after, limit, |row| row.is_dead_letter))
    }

    async fn effect(&self, id: EffectId) -> Result<Option<OutboxRow>, StoreError> {
        Ok(self.state()?.side_tables.outbox.get(&id).cloned())
    }

    async fn effects_about(
        &self,
        journal: &str,
        entity: &Address,
        after: Option<EffectId>,
        limit: usize,
    ) -> Result<Vec<OutboxRow>, StoreError> {
        let is_wanted = |OutboxRow { source, call, .. }: &OutboxRow| {
            let is_about = [call.cause.as_deref(), call.target.as_deref()].contains(&Some(entity));
            source.journal.as_str() == journal && (is_about || call.called.contains(entity))
        };
        Ok(self.state()?.side_tables.effects(after, limit, is_wanted))
    }

    async fn erase_effect(&self, _: Shard, id: EffectId) -> Result<(), StoreError> {
        self.state()?.side_tables.outbox.remove(&id);
        Ok(())
    }

    async fn replace_call(
        &self,
        _: Fence,
        id: EffectId,
        call: &StoredCall,
    ) -> Result<(), StoreError> {
        if let Some(row) = self.state()?.side_tables.outbox.get_mut(&id) {
            row.call = call.clone();
        }
        Ok(())
    }

    async fn outbox_of(
        &self,
        source: &Address,
        limit: usize,
    ) -> Result<Vec<OutboxRow>, StoreError> {
        Ok(self.state()?.side_tables.effects(None, limit, |row| row.source == *source))
    }
}

fn due(row: &TimerRow) -> DueTimer {
    DueTimer {
        shard: row.shard,
        address: row.address.clone(),
        name: row.name.clone(),
        due_ms: row.timer.due_ms,
        token: row.timer.token,
    }
}

#[async_trait]
impl TimerStore for MemoryStore {
    async fn timers(
        &self,
        shards: &[Shard],
        until_ms: u64,
        limit: usize,
    ) -> Result<Vec<DueTimer>, StoreError> {
        let is_due = |row: &&TimerRow| shards.contains(&row.shard) && row.timer.due_ms <= until_ms;
        let state = self.state()?;
        let mut rows: Vec<DueTimer> =
            state.side_tables.timers.values().filter(is_due).map(due).collect();
        rows.sort_by_key(|row| row.due_ms);
        rows.truncate(limit);
        Ok(rows)
    }

    async fn count_timers(&self, limit: usize) -> Result<usize, StoreError> {
        let state = self.state()?;
        let rows = state.side_tables.timers.values();
        Ok(rows.filter(|row| row.timer.due_ms < CONNECTION_DUE_MS).take(limit).count())
    }

    async fn timers_put_off(
        &self,
        shards: &[Shard],
        now_ms: u64,
        limit: usize,
    ) -> Result<Vec<DueTimer>, StoreError> {
        let is_put_off = |row: &&TimerRow| {
            let repeats = row.timer.every_ms.is_some() || row.timer.calendar.is_some();
            let origin = row.timer.token.origin();
            let is_later =
                origin.is_some_and(|it| it.set_ms >= now_ms && (it.is_relative || repeats));
            shards.contains(&row.shard) && (row.tries > 0 || is_later)
        };
        let state = self.state()?;
        let rows = state.side_tables.timers.values().filter(is_put_off);
        Ok(rows.take(limit).map(due).collect())
    }

    async fn timers_of_journal(
        &self,
        shards: &[Shard],
        journal: &str,
        limit: usize,
    ) -> Result<Vec<DueTimer>, StoreError> {
        let is_wanted = |row: &&TimerRow| {
            shards.contains(&row.shard) && row.address.journal.as_str() == journal
        };
        let state = self.state()?;
        Ok(state.side_tables.timers.values().filter(is_wanted).take(limit).map(due).collect())
    }

    async fn connected_entities(&self, shards: &[Shard]) -> Result<Vec<Address>, StoreError> {
        let state = self.state()?;
        let is_wanted =
            |row: &&TimerRow| shards.contains(&row.shard) && row.timer.due_ms == CONNECTION_DUE_MS;
        let rows = state.side_tables.timers.values().filter(is_wanted);
        let mut addresses: Vec<Address> = rows.map(|row| row.address.clone()).collect();
        addresses.dedup();
        Ok(addresses)
    }

    async fn connections_of(
        &self,
        address: &Address,
        after: &str,
        limit: usize,
    ) -> Result<Vec<TimerRow>, StoreError> {
        let is_wanted = |row: &&TimerRow| {
            row.address == *address
                && row.name.as_str() > after
                && row.timer.due_ms == CONNECTION_DUE_MS
        };
        Ok(self
            .state()?
            .side_tables
            .timers
            .values()
            .filter(is_wanted)
            .take(limit)
            .cloned()
            .collect())
    }

    async fn timers_of(
        &self,
        address: &Address,
        limit: usize,
    ) -> Result<Vec<TimerRow>, StoreError> {
        let state = self.state()?;
        let rows = state.side_tables.timers.values().filter(|row| row.address == *address);
        let rows = rows.filter(|row| row.timer.due_ms != CONNECTION_DUE_MS);
        Ok(bounded(rows.take(limit).cloned().collect(), |row| row.timer.payload.len()))
    }

    async fn timer(&self, address: &Address, name: &str) -> Result<Option<TimerRow>, StoreError> {
        Ok(self.state()?.side_tables.timers.get(&(address.clone(), name.into())).cloned())
    }

    async fn timer_due_by(
        &self,
        address: &Address,
        until_ms: u64,
    ) -> Result<Option<String>, StoreError> {
        let state = self.state()?;
        let mut rows = state.side_tables.timers.values().filter(|row| row.address == *address);
        Ok(rows
            .find(|row| row.timer.due_ms <= until_ms || row.tries > 0)
            .map(|row| row.name.clone()))
    }

    async fn list_timers(
        &self,
        after: Option<(&Address, &str)>,
        limit: usize,
    ) -> Result<Vec<TimerRow>, StoreError> {
        let state = self.state()?;
        let later = state.side_tables.timers.iter().filter(|((address, name), _)| {
            after.is_none_or(|after| (address, name.as_str()) > after)
        });
        let rows = later.map(|(_, row)| row.clone()).take(limit).collect();
        Ok(bounded(rows, |row: &TimerRow| row.timer.payload.len()))
    }
}

#[async_trait]
impl FeedStore for MemoryStore {
    async fn feed(
        &self,
        _shard: Shard,
        from_offset: u64,
        limit: usize,
        bytes_max: usize,
    ) -> Result<FeedPage, StoreError> {
        let state = self.state()?;
        let first = usize::try_from(from_offset.max(1) - 1).unwrap_or(usize::MAX);
        let mut page = FeedPage::empty(from_offset);
        let mut bytes = 0;
        for (offset, (address, seq)) in (1..).zip(&state.feed).skip(first) {
            let is_full = page.entries.len() >= limit.max(1) || bytes >= bytes_max;
            if is_full && !page.entries.is_empty() {
                break;
            }
            page.next_offset = offset + 1;
            let kept = state.entities.get(address).and_then(|entity| entity.from(*seq).first());
            let Some(stored) = kept.filter(|stored| stored.seq == *seq) else { continue };
            bytes += stored.event.size();
            page.entries.push(FeedEntry {
                offset,
                address: address.clone(),
                seq: *seq,
                at_ms: stored.at_ms,
                event: stored.event.clone(),
            });
        }
        Ok(page)
    }

    fn commit_end(&self, _feed: Shard) -> Option<u64> {
        Some(self.state().ok()?.feed.len() as u64 + 1)
    }

    async fn writers(
        &self,
        _shard: Shard,
        from: u64,
        below: u64,
        limit: usize,
    ) -> Result<WritersPage, StoreError> {
        let state = self.state()?;
        let mut page = WritersPage { writers: Vec::new(), below: from };
        let events = state.feed.iter().enumerate().rev();
        let events = events.map(|(at, (address, _))| (at as u64 + 1, address));
        let events = events.filter(|(offset, _)| (from..below).contains(offset)).take(limit);
        for (count, (offset, address)) in events.enumerate() {
            if !page.writers.contains(address) {
                page.writers.push(address.clone());
            }
            if count + 1 == limit {
                page.below = offset;
            }
        }
        Ok(page)
    }

    async fn feed_ends(&self) -> Result<Vec<GroupPosition>, StoreError> {
        let offset = self.state()?.feed.len() as u64 + 1;
        Ok(vec![GroupPosition { shard: Shard(0), offset }])
    }

    async fn groups(&self, after: Option<&str>, limit: usize) -> Result<Vec<String>, StoreError> {
        Ok(names(self.state()?.side_tables.positions.keys().map(|(name, _)| name), after, limit))
    }

    async fn group_positions(&self, group: &str) -> Result<Vec<GroupPosition>, StoreError> {
        let state = self.state()?;
        let of_group = state.side_tables.positions.iter().filter(|((name, _), _)| name == group);
        let position = |((_, shard), offset): (&(String, Shard), &u64)| GroupPosition {
            shard: *shard,
            offset: *offset,
        };
        Ok(of_group.map(position).collect())
    }

    async fn laggards(
        &self,
        group: &str,
        shards: &[Shard],
        limit: usize,
    ) -> Result<Vec<Laggard>, StoreError> {
        let state = self.state()?;
        let of_group = state
            .side_tables
            .laggards
            .iter()
            .filter(|((name, shard, _), _)| name == group && shards.contains(shard));
        let mut laggards: Vec<Laggard> = of_group.map(|(_, laggard)| laggard.clone()).collect();
        laggards.sort_by_key(|laggard| laggard.due_ms);
        laggards.truncate(limit);
        Ok(laggards)
    }

    async fn begin_group(
        &self,
        group: &str,
        positions: &[GroupPosition],
    ) -> Result<(), StoreError> {
        let mut state = self.state()?;
        for GroupPosition { shard, offset } in positions {
            state.side_tables.positions.entry((group.into(), *shard)).or_insert(*offset);
        }
        Ok(())
    }

    async fn delete_group(&self, group: &str) -> Result<(), StoreError> {
        let mut state = self.state()?;
        state.side_tables.positions.retain(|(name, _), _| name != group);
        state.side_tables.laggards.retain(|(name, _, _), _| name != group);
        Ok(())
    }
}

#[async_trait]
impl ViewStore for MemoryStore {
    async fn view_row(&self, view: &str, key: &str) -> Result<Option<Message>, StoreError> {
        Ok(self.state()?.side_tables.views.get(&(view.into(), key.into())).cloned())
    }

    async fn list_view(
        &self,
        view: &str,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Vec<RowChange>, StoreError> {
        let state = self.state()?;
        let later = state.side_tables.views.iter().filter(|((name, key), _)| {
            name == view && after.is_none_or(|after| key.as_str() > after)
        });
        let change = |((view, key), row): (&(String, String), &Message)| RowChange {
            view: view.clone(),
            key: key.clone(),
            row: Some(row.clone()),
        };
        Ok(bounded(later.map(change).take(limit).collect(), RowChange::size))
    }

    async fn views(&self, after: Option<&str>, limit: usize) -> Result<Vec<String>, StoreError> {
        Ok(names(self.state()?.side_tables.views.keys().map(|(name, _)| name), after, limit))
    }

    async fn swap_view_row(
        &self,
        view: &str,
        key: &str,
        expected: Option<&Message>,
        new: &Message,
    ) -> Result<bool, StoreError> {
        let rows = &mut self.state()?.side_tables.views;
        let place = (view.to_owned(), key.to_owned());
        let is_expected = rows.get(&place).map(|row| &row.data) == expected.map(|it| &it.data);
        if is_expected {
            rows.insert(place, new.clone());
        }
        Ok(is_expected)
    }

    async fn remove_view_row(
        &self,
        view: &str,
        key: &str,
        expected: &Message,
    ) -> Result<(), StoreError> {
        let rows = &mut self.state()?.side_tables.views;
        let place = (view.to_owned(), key.to_owned());
        if rows.get(&place).is_some_and(|row| row.data == expected.data) {
            rows.remove(&place);
        }
        Ok(())
    }

    async fn delete_view(&self, view: &str) -> Result<(), StoreError> {
        self.state()?.side_tables.views.retain(|(name, _), _| name != view);
        Ok(())
    }
}

/// Each name once, from sorted names.
fn names<'a>(
    all: impl Iterator<Item = &'a String>,
    after: Option<&str>,
    limit: usize,
) -> Vec<String> {
    let mut names: Vec<String> =
        all.filter(|name| after.is_none_or(|after| name.as_str() > after)).cloned().collect();
    names.dedup();
    names.truncate(limit);
    names
}

/// The first rows, up to the bytes of one read.
fn bounded<T>(mut rows: Vec<T>, bytes: impl Fn(&T) -> usize) -> Vec<T> {
    let mut sum = 0;
    let within = rows.iter().take_while(|row| {
        let is_within = sum < ROWS_READ_BYTES_MAX;
        sum += bytes(row);
        is_within
    });
    let count = within.count();
    rows.truncate(count);
    rows
}
