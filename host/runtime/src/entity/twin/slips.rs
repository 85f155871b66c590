//! The slips that a strict host finds in a command's outcome, or by applying its change to a twin. They only warn.

use prost_reflect::{DynamicMessage, MessageDescriptor};

use super::stale_response::{self, StateOutline};
use super::{HandledByLive, Twin, ask_for_picture, fields_as_json};
use stead_common::{EntityId, Message};
use stead_registry::Kind;
use stead_registry::key::KeyReader;
use stead_wasm::connection_calls::ConnectionCall;
use stead_wasm::{Answer, Instance, StateChange, TimedEvent, TimerChange, Trail, slips, twins};

/// After a picture with this payload, a value entity in Python or Go prints its slips. The SDKs of earlier releases ignore it.
const WATCH_SLIPS: &[u8] = b"watch-slips";

/// The state of an entity around a command.
struct Change {
    before: StateOutline,
    after: StateOutline,
}

impl Twin<'_> {
    /// Marked lines, as the SDK prints them for its own slips. `response_type` is that of the method.
    pub(in crate::entity) fn slips(
        &self,
        handled: &HandledByLive<'_>,
        response_type: MessageDescriptor,
    ) -> Option<String> {
        let outcome = handled.response.as_ref().ok()?;
        let mut lines: Vec<String> =
            outcome.timers.iter().filter_map(|change| self.slip_of_timer(change)).collect();
        let change = match &outcome.state_change {
            StateChange::Update(state) => {
                lines.extend(self.slips_of_update(handled).unwrap_or_default());
                self.change_of_value(handled.before, state)
            }
            StateChange::None if !outcome.events.is_empty() => {
                let events = TimedEvent::all_at(handled.command.now_ms, &outcome.events);
                self.change_by_events(handled.before, &events, &mut lines)
            }
            StateChange::None | StateChange::Delete => None,
        };
        if let Some(change) = &change
            && let Some(sent) = &outcome.connection_calls
        {
            lines.extend(sent.calls.iter().find_map(|call| self.slip_of_message(call, change)));
        }
        if let Some(Change { before, after }) = change
            && let Answer::Reply(reply) = &outcome.answer
            && let Ok(response) = DynamicMessage::decode(response_type, &reply[..])
            && let Some(slip) = stale_response::find(&response, &before, &after)
        {
            let cure = self.way_to_new_state();
            lines.push(format!("{}{slip}; to respond with the new value, {cure}", slips::MARK));
        }
        (!lines.is_empty()).then(|| lines.join("\n"))
    }

    fn slip_of_message(&self, call: &ConnectionCall, change: &Change) -> Option<String> {
        let (name, payload) = match call {
            ConnectionCall::Send { method, payload, .. } => (&**method, payload),
            ConnectionCall::Broadcast { method, payload, .. } => (method.as_str(), payload),
            ConnectionCall::Close { .. } => return None,
        };
        let message_type = self.service.connection(name)?.descriptor.output();
        let message = DynamicMessage::decode(message_type, &payload[..]).ok()?;
        let slip = stale_response::find_in_message(&message, &change.before, &change.after)?;
        let source = if self.service.kind == Kind::Value { "the new state" } else { "the event" };
        Some(format!(
            "{}in a message for {name}, the {slip}; to send the new value, compute it from {source}",
            slips::MARK
        ))
    }

    /// The line has neither ids nor the timer's name, which would make it a new slip for each entity.
    fn slip_of_timer(&self, change: &TimerChange) -> Option<String> {
        let timer = change.timer.as_ref()?;
        let method = self.service.methods.get(timer.method.as_str())?;
        if !names_another_entity(method.key.as_ref()?, &timer.payload, &self.address.id) {
            return None;
        }
        Some(format!(
            "{}a timer's request for {} names another entity, but a timer always calls its own; to call the other \
             one later, let the timer's handler send an effect",
            slips::MARK,
            method.name
        ))
    }

    /// Only TypeScript has an export that begins the search for slips, so elsewhere a twin repeats the command.
    fn slips_of_update(&self, handled: &HandledByLive<'_>) -> Option<Vec<String>> {
        if !self.has_state_checks() || twins::is_typescript(&self.service.module.sdk) {
            return None;
        }
        let mut twin = self.fold(&self.fresh(0).ok()?, handled.before).ok()?;
        ask_for_picture(&mut twin, WATCH_SLIPS).ok()?;
        twin.handle(handled.command).ok()?.ok()?;
        Some(marked_lines(&mut twin))
    }

    fn change_of_value(&self, trail: &Trail, state: &Message) -> Option<Change> {
        let empty = Message::new(&*state.type_name, Vec::new());
        let before = self.outline_of(trail.base().unwrap_or(&empty))?;
        Some(Change { before, after: self.outline_of(state)? })
    }

    /// Adds the slips of the entity's `snapshot` to `lines`. Nobody else sees what that method prints.
    fn change_by_events(
        &self,
        trail: &Trail,
        events: &[TimedEvent],
        lines: &mut Vec<String>,
    ) -> Option<Change> {
        let mut twin = self.fold(&self.fresh(0).ok()?, trail).ok()?;
        let before = self.outline(&mut twin);
        twin.apply(events).ok()?;
        let after = self.outline(&mut twin);
        if self.has_state_checks() && twin.snapshot().is_ok() {
            lines.extend(marked_lines(&mut twin));
        }
        Some(Change { before: before?, after: after? })
    }

    /// None for a Rust entity without snapshots.
    fn outline(&self, twin: &mut Instance) -> Option<StateOutline> {
        if self.has_state_checks() {
            return Some(StateOutline::of_fields(&fields_as_json(twin).ok()??));
        }
        self.outline_of(&twin.snapshot().ok()??)
    }

    fn outline_of(&self, state: &Message) -> Option<StateOutline> {
        let descriptor = self.service.module.pool.get_message_by_name(&state.type_name)?;
        Some(StateOutline::of_message(&DynamicMessage::decode(descriptor, &state.data[..]).ok()?))
    }

    fn way_to_new_state(&self) -> &'static str {
        if self.is_go() {
            "compute the response in stead.ReplyWith"
        } else if !twins::is_typescript(&self.service.module.sdk) {
            "compute the response in ctx.reply_with"
        } else if self.service.kind == Kind::Value {
            "read ctx.state after ctx.update"
        } else {
            "return a function, which runs after apply: return () => ({ .. })"
        }
    }
}

