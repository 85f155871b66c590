//! Schedules: methods that the host calls by a calendar.
//!
//! A schedule is stored like an entity without events or code. It has one timer, whose payload is its state, and each
//! run is an effect. The write that adds the effect also sets the timer again, under the fence of its shard. So a time
//! has one run in the whole cluster, and retries, dead letters, backups and moves of shards need no rules of their own.

mod revisions;
mod state;

use std::sync::Arc;

use prost::Message as _;
use tokio::sync::{Mutex, Notify};

use crate::entity::commands::Commands;
use crate::entity::store_errors::{unconfirmed, unreadable};
use crate::limits;
use crate::request::{CallError, SentBy};
use crate::schedules::state::{NEVER_MS, TIMER};
use crate::timers::due_timer;
use stead_common::account::{self, DropReason, DroppedWork, OwedWork};
use stead_common::telemetry::CommandLabels;
use stead_common::{Address, Fence, Revision, Seq, Status, clock};
use stead_journal::{
    DueTimer, EffectId, EntityWrite, NewEffect, OutboxRow, StoredCall, StoredTimer, TimerUpdate,
};
use stead_registry::calendar::PLANNED;
use stead_registry::kind::{timer, workflow};
use stead_registry::{SCHEDULES_JOURNAL, Schedule};

pub(crate) use revisions::start;
pub use state::{ScheduleState, StoredRun, schedule_address};

/// An operator's order to run, pause or resume a schedule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScheduleOrder {
    Run,
    Pause,
    Resume,
}

pub struct ScheduleStatus {
    pub state: ScheduleState,
    /// The effect of the last run, while the outbox has it.
    pub effect: Option<OutboxRow>,
}

/// Why a schedule is looked at. Each step but the last first makes it match the live revision.
pub(crate) enum ScheduleStep {
    Match,
    Due(DueTimer),
    Ordered(ScheduleOrder),
    Ended { effect: EffectId, rejection: Option<String> },
}

