//! The stored time of the event that is being applied.

use std::cell::Cell;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// The type name of the message that the host puts behind a list of events.
pub(crate) const EVENT_TIMES: &str = "stead.EventTimes";

/// Zeroed data lie behind the allocator's pool, where this variable would cost each instance another page.
const NO_EVENT: u64 = u64::MAX;

thread_local! {
    static AT_MS: Cell<u64> = const { Cell::new(NO_EVENT) };
}

/// The time of the event that [`apply`](crate::EventSourced::apply), [`update`](crate::View::update) or an upcaster
/// has received. That is the time of its command, in the first run and in every replay.
///
/// # Panics
///
/// Anywhere else. A handler has [`Context::now`](crate::Context::now).
#[track_caller]
pub fn event_time() -> SystemTime {
    UNIX_EPOCH + Duration::from_millis(event_time_ms())
}

/// [`event_time`] in milliseconds since 1970-01-01T00:00:00Z.
///
/// # Panics
///
/// As [`event_time`].
#[track_caller]
pub fn event_time_ms() -> u64 {
    let at_ms = AT_MS.get();
    assert!(
        at_ms != NO_EVENT,
        "event_time is for apply, update and upcasters; a handler has ctx.now"
    );
    at_ms
}

pub(crate) fn during<R>(at_ms: u64, apply: impl FnOnce() -> R) -> R {
    let before = AT_MS.replace(at_ms);
    let result = apply();
    AT_MS.set(before);
    result
}

/// The times in the data of [`EVENT_TIMES`]. Events without one keep the time of the enclosing [`during`].
pub(crate) fn times(data: &[u8]) -> impl Iterator<Item = u64> {
    let listed = data.as_chunks().0.iter().copied().map(u64::from_le_bytes);
    listed.chain(std::iter::repeat(AT_MS.get()))
}
