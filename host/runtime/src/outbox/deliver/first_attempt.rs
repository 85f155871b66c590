//! The first attempt of an action's effect is made outside of the outbox. This says when the outbox must take over.

use std::time::Duration;

use crate::entity::commands::forward::early_cancel;
use crate::entity::entities::Entities;
use crate::outbox::deliver::refusal::is_target_deleted;
use crate::outbox::workflow_lines::WorkflowCall;
use stead_common::{Address, Code, Status, Verdict};
use stead_journal::EffectId;
use stead_registry::descriptor::WorkflowRole;
use stead_wasm::Call;

impl Entities {
    /// Higher than all earlier ids of this node.
    pub(crate) fn next_effect_id(&self) -> EffectId {
        self.inner.commands.runner.ids.effect_id()
    }

    pub(crate) fn workflow_called_by(&self, call: &Call) -> Option<Address> {
        self.workflow_call(call).map(|call| call.workflow)
    }

    /// Tells the effect to wait if it could overtake a stored call of the same workflow.
    pub(crate) fn check_effect_order(&self, call: &Call) -> Result<(), Status> {
        let lines = &self.inner.outbox.workflow_lines;
        if self.workflow_call(call).is_some_and(|call| lines.has_earlier(&call)) {
            return Err(Status::wait(
                "an earlier call of the workflow comes first",
                Duration::ZERO,
            ));
        }
        Ok(())
    }

    /// Makes a wait of a final error that is not from the user's code. The outbox then calls again, and accounts for it.
    pub(crate) fn failure_of_first_attempt(&self, call: &Call, status: Status) -> Status {
        let is_without_code = match self.workflow_call(call).map(|call| call.role) {
            Some(WorkflowRole::Signal) => true,
            Some(WorkflowRole::Start) => status.code != Code::AlreadyExists,
            Some(WorkflowRole::Cancel) if status.code == Code::NotFound => return early_cancel(),
            Some(WorkflowRole::Query | WorkflowRole::Cancel) => false,
            None => is_target_deleted(
                &self.inner.commands.runner.registry.live(),
                &call.service,
                &status,
            ),
        };
        if is_without_code && status.verdict() == Verdict::Final {
            return Status::wait(status.message, Duration::ZERO);
        }
        status
    }

    fn workflow_call(&self, call: &Call) -> Option<WorkflowCall> {
        let live = self.inner.commands.runner.registry.live();
        WorkflowCall::of(&live, &call.service, &call.method, &call.payload)
    }
}
