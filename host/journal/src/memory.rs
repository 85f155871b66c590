//! A store in memory, for tests. It keeps the contract of [`Store`] except durability.

mod clock;
mod retention;
mod secrets;
mod side_tables;
mod workflows;

use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use async_trait::async_trait;
use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{OwnedRwLockWriteGuard, RwLock};

use crate::error::{StoreError, conflict};
use crate::limits::ACTIVATION_KEYS_MAX;
use crate::limits::SNAPSHOTS_KEPT;
use crate::memory::side_tables::SideTables;
use crate::store::atomic::{blame_home, linked_writes, outdated};
use crate::store::{
    ActivationRows, AtomicChange, AtomicId, AtomicStore, CatalogueStore, EntityFilter, EntityPage,
    EntityStore, EntitySummary, EntityWrite, EventPage, Fence, LoadedEntity, ModuleRecord, Receipt,
    RevisionRecord, SecretRecord, ShardChange, ShardStore, ShardWrite, Snapshot, Store,
    StoreTables, StoredEvent, TrimmedState, revision_conflict,
};
use stead_common::{Address, Digest, EntityId, Epoch, JournalName, Revision, Seq, Shard};

/// Cheap to clone; clones share the data.
#[derive(Clone, Default)]
pub struct MemoryStore {
    state: Arc<Mutex<State>>,
    gate: Arc<RwLock<()>>,
    waiting: Arc<AtomicUsize>,
}

/// Commits wait until this is dropped.
pub struct Hold {
    _gate: OwnedRwLockWriteGuard<()>,
}

#[derive(Default)]
struct State {
    entities: BTreeMap<Address, Entity>,
    /// The event at each offset, beginning with offset 1.
    feed: Vec<(Address, Seq)>,
    /// By entity and last event.
    atomic_changes: BTreeMap<(Address, Seq), AtomicChange>,
    side_tables: SideTables,
    retention: retention::RetentionTables,
    workflows: workflows::WorkflowTables,
    modules: BTreeMap<Digest, (ModuleRecord, Bytes)>,
    revisions: Vec<RevisionRecord>,
    secrets: BTreeMap<String, SecretRecord>,
    clock: Option<stead_common::clock::ClockRecord>,
    /// How often the newest revision was read.
    newest_read: usize,
    closed: bool,
    /// Errors for the next commits.
    errors: VecDeque<StoreError>,
    /// Each of the next loads is followed by one of these writes.
    after_loads: VecDeque<EntityWrite>,
    /// Epochs of shards that another node has taken.
    taken: BTreeMap<Shard, Epoch>,
}

#[derive(Default)]
struct Entity {
    /// The number of dropped events.
    dropped: usize,
    /// The event with the number n is at n - 1 - dropped.
    events: Vec<StoredEvent>,
    snapshots: Vec<Snapshot>,
    /// The state after the dropped events.
    base: Option<TrimmedState>,
    receipts: BTreeMap<String, Receipt>,
}

impl MemoryStore {
    /// Makes commits wait.
    pub async fn hold(&self) -> Hold {
        Hold { _gate: self.gate.clone().write_owned().await }
    }

    /// How many commits wait for a [`Hold`] to end.
    pub fn waiting(&self) -> usize {
        self.waiting.load(Ordering::Relaxed)
    }

    /// The next commit fails and stores nothing. Several errors fail several commits.
    pub fn fail_next(&self, error: StoreError) {
        self.state.lock().errors.push_back(error);
    }

    /// Stores a write right after the next load, as another node may. Several writes follow several
    /// loads.
    pub fn store_after_load(&self, write: EntityWrite) {
        self.state.lock().after_loads.push_back(write);
    }

    /// How often the newest revision was read.
    pub fn newest_read(&self) -> usize {
        self.state.lock().newest_read
    }

    /// From now on writes of this shard are fenced unless they carry this epoch.
    pub fn set_epoch(&self, shard: Shard, epoch: Epoch) {
        self.state.lock().taken.insert(shard, epoch);
    }

    fn state(&self) -> Result<MutexGuard<'_, State>, StoreError> {
        let state = self.state.lock();
        if state.closed {
            return Err(StoreError::Read { reason: "the store is closed".into() });
        }
        Ok(state)
    }
}

impl Entity {
    fn seq(&self) -> Seq {
        Seq((self.dropped + self.events.len()) as u64)
    }

