//! An operator's acts on a workflow. They are commands, so its code stores each as an event.

use std::sync::Arc;
use std::time::Duration;

use prost::Message as _;

use crate::entity::entities::Entities;
use crate::entity::runner::Runner;
use crate::entity::store_errors::unreadable;
use crate::entity::trial::TrialEnd;
use crate::limits::{CALL_DEADLINE_DEFAULT, LIST_PAGE_MAX, TERMINATION_BY_CODE_MAX};
use crate::outbox;
use crate::request::{CallError, Request};
use stead_common::log::OPERATOR;
use stead_common::{Address, Code, Message, Seq, Status, clock};
use stead_journal::{
    EntityWrite, OutboxRow, StoredCall, StoredTimer, TimerOrigin, TimerUpdate, WorkflowState,
};
use stead_proto::workflow::v1::{Act, End, StepFailed, StepScheduled};
use stead_registry::kind::workflow::{self, StepAct, WorkflowProgress};
use stead_registry::{Method, Service};

/// How an operator ends a workflow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WorkflowEnd {
    /// Its steps are undone.
    Cancel,
    Terminate,
}

impl Entities {
    /// Returns once the act is stored.
    pub async fn act_on_workflow(
        &self,
        address: &Address,
        act: StepAct,
        details: &Act,
    ) -> Result<(), CallError> {
        let method = match act {
            StepAct::Retry => "stead.Retry",
            StepAct::Skip => "stead.Skip",
            StepAct::Resume => "stead.Resume",
        };
        let request =
            self.act_request(address, method, details.encode_to_vec(), CALL_DEADLINE_DEFAULT)?;
        let refusal = match self.deliver(&request, address).await {
            Ok(_) => None,
            Err(CallError::Status(status)) if status.code == Code::FailedPrecondition => {
                Some(status)
            }
            Err(error) => return Err(explained(error, &request)),
        };
        // The code knows nothing of its crashes, but its response shows that it can read the event.
        let unrecorded = refusal.as_ref().map(|_| &*details.reason);
        let has_retried = act == StepAct::Retry && self.retry_code(address, unrecorded).await?;
        if let Some(mut status) = refusal.filter(|_| !has_retried) {
            let row = self.journal().workflow(address).await.map_err(unreadable)?;
            status.message += &row.map(|row| advice(row.state)).unwrap_or_default();
            return Err(status.into());
        }
        tracing::info!(target: OPERATOR, %address, ?act, "an operator acted on a workflow");
        Ok(())
    }

    /// Returns once the end is stored. A termination asks the code, because only that knows its unread signals, but does
    /// not depend on it.
    pub async fn end_workflow(
        &self,
        address: &Address,
        end: WorkflowEnd,
        reason: &str,
    ) -> Result<(), CallError> {
        let (method, patience) = match end {
            WorkflowEnd::Cancel => ("stead.Cancel", CALL_DEADLINE_DEFAULT),
            WorkflowEnd::Terminate => ("stead.Terminate", TERMINATION_BY_CODE_MAX),
        };
        let request = self.act_request(
            address,
            method,
            End { reason: reason.into() }.encode_to_vec(),
            patience,
        )?;
        match self.deliver(&request, address).await {
            // The compensations wait for those results.
            Ok(_) if end == WorkflowEnd::Cancel => _ = self.retry_code(address, None).await?,
            Ok(_) => {}
            Err(CallError::Status(status)) if end == WorkflowEnd::Terminate => {
                self.store_termination(&request.service, address, reason, &status).await?;
            }
            Err(error) => return Err(explained(error, &request)),
        }
        let listed = self.journal().workflow(address).await.unwrap_or_default();
        if end == WorkflowEnd::Terminate || listed.is_some_and(|row| row.state.has_ended()) {
            // Nothing takes these results any more. One that stays does no harm, and the end is stored.
            let effects = self.effects_of(address, LIST_PAGE_MAX).await.unwrap_or_default();
            for result in effects {
                if result.is_dead_letter {
                    let _ = self.drop_effect(result.id).await;
                }
            }
        }
        tracing::info!(target: OPERATOR, %address, act = ?end, "an operator acted on a workflow");
        Ok(())
    }

