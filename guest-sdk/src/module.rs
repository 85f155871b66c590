//! What `export!` declares: the functions of a module, and how the host shall run them.

// Natively nothing creates an instance of a declared function: tests drive the handlers themselves.
#![cfg_attr(not(target_arch = "wasm32"), allow(dead_code))]

use std::rc::Rc;
use std::time::Duration;

use crate::action::Action;
use crate::appended;
use crate::context::{Context, NO_ENTITY};
use crate::entity::EventSourced;
use crate::instance::event_sourced::EventSourcedInstance;
use crate::instance::value::ValueInstance;
use crate::instance::{Command, Entity, replicated};
use crate::lifetime::checked_ms;
use crate::message::EncodedMessage;
use crate::outcome::{Conclusion, Handled, StateChange};
use crate::rejection::Rejection;
use crate::replicated::{Place, Replicated};
use crate::service::{Dispatch, Rows, Service};
use crate::value::Value;
use crate::view::{self, View};
use crate::workflow::Workflow;
use crate::workflow::instance::WorkflowInstance;
use crate::workflow::service::WorkflowService;

/// What [`export!`](crate::export) declares.
pub trait Module {
    fn entity_types() -> Vec<EntityType>;
}

/// A function of any kind: its service, the code that implements it, and its settings.
pub struct EntityType {
    pub(crate) service: &'static str,
    pub(crate) kind: &'static str,
    pub(crate) descriptors: &'static [u8],
    pub(crate) journal: &'static str,
    pub(crate) snapshot_every: u32,
    pub(crate) passivate_after_ms: u32,
    pub(crate) settings: Vec<(&'static str, String)>,
    pub(crate) code: FunctionCode,
    /// As [`Events::types`](crate::Events::types), or the fields of a replicated entity.
    pub(crate) event_types: fn() -> Vec<String>,
}

pub(crate) enum FunctionCode {
    Entity(CreateEntity),
    Action(Box<dyn Fn() -> HandleCall>),
    View(Box<dyn Fn() -> UpdateRow>),
    Replicated(Box<dyn Fn() -> HandleReplicated>),
}

/// Creates the entity with this id, as it is before its first event or state.
pub(crate) type CreateEntity = Box<dyn Fn(&str) -> Box<dyn Entity>>;

/// One instance of an action.
pub(crate) type HandleCall = Rc<dyn Fn(Command) -> Conclusion>;

/// The replicated entities of one type.
pub(crate) type HandleReplicated = Rc<dyn Fn(Command) -> Result<Handled, Rejection>>;

/// Entity id, row and events; what becomes of the row.
pub(crate) type UpdateRow =
    Rc<dyn Fn(&str, Option<EncodedMessage>, &[EncodedMessage]) -> Result<StateChange, String>>;

impl EntityType {
    fn of(
        service: &'static str,
        kind: &'static str,
        descriptors: &'static [u8],
        journal: &'static str,
        code: FunctionCode,
    ) -> Self {
        Self {
            service,
            kind,
            descriptors,
            journal,
            snapshot_every: 0,
            passivate_after_ms: 0,
            settings: Vec::new(),
            event_types: Vec::new,
            code,
        }
    }

    /// `journal` is 1 to 128 characters of `A-Za-z0-9._-`.
    pub fn event_sourced<E: EventSourced>(service: Service<E>, journal: &'static str) -> Self {
        let Service { name, descriptors, dispatch } = service;
        let create: CreateEntity =
            Box::new(move |_| Box::new(EventSourcedInstance::new(name, dispatch)));
        let new =
            Self::of(name, "event-sourced", descriptors, journal, FunctionCode::Entity(create));
        Self { event_types: <E::Event as crate::Events>::types, ..new }
    }

    /// `journal` is 1 to 128 characters of `A-Za-z0-9._-`.
    pub fn value<V: Value>(service: Service<V>, journal: &'static str) -> Self {
        let Service { name, descriptors, dispatch } = service;
        let create: CreateEntity = Box::new(move |_| Box::new(ValueInstance::new(name, dispatch)));
        let new = Self::of(name, "value", descriptors, journal, FunctionCode::Entity(create));
        Self { event_types: || vec![<V::State as prost::Name>::full_name()], ..new }
    }

