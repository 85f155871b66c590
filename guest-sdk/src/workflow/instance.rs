//! A workflow in memory: commands in, events out.

use std::rc::Rc;
use std::time::Duration;

use prost::{Message, Name};

use crate::call::TIMER;
use crate::event::Events;
use crate::instance::{Command, Entity};
use crate::message::EncodedMessage;
use crate::outcome::{Answer, Handled};
use crate::rejection::{Code, Rejection, decode_request};
use crate::workflow::attempts::{RESUME, RETRY, SKIP};
use crate::workflow::engine::Engine;
use crate::workflow::history::Event;
use crate::workflow::method::MethodAnswer;
use crate::workflow::run::{AT_ONCE_MAX, Awaited, TimerKind};
use crate::workflow::service::WorkflowService;
use crate::workflow::v1::{
    Act, Cancelled, Continued, End, Signal, Signalled, SignalsCarried, Started, State, Status,
    StepResult, Terminated, TimerFired,
};
use crate::workflow::{
    PART_BYTES_MAX, Progress, RULES, SIGNALS_KEPT_BYTES_MAX, SIGNALS_KEPT_MAX, Workflow,
};

/// The method under which the host sends the results of steps.
pub const RESULT: &str = "stead.Result";

/// The methods with which the host ends a workflow for an operator.
pub const CANCEL: &str = "stead.Cancel";
pub const TERMINATE: &str = "stead.Terminate";

/// The method with which the host asks for the markers.
const MARKERS: &str = "stead.Markers";

/// A command that has stored so many bytes leaves further steps to be given up by the next.
const GIVEN_UP_BYTES_MAX: usize = 4 << 20;

pub struct WorkflowInstance<W: Workflow> {
    service: WorkflowService<W>,
    id: Rc<str>,
    engine: Engine<W>,
}

impl<W: Workflow> WorkflowInstance<W> {
    pub fn new(service: WorkflowService<W>, id: &str) -> Self {
        let id = Rc::from(id);
        Self { engine: Engine::new(&service, Rc::clone(&id)), service, id }
    }

    pub(crate) fn status(&self) -> Status {
        self.engine.status()
    }

    #[cfg(test)]
    pub(crate) fn markers(&self) -> crate::workflow::v1::Markers {
        self.engine.markers()
    }

    /// The events that record a command, and the type of the answer.
    fn happens(&mut self, command: &Command) -> Result<(Vec<Event>, MethodAnswer), Rejection> {
        let (method, payload) = (&*command.method, &*command.payload);
        let (now_ms, seed) = (command.invocation.now_ms, command.invocation.seed);
        if let Some((_, answer)) = self.service.cancels.iter().find(|cancel| cancel.0 == method) {
            let message = format!("cancelled by {method}");
            return Ok((self.cancelled(message, now_ms)?.into_iter().collect(), *answer));
        }
        if method == CANCEL || method == TERMINATE {
            let End { reason } = End::decode(payload).map_err(|error| {
                Rejection::new(Code::InvalidArgument, format!("the request is {error}"))
            })?;
            let event = match method {
                CANCEL => self.cancelled(reason, now_ms)?,
                _ => self.terminated(reason, now_ms)?,
            };
            return Ok((event.into_iter().collect(), MethodAnswer::Empty));
        }
        if [RETRY, SKIP, RESUME].contains(&method) {
            let act = decode_request(&Act::full_name(), payload)?;
            self.must_be_open()?;
            return Ok((self.engine.acted(method, act, now_ms)?, MethodAnswer::Empty));
        }
        if method == RESULT {
            let result = StepResult::decode(payload).map_err(|error| {
                Rejection::new(Code::InvalidArgument, format!("the step's result is {error}"))
            })?;
            return Ok((self.engine.resulted(result, now_ms, seed), MethodAnswer::Empty));
        }
        if let Some(timer) = command.invocation.metadata.get(TIMER) {
            let timer = self.engine.run.borrow().parse_timer(timer);
            let events = match timer {
                Some((TimerKind::Continue, _)) if self.engine.is_continuing() => {
                    self.next_run(now_ms, seed)
                }
                Some((kind, number)) => self.fired(kind, number, now_ms).into_iter().collect(),
                None => Vec::new(),
            };
            return Ok((events, MethodAnswer::Empty));
        }
        let start = self.service.start;
        if method == start.method {
            let starts = self.engine.state() == State::Unspecified;
            if !starts {
                return Ok((Vec::new(), start.answer));
            }
            (start.check)(payload)?;
            check_size(payload)?;
            return Ok((vec![started(payload.to_vec(), now_ms, seed)], start.answer));
        }
        let signal = self.service.signals.iter().find(|signal| signal.method == method);
        let Some(signal) = signal else {
            return Err(crate::service::unknown_method(self.service.name, method));
        };
        (signal.check)(payload)?;
        check_size(payload)?;
        self.takes_signal(method, payload.len())?;
        let (name, payload) = (method.to_owned(), payload.to_vec());
        let signalled = Signalled { name, payload, at_ms: now_ms, markers: Vec::new() };
        Ok((vec![Event::Signalled(signalled)], signal.answer))
    }

