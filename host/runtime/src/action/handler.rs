//! One request of an HTTP handler, from the pool to the end of its response.
//!
//! The guest runs on a task of its own, because it may outlast its client and its response.

use std::future::poll_fn;
use std::net::IpAddr;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::{self, BoxStream};
use http::header::CONTENT_LENGTH;
use http::{Response, StatusCode};
use prost::Message as _;
use stead_proto::web::v1::HandlerResponse;
use tokio::sync::{SemaphorePermit, oneshot};
use tokio::task::JoinHandle;

use crate::action::address_share::{AddressShare, AddressTurn, CountedUpload, HandlerStreamPlace};
use crate::action::caller_link::CallerLink;
use crate::action::stream::{Answers, Input, Output, channel};
use crate::action::{Actions, response_head};
use crate::limits;
use crate::request::Request;
use stead_common::telemetry::{Gauged, LimitLabels};
use stead_common::{Code, Status, clock};
use stead_registry::HttpHandler;
use stead_wasm::Failure;

/// The facts about a request that the host needs without decoding its payload.
#[derive(Clone, Copy)]
pub struct HandlerVisit {
    pub address: IpAddr,
    /// The part of the body that the payload has.
    pub body_bytes: usize,
    pub is_head: bool,
    /// A browser's preflight uses up none of the handler's limit.
    pub is_preflight: bool,
}

/// Marks the response to a preflight whose handler has ended without a call, an effect or an outgoing request.
#[derive(Clone, Copy)]
pub struct IdlePreflight;

pub enum HandlerBody {
    Whole(Bytes),
    /// After an error the response must not look complete.
    Streamed(BoxStream<'static, Result<Bytes, Status>>),
}

/// The handler's last piece, if it has concluded with one.
type HandlerEnd = Result<Option<Bytes>, Status>;

/// Nobody waits for the handler any more.
struct HandlerRelease {
    time_left: Duration,
    /// While this is kept, the guest can end its response without an error.
    _pieces: Option<Answers>,
    _place: Option<HandlerStreamPlace>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum ResponseStage {
    Awaited,
    Streaming,
    /// The response to HEAD has left, and the guest still sends a body.
    Unwanted,
    Complete,
}

struct HandlerCall {
    actions: Actions,
    /// Without payload and metadata. It names the call in reports.
    request: Arc<Request>,
    handler: Arc<HttpHandler>,
    visit: HandlerVisit,
    share: Arc<AddressShare>,
    link: Arc<CallerLink>,
    pieces: Option<Answers>,
    running: Option<JoinHandle<HandlerEnd>>,
    ended: HandlerEnd,
    release: Option<oneshot::Sender<HandlerRelease>>,
    /// Its place among the handler's streams.
    place: Option<HandlerStreamPlace>,
    stage: ResponseStage,
    /// The bytes that a streamed body still has to bring, by its `content-length`.
    owed: Option<u64>,
}

impl Actions {
    /// Returns with the head of the response. `input` is the part of the body that the payload lacks.
    pub fn handle(
        &self,
        handler: Arc<HttpHandler>,
        request: Request,
        input: Option<Input>,
        visit: HandlerVisit,
    ) -> BoxFuture<'_, Result<Response<HandlerBody>, Status>> {
        let share = match self.inner.address_shares.enter(&request.service, visit.address) {
            Ok(share) => share,
            Err(status) => return Box::pin(std::future::ready(Err(status))),
        };
        let named = Arc::new(Request {
            request_id: request.request_id.clone(),
            ..Request::new(request.service.clone(), request.method.clone(), Bytes::new())
        });
        let call = HandlerCall {
            actions: self.clone(),
            request: named.clone(),
            handler,
            visit,
            link: share.new_link(),
            share,
            pieces: None,
            running: None,
            ended: Ok(None),
            release: None,
            place: None,
            stage: ResponseStage::Awaited,
            owed: None,
        };
        Box::pin(async move {
            let started = clock::now();
            let response = call.respond(request, input).await;
            let code = match &response {
                Ok(response) if response.status().is_server_error() => Code::Internal,
                other => Code::of(other),
            };
            let metrics = named.method.metrics_of(&named.service.name, &self.inner.metrics);
            metrics.answered(code, clock::now() - started);
            response
        })
    }