    /// `journal` is 1 to 128 characters of `A-Za-z0-9._-`.
    pub fn workflow<W: Workflow>(service: WorkflowService<W>, journal: &'static str) -> Self {
        let (name, descriptors) = (service.name, service.descriptors);
        let create: CreateEntity = Box::new(move |id| Box::new(WorkflowInstance::new(service, id)));
        Self::of(name, "workflow", descriptors, journal, FunctionCode::Entity(create))
    }

    /// `journal` is 1 to 128 characters of `A-Za-z0-9._-`.
    pub fn replicated<R: Replicated>(service: Service<R>, journal: &'static str) -> Self {
        let Service { name, descriptors, dispatch } = service;
        let create = Box::new(move || -> HandleReplicated {
            let entity = R::of(Place::default());
            Rc::new(move |command| replicated::handle(&entity, name, dispatch, command))
        });
        let new =
            Self::of(name, "replicated", descriptors, journal, FunctionCode::Replicated(create));
        Self { event_types: crate::replicated::FieldTypes::of::<R>, ..new }
    }

    /// An action has no journal.
    pub fn action<A: Action>(service: Service<A>) -> Self {
        let Service { name, descriptors, dispatch } = service;
        let create = Box::new(move || -> HandleCall {
            let action = A::default();
            Rc::new(move |command| run_action(&action, name, dispatch, command))
        });
        Self::of(name, "action", descriptors, name, FunctionCode::Action(create))
    }

    /// `journal` names the entity type whose events the view reads.
    pub fn view<V: View>(service: Rows, journal: &'static str) -> Self {
        let Rows { name, descriptors } = service;
        let create = Box::new(move || -> UpdateRow {
            // The host passes one event at a time to a view that appends, and only an older one can become several.
            let has_older = <V::Event as crate::Events>::types().iter().any(|it| it.contains("->"));
            let fields =
                if has_older { appended::fields_of::<V::Row>(descriptors) } else { Vec::new() };
            Rc::new(move |id, row, events| view::update::<V>(id, row, events, &fields))
        });
        let new = Self::of(name, "view", descriptors, name, FunctionCode::View(create));
        Self { event_types: <V::Event as crate::Events>::types, ..new }.setting("journal", journal)
    }

    pub(crate) fn setting(mut self, name: &'static str, value: impl ToString) -> Self {
        self.settings.push((name, value.to_string()));
        self
    }

    /// For event-sourced entities: takes a snapshot each time the sequence number passes a multiple
    /// of this; the default is 100.
    pub fn snapshot_every(mut self, events: u32) -> Self {
        self.snapshot_every = events;
        self
    }

    /// Passivates an entity that has been idle for this long; the default is 30,000.
    pub fn passivate_after_ms(mut self, milliseconds: u32) -> Self {
        self.passivate_after_ms = milliseconds;
        self
    }

    /// Limits the memory of one instance, 1 to 1024; the default is 64.
    pub fn memory_max_mib(self, mebibytes: u32) -> Self {
        self.setting("memory-max-mib", mebibytes)
    }

    /// Limits the time of one command, 1 to 60000; the default is 1000. The time in which an action
    /// waits for the host does not count.
    pub fn deadline_ms(self, milliseconds: u32) -> Self {
        self.setting("deadline-ms", milliseconds)
    }

    /// For entities: up to so many live in one WebAssembly instance, 1 to 1000; the default is 1.
    ///
    /// That saves most of the memory of small entities. They share the memory limit and the statics of
    /// the module, and run one at a time. If one of them panics, the host loads the others again.
    pub fn share(self, entities: u32) -> Self {
        self.setting("share", entities)
    }

    /// For value entities: how many of the newest states are kept, 1 to 1000; the default is 1.
    pub fn history(self, states: u32) -> Self {
        self.setting("history", states)
    }