    /// None if it is being undone already.
    fn cancelled(&self, message: String, at_ms: u64) -> Result<Option<Event>, Rejection> {
        self.must_be_open()?;
        if self.engine.state() == State::Compensating {
            return Ok(None);
        }
        if self.engine.run.borrow().is_committed && !self.engine.is_continuing() {
            let text = format!(
                "the workflow {} has passed its point of no return, so it can only be terminated",
                self.id
            );
            return Err(Rejection::new(Code::FailedPrecondition, text));
        }
        Ok(Some(Event::Cancelled(Cancelled { message, at_ms, markers: Vec::new() })))
    }

    fn terminated(&self, message: String, at_ms: u64) -> Result<Option<Event>, Rejection> {
        self.must_be_open()?;
        Ok(Some(Event::Terminated(Terminated { message, at_ms, dropped: Vec::new() })))
    }

    fn must_be_open(&self) -> Result<(), Rejection> {
        match self.engine.state() {
            State::Running | State::Paused | State::Compensating => Ok(()),
            State::Unspecified => Err(self.absent()),
            State::Completed | State::Failed => Err(self.over()),
        }
    }

    fn over(&self) -> Rejection {
        let text = format!("the workflow {} is over", self.id);
        Rejection::new(Code::FailedPrecondition, text)
    }

    fn takes_signal(&self, method: &str, bytes: usize) -> Result<(), Rejection> {
        self.must_be_open()?;
        if self.engine.state() == State::Compensating {
            return Err(self.over());
        }
        let run = self.engine.run.borrow();
        let continues = run.number > 0 || run.next_input.is_some();
        let is_full = run.kept.len() >= SIGNALS_KEPT_MAX
            || continues && run.kept_bytes() + bytes > SIGNALS_KEPT_BYTES_MAX;
        if is_full && !run.awaits_signal(method) {
            let text = format!(
                "{} signals wait for the workflow {}; the limit is {SIGNALS_KEPT_MAX}, with \
                 {SIGNALS_KEPT_BYTES_MAX} bytes for a new run",
                run.kept.len(),
                self.id
            );
            // With a delay, an effect that brings the signal is retried.
            let full = Rejection::new(Code::ResourceExhausted, text);
            return Err(full.with_retry_after(Duration::from_secs(1)));
        }
        Ok(())
    }

    fn absent(&self) -> Rejection {
        let text =
            format!("the workflow {} has not been started, or was deleted or erased", self.id);
        Rejection::new(Code::NotFound, text)
    }

    /// The events that begin the next run. If its signals are too large for one command, only the oldest of those.
    fn next_run(&self, now_ms: u64, seed: u64) -> Vec<Event> {
        let mut run = self.engine.run.borrow_mut();
        let left = run.kept.iter().skip(self.engine.carried);
        let fits = left.clone().map(|it| it.1.len()).sum::<usize>() <= SIGNALS_KEPT_BYTES_MAX;
        let (mut events, mut bytes) = (Vec::new(), 0);
        for (name, payload) in left.cloned() {
            let size = name.len() + payload.len();
            let signal = Signal { name, payload };
            bytes += size;
            match events.last_mut() {
                Some(Event::SignalsCarried(last)) if bytes <= PART_BYTES_MAX => {
                    last.signals.push(signal)
                }
                Some(_) if !fits => break,
                _ => {
                    bytes = size;
                    events.push(Event::SignalsCarried(SignalsCarried { signals: vec![signal] }));
                }
            }
        }
        if fits {
            events.insert(0, Event::Continued(Continued { run: run.number.saturating_add(1) }));
            events.push(started(run.next_input.clone().unwrap_or_default(), now_ms, seed));
        } else {
            run.set_timer(TimerKind::Continue, 0, 0);
        }
        events
    }

    /// Each run has an engine of its own.
    fn engine_for(&mut self, event: &Event) -> &mut Engine<W> {
        if let Event::Continued(_) = event {
            let mut carried = std::mem::take(&mut self.engine.run.borrow_mut().kept);
            carried.truncate(self.engine.carried);
            self.engine = Engine::new(&self.service, Rc::clone(&self.id));
            self.engine.run.borrow_mut().kept = carried;
        }
        &mut self.engine
    }

    /// Applies a new event, and adds it to `stored` with those that follow from it.
    fn record(&mut self, mut event: Event, now_ms: u64, stored: &mut Vec<EncodedMessage>) {
        let engine = self.engine_for(&event);
        engine.run.borrow_mut().command_ms = now_ms;
        let asked = engine.happened(&mut event);
        stored.extend(std::iter::once(&event).chain(&asked).map(Events::encode));
    }

