//! What the host knows of a workflow's status without running its code.

use std::collections::HashMap;

use bytes::Bytes;
use prost::Message as _;

use crate::Method;
use crate::history::{self, History, HistoryStep};
use crate::kind::ending::Reason;
use crate::kind::workflow::events::{name, read};
use crate::kind::workflow::progress::WorkflowProgress;
use crate::kind::workflow::rows::present_run;
use crate::kind::workflow::starter::Starter;
use crate::kind::workflow::undone_work::UndoneWork;
use crate::limits::REPLAY_BATCH_BYTES;
use stead_common::{Address, Code, Message, Seq};
use stead_journal::{Journal, StoreError};
use stead_proto::workflow::v1::{
    Completed, Continued, Started, State, Status, StepCompleted, StepScheduled, Terminated,
};

const STATUS: &str = "stead.workflow.v1.Status";

/// The status of a workflow that has ended with event `last`, which its code can restore in place
/// of a replay. None if it has not ended there.
pub async fn ended_status(
    journal: &Journal,
    address: &Address,
    last: Seq,
) -> Result<Option<Message>, StoreError> {
    Ok(ended_run(journal, address, last).await?.map(|(status, _)| status))
}

/// The same, with a progress that knows only the workflow's starter.
pub async fn ended_run(
    journal: &Journal,
    address: &Address,
    last: Seq,
) -> Result<Option<(Message, Box<WorkflowProgress>)>, StoreError> {
    let Some(end) = end_at(journal, address, last).await? else { return Ok(None) };
    let Completed { code, message, result, at_ms: ended_ms, dropped } = end;
    let state = if code == 0 { State::Completed } else { State::Failed }.into();
    let mut status =
        Status { state, code, message, result, ended_ms, dropped, ..Status::default() };
    let mut compensations = HashMap::new();
    let mut progress = Box::<WorkflowProgress>::default();
    let after = present_run(journal, address, last).await?.after;
    let mut history = History::new(journal, address, after, last);
    while let Some(step) = history.next().await? {
        // The events before belong to a deleted workflow with the same id.
        let HistoryStep::Events(events) = step else {
            (compensations, status.compensated, status.run) = Default::default();
            continue;
        };
        for event in events.iter().map(|stored| &stored.event) {
            if let Some(started) = read::<Started>(event, "Started") {
                (status.started_ms, status.committed) = (started.at_ms, false);
                progress.detail.starter = Starter::of_run(event, status.run);
            } else if let Some(Continued { run }) = read(event, "Continued") {
                status.run = run;
            } else if name(event) == "Committed" {
                status.committed = true;
            } else if let Some(step) = read::<StepScheduled>(event, "StepScheduled") {
                compensations.extend(step.compensation.then_some((step.step, step.name)));
            } else if let Some(step) = read::<StepCompleted>(event, "StepCompleted") {
                status.compensated.extend(compensations.remove(&step.step));
            }
        }
    }
    Ok(Some((Message::new(STATUS, status.encode_to_vec()), progress)))
}

/// None unless the workflow's newest event is a tombstone.
pub async fn why_gone(journal: &Journal, address: &Address) -> Result<Option<Reason>, StoreError> {
    let newest = journal.newest_events(std::slice::from_ref(address)).await?.pop().flatten();
    Ok(newest.and_then(|newest| history::reason(&newest.event)))
}

/// The work that the erasure of a workflow drops, besides its stored calls and timers.
pub async fn undone_by_erasure(
    journal: &Journal,
    address: &Address,
) -> Result<UndoneWork, StoreError> {
    let row = journal.workflow(address).await?.filter(|row| !row.state.has_ended());
    let Some(row) = row else { return Ok(UndoneWork::default()) };
    let run = present_run(journal, address, row.seq).await?;
    let progress = WorkflowProgress::read(journal, address, run.after, row.seq).await?;
    Ok(progress.undone_by_erasure())
}

/// How the workflow has ended with event `last`, if it has.
pub async fn end_at(
    journal: &Journal,
    address: &Address,
    last: Seq,
) -> Result<Option<Completed>, StoreError> {
    if last == Seq::ZERO {
        return Ok(None);
    }
    let page = journal.events(address, last, 1, REPLAY_BATCH_BYTES).await?;
    let Some(event) = page.events.first().map(|stored| &stored.event) else { return Ok(None) };
    if !history::is_of_host(event) || history::reason(event).is_some() {
        return Ok(end_of(event));
    }
    // It was deleted and brought back.
    let ranges = history::ranges(journal, address, last).await?;
    let Some(range) = ranges.last() else { return Ok(None) };
    let page = journal.events(address, Seq(range.last), 1, REPLAY_BATCH_BYTES).await?;
    Ok(page.events.first().and_then(|stored| end_of(&stored.event)))
}

/// Whether this is the last event of a workflow.
pub fn is_end(event: &Message) -> bool {
    end_of(event).is_some()
}

fn end_of(event: &Message) -> Option<Completed> {
    read(event, "Completed").or_else(|| {
        let Terminated { message, at_ms, dropped } = read(event, "Terminated")?;
        Some(Completed { code: Code::Aborted.number(), message, result: None, at_ms, dropped })
    })
}

/// The reply of a workflow whose code crashes, with that fact. None unless the reply is the status
/// of a workflow that has not ended. Callers are told nothing of a module's internals.
pub fn with_crash(method: &Method, reply: &Bytes) -> Option<Bytes> {
    if method.descriptor.output().full_name() != STATUS {
        return None;
    }
    let mut status = Status::decode(&**reply).ok()?;
    let crashed = "the workflow's code crashed; `stead logs` shows why. Deploy a fix, and retry the \
                   workflow's dead letters, if it has any";
    match status.state() {
        State::Running => (status.code, status.message) = (Code::Internal.number(), crashed.into()),
        State::Compensating | State::Paused => status.message += &format!("; {crashed}"),
        State::Unspecified | State::Completed | State::Failed => return None,
    }
    Some(status.encode_to_vec().into())
}
