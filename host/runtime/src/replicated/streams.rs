//! Streamed commands. The handler has a turn when the call begins, after changes of the entity, and when the
//! caller has gone away. Unlike those of a live method, the turns belong to one caller.
//!
//! Each turn is a command that metadata names, so the contract needs no further function, and an
//! open stream holds no instance.

use std::pin::pin;

use bytes::Bytes;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

use crate::action::Output;
use crate::limits::{CALL_DEADLINE_DEFAULT, REPLICATED_FLUSH_EVERY, STREAM_IDLE_MAX};
use crate::replicated::Replicated;
use crate::replicated::assurance::Assurance;
use crate::replicated::calls::{HandledCommand, ReplicaTurn, assurance_of, patience, stopping};
use crate::replicated::open_streams::StreamRoom;
use crate::request::{AnswerId, Request, STREAM_TURN};
use stead_common::{Address, Code, Status, clock};
use stead_wasm::Answer;

#[derive(Clone, Copy, PartialEq, Eq)]
enum StreamTurn {
    Opened,
    Changed,
    Cancelled,
}

struct StreamedCommand<'a> {
    replicated: &'a Replicated,
    request: Request,
    address: Address,
    room: StreamRoom<'a>,
    /// The handler has kept the stream open, so it is owed a last turn.
    is_open: bool,
    /// The count of the entity's changes that the handler has seen.
    seen: u64,
    sent: Option<AnswerId>,
}

impl Replicated {
    /// Returns when the stream has ended. If the future is dropped, the handler still has its last turn.
    pub async fn stream(&self, request: Request, output: Output) -> Result<(), Status> {
        let open = self.inner.streams.open.enter();
        let cancelled = self.inner.streams.stop.child_token();
        if cancelled.is_cancelled() {
            return Err(stopping());
        }
        let _cancels = cancelled.clone().drop_guard();
        let (replicated, (sender, ended)) = (self.clone(), oneshot::channel());
        stead_common::spawn(async move {
            let _open = open;
            match StreamedCommand::new(&replicated, request) {
                Ok(command) => command.run(output, &cancelled, sender).await,
                Err(status) => _ = sender.send(Err(status)),
            }
        });
        ended
            .await
            .unwrap_or_else(|_| Err(Status::internal("the host failed while it ran the call")))
    }
}

impl<'a> StreamedCommand<'a> {
    fn new(replicated: &'a Replicated, mut request: Request) -> Result<Self, Status> {
        let metadata: usize =
            request.metadata.iter().map(|(name, value)| name.len() + value.len()).sum();
        let room = replicated.inner.streams.room(request.payload.len() + metadata)?;
        // The command's id tells the handler which turns belong together.
        request.idempotency_key =
            Some(format!("{:016x}", replicated.inner.seeds.next_u64()).into());
        let address = request.address()?;
        Ok(Self { replicated, request, address, room, is_open: false, seen: 0, sent: None })
    }

    async fn run(
        mut self,
        output: Output,
        cancelled: &CancellationToken,
        ended: oneshot::Sender<Result<(), Status>>,
    ) {
        let metrics = &self.replicated.inner.replication.metrics;
        metrics.streams.inc();
        let result = self.serve(output, cancelled).await;
        let code = match ended.is_closed() {
            true => Code::Cancelled,
            false => Code::of(&result),
        };
        self.request.method.metrics_of(&self.request.service.name, metrics).ended(code);
        // The caller may be gone.
        let _ = ended.send(result);
        if self.is_open
            && let Err(status) = Box::pin(self.turn(StreamTurn::Cancelled)).await
        {
            let Request { method, request_id, .. } = &self.request;
            tracing::debug!(path = &*method.path, request_id = &**request_id, %status, "the last turn of a stream failed");
        }
        metrics.streams.dec();
    }

