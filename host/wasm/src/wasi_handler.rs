//! Runs a component that exports `wasi:http/incoming-handler`. It gets and sends the messages of every HTTP
//! handler, so other crates see only an action.

pub mod options;

use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures_util::future::{BoxFuture, join};
use futures_util::{FutureExt, StreamExt, stream};
use http_body::Frame;
use http_body_util::{BodyExt, StreamBody};
use parking_lot::Mutex;
use prost::Message;
use tokio::sync::oneshot;
use wasmtime::Store;
use wasmtime_wasi_http::p2::bindings::Proxy;
use wasmtime_wasi_http::p2::bindings::http::types::{ErrorCode, Scheme};
use wasmtime_wasi_http::{Error, WasiBody, WasiHttpView};

use crate::contract::{Answer, AnswerMetadata, Call, CallerGone, Effect, HostCalls, TaskGauges};
use crate::failure::Interrupt;
use crate::limits;
use crate::store::StoreData;
use stead_common::Status;
use stead_proto::web::v1::{HandlerRequest, HandlerResponse, Header};

/// `wasi:http` has no place for the address. The gateway drops a client's own header of this name.
const CLIENT_ADDRESS: &str = "stead-client-address";

/// Handles one request, and sends all of its response. The instance can serve no other.
pub async fn handle(
    proxy: &Proxy,
    store: &mut Store<StoreData>,
    payload: Bytes,
) -> wasmtime::Result<()> {
    let data = store.data_mut();
    let calls = data.host_calls.take().ok_or_else(|| wasmtime::Error::msg("there is no client"))?;
    let calls = SharedCalls(Arc::new(Mutex::new(calls)));
    data.host_calls = Some(Box::new(calls.clone()));

    let head = HandlerRequest::decode(payload)?;
    let is_head = head.method == "HEAD";
    let scheme = if head.scheme == "https" { Scheme::Https } else { Scheme::Http };
    let request = data.http().new_incoming_request(scheme, request(head, calls.clone())?)?;
    let (sender, response) = oneshot::channel();
    let outparam = data.http().new_response_outparam(sender)?;

    let watcher = data.clock.watcher();
    let guest = async {
        let handler = proxy.wasi_http_incoming_handler();
        let handled = watcher.run(handler.call_handle(&mut *store, request, outparam)).await;
        if handled.is_err() {
            // The rest of a finished body may take long to leave, and needs no turn on a processor.
            store.data_mut().clock.end();
            store.data_mut().wasi().abort_open_bodies();
        }
        // Otherwise the relay would wait for a response or a body that the guest has forgotten.
        store.data_mut().wasi().revoke_resources();
        handled
    };
    // The guest runs to its end, whatever becomes of its response. A finished response leaves, whatever becomes of the guest.
    let (handled, relayed) = join(guest, relay(response, is_head, calls)).await;
    handled?;
    relayed.map_err(|reason| wasmtime::Error::new(Interrupt::Malformed(reason)))
}

fn request(head: HandlerRequest, calls: SharedCalls) -> http::Result<http::Request<WasiBody>> {
    let mut request = http::Request::builder().method(&*head.method).uri(head.target);
    for Header { name, value } in head.headers.into_iter().filter(|it| it.name != "host") {
        request = request.header(name, &value[..]);
    }
    let first = Some(head.body).filter(|body| !body.is_empty());
    let rest = stream::unfold(head.more.then_some(calls), |calls| async move {
        let mut calls = calls?;
        match calls.receive().await {
            Ok(piece) => Some((Ok(piece?), Some(calls))),
            Err(_) => Some((Err(Error::ConnectionTerminated), None)),
        }
    });
    let frames = stream::iter(first.map(Ok)).chain(rest).map(|piece| piece.map(Frame::data));
    request
        .header("host", head.authority)
        .header(CLIENT_ADDRESS, head.client_address)
        .body(StreamBody::new(frames.fuse()).boxed_unsync())
}

