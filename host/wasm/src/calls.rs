//! The host's side of `stead:function/calls`, the functions that an action may call while it runs.
//!
//! The action waits for the answer on a stack of its own (a fiber), so it blocks no thread. In an
//! entity or a view, a call to these functions is a trap.

use std::time::Duration;

use wasmtime::component::Linker;
use wasmtime::{AsContextMut, StoreContextMut};

use crate::bindings::stead::function::{calls, types};
use crate::contract::HostCalls;
use crate::convert;
use crate::failure::Interrupt;
use crate::store::StoreData;
use stead_common::clock;

/// The linker accepts 0.1.x for 0.1.0.
const INTERFACE: &str = "stead:function/calls@0.1.0";

const ONLY_ACTIONS: Interrupt = Interrupt::Forbidden(
    "the function asked for something while it ran (stead:function/calls), which only an action may; \
     an entity asks with an effect or a forward",
);

type ReceiveResult = (Result<Option<Vec<u8>>, calls::Gone>,);
type SendResult = (Result<(), calls::Gone>,);
type CallResult = (Result<Vec<u8>, types::Rejection>,);
type SleepResult = (Result<(), calls::Gone>,);

/// For entities and views.
pub fn forbid(linker: &mut Linker<StoreData>) -> wasmtime::Result<()> {
    let mut calls = linker.instance(INTERFACE)?;
    calls.func_wrap("receive", |_, (): ()| forbidden::<ReceiveResult>())?;
    calls.func_wrap("send", |_, (_,): (calls::Response,)| forbidden::<SendResult>())?;
    calls.func_wrap("call", |_, (_,): (types::Call,)| forbidden::<CallResult>())?;
    calls.func_wrap("sleep", |_, (_,): (u64,)| forbidden::<SleepResult>())
}

/// For actions.
pub fn add_to_linker(linker: &mut Linker<StoreData>) -> wasmtime::Result<()> {
    let mut calls = linker.instance(INTERFACE)?;
    calls.func_wrap_async("receive", |store, (): ()| Box::new(receive(store)))?;
    calls.func_wrap_async("send", |store, (response,)| Box::new(send(store, response)))?;
    calls.func_wrap_async("call", |store, (target,)| Box::new(call(store, target)))?;
    calls.func_wrap_async("sleep", |store, (ms,)| Box::new(sleep(store, ms)))
}

async fn receive(mut store: StoreContextMut<'_, StoreData>) -> wasmtime::Result<ReceiveResult> {
    if let Some(tasks) = &mut store.data_mut().tasks {
        tasks.stop_receiving();
    }
    let received = host_calls(&mut store)?.receive().await;
    resume(&mut store);
    Ok((received.map(|message| message.map(Vec::from)),))
}

async fn send(
    mut store: StoreContextMut<'_, StoreData>,
    response: calls::Response,
) -> wasmtime::Result<SendResult> {
    let (answer, effects) = convert::response(response).map_err(wasmtime::Error::new)?;
    pass_metadata_on(store.data_mut());
    let sent = host_calls(&mut store)?.send(answer, effects).await;
    resume(&mut store);
    let sent = sent.map_err(|reason| wasmtime::Error::new(Interrupt::Malformed(reason)))?;
    Ok((sent,))
}

async fn call(
    mut store: StoreContextMut<'_, StoreData>,
    target: types::Call,
) -> wasmtime::Result<CallResult> {
    // The clock of a module without WASI.
    if target.service == "stead.Host" && target.method == "Now" {
        return Ok((Ok(clock::unix_ms().to_le_bytes().into()),));
    }
    if let Some(refusal) = convert::too_large(&target) {
        return Ok((Err(convert::lower_rejection(refusal)),));
    }
    let call = convert::call(target).map_err(wasmtime::Error::new)?;
    let calling = host_calls(&mut store)?.call(call);
    let starter = store.data().starter.clone();
    let called = match starter {
        Some(starter) => {
            let result = starter.hold(calling);
            starter.step_aside().await;
            result.await.map_err(wasmtime::Error::new)?
        }
        None => calling.await,
    };
    resume(&mut store);
    let notes =
        &store.data().granted.as_ref().ok_or_else(|| wasmtime::Error::new(ONLY_ACTIONS))?.notes;
    notes.reaches_out();
    Ok((called.map(Vec::from).map_err(|status| notes.failed(status)),))
}

async fn sleep(
    mut store: StoreContextMut<'_, StoreData>,
    ms: u64,
) -> wasmtime::Result<SleepResult> {
    let slept = host_calls(&mut store)?.sleep(Duration::from_millis(ms)).await;
    resume(&mut store);
    Ok((slept,))
}

/// Must come before a message is sent: the headers of the answer leave with the first one.
pub fn pass_metadata_on(data: &mut StoreData) {
    if let (Some(metadata), Some(host_calls)) = (data.answer_metadata.take(), &mut data.host_calls)
    {
        host_calls.add_metadata(*metadata);
    }
}

/// Must come before the guest waits for the host. What it has printed can be seen meanwhile.
pub fn suspend(store: &mut StoreContextMut<'_, StoreData>) {
    let data = store.data_mut();
    // The host may run another long call before this one stands still.
    data.clock.end();
    let output = data.take_output();
    if let (Some(output), Some(host_calls)) = (output, &mut data.host_calls) {
        host_calls.printed(output);
    }
}

fn host_calls<'a>(
    store: &'a mut StoreContextMut<'_, StoreData>,
) -> wasmtime::Result<&'a mut dyn HostCalls> {
    suspend(store);
    match &mut store.data_mut().host_calls {
        Some(host_calls) => Ok(&mut **host_calls),
        None => Err(wasmtime::Error::new(ONLY_ACTIONS)),
    }
}

/// Must come before the guest gets its answer: the time that it waited is not its own.
pub fn resume(store: &mut StoreContextMut<'_, StoreData>) {
    store.data_mut().resume();
    store.as_context_mut().set_epoch_deadline(1);
}

fn forbidden<T>() -> wasmtime::Result<T> {
    Err(wasmtime::Error::new(ONLY_ACTIONS))
}

#[cfg(test)]
mod tests {
    use crate::Failure;
    use crate::fixtures::{Guest, command};

    /// An entity whose world imports `calls`.
    fn entity(handle: &str) -> Guest {
        let import =
            r#"(import "stead:function/calls@0.1.0" "receive" (func $receive (param i32)))"#;
        Guest::new()
            .replacing("world function {", "world function { import calls;")
            .with_imports(import)
            .with("handle", handle)
    }

    #[test]
    fn an_entity_that_asks_while_it_runs_traps() {
        let mut instance = entity("(call $receive (i32.const 16)) unreachable").instance();
        match instance.handle(&command(b"")) {
            Err(Failure::Trap { reason, .. }) => {
                assert!(reason.contains("only an action may"), "{reason}");
            }
            other => panic!("a trap is expected: {other:?}"),
        }
    }

    #[test]
    fn an_entity_that_could_ask_and_does_not_is_served() {
        let answer = "(i32.store8 (i32.const 20) (i32.const 2)) (i32.const 16)";
        let mut instance = entity(answer).instance();
        instance.handle(&command(b"")).expect("answers").expect("accepts");
    }
}