/// A timer's request may leave the key out. A numeric key then reads as its default.
fn names_another_entity(key: &KeyReader, request: &[u8], own: &EntityId) -> bool {
    let Ok(named) = key.read(request) else { return false };
    let is_left_out = key.read(&[]).is_ok_and(|default| default == named);
    named != *own && !is_left_out
}

fn marked_lines(twin: &mut Instance) -> Vec<String> {
    let printed = twin.take_output().unwrap_or_default();
    let marked = printed.lines().filter(|line| line.starts_with(slips::MARK));
    marked.map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use stead_registry::{descriptor, testing};

    #[test]
    fn a_timer_names_another_entity_only_by_a_key_that_is_set_and_differs() {
        const SOURCE: &str = r#"syntax = "proto3"; import "stead/options.proto";
            message Named { string id = 1 [(stead.entity_key) = true]; }
            message Numbered { uint32 id = 1 [(stead.entity_key) = true]; }"#;
        let pool = descriptor::read(&testing::compile(SOURCE)).unwrap();
        let is_slip = |message: &str, request: &[u8]| {
            let key = KeyReader::new(&pool.get_message_by_name(message).unwrap()).unwrap();
            names_another_entity(&key, request, &EntityId::from("7"))
        };
        assert!(is_slip("Named", b"\x0a\x05other"));
        assert!(is_slip("Numbered", &[8, 9]));
        assert!(!is_slip("Numbered", &[8, 7]));
        assert!(!is_slip("Named", &[]));
        assert!(!is_slip("Numbered", &[]));
    }
}
