//! Compares the outcomes of a command, part by part.

use bytes::Bytes;
use prost_reflect::{DescriptorPool, DynamicMessage};

use super::ignored::IgnoredField;
use super::turn::{Handled, ShadowedTurn};
use crate::{Method, Service};
use stead_common::{Address, Message, Seq};
use stead_wasm::connection_calls::{ConnectionCall, ConnectionCalls};
use stead_wasm::{Answer, Call, Due, Rejection, StateChange, Timer};

/// A command that both codes handled differently.
#[derive(Clone, Debug)]
pub struct Difference {
    pub address: Address,
    /// The event after which the command came.
    pub seq: Seq,
    /// `reply`, `event 2` or the like.
    pub part: String,
    /// None if the code gave no such part.
    pub old: Option<ShownPart>,
    pub new: Option<ShownPart>,
}

/// Part of an outcome, with the types by which it can be read.
#[derive(Clone, Debug)]
pub enum ShownPart {
    Message(DescriptorPool, Message),
    Text(String),
}

impl Handled {
    /// The parts that a caller, the journal or another function gets to see, in order.
    fn parts(&self, service: &Service, method: &Method) -> Vec<(String, ShownPart)> {
        let pool = &service.module.pool;
        let text = |text: String| ShownPart::Text(text);
        let outcome = match self {
            Self::Accepted(outcome) => outcome,
            Self::Rejected(Rejection { code, message, .. }) => {
                return vec![("rejection".into(), text(format!("{}: {message}", code.name())))];
            }
            Self::Crashed(what) => {
                return vec![("rejection".into(), text(format!("crashed: {what}")))];
            }
        };
        let of_type = |type_name: &str, data: &Bytes| {
            ShownPart::Message(pool.clone(), Message::new(type_name, data.clone()))
        };
        let reply_type = method.descriptor.output();
        let request = |service: &str, method: &str, payload| {
            of_type(&request_type(pool, service, method), payload)
        };
        let mut parts = vec![match &outcome.answer {
            Answer::Reply(reply) => ("reply".into(), of_type(reply_type.full_name(), reply)),
            Answer::None => ("reply".into(), of_type(reply_type.full_name(), &Bytes::new())),
            Answer::Forward(Call { service, method, payload, .. }) => (
                format!("reply, forwarded to {service}/{method}"),
                request(service, method, payload),
            ),
        }];
        for (place, event) in outcome.events.iter().enumerate() {
            let event = ShownPart::Message(pool.clone(), event.clone());
            parts.push((format!("event {}", place + 1), event));
        }
        match &outcome.state_change {
            StateChange::None => {}
            StateChange::Update(state) => {
                parts.push(("state".into(), ShownPart::Message(pool.clone(), state.clone())));
            }
            StateChange::Delete => parts.push(("state".into(), text("deleted".into()))),
        }
        for (place, effect) in outcome.effects.iter().enumerate() {
            let Call { service, method, payload, .. } = &effect.call;
            let request = request(service, method, payload);
            parts.push((format!("effect {}, {service}/{method}", place + 1), request));
        }
        for (place, call) in outcome.together.iter().flat_map(|it| it.kept()).enumerate() {
            let Call { service, method, payload, .. } = call;
            let request = request(service, method, payload);
            parts.push((format!("together {}, {service}/{method}", place + 1), request));
        }
        for change in &outcome.timers {
            let timer = change.timer.as_ref().map_or_else(|| "cancelled".to_owned(), described);
            parts.push((format!("timer {}", change.name), text(timer)));
            if let Some(Timer { method, payload, .. }) = &change.timer {
                let command = request(service.name.as_str(), method, payload);
                parts.push((format!("timer {}, its command", change.name), command));
            }
        }
        if let Some(calls) = &outcome.connection_calls {
            parts.extend(connection_parts(service, calls));
        }
        parts
    }
}

