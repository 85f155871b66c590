//! Workflows: the list of them, their steps, and the acts of operators.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use prost::Message as _;
use stead_proto::admin::v1 as api;
use stead_proto::workflow::v1::Act;

use crate::errors::from_store;
use crate::{Admin, limits, page};
use stead_common::{Address, EntityId, JournalName, Status, clock, text};
use stead_journal::{WorkflowFilter, WorkflowRow, WorkflowState};
use stead_registry::Kind;
use stead_registry::kind::workflow::{self, StepAct, WorkflowProgress};
use stead_registry::limits::WORKFLOW_NAME_BYTES_MAX;
use stead_runtime::entity::WorkflowEnd;
use stead_runtime::request::CallError;

impl Admin {
    /// Merges a page of each type and state, each of which is one range of an index.
    pub(crate) async fn list_workflows(
        &self,
        request: api::ListWorkflowsRequest,
    ) -> Result<api::ListWorkflowsResponse, Status> {
        let (limit, last) = (page::size(request.page_size)?, parse_token(&request.page_token)?);
        let since_ms = time_ago("newer_than", request.newer_than)?.unwrap_or(0);
        let young =
            time_ago("older_than", request.older_than)?.map(|ms| (ms + 1, EntityId::from("")));
        let (states, step) =
            (states(&request.states)?, text::clip(&request.step, WORKFLOW_NAME_BYTES_MAX));
        // A workflow that changes its state meanwhile may be on two of those pages.
        let (mut found, mut incomplete) = (BTreeMap::new(), false);
        for journal in self.workflow_journals(&request.entity_type)? {
            incomplete |=
                !workflow::is_listed(&self.journal, &journal).await.map_err(from_store)?;
            let before = last.as_ref().map(|(ms, last)| match journal.cmp(&last.journal) {
                Ordering::Less => (ms.saturating_add(1), "".into()),
                Ordering::Equal => (*ms, last.id.clone()),
                Ordering::Greater => (*ms, "".into()),
            });
            let before = before.into_iter().chain(young.clone()).min();
            for &state in &states {
                let all = WorkflowFilter::new(journal.clone(), state, limit + 1);
                let filter =
                    WorkflowFilter { step: step.into(), since_ms, before: before.clone(), ..all };
                for (id, row) in workflow::find(&self.journal, &filter).await.map_err(from_store)? {
                    found.insert((row.started_ms, Address { journal: journal.clone(), id }), row);
                    if found.len() > limit + 1 {
                        found.pop_first();
                    }
                }
            }
        }
        let last = found.keys().nth(1).filter(|_| found.len() > limit);
        let shown = found.iter().rev().take(limit);
        Ok(api::ListWorkflowsResponse {
            workflows: shown.map(|((_, address), row)| self.workflow(address, row)).collect(),
            next_page_token: last
                .map(|(ms, it)| format!("{ms}.{}", page::token(it)))
                .unwrap_or_default(),
            incomplete,
        })
    }

    pub(crate) async fn count_workflows(
        &self,
        request: api::CountWorkflowsRequest,
    ) -> Result<api::CountWorkflowsResponse, Status> {
        let journals = self.workflow_journals(&request.entity_type)?;
        let mut counts = Vec::new();
        for state in states(&[])? {
            let mut count = 0;
            for journal in &journals {
                let left = limits::OVERVIEW_COUNTED_MAX - count;
                count +=
                    self.journal.count_workflows(journal, state, left).await.map_err(from_store)?;
            }
            counts.push(api::WorkflowCount {
                state: state as i32,
                count: count as u32,
                count_is_minimum: count == limits::OVERVIEW_COUNTED_MAX,
            });
        }
        Ok(api::CountWorkflowsResponse { counts })
    }

    /// Only the owner knows which steps wait for a limit. All else is in the store, so any node can stand in for it.
    pub(crate) async fn get_workflow_of_owner(
        &self,
        request: api::GetWorkflowRequest,
    ) -> Result<api::GetWorkflowResponse, Status> {
        let address = self.address_of(&request.entity_type, &request.id)?;
        let asked = self.answer_of_owner(&address, "GetWorkflow", request.encode_to_vec().into());
        match asked.await.and_then(|it| api::GetWorkflowResponse::decode(it.ok()?).ok()) {
            Some(response) => Ok(response),
            None => self.get_workflow(request).await,
        }
    }

