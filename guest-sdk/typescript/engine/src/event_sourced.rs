//! Runs the commands and events of event-sourced entities, as `src/instance/event-sourced.ts` of the SDK does in Node.
//!
//! Interpreted, that class takes twice as long as a small handler. This module takes its usual paths, and leaves
//! errors and older events to the class.

use std::cell::RefCell;

use crate::ambient;
use crate::bindings::stead::function::types::{Answer, Message, Outcome, StateChange};
use crate::command;
use crate::convert::{FromJs, ToJs};
use crate::js::{Atom, Js, Thrown, Value, atom};
use crate::protobuf::{Schema, decode, encode};

thread_local! {
    static TYPES: RefCell<Vec<&'static EntityType>> = const { RefCell::new(Vec::new()) };
    /// The context of the handler that runs, and the events that it has emitted.
    static EMITTED: RefCell<Option<(Value, Vec<Message>)>> = const { RefCell::new(None) };
}

/// An `EventSourcedType` of the SDK. It is never freed.
struct EntityType {
    declared: Value,
    context_prototype: Value,
    methods: Vec<Method>,
    /// With their names as strings of JavaScript.
    events: Vec<(Value, &'static Schema)>,
}

struct Method {
    name: String,
    /// A `Route` of the SDK.
    route: Value,
    handler: Atom,
    /// None if the handler does not take it.
    request: Option<&'static Schema>,
    answers_empty: bool,
}

pub struct EventSourced {
    of_type: &'static EntityType,
    entity: Value,
    id: Value,
    state: Value,
}

impl EventSourced {
    /// None for an entity of another kind.
    pub fn of(entity: &Value) -> Js<Option<Self>> {
        if !entity.is_object() || entity.get(atom!("tables"))?.is_undefined() {
            return Ok(None);
        }
        let (id, state) = (entity.get(atom!("id"))?, entity.get(atom!("state"))?);
        Ok(Some(Self { of_type: EntityType::of(entity)?, entity: entity.clone(), id, state }))
    }

    pub fn apply(&self, events: &[Message]) -> Js<()> {
        for (index, event) in events.iter().enumerate() {
            ambient::begin_event(index);
            let known = self.of_type.events.iter().find(|(_, it)| it.name == event.type_name);
            let decoded = known.and_then(|(name, schema)| {
                Some((name, decode(schema, &event.data).map_err(Thrown::catch).ok()?))
            });
            let (receiver, argument) = match decoded {
                Some((name, event)) => (&self.state, event.with(atom!("$type"), name.clone())?),
                None => (&self.entity, Value::array(vec![event.to_js()?])?),
            };
            receiver.invoke(atom!("apply"), &[argument])?;
        }
        Ok(())
    }

    /// Handles the running command. None if its method is unknown or its request invalid.
    pub fn handle(&self) -> Option<Js<Outcome>> {
        let (method, request) = command::read(|command| {
            let method = self.of_type.methods.iter().find(|it| it.name == command.method)?;
            let request = match method.request {
                Some(schema) => decode(schema, &command.payload).map_err(Thrown::catch).ok()?,
                None => Value::UNDEFINED,
            };
            Some((method, request))
        })??;
        Some(self.run(method, request))
    }

    fn run(&self, method: &Method, request: Value) -> Js<Outcome> {
        let context = Value::inheriting(&self.of_type.context_prototype)?
            .with(atom!("command_"), command::object()?)?
            .with(atom!("entityId"), self.id.clone())?;
        EMITTED.set(Some((context.clone(), Vec::new())));
        let reply = self.state.invoke(method.handler, &[context.clone(), request]);
        let events = EMITTED.take().map(|(_, events)| events).unwrap_or_default();
        let reply = reply?;
        match self.apply(&events).and_then(|()| self.outcome(method, context, reply)) {
            Ok(outcome) => Ok(Outcome { events, ..outcome }),
            Err(thrown) if events.is_empty() => Err(thrown),
            Err(thrown) => {
                let arguments = [method.route.clone(), thrown.catch()];
                Err(self.entity.invoke(atom!("errorAfterChange"), &arguments)?.throw())
            }
        }
    }

    /// The outcome without its events.
    fn outcome(&self, method: &Method, context: Value, reply: Value) -> Js<Outcome> {
        let is_empty = reply.is_undefined()
            && method.answers_empty
            && context.get(atom!("effects_"))?.is_undefined()
            && context.get(atom!("timers_"))?.is_undefined();
        if !is_empty {
            let arguments = [method.route.clone(), context, reply];
            return Outcome::from_js(&self.entity.invoke(atom!("outcome"), &arguments)?);
        }
        let (answer, state_change) = (Answer::Reply(Vec::new()), StateChange::None);
        Ok(Outcome { answer, effects: vec![], events: vec![], state_change, timers: vec![] })
    }
}

impl EntityType {
    fn of(entity: &Value) -> Js<&'static Self> {
        let declared = entity.get(atom!("type"))?;
        let is_it = |known: &&Self| known.declared.equals(&declared);
        if let Some(known) = TYPES.with_borrow(|types| types.iter().copied().find(is_it)) {
            return Ok(known);
        }
        let tables = entity.invoke(atom!("tables"), &[])?;
        let list = |name| Vec::<Value>::from_js(&tables.get(name)?);
        let event = |it: &Value| Ok((it.get(atom!("$type"))?, Schema::of(it)?));
        let made = &*Box::leak(Box::new(Self {
            declared,
            context_prototype: tables.get(atom!("contextPrototype"))?,
            methods: list(atom!("methods"))?.iter().map(Method::of).collect::<Js<_>>()?,
            events: list(atom!("events"))?.iter().map(event).collect::<Js<_>>()?,
        }));
        let emit = Value::method(|context, [event]| made.emit(context, event))?;
        made.context_prototype.clone().with(atom!("emit"), emit)?;
        TYPES.with_borrow_mut(|types| types.push(made));
        Ok(made)
    }

    fn emit(&self, context: &Value, event: &Value) -> Js<Value> {
        let name = event.get(atom!("$type"))?;
        let Some((_, schema)) = self.events.iter().find(|(known, _)| known.equals(&name)) else {
            return context.invoke(atom!("refuse_"), &[name]);
        };
        let event = Message { type_name: schema.name.clone(), data: encode(schema, event)? };
        let taken = EMITTED.with_borrow_mut(|emitted| {
            let (_, events) = emitted.as_mut().filter(|(running, _)| running.equals(context))?;
            events.push(event);
            Some(Value::UNDEFINED)
        });
        taken.map_or_else(|| context.invoke(atom!("refuseLate_"), &[]), Ok)
    }
}

impl Method {
    /// Takes a name and a `Route`.
    fn of(entry: &Value) -> Js<Self> {
        let route = entry.at(1)?;
        let takes_command = bool::from_js(&route.get(atom!("takesCommand"))?)?;
        let response = Schema::of(&route.get(atom!("response"))?)?;
        Ok(Self {
            name: String::from_js(&entry.at(0)?)?,
            handler: route.get(atom!("handler"))?.with_text(Atom::new)?,
            request: takes_command.then_some(Schema::of(&route.get(atom!("request"))?)?),
            answers_empty: response.name == "google.protobuf.Empty",
            route,
        })
    }
}