    /// Waits and refuses as the limiter would. None if the handler declares no `concurrency` for all of its requests.
    async fn permit_place<'a>(
        &self,
        share: &'a AddressShare,
        request: &Request,
        timeout: Duration,
    ) -> Result<Option<SemaphorePermit<'a>>, Status> {
        let Some(limit) = &request.method.limit else { return Ok(None) };
        let declared = &limit.declared;
        let (Some(concurrency), "") = (declared.concurrency, declared.by.as_str()) else {
            return Ok(None);
        };
        let wait = limits::LIMIT_WAIT_MAX.min(timeout / 2);
        tokio::time::timeout(wait, share.permit_place(concurrency)).await.map_err(|_| {
            let name = &declared.name;
            self.inner.metrics.limit_deferred.get_or_create(&LimitLabels { limit: name.clone() }).inc();
            let sentence = format!(
                "{name} is at its limit ({declared}), of which one address gets a share; the call was not run, so try again later"
            );
            Status::wait(sentence, limits::LIMIT_RETRY_MIN)
        })
    }
}

impl HandlerCall {
    async fn respond(
        mut self,
        request: Request,
        input: Option<Input>,
    ) -> Result<Response<HandlerBody>, Status> {
        if input.is_some() {
            self.take_place().await?;
        }
        let turn = self.share.clone().turn().await?;
        let HandlerVisit { body_bytes, is_head, .. } = self.visit;
        self.link.count_body(body_bytes);
        let input = input.map(|input| {
            Box::new(CountedUpload { input, share: self.share.clone(), link: self.link.clone() })
                as Input
        });
        let (output, pieces) = channel();
        self.pieces = Some(pieces);
        self.start(request, input, output, turn);
        let first = self.first_piece().await?;
        self.link.note_response();
        let mut head = response_head::read(&first).map_err(|reason| self.malformed(reason))?;
        if self.visit.is_preflight && Box::pin(self.ends_without_work()).await {
            head.extensions_mut().insert(IdlePreflight);
        }
        let length = response_head::take_length(head.headers_mut());
        if let Some(hand_over) = self.link.hand_over.redeem(&self.request, &first) {
            self.stage = ResponseStage::Complete;
            head.extensions_mut().insert(hand_over);
            return Ok(head.map(|()| HandlerBody::Streamed(Box::pin(stream::empty()))));
        }
        let has_no_body = matches!(
            head.status(),
            StatusCode::NO_CONTENT | StatusCode::RESET_CONTENT | StatusCode::NOT_MODIFIED
        );
        if has_no_body {
            self.stage = ResponseStage::Complete;
            return Ok(head.map(|()| HandlerBody::Whole(Bytes::new())));
        }
        let is_whole = !first.more || length == Some(first.body.len() as u64);
        if is_whole && first.more && !is_head {
            self.stage = ResponseStage::Streaming;
            Box::pin(self.confirm_end()).await?;
        }
        self.stage = match (is_whole, is_head) {
            (true, _) => ResponseStage::Complete,
            (false, true) => ResponseStage::Unwanted,
            (false, false) => ResponseStage::Streaming,
        };
        // An empty body of HEAD says nothing of the length that GET would have.
        if is_whole && !(is_head && first.body.is_empty()) {
            return Ok(head.map(|()| HandlerBody::Whole(first.body)));
        }
        head.headers_mut().extend(length.map(|length| (CONTENT_LENGTH, length.into())));
        if self.stage != ResponseStage::Complete {
            self.take_place().await?;
        }
        if is_head {
            return Ok(head.map(|()| HandlerBody::Streamed(Box::pin(stream::empty()))));
        }
        self.owed = length;
        let first = Box::pin(self.counted(first)).await?;
        Ok(head.map(|()| HandlerBody::Streamed(self.into_body(first))))
    }

