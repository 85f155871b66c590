//! A guest that breaks every rule on request. It uses the WIT contract without the SDK, which would prevent
//! most of its answers.

mod deeds;
mod description;
mod variant;

mod proto {
    include!(concat!(env!("OUT_DIR"), "/misbehaving.v1.rs"));
}

/// Written by `guest-sdk/tests/bindings.rs`. wit-bindgen's macro would change the features of
/// wasmtime's dependencies, and so have the host compiled twice.
#[allow(clippy::all)]
#[doc(hidden)]
pub mod bindings {
    include!("../wit/bindings.rs");
}

use std::cell::RefCell;
use std::hint::black_box;

use bindings::exports::stead::function::{discovery, entity};
use bindings::stead::function::types::{Command, Description, Message, Outcome, Rejection};
use prost::{Message as _, Name};
use proto::{Count, Happened, Request};

struct Guest;

impl discovery::Guest for Guest {
    fn describe() -> Description {
        description::describe()
    }
}

impl entity::Guest for Guest {
    type Instance = Instance;
}

/// The state, which follows from the events.
#[derive(Default)]
struct State {
    count: u64,
    /// Stops all snapshots, so that every replay meets the poisonous event.
    poisoned: bool,
    snapshot_traps: bool,
    snapshot_bytes: usize,
    snapshot_borrows_bytes: usize,
    /// Untouched, so it costs the host nothing. Stops all snapshots.
    hoard: Vec<Vec<u8>>,
}

#[derive(Default)]
struct Instance {
    state: RefCell<State>,
}

impl entity::GuestInstance for Instance {
    fn new(_entity_type: String, entity_id: String) -> Self {
        if variant::is("constructor-traps") {
            panic!("as asked");
        }
        if entity_id.starts_with("endless-") {
            deeds::spin(u64::MAX);
        }
        Self::default()
    }

    fn restore(&self, state: Message) -> Result<(), String> {
        let count = Count::decode(&*state.data).map_err(|error| error.to_string())?.count;
        self.state.borrow_mut().count = count;
        Ok(())
    }

    fn apply(&self, events: Vec<Message>) -> Result<(), String> {
        for event in events {
            if event.type_name != Happened::full_name() {
                return Err(format!("there is no event {}", event.type_name));
            }
            let event = Happened::decode(&*event.data).map_err(|error| error.to_string())?;
            if event.what == "poison" {
                panic!("poisoned");
            }
            if let Some(turns) = event.what.strip_prefix("slow ") {
                deeds::spin(turns.parse().unwrap_or_default());
            }
            self.state.borrow_mut().happened(&event.what);
        }
        Ok(())
    }

    fn handle(&self, command: Command) -> Result<Outcome, Rejection> {
        let request = Request::decode(&*command.payload).unwrap_or_default();
        deeds::run(&mut self.state.borrow_mut(), &request)
    }

    fn snapshot(&self) -> Option<Message> {
        let state = self.state.borrow();
        if state.snapshot_traps {
            panic!("as asked");
        }
        black_box(Vec::<u8>::with_capacity(state.snapshot_borrows_bytes));
        if state.poisoned || !state.hoard.is_empty() {
            return None;
        }
        let mut data = Count { count: state.count }.encode_to_vec();
        data.resize(data.len() + state.snapshot_bytes, 0xff);
        Some(Message { type_name: Count::full_name(), data })
    }
}

impl State {
    fn happened(&mut self, what: &str) {
        self.count += 1;
        let (what, mib) = what.split_once(' ').unwrap_or((what, ""));
        let bytes = mib.parse::<usize>().unwrap_or_default() << 20;
        match what {
            "hoard" => self.hoard.push(black_box(Vec::with_capacity(bytes))),
            "snapshot-borrows" => self.snapshot_borrows_bytes = bytes,
            "poison" => self.poisoned = true,
            "snapshot-trap" => self.snapshot_traps = true,
            "large-snapshot" => self.snapshot_bytes = 15_000_000,
            "huge-snapshot" => self.snapshot_bytes = 20 * 1024 * 1024,
            _ => {}
        }
    }
}

bindings::__export_function!(Guest with_types_in bindings);