    fn put_snapshot(&mut self, new: Snapshot) {
        self.snapshots.retain(|snapshot| snapshot.seq != new.seq);
        self.snapshots.push(new);
        self.snapshots.sort_by_key(|snapshot| snapshot.seq);
        let excess = self.snapshots.len().saturating_sub(SNAPSHOTS_KEPT);
        self.snapshots.drain(..excess);
    }

    fn forget(&mut self, before: Seq, state: Option<&TrimmedState>) {
        let gone = self.events.len() - self.from(before).len();
        self.events.drain(..gone);
        self.dropped += gone;
        if gone > 0 || state.is_some() && before.0 == self.dropped as u64 + 1 {
            self.base = state.cloned();
        }
    }

    /// The events from a number on.
    fn from(&self, seq: Seq) -> &[StoredEvent] {
        let first = usize::try_from(seq.0.max(1) - 1).unwrap_or(usize::MAX);
        &self.events[first.saturating_sub(self.dropped).min(self.events.len())..]
    }
}

impl State {
    fn seq(&self, address: &Address) -> Seq {
        self.entities.get(address).map_or(Seq::ZERO, Entity::seq)
    }

    fn is_fenced(&self, fence: &Fence) -> bool {
        self.taken.get(&fence.shard).is_some_and(|epoch| *epoch != fence.epoch)
    }

    fn load(&self, address: &Address, at: Option<Seq>) -> LoadedEntity {
        let Some(entity) = self.entities.get(address) else { return LoadedEntity::default() };
        let snapshot = entity.snapshots.iter().rev().find(|s| at.is_none_or(|at| s.seq <= at));
        LoadedEntity { snapshot: snapshot.cloned(), seq: entity.seq() }
    }

    fn check(&self, batch: &[&EntityWrite]) -> Result<(), StoreError> {
        let mut heads = BTreeMap::new();
        let has_moved = |it: &EntityWrite| self.is_fenced(&it.fence);
        if let Some(home) = batch.iter().find(|it| it.participants().iter().any(has_moved)) {
            return Err(outdated(home));
        }
        for write in batch.iter().flat_map(|it| it.participants().iter().chain([*it])) {
            let head = heads.entry(&write.address).or_insert_with(|| self.seq(&write.address));
            if *head != write.after {
                return Err(conflict(&write.address, write.after));
            }
            *head = head.plus(write.events.len());
        }
        Ok(())
    }

    fn apply(&mut self, write: &EntityWrite) {
        let entity = self.entities.entry(write.address.clone()).or_default();
        for event in &write.events {
            let seq = entity.seq().plus(1);
            entity.events.push(StoredEvent { seq, at_ms: write.at_ms, event: event.clone() });
            self.feed.push((write.address.clone(), seq));
        }
        if let Some(state) = &write.snapshot {
            entity.put_snapshot(Snapshot { seq: entity.seq(), state: state.clone() });
        }
        if let Some(receipt) = &write.receipt {
            entity.receipts.insert(receipt.key.clone(), receipt.clone());
        }
        if let Some(before) = write.forgotten_before() {
            entity.forget(before, None);
        }
        write.tasks.iter().for_each(|update| self.update_task(&write.address, update));
        self.side_tables.write(write);
        self.workflows.write(write);
        write.participants().iter().filter(|it| it.changes_entity()).for_each(|it| self.apply(it));
        linked_writes(write).for_each(|(command, it)| self.link(AtomicChange::of(command, it)));
    }

    fn link(&mut self, change: AtomicChange) {
        self.atomic_changes.insert((change.address.clone(), change.last), change);
    }
}

impl StoreTables for MemoryStore {}

#[async_trait]
impl Store for MemoryStore {
    async fn commit(
        &self,
        batch: &[EntityWrite],
        shard_writes: &[ShardWrite],
    ) -> Result<Vec<Fence>, StoreError> {
        self.waiting.fetch_add(1, Ordering::Relaxed);
        let _open = self.gate.read().await;
        self.waiting.fetch_sub(1, Ordering::Relaxed);
        let mut state = self.state()?;
        if let Some(error) = state.errors.pop_front() {
            return Err(error);
        }
        let fences = batch.iter().map(|write| write.fence);
        let fences = fences.chain(shard_writes.iter().map(|shard_write| shard_write.fence));
        let fenced: Vec<Fence> = fences.filter(|fence| state.is_fenced(fence)).collect();
        let writes: Vec<&EntityWrite> =
            batch.iter().filter(|write| !fenced.contains(&write.fence)).collect();
        let shard_writes: Vec<&ShardWrite> = shard_writes
            .iter()
            .filter(|shard_write| !fenced.contains(&shard_write.fence))
            .collect();
        state.check(&writes).map_err(|error| blame_home(batch, error))?;
        state.side_tables.check(&shard_writes)?;
        writes.into_iter().for_each(|write| state.apply(write));
        for shard_write in shard_writes {
            if let ShardChange::Forget { address, before, state: base } = &shard_write.change
                && let Some(entity) = state.entities.get_mut(address)
            {
                entity.forget(*before, base.as_ref());
            }
            state.side_tables.shard_write(shard_write);
        }
        Ok(fenced)
    }