    /// For event-sourced and value entities: deletes an entity after so long without a write, which is
    /// a command that stores an event or a state. A command can choose another time with
    /// [`Context::expire_after`]. By default nothing expires.
    ///
    /// # Panics
    ///
    /// For another kind, and unless the time is 1 ms to 100 years.
    #[track_caller]
    pub fn expire_after(self, idle: Duration) -> Self {
        self.only_for(&["event-sourced", "value"], "expire_after")
            .setting("expire-after-ms", checked_ms("expire_after", idle, 1))
    }

    /// For workflows: deletes a workflow so long after its end. By default it stays.
    ///
    /// # Panics
    ///
    /// For another kind, and unless the time is 1 ms to 100 years.
    #[track_caller]
    pub fn retention(self, time: Duration) -> Self {
        self.only_for(&["workflow"], "retention")
            .setting("expire-after-ms", checked_ms("retention", time, 1))
    }

    /// For event-sourced entities, value entities and workflows: purges the data of a deleted one after
    /// this time, which may be zero. Until then an operator can restore it. The default is the node's
    /// `--purge-after`, 7 days.
    ///
    /// # Panics
    ///
    /// For another kind, and if the time is more than 100 years.
    #[track_caller]
    pub fn purge_after(self, grace: Duration) -> Self {
        self.only_for(&["event-sourced", "value", "workflow"], "purge_after")
            .setting("purge-after-ms", checked_ms("purge_after", grace, 0))
    }

    /// For event-sourced entities with [`snapshot`](EventSourced::snapshot) and
    /// [`restore`](EventSourced::restore): keeps at least so many of the newest events, and a state in
    /// place of the older ones. By default all events stay.
    ///
    /// # Panics
    ///
    /// For another kind, for 0, and together with [`keep_for`](Self::keep_for).
    #[track_caller]
    pub fn keep_events(self, events: u64) -> Self {
        assert!(events > 0, "keep_events is 0; it must be 1 or more");
        self.only_for(&["event-sourced"], "keep_events")
            .not_trimmed_by("keep-for-ms")
            .setting("keep-events", events)
    }

    /// As [`keep_events`](Self::keep_events), but keeps the events that are younger than this, and
    /// always the newest.
    ///
    /// # Panics
    ///
    /// For another kind, together with `keep_events`, and unless the age is 1 ms to 100 years.
    #[track_caller]
    pub fn keep_for(self, age: Duration) -> Self {
        self.only_for(&["event-sourced"], "keep_for")
            .not_trimmed_by("keep-events")
            .setting("keep-for-ms", checked_ms("keep_for", age, 1))
    }

    #[track_caller]
    fn only_for(self, kinds: &[&str], setting: &str) -> Self {
        let Self { service, kind, .. } = self;
        assert!(
            kinds.contains(&kind),
            "{service} is of the kind {kind}, and {setting} is only for: {}",
            kinds.join(", ")
        );
        self
    }

    #[track_caller]
    fn not_trimmed_by(self, setting: &str) -> Self {
        assert!(
            self.settings.iter().all(|(name, _)| *name != setting),
            "{} has both keep_events and keep_for; choose one",
            self.service
        );
        self
    }

    /// For replicated entities: `durable`, the default, or `memory`. Data of the latter are gone when all nodes have
    /// stopped.
    pub fn durability(self, durability: &str) -> Self {
        self.setting("durability", durability)
    }

    /// For views: the host rebuilds a view whose version has changed. 1 to 1000000000; the default
    /// is 1.
    pub fn version(self, version: u32) -> Self {
        self.setting("version", version)
    }
}

fn run_action<A: Action>(
    action: &A,
    service: &'static str,
    dispatch: Dispatch<A>,
    mut command: Command,
) -> Conclusion {
    command.invocation.service = service;
    let mut ctx = Context::new(command.invocation);
    let answer = dispatch(action, &mut ctx, &command.method, &command.payload)
        .map(|reply| reply.answer(action));
    let (_, Handled { effects, lifetime, .. }) = ctx.finish();
    lifetime.assert_unused(NO_ENTITY);
    Conclusion { answer, effects }
}

#[cfg(test)]
mod tests;
