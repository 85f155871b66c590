//! The exports of the component. Each calls the SDK's `src/guest/main.ts`.

use std::cell::RefCell;

use crate::bindings::exports::stead::function::{action, discovery, entity, replicated, view};
use crate::bindings::stead::function::output;
use crate::bindings::stead::function::types::*;
use crate::convert::{FromJs, ToJs};
use crate::event_sourced::EventSourced;
use crate::js::{self, Atom, Js, Value, atom};
use crate::{ambient, command, heap, imports};

thread_local! {
    static EXPORTS: RefCell<Value> = const { RefCell::new(Value::UNDEFINED) };
    static PREPARED: RefCell<Option<Value>> = const { RefCell::new(None) };
}

/// Evaluates a script whose value [`load`] passes on. The build keeps the memory for many loads.
///
/// # Safety
///
/// The script was allocated with `cabi_realloc`.
#[unsafe(no_mangle)]
unsafe extern "C" fn prepare(script: *mut u8, length: usize) -> bool {
    wit_bindgen::rt::run_ctors_once();
    let script = unsafe { Vec::from_raw_parts(script, length, length) };
    js::start();
    js::evaluate(script).map(|value| PREPARED.set(Some(value))).is_ok()
}

/// Evaluates the bundle of a project. Only the build calls it, and then keeps the memory. If the script
/// throws, the last two texts that were printed are the error and its stack.
///
/// # Safety
///
/// The script was allocated with `cabi_realloc`.
#[unsafe(no_mangle)]
unsafe extern "C" fn load(script: *mut u8, length: usize) -> bool {
    // Otherwise the linker would run static constructors before every export.
    wit_bindgen::rt::run_ctors_once();
    let script = unsafe { Vec::from_raw_parts(script, length, length) };
    let prepared = PREPARED.take().unwrap_or_else(|| {
        js::start();
        Value::UNDEFINED
    });
    let loaded = js::evaluate(script).and_then(|main| {
        let engine = imports::engine()?;
        main.call(&[engine.clone(), prepared])?;
        js::run_jobs()?;
        command::object()?;
        engine.get(atom!("exports"))
    });
    heap::collect_garbage();
    let report = |error: Value| {
        for part in [error.clone(), error.get(atom!("stack")).unwrap_or(Value::UNDEFINED)] {
            output::print_error(&part.with_text(str::to_owned).unwrap_or_default());
        }
    };
    loaded.map(|exports| EXPORTS.set(exports)).map_err(|thrown| report(thrown.catch())).is_ok()
}

/// The export of `wasi.wit`.
#[unsafe(export_name = "stead-watch-slips")]
extern "C" fn watch_slips() {
    caught(None, &Value::UNDEFINED, || sdk(atom!("watchSlips"), &[]).map(drop))
        .unwrap_or_else(crash)
}

fn sdk(function: Atom, values: &[Value]) -> Js<Value> {
    EXPORTS.with_borrow(|exports| exports.invoke(function, values))
}

/// Runs JavaScript, and returns its result or the value that it has thrown.
fn run<T: FromJs>(command: Option<Command>, code: impl FnOnce() -> Js<Value>) -> Result<T, Value> {
    caught(command, &Value::UNDEFINED, || T::from_js(&code()?))
}

fn caught<T>(
    command: Option<Command>,
    entity: &Value,
    code: impl FnOnce() -> Js<T>,
) -> Result<T, Value> {
    let result = command::during(command, || {
        let result = code().map_err(js::Thrown::catch);
        if js::has_jobs() {
            run_late(entity, result.as_ref().err()).map_err(js::Thrown::catch)?;
        }
        result
    });
    for (_, reason) in js::unhandled_rejections() {
        sdk(atom!("unhandled"), &[reason]).map_err(js::Thrown::catch).ok();
    }
    heap::end_call();
    result
}