    /// Only the waits between turns are interrupted, so the effects of a turn are never cut short.
    async fn serve(&mut self, output: Output, cancelled: &CancellationToken) -> Result<(), Status> {
        let deadline = self.request.deadline;
        let mut interrupted = pin!(async {
            match tokio::time::timeout_at(deadline, cancelled.cancelled()).await {
                Ok(()) => stopping(),
                Err(_) => Status::deadline_exceeded("the deadline of the streamed call has passed"),
            }
        });
        let mut changes = self.replicated.changed(&self.address);
        let mut turn = StreamTurn::Opened;
        loop {
            self.seen = *changes.borrow();
            let next = clock::now() + REPLICATED_FLUSH_EVERY;
            if let Some(message) = Box::pin(self.turn(turn)).await? {
                self.room.fit(message.len())?;
                tokio::select! {
                    biased;
                    sent = tokio::time::timeout(STREAM_IDLE_MAX, output.send(message)) => {
                        if !matches!(sent, Ok(Ok(()))) {
                            return Err(Status::new(Code::Cancelled, "the caller no longer reads"));
                        }
                    }
                    status = &mut interrupted => return Err(status),
                }
            }
            if !self.is_open {
                return Ok(());
            }
            let changed = async {
                // The sender lives as long as it has receivers.
                let _ = changes.wait_for(|count| *count > self.seen).await;
                tokio::time::sleep_until(next).await;
            };
            tokio::select! {
                biased;
                status = &mut interrupted => return Err(status),
                () = changed => turn = StreamTurn::Changed,
            }
        }
    }

    /// Returns the next message, unless the caller has just had the same.
    async fn turn(&mut self, turn: StreamTurn) -> Result<Option<Bytes>, Status> {
        let (replicated, assurance) = (self.replicated, assurance_of(&self.request)?);
        if turn == StreamTurn::Opened && assurance >= Assurance::Majority {
            replicated.inner.refresh(&self.address, patience(&self.request)).await?;
        }
        let queued = replicated.inner.streams.turn(&self.address).await;
        let request = self.request_of(turn)?;
        let may_change = turn != StreamTurn::Changed;
        let handled = replicated.handle(&request, &self.address, may_change).await?;
        drop(queued);
        let handled = ReplicaTurn { result: handled.result?, change: handled.change };
        self.is_open = handled.result.keeps_open;
        self.seen += u64::from(handled.change.is_some());
        if may_change {
            replicated.make_sure(&request, &self.address, &handled, assurance).await?;
        }
        let HandledCommand { answer, effects, .. } = handled.result;
        let has_message = !matches!(answer, Answer::None);
        let message = replicated.finish(&request, answer, effects).await?;
        let id = AnswerId::of(&request.method, &message);
        Ok((has_message && self.sent.replace(id) != Some(id)).then_some(message))
    }

    /// Each turn runs the code that is live then. If that lacks the method, the old code has the last turn.
    fn request_of(&mut self, turn: StreamTurn) -> Result<Request, Status> {
        let live = self.replicated.inner.actions.upgrade().ok_or_else(stopping)?.registry().live();
        let request = &mut self.request;
        match live.method(request.service.name.as_str(), &request.method.name) {
            Some((service, method))
                if method.is_streamed_command() && service.journal == self.address.journal =>
            {
                (request.service, request.method) = (service.clone(), method.clone());
            }
            _ if turn == StreamTurn::Cancelled => {}
            _ => {
                let path = &request.method.path;
                return Err(Status::unavailable(format!(
                    "a deployment has changed {path}; call it again"
                )));
            }
        }
        let deadline = clock::now() + CALL_DEADLINE_DEFAULT;
        let (name, deadline) = match turn {
            StreamTurn::Opened => ("opened", deadline.min(request.deadline)),
            StreamTurn::Changed => ("changed", deadline.min(request.deadline)),
            StreamTurn::Cancelled => ("cancelled", deadline),
        };
        // Only the first turn adds headers and trailers: they would pile up.
        let answer_metadata = request.answer_metadata.take();
        let mut request = Request { deadline, answer_metadata, ..request.clone() };
        request.metadata.push((STREAM_TURN.to_owned(), name.to_owned()));
        Ok(request)
    }
}
