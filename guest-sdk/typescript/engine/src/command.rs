//! The running command. Most handlers read few of its parts, so JavaScript asks for each one.

use std::cell::{Cell, RefCell};

use crate::bindings::stead::function::types::Command;
use crate::convert::ToJs;
use crate::js::{self, Atom, Js, Value, atom};

thread_local! {
    static RUNNING: RefCell<Option<Command>> = const { RefCell::new(None) };
    static RANDOM: Cell<u64> = const { Cell::new(0) };
    static GETTERS: Js<Value> = getters();
}

/// Runs one call of the host. Without a command, time and random numbers are the same at each call.
pub fn during<T>(command: Option<Command>, run: impl FnOnce() -> T) -> T {
    RANDOM.set(command.as_ref().map_or(0, |command| command.seed));
    RUNNING.set(command);
    let result = run();
    RUNNING.set(None);
    result
}

/// None if no command runs.
pub fn read<T>(read: impl FnOnce(&Command) -> T) -> Option<T> {
    RUNNING.with_borrow(|command| command.as_ref().map(read))
}

/// The one object whose properties are those of the running command.
pub fn object() -> Js<Value> {
    GETTERS.with(|getters| getters.as_ref().cloned().map_err(|_| js::Thrown))
}

fn getters() -> Js<Value> {
    let object = Value::object()?;
    let define = |name: &str, part: fn(&Command) -> Js<Value>| {
        let get = Value::function(move |[]| {
            read(part)
                .unwrap_or_else(|| Err(js::type_error("the command of this context has ended")))
        })?;
        let property = Value::object()?.with(atom!("get"), get)?;
        let values = [object.clone(), Value::text(name)?, property];
        js::global(Atom::new("Object"))?.invoke(Atom::new("defineProperty"), &values)
    };
    define("method", |command| command.method.to_js())?;
    define("payload", |command| command.payload.to_js())?;
    define("metadata", |command| command.metadata.to_js())?;
    define("id", |command| command.id.to_js())?;
    define("nowMs", |command| command.now_ms.to_js())?;
    define("seed", |command| command.seed.to_js())?;
    Ok(object)
}

/// `Math.random`: SplitMix64, as in `src/random.ts` of the SDK.
pub fn random() -> f64 {
    let mut z = RANDOM.get().wrapping_add(0x9e37_79b9_7f4a_7c15);
    RANDOM.set(z);
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    ((z ^ (z >> 31)) >> 11) as f64 / (1_u64 << 53) as f64
}

/// The clock of QuickJS.
#[unsafe(no_mangle)]
extern "C" fn __rquickjs_host_now_us() -> f64 {
    read(|command| command.now_ms).unwrap_or(0) as f64 * 1e3
}
