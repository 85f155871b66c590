//! Retention tasks, purges, forks and the erasure log in memory.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, RandomState};

use async_trait::async_trait;
use bytes::Bytes;

use crate::error::StoreError;
use crate::limits::TOMBSTONE_BYTES_MAX;
use crate::memory::{Entity, MemoryStore, State};
use crate::store::{
    Beginning, EntityStore, Erasure, Fork, OutboxStore, Remains, Removal, RetentionStore,
    RetentionTask, StoreUsage, StoredEvent, TaskKey, TaskKind, TaskOutcome, TaskUpdate, TimerStore,
    UsageStore,
};
use stead_common::{Address, JournalName, Seq, Shard};

#[derive(Default)]
pub struct RetentionTables {
    tasks: BTreeMap<(Address, TaskKey), RetentionTask>,
    forks: BTreeSet<Fork>,
    erasures: BTreeSet<Erasure>,
    /// Drawn when they are first asked for.
    origins: BTreeMap<Address, u64>,
}

impl State {
    pub(super) fn update_task(&mut self, address: &Address, update: &TaskUpdate) {
        let (place, offset) = ((address.clone(), update.key), self.feed.len() as u64 + 1);
        let tasks = &mut self.retention.tasks;
        let Some(due_ms) = update.due_ms else { return drop(tasks.remove(&place)) };
        if !update.detail.is_empty() || tasks.get(&place).is_none_or(|it| it.detail.is_empty()) {
            let (address, key, detail) = (address.clone(), update.key, update.detail.clone());
            let (tries, reason) = (0, String::new());
            tasks.insert(
                place,
                RetentionTask { address, key, due_ms, offset, detail, tries, reason },
            );
        }
    }

    pub(super) fn is_deleted(&self, address: &Address) -> bool {
        let key = TaskKey { kind: TaskKind::Purge, seq: self.seq(address) };
        self.retention.tasks.contains_key(&(address.clone(), key))
    }
}

impl Entity {
    fn first(&self) -> Seq {
        Seq(self.dropped as u64 + 1)
    }
}

#[async_trait]
impl RetentionStore for MemoryStore {
    async fn due_tasks(
        &self,
        _shards: &[Shard],
        until_ms: u64,
        limit: usize,
    ) -> Result<Vec<RetentionTask>, StoreError> {
        let mut tasks = self.list_tasks(None, usize::MAX).await?;
        tasks.retain(|task| task.due_ms <= until_ms);
        Ok(crate::store::fair_share(tasks, limit))
    }

    async fn list_tasks(
        &self,
        after: Option<(&Address, TaskKey)>,
        limit: usize,
    ) -> Result<Vec<RetentionTask>, StoreError> {
        let state = self.state()?;
        let tasks = state.retention.tasks.values();
        let later = tasks.filter(|it| after.is_none_or(|after| (&it.address, it.key) > after));
        Ok(later.take(limit).cloned().collect())
    }

    async fn tasks_of(&self, address: &Address) -> Result<Vec<RetentionTask>, StoreError> {
        let state = self.state()?;
        Ok(state.retention.tasks.values().filter(|it| it.address == *address).cloned().collect())
    }

    async fn first_tasks(
        &self,
        addresses: &[Address],
        limit: usize,
    ) -> Result<Vec<RetentionTask>, StoreError> {
        let mut tasks = Vec::new();
        for address in addresses {
            tasks.extend(self.tasks_of(address).await?.into_iter().take(limit));
        }
        Ok(tasks)
    }

    async fn add_tasks(&self, tasks: &[(Address, TaskUpdate)]) -> Result<(), StoreError> {
        let mut state = self.state()?;
        for (address, update) in tasks.iter().filter(|(_, update)| update.due_ms.is_some()) {
            let exists = state.retention.tasks.contains_key(&(address.clone(), update.key));
            if !(exists && update.key.kind == TaskKind::Purge) {
                state.update_task(address, update);
            }
        }
        Ok(())
    }

