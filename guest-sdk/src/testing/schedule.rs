//! The timers, the connections and the expiry of an entity under test.

use std::time::Duration;

use super::{calendar, clients, metadata_of};
use crate::call::{PLANNED_MS, TIMER};
use crate::connection::fake::FakeClient;
use crate::context::{Context, Invocation, Outcome};
use crate::lifetime::{Ending, Expiry, checked_ms};
use crate::outcome::{Answer, Handled, StateChange, Timer, TimerChange, whole_ms};
use crate::rejection::Rejection;
use crate::service::Service;

const FIRED_MAX: usize = 10_000;

/// The scenario of an entity `E` that can have timers.
pub(super) trait Timed<E> {
    fn clock(&mut self) -> (&mut Schedule, &mut Invocation);

    /// Makes it an entity without events or a state.
    fn forget(&mut self);

    /// The same entity, without participants.
    fn copy(&self) -> Self;

    fn run<R: 'static>(
        &mut self,
        invocation: Invocation,
        handle: impl FnOnce(&E, &mut Context<E>) -> Outcome<E, R>,
    ) -> (Handled, Result<Answer<R>, Rejection>);
}

/// Each timer that becomes due sends its command, at its time. The entity expires at its own.
pub(super) fn advance<E: 'static>(
    scenario: &mut impl Timed<E>,
    service: &Service<E>,
    duration: Duration,
) {
    let (schedule, invocation) = scenario.clock();
    schedule.fired.clear();
    schedule.has_expired = false;
    schedule.date_given(invocation.now_ms);
    let until_ms = invocation.now_ms.saturating_add(whole_ms(duration));
    loop {
        let (schedule, invocation) = scenario.clock();
        // A timer that is due no later than the expiry comes first, and may renew the entity.
        let expiry_ms = schedule.expiry_ms(invocation.now_ms).filter(|&ms| ms <= until_ms);
        let Some((fired, timer)) = schedule.take(invocation, expiry_ms.unwrap_or(until_ms)) else {
            invocation.now_ms = until_ms;
            if expiry_ms.is_some() {
                schedule.end();
                schedule.has_expired = true;
                scenario.forget();
            }
            return;
        };
        // A timer whose command is rejected has fired. Only a host retries.
        let method = calendar::method_of(&timer);
        let _ = scenario
            .run(fired, |state, ctx| (service.dispatch)(state, ctx, method, &timer.payload));
        clients::run_closes(scenario);
    }
}

#[derive(Clone, Default)]
pub(super) struct Schedule {
    /// With the time at which each is due, and its name.
    timers: Vec<(u64, String, Timer)>,
    /// The names of those that the last advance has fired.
    pub(super) fired: Vec<String>,
    /// Whether the entity expired during the last advance.
    pub(super) has_expired: bool,
    /// The setting of the type.
    expire_after_ms: Option<u64>,
    /// What a command has put in its place.
    expiry: Option<Expiry>,
    written: Written,
    pub(super) clients: Vec<FakeClient>,
}

/// The entity's last write.
#[derive(Clone, Copy, Default, PartialEq)]
enum Written {
    #[default]
    Never,
    /// The test has given it a past, and may still set the clock.
    Given,
    AtMs(u64),
}

impl Schedule {
    #[track_caller]
    pub(super) fn expire_after(&mut self, idle: Duration) {
        self.expire_after_ms = Some(checked_ms("expire_after", idle, 1));
    }

    pub(super) fn given(&mut self) {
        self.written = Written::Given;
    }

    fn date_given(&mut self, now_ms: u64) {
        if self.written == Written::Given {
            self.written = Written::AtMs(now_ms);
        }
    }

    /// When the entity expires unless it is written to before.
    pub(super) fn expiry_ms(&self, now_ms: u64) -> Option<u64> {
        let written_ms = match self.written {
            Written::Never => return None,
            Written::Given => now_ms,
            Written::AtMs(ms) => ms,
        };
        match self.expiry.or(self.expire_after_ms.map(Expiry::AfterMs))? {
            Expiry::AfterMs(idle_ms) => Some(written_ms.saturating_add(idle_ms)),
            Expiry::Never => None,
        }
    }

    /// Does with the outcome of a command what a host does.
    pub(super) fn store(&mut self, handled: &Handled, now_ms: u64) {
        let Handled { events, state, timers, lifetime, .. } = handled;
        self.date_given(now_ms);
        if lifetime.ending.is_some() {
            self.end();
        } else {
            self.expiry = lifetime.expiry.or(self.expiry);
            let is_renewed = lifetime.expiry.is_some() && self.written != Written::Never;
            if is_renewed || !events.is_empty() || *state != StateChange::None {
                self.written = Written::AtMs(now_ms);
            }
        }
        if lifetime.ending != Some(Ending::Erased) {
            self.change(timers, now_ms);
        }
    }

    fn end(&mut self) {
        self.timers.clear();
        self.clients.iter_mut().for_each(FakeClient::lose_entity);
        (self.expiry, self.written) = (None, Written::Never);
    }

    fn change(&mut self, changes: &[TimerChange], now_ms: u64) {
        for TimerChange { name, timer } in changes {
            let old = self.timers.extract_if(.., |(_, other, _)| other == name).next();
            if let Some(timer) = timer {
                let due_ms = match old {
                    Some((due_ms, _, old))
                        if due_ms <= now_ms && calendar::continues(timer, &old, now_ms) =>
                    {
                        due_ms
                    }
                    _ => calendar::due_ms(timer, now_ms),
                };
                self.timers.push((due_ms, name.clone(), timer.clone()));
            }
        }
    }

    /// Takes the first timer that is due until then, and moves the clock to it. One that repeats is
    /// set again.
    fn take(&mut self, invocation: &mut Invocation, until_ms: u64) -> Option<(Invocation, Timer)> {
        let due = self.timers.iter().enumerate().filter(|(_, timer)| timer.0 <= until_ms);
        let (first, _) = due.min_by_key(|(_, timer)| timer.0)?;
        let (due_ms, name, timer) = self.timers.remove(first);
        assert!(
            self.fired.len() < FIRED_MAX,
            "the timer {name:?} still fires after {FIRED_MAX} commands; advance by less"
        );
        invocation.now_ms = invocation.now_ms.max(due_ms);
        if let Some(every) = timer.every_ms {
            self.timers.push((invocation.now_ms + every, name.clone(), timer.clone()));
        }
        let mut metadata = metadata_of([(TIMER, &name)], invocation);
        if let Some(mut next_ms) = calendar::next_ms(&timer, due_ms) {
            // The test may have set the clock past several times, as an outage does.
            let mut planned_ms = due_ms;
            while next_ms <= invocation.now_ms {
                planned_ms = next_ms;
                next_ms = calendar::next_ms(&timer, next_ms).unwrap_or(u64::MAX);
            }
            metadata.push(PLANNED_MS, &planned_ms.to_string());
            self.timers.push((next_ms, name.clone(), timer.clone()));
        }
        self.fired.push(name);
        Some((Invocation { metadata, ..invocation.clone() }, timer))
    }
}
