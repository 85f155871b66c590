//! The host's side of `stead:function/tasks`: an action starts what `calls` would wait for, and takes the
//! results as they come.

pub mod announced;
pub mod room;
pub mod starter;
pub mod table;
pub mod turn;

use std::future::poll_fn;
use std::time::Duration;

use futures_util::FutureExt;
use wasmtime::StoreContextMut;
use wasmtime::component::Linker;

use crate::bindings::stead::function::tasks::Finished;
use crate::bindings::stead::function::{calls, types};
use crate::calls::{pass_metadata_on, resume, suspend};
use crate::contract::{Answer, Call, HostCalls, Rejection};
use crate::convert;
use crate::failure::Interrupt;
use crate::store::StoreData;
use crate::tasks::announced::AnnouncedEffect;
use crate::tasks::room::{Held, TaskRoom};
use crate::tasks::table::{Ended, TaskNumber, TaskPurpose, Tasks};
use crate::tasks::turn::take_turn;
use stead_common::{Code, Status};

/// The linker accepts 0.1.x for 0.1.0.
const INTERFACE: &str = "stead:function/tasks@0.1.0";

const ONLY_ACTIONS: Interrupt = Interrupt::Forbidden(
    "the function started a task (stead:function/tasks), which only an action may; an entity asks with \
     an effect or a forward",
);

const NO_TASK: TaskNumber = 0;

pub type StartResult = wasmtime::Result<(Result<TaskNumber, types::Rejection>,)>;
type WaitResult = wasmtime::Result<(Option<(TaskNumber, Finished)>,)>;
/// For entities and views.
pub fn forbid(linker: &mut Linker<StoreData>) -> wasmtime::Result<()> {
    link(linker, false)
}

/// For actions.
pub fn add_to_linker(linker: &mut Linker<StoreData>) -> wasmtime::Result<()> {
    link(linker, true)
}

fn link(linker: &mut Linker<StoreData>, waits: bool) -> wasmtime::Result<()> {
    let mut tasks = linker.instance(INTERFACE)?;
    tasks.func_wrap("start-call", start_call)?;
    tasks.func_wrap("start-sleep", start_sleep)?;
    tasks.func_wrap("start-receive", start_receive)?;
    tasks.func_wrap("start-send", start_send)?;
    tasks.func_wrap("cancel", cancel)?;
    match waits {
        true => tasks.func_wrap_async("wait", |store, (ms,)| Box::new(wait(store, ms))),
        false => tasks.func_wrap("wait", |_, (_,): (Option<u32>,)| -> WaitResult {
            Err(wasmtime::Error::new(ONLY_ACTIONS))
        }),
    }
}

/// The tasks of the running action. Anywhere else, the error is a trap.
pub fn of_action(data: &mut StoreData) -> wasmtime::Result<(&mut Tasks, &mut dyn HostCalls)> {
    let (Some(host_calls), Some(granted)) = (&mut data.host_calls, &data.granted) else {
        return Err(wasmtime::Error::new(ONLY_ACTIONS));
    };
    let tasks = data.tasks.get_or_insert_with(|| {
        Box::new(Tasks::new(data.last_task, granted, host_calls.gauges(), data.starter.clone()))
    });
    Ok((tasks, &mut **host_calls))
}

pub fn started(task: Result<TaskNumber, Rejection>) -> StartResult {
    Ok((task.map_err(convert::lower_rejection),))
}

/// Covers a result until the guest takes it.
pub fn hold_result(room: &TaskRoom, bytes: usize) -> Result<Held, Rejection> {
    // Not RESOURCE_EXHAUSTED, which promises that nothing has happened.
    room.hold(bytes).map_err(|refusal| Rejection {
        code: Code::Unknown,
        message: format!("the response has arrived, but was dropped: {}", refusal.message),
        ..refusal
    })
}

