//! The list of workflows.

use std::collections::BTreeMap;

use async_trait::async_trait;

use crate::error::StoreError;
use crate::memory::MemoryStore;
use crate::store::{
    EffectId, EntityWrite, WorkflowFilter, WorkflowRow, WorkflowState, WorkflowStore,
};
use stead_common::{Address, EntityId, JournalName, Shard};

#[derive(Default)]
pub struct WorkflowTables {
    rows: BTreeMap<Address, WorkflowRow>,
    shards: BTreeMap<JournalName, BTreeMap<Shard, bool>>,
}

impl WorkflowTables {
    pub fn write(&mut self, write: &EntityWrite) {
        if let Some(row) = write.workflow.as_deref() {
            let schedule_run =
                row.schedule_run.or_else(|| self.rows.get(&write.address)?.schedule_run);
            self.rows.insert(write.address.clone(), WorkflowRow { schedule_run, ..row.clone() });
        } else if write.is_deletion() {
            self.rows.remove(&write.address);
        }
    }
}

#[async_trait]
impl WorkflowStore for MemoryStore {
    async fn workflow(&self, address: &Address) -> Result<Option<WorkflowRow>, StoreError> {
        Ok(self.state()?.workflows.rows.get(address).cloned())
    }

    async fn workflows(
        &self,
        filter: &WorkflowFilter,
    ) -> Result<Vec<(EntityId, WorkflowRow)>, StoreError> {
        let mut found =
            self.workflows_from(&Address::new(filter.journal.clone(), ""), usize::MAX).await?;
        found.retain(|(address, row)| {
            row.state == filter.state
                && (filter.step.is_empty() || row.step == filter.step)
                && row.started_ms >= filter.since_ms
                && (row.started_ms, address.id.as_str()) < filter.end()
        });
        found.sort_by_key(|(_, row)| row.started_ms);
        Ok(found
            .into_iter()
            .rev()
            .take(filter.limit)
            .map(|(address, row)| (address.id, row))
            .collect())
    }

    async fn workflows_from(
        &self,
        first: &Address,
        limit: usize,
    ) -> Result<Vec<(Address, WorkflowRow)>, StoreError> {
        let state = self.state()?;
        let rows =
            state.workflows.rows.range(first..).take_while(|(it, _)| it.journal == first.journal);
        Ok(rows.take(limit).map(|(address, row)| (address.clone(), row.clone())).collect())
    }

    async fn open_runs(
        &self,
        until_ms: u64,
        limit: usize,
    ) -> Result<Vec<(Address, u64)>, StoreError> {
        let state = self.state()?;
        let open = state
            .workflows
            .rows
            .iter()
            .filter(|(_, row)| !row.state.has_ended() && row.started_ms <= until_ms);
        let mut open: Vec<_> =
            open.map(|(address, row)| (address.clone(), row.started_ms)).collect();
        open.sort_by_key(|(_, started_ms)| *started_ms);
        open.truncate(limit);
        Ok(open)
    }

    async fn count_workflows(
        &self,
        journal: &JournalName,
        state: WorkflowState,
        limit: usize,
    ) -> Result<usize, StoreError> {
        Ok(self.workflows(&WorkflowFilter::new(journal.clone(), state, limit)).await?.len())
    }

    async fn worst_workflow(
        &self,
        run: EffectId,
    ) -> Result<Option<(Address, WorkflowRow)>, StoreError> {
        let state = self.state()?;
        let started = state.workflows.rows.iter().filter(|(_, row)| row.schedule_run == Some(run));
        Ok(started
            .min_by_key(|(_, row)| row.state)
            .map(|(address, row)| (address.clone(), row.clone())))
    }

    async fn listed_shards(&self, journal: &JournalName) -> Result<Vec<(Shard, bool)>, StoreError> {
        Ok(self.state()?.workflows.shards.get(journal).cloned().into_iter().flatten().collect())
    }

    async fn set_listed_shards(
        &self,
        journal: &JournalName,
        shards: &[Shard],
    ) -> Result<(), StoreError> {
        let marks = shards.iter().map(|shard| (*shard, true));
        self.state()?.workflows.shards.entry(journal.clone()).or_default().extend(marks);
        Ok(())
    }
}
