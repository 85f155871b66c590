//! The builder for timers.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use crate::call::Call;
use crate::outcome::{Due, Timer, TimerChange, whole_ms};

/// Builds a timer: `ctx.timer("remind").after(day).command(..)`. [`command`](Self::command) sets
/// it.
#[must_use = "a timer is set by `command`"]
pub struct TimerSetting<'a> {
    service: &'static str,
    changes: &'a mut Vec<TimerChange>,
    name: String,
    due: Option<Due>,
    every_ms: Option<u64>,
    /// `|EXPRESSION|ZONE`, which the timer appends to the name of its method.
    calendar: Option<String>,
}

impl<'a> TimerSetting<'a> {
    pub(crate) fn new(
        service: &'static str,
        changes: &'a mut Vec<TimerChange>,
        name: String,
    ) -> Self {
        Self { service, changes, name, due: None, every_ms: None, calendar: None }
    }

    /// Fires this long after the present command.
    pub fn after(mut self, delay: Duration) -> Self {
        self.due = Some(Due::AfterMs(whole_ms(delay)));
        self
    }

    /// Fires at this time, or at once if it has passed.
    pub fn at(mut self, time: SystemTime) -> Self {
        let since_epoch = time.duration_since(UNIX_EPOCH).unwrap_or_default();
        self.due = Some(Due::AtMs(whole_ms(since_epoch)));
        self
    }

    /// Repeats the timer with this period, at least 100 ms, until it is cancelled. It first fires
    /// after one period, unless `after` or `at` says otherwise.
    pub fn every(mut self, period: Duration) -> Self {
        self.every_ms = Some(whole_ms(period));
        self
    }

    /// Repeats the timer at the times of a cron expression in a time zone, until it is cancelled:
    /// `.cron("0 9 * * MON-FRI", "Europe/Berlin")`. It first fires at the next of them, or at the
    /// first after `after` or `at`. The handler finds the time in
    /// [`planned_time`](crate::Context::planned_time).
    ///
    /// The command fails and changes nothing if the expression or the zone is wrong, if no time
    /// matches, or if the timer also has `every`.
    pub fn cron(mut self, expression: &str, zone: &str) -> Self {
        self.calendar = Some(calendar(expression, zone));
        self
    }

    /// Sets the timer, and replaces one with the same name. `call` is a call of a unary method of
    /// the entity's own service. The entity receives it as a command with the timer's name in the
    /// metadata `stead-timer`; the reply and the metadata of `call` are dropped.
    ///
    /// # Panics
    ///
    /// If `call` is a call of another service. To call others, add an effect when the timer fires.
    pub fn command<R>(self, call: Call<R>) {
        let call = call.into_untyped();
        assert!(
            self.service.is_empty() || self.service == call.service,
            "the timer {:?} of a {} cannot carry a command for {}",
            self.name,
            self.service,
            call.service
        );
        let due = self.due.unwrap_or(Due::AfterMs(self.every_ms.unwrap_or(0)));
        let method = match self.calendar {
            Some(calendar) => (call.method.into_owned() + &calendar).into(),
            None => call.method,
        };
        let timer = Timer { due, every_ms: self.every_ms, method, payload: call.payload };
        self.changes.push(TimerChange { name: self.name, timer: Some(timer) });
    }
}

/// The contract has a timer's calendar behind its method.
pub(crate) fn calendar(expression: &str, zone: &str) -> String {
    ["|", expression, "|", zone].concat()
}
