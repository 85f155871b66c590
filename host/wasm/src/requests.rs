//! The host's side of `stead:function/requests`: HTTP requests as tasks, with whole or streamed responses.

use futures_util::FutureExt;
use wasmtime::StoreContextMut;
use wasmtime::component::Linker;

use crate::bindings::stead::function::tasks::{Finished, HttpResponse};
use crate::bindings::stead::function::{http, types};
use crate::contract::Rejection;
use crate::convert::lower_rejection;
use crate::fetch::{self, ONLY_ACTIONS, streamed};
use crate::http::Bounds;
use crate::store::StoreData;
use crate::tasks::table::{Ended, Task};
use crate::tasks::{StartResult, hold_result, of_action, started};

/// The linker accepts 0.1.x for 0.1.0.
const INTERFACE: &str = "stead:function/requests@0.1.0";

type Store<'a> = StoreContextMut<'a, StoreData>;

/// None of the functions waits. Outside of actions they trap.
pub fn add_to_linker(linker: &mut Linker<StoreData>) -> wasmtime::Result<()> {
    let mut requests = linker.instance(INTERFACE)?;
    requests.func_wrap("start-fetch", |store, (request,)| start(store, request, false))?;
    requests.func_wrap("start-open", |store, (request,)| start(store, request, true))?;
    requests.func_wrap("start-read", start_read)?;
    requests.func_wrap("close", close)
}

fn start(mut store: Store<'_>, request: http::Request, is_streamed: bool) -> StartResult {
    let Some(granted) = store.data().granted.clone() else {
        return Err(wasmtime::Error::new(ONLY_ACTIONS));
    };
    store.data_mut().clock.extend();
    let bytes =
        request.method.len() + request.url.len() + bytes_of(&request.headers, &request.body);
    started(of_action(store.data_mut())?.0.spawn(bytes, |tasks, queued| {
        let (turn, room) = (tasks.requests.turn(), tasks.room.clone());
        let responded = async move {
            let place = turn.await?;
            // From here on the exchange counts its own bytes.
            drop(queued);
            let (http::Response { status, headers, body }, open) = match is_streamed {
                true => {
                    let (head, body) = streamed::open(granted, request, place).await?;
                    (head, Some(body))
                }
                false => (fetch::whole(granted, request, Bounds::WHOLE_TASK).await?, None),
            };
            let held = hold_result(&room, bytes_of(&headers, &body))?;
            let finished = Finished::Responded(Ok(HttpResponse { status, headers, body }));
            Ok::<_, Rejection>(Ended { finished: Ok(finished), body: open, _held: Some(held) })
        };
        let refused = |refusal| Ended::from(Finished::Responded(Err(lower_rejection(refusal))));
        responded.map(move |ended| ended.unwrap_or_else(refused)).boxed()
    }))
}

fn start_read(mut store: Store<'_>, (body,): (Task,)) -> StartResult {
    started(of_action(store.data_mut())?.0.read(body))
}

fn close(mut store: Store<'_>, (body,): (Task,)) -> wasmtime::Result<()> {
    of_action(store.data_mut())?.0.close(body);
    Ok(())
}

fn bytes_of(headers: &[types::MetadataEntryResult], body: &[u8]) -> usize {
    let texts = headers.iter().map(|entry| entry.name.len() + entry.value.len());
    size_of_val(headers) + texts.sum::<usize>() + body.len()
}
