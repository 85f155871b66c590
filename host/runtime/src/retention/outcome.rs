//! The tasks of one step, and what becomes of them.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use prost::Message as _;

use crate::entity::Entities;
use crate::entity::endings::HistoryClaim;
use crate::groups::Consumers;
use crate::limits::{BATCH_TASKS_MAX, CLOCK_AWAITED_FOR, SHRUNK_WAIT};
use crate::limits::{
    RETENTION_BACKOFF_MAX, RETENTION_BACKOFF_MIN, RETENTION_LOOKS_EVERY, RETENTION_REASON_BYTES_MAX,
};
use crate::reader::GroupStores;
use crate::replicated::Replicated;
use crate::retention::beyond_reach::ReachWarnings;
use crate::retention::log_file::ErasureFile;
use stead_common::telemetry::ResultLabels;
use stead_common::{Address, Fence, backoff, clock, shrunk, text};
use stead_journal::{Journal, RetentionTask, StoreError, TaskAgain, TaskKind, TaskOutcome};
use stead_registry::kind::ending::{self, TaskDetail};
use stead_registry::{Live, Registry};

pub fn looks_every() -> Duration {
    shrunk!(RETENTION_LOOKS_EVERY, SHRUNK_WAIT)
}

pub struct RetentionNode {
    pub registry: Registry,
    pub journal: Journal,
    pub entities: Entities,
    pub consumers: Consumers,
    pub replicated: Replicated,
    pub log_file: ErasureFile,
    pub reach_warnings: ReachWarnings,
}

impl RetentionNode {
    pub fn stores(&self) -> &GroupStores {
        self.consumers.views().stores()
    }

    pub fn count(&self, result: &'static str, count: usize) {
        let purges = &self.journal.metrics().purges;
        purges.get_or_create(&ResultLabels { result }).inc_by(count as u64);
    }

    /// The live revision, if it is the store's newest. Another node may have made a time longer, or ended a trim.
    pub async fn newest_revision(&self) -> Option<Arc<Live>> {
        self.registry.follow().await.ok().map(|_| self.registry.live())
    }
}

/// None if the entity's shard is not owned here.
pub fn fence_of(journal: &Journal, address: &Address) -> Option<Fence> {
    let shard = journal.owned_shards().shard_of(address);
    Some(Fence { shard, epoch: journal.owned_shards().epoch(shard)? })
}

/// Tasks of one kind. A task without an outcome stays due.
#[derive(Default)]
pub struct TaskBatch {
    tasks: Vec<RetentionTask>,
    /// Each fence is older than all that is read about its entity, so it holds only if no other node has changed that.
    claims: HashMap<Address, (Fence, HistoryClaim)>,
    pub outcomes: Vec<TaskOutcome>,
    /// Tasks that went with their entities, or that a deletion has cancelled.
    pub removed: usize,
}

impl TaskBatch {
    /// Takes one task of each entity that nobody else is working on.
    pub fn claim(node: &RetentionNode, tasks: Vec<RetentionTask>) -> Vec<Self> {
        let (mut full, mut open) = (Vec::new(), BTreeMap::<TaskKind, Self>::new());
        for task in tasks {
            let address = &task.address;
            let claim =
                fence_of(&node.journal, address).zip(node.entities.endings().try_claim(address));
            let Some(claim) = claim else { continue };
            let batch = open.entry(task.key.kind).or_default();
            if batch.tasks.len() == shrunk!(BATCH_TASKS_MAX, 2) {
                full.push(std::mem::take(batch));
            }
            batch.claims.insert(address.clone(), claim);
            batch.tasks.push(task);
        }
        full.extend(open.into_values());
        full
    }

    pub fn take(&mut self, kind: TaskKind) -> Vec<RetentionTask> {
        self.tasks.extract_if(.., |task| task.key.kind == kind).collect()
    }

    pub fn fence(&self, task: &RetentionTask) -> Option<Fence> {
        self.claims.get(&task.address).map(|(fence, _)| *fence)
    }

    pub fn done(&mut self, task: RetentionTask) {
        self.outcomes.push(TaskOutcome { task, again: None });
    }

    /// It is not due yet after all.
    pub fn later(&mut self, task: RetentionTask, due_ms: u64) {
        let detail = TaskDetail { replaces: false, ..TaskDetail::of(&task.detail) };
        self.later_with(task, due_ms, &detail);
    }

    /// It needs the confirmed clock to have passed a time, which the store's clock may have passed already.
    pub fn once_confirmed(&mut self, task: RetentionTask, due_ms: u64) {
        let now_ms = clock::unix_ms();
        let again_ms = ending::later(now_ms, shrunk!(CLOCK_AWAITED_FOR, SHRUNK_WAIT));
        self.later(task, if due_ms > now_ms { due_ms } else { again_ms });
    }

    pub fn later_with(&mut self, task: RetentionTask, due_ms: u64, detail: &TaskDetail) {
        let (due_ms, detail) = (due_ms.min(ending::NEVER_MS), detail.encode_to_vec().into());
        let again = Some(TaskAgain { due_ms, detail, ..TaskAgain::default() });
        self.outcomes.push(TaskOutcome { task, again });
    }

    /// `reason` is a sentence that many tasks can share.
    pub fn wait(&mut self, task: RetentionTask, reason: &str) {
        let tries = task.tries.saturating_add(1);
        let wait = backoff(
            tries,
            shrunk!(RETENTION_BACKOFF_MIN, SHRUNK_WAIT),
            shrunk!(RETENTION_BACKOFF_MAX, SHRUNK_WAIT * 10),
        );
        let reason = text::clip(reason, RETENTION_REASON_BYTES_MAX).to_owned();
        let (due_ms, detail) = (ending::later(clock::unix_ms(), wait), task.detail.clone());
        let again = Some(TaskAgain { due_ms, detail, tries, reason });
        self.outcomes.push(TaskOutcome { task, again });
    }

    /// Returns how many tasks are no longer due.
    pub async fn store(self, node: &RetentionNode) -> Result<usize, StoreError> {
        if !self.outcomes.is_empty() {
            node.journal.end_tasks(&self.outcomes).await?;
        }
        let waiting =
            self.outcomes.iter().filter(|it| it.again.as_ref().is_some_and(|it| it.tries > 0));
        node.count("postponed", waiting.count());
        Ok(self.outcomes.len() + self.removed)
    }
}

pub fn addresses<'a>(tasks: impl IntoIterator<Item = &'a RetentionTask>) -> Vec<Address> {
    tasks.into_iter().map(|task| task.address.clone()).collect()
}

/// The newest event of each task's entity. A task whose entity is damaged waits, so that it does not stop the others.
pub async fn with_newest(
    journal: &Journal,
    batch: &mut TaskBatch,
    tasks: Vec<RetentionTask>,
) -> Result<Vec<(RetentionTask, Option<stead_journal::StoredEvent>)>, StoreError> {
    if tasks.is_empty() {
        return Ok(Vec::new());
    }
    match journal.newest_events(&addresses(&tasks)).await {
        Err(StoreError::Corrupt { .. }) => {}
        newest => return Ok(tasks.into_iter().zip(newest?).collect()),
    }
    let mut found = Vec::new();
    for task in tasks {
        match journal.newest_events(std::slice::from_ref(&task.address)).await {
            Err(StoreError::Corrupt { .. }) => batch.wait(task, DAMAGED),
            newest => found.push((task, newest?.pop().flatten())),
        }
    }
    Ok(found)
}

pub const DAMAGED: &str = "their journals are damaged";
/// The module may have a setting for them.
pub const BROKEN: &str = "a module of the live revision cannot be loaded";
