//! Checks in the background that the live code makes the same of the stored events as the code before it.
//!
//! One node audits for the whole cluster. It reads each batch of entities once for all views of their journal. New code
//! gets a sample at once. After that the audit rests between its batches, unless a new table waits for it.

mod batch;
mod record;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;

use crate::audit::batch::AuditBatch;
use crate::driver::{NextStep, ShardWork, StopStage, WorkError, WorkKind, WorkStep};
use crate::limits;
use crate::view::comparison::{ComparedCode, WantedComparison};
use crate::view::served::{CodeVerdict, ServedViews};
use stead_common::JournalName;
use stead_common::clock::{self, Instant};
use stead_journal::{Journal, StoreError};
use stead_registry::{DeployError, Registry};

pub use record::{AuditProgress, AuditRecord};

pub(crate) struct Audit {
    registry: Registry,
    journal: Journal,
    served: Arc<ServedViews>,
    /// None until the node has read the records of all views.
    wanted: watch::Receiver<Option<Vec<WantedComparison>>>,
    /// None while the node does not lead.
    record: Option<AuditRecord>,
    /// By their ids.
    checks: HashMap<u64, RunningCheck>,
    /// Journals take turns.
    last_journal: String,
    begins_at: Instant,
    rests_until: Instant,
    /// When the first batch began that the stored record lacks.
    unstored_since: Option<Instant>,
}

struct RunningCheck {
    wanted: WantedComparison,
    state: CheckState,
}

enum CheckState {
    Open(ComparedCode),
    /// The view's record does not have the verdict yet.
    Ended(CodeVerdict),
}

impl ShardWork for Audit {
    const KIND: WorkKind = WorkKind::Consumers;
    const STOPS: StopStage = StopStage::AfterHandOver;
    const FAILURE: &'static str = "cannot compare the rows of a view yet";
    // It calls nobody.
    const RUNS_IN_PAUSE: bool = true;

    fn longest_backoff() -> Duration {
        limits::VIEW_LOOK_EVERY
    }

    async fn step(&mut self, _step: &WorkStep) -> Result<NextStep, WorkError> {
        let wanted = self.wanted.borrow_and_update().clone();
        if !self.journal.owned_shards().is_leader() {
            self.record = None;
            self.checks.clear();
            return Ok(NextStep::WhenWoken);
        }
        let Some(wanted) = wanted else { return Ok(NextStep::WhenWoken) };
        // Most nodes begin without anything to compare.
        if wanted.is_empty() && self.record.is_none() {
            return Ok(NextStep::WhenWoken);
        }
        self.load_checks(wanted).await?;
        let mut record = match self.record.take() {
            Some(record) => record,
            None => AuditRecord::read(&self.journal).await?,
        };
        let next = self.work(&mut record).await;
        self.record = Some(record);
        for check in self.checks.values() {
            if let CheckState::Ended(verdict) = check.state {
                self.served.note_verdict(check.wanted.rows.table_id, verdict);
            }
        }
        Ok(next?)
    }

    async fn woken(&mut self) {
        if self.wanted.changed().await.is_err() {
            std::future::pending().await
        }
    }
}

impl Audit {
    pub fn new(
        registry: Registry,
        journal: Journal,
        served: Arc<ServedViews>,
        wanted: watch::Receiver<Option<Vec<WantedComparison>>>,
    ) -> Self {
        let now = clock::now();
        Self {
            registry,
            journal,
            served,
            wanted,
            record: None,
            checks: HashMap::new(),
            last_journal: String::new(),
            begins_at: now,
            rests_until: now,
            unstored_since: None,
        }
    }

    async fn load_checks(&mut self, all: Vec<WantedComparison>) -> Result<(), WorkError> {
        let mut before = std::mem::take(&mut self.checks);
        for wanted in all {
            let id = wanted.rows.comparison_id();
            let state = match before.remove(&id) {
                Some(known) => known.state,
                None => self.load_check(&wanted).await?,
            };
            self.checks.insert(id, RunningCheck { wanted, state });
        }
        Ok(())
    }

    async fn load_check(&mut self, wanted: &WantedComparison) -> Result<CheckState, WorkError> {
        // At first, steps with the old code may still be running.
        self.begins_at = clock::now() + limits::VIEW_BUILDING_LOOK_EVERY;
        match ComparedCode::load(&self.registry, wanted).await {
            Ok(code) => Ok(CheckState::Open(code)),
            Err(error @ DeployError::Journal(_)) => Err(WorkError(error.to_string())),
            Err(error) => {
                tracing::warn!(service = wanted.service, %error, "cannot compare the rows of a view");
                Ok(CheckState::Ended(CodeVerdict::Differs(wanted.module)))
            }
        }
    }