/// The new state, none if the schedule has ended, and the result to count.
type AfterStep = (Option<ScheduleState>, Option<&'static str>);

pub(crate) struct Schedules {
    commands: Arc<Commands>,
    /// By shard. A step holds one from its read until its write has ended.
    locks: [Mutex<()>; limits::SCHEDULES_CHANGED_AT_ONCE_MAX],
    /// The revision that all schedules were last made to match.
    matched: parking_lot::Mutex<Option<Revision>>,
    pub(crate) clock_set_back: Notify,
}

pub(crate) fn is_schedule(address: &Address) -> bool {
    address.journal.as_str() == SCHEDULES_JOURNAL
}

impl Schedules {
    pub(crate) fn new(commands: Arc<Commands>) -> Arc<Self> {
        Arc::new(Self {
            commands,
            locks: Default::default(),
            matched: Default::default(),
            clock_set_back: Notify::new(),
        })
    }

    /// As any node sees it. A schedule that its owner has not stored yet looks as it will then.
    pub(crate) async fn status(
        &self,
        name: &str,
        schedule: &Schedule,
    ) -> Result<ScheduleStatus, Status> {
        let (runner, address) = (&self.commands.runner, schedule_address(name));
        let read = async || {
            let row = runner.journal.timer(&address, TIMER).await.map_err(unreadable)?;
            row.as_ref().map_or_else(|| Ok(ScheduleState::default()), ScheduleState::of)
        };
        let mut state = read().await?;
        let mut effect = None;
        while let Some(id) = state.open_run() {
            effect = runner.journal.effect(id).await.map_err(unreadable)?;
            if effect.is_some() {
                break;
            }
            // Either the run has ended between the two reads, or its dead letter was dropped.
            state = read().await?;
            if state.open_run() == Some(id) {
                break;
            }
        }
        state.follow(&schedule.calendar, runner.registry.live().revision, clock::unix_ms());
        Ok(ScheduleStatus { state, effect })
    }

    /// Returns once the step is durable. It has a task of its own, because the lock must outlast a caller that goes away.
    pub(crate) async fn take(
        self: &Arc<Self>,
        address: &Address,
        step: ScheduleStep,
    ) -> Result<(), CallError> {
        let (schedules, address) = (self.clone(), address.clone());
        let (sender, result) = tokio::sync::oneshot::channel();
        stead_common::spawn(async move {
            let _ = sender.send(schedules.take_now(address, step).await);
        });
        result.await.unwrap_or_else(|_| Err(Status::unavailable("the node is stopping").into()))
    }

    async fn take_now(&self, address: Address, step: ScheduleStep) -> Result<(), CallError> {
        let runner = &self.commands.runner;
        let mut permit = self.commands.admission.admit(None, 0, &SentBy::Function)?;
        let fence = permit.enter(runner.owned_shards.shard_of(&address))?;
        let _lock = self.locks[fence.shard.0 as usize % self.locks.len()].lock().await;
        let row = runner.journal.timer(&address, TIMER).await.map_err(unreadable)?;
        if let ScheduleStep::Due(due) = &step
            && !row.as_ref().is_some_and(|row| due_timer::is_same(row, due))
        {
            return Ok(());
        }
        let before = row.as_ref().map(ScheduleState::of).transpose()?;
        let mut write = EntityWrite::new(address, fence, Seq::ZERO, clock::unix_ms());
        let (after, result) = match step {
            ScheduleStep::Ended { effect, rejection } => {
                ended(before.clone(), effect, rejection, &mut write)
            }
            step => self.decide(before.clone(), step, &mut write).await?,
        };
        if after == before {
            return Ok(());
        }
        // A pause or a deploy has come between the time of a run and its start.
        let is_due = |state: &ScheduleState| state.next_ms.is_some_and(|ms| ms <= write.at_ms);
        let drops_run = result.is_none()
            && before.as_ref().is_some_and(is_due)
            && !after.as_ref().is_some_and(is_due);
        let set = after.map(|state| {
            let (due_ms, payload) = (state.next_ms.unwrap_or(NEVER_MS), state.encode_to_vec());
            let set = StoredTimer {
                method: TIMER.into(),
                payload: payload.into(),
                ..StoredTimer::default()
            };
            let mut set = timer::at(due_ms, set, write.at_ms);
            set.token.mark(runner.ids.random());
            set
        });
        write.timers.push(TimerUpdate { name: TIMER.into(), set });
        let name = write.address.id.clone();
        runner.append_for_host(write).wait().await.map_err(unconfirmed)?;
        if drops_run {
            let dropped = DroppedWork {
                work: OwedWork::Timer,
                reason: DropReason::Operator,
                count: 1,
                owner: name.as_str(),
            };
            account::note_dropped(&runner.metrics, dropped);
        }
        if let Some(result) = result {
            self.count(name.as_str(), result);
        }
        Ok(())
    }

    async fn decide(
        &self,
        before: Option<ScheduleState>,
        step: ScheduleStep,
        write: &mut EntityWrite,
    ) -> Result<AfterStep, Status> {
        let (live, now_ms) = (self.commands.runner.registry.live(), write.at_ms);
        let name = write.address.id.clone();
        let schedule = live.schedule(name.as_str());
        let is_behind = before.as_ref().is_some_and(|state| state.revision > live.revision.0);
        // The schedule may belong to a module that could not be loaded.
        if is_behind || schedule.is_none() && !live.broken.is_empty() {
            return match step {
                ScheduleStep::Match => Ok((before, None)),
                _ => Err(Status::unavailable(format!(
                    "this node has not loaded the module of the schedule {name}; try again"
                ))),
            };
        }
        let Some(schedule) = schedule else {
            return match step {
                ScheduleStep::Ordered(_) => {
                    Err(Status::not_found(format!("the schedule {name} is no longer deployed")))
                }
                _ => Ok((None, None)),
            };
        };
        let (calendar, mut state) = (&schedule.calendar, before.unwrap_or_default());
        let was_next_ms = state.next_ms;
        state.follow(calendar, live.revision, now_ms);
        let result = match step {
            ScheduleStep::Due(_) if state.next_ms == was_next_ms => {
                let Some(due_ms) = state.next_ms else { return Ok((Some(state), None)) };
                let planned_ms = calendar.planned(due_ms, now_ms);
                state.plan(calendar, planned_ms);
                if self.is_busy(&state).await? {
                    tracing::warn!(
                        schedule = name.as_str(),
                        "a run of a schedule was skipped, because the last one has not ended"
                    );
                    state.skipped = state.skipped.saturating_add(1);
                    Some("skipped")
                } else {
                    state.last_run = Some(self.start(schedule, planned_ms, write));
                    Some("started")
                }
            }
            ScheduleStep::Ordered(ScheduleOrder::Run) => {
                if self.is_busy(&state).await? {
                    return Err(Status::failed_precondition(format!(
                        "the last run of {name} has not ended; `stead schedules list` shows it"
                    )));
                }
                let run = self.start(schedule, now_ms, write);
                state.last_run = Some(StoredRun { is_manual: true, ..run });
                Some("started")
            }
            ScheduleStep::Ordered(order) if state.is_paused != (order == ScheduleOrder::Pause) => {
                state.is_paused = !state.is_paused;
                state.plan(calendar, now_ms);
                None
            }
            _ => None,
        };
        Ok((Some(state), result))
    }

    /// A dead letter does not hold up the next run.
    async fn is_busy(&self, state: &ScheduleState) -> Result<bool, Status> {
        let Some(id) = state.open_run() else { return Ok(false) };
        let effect = self.commands.runner.journal.effect(id).await.map_err(unreadable)?;
        Ok(effect.is_some_and(|effect| !effect.is_dead_letter))
    }

    fn start(&self, schedule: &Schedule, planned_ms: u64, write: &mut EntityWrite) -> StoredRun {
        let id = self.commands.runner.ids.effect_id();
        let (service, method) = write.address.id.as_str().split_once('/').unwrap_or_default();
        let call = StoredCall {
            service: service.into(),
            method: method.into(),
            payload: schedule.payload.clone(),
            metadata: vec![(PLANNED.into(), planned_ms.to_string())],
            timeout_ms: schedule.timeout.as_millis() as u64,
            request_id: workflow::schedule_request_id(id),
            created_ms: write.at_ms,
            ..StoredCall::default()
        };
        write.effects.push(NewEffect { id, call });
        StoredRun { effect: id.0.into(), planned_ms, start_ms: write.at_ms, ..StoredRun::default() }
    }

    fn count(&self, name: &str, result: &'static str) {
        let (service, method) = name.split_once('/').unwrap_or_default();
        let labels = CommandLabels { service: service.into(), method: method.into(), result };
        self.commands.runner.metrics.schedule_runs.get_or_create(&labels).inc();
    }

    /// Whether this node acts for the schedule.
    fn serves(&self, address: &Address) -> bool {
        let owned_shards = &self.commands.runner.owned_shards;
        let shard = owned_shards.shard_of(address);
        owned_shards.served(shard).is_some_and(|epoch| self.commands.serves(Fence { shard, epoch }))
    }
}

/// The write that notes the end of a run also takes its effect out of the outbox.
fn ended(
    before: Option<ScheduleState>,
    effect: EffectId,
    rejection: Option<String>,
    write: &mut EntityWrite,
) -> AfterStep {
    match before {
        Some(mut state) if state.open_run() == Some(effect) => {
            let result = if rejection.is_some() { "rejected" } else { "succeeded" };
            let end_ms = Some(write.at_ms);
            state.last_run = state.last_run.map(|run| StoredRun { end_ms, rejection, ..run });
            write.result_of = Some(effect);
            (Some(state), Some(result))
        }
        other => (other, None),
    }
}
