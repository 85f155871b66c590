//! What an entity's state should follow from: the state that it was given, and the events since.

use std::sync::Arc;

use bytes::Bytes;

use crate::event_time::TimedEvent;
use crate::limits;
use stead_common::Message;

/// Every entity in memory has one, so the events lie in one buffer.
#[derive(Clone, Default)]
pub struct Trail {
    base: Option<Message>,
    /// Whether the base is a snapshot that the live instance has not been restored from. It may
    /// then have fields that a snapshot leaves out.
    pub is_shortened: bool,
    names: Vec<Arc<str>>,
    events: Vec<TrailEntry>,
    data: Vec<u8>,
}

#[derive(Clone, Copy)]
struct TrailEntry {
    at_ms: u64,
    /// The index of the event's type.
    name: u32,
    /// Where its data end.
    end: u32,
}

impl Trail {
    pub fn from(base: Option<Message>) -> Self {
        Self { base, ..Self::default() }
    }

    /// Begins at a snapshot that is known to be right.
    pub fn shortened(snapshot: Message) -> Self {
        Self { is_shortened: true, ..Self::from(Some(snapshot)) }
    }

    pub(crate) fn push(&mut self, at_ms: u64, event: &Message) {
        let known = self.names.iter().position(|name| *name == event.type_name);
        let name = known.unwrap_or_else(|| {
            self.names.push(event.type_name.clone());
            self.names.len() - 1
        });
        self.data.extend_from_slice(&event.data);
        self.events.push(TrailEntry { at_ms, name: name as u32, end: self.data.len() as u32 });
    }

    pub fn base(&self) -> Option<&Message> {
        self.base.as_ref()
    }

    pub fn event_count(&self) -> usize {
        self.events.len()
    }

    pub fn events(&self) -> Vec<TimedEvent> {
        let (data, mut begin) = (Bytes::copy_from_slice(&self.data), 0);
        let event = |&TrailEntry { at_ms, name, end }: &TrailEntry| {
            let type_name = self.names[name as usize].clone();
            let data = data.slice(std::mem::replace(&mut begin, end as usize)..end as usize);
            TimedEvent { at_ms, event: Message { type_name, data } }
        };
        self.events.iter().map(event).collect()
    }

    /// A full trail is lost with the next event, unless it is shortened before. It may be as large
    /// as its base, so that a large state is not folded again after a few events.
    pub fn is_full(&self) -> bool {
        self.data.len() + size_of_val(&self.events[..])
            > limits::TRAIL_BYTES_MAX.max(self.base_bytes())
    }

    pub(crate) fn bytes(&self) -> usize {
        self.base_bytes() + self.data.capacity() + self.events.capacity() * size_of::<TrailEntry>()
    }

    fn base_bytes(&self) -> usize {
        self.base.as_ref().map_or(0, Message::size)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gives_back_its_events_and_says_when_it_is_full() {
        let events = [(5, "a.A", "one"), (7, "a.B", ""), (6, "a.A", "three")]
            .map(|(at_ms, name, data)| TimedEvent { at_ms, event: Message::new(name, data) });
        let mut trail = Trail::default();
        for timed in &events {
            trail.push(timed.at_ms, &timed.event);
        }
        assert_eq!(trail.events(), events);
        assert!(!trail.is_full());
        trail.push(8, &Message::new("a.A", vec![0; limits::TRAIL_BYTES_MAX]));
        assert!(trail.is_full());
    }
}