    async fn end_tasks(&self, outcomes: &[TaskOutcome]) -> Result<(), StoreError> {
        let tasks = &mut self.state()?.retention.tasks;
        for TaskOutcome { task, again } in outcomes {
            let place = (task.address.clone(), task.key);
            let stored = tasks.get_mut(&place).filter(|it| it.due_ms == task.due_ms);
            match (stored, again.clone()) {
                (Some(it), Some(again)) => {
                    (it.due_ms, it.tries, it.reason) = (again.due_ms, again.tries, again.reason);
                    it.detail = again.detail;
                }
                (Some(_), None) => drop(tasks.remove(&place)),
                (None, _) => {}
            }
        }
        Ok(())
    }

    async fn newest_events(
        &self,
        addresses: &[Address],
    ) -> Result<Vec<Option<StoredEvent>>, StoreError> {
        let state = self.state()?;
        let newest = |address| {
            let mut newest = state.entities.get(address)?.events.last()?.clone();
            if newest.event.data.len() > TOMBSTONE_BYTES_MAX {
                newest.event.data = Bytes::new();
            }
            Some(newest)
        };
        Ok(addresses.iter().map(newest).collect())
    }

    async fn remains(&self, addresses: &[Address]) -> Result<Vec<Remains>, StoreError> {
        let mut remains = Vec::new();
        for address in addresses {
            let receipts = self.receipts(None, 0, usize::MAX).await?.into_iter();
            let expiries = receipts.filter(|(of, _)| of == address).map(|(_, it)| it.expires_at_ms);
            let (forks, tasks) =
                (self.list_forks(None, usize::MAX).await?, self.tasks_of(address).await?);
            let numbered = tasks.iter().filter(|it| it.key.seq > Seq::ZERO).count();
            remains.push(Remains {
                first: self.beginning(address).await?.first,
                receipts_until_ms: expiries.max().unwrap_or(0),
                has_effects: !self.outbox_of(address, 1).await?.is_empty(),
                has_timers: !self.timers_of(address, 1).await?.is_empty()
                    || !self.connections_of(address, "", 1).await?.is_empty(),
                has_forks: !self.forks_of(address, 1).await?.is_empty(),
                is_fork: forks
                    .iter()
                    .any(|it| it.source.journal == address.journal && it.id == address.id),
                has_erasure: tasks.iter().any(|it| it.key.kind == TaskKind::Erase),
                numbered_tasks: numbered.min(Remains::TASKS_COUNTED),
            });
        }
        Ok(remains)
    }

    async fn origins(&self, addresses: &[Address]) -> Result<Vec<u64>, StoreError> {
        let mut state = self.state()?;
        let origin = |address: &Address| {
            if !state.entities.contains_key(address) {
                return 0;
            }
            let drawn = RandomState::new().hash_one(address) >> 1;
            *state.retention.origins.entry(address.clone()).or_insert(drawn)
        };
        Ok(addresses.iter().map(origin).collect())
    }

    async fn set_origins(&self, origins: &[(Address, u64)]) -> Result<(), StoreError> {
        self.state()?.retention.origins.extend(origins.iter().cloned());
        Ok(())
    }

    async fn beginning(&self, address: &Address) -> Result<Beginning, StoreError> {
        Ok(match self.state()?.entities.get(address) {
            Some(entity) => Beginning { first: entity.first(), state: entity.base.clone() },
            None => Beginning { first: Seq(1), state: None },
        })
    }

    async fn has_trimmed(&self, journal: &JournalName) -> Result<bool, StoreError> {
        let state = self.state()?;
        Ok(state.entities.iter().any(|(of, it)| of.journal == *journal && it.base.is_some()))
    }

    async fn purge(&self, addresses: &[Address]) -> Result<u64, StoreError> {
        let mut state = self.state()?;
        let mut count = 0;
        for address in addresses {
            let Some(entity) = state.entities.get_mut(address) else { continue };
            let first = entity.first();
            count += entity.snapshots.extract_if(.., |it| it.seq < first).count() as u64;
            let tombstone = (address.clone(), TaskKey { kind: TaskKind::Purge, seq: first });
            let kept = first.plus(state.retention.tasks.contains_key(&tombstone).into());
            state.atomic_changes.retain(|(of, last), _| of != address || *last >= kept);
        }
        Ok(count)
    }

