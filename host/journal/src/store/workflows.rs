//! The list of workflows: a row for each, which the write of its events replaces.
//!
//! The rows follow from the journals. So a copy of the store has none, and its nodes add them as after an upgrade.

use async_trait::async_trait;
use bytes::Bytes;

use crate::error::StoreError;
use crate::store::outbox::EffectId;
use stead_common::{Address, EntityId, JournalName, Seq, Shard};

/// The worst first. The numbers are stored, and are those of the admin API.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum WorkflowState {
    Failed = 1,
    Terminated = 2,
    Cancelled = 3,
    Paused = 4,
    /// A compensation has failed, and is retried.
    Stuck = 5,
    Crashed = 6,
    Compensating = 7,
    Retrying = 8,
    Running = 9,
    Completed = 10,
}

impl WorkflowState {
    pub const OPEN: [Self; 6] = [
        Self::Paused,
        Self::Stuck,
        Self::Crashed,
        Self::Compensating,
        Self::Retrying,
        Self::Running,
    ];
    pub const ENDED: [Self; 4] = [Self::Failed, Self::Terminated, Self::Cancelled, Self::Completed];

    pub fn of(number: i64) -> Option<Self> {
        Self::OPEN.into_iter().chain(Self::ENDED).find(|state| *state as i64 == number)
    }

    pub fn has_ended(self) -> bool {
        Self::ENDED.contains(&self)
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::Failed => "failed",
            Self::Terminated => "terminated",
            Self::Cancelled => "cancelled",
            Self::Paused => "paused",
            Self::Stuck => "stuck",
            Self::Crashed => "crashed",
            Self::Compensating => "compensating",
            Self::Retrying => "retrying",
            Self::Running => "running",
            Self::Completed => "completed",
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WorkflowRow {
    /// The newest event that it reflects. A node of an earlier release may have stored further ones.
    pub seq: Seq,
    pub state: WorkflowState,
    pub started_ms: u64,
    pub step: String,
    /// The run of the schedule that started it. A write without one keeps the stored one.
    pub schedule_run: Option<EffectId>,
    /// The store does not read it.
    pub detail: Bytes,
}

#[derive(Clone, Debug)]
pub struct WorkflowFilter {
    pub journal: JournalName,
    pub state: WorkflowState,
    /// Empty means any.
    pub step: String,
    /// The earliest start.
    pub since_ms: u64,
    /// Only rows with a smaller start and id: the last of the page before.
    pub before: Option<(u64, EntityId)>,
    pub limit: usize,
}

impl WorkflowFilter {
    pub fn new(journal: JournalName, state: WorkflowState, limit: usize) -> Self {
        Self { journal, state, step: String::new(), since_ms: 0, before: None, limit }
    }

    pub(crate) fn end(&self) -> (u64, &str) {
        self.before.as_ref().map_or((u64::MAX, ""), |(ms, id)| (*ms, id.as_str()))
    }
}

#[async_trait]
pub trait WorkflowStore {
    async fn workflow(&self, address: &Address) -> Result<Option<WorkflowRow>, StoreError>;

    /// Ordered by start and id (bytewise), the greatest first.
    async fn workflows(
        &self,
        filter: &WorkflowFilter,
    ) -> Result<Vec<(EntityId, WorkflowRow)>, StoreError>;

    /// The rows of a journal from this id on, ordered by id (bytewise): at most `limit`.
    async fn workflows_from(
        &self,
        first: &Address,
        limit: usize,
    ) -> Result<Vec<(Address, WorkflowRow)>, StoreError>;

    /// The workflows of all journals that have not ended and whose present run began by `until_ms`, with that time, the
    /// oldest first: at most `limit`.
    async fn open_runs(
        &self,
        until_ms: u64,
        limit: usize,
    ) -> Result<Vec<(Address, u64)>, StoreError>;

    /// Counting stops at `limit`.
    async fn count_workflows(
        &self,
        journal: &JournalName,
        state: WorkflowState,
        limit: usize,
    ) -> Result<usize, StoreError>;

    /// Of those that a run of a schedule has started, one with the worst state.
    async fn worst_workflow(
        &self,
        run: EffectId,
    ) -> Result<Option<(Address, WorkflowRow)>, StoreError>;

    /// The shards in which every workflow of a journal has its row, each with whether that stays so. Nodes of 0.2.0
    /// may have noted that it does not.
    async fn listed_shards(&self, journal: &JournalName) -> Result<Vec<(Shard, bool)>, StoreError>;

    async fn set_listed_shards(
        &self,
        journal: &JournalName,
        shards: &[Shard],
    ) -> Result<(), StoreError>;
}