/// Sends the response while the guest writes it. An error is the guest's fault.
async fn relay(
    response: oneshot::Receiver<Result<http::Response<WasiBody>, ErrorCode>>,
    is_head: bool,
    mut calls: SharedCalls,
) -> Result<(), String> {
    let response = response.await.map_err(|_| "the component has set no response")?;
    let response = response.map_err(|code| format!("the component has responded with {code:?}"))?;
    let (head, mut body) = response.into_parts();
    let header = |(name, value): (&http::HeaderName, &http::HeaderValue)| Header {
        name: name.as_str().into(),
        value: Bytes::copy_from_slice(value.as_bytes()),
    };
    let status = head.status.as_u16().into();
    let headers = head.headers.iter().map(header).collect();
    let mut piece = HandlerResponse { status, headers, ..HandlerResponse::default() };
    if is_head || [204, 205, 304].contains(&status) {
        calls.send_piece(&piece).await?;
        // Many components write a body all the same, and trap if its stream is closed.
        while let Some(Ok(_)) = body.frame().await {}
        return Ok(());
    }
    // What is written without a pause leaves together, because only a whole response is compressed.
    let mut ready = written(&mut body).await;
    loop {
        let mut bytes = BytesMut::new();
        while let Some(Some(frame)) = ready {
            let frame = frame.map_err(|_| {
                "the component has dropped the body of its response before `finish`, or has written another \
                 length than it declared"
            })?;
            bytes.extend_from_slice(&frame.into_data().unwrap_or_default());
            let has_room = bytes.len() < limits::WASI_RESPONSE_GATHERED_BYTES_MAX;
            ready = if has_room { written(&mut body).await } else { None };
        }
        (piece.body, piece.more) = (bytes.freeze(), ready.is_none());
        if !calls.send_piece(&piece).await? || !piece.more {
            return Ok(());
        }
        piece = HandlerResponse::default();
        ready = Some(body.frame().await);
    }
}

/// The next frame or the end, unless the guest waits for something other than room in this body.
async fn written(body: &mut WasiBody) -> Option<Option<Result<Frame<Bytes>, Error>>> {
    if let Some(frame) = body.frame().now_or_never() {
        return Some(frame);
    }
    // The guest runs in the same task.
    tokio::task::yield_now().await;
    body.frame().now_or_never()
}

/// Both bodies use the host beside the guest, which may import `stead:function/calls`.
#[derive(Clone)]
struct SharedCalls(Arc<Mutex<Box<dyn HostCalls>>>);

impl SharedCalls {
    /// False if the client has gone.
    async fn send_piece(&mut self, piece: &HandlerResponse) -> Result<bool, String> {
        Ok(self.send(Answer::Reply(piece.encode_to_vec().into()), Vec::new()).await?.is_ok())
    }
}

impl HostCalls for SharedCalls {
    fn receive(&mut self) -> BoxFuture<'static, Result<Option<Bytes>, CallerGone>> {
        self.0.lock().receive()
    }

    fn send(
        &mut self,
        answer: Answer,
        effects: Vec<Effect>,
    ) -> BoxFuture<'static, Result<Result<(), CallerGone>, String>> {
        self.0.lock().send(answer, effects)
    }

    fn call(&mut self, call: Call) -> BoxFuture<'static, Result<Bytes, Status>> {
        self.0.lock().call(call)
    }

    fn sleep(&mut self, duration: Duration) -> BoxFuture<'static, Result<(), CallerGone>> {
        self.0.lock().sleep(duration)
    }

    fn body_bytes(&self) -> usize {
        self.0.lock().body_bytes()
    }

    fn address_requests(&self) -> usize {
        self.0.lock().address_requests()
    }

    fn gauges(&self) -> TaskGauges {
        self.0.lock().gauges()
    }

    fn printed(&mut self, text: String) {
        self.0.lock().printed(text);
    }

    fn add_metadata(&mut self, metadata: AnswerMetadata) {
        self.0.lock().add_metadata(metadata);
    }
}