    /// The effects of a workflow that wait for a declared limit. Only its owner knows them.
    pub async fn waiting_steps(&self, address: &Address) -> Result<Vec<OutboxRow>, Status> {
        let mut effects = self.effects_of(address, LIST_PAGE_MAX).await?;
        self.inner.outbox.retain_waiting(&mut effects);
        Ok(effects)
    }

    /// The call of a step, as the live code makes it. `at` is the last event of the command that has scheduled the step.
    ///
    /// The journal has no requests, but a replay has those of the open steps in memory. So this tries a retry, as if the
    /// attempt had failed, and takes its effect. Nothing is stored or sent.
    pub async fn call_of_step(
        &self,
        address: &Address,
        step: &StepScheduled,
        at: Seq,
    ) -> Result<StoredCall, Status> {
        let act = Act { reason: String::new(), step: step.name.clone() };
        let mut request =
            self.act_request(address, "stead.Retry", act.encode_to_vec(), CALL_DEADLINE_DEFAULT)?;
        // A trial runs the request's module, and during a canary the workflow may have a newer one.
        if let Some(service) = self.inner.commands.runner.registry.live().of_entity(address) {
            request.service = service.clone();
        }
        let failure = StepFailed {
            step: step.step,
            attempt: step.attempt,
            code: Code::Unavailable.number(),
            retry_at_ms: clock::unix_ms(),
            without_effect: true,
            ..StepFailed::default()
        };
        let assumed = [Message::new("stead.workflow.v1.StepFailed", failure.encode_to_vec())];
        let settings = request.service.module.settings.load_full().unwrap_or_default();
        let tried =
            self.attempt_after(&request, &address.id, Some(at), &assumed, &settings).await?;
        // Other steps of this name may be retried too. A token begins with the number of its step.
        let token_start = format!("{}.", step.step);
        for (effect, _) in tried.effects {
            if effect.call.result_to.as_ref().is_some_and(|token| token.starts_with(&token_start)) {
                return Ok(effect.call);
            }
        }
        let reason = match tried.end {
            TrialEnd::Crashed(report) => format!("its code crashes: {}", report.reason),
            TrialEnd::Rejected(status) if status.code == Code::Unimplemented => {
                "its SDK is too old; build it with the present one, and deploy it".to_owned()
            }
            TrialEnd::Rejected(_) | TrialEnd::Answered(_) => {
                "the workflow gave the step up as soon as it had begun".to_owned()
            }
        };
        Err(Status::failed_precondition(format!(
            "the module {} cannot tell the request of this step: {reason}",
            request.service.module.name
        )))
    }

    /// Gives the code the results and timers again that it could not take. With a reason, the history gets an event
    /// first. False if there are none, unless the workflow is still listed as crashed because it could not be loaded.
    async fn retry_code(&self, address: &Address, reason: Option<&str>) -> Result<bool, CallError> {
        let mut results = self.effects_of(address, LIST_PAGE_MAX).await?;
        results.retain(|it| it.is_dead_letter || it.tries > 0);
        let is_held_up = !results.is_empty() || !self.failed_timers_now(address).await?.is_empty();
        if !is_held_up && !self.is_listed_as_crashed(address).await? {
            return Ok(false);
        }
        let held = self.hold(address).await?;
        let mut write = held.next_write().await?;
        let (mut progress, life_began) = self.progress_before(&write).await?;
        if progress.state().is_none_or(WorkflowState::has_ended) {
            return Ok(false);
        }
        write.events.extend(reason.map(|reason| workflow::retried(reason, write.at_ms)));
        write.timers = self.failed_timers_now(address).await?;
        progress.follow(&mut write, life_began);
        // It stays crashed until its code has continued.
        if is_held_up
            && self.is_listed_as_crashed(address).await?
            && let Some(row) = &mut write.workflow
        {
            row.state = WorkflowState::Crashed;
        }
        held.store(write).await?;
        drop(held);
        for result in results {
            match result.is_dead_letter {
                true => self.retry_effect(result.id).await?,
                false => outbox::retry_now(&self.inner.outbox, result.id, result.tries),
            }
        }
        Ok(true)
    }