    /// Ends the steps whose next attempt must not begin, so that nothing waits for their backoff.
    fn give_up_steps(&mut self, now_ms: u64, stored: &mut Vec<EncodedMessage>) {
        let engine = &self.engine;
        let ended = |(number, step)| Some((number, engine.given_up(number, step, now_ms)?));
        let run = engine.run.borrow();
        let events: Vec<_> = run.steps().filter_map(ended).collect();
        drop(run);
        let mut bytes: usize = stored.iter().map(|event| event.data.len()).sum();
        for (number, event) in events {
            if self.engine.state() != State::Compensating {
                return;
            }
            bytes += event.size();
            if stored.len() >= AT_ONCE_MAX || bytes > GIVEN_UP_BYTES_MAX {
                return self.engine.run.borrow_mut().set_timer(TimerKind::Retry, number, 0);
            }
            self.record(event, now_ms, stored);
        }
    }

    /// The event for a timer that fired; none if the code no longer waits for it.
    fn fired(&self, kind: TimerKind, number: u32, now_ms: u64) -> Option<Event> {
        let run = self.engine.run.borrow();
        match (&run.waits.get(&number)?.awaited, kind) {
            (Awaited::Step(step), TimerKind::Retry) if step.pausing => {
                let attempt =
                    || (!step.is_paused()).then(|| step.scheduled(number, step.attempt + 1));
                self.engine.given_up(number, step, now_ms).or_else(attempt)
            }
            (Awaited::Sleep { due: false }, TimerKind::Due)
            | (Awaited::Signal { payload: None, limited: true, due: false, .. }, TimerKind::Due) => {
                Some(Event::TimerFired(TimerFired {
                    step: number,
                    at_ms: now_ms,
                    markers: Vec::new(),
                }))
            }
            (Awaited::Step(_) | Awaited::Sleep { .. } | Awaited::Signal { .. }, _) => None,
        }
    }

    fn query(&self, method: &str, payload: &[u8]) -> Result<Vec<u8>, Rejection> {
        let status = self.status();
        let result = status.result.as_ref().and_then(|any| W::Output::decode(&*any.value).ok());
        (self.service.query)(&Progress { status, result }, method, payload)
    }

    fn is_query(&self, method: &str) -> bool {
        ![RESULT, CANCEL, TERMINATE, RETRY, SKIP, RESUME, self.service.start.method]
            .contains(&method)
            && self.service.cancels.iter().all(|cancel| cancel.0 != method)
            && self.service.signals.iter().all(|signal| signal.method != method)
    }
}

fn started(input: Vec<u8>, at_ms: u64, seed: u64) -> Event {
    Event::Started(Started { input, at_ms, seed, rules: RULES, markers: Vec::new() })
}

/// Rejects a request that does not fit into an event.
fn check_size(payload: &[u8]) -> Result<(), Rejection> {
    if payload.len() <= PART_BYTES_MAX {
        return Ok(());
    }
    let text = format!(
        "the request has {} bytes, and a workflow takes at most {PART_BYTES_MAX}; send a reference to \
         the rest",
        payload.len()
    );
    Err(Rejection::new(Code::InvalidArgument, text))
}

impl<W: Workflow> Entity for WorkflowInstance<W> {
    fn restore(&mut self, state: &EncodedMessage) -> Result<(), String> {
        if state.type_name != Status::full_name() {
            return Err("a workflow has no snapshots".to_owned());
        }
        let status = Status::decode(&*state.data).map_err(|error| error.to_string())?;
        self.engine.restore_ended(status);
        Ok(())
    }

    fn apply(&mut self, type_name: &str, data: &[u8]) -> Result<(), String> {
        let mut replayed = Ok(());
        Event::decode(type_name, data, |event| replayed = self.engine_for(&event).replayed(event))?;
        replayed
    }

    fn handle(&mut self, command: Command) -> Result<Handled, Rejection> {
        self.engine.confirmed().map_err(|fault| Rejection::new(Code::Internal, fault))?;
        if &*command.method == MARKERS {
            let answer = Answer::Reply(self.engine.markers().encode_to_vec());
            return Ok(Handled { answer, ..Handled::default() });
        }
        if self.is_query(&command.method) && command.invocation.metadata.get(TIMER).is_none() {
            if self.engine.state() == State::Unspecified {
                return Err(self.absent());
            }
            let response = self.query(&command.method, &command.payload)?;
            return Ok(Handled { answer: Answer::Reply(response), ..Handled::default() });
        }
        let (events, answer) = self.happens(&command)?;
        let mut handled = Handled::default();
        let now_ms = command.invocation.now_ms;
        // From here on the command cannot be rejected.
        for event in events {
            self.record(event, now_ms, &mut handled.events);
        }
        if self.engine.state() == State::Compensating {
            self.give_up_steps(now_ms, &mut handled.events);
        }
        let mut run = self.engine.run.borrow_mut();
        handled.effects = std::mem::take(&mut run.effects);
        handled.timers = run.take_timers();
        drop(run);
        handled.answer = match answer {
            MethodAnswer::Empty => Answer::Reply(Vec::new()),
            MethodAnswer::Status => Answer::Reply(self.status().encode_to_vec()),
        };
        Ok(handled)
    }

    fn snapshot(&self) -> Option<EncodedMessage> {
        None
    }
}