    /// Checks one batch, if one is due.
    async fn work(&mut self, record: &mut AuditRecord) -> Result<NextStep, StoreError> {
        // A check that has ended leaves the record. So it begins again if its verdict is lost with this node.
        let open: Vec<_> = self.open_checks().map(|(id, check)| (check.journal(), id)).collect();
        let is_outdated =
            self.unstored_since.is_some_and(|since| since.elapsed() >= limits::AUDIT_STORED_EVERY);
        if record.follow(&open) || is_outdated {
            record.store(&self.journal).await?;
            self.unstored_since = None;
        }
        let Some((journal, is_urgent)) = self.next_journal(record) else {
            let again = NextStep::After(limits::VIEW_BUILDING_LOOK_EVERY);
            return Ok(if self.checks.is_empty() { NextStep::WhenWoken } else { again });
        };
        let began = clock::now();
        let due = if is_urgent { self.begins_at } else { self.begins_at.max(self.rests_until) };
        if began < due {
            return Ok(NextStep::After((due - began).min(limits::AUDIT_STORED_EVERY)));
        }
        self.last_journal = journal.to_string();
        let round = record.rounds.entry(journal.to_string()).or_default();
        if !is_urgent && round.entities.is_none() {
            // The number is only shown, so the audit goes on without it.
            let count = self.journal.count_entities(&journal, limits::AUDIT_COUNTED_MAX).await;
            let count = count.ok().filter(|count| *count < limits::AUDIT_COUNTED_MAX);
            round.entities = Some(count.unwrap_or(0) as u64);
        }
        let batch = AuditBatch::next(&self.journal, &journal, round.after.as_deref()).await?;
        self.check(&journal, &batch).await?;
        let has_all = round.after.is_none() && batch.after.is_none();
        if !has_all && round.checks.values().any(|check| check.batches == 0) {
            round.last = self.journal.last_entity(&journal).await?.map(|last| last.id.to_string());
            self.check(&journal, &AuditBatch::recent(&self.journal, &journal).await?).await?;
        }
        for id in round.advance(batch.entities.len(), batch.after) {
            if let Some(check) = self.checks.get_mut(&id).filter(|check| check.is_open()) {
                check.state = CheckState::Ended(CodeVerdict::Agrees(id));
            }
        }
        self.unstored_since.get_or_insert(began);
        self.rests_until = clock::now() + began.elapsed() * limits::AUDIT_REST;
        Ok(NextStep::After(Duration::ZERO))
    }

    fn open_checks(&self) -> impl Iterator<Item = (u64, &RunningCheck)> {
        self.checks.iter().filter(|(_, check)| check.is_open()).map(|(id, check)| (*id, check))
    }

    /// The journal whose turn it is, and whether it is checked without a rest.
    fn next_journal(&self, record: &AuditRecord) -> Option<(JournalName, bool)> {
        let mut turns = Vec::new();
        for (id, check) in self.open_checks() {
            let journal = check.journal();
            let batches = record.rounds.get(journal)?.checks.get(&id)?.batches;
            let is_urgent = check.wanted.is_urgent || batches < limits::AUDIT_SAMPLE_BATCHES;
            let rests = !is_urgent && clock::now() < self.rests_until;
            turns.push((rests, *journal <= *self.last_journal, journal, !is_urgent));
        }
        let (.., journal, is_paced) = turns.into_iter().min()?;
        Some((journal.into(), !is_paced))
    }

    async fn check(&mut self, journal: &JournalName, batch: &AuditBatch) -> Result<(), StoreError> {
        for check in self.checks.values_mut() {
            let CheckState::Open(code) = &check.state else { continue };
            if check.journal() != journal.as_str() {
                continue;
            }
            let rows = &check.wanted.rows;
            for (address, first) in &batch.entities {
                if !code.agrees(&self.journal, rows, address, first).await? {
                    self.served.note_difference(rows.table_id, &code.new, address);
                    check.state = CheckState::Ended(CodeVerdict::Differs(check.wanted.module));
                    break;
                }
            }
        }
        Ok(())
    }
}

impl RunningCheck {
    fn journal(&self) -> &str {
        &self.wanted.rows.definition.journal
    }

    fn is_open(&self) -> bool {
        matches!(self.state, CheckState::Open(_))
    }
}
