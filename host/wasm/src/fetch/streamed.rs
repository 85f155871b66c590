//! Responses that an action reads piece by piece.
//!
//! A task of the runtime receives each body, a little ahead of the action. So a small body that nobody reads
//! does not keep its connection, and a large one stays with its server.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::task::{Context, Poll, ready};

use http_body_util::BodyExt;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::task::AbortHandle;
use wasmtime_wasi_http::WasiBody;

use crate::bindings::stead::function::http as wit;
use crate::contract::Rejection;
use crate::fetch::inflate::Inflater;
use crate::fetch::upload::UploadReader;
use crate::fetch::{Begun, Server, begin, connected, entries, explained, rejection};
use crate::granted::Granted;
use crate::http::Bounds;
use crate::limits;
use crate::tasks::room::{Held, TaskRoom};
use crate::tasks::turn::take_turn;
use stead_common::Code;
use stead_common::telemetry::{Gauge, Gauged};

/// The requests of one call of an action.
pub struct OpenRequests {
    places: Arc<Semaphore>,
    /// The bodies that wait for the action to read them.
    stalled: Gauge,
    /// How many pieces the action has read.
    pieces_read: AtomicUsize,
    room: TaskRoom,
    open_bodies: Gauge,
}

/// The right to have one request open.
pub struct RequestPlace {
    requests: Arc<OpenRequests>,
    _permit: Option<OwnedSemaphorePermit>,
}

impl OpenRequests {
    pub fn new(room: TaskRoom, open_bodies: Gauge) -> Self {
        Self {
            places: Arc::new(Semaphore::new(limits::ACTION_TASKS_AT_ONCE_MAX)),
            stalled: Gauge::default(),
            pieces_read: AtomicUsize::new(0),
            room,
            open_bodies,
        }
    }

    /// Fails if only the action itself could free a place, and does not.
    pub fn turn(self: &Arc<Self>) -> impl Future<Output = Result<RequestPlace, Rejection>> + use<> {
        let (requests, mut turn) = (self.clone(), take_turn(&self.places));
        async move {
            let max = limits::ACTION_TASKS_AT_ONCE_MAX;
            loop {
                let before = requests.pieces_read.load(Relaxed);
                let waited = tokio::time::timeout(limits::HTTP_UNREAD_WAIT_MAX, &mut turn).await;
                if let Ok(permit) = waited {
                    return Ok(RequestPlace { requests, _permit: permit });
                }
                if requests.stalled.get() >= max as i64
                    && requests.pieces_read.load(Relaxed) == before
                {
                    let message = format!(
                        "{max} responses of this action are open and unread, and there may be no more; \
                         read or cancel the body of each response"
                    );
                    return Err(rejection(Code::ResourceExhausted, message));
                }
            }
        }
    }
}

/// The action's end of a body. Dropping it closes the connection.
pub struct OpenBody {
    pieces: mpsc::UnboundedReceiver<Result<Piece, Rejection>>,
    failure: Option<Rejection>,
    receiver: AbortHandle,
    requests: Arc<OpenRequests>,
    _held: Held,
}

struct Piece {
    bytes: Vec<u8>,
    _ahead: Option<OwnedSemaphorePermit>,
    _held: Held,
}

impl OpenBody {
    /// None at the end. The end and an error are repeated.
    pub fn poll_piece(&mut self, cx: &mut Context<'_>) -> Poll<Result<Option<Vec<u8>>, Rejection>> {
        match ready!(self.pieces.poll_recv(cx)) {
            Some(Ok(piece)) => {
                self.requests.pieces_read.fetch_add(1, Relaxed);
                return Poll::Ready(Ok(Some(piece.bytes)));
            }
            Some(Err(failure)) => self.failure = Some(failure),
            None => {}
        }
        Poll::Ready(self.failure.clone().map_or(Ok(None), Err))
    }
}

impl Drop for OpenBody {
    fn drop(&mut self) {
        self.receiver.abort();
    }
}

/// Sends a request, and returns the head of the response.
pub async fn open(
    granted: Granted,
    request: wit::Request,
    upload: Option<UploadReader>,
    place: RequestPlace,
) -> Result<(wit::Response, OpenBody), Rejection> {
    let requests = place.requests.clone();
    let held = requests.room.hold(0)?;
    let Begun { mut head, body, io, server, wants_inflated, reservation } =
        begin(granted, request, upload, Bounds::STREAMED).await?;
    let inflater = wants_inflated.then(|| Inflater::of(&mut head)).flatten();
    let headers = entries(&head.headers)?;
    let (sender, pieces) = mpsc::unbounded_channel();
    let ahead = Arc::new(Semaphore::new(limits::HTTP_READ_AHEAD_BYTES_MAX));
    let counted = Gauged::new(&requests.open_bodies);
    let receiver = Receiver { pieces: sender, ahead, place };
    let receiver = stead_common::spawn(async move {
        let _kept = (reservation, counted);
        let received = connected(io, receiver.receive(body, inflater, &server));
        if let Err(failure) = server.in_time(received).await {
            let _ = receiver.pieces.send(Err(failure));
        }
    });
    let response = wit::Response { status: head.status.as_u16(), headers, body: Vec::new() };
    let receiver = receiver.abort_handle();
    Ok((response, OpenBody { pieces, failure: None, receiver, requests, _held: held }))
}

/// The server's end of a body.
struct Receiver {
    pieces: mpsc::UnboundedSender<Result<Piece, Rejection>>,
    /// Bounds the bytes in the channel.
    ahead: Arc<Semaphore>,
    place: RequestPlace,
}

impl Receiver {
    async fn receive(
        &self,
        mut body: WasiBody,
        mut inflater: Option<Inflater>,
        server: &Server,
    ) -> Result<(), Rejection> {
        loop {
            let frame = body.frame().await.transpose();
            let frame = frame.map_err(|error| explained(error, &server.origin))?;
            // Trailers are not passed on.
            let data = frame.map(|frame| frame.into_data().unwrap_or_default());
            let has_ended = data.is_none();
            match &mut inflater {
                Some(inflater) => {
                    inflater.push(data);
                    while let Some(piece) =
                        inflater.next().map_err(|error| server.damaged(&error))?
                    {
                        self.pass_on(&piece).await?;
                    }
                }
                None => {
                    let data = data.unwrap_or_default();
                    for piece in data.chunks(limits::HTTP_PIECE_BYTES_MAX) {
                        self.pass_on(piece).await?;
                    }
                }
            }
            if has_ended {
                return Ok(());
            }
        }
    }

    async fn pass_on(&self, bytes: &[u8]) -> Result<(), Rejection> {
        let requests = &self.place.requests;
        let size = bytes.len().max(limits::ACTION_TASK_OVERHEAD_BYTES) as u32;
        let stalled = Gauged::new(&requests.stalled);
        let ahead = self.ahead.clone().acquire_many_owned(size).await.ok();
        drop(stalled);
        let held = requests.room.hold(bytes.len())?;
        // If the body was dropped, this task is being aborted.
        let _ = self.pieces.send(Ok(Piece { bytes: bytes.to_vec(), _ahead: ahead, _held: held }));
        Ok(())
    }
}