    fn start(
        &mut self,
        mut request: Request,
        input: Option<Input>,
        output: Output,
        turn: AddressTurn,
    ) {
        let (actions, link, named) =
            (self.actions.clone(), self.link.clone(), self.request.clone());
        let (release, released) = oneshot::channel::<HandlerRelease>();
        self.release = Some(release);
        let timeout = self.handler.timeout;
        let is_limited = request.method.limit.is_some() && !self.visit.is_preflight;
        let share = self.share.clone();
        self.running = Some(stead_common::spawn(async move {
            let _turn = turn;
            let work = async {
                let _permit = if is_limited {
                    // The wait follows from the deadline, and that of a stream would outlast the timeout.
                    let deadline = std::mem::replace(&mut request.deadline, clock::now() + timeout);
                    let place = actions.permit_place(&share, &named, timeout).await?;
                    let permit = actions.permit(&request).await?;
                    request.deadline = deadline;
                    Some((permit, place))
                } else {
                    None
                };
                actions.inner.run(request, input, Some(output), &link).await
            };
            let overdue = async {
                if let Some(release) = released.await.ok().filter(|_| link.must_finish()) {
                    let time = release.time_left;
                    tokio::time::sleep(time).await;
                    let text = format!(
                        "the host has ended the handler, which still ran {time:?} after its request was over\n"
                    );
                    named.add_output("", Some(text));
                }
            };
            tokio::select! {
                biased;
                () = overdue => Ok(None),
                ended = work => ended,
            }
        }));
    }

    /// Streams get only a part of the pool, so that slow clients leave instances to the others. A short response needs no
    /// place, because its handler ends without the client.
    async fn take_place(&mut self) -> Result<(), Status> {
        let began = clock::now();
        let limit = self.request.method.limit.as_ref();
        let concurrency = limit.and_then(|limit| limit.declared.concurrency);
        while self.place.is_none() && !self.has_ended() {
            let waited = clock::now() - began;
            let must_yield = waited >= limits::HANDLER_STREAM_YIELDS_AFTER
                && self.running.is_some()
                && concurrency.is_some_and(|concurrency| self.share.blocks_others(concurrency));
            match self.share.stream_place(&self.handler, concurrency) {
                Ok(place) => self.place = Some(place),
                Err(status) if must_yield || waited >= limits::HANDLER_STREAM_WAIT_MAX => {
                    return Err(status);
                }
                Err(_) => tokio::time::sleep(limits::HANDLER_STREAM_TRIED_EVERY).await,
            }
        }
        Ok(())
    }

    /// A handler may do its work after the head of its response.
    async fn ends_without_work(&mut self) -> bool {
        if let Some(release) = &mut self.release {
            _ = tokio::time::timeout(limits::PREFLIGHT_END_WAIT_MAX, release.closed()).await;
        }
        self.has_ended() && !self.link.has_worked()
    }

    fn has_ended(&self) -> bool {
        self.release.as_ref().is_some_and(oneshot::Sender::is_closed)
    }

    async fn first_piece(&mut self) -> Result<HandlerResponse, Status> {
        let (timeout, mut since) = (self.handler.timeout, clock::now());
        loop {
            let piece = clock::until(since + timeout, pin!(self.next_piece())).await;
            if let Some(piece) = piece {
                return piece?.ok_or_else(|| {
                    self.malformed("the handler has ended without a response".into())
                });
            }
            let received_at = *self.link.received_at.lock();
            since = received_at.filter(|at| *at > since).ok_or_else(|| {
                Status::deadline_exceeded(format!(
                    "the handler has not responded within its timeout of {timeout:?}"
                ))
            })?;
        }
    }

    /// None at the handler's end. What it makes of a broken request does not count.
    async fn next_piece(&mut self) -> Result<Option<HandlerResponse>, Status> {
        let link = self.link.clone();
        let piece = tokio::select! {
            biased;
            piece = poll_fn(|cx| self.poll_piece(cx)) => piece,
            () = link.gone() => Ok(None),
        };
        if let Some(status) = link.broken.lock().clone() {
            return Err(status);
        }
        let decoded = piece?.map(HandlerResponse::decode).transpose();
        decoded
            .map_err(|_| self.malformed("the response is no stead.web.v1.HandlerResponse".into()))
    }

    fn poll_piece(&mut self, cx: &mut Context<'_>) -> Poll<HandlerEnd> {
        let Some(pieces) = &mut self.pieces else { return Poll::Ready(Ok(None)) };
        if let Some(running) = &mut self.running {
            if let Poll::Ready(Some(piece)) = pieces.poll_next(cx) {
                return Poll::Ready(Ok(Some(piece)));
            }
            self.ended = std::task::ready!(Pin::new(running).poll(cx)).unwrap_or_else(|_| {
                Err(Status::internal("the host failed while it ran the handler"))
            });
            (self.running, self.place) = (None, None);
        }
        Poll::Ready(match pieces.take_sent() {
            Some(piece) => Ok(Some(piece)),
            None => std::mem::replace(&mut self.ended, Ok(None)),
        })
    }

