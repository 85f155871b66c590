//! Adds the workflows to the list that an earlier release or a copy has stored, and counts those that have not ended.
//!
//! The owner of a shard compares its rows with its journals once.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt, TryStreamExt, stream};
use tokio::sync::watch;

use crate::driver::{NextStep, ShardWork, StopStage, WorkError, WorkKind, WorkStep};
use crate::entity::Entities;
use crate::limits::{
    LIST_PAGE_MAX, WORKFLOWS_COUNTED_EVERY, WORKFLOWS_COUNTED_MAX, WORKFLOWS_LISTED_AT_ONCE_MAX,
};
use crate::request::CallError;
use stead_common::clock::{self, Instant};
use stead_common::telemetry::WorkflowLabels;
use stead_common::{Address, Fence, JournalName, Revision, Seq, Shard};
use stead_journal::{EntityFilter, Journal, StoreError, WorkflowState};
use stead_registry::kind::workflow::WorkflowProgress;
use stead_registry::{Kind, Registry, Service};

pub struct WorkflowList {
    entities: Entities,
    registry: Registry,
    journal: Journal,
    revisions: watch::Receiver<Revision>,
    counted_at: Option<Instant>,
    /// Journals that need no comparison ever again.
    finished: HashSet<JournalName>,
    /// The shards that are being compared, and the next page.
    pass: Option<(Vec<Fence>, JournalName, Option<Address>)>,
}

impl ShardWork for WorkflowList {
    const KIND: WorkKind = WorkKind::Retention;
    const STOPS: StopStage = StopStage::BeforeHandOver;
    const FAILURE: &'static str = "cannot complete or count the list of workflows; trying again";
    const RUNS_IN_PAUSE: bool = true;

    async fn step(&mut self, _: &WorkStep) -> Result<NextStep, WorkError> {
        let live = self.registry.live();
        let services: Vec<_> =
            live.services.values().filter(|it| it.kind == Kind::Workflow).cloned().collect();
        if self.counted_at.is_none_or(|at| at.elapsed() >= WORKFLOWS_COUNTED_EVERY) {
            self.count(&services).await?;
            self.counted_at = Some(clock::now());
        }
        for service in &services {
            if self.pass.is_none() && !self.finished.contains(&service.journal) {
                self.plan(&service.journal).await?;
            }
        }
        let Some((fences, name, after)) = self.pass.clone() else {
            return Ok(NextStep::After(WORKFLOWS_COUNTED_EVERY));
        };
        let fences = self.still_served(fences);
        let shards: Vec<_> = fences.iter().map(|fence| fence.shard).collect();
        self.pass = match self.compare_page(&shards, &name, after).await? {
            Some(last) => Some((fences, name, Some(last))),
            None => {
                self.journal.set_listed_shards(&name, &shards).await?;
                None
            }
        };
        Ok(NextStep::After(Duration::ZERO))
    }

    async fn woken(&mut self) {
        // It fails only without the registry.
        let _ = self.revisions.changed().await;
        self.counted_at = None;
    }
}

impl WorkflowList {
    pub fn new(entities: Entities, registry: Registry, journal: Journal) -> Self {
        let revisions = registry.watch();
        Self {
            entities,
            registry,
            journal,
            revisions,
            counted_at: None,
            finished: HashSet::new(),
            pass: None,
        }
    }

    fn still_served(&self, mut fences: Vec<Fence>) -> Vec<Fence> {
        fences.retain(|it| self.journal.owned_shards().served(it.shard) == Some(it.epoch));
        fences
    }

    async fn plan(&mut self, name: &JournalName) -> Result<(), StoreError> {
        let owned = self.journal.owned_shards();
        let listed = self.journal.listed_shards(name).await?.into_iter();
        let done: HashSet<_> =
            listed.filter_map(|(shard, is_final)| is_final.then_some(shard)).collect();
        if done.len() >= owned.shards() as usize {
            self.finished.insert(name.clone());
            return Ok(());
        }
        let left = owned.held().into_iter().filter(|(shard, _)| !done.contains(shard));
        let left = self.still_served(left.map(|(shard, epoch)| Fence { shard, epoch }).collect());
        if !left.is_empty() {
            self.pass = Some((left, name.clone(), None));
        }
        Ok(())
    }

