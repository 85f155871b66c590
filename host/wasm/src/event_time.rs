//! How a guest learns the stored times of the events that it folds.
//!
//! A call for each event would slow replays down. So a module with the property `event-times` gets the times of a whole
//! batch in one further message, and its SDK sets the language's clock. Rust's standard library asks WASI directly, which
//! only the host can set. A module with `event-clock` therefore gets a call for each time.

use crate::bindings::stead::function::types::MessageParam;
use crate::convert;
use crate::properties::ModuleProperties;
use stead_common::Message;

/// The type name of the message behind the events, as in `wit/function.wit`.
const EVENT_TIMES: &str = "stead.EventTimes";

/// An event with the time of the command that emitted it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TimedEvent {
    pub at_ms: u64,
    pub event: Message,
}

impl TimedEvent {
    pub fn all_at(at_ms: u64, events: &[Message]) -> Vec<Self> {
        events.iter().map(|event| Self { at_ms, event: event.clone() }).collect()
    }
}

/// The events of one call of `apply` or `update`, in the form that the module has asked for.
pub(crate) struct EventBatch<'a> {
    events: &'a [TimedEvent],
    times: Option<Vec<[u8; 8]>>,
    /// The time that the clocks of WASI must show.
    pub clock_ms: Option<u64>,
}

impl<'a> EventBatch<'a> {
    /// `events` are no more than [`ModuleProperties::events_in_call`] allows.
    pub fn new(properties: ModuleProperties, events: &'a [TimedEvent]) -> Self {
        let mut batch = Self { events, times: None, clock_ms: None };
        if properties.has_event_times {
            batch.times = Some(events.iter().map(|timed| timed.at_ms.to_le_bytes()).collect());
        }
        if properties.has_event_clock {
            batch.clock_ms = events.first().map(|timed| timed.at_ms);
        }
        batch
    }

    pub fn lower(&self) -> Vec<MessageParam<'_>> {
        let mut messages = Vec::with_capacity(self.events.len() + 1);
        messages.extend(self.events.iter().map(|timed| convert::lower_message(&timed.event)));
        if let Some(times) = &self.times {
            messages.push(MessageParam { type_name: EVENT_TIMES, data: times.as_flattened() });
        }
        messages
    }
}

impl ModuleProperties {
    /// How many of the first events one call may bring.
    pub fn events_in_call(self, events: &[TimedEvent]) -> usize {
        if !self.has_event_clock {
            return events.len();
        }
        events.chunk_by(|one, next| one.at_ms == next.at_ms).next().map_or(0, <[_]>::len)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{Guest, engine, instance_limits, load, with_section};
    use crate::properties::SECTION;

    /// The number of messages that a guest gets for three events of two times.
    fn messages_with(words: &str) -> u8 {
        let module = with_section(Guest::new().component(), SECTION, words);
        let component = load(&engine(), module).expect("loads");
        let mut instance = component.instantiate("t", "one", instance_limits()).expect("starts");
        let events = [5, 5, 7].map(|at_ms| TimedEvent { at_ms, event: Message::new("t.E", "") });
        instance.apply(&events).expect("applies");
        instance.snapshot().expect("answers").expect("has one").data[0]
    }

    #[test]
    fn only_a_module_that_asks_gets_the_times_with_each_call() {
        assert_eq!(messages_with("state-checks"), 3);
        assert_eq!(messages_with("event-clock"), 3);
        assert_eq!(messages_with("event-times"), 3 + 1);
        assert_eq!(messages_with("event-times event-clock"), 3 + 2);
    }
}
