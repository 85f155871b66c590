//! The host's data in the wasmtime store of an instance, and the begin and end of each call into
//! it.

use std::sync::Arc;

use wasmtime::component::{Resource, ResourceAny};
use wasmtime::{Store, Trap, WasmBacktrace};
use wasmtime_wasi::{WasiCtxView, WasiView};
use wasmtime_wasi_http::{WasiHttpCtxView, WasiHttpView};

use crate::arena::NO_ROOM;
use crate::connection_calls::{ConnectionCalls, ConnectionView};
use crate::contract::{AnswerMetadata, HostCalls, InstanceLimits, Together};
use crate::deadline::CallClock;
use crate::failure::{Failure, Interrupt};
use crate::granted::{Granted, Outside};
use crate::http::Http;
use crate::limits;
use crate::long_calls::LongCalls;
use crate::memory::MemoryLimiter;
use crate::output_buffer::OutputBuffer;
use crate::properties::ModuleProperties;
use crate::tasks::starter::CallStarter;
use crate::tasks::table::Tasks;
use crate::wasi::Wasi;
use stead_common::text;
use stead_crdt::Edit;

const HANDLES: usize = limits::GUEST_RESOURCES_MAX + limits::SHARE_MAX as usize;
/// What wasmtime takes for all handles that an instance may have.
pub const HANDLES_BYTES: usize = HANDLES * 32;

pub struct StoreData {
    pub memory: MemoryLimiter,
    pub clock: CallClock,
    /// Those that the module declares.
    pub properties: ModuleProperties,
    /// Only for components that import WASI: it costs more than the rest of the store.
    pub wasi: Option<Box<Wasi>>,
    /// Only for actions that may send requests by `wasi:http`.
    pub http: Option<Box<Http>>,
    /// Only for actions that import `calls`, `tasks`, `http`, `wasi:http` or `secrets`.
    pub granted: Option<Granted>,
    /// Answers the calls of the action that runs.
    pub host_calls: Option<Box<dyn HostCalls>>,
    /// What the running action has started. Dropping it cancels all of that.
    pub tasks: Option<Box<Tasks>>,
    /// Only if the code that polls the action has asked for it.
    pub starter: Option<CallStarter>,
    /// The number of the last task of earlier calls.
    pub last_task: u32,
    /// What the running command of a replicated entity reads and changes.
    pub edit: Option<Edit>,
    pub handles_entity_command: bool,
    /// The calls that the running command of an entity has named.
    pub together: Option<Box<Together>>,
    /// The connections that this command has found, and what it has asked of them.
    pub connections: Option<Arc<ConnectionView>>,
    pub connection_calls: Option<Box<ConnectionCalls>>,
    /// Headers and trailers that the running call has added to its answer.
    pub answer_metadata: Option<Box<AnswerMetadata>>,
    /// What the running call has printed, unless the component imports WASI, which has a place of its
    /// own for it.
    output: Option<Box<OutputBuffer>>,
}

/// A store for one instance.
pub fn new(
    engine: &wasmtime::Engine,
    limits: InstanceLimits,
    service: Arc<str>,
    long_calls: Arc<LongCalls>,
) -> Store<StoreData> {
    let data = StoreData {
        memory: MemoryLimiter::new(limits.memory_bytes_max),
        clock: CallClock::new(limits.deadline, service, long_calls),
        properties: ModuleProperties::default(),
        wasi: None,
        http: None,
        granted: None,
        host_calls: None,
        tasks: None,
        starter: None,
        last_task: 0,
        edit: None,
        handles_entity_command: false,
        together: None,
        connections: None,
        connection_calls: None,
        answer_metadata: None,
        output: None,
    };
    let mut store = Store::new(engine, data);
    store.limiter(|data| &mut data.memory);
    store.epoch_deadline_callback(|mut store| {
        store.data_mut().memory.count_copies().map_err(wasmtime::Error::new)?;
        let data = store.data_mut();
        data.clock.body_bytes = data.host_calls.as_ref().map_or(0, |calls| calls.body_bytes());
        data.clock.address_requests =
            data.host_calls.as_ref().map_or(1, |calls| calls.address_requests());
        data.clock.tick().map_err(wasmtime::Error::new)
    });
    store.set_max_component_handles(HANDLES);
    store
}

/// Whether the instance holds so many handles. wasmtime tells that only by refusing one more.
pub fn holds_handles(store: &mut Store<StoreData>, count: usize) -> bool {
    store.set_max_component_handles(count);
    let one_more = ResourceAny::try_from_resource(Resource::<()>::new_own(0), &mut *store);
    store.set_max_component_handles(HANDLES);
    one_more.and_then(|handle| handle.try_into_resource::<()>(store)).is_err()
}

impl StoreData {
    /// Sets the guest's clocks and random numbers for a command. Nobody outside this process can
    /// work out the numbers.
    pub fn begin_command(&mut self, now_ms: u64, seed: u64) {
        if let Some(wasi) = &mut self.wasi {
            wasi.set_command(now_ms, seed);
            wasi.is_secret = true;
        }
    }

    /// Sets the guest's clocks and random numbers for the next call. In a replay the seed is
    /// that of the entity, so that it always computes the same.
    pub fn set_command(&mut self, now_ms: u64, seed: u64) {
        if let Some(wasi) = &mut self.wasi {
            wasi.set_command(now_ms, seed);
        }
    }

    /// A component that imports WASI has it from the start, so this creates none.
    pub fn wasi(&mut self) -> &mut Wasi {
        let wasi = self.wasi.get_or_insert_default();
        wasi.note_resources();
        wasi
    }