    async fn put_snapshot(&self, address: &Address, snapshot: &Snapshot) -> Result<(), StoreError> {
        let mut state = self.state()?;
        let has_event = |entity: &&mut Entity| snapshot.seq.0 > entity.dropped as u64;
        if let Some(entity) = state.entities.get_mut(address).filter(has_event) {
            entity.put_snapshot(snapshot.clone());
        }
        Ok(())
    }

    async fn import(&self, batch: &[EntityWrite]) -> Result<Vec<Fence>, StoreError> {
        for write in batch.iter().filter(|write| write.is_beginning()) {
            let mut state = self.state()?;
            let entity = state.entities.entry(write.address.clone()).or_default();
            if entity.seq() == Seq::ZERO {
                entity.dropped = write.after.0 as usize;
            }
        }
        self.commit(batch, &[]).await
    }

    async fn close(&self) {
        self.state.lock().closed = true;
    }
}

#[async_trait]
impl ShardStore for MemoryStore {
    async fn fenced(&self, fences: &[Fence]) -> Result<Vec<Shard>, StoreError> {
        let state = self.state()?;
        let fenced = fences.iter().filter(|fence| state.is_fenced(fence));
        Ok(fenced.map(|fence| fence.shard).collect())
    }
}

#[async_trait]
impl EntityStore for MemoryStore {
    async fn load(&self, address: &Address, at: Option<Seq>) -> Result<LoadedEntity, StoreError> {
        let mut state = self.state()?;
        let loaded = state.load(address, at);
        if let Some(write) = state.after_loads.pop_front() {
            state.apply(&write);
        }
        Ok(loaded)
    }

    async fn activation(&self, address: &Address, _: usize) -> Result<ActivationRows, StoreError> {
        let entity = self.load(address, None).await?;
        let receipt_keys = self.receipt_keys(address, ACTIVATION_KEYS_MAX).await?;
        Ok(ActivationRows { entity, newest_events: Vec::new(), receipt_keys })
    }

    async fn events(
        &self,
        address: &Address,
        from: Seq,
        limit: usize,
        bytes_max: usize,
    ) -> Result<EventPage, StoreError> {
        let state = self.state()?;
        let all = state.entities.get(address).map_or(&[][..], |entity| entity.from(from));
        let mut events = Vec::new();
        let mut bytes = 0;
        for event in all {
            if events.len() >= limit.max(1) || bytes >= bytes_max && !events.is_empty() {
                break;
            }
            bytes += event.event.size();
            events.push(event.clone());
        }
        let more = events.len() < all.len();
        Ok(EventPage { events, more })
    }

    async fn receipt(
        &self,
        address: &Address,
        keys: [&str; 2],
        now_ms: u64,
    ) -> Result<Option<Receipt>, StoreError> {
        let state = self.state()?;
        let mut receipts =
            keys.iter().filter_map(|key| state.entities.get(address)?.receipts.get(*key));
        Ok(receipts.find(|receipt| receipt.expires_at_ms > now_ms).cloned())
    }

    async fn receipt_keys(
        &self,
        address: &Address,
        limit: usize,
    ) -> Result<Option<Vec<String>>, StoreError> {
        let state = self.state()?;
        let keys = state.entities.get(address).into_iter().flat_map(|it| it.receipts.keys());
        Ok(Some(keys.cloned().collect::<Vec<_>>()).filter(|keys| keys.len() <= limit))
    }