    /// Returns the last address of the page, if another page follows.
    async fn compare_page(
        &self,
        shards: &[Shard],
        name: &JournalName,
        after: Option<Address>,
    ) -> Result<Option<Address>, WorkError> {
        let first = after.clone().unwrap_or_else(|| Address::new(name.clone(), ""));
        let filter = EntityFilter {
            journal: Some(name.clone()),
            after,
            limit: LIST_PAGE_MAX,
            ..EntityFilter::default()
        };
        let stored = self.journal.entities(&filter).await?;
        let rows = self.journal.workflows_from(&first, LIST_PAGE_MAX).await?;
        let ends = [
            stored.entities.last().filter(|_| stored.more).map(|it| it.address.clone()),
            rows.get(LIST_PAGE_MAX - 1).map(|(address, _)| address.clone()),
        ];
        let last = ends.into_iter().flatten().min();
        let mut differing: BTreeMap<_, _> =
            stored.entities.into_iter().map(|it| (it.address, it.seq)).collect();
        for (address, row) in rows {
            if differing.remove(&address) != Some(row.seq) {
                differing.insert(address, row.seq);
            }
        }
        differing.retain(|address, _| {
            last.as_ref().is_none_or(|last| address <= last)
                && shards.contains(&self.journal.owned_shards().shard_of(address))
        });
        let mended = stream::iter(differing.into_keys()).map(|address| self.mend(address));
        mended.buffer_unordered(WORKFLOWS_LISTED_AT_ONCE_MAX).try_collect::<()>().await?;
        Ok(last)
    }

    async fn mend(&self, address: Address) -> Result<(), WorkError> {
        let row = self.journal.workflow(&address).await?;
        // It may have had a turn between the two pages.
        if let Some(row) = &row
            && row.seq == self.journal.load(&address, None).await?.seq
        {
            return Ok(());
        }
        let held = self.entities.hold(&address).await.map_err(CallError::into_status)?;
        let mut write = held.next_write().await?;
        write.workflow =
            match WorkflowProgress::read(&self.journal, &address, Seq::ZERO, write.after).await {
                Err(error @ (StoreError::Corrupt { .. } | StoreError::Purged { .. })) => {
                    tracing::warn!(%address, %error, "a workflow cannot be listed");
                    return Ok(());
                }
                progress => progress?.row(write.after),
            };
        write.ends_timers = write.workflow.is_none();
        if write.workflow.is_some() || row.is_some() {
            held.store(write).await.map_err(CallError::into_status)?;
        }
        Ok(())
    }

    /// The owner of the first shard counts for the whole cluster.
    async fn count(&self, services: &[Arc<Service>]) -> Result<(), StoreError> {
        let (metrics, mut counts) = (self.journal.metrics(), Vec::new());
        for service in services {
            let labels = |state: WorkflowState| WorkflowLabels {
                service: service.name.to_arc(),
                state: state.name(),
            };
            // An alert on an increase would miss the first end of a counter that begins at 1.
            WorkflowState::ENDED
                .into_iter()
                .for_each(|end| drop(metrics.workflow_ends.get_or_create(&labels(end))));
            if self.journal.owned_shards().served(Shard(0)).is_some() {
                for state in WorkflowState::OPEN {
                    let count = self.journal.count_workflows(
                        &service.journal,
                        state,
                        WORKFLOWS_COUNTED_MAX,
                    );
                    counts.push((labels(state), count.await?));
                }
            }
        }
        metrics.workflows.clear();
        for (labels, count) in counts {
            metrics.workflows.get_or_create(&labels).set(count as i64);
        }
        Ok(())
    }
}
