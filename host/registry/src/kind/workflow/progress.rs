//! Where a workflow stands. It is a fold of the events, so it needs no code, and works for every SDK.
//!
//! The result is one row, which is stored in the transaction of the events. So the list of workflows needs no guest,
//! and is right even if a node dies just after the commit.
//!
//! The row names one step: a compensation if there is one, or else the oldest step that is paused, retried or running,
//! in this order. If no step is open, it names the step that ended last.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use prost::Message as _;

use crate::history::{History, HistoryStep};
use crate::kind::lives::Lives;
use crate::kind::workflow::events::{name, read, step_of};
use crate::kind::workflow::starter::Starter;
use crate::kind::workflow::undone_work::UndoneWork;
use crate::limits::{
    ENTITY_ID_BYTES_MAX, WORKFLOW_ERROR_BYTES_MAX, WORKFLOW_NAME_BYTES_MAX,
    WORKFLOW_OPEN_STEPS_MAX, WORKFLOW_STEPS_SHOWN_MAX,
};
use stead_common::account::{DropReason, OwedWork};
use stead_common::text::clip;
use stead_common::{Address, Code, Message, Seq};
use stead_journal::{
    EffectId, EntityWrite, Journal, StoreError, StoredCall, WorkflowRow, WorkflowState,
};
use stead_proto::admin::v1::workflow_step::State as StepState;
use stead_proto::admin::v1::{Workflow, WorkflowAct, WorkflowStep};
use stead_proto::time::timestamp;
use stead_proto::workflow::v1::{self, Dropped, DroppedKind};

/// What a row has besides the columns by which it is found.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct WorkflowDetail {
    /// Without its address and its state.
    #[prost(message, required, tag = "1")]
    pub shown: Workflow,
    /// The tombstone after which it began.
    #[prost(uint64, tag = "2")]
    pub life_began: u64,
    /// The steps below this number are from before a cancellation or a failure.
    #[prost(uint32, tag = "3")]
    pub stopped_at_step: u32,
    #[prost(bool, tag = "4")]
    pub is_cancelled: bool,
    #[prost(bool, tag = "5")]
    pub may_compensate: bool,
    /// Compensations run one at a time, so those below this number are skipped or done.
    #[prost(uint32, tag = "6")]
    pub skipped_below: u32,
    #[prost(message, optional, tag = "10")]
    pub starter: Option<Starter>,
    /// Every step that is paused or retried has the name of the shown one. Earlier releases do not say so.
    #[prost(bool, tag = "11")]
    pub names_all_failing_steps: bool,
}

#[derive(Clone, Debug, Default)]
pub struct WorkflowProgress {
    pub(super) detail: WorkflowDetail,
    /// Running, compensating or an end. None before the start.
    phase: Option<WorkflowState>,
    started_ms: u64,
    next_step: u32,
    has_set_timers: bool,
    has_got_signals: bool,
    /// The first event with signals for a run that has not started yet.
    carried_from: Option<Seq>,
    open: BTreeMap<u32, WorkflowStep>,
    /// The steps that a failure would undo, and whose compensations have not begun.
    undoable: BTreeSet<u32>,
    /// When the first compensation began. The others have been owed since then.
    undoing_since_ms: Option<u64>,
    news: WorkflowNews,
    /// The last steps that have ended, and the last acts. Only a progress that was read has them.
    past: Option<(VecDeque<WorkflowStep>, VecDeque<WorkflowAct>)>,
    pub schedule_run: Option<EffectId>,
}

/// What others must learn of a write.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WorkflowNews {
    pub end: Option<WorkflowState>,
    /// The code of a run has ended, or was cancelled.
    pub has_stopped: bool,
    pub has_continued: bool,
    /// How much work the status lists as dropped.
    pub dropped: u64,
    pub undone: UndoneWork,
    /// For the log.
    pub warnings: Vec<String>,
}

