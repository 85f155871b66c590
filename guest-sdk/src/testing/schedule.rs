//! The timers of an entity under test.

use std::time::Duration;

use super::metadata_of;
use crate::call::TIMER;
use crate::context::{Context, Invocation, Outcome};
use crate::outcome::{Answer, Due, Handled, Timer, TimerChange, whole_ms};
use crate::rejection::Rejection;
use crate::service::Service;

const FIRED_MAX: usize = 10_000;

/// The scenario of an entity `E` that can have timers.
pub(super) trait Timed<E> {
    fn clock(&mut self) -> (&mut Schedule, &mut Invocation);

    fn run<R: 'static>(
        &mut self,
        invocation: Invocation,
        handle: impl FnOnce(&E, &mut Context<E>) -> Outcome<E, R>,
    ) -> (Handled, Result<Answer<R>, Rejection>);
}

/// Each timer that becomes due sends its command, at its time.
pub(super) fn advance<E>(scenario: &mut impl Timed<E>, service: &Service<E>, duration: Duration) {
    let (schedule, invocation) = scenario.clock();
    schedule.fired.clear();
    let until_ms = invocation.now_ms.saturating_add(whole_ms(duration));
    loop {
        let (schedule, invocation) = scenario.clock();
        let Some((fired, timer)) = schedule.take(invocation, until_ms) else { return };
        // As in a host, a timer whose command is rejected has fired.
        let _ = scenario
            .run(fired, |state, ctx| (service.dispatch)(state, ctx, &timer.method, &timer.payload));
    }
}

#[derive(Default)]
pub(super) struct Schedule {
    /// With the time at which each is due, and its name.
    timers: Vec<(u64, String, Timer)>,
    /// The names of those that the last advance has fired.
    pub(super) fired: Vec<String>,
}

impl Schedule {
    pub(super) fn change(&mut self, changes: &[TimerChange], now_ms: u64) {
        for TimerChange { name, timer } in changes {
            self.timers.retain(|(_, other, _)| other != name);
            if let Some(timer) = timer {
                let due_ms = match timer.due {
                    Due::AfterMs(delay) => now_ms.saturating_add(delay),
                    Due::AtMs(at) => at,
                };
                self.timers.push((due_ms, name.clone(), timer.clone()));
            }
        }
    }

    /// Takes the first timer that is due until then, and moves the clock to it, or to the end if
    /// there is none. One that repeats is set again.
    fn take(&mut self, invocation: &mut Invocation, until_ms: u64) -> Option<(Invocation, Timer)> {
        let due = self.timers.iter().enumerate().filter(|(_, timer)| timer.0 <= until_ms);
        let Some((first, _)) = due.min_by_key(|(_, timer)| timer.0) else {
            invocation.now_ms = until_ms;
            return None;
        };
        let (due_ms, name, timer) = self.timers.remove(first);
        assert!(
            self.fired.len() < FIRED_MAX,
            "the timer {name:?} still fires after {FIRED_MAX} commands; advance by less"
        );
        invocation.now_ms = invocation.now_ms.max(due_ms);
        if let Some(every) = timer.every_ms {
            self.timers.push((invocation.now_ms + every, name.clone(), timer.clone()));
        }
        let metadata = metadata_of([(TIMER, &name)], invocation);
        self.fired.push(name);
        Some((Invocation { metadata, ..invocation.clone() }, timer))
    }
}
