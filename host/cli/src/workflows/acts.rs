//! An operator's acts on one workflow, or on all that match.

use serde_json::json;
use stead_proto::admin::v1 as api;
use stead_proto::admin::v1::workflow::State;
use stead_proto::admin::v1::workflow_step::State as StepState;

use crate::act_on_all::ActOnAll;
use crate::admin::{AdminApi, AdminConnection};
use crate::args::{EntityArgs, EntityName, WorkflowActArgs, WorkflowChoice};
use crate::entity::name::connect;
use crate::failed::Failed;
use crate::limits;
use crate::output::{Printer, printable};
use crate::workflows::{INCOMPLETE, list_request};
use stead_common::Code;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum OperatorAct {
    Retry,
    Skip,
    Resume,
    Cancel,
    Terminate,
}

impl OperatorAct {
    /// A workflow's state is that of its worst branch, so a paused one may also have a step to retry.
    fn fits(self) -> &'static [State] {
        use State::{Compensating, Crashed, Paused, Retrying, Running, Stuck};
        match self {
            Self::Retry => &[Retrying, Stuck, Crashed, Paused],
            Self::Skip => &[Stuck],
            Self::Resume => &[Paused, Crashed],
            Self::Cancel => &[Running, Retrying, Crashed],
            Self::Terminate => &[Running, Retrying, Crashed, Paused, Compensating, Stuck],
        }
    }

    /// What is to be done, and what was done.
    fn words(self) -> (&'static str, &'static str) {
        match self {
            Self::Retry => ("retry", "retried"),
            Self::Skip => ("skip a compensation of", "skipped a compensation of"),
            Self::Resume => ("resume", "resumed"),
            Self::Cancel => ("cancel", "cancelled"),
            Self::Terminate => ("terminate", "terminated"),
        }
    }

    async fn send(
        self,
        admin: &AdminConnection,
        request: api::WorkflowActRequest,
    ) -> Result<(), Failed> {
        let mut client = admin.client.clone();
        let end = |it: api::WorkflowActRequest| api::EndWorkflowRequest {
            entity_type: it.entity_type,
            id: it.id,
            reason: it.reason,
        };
        let sent = match self {
            Self::Retry => client.retry_workflow(request).await.map(drop),
            Self::Skip => client.skip_workflow(request).await.map(drop),
            Self::Resume => client.resume_workflow(request).await.map(drop),
            Self::Cancel => client.cancel_workflow(end(request)).await.map(drop),
            Self::Terminate => client.terminate_workflow(end(request)).await.map(drop),
        };
        sent.map_err(|status| admin.failed(status))
    }
}

pub async fn run(act: OperatorAct, args: WorkflowActArgs, out: &Printer) -> Result<(), Failed> {
    if args.all {
        return on_all(act, args, out).await;
    }
    if args.id.is_none() && !args.entity_type.contains('/') {
        return Err(Failed::usage("name one workflow as TYPE ID, or pass --all"));
    }
    let WorkflowChoice { state, step, older_than, newer_than } = args.choice;
    let ends = matches!(act, OperatorAct::Cancel | OperatorAct::Terminate);
    let for_all = [
        ("--state", !state.is_empty()),
        ("--step", step.is_some() && ends),
        ("--older-than", older_than.is_some()),
        ("--newer-than", newer_than.is_some()),
        ("--dry-run", args.dry_run),
    ];
    if let Some((flag, _)) = for_all.iter().find(|(_, is_given)| *is_given) {
        return Err(Failed::usage(format!(
            "{flag} needs --all in place of an id; nothing was changed"
        )));
    }
    let name = EntityName { entity_type: args.entity_type, id: args.id };
    let (mut admin, entity_type, id) = connect(EntityArgs { name, port: args.port }).await?;
    // The host accepts that, and changes nothing.
    if act == OperatorAct::Cancel {
        let request = api::GetWorkflowRequest { entity_type: entity_type.clone(), id: id.clone() };
        let found = admin.call(AdminApi::get_workflow, request).await?.workflow.unwrap_or_default();
        if matches!(found.state(), State::Compensating | State::Stuck) {
            let text =
                "the workflow is being undone already; `retry`, `skip` or `terminate` moves it on";
            return Err(Failed::status(Code::FailedPrecondition, text));
        }
    }
    let done = printable(&format!("{} the workflow {id}", act.words().1));
    let (reason, step) = (args.reason, step.unwrap_or_default());
    act.send(&admin, api::WorkflowActRequest { entity_type, id, reason, step }).await?;
    out.json(&json!({ "matched": 1, "changed": 1, "unchanged": 0 }));
    out.say(&done);
    Ok(())
}

async fn on_all(act: OperatorAct, args: WorkflowActArgs, out: &Printer) -> Result<(), Failed> {
    let mut admin = AdminConnection::connect(&args.port).await?;
    let entity_type = admin.entity_type(&args.entity_type).await?;
    // Chosen first, so that the act meets only the workflows that the operator has agreed to.
    let ids =
        matching(act, &mut admin, list_request(entity_type.clone(), &args.choice), out).await?;
    let (to_do, done) = act.words();
    let asks = !args.yes && !matches!(act, OperatorAct::Retry | OperatorAct::Resume);
    let on_all = ActOnAll {
        noun: "workflow",
        to_do,
        done,
        if_none: "no workflow matches whose state allows that",
        instead: asks.then_some("look at them with `stead workflows list`"),
        is_dry_run: args.dry_run,
        at_once: limits::ACTS_AT_ONCE_MAX,
    };
    let acts = ids.into_iter().map(|(id, step)| {
        let request = api::WorkflowActRequest {
            entity_type: entity_type.clone(),
            id: id.clone(),
            reason: args.reason.clone(),
            step,
        };
        (id, act.send(&admin, request))
    });
    on_all.run(acts, out).await
}

/// Ids with the steps to act on, the oldest first.
async fn matching(
    act: OperatorAct,
    admin: &mut AdminConnection,
    mut request: api::ListWorkflowsRequest,
    out: &Printer,
) -> Result<Vec<(String, String)>, Failed> {
    if request.states.is_empty() {
        request.states.extend(act.fits().iter().map(|state| i32::from(*state)));
    }
    request.page_size = limits::LIST_PAGE_MAX as i32;
    let fits = |it: &api::Workflow| {
        act.fits().contains(&it.state())
            && match act {
                OperatorAct::Retry => {
                    it.state() == State::Crashed
                        || it.step.as_ref().is_some_and(|step| step.next_attempt_time.is_some())
                }
                OperatorAct::Cancel => !it.committed,
                OperatorAct::Resume => {
                    it.step.as_ref().is_some_and(|step| step.state() == StepState::Paused)
                }
                OperatorAct::Skip | OperatorAct::Terminate => true,
            }
    };
    let mut ids = Vec::new();
    loop {
        let page = admin.call(AdminApi::list_workflows, request.clone()).await?;
        if page.incomplete && request.page_token.is_empty() {
            out.warn(INCOMPLETE);
        }
        ids.extend(page.workflows.into_iter().filter(fits).map(|it| match act {
            // It may have reached its next compensation by then.
            OperatorAct::Skip => (it.id, it.step.unwrap_or_default().name),
            _ => (it.id, request.step.clone()),
        }));
        request.page_token = page.next_page_token;
        if request.page_token.is_empty() {
            ids.reverse();
            return Ok(ids);
        }
    }
}