impl WorkflowProgress {
    /// Reads the events after `after`, which is 0 or the last event before a run.
    pub async fn read(
        journal: &Journal,
        address: &Address,
        after: Seq,
        until: Seq,
    ) -> Result<Self, StoreError> {
        let empty = || Self { past: Some(Default::default()), ..Self::default() };
        let (mut progress, mut history) = (empty(), History::new(journal, address, after, until));
        let mut is_trimmed = false;
        while let Some(step) = history.next().await? {
            match step {
                HistoryStep::StartAgain(state) => {
                    (progress, is_trimmed) = (empty(), state.is_some())
                }
                HistoryStep::Events(events) => {
                    events.iter().for_each(|it| progress.replayed(it.seq, it.at_ms, &it.event))
                }
            }
        }
        progress.detail.life_began = match is_trimmed {
            true => Lives::of(&journal.tasks_of(address).await?).began_at(until).0,
            false => history.tombstone().unwrap_or_default().0.0,
        };
        Ok(progress)
    }

    pub fn replayed(&mut self, seq: Seq, at_ms: u64, event: &Message) {
        self.note(seq, at_ms, event);
        self.news = WorkflowNews::default();
    }

    /// Takes the events of a write, and gives it the workflow's row.
    pub fn follow(&mut self, write: &mut EntityWrite, life_began: Seq) -> WorkflowNews {
        self.detail.life_began = life_began.0;
        for (seq, event) in (write.after.0 + 1..).zip(&write.events) {
            self.note(Seq(seq), write.at_ms, event);
        }
        for effect in &mut write.effects {
            self.date_retry(&mut effect.call);
            let step = step_of(&effect.call).and_then(|(_, step)| self.open.get(&step));
            effect.call.is_compensation = step.is_some_and(|step| step.compensation);
        }
        write.workflow = self.row(write.head());
        write.ends_timers |= self.has_set_timers && self.news.end.is_some();
        std::mem::take(&mut self.news)
    }

    /// None before the start.
    pub fn state(&self) -> Option<WorkflowState> {
        let step = self.holding_step();
        let has_failed = step.is_some_and(|it| it.state() == StepState::Retrying);
        Some(match self.phase? {
            WorkflowState::Running if step.is_some_and(|it| it.state() == StepState::Paused) => {
                WorkflowState::Paused
            }
            WorkflowState::Running if has_failed => WorkflowState::Retrying,
            WorkflowState::Compensating if has_failed && step.is_some_and(|it| it.compensation) => {
                WorkflowState::Stuck
            }
            phase => phase,
        })
    }

    /// `seq` is the number of the entity's newest event.
    pub fn row(&self, seq: Seq) -> Option<Box<WorkflowRow>> {
        let mut detail = self.detail.clone();
        detail.shown.step = self.holding_step().cloned().or(detail.shown.step);
        let step = detail.shown.step.as_ref().map(|step| step.name.clone()).unwrap_or_default();
        detail.names_all_failing_steps = self.failing_steps().all(|failing| failing.name == step);
        Some(Box::new(WorkflowRow {
            seq,
            state: self.state()?,
            started_ms: self.started_ms,
            step,
            schedule_run: self.schedule_run,
            detail: detail.encode_to_vec().into(),
        }))
    }

    /// No event tells that a step's call waits for a limit.
    pub fn note_waiting(&mut self, call: &StoredCall) {
        if let Some((run, step)) = step_of(call)
            && run == self.detail.shown.run
            && let Some(step) = self.open.get_mut(&step)
        {
            step.set_state(StepState::Waiting);
            step.attempts = step.attempts.saturating_sub(1);
        }
    }

    pub fn into_steps_and_acts(self) -> (Vec<WorkflowStep>, Vec<WorkflowAct>) {
        let (steps, acts) = self.past.unwrap_or_default();
        (steps.into_iter().chain(self.open.into_values()).collect(), acts.into())
    }

    /// None before the start.
    pub fn starter(&self) -> Option<&Starter> {
        self.detail.starter.as_ref()
    }

    pub(super) fn failing_steps(&self) -> impl Iterator<Item = &WorkflowStep> {
        self.open
            .values()
            .filter(|step| matches!(step.state(), StepState::Retrying | StepState::Paused))
    }

    /// Leaves out the attempts that have begun, because those are counted with the outbox.
    pub(super) fn undone_by_erasure(&self) -> UndoneWork {
        let mut undone = UndoneWork::default();
        let (compensations, steps): (Vec<_>, Vec<_>) = self
            .failing_steps()
            .filter(|step| step.state() == StepState::Paused || step.next_attempt_time.is_some())
            .partition(|step| step.compensation);
        undone.may_erase_signals = self.has_got_signals;
        undone.add(OwedWork::Step, DropReason::Erasure, steps.len());
        undone.add(
            OwedWork::Compensation,
            DropReason::Erasure,
            compensations.len() + self.undoable.len(),
        );
        undone
    }