    async fn remove(&self, removals: &[Removal]) -> Result<(), StoreError> {
        let mut state = self.state()?;
        for Removal { fence, address, seq } in removals {
            if !state.is_fenced(fence) && state.seq(address) == *seq {
                state.entities.remove(address);
                state.atomic_changes.retain(|(of, _), _| of != address);
                state.retention.origins.remove(address);
                state.retention.tasks.retain(|(of, _), _| of != address);
                let places = state.feed.iter_mut().filter(|(of, _)| of == address);
                places.for_each(|(_, seq)| *seq = Seq::ZERO);
            }
        }
        Ok(())
    }

    async fn blank_receipts(
        &self,
        address: &Address,
        kept: &str,
        until_ms: u64,
    ) -> Result<u64, StoreError> {
        let mut state = self.state()?;
        state.side_tables.drop_errors(address);
        let receipts =
            state.entities.get_mut(address).into_iter().flat_map(|it| it.receipts.values_mut());
        let mut count = 0;
        for receipt in
            receipts.filter(|it| it.key != kept && it.expires_at_ms <= until_ms && !it.is_blank())
        {
            (receipt.request_hash, receipt.reply, receipt.owner) = ([0; 32], Bytes::new(), None);
            count += 1;
        }
        Ok(count)
    }

    async fn overwrite_deleted(&self) -> Result<Vec<String>, StoreError> {
        Ok(Vec::new())
    }

    async fn add_fork(&self, fork: &Fork) -> Result<(), StoreError> {
        let forks = &mut self.state()?.retention.forks;
        forks.retain(|it| (&it.source, &it.id) != (&fork.source, &fork.id));
        forks.insert(fork.clone());
        Ok(())
    }

    async fn forks_of(&self, source: &Address, limit: usize) -> Result<Vec<Fork>, StoreError> {
        let state = self.state()?;
        Ok(state
            .retention
            .forks
            .iter()
            .filter(|it| it.source == *source)
            .take(limit)
            .cloned()
            .collect())
    }

    async fn list_forks(
        &self,
        after: Option<&Fork>,
        limit: usize,
    ) -> Result<Vec<Fork>, StoreError> {
        let state = self.state()?;
        Ok(state
            .retention
            .forks
            .iter()
            .filter(|it| Some(*it) > after)
            .take(limit)
            .cloned()
            .collect())
    }

    async fn forget_forks(&self, forks: &[Address]) -> Result<(), StoreError> {
        let is = |fork: &Fork, it: &Address| fork.source.journal == it.journal && fork.id == it.id;
        self.state()?.retention.forks.retain(|fork| !forks.iter().any(|it| is(fork, it)));
        Ok(())
    }

    async fn add_erasure(&self, erasure: &Erasure) -> Result<(), StoreError> {
        self.state()?.retention.erasures.insert(*erasure);
        Ok(())
    }

    async fn erasures(
        &self,
        after: Option<&Erasure>,
        limit: usize,
    ) -> Result<Vec<Erasure>, StoreError> {
        let state = self.state()?;
        Ok(state
            .retention
            .erasures
            .iter()
            .filter(|it| Some(*it) > after)
            .take(limit)
            .copied()
            .collect())
    }
}

/// Only entities and their events.
#[async_trait]
impl UsageStore for MemoryStore {
    async fn usage(&self) -> Result<StoreUsage, StoreError> {
        let (state, mut usage) = (self.state()?, StoreUsage::default());
        for (address, entity) in state.entities.iter().filter(|(_, it)| !it.events.is_empty()) {
            let journal = usage.journals.entry(address.journal.to_string()).or_default();
            journal.entities += 1;
            journal.deleted_entities += u64::from(state.is_deleted(address));
            journal.event_bytes +=
                entity.events.iter().map(|it| it.event.size() as u64).sum::<u64>();
        }
        Ok(usage)
    }
}
