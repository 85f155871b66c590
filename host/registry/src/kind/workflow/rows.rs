//! What the host looks up in the list of workflows.

use prost::Message as _;

use crate::kind::workflow::events::step_of;
use crate::kind::workflow::progress::{WorkflowDetail, WorkflowProgress};
use stead_common::{Address, JournalName, Seq};
use stead_journal::{EffectId, Journal, StoreError, StoredCall, WorkflowRow, WorkflowState};
use stead_proto::admin::v1::Workflow;

const OF_SCHEDULE: &str = "schedule-";

#[derive(Clone, Copy, Debug, Default)]
pub struct PresentRun {
    /// A replay begins after this event.
    pub after: Seq,
    /// The tombstone after which the first run began.
    pub life_began: Seq,
    pub has_ended: bool,
}

/// What a workflow wants of a step that has no result yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StepFate {
    Awaited,
    /// It is still called, but the code waits for it no longer.
    Abandoned,
    /// It must not begin. If it has begun, its result tells whether there is something to undo.
    Withdrawn,
    /// It must not be called, not even again: it was skipped, or its workflow undoes nothing any more.
    Void,
}

pub(super) fn detail(row: &WorkflowRow) -> WorkflowDetail {
    WorkflowDetail::decode(&*row.detail).unwrap_or_default()
}

/// Whether a workflow that has not ended has called a step with a compensation since its last commit.
pub fn may_compensate(row: &WorkflowRow) -> bool {
    detail(row).may_compensate
}

/// Without the name of its service.
pub fn listed(address: &Address, row: &WorkflowRow) -> Workflow {
    let (journal, id) = (address.journal.to_string(), address.id.to_string());
    Workflow { journal, id, state: row.state as i32, ..detail(row).shown }
}

/// The run that event `until` belongs to.
pub async fn present_run(
    journal: &Journal,
    address: &Address,
    until: Seq,
) -> Result<PresentRun, StoreError> {
    if until == Seq::ZERO {
        return Ok(PresentRun::default());
    }
    let row = journal.workflow(address).await?.map(|row| (detail(&row), row));
    let (detail, has_ended) = match row {
        Some((detail, row)) if row.seq == until => (detail, row.state.has_ended()),
        // It has gone on since the caller looked.
        Some((detail, row))
            if !row.state.has_ended() && (detail.shown.first_seq..row.seq.0).contains(&until.0) =>
        {
            (detail, false)
        }
        _ => {
            let progress = WorkflowProgress::read(journal, address, Seq::ZERO, until).await?;
            let has_ended = progress.state().is_some_and(WorkflowState::has_ended);
            (progress.detail, has_ended)
        }
    };
    let after = if detail.shown.run == 0 { 0 } else { detail.shown.first_seq.saturating_sub(1) };
    Ok(PresentRun { after: Seq(after), life_began: Seq(detail.life_began), has_ended })
}

/// Whether every workflow of a journal has its row.
pub async fn is_listed(journal: &Journal, name: &JournalName) -> Result<bool, StoreError> {
    Ok(journal.listed_shards(name).await?.len() >= journal.owned_shards().shards() as usize)
}

pub async fn step_fate(
    journal: &Journal,
    source: &Address,
    call: &StoredCall,
) -> Result<StepFate, StoreError> {
    let Some((run, step)) = step_of(call) else { return Ok(StepFate::Awaited) };
    let Some(row) = journal.workflow(source).await? else { return Ok(StepFate::Awaited) };
    let detail = detail(&row);
    Ok(match row.state {
        WorkflowState::Completed => StepFate::Abandoned,
        state if state.has_ended() => StepFate::Void,
        _ if run < detail.shown.run => StepFate::Abandoned,
        _ if (detail.stopped_at_step..detail.skipped_below).contains(&step) => StepFate::Void,
        _ if step >= detail.stopped_at_step => StepFate::Awaited,
        _ if detail.is_cancelled => StepFate::Withdrawn,
        // After a failure, a compensation may still need the step's response.
        _ => StepFate::Abandoned,
    })
}

pub async fn is_withdrawn(
    journal: &Journal,
    source: &Address,
    call: &StoredCall,
) -> Result<bool, StoreError> {
    Ok(matches!(step_fate(journal, source, call).await?, StepFate::Withdrawn | StepFate::Void))
}

/// The request id of a schedule's run. It travels with all that the run calls, also through the outbox and older nodes.
pub fn schedule_request_id(run: EffectId) -> String {
    format!("{OF_SCHEDULE}{run}")
}

pub(super) fn schedule_run(request_id: &str) -> Option<EffectId> {
    EffectId::parse(request_id.strip_prefix(OF_SCHEDULE)?)
}