    /// A retry is no new work, so it must not fill an entity that was erased after the first attempt.
    /// Neither is a compensation that has waited for another one.
    fn date_retry(&self, call: &mut StoredCall) {
        if let Some(since_ms) = self.undoing_since_ms {
            call.origin_ms = Some(since_ms.min(call.time_of_origin()));
        }
        if let Some((_, step)) = step_of(call)
            && let Some(step) = self.open.get(&step).filter(|step| step.attempts > 1)
            && let Some(start) = &step.start_time
        {
            let start_ms = start.seconds as u64 * 1_000 + start.nanos as u64 / 1_000_000;
            call.origin_ms = Some(start_ms.min(call.time_of_origin()));
        }
    }

    /// The compensation, or else the oldest of the steps that do worst.
    fn holding_step(&self) -> Option<&WorkflowStep> {
        self.open.values().rev().max_by_key(|it| (it.compensation, it.state))
    }

    fn note(&mut self, seq: Seq, at_ms: u64, event: &Message) {
        self.detail.shown.change_time = Some(timestamp(at_ms));
        let kind = name(event);
        self.has_got_signals |= matches!(kind, "Signalled" | "SignalsCarried");
        match kind {
            "SignalsCarried" => _ = self.carried_from.get_or_insert(seq),
            "Continued" => {
                let v1::Continued { run } = read(event, kind).unwrap_or_default();
                (self.open, self.next_step) = (BTreeMap::new(), 0);
                let first_seq = self.carried_from.unwrap_or(seq).0;
                self.detail.shown = Workflow { run, first_seq, ..Workflow::default() };
                (self.news.has_stopped, self.news.has_continued) = (true, true);
            }
            "Started" => {
                self.detail.starter = Starter::of_run(event, self.detail.shown.run);
                (self.carried_from, self.detail.may_compensate) = (None, false);
                (self.phase, self.started_ms) = (Some(WorkflowState::Running), at_ms);
                self.detail.shown.start_time = Some(timestamp(at_ms));
                if self.detail.shown.run == 0 {
                    self.detail.shown.first_seq = seq.0;
                }
            }
            "StepScheduled" => self.scheduled(read(event, kind).unwrap_or_default(), at_ms),
            "StepFailed" => self.failed(&read(event, kind).unwrap_or_default()),
            "StepCompleted" => {
                let v1::StepCompleted { step, code, message, uncertain, .. } =
                    read(event, kind).unwrap_or_default();
                if code != 0 && !uncertain {
                    self.undoable.remove(&step);
                }
                let Some(step) = self.open.remove(&step) else { return };
                // The host gives a success a message only if it has dropped the call.
                if step.compensation && code == 0 && !message.is_empty() {
                    self.show_dropped(&format!("1 compensation {:?}", step.name));
                    let error = clip(&message, WORKFLOW_ERROR_BYTES_MAX).into();
                    self.close(WorkflowStep { error, ..step }, StepState::Skipped);
                } else {
                    let state = if code == 0 { StepState::Succeeded } else { StepState::Failed };
                    self.close(WorkflowStep { error: error(code, &message), ..step }, state);
                }
            }
            "TimerSet" => {
                let v1::TimerSet { due_ms, .. } = read(event, kind).unwrap_or_default();
                (self.detail.shown.due_time, self.has_set_timers) = (valid_time(due_ms), true);
            }
            "TimerFired" | "Signalled" => self.detail.shown.due_time = None,
            "Committed" => {
                self.undoable.clear();
                (self.detail.shown.committed, self.detail.may_compensate) = (true, false)
            }
            "Continuing" => {
                self.has_set_timers = true;
                self.undoable.clear();
                let v1::Continuing { dropped } = read(event, kind).unwrap_or_default();
                self.news.undone.add_listed(&dropped, DropReason::Cancellation);
                self.dropped(&dropped);
            }
            "Retried" => {
                self.act(kind, &read::<v1::Retried>(event, kind).unwrap_or_default().reason)
            }
            "Resumed" => {
                self.act(kind, &read::<v1::Resumed>(event, kind).unwrap_or_default().reason)
            }
            "Skipped" => {
                let v1::Skipped { step, reason, .. } = read(event, kind).unwrap_or_default();
                self.detail.skipped_below = step.saturating_add(1);
                self.act(kind, &reason);
                self.news.undone.add(OwedWork::Compensation, DropReason::Operator, 1);
                if let Some(step) = self.open.remove(&step) {
                    self.close(step, StepState::Skipped);
                }
            }
            "Cancelled" => {
                let v1::Cancelled { message, .. } = read(event, kind).unwrap_or_default();
                self.detail.is_cancelled = true;
                self.act(kind, &message);
                self.stop(WorkflowState::Compensating, Code::Cancelled.number(), &message);
            }
            "Compensating" => {
                let v1::Compensating { code, message } = read(event, kind).unwrap_or_default();
                self.stop(WorkflowState::Compensating, code, &message);
            }
            "Terminated" => {
                let v1::Terminated { message, dropped, .. } = read(event, kind).unwrap_or_default();
                self.act(kind, &message);
                self.end(WorkflowState::Terminated, Code::Aborted.number(), &message, dropped);
            }
            "Completed" => {
                let v1::Completed { code, message, dropped, .. } =
                    read(event, kind).unwrap_or_default();
                let state = match code {
                    0 => WorkflowState::Completed,
                    _ if self.detail.is_cancelled => WorkflowState::Cancelled,
                    _ => WorkflowState::Failed,
                };
                self.end(state, code, &message, dropped);
            }
            _ => {}
        }
    }