    async fn is_listed_as_crashed(&self, address: &Address) -> Result<bool, Status> {
        let listed = self.journal().workflow(address).await.map_err(unreadable)?;
        Ok(listed.is_some_and(|row| row.state == WorkflowState::Crashed))
    }

    /// The changes that end the backoff of a workflow's timers.
    async fn failed_timers_now(&self, address: &Address) -> Result<Vec<TimerUpdate>, Status> {
        let (timers, due_ms) = (self.timers_of(address, LIST_PAGE_MAX).await?, clock::unix_ms());
        let token =
            TimerOrigin::until(due_ms, due_ms).token(self.inner.commands.runner.ids.random());
        let failed = timers.into_iter().filter(|row| row.tries > 0);
        Ok(failed
            .map(|row| TimerUpdate {
                name: row.name,
                set: Some(StoredTimer { due_ms, token, ..row.timer }),
            })
            .collect())
    }

    /// With the tombstone after which the workflow began.
    async fn progress_before(
        &self,
        write: &EntityWrite,
    ) -> Result<(WorkflowProgress, Seq), Status> {
        let (journal, address) = (self.journal(), &write.address);
        let run = workflow::present_run(journal, address, write.after).await.map_err(unreadable)?;
        let progress = WorkflowProgress::read(journal, address, run.after, write.after).await;
        Ok((progress.map_err(unreadable)?, run.life_began))
    }

    fn act_request(
        &self,
        address: &Address,
        method: &str,
        payload: Vec<u8>,
        patience: Duration,
    ) -> Result<Request, Status> {
        let live = self.inner.commands.runner.registry.live();
        let service = live.by_journal(&address.journal);
        let Some((service, results)) = service.and_then(|s| Some((s, s.result()?))) else {
            return Err(Status::failed_precondition(format!(
                "{address} is not a workflow of a live module"
            )));
        };
        let method = Arc::new(Method::of_host(results, &service.name, method));
        Ok(Request {
            deadline: clock::now() + patience,
            ..Request::new(service.clone(), method, payload.into())
        })
    }

    async fn store_termination(
        &self,
        service: &Service,
        address: &Address,
        reason: &str,
        of_code: &Status,
    ) -> Result<(), CallError> {
        let journal = self.journal();
        let interruption = self.inner.loader.interrupt(address);
        let held = self.hold(address).await?;
        drop(interruption);
        let mut write = held.next_write().await?;
        let (mut progress, life_began) = self.progress_before(&write).await?;
        let id = &address.id;
        match progress.state() {
            None => {
                return Err(Status::not_found(format!(
                    "the workflow {id} has not been started, or was deleted or erased"
                ))
                .into());
            }
            // The code did it, and only the commit was slow.
            Some(WorkflowState::Terminated) if of_code.code == Code::DeadlineExceeded => {
                return Ok(());
            }
            Some(state) if state.has_ended() => {
                return Err(
                    Status::failed_precondition(format!("the workflow {id} is over")).into()
                );
            }
            Some(_) => {}
        }
        (write.events, write.ends_timers) = (vec![workflow::terminated(reason, write.at_ms)], true);
        let mut news = progress.follow(&mut write, life_began);
        news.warnings.push("was terminated without its code, so it may have unread signals".into());
        held.store(write).await?;
        Runner::report_workflow(journal, service, address, news, &Arc::default());
        Ok(())
    }
}

fn advice(state: WorkflowState) -> String {
    let way_on = match state {
        WorkflowState::Retrying => ", which allows `retry` during a backoff",
        WorkflowState::Stuck => ", which allows `skip`, and `retry` during a backoff",
        WorkflowState::Paused => ", which allows `resume`",
        WorkflowState::Crashed => ", which allows `retry` after a fix",
        _ => "",
    };
    format!("; its state is {}{way_on}", state.name())
}

fn explained(error: CallError, request: &Request) -> CallError {
    match error {
        CallError::Status(status) if status.code == Code::Unimplemented => {
            let act = request.method.name.trim_start_matches("stead.").to_lowercase();
            let text = format!(
                "the module {} was built with an SDK that is too old for `{act}`; build it with the present one, and \
                 deploy it",
                request.service.module.name
            );
            Status::failed_precondition(text).into()
        }
        error => error,
    }
}
