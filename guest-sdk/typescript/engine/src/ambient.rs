//! The clock behind `Date` and `performance`, `Math.random`, and the bytes of `crypto.getRandomValues`.
//!
//! They follow the SDK's `Ambient` if one is in use, else the running command. In replays and views, the clock shows
//! the time of the event. The host is asked for the rest, such as the time of an action.

use std::cell::{Cell, RefCell};

use chacha20::ChaCha20Rng;
use chacha20::rand_core::{Rng, SeedableRng};

use crate::bindings::stead::function::types::Message;
use crate::command;
use crate::convert::{FromJs, ToJs};
use crate::js::{self, Js, Value, atom};

/// As in `src/ambient.ts` of the SDK.
const STREAM: u64 = 0x6d61_7468_2e72_616e;

thread_local! {
    static SOURCES: RefCell<Value> = const { RefCell::new(Value::UNDEFINED) };
    /// None until the running call needs a number.
    static RANDOM: Cell<Option<u64>> = const { Cell::new(Some(0)) };
    /// None until the running call needs bytes. It outlives no call, since the next may be another entity's.
    static BYTES: Cell<Option<Box<ChaCha20Rng>>> = const { Cell::new(None) };
    /// The data of the last `stead.EventTimes`.
    static EVENT_TIMES: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
    /// The index of the event that is being applied.
    static EVENT: Cell<Option<usize>> = const { Cell::new(None) };
    static HAS_HOST: Cell<bool> = const { Cell::new(false) };
    static IS_HOST_OLD: Cell<bool> = const { Cell::new(false) };
    static CLOCK_RUNS: Cell<bool> = const { Cell::new(false) };
}

#[link(wasm_import_module = "wasi:clocks/wall-clock@0.2.0")]
unsafe extern "C" {
    /// Seconds, and nanoseconds in the lower half of the second word.
    safe fn now(time: &mut [u64; 2]);
}

#[link(wasm_import_module = "wasi:random/random@0.2.0")]
unsafe extern "C" {
    #[link_name = "get-random-u64"]
    safe fn get_random_u64() -> u64;
}

/// Before each call of the host. While the build loads the code, there is none.
pub fn begin_call() {
    RANDOM.set(None);
    BYTES.set(None);
    EVENT.set(None);
    HAS_HOST.set(true);
}

/// Takes the message with their times from the end of the host's events.
pub fn take_times(events: &mut Vec<Message>) {
    let times = events.pop_if(|last| last.type_name == "stead.EventTimes");
    EVENT_TIMES.set(times.map(|message| message.data).unwrap_or_default());
}

/// Outside a command, the clock now shows the time of this event.
pub fn begin_event(index: usize) {
    EVENT.set(Some(index));
}

fn event_ms() -> Option<u64> {
    let index = EVENT.get()?;
    EVENT_TIMES.with_borrow(|times| times.as_chunks().0.get(index).copied().map(u64::from_le_bytes))
}

/// An instance that has run an action runs nothing else.
pub fn let_clock_run() {
    CLOCK_RUNS.set(true);
}

pub fn follow([sources]: &[Value; 1]) -> Js<Value> {
    Ok(SOURCES.replace(sources.clone()))
}

fn sources() -> Option<Value> {
    SOURCES.with_borrow(|sources| sources.is_object().then(|| sources.clone()))
}

/// `ctx.now`
pub fn now_ms() -> u64 {
    match command::read(|command| command.now_ms).or_else(event_ms) {
        Some(now_ms) if !CLOCK_RUNS.get() => now_ms,
        _ if HAS_HOST.get() => {
            let mut time = [0; 2];
            now(&mut time);
            time[0] * 1_000 + u64::from(time[1] as u32) / 1_000_000
        }
        _ => 0,
    }
}

pub fn random() -> Js<Value> {
    if let Some(sources) = sources() {
        return sources.invoke(atom!("random"), &[]);
    }
    let mut state = RANDOM.get().unwrap_or_else(|| {
        let seed = command::read(|command| command.seed).unwrap_or_else(|| get_random_u64());
        split_mix(&mut (seed ^ STREAM))
    });
    let number = split_mix(&mut state);
    RANDOM.set(Some(state));
    Ok(Value::number((number >> 11) as f64 / (1_u64 << 53) as f64))
}

/// What random bytes follow from now. `src/guest/engine.ts` of the SDK explains the words.
pub fn entropy([]: &[Value; 0]) -> Js<Value> {
    Value::text(match () {
        () if sources().is_some() => "sources",
        () if command::read(|_| ()).is_some() => "secret",
        () if HAS_HOST.get() => "public",
        () => "none",
    })
}

/// The host gives a call only 64 KiB, so 256 bits of them seed a generator.
pub fn random_bytes([count]: &[Value; 1]) -> Js<Value> {
    let mut bytes = vec![0; u32::from_js(count)? as usize];
    let mut generator = BYTES.take().map_or_else(seeded, Ok)?;
    generator.fill_bytes(&mut bytes);
    BYTES.set(Some(generator));
    bytes.to_js()
}

fn seeded() -> Js<Box<ChaCha20Rng>> {
    let words = [(); 4].map(|()| get_random_u64());
    // An older host gives the numbers of `ctx.random()` again, which shows only in the first.
    if let Some(mut state) = command::read(|command| command.seed)
        && (IS_HOST_OLD.get() || split_mix(&mut state) == words[0].swap_bytes())
    {
        IS_HOST_OLD.set(true);
        return Err(js::type_error("this host has no secure random bytes; update it"));
    }
    let mut seed = [0; 32];
    seed.copy_from_slice(words.map(u64::to_le_bytes).as_flattened());
    Ok(Box::new(ChaCha20Rng::from_seed(seed)))
}

/// SplitMix64, as in `src/random.ts` of the SDK.
fn split_mix(state: &mut u64) -> u64 {
    *state = state.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let mut z = *state;
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}

/// The clock of QuickJS.
#[unsafe(no_mangle)]
extern "C" fn __rquickjs_host_now_us() -> f64 {
    let given = sources().and_then(|sources| sources.get(atom!("nowMs")).ok()?.as_number());
    given.unwrap_or_else(|| now_ms() as f64) * 1e3
}
