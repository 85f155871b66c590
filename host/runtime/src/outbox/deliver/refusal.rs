//! Final errors that the user's code has not made. They must not end an effect as rejected.
//!
//! The START, SIGNAL and CANCEL methods of a workflow have no handlers, so their errors are the SDK's. The host responds
//! for a replicated entity that was deleted.

use std::time::Duration;

use crate::entity::commands::forward::early_cancel;
use crate::entity::store_errors::unreadable;
use crate::outbox::workflow_lines::WorkflowCall;
use stead_common::account::{DropReason, OwedWork};
use stead_common::{Address, Code, Status};
use stead_journal::{Journal, StoredCall};
use stead_proto::deleted::Reason;
use stead_registry::descriptor::{self, WorkflowRole};
use stead_registry::kind::ending;
use stead_registry::{Kind, Live};

/// What a final error means for an effect whose result no code reads.
pub(super) enum RefusedEffect {
    Rejected,
    Dropped(OwedWork, DropReason),
    /// It is retried if this error may pass, and is a dead letter otherwise.
    Failed(Status),
}

pub(super) async fn judge(
    journal: &Journal,
    live: &Live,
    call: &StoredCall,
    status: &Status,
) -> RefusedEffect {
    let Some(target) = WorkflowCall::of(live, &call.service, &call.method, &call.payload) else {
        if is_target_deleted(live, &call.service, status) {
            return RefusedEffect::Dropped(OwedWork::Effect, DropReason::Deletion);
        }
        return RefusedEffect::Rejected;
    };
    match (target.role, status.code) {
        (WorkflowRole::Signal, Code::NotFound) => {
            signal_without_workflow(
                journal,
                &target.workflow,
                has_limited_start(live, call),
                status,
            )
            .await
        }
        (WorkflowRole::Signal, Code::FailedPrecondition) => {
            RefusedEffect::Dropped(OwedWork::Signal, DropReason::Cancellation)
        }
        (WorkflowRole::Cancel, Code::NotFound) => {
            let start_may_wait = has_limited_start(live, call);
            match signal_without_workflow(journal, &target.workflow, start_may_wait, status).await {
                RefusedEffect::Dropped(_, reason) => {
                    RefusedEffect::Dropped(OwedWork::Effect, reason)
                }
                RefusedEffect::Rejected | RefusedEffect::Failed(_) => {
                    RefusedEffect::Failed(early_cancel())
                }
            }
        }
        // The request is too large, or cannot be decoded.
        (
            WorkflowRole::Start | WorkflowRole::Signal,
            Code::InvalidArgument | Code::ResourceExhausted,
        ) => RefusedEffect::Failed(status.clone()),
        _ => RefusedEffect::Rejected,
    }
}

pub(super) fn is_target_deleted(live: &Live, service: &str, status: &Status) -> bool {
    let is_replicated =
        live.services.get(service).is_some_and(|service| service.kind == Kind::Replicated);
    is_replicated && status.code == Code::NotFound && !status.is_rejection()
}

async fn signal_without_workflow(
    journal: &Journal,
    workflow: &Address,
    start_may_wait: bool,
    status: &Status,
) -> RefusedEffect {
    let newest = match journal.newest_events(std::slice::from_ref(workflow)).await {
        Ok(mut newest) => newest.pop().flatten(),
        Err(error) => return RefusedEffect::Failed(unreadable(error)),
    };
    match newest.and_then(|newest| ending::reason(&newest.event)) {
        Some(Reason::Erased) => RefusedEffect::Dropped(OwedWork::Signal, DropReason::Erasure),
        Some(Reason::Deleted | Reason::Expired) if !start_may_wait => {
            RefusedEffect::Dropped(OwedWork::Signal, DropReason::Deletion)
        }
        Some(Reason::Deleted | Reason::Expired) | None => {
            RefusedEffect::Failed(status.clone().with_retry_after(Duration::ZERO))
        }
    }
}

fn has_limited_start(live: &Live, call: &StoredCall) -> bool {
    let Some(service) = live.services.get(call.service.as_str()) else { return false };
    let mut limited = service.methods.values().filter(|method| method.limit.is_some());
    limited.any(|method| descriptor::workflow_role(&method.descriptor) == WorkflowRole::Start)
}
