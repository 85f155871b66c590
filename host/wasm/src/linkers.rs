//! The host functions that a component finds when it is linked. There are three sets:
//!
//! - `synchronous`: for entities, views and most actions. Nothing in it waits.
//! - `calling`: for actions that import `calls`, `tasks`, `http` or `requests` of `stead:function`. They
//!   wait for the host's answers.
//! - `sending`: for actions that import `wasi:http`. They wait for streams and clocks too.
//!
//! All of them have the closed WASI and the other interfaces of `stead:function`. A component may import
//! functions that it must not call, such as those of `calls` in an entity: then the call is a trap, or
//! HTTP requests are refused.

use wasmtime::component::{HasData, Linker, ResourceTable};
use wasmtime_wasi::p2::bindings::io::{poll, streams};
use wasmtime_wasi::{WasiView, p2};
use wasmtime_wasi_http::p2 as http;

use crate::store::StoreData;
use crate::{atomic, calls, connections, data, output, requests, response, secrets, tasks, wasi};

pub struct Linkers {
    pub synchronous: Linker<StoreData>,
    pub calling: Linker<StoreData>,
    pub sending: Linker<StoreData>,
}

impl Linkers {
    pub fn new(engine: &wasmtime::Engine) -> wasmtime::Result<Self> {
        let mut closed = Linker::new(engine);
        p2::add_to_linker_sync(&mut closed)?;
        wasi::shadow(&mut closed, StoreData::wasi)?;
        output::add_to_linker(&mut closed)?;
        atomic::add_to_linker(&mut closed)?;
        connections::add_to_linker(&mut closed)?;
        data::add_to_linker(&mut closed)?;
        response::add_to_linker(&mut closed)?;
        secrets::add_to_linker(&mut closed)?;

        let mut synchronous = closed.clone();
        calls::forbid(&mut synchronous)?;
        requests::forbid(&mut synchronous)?;
        tasks::forbid(&mut synchronous)?;
        http::add_only_http_to_linker_sync(&mut synchronous)?;

        let mut calling = closed;
        calls::add_to_linker(&mut calling)?;
        requests::add_to_linker(&mut calling)?;
        tasks::add_to_linker(&mut calling)?;

        let mut sending = calling.clone();
        http::add_only_http_to_linker_async(&mut sending)?;
        // A request's body is a stream, so waiting for streams is waiting for the host.
        sending.allow_shadowing(true);
        poll::add_to_linker::<StoreData, WasiTable>(&mut sending, |data| data.ctx().table)?;
        streams::add_to_linker::<StoreData, WasiTable>(&mut sending, |data| data.ctx().table)?;
        Ok(Self { synchronous, calling, sending })
    }
}

struct WasiTable;

impl HasData for WasiTable {
    type Data<'a> = &'a mut ResourceTable;
}
