//! Schedules: the methods that the host calls by a calendar.

use stead_proto::admin::v1 as api;
use stead_proto::admin::v1::schedule_run::State;
use stead_proto::time;

use crate::Admin;
use crate::errors::from_store;
use stead_common::{Status, text};
use stead_journal::{OutboxRow, WorkflowState};
use stead_registry::{Live, Schedule};
use stead_runtime::request::CallError;
use stead_runtime::schedules::{ScheduleOrder, ScheduleStatus, StoredRun};

impl Admin {
    pub(crate) async fn list_schedules(&self) -> Result<api::ListSchedulesResponse, Status> {
        let live = self.registry.live();
        let (declared, mut schedules) = (live.schedules().collect::<Vec<_>>(), Vec::new());
        for (name, schedule) in declared {
            schedules.push(self.schedule(name, schedule).await?);
        }
        Ok(api::ListSchedulesResponse { schedules })
    }

    pub(crate) async fn order_schedule(
        &self,
        request: api::ScheduleRequest,
        order: ScheduleOrder,
    ) -> Result<api::Schedule, Status> {
        let live = self.registry.live();
        let (name, schedule) = named(&live, &request.name)?;
        self.entities.order_schedule(name, order).await.map_err(CallError::into_status)?;
        self.schedule(name, schedule).await
    }

    /// A run that has started workflows has succeeded only once they have.
    async fn schedule(&self, name: &str, schedule: &Schedule) -> Result<api::Schedule, Status> {
        let status = self.entities.schedule_status(name, schedule).await?;
        let effect = status.state.last_run.as_ref().map(StoredRun::effect_id);
        let mut schedule = described(name, status);
        if let Some((run, effect)) = schedule.last_run.as_mut().zip(effect)
            && let Some((address, row)) =
                self.journal.worst_workflow(effect).await.map_err(from_store)?
        {
            let workflow = self.workflow(&address, &row);
            if run.state() == State::Succeeded && row.state != WorkflowState::Completed {
                run.set_state(if row.state.has_ended() {
                    State::WorkflowFailed
                } else {
                    State::WorkflowRunning
                });
                let of_step = workflow.step.as_ref().map_or("", |step| &step.error);
                let error = if workflow.error.is_empty() { of_step } else { &workflow.error };
                if row.state != WorkflowState::Running {
                    run.error = format!("the workflow {address} ({}) {error}", row.state.name());
                }
            }
            run.workflow = Some(workflow);
        }
        Ok(schedule)
    }
}

/// The schedule with this full name, or the only one whose name ends so.
pub(crate) fn named<'a>(live: &'a Live, given: &str) -> Result<(&'a str, &'a Schedule), Status> {
    if let Some(exact) = live.schedules().find(|(name, _)| *name == given) {
        return Ok(exact);
    }
    let mut found = live.schedules().filter(|(name, _)| {
        name.strip_suffix(given).is_some_and(|start| start.ends_with(['.', '/']))
    });
    match (found.next(), found.next()) {
        (Some(only), None) => Ok(only),
        (Some((one, _)), Some((other, _))) => Err(Status::invalid_argument(format!(
            "the name {given:?} fits both {one} and {other}; give the full one"
        ))),
        (None, _) => Err(Status::not_found(format!(
            "no deployed schedule has the name {:?}; `stead schedules list` shows them",
            text::clip(given, 200)
        ))),
    }
}

fn described(name: &str, ScheduleStatus { state, effect }: ScheduleStatus) -> api::Schedule {
    api::Schedule {
        name: name.into(),
        cron: state.expression,
        zone: state.zone,
        paused: state.is_paused,
        next_time: state.next_ms.map(time::timestamp),
        last_run: state.last_run.map(|last| run(last, effect)),
        skipped: state.skipped,
    }
}

fn run(run: StoredRun, effect: Option<OutboxRow>) -> api::ScheduleRun {
    let state = match (&effect, run.end_ms) {
        (_, Some(_)) if run.rejection.is_some() => State::Rejected,
        (_, Some(_)) => State::Succeeded,
        (Some(effect), None) if effect.is_dead_letter => State::DeadLetter,
        (Some(effect), None) if effect.tries > 0 => State::Retrying,
        (Some(_), None) => State::Running,
        (None, None) => State::Dropped,
    };
    api::ScheduleRun {
        state: state.into(),
        effect_id: run.effect_id().to_string(),
        planned_time: Some(time::timestamp(run.planned_ms)),
        start_time: Some(time::timestamp(run.start_ms)),
        end_time: run.end_ms.map(time::timestamp),
        workflow: None,
        manual: run.is_manual,
        error: run.rejection.or(effect.map(|effect| effect.error.text)).unwrap_or_default(),
    }
}
