//! An event-sourced entity in memory.

use crate::context::Context;
use crate::entity::EventSourced;
use crate::event::Events;
use crate::event_time;
use crate::instance::{Command, Entity};
use crate::message::EncodedMessage;
use crate::outcome::Handled;
use crate::rejection::Rejection;
use crate::service::Dispatch;

pub(crate) struct EventSourcedInstance<E> {
    service: &'static str,
    state: E,
    dispatch: Dispatch<E>,
}

impl<E: EventSourced> EventSourcedInstance<E> {
    pub(crate) fn new(service: &'static str, dispatch: Dispatch<E>) -> Self {
        Self { service, state: E::default(), dispatch }
    }
}

impl<E: EventSourced> Entity for EventSourcedInstance<E> {
    fn restore(&mut self, state: &EncodedMessage) -> Result<(), String> {
        let snapshot = state.decode::<E::Snapshot>()?;
        self.state.restore(snapshot)
    }

    fn apply(&mut self, type_name: &str, data: &[u8]) -> Result<(), String> {
        E::Event::decode(type_name, data, |event| self.state.apply(event))
    }

    fn handle(&mut self, mut command: Command) -> Result<Handled, Rejection> {
        command.invocation.service = self.service;
        let now_ms = command.invocation.now_ms;
        let mut ctx = Context::new(command.invocation);
        let reply = (self.dispatch)(&self.state, &mut ctx, &command.method, &command.payload)?;
        // From here on the command cannot be rejected: the events count.
        let (changes, handled) = ctx.finish();
        let events = events::<E>(changes);
        // What is stored, as at a replay: -0.0 has become 0.0, for example.
        for event in &events {
            let applied = event_time::during(now_ms, || self.apply(&event.type_name, &event.data));
            if let Err(fault) = applied {
                panic!("the entity cannot read the event that it has just emitted: {fault}");
            }
        }
        Ok(Handled { answer: reply.answer(&self.state), events, ..handled })
    }

    fn snapshot(&self) -> Option<EncodedMessage> {
        self.state.snapshot().map(|snapshot| EncodedMessage::of(&snapshot))
    }
}

/// The events that the handler emitted.
pub(crate) fn events<E: EventSourced>(
    changes: Option<Box<dyn std::any::Any>>,
) -> Vec<EncodedMessage> {
    let events = changes.and_then(|changes| changes.downcast::<Vec<E::Event>>().ok());
    events.map_or_else(Vec::new, |events| events.iter().map(Events::encode).collect())
}