    /// Holds a piece of a streamed body against the length that the head has announced.
    async fn counted(&mut self, piece: HandlerResponse) -> Result<Bytes, Status> {
        if let Some(owed) = self.owed {
            self.owed = owed.checked_sub(piece.body.len() as u64);
            if self.owed.is_none_or(|owed| owed > 0 && !piece.more) {
                let is = if self.owed.is_none() { "longer" } else { "shorter" };
                return Err(self.wrong_length(is));
            }
        }
        if piece.more && self.owed == Some(0) {
            self.confirm_end().await?;
        }
        if !piece.more || self.owed == Some(0) {
            self.stage = ResponseStage::Complete;
        }
        Ok(piece.body)
    }

    /// With the last announced byte, a client takes the response for complete. So that byte waits for the end of the
    /// stream, but not for long, because a handler may leave its stream open.
    async fn confirm_end(&mut self) -> Result<(), Status> {
        let until = clock::now() + limits::HANDLER_STREAM_END_WAIT_MAX;
        loop {
            let piece = clock::until(until, pin!(self.next_piece())).await;
            let Some(piece) = piece else {
                self.report_late_bytes();
                return Ok(());
            };
            let piece = piece?.unwrap_or_default();
            if !piece.body.is_empty() {
                return Err(self.wrong_length("longer"));
            }
            if !piece.more {
                return Ok(());
            }
        }
    }

    /// The client gets its response as complete, so only the log can tell of further bytes. The task ends with the handler.
    fn report_late_bytes(&mut self) {
        let (Some(pieces), Some(running)) = (self.pieces.take(), self.running.take()) else {
            return;
        };
        let request = self.request.clone();
        stead_common::spawn(async move {
            if has_further_bytes(pieces, running).await {
                let text = "the body of the response is longer than its content-length, and the client has got it without the rest; correct or remove that header\n";
                request.add_output("", Some(text.to_owned()));
            }
        });
    }

    async fn next_bytes(&mut self) -> Result<Bytes, Status> {
        let piece = self.next_piece().await?;
        self.counted(piece.unwrap_or_default()).await
    }

    fn wrong_length(&self, is: &str) -> Status {
        self.malformed(format!("the body of the response is {is} than its content-length"))
    }

    fn into_body(self, first: Bytes) -> BoxStream<'static, Result<Bytes, Status>> {
        let open = Gauged::new(&self.actions.inner.metrics.streams);
        Box::pin(stream::try_unfold(
            (self, first, open),
            |(mut call, mut bytes, open)| async move {
                while bytes.is_empty() {
                    if call.stage == ResponseStage::Complete {
                        return Ok(None);
                    }
                    match call.next_bytes().await {
                        Ok(next) => bytes = next,
                        Err(status) => {
                            let text = format!("the response was broken off: {}\n", status.message);
                            call.request.add_output("", Some(text));
                            // HTTP drops what it has not written when it gets an error.
                            tokio::time::sleep(limits::HANDLER_BROKEN_OFF_AFTER).await;
                            return Err(status);
                        }
                    }
                }
                Ok(Some((bytes, (call, Bytes::new(), open))))
            },
        ))
    }

    fn malformed(&self, reason: String) -> Status {
        self.actions.inner.crashed(&self.request, "", &Failure::Malformed { reason })
    }
}

impl Drop for HandlerCall {
    fn drop(&mut self) {
        use ResponseStage::{Awaited, Complete, Streaming, Unwanted};
        if self.stage != Complete {
            self.link.signal();
        }
        let time_left = match self.stage {
            Awaited | Complete => self.handler.timeout,
            Streaming | Unwanted => limits::HANDLER_STREAM_GRACE,
        };
        let _pieces = self.pieces.take().filter(|_| matches!(self.stage, Unwanted | Complete));
        if let Some(release) = self.release.take() {
            _ = release.send(HandlerRelease { time_left, _pieces, _place: self.place.take() });
        }
    }
}

async fn has_further_bytes(mut pieces: Answers, running: JoinHandle<HandlerEnd>) -> bool {
    let has_bytes =
        |piece: Bytes| HandlerResponse::decode(piece).is_ok_and(|piece| !piece.body.is_empty());
    while let Some(piece) = poll_fn(|cx| pieces.poll_next(cx)).await {
        if has_bytes(piece) {
            return true;
        }
    }
    let Ok(Ok(Some(last))) = running.await else { return false };
    has_bytes(last)
}
