//! The functions that JavaScript can call: those of the host, and those of the engine.

use crate::bindings::stead::function::{
    atomic, calls, connections, data, http, output, requests, response, secrets, tasks, uploads,
};
use crate::convert::{FromJs, ToJs};
use crate::js::{self, Atom, Js, Value};
use crate::{ambient, bytes, command, library, protobuf, wasm};

type Bytes = Vec<u8>;
type Place = Vec<Bytes>;

/// An object of functions that convert their arguments and their result.
macro_rules! functions {
    ($($name:ident($($value:ident: $type:ty),*) => $result:expr;)*) => {
        Value::object()$(?.with(
            Atom::new(stringify!($name)),
            Value::function(|[$($value),*]| {
                $(let $value = <$type>::from_js($value)?;)*
                $result.to_js()
            })?,
        ))*
    };
}

fn take_unhandled() -> Js<Value> {
    let pair = |(promise, reason)| Value::array(vec![promise, reason]);
    Value::array(js::unhandled_rejections().into_iter().map(pair).collect::<Js<_>>()?)
}

/// `$engine` in the SDK.
pub fn engine() -> Js<Value> {
    let engine = functions! {
        print(text: String) => output::print(&text);
        printError(text: String) => output::print_error(&text);
        callNumber() => command::call_number();
        runJobs() => js::run_jobs()?;
        wait(timeout_ms: Option<u32>) => tasks::wait(timeout_ms);
        utf8(text: String) => text.into_bytes();
    };
    let host = host()?
        .with(Atom::new("data"), replicated_data()?)?
        .with(Atom::new("connections"), entity_connections()?)?;
    engine?
        .with(Atom::new("textOf"), Value::function(bytes::text_of)?)?
        .with(Atom::new("lenientText"), Value::function(bytes::lenient_text)?)?
        .with(Atom::new("indexOfBytes"), Value::function(bytes::index_of)?)?
        .with(Atom::new("parseForm"), Value::function(bytes::parse_form)?)?
        .with(Atom::new("random"), Value::function(|[]| ambient::random())?)?
        .with(Atom::new("takeUnhandled"), Value::function(|[]| take_unhandled())?)?
        .with(Atom::new("enterAsyncContext"), Value::function(js::enter_async_context)?)?
        .with(Atom::new("useAmbient"), Value::function(ambient::follow)?)?
        .with(Atom::new("beginEvent"), Value::function(begin_event)?)?
        .with(Atom::new("entropy"), Value::function(ambient::entropy)?)?
        .with(Atom::new("randomBytes"), Value::function(ambient::random_bytes)?)?
        .with(Atom::new("privateFields"), Value::function(|[object]| object.private_fields())?)?
        .with(Atom::new("library"), Value::function(library::call)?)?
        .with(Atom::new("callWasm"), Value::function(wasm::call)?)?
        .with(Atom::new("makeRoom"), Value::function(wasm::make_room)?)?
        .with(Atom::new("message"), Value::function(protobuf::declare)?)?
        .with(Atom::new("prepare"), Value::function(protobuf::prepare)?)?
        .with(Atom::new("watchMessages"), Value::function(protobuf::watch)?)?
        .with(Atom::new("host"), host)
}

fn host() -> Js<Value> {
    functions! {
        // The conversion of the argument has added one.
        references(value: Value) => (value.references() as u32).saturating_sub(1);
        startReceive() => tasks::start_receive();
        startSend(response: calls::Response) => tasks::start_send(&response);
        startCall(target: calls::Target) => tasks::start_call(&target);
        startSleep(milliseconds: u64) => tasks::start_sleep(milliseconds);
        startFetch(request: http::Request) => requests::start_fetch(&request);
        startOpen(request: http::Request) => requests::start_open(&request);
        startUpload(request: http::Request) => uploads::start_upload(&request);
        startWrite(upload: u32, piece: Option<Bytes>) => uploads::start_write(upload, piece.as_deref());
        startRead(body: u32) => requests::start_read(body);
        closeBody(body: u32) => requests::close(body);
        cancelTask(task: u32) => tasks::cancel(task);
        addTogether(call: atomic::Call) => atomic::together(&call);
        readSecret(name: String) => secrets::get(&name);
        secretNames() => secrets::names();
        addHeader(name: String, value: String) => response::header(&name, &value);
        addTrailer(name: String, value: String) => response::trailer(&name, &value);
    }
}

fn entity_connections() -> Js<Value> {
    functions! {
        listOpen() => connections::list_open();
        find(id: String) => connections::find(&id);
        send(id: String, payload: Bytes) => connections::send(&id, &payload);
        broadcast(method: String, payload: Bytes, except: Vec<String>) => connections::broadcast(&method, &payload, &except);
        attach(id: String, attachment: Bytes) => connections::attach(&id, &attachment);
        close(id: String, code: u32, reason: String) => connections::close(&id, code, &reason);
    }
}

fn replicated_data() -> Js<Value> {
    functions! {
        counter(at: Place) => data::counter(&at);
        counterAdd(at: Place, n: i64) => data::counter_add(&at, n);
        flag(at: Place) => data::flag(&at);
        flagEnable(at: Place) => data::flag_enable(&at);
        register(at: Place) => data::register(&at);
        registerSet(at: Place, value: Bytes, clock: data::Clock) => data::register_set(&at, &value, clock);
        setSize(at: Place) => data::set_size(&at);
        setContains(at: Place, element: Bytes) => data::set_contains(&at, &element);
        setElements(at: Place, after: Option<Bytes>, max: u32) => data::set_elements(&at, after.as_deref(), max);
        setInsert(at: Place, element: Bytes) => data::set_insert(&at, &element);
        setAdd(at: Place, element: Bytes) => data::set_add(&at, &element);
        setRemove(at: Place, element: Bytes) => data::set_remove(&at, &element);
        setClear(at: Place) => data::set_clear(&at);
        mapSize(at: Place) => data::map_size(&at);
        mapContains(at: Place, key: Bytes) => data::map_contains(&at, &key);
        mapKeys(at: Place, after: Option<Bytes>, max: u32) => data::map_keys(&at, after.as_deref(), max);
        mapRemove(at: Place, key: Bytes) => data::map_remove(&at, &key);
        mapClear(at: Place) => data::map_clear(&at);
        votes(at: Place) => data::votes(&at);
        vote(at: Place, vote: bool) => data::vote(&at, vote);
    }
}

fn begin_event([index]: &[Value; 1]) -> Js<Value> {
    ambient::begin_event(u32::from_js(index)? as usize);
    Ok(Value::UNDEFINED)
}
