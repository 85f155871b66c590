//! The component's exports: the WIT contract on one side, a [`Module`] on the other.

use std::cell::RefCell;
use std::marker::PhantomData;
use std::rc::Rc;
use std::sync::Once;
use std::thread::LocalKey;

use crate::call::Metadata;
use crate::context::Invocation;
use crate::contract::bindings::exports::stead::function::{
    action, discovery, entity, replicated, view,
};
use crate::contract::bindings::stead::function::types;
use crate::descriptors;
use crate::event_time::{self, EVENT_TIMES};
use crate::instance::{Command, Entity};
use crate::module::{EntityType, FunctionCode, HandleCall, HandleReplicated, Module, UpdateRow};
use crate::output;

const SDK: &str = concat!("stead-sdk-rust/", env!("CARGO_PKG_VERSION"));

/// The name of the SDK for the custom section `stead:sdk`, which holds bytes alone.
pub const SDK_BYTES: [u8; SDK.len()] = match SDK.as_bytes().first_chunk() {
    Some(bytes) => *bytes,
    None => [0; SDK.len()],
};

/// Every way to the user's code begins here.
///
/// The bindings could run the static constructors, but their flag would lie behind the allocator's pool, on a page
/// of its own.
fn entity_types<M: Module>() -> Vec<EntityType> {
    unsafe extern "C" {
        /// Made by the linker. If nothing calls it, the linker calls it before every export.
        fn __wasm_call_ctors();
    }
    static STARTED: Once = Once::new();
    STARTED.call_once(|| {
        output::report_panics();
        // SAFETY: no code that relies on the constructors has run yet.
        unsafe { __wasm_call_ctors() };
    });
    M::entity_types()
}

impl<M: Module> discovery::Guest for M {
    fn describe() -> types::Description {
        let entity_types = entity_types::<M>();
        let mut file_descriptor_set =
            descriptors::merge(entity_types.iter().map(|t| t.descriptors));
        for entity_type in &entity_types {
            for line in (entity_type.event_types)() {
                let line = [entity_type.service, &line].join(" ");
                prost::encoding::string::encode(EVENT_TYPES, &line, &mut file_descriptor_set);
            }
        }
        types::Description {
            file_descriptor_set,
            entity_types: entity_types.into_iter().map(described).collect(),
            sdk: SDK.into(),
        }
    }
}

/// A field after the files of the descriptor set, by which a deploy finds consumers and views that would miss events.
const EVENT_TYPES: u32 = 50800;

fn described(entity_type: EntityType) -> types::EntityType {
    types::EntityType {
        service: entity_type.service.into(),
        kind: entity_type.kind.into(),
        journal_name: entity_type.journal.into(),
        snapshot_every: entity_type.snapshot_every,
        passivate_after_ms: entity_type.passivate_after_ms,
        settings: entity_type
            .settings
            .into_iter()
            .map(|(name, value)| types::Setting { name: name.into(), value })
            .collect(),
    }
}

/// Runs before any function of an instance does.
fn code<M: Module>(service: &str) -> Option<FunctionCode> {
    let found = entity_types::<M>().into_iter().find(|entity_type| entity_type.service == service);
    found.map(|entity_type| entity_type.code)
}

impl<M: Module + 'static> entity::Guest for M {
    type Instance = Instance<M>;
}

pub struct Instance<M> {
    id: Rc<str>,
    entity: RefCell<Box<dyn Entity>>,
    module: PhantomData<M>,
}