    fn scheduled(&mut self, event: v1::StepScheduled, at_ms: u64) {
        self.detail.may_compensate |= event.undo_checksum != 0;
        self.next_step = self.next_step.max(event.step.saturating_add(1));
        if let Some(step) = self.open.get_mut(&event.step) {
            (step.attempts, step.next_attempt_time) = (event.attempt, None);
            step.entity_id = clip(&event.entity_id, ENTITY_ID_BYTES_MAX).into();
            step.set_state(StepState::Retrying);
        } else if self.open.len() < WORKFLOW_OPEN_STEPS_MAX {
            if event.compensation {
                self.undoable.pop_last();
                self.undoing_since_ms.get_or_insert(at_ms);
            } else if event.undo_checksum != 0 && self.undoable.len() < WORKFLOW_OPEN_STEPS_MAX {
                self.undoable.insert(event.step);
            }
            let step = WorkflowStep {
                name: clip(&event.name, WORKFLOW_NAME_BYTES_MAX).into(),
                state: StepState::Running.into(),
                compensation: event.compensation,
                service: clip(&event.service, WORKFLOW_NAME_BYTES_MAX).into(),
                method: clip(&event.method, WORKFLOW_NAME_BYTES_MAX).into(),
                entity_id: clip(&event.entity_id, ENTITY_ID_BYTES_MAX).into(),
                attempts: event.attempt,
                start_time: Some(timestamp(at_ms)),
                ..WorkflowStep::default()
            };
            self.open.insert(event.step, step);
        }
    }

    fn failed(&mut self, event: &v1::StepFailed) {
        self.has_set_timers = true;
        let Some(step) = self.open.get_mut(&event.step) else { return };
        step.error = error(event.code, &event.message);
        step.next_attempt_time = valid_time(event.retry_at_ms);
        step.set_state(if event.paused { StepState::Paused } else { StepState::Retrying });
        let (name, error) = (&step.name, &step.error);
        if event.paused {
            self.news.warnings.push(format!("is paused at the step {name:?}: {error}"));
        } else if step.compensation && event.attempt == 1 {
            self.news.warnings.push(format!("is stuck, because it cannot undo {name:?}: {error}"));
        }
    }

    fn close(&mut self, step: WorkflowStep, state: StepState) {
        let step = WorkflowStep { state: state.into(), next_attempt_time: None, ..step };
        if let Some((steps, _)) = &mut self.past {
            keep_newest(steps, step.clone());
        }
        if self.phase == Some(WorkflowState::Running) {
            self.detail.shown.step = Some(step);
        }
    }

    fn act(&mut self, kind: &str, reason: &str) {
        if let Some((_, acts)) = &mut self.past {
            let (reason, time) =
                (clip(reason, WORKFLOW_ERROR_BYTES_MAX).into(), self.detail.shown.change_time);
            keep_newest(acts, WorkflowAct { act: kind.to_lowercase(), reason, time });
        }
    }

