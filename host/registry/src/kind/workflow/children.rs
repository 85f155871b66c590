//! Steps that start another workflow or wait for it, and compensations that cancel it.

use bytes::Bytes;

use crate::kind::call::KEY;
use crate::kind::ending::{Reason, later};
use crate::kind::workflow::events::step_of;
use crate::kind::workflow::rows::detail;
use crate::kind::workflow::status::why_gone;
use crate::{Kind, Live, descriptor};
use stead_common::account::{DropReason, DroppedWork, OwedWork, note_dropped};
use stead_common::{Address, Code, Repeater, Seq, Status, clock};
use stead_journal::{Journal, StoredCall, WorkflowState};

#[derive(Debug)]
enum ChildWork {
    Undone,
    /// With the reason.
    Stands(&'static str),
}

/// The identity that all attempts of a step share. By it a child knows the step that has started it.
pub fn work_of_step(parent: &Address, call: &StoredCall) -> Option<Repeater> {
    let (_, key) = call.metadata.iter().find(|(name, _)| name == KEY)?;
    Some(Repeater::step(parent, key, 0))
}

/// Whether the store shows that this step has started its child. False if the store fails.
pub async fn has_started_child(
    journal: &Journal,
    live: &Live,
    parent: &Address,
    call: &StoredCall,
) -> bool {
    let Some(child) = target_of(live, call) else { return false };
    let Ok(Some(row)) = journal.workflow(&child).await else { return false };
    let work = detail(&row).starter.and_then(|starter| starter.work());
    work.is_some() && work == work_of_step(parent, call)
}

/// Counts the result for which a step has waited in vain, if the child was deleted or erased.
pub async fn note_lost_result(journal: &Journal, live: &Live, parent: &Address, call: &StoredCall) {
    let Some(child) = target_of(live, call) else { return };
    let reason = match why_gone(journal, &child).await {
        Ok(Some(Reason::Deleted | Reason::Expired)) => DropReason::Deletion,
        Ok(Some(Reason::Erased)) => DropReason::Erasure,
        Ok(None) | Err(_) => return,
    };
    // Without the parent's id, which is often that of the erased child too.
    let owner = parent.journal.as_str();
    note_dropped(
        journal.metrics(),
        DroppedWork { work: OwedWork::ChildResult, reason, count: 1, owner },
    );
}

/// The entity that a step calls.
pub(super) fn target_of(live: &Live, call: &StoredCall) -> Option<Address> {
    let (service, method) = live.method(&call.service, &call.method)?;
    let id = method.key.as_ref()?.read(&call.payload).ok()?;
    Some(Address { journal: service.journal.clone(), id })
}

/// The result of a call that its target has rejected. A CANCEL method rejects whatever is not running, but a compensation
/// must tolerate that there is nothing to undo.
pub async fn after_rejection(
    journal: &Journal,
    live: &Live,
    source: &Address,
    call: &StoredCall,
    mut rejection: Status,
) -> Result<Bytes, Status> {
    match child_work(journal, live, source, call, rejection.code).await {
        Some(ChildWork::Undone) => return Ok(Bytes::new()),
        Some(ChildWork::Stands(why)) => {
            rejection.message += &format!(
                "; {why}, so no retry can undo it. Undo it in another way, and skip this compensation"
            );
        }
        None => {}
    }
    Err(rejection)
}

/// None for any other call, and if the store fails: the compensation's next attempt looks again.
async fn child_work(
    journal: &Journal,
    live: &Live,
    parent: &Address,
    call: &StoredCall,
    code: Code,
) -> Option<ChildWork> {
    let (run, step) = step_of(call)?;
    let (service, method) = live.method(&call.service, &call.method)?;
    if service.kind != Kind::Workflow || !descriptor::is_workflow_cancel(&method.descriptor) {
        return None;
    }
    let parent = journal.workflow(parent).await.ok()??;
    let of_parent = detail(&parent);
    if run != of_parent.shown.run
        || step < of_parent.stopped_at_step
        || !of_parent.shown.step?.compensation
    {
        return None;
    }
    let child = target_of(live, call)?;
    if code == Code::NotFound {
        // It may have completed, and been deleted since the parent began.
        let may_have_expired = |kept| later(parent.started_ms, kept) <= clock::unix_ms();
        let is_unknown = service.lifetime.expire_after.is_some_and(may_have_expired)
            || journal.load(&child, None).await.ok()?.seq > Seq::ZERO;
        return Some(match is_unknown {
            true => ChildWork::Stands("it may have been deleted after its end"),
            false => ChildWork::Undone,
        });
    }
    let child = journal.workflow(&child).await.ok()??;
    Some(match child.state {
        WorkflowState::Completed => ChildWork::Stands("it has completed"),
        WorkflowState::Terminated => ChildWork::Stands("it was terminated without compensation"),
        _ if detail(&child).shown.committed => ChildWork::Stands("it has committed steps"),
        state if state.has_ended() => ChildWork::Undone,
        _ => return None,
    })
}
