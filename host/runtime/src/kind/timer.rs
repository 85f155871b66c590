//! Timers: when they are due, and when again.
//!
//! A timer that repeats by a calendar has that behind its method, from the guest to the store. So a host that knows no
//! calendars refuses to set it and leaves a stored one for another node, instead of firing it once.

use bytes::Bytes;

use crate::calendar::Calendar;
use crate::kind::decision::{Before, Violation};
use stead_common::limits;
use stead_journal::{StoredTimer, TimerOrigin, TimerUpdate};
use stead_wasm::Due;

/// The `method` of a timer: `METHOD`, or `METHOD|EXPRESSION|ZONE`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimerMethod<'a> {
    pub name: &'a str,
    /// The expression and the zone.
    pub cron: Option<(&'a str, &'a str)>,
}

impl<'a> TimerMethod<'a> {
    pub fn of(text: &'a str) -> Self {
        match text.split_once('|') {
            Some((name, rest)) => {
                Self { name, cron: Some(rest.rsplit_once('|').unwrap_or((rest, ""))) }
            }
            None => Self { name: text, cron: None },
        }
    }

    /// The error is a sentence.
    pub fn calendar(self) -> Result<Option<Calendar>, String> {
        self.cron.map(|(expression, zone)| Calendar::parse(expression, zone)).transpose()
    }
}

/// The last change of each name counts. The tokens are left to the caller.
pub(super) fn changes(
    changes: Vec<stead_wasm::TimerChange>,
    before: &Before<'_>,
) -> Result<Vec<TimerUpdate>, Violation> {
    let mut judged: Vec<TimerUpdate> = Vec::with_capacity(changes.len());
    let set_timers = changes.iter().filter_map(|change| change.timer.as_ref());
    let calendars = set_timers.filter(|timer| TimerMethod::of(&timer.method).cron.is_some());
    if calendars.count() > limits::CALENDAR_TIMERS_PER_COMMAND_MAX {
        return Err(Violation::Calendars);
    }
    for stead_wasm::TimerChange { name, timer } in changes {
        let set = timer.map(|timer| set(&name, timer, before)).transpose()?;
        judged.push(TimerUpdate { name, set });
    }
    let mut seen = std::collections::HashSet::new();
    let mut last: Vec<_> =
        judged.into_iter().rev().filter(|change| seen.insert(change.name.clone())).collect();
    last.reverse();
    Ok(last)
}

fn set(
    name: &str,
    timer: stead_wasm::Timer,
    before: &Before<'_>,
) -> Result<StoredTimer, Violation> {
    let stead_wasm::Timer { due, every_ms, method, payload } = timer;
    let called = TimerMethod::of(&method);
    if !(before.has_method)(called.name) {
        return Err(Violation::TimerMethod { method: called.name.to_owned() });
    }
    let (due_ms, is_relative) = match due {
        Due::AfterMs(ms) => (before.now_ms.saturating_add(ms), true),
        Due::AtMs(ms) => (ms, false),
    };
    let due_ms = due_ms.min(limits::TIMER_DUE_MS_MAX);
    let refused = |fault| Violation::Calendar { timer: name.to_owned(), fault };
    if let Some(calendar) = called.calendar().map_err(refused)? {
        if every_ms.is_some() {
            return Err(refused("it has both a calendar and a period; keep one of them".into()));
        }
        let due_ms = calendar.next(due_ms.max(before.now_ms)).map_err(refused)?;
        let method = format!("{}|{}|{}", called.name, calendar.expression(), calendar.zone());
        return Ok(at(due_ms, method, payload, before.now_ms));
    }
    let every_ms = every_ms.map(|every| every.min(limits::TIMER_DUE_MS_MAX));
    let timer = StoredTimer { due_ms, every_ms, method, payload, token: [0; 16] };
    Ok(with_origin(timer, before.now_ms, is_relative))
}

/// A timer that is due at a time of a calendar. The random part of the token is left to the caller.
pub fn at(due_ms: u64, method: String, payload: Bytes, now_ms: u64) -> StoredTimer {
    let token = TimerOrigin::until(due_ms, now_ms).token(0);
    StoredTimer { due_ms, every_ms: None, method, payload, token }
}

/// The time that a timer was set for, even if failures have put it off.
pub fn scheduled_ms(timer: &StoredTimer) -> u64 {
    TimerOrigin::of(&timer.token).map_or(timer.due_ms, |origin| origin.set_ms + origin.wait_ms)
}

/// A timer with a calendar after it fired for `planned_ms`. None if the calendar has no further time.
pub fn next_of_calendar(timer: &StoredTimer, planned_ms: u64, now_ms: u64) -> Option<StoredTimer> {
    let due_ms = TimerMethod::of(&timer.method).calendar().ok()??.next(planned_ms).ok()?;
    Some(at(due_ms, timer.method.clone(), timer.payload.clone(), now_ms))
}

/// A repeating timer after it fired at `now_ms`. It keeps to the times that it was set for, even if
/// failures have put it off.
pub fn repeated(timer: &StoredTimer, every_ms: u64, now_ms: u64) -> StoredTimer {
    let origin = TimerOrigin::of(&timer.token);
    let scheduled_ms = scheduled_ms(timer);
    let is_relative = origin.is_none_or(|origin| origin.is_relative);
    let due_ms = match is_relative && scheduled_ms > now_ms.saturating_add(every_ms) {
        // The wall clock was set back.
        true => now_ms.saturating_add(every_ms),
        false => again(scheduled_ms, every_ms, now_ms),
    };
    with_origin(StoredTimer { due_ms, ..timer.clone() }, now_ms, is_relative)
}

/// The first of a repeating timer's times that is still to come.
pub(super) fn again(due_ms: u64, every_ms: u64, now_ms: u64) -> u64 {
    let every_ms = every_ms.max(1);
    let passed = now_ms.saturating_sub(due_ms) / every_ms + 1;
    due_ms.saturating_add(every_ms.saturating_mul(passed)).min(limits::TIMER_DUE_MS_MAX)
}

/// The random part of the token is left to the caller.
fn with_origin(timer: StoredTimer, set_ms: u64, is_relative: bool) -> StoredTimer {
    let wait_ms = timer.due_ms.saturating_sub(set_ms);
    let token = TimerOrigin { set_ms, wait_ms, is_relative }.token(0);
    StoredTimer { token, ..timer }
}