/// Actions and workflows run their own jobs. These are of a promise that an entity or a view has left.
#[cold]
fn run_late(entity: &Value, thrown: Option<&Value>) -> Js<Value> {
    let thrown = Value::array(thrown.into_iter().cloned().collect())?;
    sdk(atom!("late"), &[command::object()?, entity.clone(), thrown])
}

/// Prints an error and traps. The host shows the text as the reason.
fn crash<T>(error: Value) -> T {
    if sdk(atom!("report"), &[error]).is_err() {
        output::print_error("the function has thrown an error that cannot be shown\n");
    }
    std::process::abort()
}

/// The SDK throws a string if it cannot read something that is stored.
fn refusal(error: Value) -> String {
    String::from_js(&error).unwrap_or_else(|_| crash(error))
}

fn rejection(error: Value) -> Rejection {
    let record = run(None, || sdk(atom!("rejection"), std::slice::from_ref(&error)));
    record.unwrap_or_else(crash::<Option<_>>).unwrap_or_else(|| crash(error))
}

pub struct Engine;

impl discovery::Guest for Engine {
    fn describe() -> Description {
        run(None, || sdk(atom!("describe"), &[])).unwrap_or_else(crash)
    }
}

impl entity::Guest for Engine {
    type Instance = Entity;
}

pub struct Entity {
    object: Value,
    event_sourced: Option<EventSourced>,
}

impl entity::GuestInstance for Entity {
    fn new(service: String, id: String) -> Self {
        let create = || {
            let object = sdk(atom!("create"), &[service.to_js()?, id.to_js()?])?;
            Ok(Self { event_sourced: EventSourced::of(&object)?, object })
        };
        caught(None, &Value::UNDEFINED, create).unwrap_or_else(crash)
    }

    fn restore(&self, state: Message) -> Result<(), String> {
        let restore = || self.object.invoke(atom!("restore"), &[state.to_js()?]).map(drop);
        caught(None, &self.object, restore).map_err(refusal)
    }

    fn apply(&self, mut events: Vec<Message>) -> Result<(), String> {
        ambient::take_times(&mut events);
        let apply = || match &self.event_sourced {
            Some(entity) => entity.apply(&events),
            None => self.object.invoke(atom!("apply"), &[events.to_js()?]).map(drop),
        };
        caught(None, &self.object, apply).map_err(refusal)
    }

    fn handle(&self, command: Command) -> Result<Outcome, Rejection> {
        let handle = || match self.event_sourced.as_ref().and_then(EventSourced::handle) {
            Some(handled) => handled,
            None => Outcome::from_js(&self.object.invoke(atom!("handle"), &[command::object()?])?),
        };
        caught(Some(command), &self.object, handle).map_err(rejection)
    }

    fn snapshot(&self) -> Option<Message> {
        run(None, || self.object.invoke(atom!("snapshot"), &[])).unwrap_or_else(crash)
    }
}

impl replicated::Guest for Engine {
    fn handle(service: String, id: String, command: Command) -> Result<Outcome, Rejection> {
        let handle =
            || sdk(atom!("replicated"), &[service.to_js()?, id.to_js()?, command::object()?]);
        run(Some(command), handle).map_err(rejection)
    }
}

impl action::Guest for Engine {
    fn handle(service: String, command: Command) -> action::Conclusion {
        ambient::let_clock_run();
        let handle = || sdk(atom!("action"), &[service.to_js()?, command::object()?]);
        heap::without_leftovers(|| run(Some(command), handle).unwrap_or_else(crash))
    }
}

impl view::Guest for Engine {
    fn update(
        service: String,
        id: String,
        row: Option<Message>,
        mut events: Vec<Message>,
    ) -> Result<StateChange, String> {
        ambient::take_times(&mut events);
        let update =
            || sdk(atom!("view"), &[service.to_js()?, id.to_js()?, row.to_js()?, events.to_js()?]);
        run(None, update).map_err(refusal)
    }
}