    async fn receipts(
        &self,
        after: Option<(&Address, &str)>,
        now_ms: u64,
        limit: usize,
    ) -> Result<Vec<(Address, Receipt)>, StoreError> {
        let state = self.state()?;
        let all = state.entities.iter().flat_map(|(address, entity)| {
            entity.receipts.values().map(move |receipt| (address, receipt))
        });
        let later = all.filter(|(address, receipt)| {
            receipt.expires_at_ms > now_ms
                && after.is_none_or(|after| (*address, receipt.key.as_str()) > after)
        });
        let copied = later.map(|(address, receipt)| (address.clone(), receipt.clone()));
        Ok(copied.take(limit).collect())
    }

    async fn entities(&self, filter: &EntityFilter) -> Result<EntityPage, StoreError> {
        let state = self.state()?;
        let start = match (&filter.after, &filter.journal) {
            (Some(after), _) => Bound::Excluded(after.clone()),
            (None, Some(journal)) => {
                Bound::Included(Address { journal: journal.clone(), id: EntityId::from("") })
            }
            (None, None) => Bound::Unbounded,
        };
        let mut page = EntityPage::default();
        for (address, entity) in state.entities.range((start, Bound::Unbounded)) {
            if entity.events.is_empty()
                || !filter.matches(address)
                || !filter.deleted.takes(state.is_deleted(address))
            {
                continue;
            }
            if page.entities.len() == filter.limit {
                page.more = true;
                break;
            }
            page.entities.push(EntitySummary { address: address.clone(), seq: entity.seq() });
        }
        Ok(page)
    }

    async fn last_entity(&self, journal: &JournalName) -> Result<Option<Address>, StoreError> {
        Ok(self.state()?.entities.keys().rfind(|address| address.journal == *journal).cloned())
    }

    async fn count_entities(
        &self,
        journal: &JournalName,
        limit: usize,
    ) -> Result<usize, StoreError> {
        let state = self.state()?;
        let with_events = |(address, entity): &(&Address, &Entity)| {
            address.journal == *journal && !entity.events.is_empty() && !state.is_deleted(address)
        };
        Ok(state.entities.iter().filter(with_events).take(limit).count())
    }
}

#[async_trait]
impl CatalogueStore for MemoryStore {
    async fn put_module(&self, record: &ModuleRecord, bytes: &Bytes) -> Result<(), StoreError> {
        let mut state = self.state()?;
        state.modules.entry(record.digest).or_insert_with(|| (record.clone(), bytes.clone()));
        Ok(())
    }

    async fn module(&self, digest: &Digest) -> Result<Option<(ModuleRecord, Bytes)>, StoreError> {
        Ok(self.state()?.modules.get(digest).cloned())
    }

    async fn modules(&self) -> Result<Vec<ModuleRecord>, StoreError> {
        let mut modules: Vec<_> =
            self.state()?.modules.values().map(|(record, _)| record.clone()).collect();
        modules.sort_by_key(|record| (record.uploaded_at_ms, record.digest));
        Ok(modules)
    }

    async fn put_revision(&self, record: &RevisionRecord) -> Result<(), StoreError> {
        let mut state = self.state()?;
        if record.revision != Revision(state.revisions.len() as u64 + 1) {
            return Err(revision_conflict(record.revision));
        }
        state.revisions.push(record.clone());
        Ok(())
    }

    async fn revisions(&self) -> Result<Vec<RevisionRecord>, StoreError> {
        Ok(self.state()?.revisions.clone())
    }

    async fn newest_revision(&self) -> Result<Option<RevisionRecord>, StoreError> {
        let mut state = self.state()?;
        state.newest_read += 1;
        Ok(state.revisions.last().cloned())
    }
}

#[async_trait]
impl AtomicStore for MemoryStore {
    async fn atomic_changes(
        &self,
        after: (&Address, Seq),
        limit: usize,
    ) -> Result<Vec<AtomicChange>, StoreError> {
        let is_later = |it: &&AtomicChange| (&it.address, it.last) > after;
        Ok(self.state()?.atomic_changes.values().filter(is_later).take(limit).cloned().collect())
    }

    async fn changes_of(&self, commands: &[AtomicId]) -> Result<Vec<AtomicChange>, StoreError> {
        let is_wanted = |it: &&AtomicChange| commands.contains(&it.command);
        Ok(self.state()?.atomic_changes.values().filter(is_wanted).cloned().collect())
    }

    async fn add_atomic_changes(&self, changes: &[AtomicChange]) -> Result<(), StoreError> {
        let mut state = self.state()?;
        changes.iter().for_each(|change| state.link(change.clone()));
        Ok(())
    }
}
