//! The tasks of one call of an action.
//!
//! Calls, sleeps, sends and requests run as tasks of the runtime, so they go on while the guest computes. A
//! receive or a read takes its data only while the guest waits, so that cancelling it loses nothing. A call that is
//! started while the guest awaits nothing else is a *lone call*, and may need no task (`starter.rs`).
//!
//! An action's event loop is the guest's own. The host has only this table of started tasks, and one call that waits.

use std::borrow::Cow;
use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use tokio::sync::{Semaphore, oneshot};
use tokio::task::{AbortHandle, JoinSet};

use crate::bindings::stead::function::tasks::Finished;
use crate::call_notes::CallNotes;
use crate::contract::{CallerGone, HostCalls, Rejection, TaskGauges};
use crate::fetch::rejection;
use crate::fetch::streamed::{OpenBody, OpenRequests};
use crate::fetch::upload::UploadWriter;
use crate::granted::Granted;
use crate::limits;
use crate::tasks::room::{Held, TaskRoom};
use crate::tasks::starter::CallStarter;
use stead_common::Code;
use stead_common::telemetry::Gauged;

pub type TaskNumber = u32;

const PANICKED: &str = "a task of the host has failed";

/// How a task of the runtime has ended.
pub struct Ended {
    /// The error is the guest's fault, and ends its call.
    pub finished: Result<Finished, String>,
    /// Of a response that is streamed.
    pub body: Option<OpenBody>,
    /// Covers the result.
    pub _held: Option<Held>,
}

impl From<Finished> for Ended {
    fn from(finished: Finished) -> Self {
        Self { finished: Ok(finished), body: None, _held: None }
    }
}

pub enum TaskPurpose {
    /// A call or a request, with its target for the log.
    Reach(Cow<'static, str>),
    /// An endless sleep, by which an event loop learns of the caller's deadline. No code waits for it.
    Deadline,
    Other,
}

pub struct Tasks {
    last: TaskNumber,
    /// All tasks that the guest may still wait for.
    started: HashMap<TaskNumber, StartedTask>,
    running: JoinSet<(TaskNumber, Ended)>,
    starter: Option<CallStarter>,
    lone_call: Option<(TaskNumber, oneshot::Receiver<Ended>)>,
    /// These get the next messages of the request.
    receivers: VecDeque<TaskNumber>,
    receiving: Option<BoxFuture<'static, Result<Option<Bytes>, CallerGone>>>,
    bodies: HashMap<TaskNumber, OpenBody>,
    /// For each body, the reads that wait.
    readers: BTreeMap<TaskNumber, VecDeque<TaskNumber>>,
    /// The body that had the last turn. A fast one must not keep the others waiting.
    last_read: TaskNumber,
    /// Counts the polls, so that each kind of task is asked first in turn.
    round: usize,
    gauges: TaskGauges,
    /// How many calls and requests to each target were cancelled before they had ended.
    cancelled: BTreeMap<Cow<'static, str>, usize>,
    pub notes: CallNotes,
    pub room: TaskRoom,
    /// Bounds the calls that run.
    pub calls: Arc<Semaphore>,
    pub requests: Arc<OpenRequests>,
    /// The bodies of requests that the guest may still write to.
    pub uploads: BTreeMap<TaskNumber, UploadWriter>,
}

struct StartedTask {
    work: Work,
    _counted: Gauged,
}

enum Work {
    Running(AbortHandle, TaskPurpose),
    LoneCall(TaskPurpose),
    Receive,
    Read { body: TaskNumber },
}

impl Tasks {
    pub fn new(
        last: TaskNumber,
        granted: &Granted,
        gauges: TaskGauges,
        starter: Option<CallStarter>,
    ) -> Self {
        let room = TaskRoom::new(granted.outside.bodies.clone());
        Self {
            last,
            started: HashMap::new(),
            running: JoinSet::new(),
            starter,
            lone_call: None,
            receivers: VecDeque::new(),
            receiving: None,
            bodies: HashMap::new(),
            readers: BTreeMap::new(),
            last_read: 0,
            round: 0,
            cancelled: BTreeMap::new(),
            notes: granted.notes.clone(),
            calls: Arc::new(Semaphore::new(limits::ACTION_TASKS_AT_ONCE_MAX)),
            requests: Arc::new(OpenRequests::new(room.clone(), gauges.open_bodies.clone())),
            uploads: BTreeMap::new(),
            room,
            gauges,
        }
    }

    pub fn last(&self) -> TaskNumber {
        self.last
    }

    pub fn is_empty(&self) -> bool {
        self.started.is_empty()
    }

    /// Whether code of the guest may still wait for a task.
    pub fn is_awaited(&self) -> bool {
        self.started
            .values()
            .any(|task| !matches!(task.work, Work::Running(_, TaskPurpose::Deadline)))
    }