    /// Counts the resources that the guest holds. False if it may not have so many: it has lost
    /// them then.
    fn count_resources(&mut self) -> bool {
        let Some(wasi) = &mut self.wasi else { return true };
        let may_keep = self.memory.count_resources(wasi.resource_bytes());
        if !may_keep {
            wasi.revoke_resources();
        }
        may_keep
    }

    /// Changes what the running call has printed.
    pub fn output(&mut self, change: impl FnOnce(&mut OutputBuffer)) {
        match &self.wasi {
            Some(wasi) => wasi.printed.change(change),
            None => change(self.output.get_or_insert_default()),
        }
    }

    /// What the running call has printed, or the last one.
    pub fn take_output(&mut self) -> Option<String> {
        let output = match &self.wasi {
            Some(wasi) => wasi.printed.take(),
            None => self.output.take(),
        };
        output?.into_text()
    }

    pub fn answer_metadata(&mut self) -> &mut AnswerMetadata {
        self.answer_metadata.get_or_insert_default()
    }

    /// The guest goes on after it waited for the host: it gets its whole deadline and budgets
    /// again.
    pub fn resume(&mut self) {
        self.clock.end();
        self.clock.begin();
        if let Some(wasi) = &mut self.wasi {
            wasi.end_call();
        }
    }
}

/// Runs one call into the guest.
pub fn call<R>(
    store: &mut Store<StoreData>,
    answer_bytes_max: usize,
    run: impl FnOnce(&mut Store<StoreData>) -> wasmtime::Result<R>,
) -> Result<R, Failure> {
    begin(store, answer_bytes_max);
    let answer = run(store);
    end(store, answer)
}

/// Must come before a call into the guest, and [`end`] after it.
pub fn begin(store: &mut Store<StoreData>, answer_bytes_max: usize) {
    let data = store.data_mut();
    data.clock.begin();
    data.memory.begin();
    data.answer_metadata = None;
    data.output = None;
    if let Some(wasi) = &data.wasi {
        wasi.printed.take();
    }
    store.set_epoch_deadline(1);
    store.set_hostcall_fuel(answer_bytes_max);
}

pub fn end<R>(store: &mut Store<StoreData>, answer: wasmtime::Result<R>) -> Result<R, Failure> {
    let data = store.data_mut();
    data.clock.end();
    if let Some(wasi) = &mut data.wasi {
        wasi.end_call();
    }
    let answer = match data.count_resources() {
        true => answer,
        false => answer.and(Err(wasmtime::Error::msg("the instance holds too many resources"))),
    };
    let answer = match answer {
        Ok(answer) => data.memory.count_copies().map(|()| answer),
        Err(error) => Err(failure(&error, data)),
    };
    // Not even an answer counts: the guest may have caught the error, and its result must not depend on others.
    if data.memory.denied && data.memory.is_shared {
        return Err(Failure::Crowded);
    }
    answer
}

/// Why a call failed, from wasmtime's error and from what happened in the store.
fn failure(error: &wasmtime::Error, data: &mut StoreData) -> Failure {
    /// The type of this error is private to wasmtime.
    const OUT_OF_FUEL: &str = "fuel allocated for hostcalls";
    let printable = |reason: &str| text::printable(reason, limits::GUEST_BACKTRACE_BYTES_MAX);
    if let Some(failure) = error.downcast_ref::<Failure>() {
        return failure.clone();
    }
    let root = error.root_cause().to_string();
    let interrupt = error.downcast_ref::<Interrupt>();
    match interrupt {
        Some(Interrupt::Deadline) => return Failure::Deadline { deadline: data.clock.deadline },
        Some(Interrupt::TooManyLongCalls) => return Failure::NoRoom { reason: root },
        Some(Interrupt::Malformed(reason)) => {
            return Failure::Malformed { reason: printable(reason) };
        }
        Some(Interrupt::Forbidden(_) | Interrupt::Exit) | None => {}
    }
    if root.starts_with(NO_ROOM) {
        return Failure::NoRoom { reason: root };
    }
    if let Some(reason) = data.memory.no_room.take() {
        return Failure::NoRoom { reason };
    }
    if data.memory.denied {
        return Failure::Memory { max_bytes: data.memory.bytes_max };
    }
    let mut printed = None;
    data.output(|output| printed = output.take_error());
    let trap = error.downcast_ref::<Trap>();
    let backtrace = error.downcast_ref::<WasmBacktrace>();
    // The error came up after the guest returned, while its answer was read.
    if trap.is_none() && backtrace.is_none() && interrupt.is_none() {
        if root.contains(OUT_OF_FUEL) {
            return Failure::too_large_to_copy();
        }
        return Failure::Malformed { reason: printable(&root) };
    }
    let reason = trap.map_or(root, Trap::to_string);
    let reason = match (printed, trap, interrupt) {
        (None, _, _) => printable(&reason),
        // So ends a function that gives up by itself.
        (Some(printed), Some(Trap::UnreachableCodeReached), _)
        | (Some(printed), _, Some(Interrupt::Exit)) => printed,
        (Some(printed), _, _) => format!("{}\n{printed}", printable(&reason)),
    };
    Failure::Trap {
        reason,
        backtrace: backtrace.map_or_else(String::new, |frames| printable(&frames.to_string())),
    }
}

impl WasiView for StoreData {
    fn ctx(&mut self) -> WasiCtxView<'_> {
        self.wasi().view()
    }
}

impl WasiHttpView for StoreData {
    fn http(&mut self) -> WasiHttpCtxView<'_> {
        // Headers and bodies are large, so they are counted before there can be more.
        self.count_resources();
        // In an entity or a view nothing is granted.
        let http =
            self.http.get_or_insert_with(|| Box::new(Http::new(Granted::new(Outside::default()))));
        let wasi = self.wasi.get_or_insert_default();
        http.view(wasi.view().table)
    }
}