    pub(crate) async fn get_workflow(
        &self,
        request: api::GetWorkflowRequest,
    ) -> Result<api::GetWorkflowResponse, Status> {
        let address = self.address_of(&request.entity_type, &request.id)?;
        self.workflow_journals(&request.entity_type)?;
        let (journal, newest) = (&self.journal, self.newest(&address).await?);
        let run = workflow::present_run(journal, &address, newest).await.map_err(from_store)?;
        let mut progress = WorkflowProgress::read(journal, &address, run.after, newest)
            .await
            .map_err(from_store)?;
        let mut row = progress
            .row(newest)
            .ok_or_else(|| Status::not_found(format!("there is no workflow {address}")))?;
        let listed = journal.workflow(&address).await.map_err(from_store)?;
        if listed.is_some_and(|it| it.seq == newest && it.state == WorkflowState::Crashed) {
            row.state = WorkflowState::Crashed;
        }
        for effect in self.entities.waiting_steps(&address).await? {
            progress.note_waiting(&effect.call);
        }
        let (steps, acts) = progress.into_steps_and_acts();
        Ok(api::GetWorkflowResponse { workflow: Some(self.workflow(&address, &row)), steps, acts })
    }

    pub(crate) async fn act_on_workflow(
        &self,
        request: api::WorkflowActRequest,
        act: StepAct,
    ) -> Result<api::WorkflowActResponse, Status> {
        let api::WorkflowActRequest { entity_type, id, reason, step } = request;
        check_length("reason", &reason)?;
        check_length("step", &step)?;
        let address = self.address_of(&entity_type, &id)?;
        let acted = self.entities.act_on_workflow(&address, act, &Act { reason, step }).await;
        acted.map(|()| api::WorkflowActResponse {}).map_err(CallError::into_status)
    }

    pub(crate) async fn end_workflow(
        &self,
        request: api::EndWorkflowRequest,
        end: WorkflowEnd,
    ) -> Result<api::EndWorkflowResponse, Status> {
        check_length("reason", &request.reason)?;
        let address = self.address_of(&request.entity_type, &request.id)?;
        let ended = self.entities.end_workflow(&address, end, &request.reason).await;
        ended.map(|()| api::EndWorkflowResponse {}).map_err(CallError::into_status)
    }

    pub(crate) fn workflow(&self, address: &Address, row: &WorkflowRow) -> api::Workflow {
        let service =
            self.registry.live().by_journal(&address.journal).map(|it| it.name.to_string());
        api::Workflow { service: service.unwrap_or_default(), ..workflow::listed(address, row) }
    }

    /// An empty name is all types.
    pub(crate) fn workflow_journals(&self, name: &str) -> Result<Vec<JournalName>, Status> {
        let (live, named) = (self.registry.live(), self.journal_named(name));
        let workflows = live.services.values().filter(|it| it.kind == Kind::Workflow);
        let all: Vec<_> = workflows.map(|it| it.journal.clone()).collect();
        match name {
            "" => Ok(all),
            _ if all.contains(&named) => Ok(vec![named]),
            _ => Err(Status::not_found(format!(
                "{:?} is no deployed workflow; `stead services` shows what is deployed",
                text::clip(name, limits::JOURNAL_NAME_BYTES_MAX)
            ))),
        }
    }
}

fn states(numbers: &[i32]) -> Result<Vec<WorkflowState>, Status> {
    use WorkflowState::{Compensating, Crashed, Retrying, Running, Stuck};
    let mut states = BTreeSet::new();
    for &number in numbers {
        match WorkflowState::of(number.into()) {
            Some(Running) => states.extend([Running, Retrying, Crashed]),
            Some(Compensating) => states.extend([Compensating, Stuck]),
            Some(state) => states.extend([state]),
            None => {
                return Err(Status::invalid_argument(format!(
                    "states has {number}, which is no state of a workflow"
                )));
            }
        }
    }
    // In the order in which workflows pass them, so that few are missed while they move on.
    let all = WorkflowState::OPEN.into_iter().rev().chain(WorkflowState::ENDED);
    Ok(all.filter(|state| states.is_empty() || states.contains(state)).collect())
}

fn time_ago(field: &str, age: Option<prost_types::Duration>) -> Result<Option<u64>, Status> {
    let age = age.map(Duration::try_from).transpose();
    let age = age.map_err(|_| Status::invalid_argument(format!("{field} must not be negative")))?;
    Ok(age
        .map(|age| clock::unix_ms().saturating_sub(age.as_millis().try_into().unwrap_or(u64::MAX))))
}

fn parse_token(token: &str) -> Result<Option<(u64, Address)>, Status> {
    if token.is_empty() {
        return Ok(None);
    }
    let (ms, address) = token.split_once('.').ok_or_else(page::foreign_token)?;
    ms.parse().ok().zip(page::parse_token(address)?).map(Some).ok_or_else(page::foreign_token)
}

fn check_length(field: &str, text: &str) -> Result<(), Status> {
    let (bytes, max) = (text.len(), limits::REJECTION_MESSAGE_BYTES_MAX);
    match bytes <= max {
        true => Ok(()),
        false => {
            Err(Status::invalid_argument(format!("{field} has {bytes} bytes; the limit is {max}")))
        }
    }
}