    fn stop(&mut self, phase: WorkflowState, code: u32, message: &str) {
        if self.phase == Some(WorkflowState::Running) {
            self.detail.stopped_at_step = self.next_step;
            // A failure follows the step that ended last; an operator interrupts one.
            if let Some(step) = self.holding_step()
                && (self.detail.is_cancelled || phase == WorkflowState::Terminated)
            {
                let state = StepState::Abandoned.into();
                self.detail.shown.step =
                    Some(WorkflowStep { state, next_attempt_time: None, ..step.clone() });
            }
        }
        (self.detail.shown.error, self.detail.shown.due_time) = (error(code, message), None);
        (self.phase, self.news.has_stopped) = (Some(phase), true);
    }

    fn end(&mut self, state: WorkflowState, code: u32, message: &str, mut dropped: Vec<Dropped>) {
        self.stop(state, code, message);
        self.news.end = Some(state);
        match state {
            WorkflowState::Completed => self.detail.shown.step = None,
            _ => self.news.warnings.push(format!(
                "has ended as {}: {}",
                state.name(),
                self.detail.shown.error
            )),
        }
        let reason = if state == WorkflowState::Terminated {
            DropReason::Operator
        } else {
            DropReason::Cancellation
        };
        let begun = self.open.values().filter(|step| step.compensation).count();
        if state != WorkflowState::Completed {
            self.news.undone.add(OwedWork::Compensation, reason, begun + self.undoable.len());
        }
        // Neither an older SDK nor the host's termination names any.
        if dropped.is_empty() {
            let kind = DroppedKind::AbandonedStep.into();
            dropped.extend(self.open.values().map(|it| Dropped {
                kind,
                name: it.name.clone(),
                count: 1,
            }));
            self.news.undone.add(OwedWork::Step, reason, self.open.len() - begun);
        } else {
            self.news.undone.add_listed(&dropped, reason);
        }
        self.dropped(&dropped);
        if state == WorkflowState::Terminated && !self.undoable.is_empty() {
            let count = self.undoable.len();
            let plural = if count == 1 { "" } else { "s" };
            self.show_dropped(&format!("{count} compensation{plural} that had not begun"));
        }
        for step in std::mem::take(&mut self.open).into_values() {
            self.close(step, StepState::Abandoned);
        }
    }

    fn dropped(&mut self, dropped: &[Dropped]) {
        let mut phrases = Vec::new();
        for work in dropped.iter().take(WORKFLOW_OPEN_STEPS_MAX) {
            let what = match work.kind() {
                DroppedKind::UnreadSignal => "unread signal",
                DroppedKind::AbandonedStep => "abandoned step",
                DroppedKind::SkippedCompensation => "skipped compensation",
                // Every lost race has one.
                DroppedKind::AbandonedWait | DroppedKind::Unspecified => continue,
            };
            self.news.dropped += u64::from(work.count);
            let plural = if work.count == 1 { "" } else { "s" };
            phrases.push(format!("{} {what}{plural} {:?}", work.count, work.name));
        }
        if !phrases.is_empty() {
            self.show_dropped(&phrases.join(", "));
        }
    }

    fn show_dropped(&mut self, work: &str) {
        let shown = &mut self.detail.shown.dropped;
        let all = if shown.is_empty() { work.to_owned() } else { format!("{shown}, {work}") };
        *shown = clip(&all, WORKFLOW_ERROR_BYTES_MAX).into();
        self.news.warnings.push(format!("has dropped {}", clip(work, WORKFLOW_ERROR_BYTES_MAX)));
    }
}

fn keep_newest<T>(kept: &mut VecDeque<T>, new: T) {
    if kept.len() == WORKFLOW_STEPS_SHOWN_MAX {
        kept.pop_front();
    }
    kept.push_back(new);
}

/// JSON has no time after the year 9999, and one sleep until then would fail a whole list.
fn valid_time(unix_ms: u64) -> Option<prost_types::Timestamp> {
    Some(timestamp(unix_ms))
        .filter(|it| unix_ms > 0 && stead_proto::time::is_timestamp(it.seconds, it.nanos))
}

fn error(code: u32, message: &str) -> String {
    match Code::from_u32(code).unwrap_or(Code::Unknown) {
        Code::Ok => String::new(),
        code => format!("{}: {}", code.name(), clip(message, WORKFLOW_ERROR_BYTES_MAX)),
    }
}