fn connection_parts(service: &Service, calls: &ConnectionCalls) -> Vec<(String, ShownPart)> {
    let message = |method: &str, payload: &Bytes| {
        let output = service.connection(method).map(|method| method.descriptor.output());
        let type_name = output.as_ref().map_or("", |output| output.full_name());
        ShownPart::Message(service.module.pool.clone(), Message::new(type_name, payload.clone()))
    };
    let mut parts = Vec::new();
    for (number, call) in (1..).zip(&calls.calls) {
        let (recipients, part) = match call {
            ConnectionCall::Send { id, method, payload } => {
                (id.to_string(), message(method, payload))
            }
            ConnectionCall::Broadcast { method, payload, except } => {
                (format!("all of {method} except {except:?}"), message(method, payload))
            }
            ConnectionCall::Close { id, status } => {
                (id.to_string(), ShownPart::Text(format!("closed: {status}")))
            }
        };
        parts.push((format!("message {number}"), part));
        parts.push((format!("message {number}, its connections"), ShownPart::Text(recipients)));
    }
    for (number, connection) in (1..).zip(calls.changed.values()) {
        let attachment = connection.attachment.escape_ascii().to_string();
        parts.push((format!("attachment {number}"), ShownPart::Text(attachment)));
    }
    parts
}

/// Empty if the module does not know it.
fn request_type(pool: &DescriptorPool, service: &str, method: &str) -> String {
    let service = pool.get_service_by_name(service);
    let method = service.and_then(|service| service.methods().find(|it| it.name() == method));
    method.map(|method| method.input().full_name().to_owned()).unwrap_or_default()
}

fn described(timer: &Timer) -> String {
    let due = match timer.due {
        Due::AfterMs(after) => format!("in {after} ms"),
        Due::AtMs(at) => format!("at {at} ms since 1970"),
    };
    let every = timer.every_ms.map(|every| format!(", every {every} ms")).unwrap_or_default();
    format!("{} {due}{every}", timer.method)
}

/// The parts of an outcome in which both codes differ.
pub fn differences(
    turn: &ShadowedTurn,
    new: &Handled,
    ignored: &[IgnoredField],
) -> Vec<Difference> {
    let mut new_parts = new.parts(&turn.new, &turn.method);
    let mut found = Vec::new();
    let mut differ = |part: String, old: Option<ShownPart>, new: Option<ShownPart>| {
        let (address, seq) = (turn.address.clone(), turn.seq);
        found.push(Difference { address, seq, part, old, new });
    };
    for (part, old) in turn.handled.parts(&turn.old, &turn.method) {
        let place = new_parts.iter().position(|(other, _)| *other == part);
        let new = place.map(|place| new_parts.remove(place).1);
        let is_ignored = ignored.iter().any(|field| field.is_all_of(&part));
        if !is_ignored && !new.as_ref().is_some_and(|new| is_same(&part, &old, new, ignored)) {
            differ(part, Some(old), new);
        }
    }
    for (part, new) in new_parts {
        if !ignored.iter().any(|field| field.is_all_of(&part)) {
            differ(part, None, Some(new));
        }
    }
    found
}

/// Messages are compared by their meaning, because protobuf promises no order of map entries.
fn is_same(part: &str, old: &ShownPart, new: &ShownPart, ignored: &[IgnoredField]) -> bool {
    match (old, new) {
        (ShownPart::Message(_, old), ShownPart::Message(pool, new)) => {
            old.type_name == new.type_name
                && (old.data == new.data || {
                    let read = |message: &Message| read(pool, message, part, ignored);
                    read(old).is_some_and(|old| Some(old) == read(new))
                })
        }
        (ShownPart::Text(old), ShownPart::Text(new)) => old == new,
        _ => false,
    }
}

fn read(
    pool: &DescriptorPool,
    message: &Message,
    part: &str,
    ignored: &[IgnoredField],
) -> Option<DynamicMessage> {
    let descriptor = pool.get_message_by_name(&message.type_name)?;
    let mut message = DynamicMessage::decode(descriptor, message.data.clone()).ok()?;
    ignored.iter().for_each(|field| field.clear(part, &mut message));
    Some(message)
}
