//! Counts the workflows in the list that have not ended.

use std::sync::Arc;

use tokio::sync::watch;

use crate::driver::{NextStep, ShardWork, StopStage, WorkError, WorkKind, WorkStep};
use crate::limits::{WORKFLOWS_COUNTED_EVERY, WORKFLOWS_COUNTED_MAX};
use stead_common::Revision;
use stead_common::clock::{self, Instant};
use stead_common::telemetry::WorkflowLabels;
use stead_journal::{Journal, StoreError, WorkflowState};
use stead_registry::{Kind, Registry, Service};

pub struct WorkflowList {
    registry: Registry,
    journal: Journal,
    revisions: watch::Receiver<Revision>,
    counted_at: Option<Instant>,
}

impl ShardWork for WorkflowList {
    const KIND: WorkKind = WorkKind::Retention;
    const STOPS: StopStage = StopStage::BeforeHandOver;
    const FAILURE: &'static str = "cannot count the list of workflows; trying again";
    const RUNS_IN_PAUSE: bool = true;

    async fn step(&mut self, _: &WorkStep) -> Result<NextStep, WorkError> {
        let live = self.registry.live();
        let services: Vec<_> =
            live.services.values().filter(|it| it.kind == Kind::Workflow).cloned().collect();
        if self.counted_at.is_none_or(|at| at.elapsed() >= WORKFLOWS_COUNTED_EVERY) {
            self.count(&services).await?;
            self.counted_at = Some(clock::now());
        }
        Ok(NextStep::After(WORKFLOWS_COUNTED_EVERY))
    }

    async fn woken(&mut self) {
        // It fails only without the registry.
        let _ = self.revisions.changed().await;
        self.counted_at = None;
    }
}

impl WorkflowList {
    pub fn new(registry: Registry, journal: Journal) -> Self {
        Self { revisions: registry.watch(), registry, journal, counted_at: None }
    }

    /// The leader counts for the whole cluster.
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
            if self.journal.owned_shards().is_leader() {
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