impl<M: Module + 'static> entity::GuestInstance for Instance<M> {
    fn new(entity_type: String, entity_id: String) -> Self {
        let Some(FunctionCode::Entity(create)) = code::<M>(&entity_type) else {
            panic!("this module has no entity type {entity_type}")
        };
        let entity = RefCell::new(create(&entity_id));
        Self { id: entity_id.into(), entity, module: PhantomData }
    }

    fn restore(&self, state: types::Message) -> Result<(), String> {
        self.entity.borrow_mut().restore(&state.into())
    }

    fn apply(&self, mut events: Vec<types::Message>) -> Result<(), String> {
        let mut entity = self.entity.borrow_mut();
        let times = events.pop_if(|last| last.type_name == EVENT_TIMES);
        let times = times.map(|message| message.data).unwrap_or_default();
        for (event, at_ms) in events.iter().zip(event_time::times(&times)) {
            event_time::during(at_ms, || entity.apply(&event.type_name, &event.data))?;
        }
        Ok(())
    }

    fn handle(&self, command: types::Command) -> Result<types::Outcome, types::Rejection> {
        match self.entity.borrow_mut().handle(delivered(command, Rc::clone(&self.id))) {
            Ok(handled) => Ok(handled.into()),
            Err(rejection) => Err(rejection.into()),
        }
    }

    fn snapshot(&self) -> Option<types::Message> {
        self.entity.borrow().snapshot().map(Into::into)
    }
}

fn delivered(command: types::Command, entity_id: Rc<str>) -> Command {
    let metadata = command.metadata.into_iter().map(|entry| (entry.name, entry.value));
    let invocation = Invocation {
        entity_id,
        command_id: command.id,
        metadata: Metadata::new(metadata.collect()),
        now_ms: command.now_ms,
        seed: command.seed,
        ..Invocation::default()
    };
    Command { method: command.method, payload: command.payload, invocation }
}

/// The functions without entities that this WebAssembly instance has created, by their services.
type Kept<F> = RefCell<Vec<(String, F)>>;

thread_local! {
    static ACTIONS: Kept<HandleCall> = const { RefCell::new(Vec::new()) };
    static VIEWS: Kept<UpdateRow> = const { RefCell::new(Vec::new()) };
    static REPLICATED: Kept<HandleReplicated> = const { RefCell::new(Vec::new()) };
}

/// The function of a service. Its first call creates it.
fn kept<F: Clone>(
    all: &'static LocalKey<Kept<F>>,
    service: String,
    create: impl FnOnce(&str) -> F,
) -> F {
    let known = all.with_borrow(|all| {
        all.iter().find(|entry| entry.0 == service).map(|entry| entry.1.clone())
    });
    known.unwrap_or_else(|| {
        let created = create(&service);
        all.with_borrow_mut(|all| all.push((service, created.clone())));
        created
    })
}

impl<M: Module> action::Guest for M {
    fn handle(service: String, command: types::Command) -> action::Conclusion {
        let handle = kept(&ACTIONS, service, |service| match code::<M>(service) {
            Some(FunctionCode::Action(create)) => create(),
            _ => panic!("this module has no action {service}"),
        });
        let conclusion = handle(delivered(command, Rc::from("")));
        action::Conclusion {
            answer: conclusion.answer.map(Into::into).map_err(Into::into),
            effects: conclusion.effects.into_iter().map(Into::into).collect(),
        }
    }
}

impl<M: Module> replicated::Guest for M {
    fn handle(
        service: String,
        entity_id: String,
        command: types::Command,
    ) -> Result<types::Outcome, types::Rejection> {
        let handle = kept(&REPLICATED, service, |service| match code::<M>(service) {
            Some(FunctionCode::Replicated(create)) => create(),
            _ => panic!("this module has no replicated entity type {service}"),
        });
        handle(delivered(command, entity_id.into())).map(Into::into).map_err(Into::into)
    }
}

impl<M: Module> view::Guest for M {
    fn update(
        service: String,
        entity_id: String,
        row: Option<types::Message>,
        events: Vec<types::Message>,
    ) -> Result<types::StateChange, String> {
        let update = kept(&VIEWS, service, |service| match code::<M>(service) {
            Some(FunctionCode::View(create)) => create(),
            _ => panic!("this module has no view {service}"),
        });
        let events = events.into_iter().map(Into::into).collect::<Vec<_>>();
        update(&entity_id, row.map(Into::into), &events).map(Into::into)
    }
}