    /// Cancels what is left. Returns a line for the log, if calls or requests were ever cancelled.
    pub fn end(&mut self) -> Option<String> {
        for task in std::mem::take(&mut self.started).into_values() {
            match task.work {
                Work::Running(running, purpose) => self.abort(&running, purpose),
                Work::LoneCall(purpose) => self.abort_lone_call(purpose),
                Work::Receive | Work::Read { .. } => {}
            }
        }
        if self.cancelled.is_empty() {
            return None;
        }
        let named = |(target, count): (&Cow<'_, str>, &usize)| format!("{count} to {target}");
        let named: Vec<_> = self.cancelled.iter().map(named).collect();
        Some(format!("cancelled calls, which may not have arrived: {}\n", named.join(", ")))
    }

    fn abort(&mut self, running: &AbortHandle, purpose: TaskPurpose) {
        if !running.is_finished() {
            self.count_cancelled(purpose);
        }
        running.abort();
    }

    fn abort_lone_call(&mut self, purpose: TaskPurpose) {
        if let Some((_, mut result)) = self.lone_call.take()
            && result.try_recv().is_err()
        {
            self.count_cancelled(purpose);
        }
        if let Some(starter) = &self.starter {
            starter.clear();
        }
    }

    fn count_cancelled(&mut self, purpose: TaskPurpose) {
        if let TaskPurpose::Reach(target) = purpose {
            let has_room = self.cancelled.len() < limits::CANCELLED_NAMED_MAX
                || self.cancelled.contains_key(&target);
            *self.cancelled.entry(if has_room { target } else { "others".into() }).or_default() +=
                1;
        }
    }

    /// As [`Self::spawn`], for a call of a function.
    pub fn call(
        &mut self,
        purpose: TaskPurpose,
        bytes: usize,
        work: impl FnOnce(&Self, Held) -> BoxFuture<'static, Ended>,
    ) -> Result<TaskNumber, Rejection> {
        let starter = match &self.starter {
            Some(starter) if !self.is_awaited() => starter.clone(),
            _ => return self.spawn(purpose, bytes, work),
        };
        let task = self.next_number()?;
        let work = work(self, self.room.hold(bytes).map_err(|fault| self.noted(fault))?);
        self.lone_call = Some((task, starter.hold(work)));
        Ok(self.add(task, Work::LoneCall(purpose)))
    }

    /// Only for a wait without a timeout, which a slow turn of the target could not delay.
    pub async fn begin_lone_call(&mut self) {
        if let Some(starter) = &self.starter {
            starter.step_aside().await;
        }
    }

    /// Runs `work`, which gets the cover of the `bytes` that it has.
    pub fn spawn(
        &mut self,
        purpose: TaskPurpose,
        bytes: usize,
        work: impl FnOnce(&Self, Held) -> BoxFuture<'static, Ended>,
    ) -> Result<TaskNumber, Rejection> {
        let task = self.next_number()?;
        let work = work(self, self.room.hold(bytes).map_err(|it| self.noted(it))?);
        let running = self.running.spawn(work.map(move |ended| (task, ended)).boxed());
        Ok(self.add(task, Work::Running(running, purpose)))
    }

    pub fn receive(&mut self) -> Result<TaskNumber, Rejection> {
        let task = self.next_number()?;
        self.receivers.push_back(task);
        Ok(self.add(task, Work::Receive))
    }

    /// Lets go of the request's stream until the next wait.
    pub fn stop_receiving(&mut self) {
        self.receiving = None;
    }

    pub fn read(&mut self, body: TaskNumber) -> Result<TaskNumber, Rejection> {
        if !self.bodies.contains_key(&body) {
            let message = "the body of this response is not open: it has ended, or was closed";
            return Err(rejection(Code::FailedPrecondition, message.into()));
        }
        let task = self.next_number()?;
        self.readers.entry(body).or_default().push_back(task);
        Ok(self.add(task, Work::Read { body }))
    }

    pub fn close(&mut self, body: TaskNumber) {
        self.bodies.remove(&body);
        self.uploads.remove(&body);
    }

    pub fn cancel(&mut self, task: TaskNumber) {
        self.uploads.remove(&task);
        match self.started.remove(&task).map(|started| started.work) {
            Some(Work::Running(running, purpose)) => self.abort(&running, purpose),
            Some(Work::LoneCall(purpose)) => self.abort_lone_call(purpose),
            Some(Work::Receive) => {
                self.receivers.retain(|other| *other != task);
                if self.receivers.is_empty() {
                    self.stop_receiving();
                }
            }
            Some(Work::Read { body }) => {
                let readers = self.readers.entry(body).or_default();
                readers.retain(|other| *other != task);
                if readers.is_empty() {
                    self.readers.remove(&body);
                }
            }
            None => {}
        }
    }

    /// The next task that has finished. The error ends the guest's call.
    pub fn poll(
        &mut self,
        host_calls: &mut dyn HostCalls,
        cx: &mut Context<'_>,
    ) -> Poll<Result<(TaskNumber, Finished), String>> {
        self.round = self.round.wrapping_add(1);
        for kind in 0..3 {
            let polled = match self.round.wrapping_add(kind) % 3 {
                0 => self.poll_running(cx),
                1 => self.poll_receive(host_calls, cx).map(Ok),
                _ => self.poll_reads(cx).map(Ok),
            };
            if let Poll::Ready(finished) = polled {
                return Poll::Ready(finished.inspect(|(task, _)| drop(self.started.remove(task))));
            }
        }
        Poll::Pending
    }

    fn poll_running(
        &mut self,
        cx: &mut Context<'_>,
    ) -> Poll<Result<(TaskNumber, Finished), String>> {
        // It comes first, because later calls to its entity end after it.
        if let Some((task, result)) = &mut self.lone_call
            && let Poll::Ready(ended) = result.poll_unpin(cx)
        {
            let task = *task;
            self.lone_call = None;
            let Ok(ended) = ended else { return Poll::Ready(Err(PANICKED.into())) };
            return Poll::Ready(ended.finished.map(|finished| (task, finished)));
        }
        while let Some(joined) = ready!(self.running.poll_join_next(cx)) {
            match joined {
                Ok((task, ended)) if self.started.contains_key(&task) => {
                    if let Some(body) = ended.body {
                        self.bodies.insert(task, body);
                    } else {
                        self.uploads.remove(&task);
                    }
                    return Poll::Ready(ended.finished.map(|finished| (task, finished)));
                }
                Err(error) if error.is_panic() => {
                    return Poll::Ready(Err(PANICKED.into()));
                }
                // It was cancelled.
                Ok(_) | Err(_) => {}
            }
        }
        Poll::Pending
    }

    fn poll_receive(
        &mut self,
        host_calls: &mut dyn HostCalls,
        cx: &mut Context<'_>,
    ) -> Poll<(TaskNumber, Finished)> {
        let Some(&task) = self.receivers.front() else { return Poll::Pending };
        let receiving = self.receiving.get_or_insert_with(|| host_calls.receive());
        let received = ready!(receiving.poll_unpin(cx));
        self.stop_receiving();
        self.receivers.pop_front();
        Poll::Ready((task, Finished::Received(received.map(|message| message.map(Vec::from)))))
    }

    fn poll_reads(&mut self, cx: &mut Context<'_>) -> Poll<(TaskNumber, Finished)> {
        let first = self.last_read.wrapping_add(1);
        let mut in_turn = self.readers.range(first..).chain(self.readers.range(..first));
        let found = in_turn.find_map(|(&number, _)| match self.bodies.get_mut(&number) {
            Some(body) => match body.poll_piece(cx) {
                Poll::Ready(piece) => Some((number, piece)),
                Poll::Pending => None,
            },
            None => Some((number, Err(rejection(Code::Cancelled, "the body was closed".into())))),
        });
        let Some((body, piece)) = found else { return Poll::Pending };
        self.last_read = body;
        let readers = self.readers.entry(body).or_default();
        let task = readers.pop_front().unwrap_or_default();
        if readers.is_empty() {
            self.readers.remove(&body);
            // Other reads that wait learn of the end first.
            if !matches!(piece, Ok(Some(_))) {
                self.close(body);
            }
        }
        Poll::Ready((task, Finished::Read(piece.map_err(|fault| self.notes.fault(fault)))))
    }

    fn next_number(&mut self) -> Result<TaskNumber, Rejection> {
        // With a further task, the guest may wait for either of them.
        if let Some(starter) = &self.starter {
            starter.release();
        }
        let max = limits::ACTION_TASKS_MAX;
        // A cancelled task stays in the set until the next wait.
        if self.started.len() >= max || self.running.len() >= 2 * max {
            let message = format!(
                "this action has started {max} calls, sleeps, requests or reads, and may start no more; \
                 wait for some of them first"
            );
            return Err(self.noted(rejection(Code::ResourceExhausted, message)));
        }
        loop {
            self.last = self.last.checked_add(1).unwrap_or(1);
            if !self.started.contains_key(&self.last) && !self.bodies.contains_key(&self.last) {
                return Ok(self.last);
            }
        }
    }

    fn noted(&self, fault: Rejection) -> Rejection {
        self.notes.fault(fault.clone());
        fault
    }

    fn add(&mut self, task: TaskNumber, work: Work) -> TaskNumber {
        self.started.insert(task, StartedTask { work, _counted: Gauged::new(&self.gauges.tasks) });
        task
    }
}