fn start_call(mut store: StoreContextMut<'_, StoreData>, (target,): (types::Call,)) -> StartResult {
    if let Some(refusal) = convert::too_large(&target) {
        return started(Err(refusal));
    }
    let call = convert::call(target).map_err(wasmtime::Error::new)?;
    let (tasks, host_calls) = of_action(store.data_mut())?;
    let bytes = bytes_of(&call);
    if let Some(effect) = AnnouncedEffect::of(&call, bytes, &tasks.room) {
        host_calls.announce(effect);
        return started(Ok(NO_TASK));
    }
    // As a call that blocks does: to start thousands of them takes its time.
    store.data_mut().clock.extend();
    let (tasks, host_calls) = of_action(store.data_mut())?;
    tasks.notes.reaches_out();
    let purpose = TaskPurpose::Reach([&*call.service, "/", &*call.method].concat().into());
    started(tasks.call(purpose, bytes, |tasks, held| {
        let (turn, room, notes) =
            (take_turn(&tasks.calls), tasks.room.clone(), tasks.notes.clone());
        let called = host_calls.call(call);
        async move {
            let _turn = turn.await;
            let called = called.await;
            drop(held);
            let bytes = match &called {
                Ok(reply) => reply.len(),
                Err(Status { message, details, .. }) => {
                    message.len() + details.iter().map(|detail| detail.data.len()).sum::<usize>()
                }
            };
            let (called, held) = match hold_result(&room, bytes) {
                Ok(held) => (called.map(Vec::from).map_err(|it| notes.failed(it)), Some(held)),
                Err(refusal) => (Err(notes.fault(refusal)), None),
            };
            Ended { _held: held, ..Finished::Called(called).into() }
        }
        .boxed()
    }))
}

fn start_sleep(mut store: StoreContextMut<'_, StoreData>, (ms,): (u64,)) -> StartResult {
    let (tasks, host_calls) = of_action(store.data_mut())?;
    let purpose =
        if i64::try_from(ms).is_ok() { TaskPurpose::Other } else { TaskPurpose::Deadline };
    started(tasks.spawn(purpose, 0, |_, held| {
        let slept = host_calls.sleep(Duration::from_millis(ms));
        slept.map(|slept| Ended { _held: Some(held), ..Finished::Slept(slept).into() }).boxed()
    }))
}

fn start_receive(mut store: StoreContextMut<'_, StoreData>, (): ()) -> StartResult {
    started(of_action(store.data_mut())?.0.receive())
}

fn start_send(
    mut store: StoreContextMut<'_, StoreData>,
    (response,): (calls::Response,),
) -> StartResult {
    let (answer, effects) = convert::response(response).map_err(wasmtime::Error::new)?;
    let of_answer = match &answer {
        Answer::Reply(reply) => reply.len(),
        Answer::Forward(call) => bytes_of(call),
        Answer::None => 0,
    };
    let of_effects: usize = effects.iter().map(|effect| bytes_of(&effect.call)).sum();
    pass_metadata_on(store.data_mut());
    let (tasks, host_calls) = of_action(store.data_mut())?;
    started(tasks.spawn(TaskPurpose::Other, of_answer + of_effects, |_, held| {
        let sent = host_calls.send(answer, effects);
        sent.map(|sent| Ended { finished: sent.map(Finished::Sent), body: None, _held: Some(held) })
            .boxed()
    }))
}

fn cancel(
    mut store: StoreContextMut<'_, StoreData>,
    (task,): (TaskNumber,),
) -> wasmtime::Result<()> {
    of_action(store.data_mut())?.0.cancel(task);
    Ok(())
}

async fn wait(mut store: StoreContextMut<'_, StoreData>, timeout_ms: Option<u32>) -> WaitResult {
    let must_yield = timeout_ms == Some(0) || store.data().clock.has_ticked();
    suspend(&mut store);
    let (tasks, host_calls) = of_action(store.data_mut())?;
    // A guest that never has to wait must let its own tasks run, and the deadline of its caller ring.
    match must_yield {
        true => tokio::task::yield_now().await,
        false => tokio::task::coop::consume_budget().await,
    }
    if timeout_ms.is_none() {
        tasks.begin_lone_call().await;
    }
    let is_empty = tasks.is_empty();
    let next = poll_fn(|cx| tasks.poll(host_calls, cx));
    let next = match timeout_ms {
        None if is_empty => None,
        None => Some(next.await),
        Some(0) => next.now_or_never(),
        Some(ms) => tokio::time::timeout(Duration::from_millis(ms.into()), next).await.ok(),
    };
    resume(&mut store);
    Ok((next.transpose().map_err(|reason| wasmtime::Error::new(Interrupt::Malformed(reason)))?,))
}

fn bytes_of(call: &Call) -> usize {
    let entry =
        |(name, value): &(String, String)| size_of::<[String; 2]>() + name.len() + value.len();
    let names = call.service.len() + call.method.len();
    names + call.payload.len() + call.metadata.iter().map(entry).sum::<usize>()
}
