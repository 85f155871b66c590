//! The host's side of `stead:function/http`, which waits for a whole response, and of `stead:function/requests`,
//! which has requests as tasks, with whole or streamed responses. `stead:function/uploads` also streams their bodies.

use futures_util::FutureExt;
use wasmtime::StoreContextMut;
use wasmtime::component::Linker;

use crate::bindings::stead::function::tasks::{Finished, HttpResponse};
use crate::bindings::stead::function::{http, types};
use crate::calls::{resume, suspend};
use crate::contract::Rejection;
use crate::convert::lower_rejection;
use crate::failure::Interrupt;
use crate::fetch::upload::{self, UploadReader};
use crate::fetch::{self, streamed};
use crate::http::Bounds;
use crate::store::StoreData;
use crate::tasks::table::{Ended, TaskNumber, TaskPurpose};
use crate::tasks::{StartResult, hold_result, of_action, started};

/// The linker accepts 0.1.x for 0.1.0.
const HTTP: &str = "stead:function/http@0.1.0";
const REQUESTS: &str = "stead:function/requests@0.1.0";
const UPLOADS: &str = "stead:function/uploads@0.1.0";

const ONLY_ACTIONS: Interrupt = Interrupt::Forbidden(
    "the function sent an HTTP request, which only an action may; an entity lets an action do it, with \
     an effect or a forward",
);

type FetchResult = (Result<http::Response, types::Rejection>,);

/// Which bodies of an exchange go piece by piece.
enum StreamedBodies {
    Neither,
    Response,
    Both(UploadReader),
}

/// For entities and views.
pub fn forbid(linker: &mut Linker<StoreData>) -> wasmtime::Result<()> {
    add_tasks(linker)?;
    linker.instance(HTTP)?.func_wrap("fetch", |_, (_,): (http::Request,)| {
        Err::<FetchResult, _>(wasmtime::Error::new(ONLY_ACTIONS))
    })
}

/// For actions.
pub fn add_to_linker(linker: &mut Linker<StoreData>) -> wasmtime::Result<()> {
    add_tasks(linker)?;
    linker
        .instance(HTTP)?
        .func_wrap_async("fetch", |store, (request,)| Box::new(fetch(store, request)))
}

async fn fetch(
    mut store: StoreContextMut<'_, StoreData>,
    request: http::Request,
) -> wasmtime::Result<FetchResult> {
    let Some(granted) = store.data().granted.clone() else {
        return Err(wasmtime::Error::new(ONLY_ACTIONS));
    };
    suspend(&mut store);
    let notes = granted.notes.clone();
    let answer = fetch::whole(granted, request, Bounds::WHOLE).await;
    resume(&mut store);
    Ok((answer.map_err(|fault| notes.fault(fault)),))
}

/// None of these functions waits. Outside of actions they trap.
fn add_tasks(linker: &mut Linker<StoreData>) -> wasmtime::Result<()> {
    let mut requests = linker.instance(REQUESTS)?;
    requests.func_wrap("start-fetch", |mut store, (request,)| {
        start(&mut store, request, StreamedBodies::Neither)
    })?;
    requests.func_wrap("start-open", |mut store, (request,)| {
        start(&mut store, request, StreamedBodies::Response)
    })?;
    requests.func_wrap("start-read", start_read)?;
    requests.func_wrap("close", close)?;
    let mut uploads = linker.instance(UPLOADS)?;
    uploads.func_wrap("start-upload", start_upload)?;
    uploads.func_wrap("start-write", start_write)
}

fn start(
    store: &mut StoreContextMut<'_, StoreData>,
    request: http::Request,
    bodies: StreamedBodies,
) -> StartResult {
    let Some(granted) = store.data().granted.clone() else {
        return Err(wasmtime::Error::new(ONLY_ACTIONS));
    };
    store.data_mut().clock.extend();
    let bytes =
        request.method.len() + request.url.len() + bytes_of(&request.headers, &request.body);
    // The URL may be a secret.
    let purpose = TaskPurpose::Reach("an HTTP server".into());
    started(of_action(store.data_mut())?.0.spawn(purpose, bytes, |tasks, queued| {
        let (turn, room, notes) = (tasks.requests.turn(), tasks.room.clone(), tasks.notes.clone());
        let responded = async move {
            let place = turn.await?;
            // From here on the exchange counts its own bytes.
            drop(queued);
            let (http::Response { status, headers, body }, open) = match bodies {
                StreamedBodies::Neither => {
                    (fetch::whole(granted, request, Bounds::WHOLE_TASK).await?, None)
                }
                StreamedBodies::Response => {
                    let (head, body) = streamed::open(granted, request, None, place).await?;
                    (head, Some(body))
                }
                StreamedBodies::Both(upload) => {
                    let (head, body) =
                        streamed::open(granted, request, Some(upload), place).await?;
                    (head, Some(body))
                }
            };
            let held = hold_result(&room, bytes_of(&headers, &body))?;
            let finished = Finished::Responded(Ok(HttpResponse { status, headers, body }));
            Ok::<_, Rejection>(Ended { finished: Ok(finished), body: open, _held: Some(held) })
        };
        let refused = move |refusal| Ended::from(Finished::Responded(Err(notes.fault(refusal))));
        responded.map(move |ended| ended.unwrap_or_else(refused)).boxed()
    }))
}

fn start_upload(
    mut store: StoreContextMut<'_, StoreData>,
    (mut request,): (http::Request,),
) -> StartResult {
    let (writer, reader) = upload::channel();
    let beginning = std::mem::take(&mut request.body);
    let (tasks, _) = of_action(store.data_mut())?;
    match tasks.room.hold(beginning.len()) {
        Ok(held) => drop(writer.write(Some(beginning), held)),
        Err(refusal) => return Ok((Err(tasks.notes.fault(refusal)),)),
    }
    let (task,) = start(&mut store, request, StreamedBodies::Both(reader))?;
    if let Ok(task) = &task {
        of_action(store.data_mut())?.0.uploads.insert(*task, writer);
    }
    Ok((task,))
}

fn start_write(
    mut store: StoreContextMut<'_, StoreData>,
    (number, piece): (TaskNumber, Option<Vec<u8>>),
) -> StartResult {
    let (tasks, _) = of_action(store.data_mut())?;
    // It goes back only if more may follow. A body that lacks a refused piece must not end well.
    let Some(writer) = tasks.uploads.remove(&number) else { return started(Err(upload::closed())) };
    let is_last = piece.is_none();
    let bytes = piece.as_ref().map_or(0, Vec::len);
    let task = tasks.spawn(TaskPurpose::Other, bytes, |_, held| {
        let taken = writer.write(piece, held);
        async move {
            let taken = taken.await.map_err(lower_rejection);
            Ended::from(Finished::Read(taken.map(|()| None)))
        }
        .boxed()
    });
    if task.is_ok() && !is_last {
        tasks.uploads.insert(number, writer);
    }
    started(task)
}

fn start_read(mut store: StoreContextMut<'_, StoreData>, (body,): (TaskNumber,)) -> StartResult {
    started(of_action(store.data_mut())?.0.read(body))
}

fn close(
    mut store: StoreContextMut<'_, StoreData>,
    (body,): (TaskNumber,),
) -> wasmtime::Result<()> {
    of_action(store.data_mut())?.0.close(body);
    Ok(())
}

fn bytes_of(headers: &[types::MetadataEntryResult], body: &[u8]) -> usize {
    let texts = headers.iter().map(|entry| entry.name.len() + entry.value.len());
    size_of_val(headers) + texts.sum::<usize>() + body.len()
}
