//! Where the messages of a streamed answer come from: a call that is running, a live method, or a connection.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use futures_util::StreamExt as _;
use prost_reflect::MessageDescriptor;
use tokio::task::JoinHandle;
use tokio::time::Sleep;
use tokio_util::task::AbortOnDropHandle;

use crate::backend::{Backend, CallContext, Streamed};
use crate::route::Endpoint;
use crate::stream::connection::{self, EntityMessage, EntityMessages};
use crate::stream::format::StreamFormat;
use stead_common::Status;
use stead_common::clock::Instant;
use stead_runtime::action::stream::Answers;
use stead_runtime::action::{Input, Replies};
use stead_runtime::live_query::{LiveAnswer, LiveCaller};

pub enum AnswerSource {
    Call {
        answers: Answers,
        /// None once it has ended. Dropping it cancels the call.
        running: Option<AbortOnDropHandle<Result<Bytes, Status>>>,
    },
    Live {
        caller: Box<LiveCaller>,
        /// When the client wants the answer to end.
        until: Option<Pin<Box<Sleep>>>,
    },
    Connection(EntityMessages),
}

/// A message on its way to the client.
pub enum SentMessage {
    Own(Bytes),
    /// Other callers get it, too.
    Shared(Arc<LiveAnswer>),
    OfEntity(EntityMessage),
}

impl AnswerSource {
    /// Begins a call of any method that streams. The reply of a method that has only one is the only message.
    /// A live method is answered `until` then.
    pub async fn open(
        backend: &dyn Backend,
        endpoint: &Endpoint,
        payload: Bytes,
        input: Option<Input>,
        context: CallContext,
        until: Option<Instant>,
    ) -> Result<Self, Status> {
        if endpoint.is_live() {
            return Ok(Self::live(backend.live(endpoint, payload, context, None).await?, until));
        }
        if endpoint.is_connection() {
            let opener = backend.connect(endpoint, context, None)?;
            return Ok(Self::Connection(connection::open(opener, payload, input).await?));
        }
        let (replies, _opened, answers) = Replies::new();
        let (replies, only_reply) = match endpoint.server_streams {
            true => (Some(replies), None),
            false => (None, Some(replies.open())),
        };
        let running = backend.stream(endpoint, Streamed { payload, input, replies }, context);
        let running = stead_common::spawn(async move {
            let reply = running.await?;
            if let Some(output) = only_reply {
                // The client may have gone.
                let _ = output.send(reply).await;
            }
            Ok(Bytes::new())
        });
        Ok(Self::call(answers, running))
    }

    pub fn call(answers: Answers, running: JoinHandle<Result<Bytes, Status>>) -> Self {
        Self::Call { answers, running: Some(AbortOnDropHandle::new(running)) }
    }

    pub fn live(caller: LiveCaller, until: Option<Instant>) -> Self {
        let until = until.map(|until| Box::pin(tokio::time::sleep_until(until)));
        Self::Live { caller: Box::new(caller), until }
    }

    /// Whether the stream may be quiet for long, even at its start.
    pub fn is_live(&self) -> bool {
        matches!(self, Self::Live { .. } | Self::Connection(_))
    }

    /// The next message; none once the call has ended.
    pub fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<Result<Option<SentMessage>, Status>> {
        match self {
            Self::Call { answers, running } => {
                if let Some(message) = ready!(answers.poll_next(cx)) {
                    return Poll::Ready(Ok(Some(SentMessage::Own(message))));
                }
                let Some(call) = running else { return Poll::Ready(Ok(None)) };
                let ended = ready!(Pin::new(call).poll(cx));
                *running = None;
                Poll::Ready(match ended {
                    Ok(result) => result.map(|_| None),
                    Err(_) => Err(Status::internal("the host failed while it ran the call")),
                })
            }
            Self::Connection(messages) => {
                let message = ready!(messages.poll_next_unpin(cx)).transpose();
                if !matches!(message, Ok(Some(_))) {
                    self.abort();
                }
                Poll::Ready(Ok(message?.map(SentMessage::OfEntity)))
            }
            Self::Live { caller, until } => {
                if let Poll::Ready(answer) = caller.poll_next(cx) {
                    return Poll::Ready(answer.map(|answer| Some(SentMessage::Shared(answer))));
                }
                let Some(until) = until else { return Poll::Pending };
                ready!(until.as_mut().poll(cx));
                Poll::Ready(Err(Status::deadline_exceeded(
                    "the deadline of the live call has passed",
                )))
            }
        }
    }

    /// Ends a call that is still running.
    pub fn abort(&mut self) {
        match self {
            Self::Call { running, .. } => *running = None,
            Self::Connection(messages) => *messages = Box::pin(futures_util::stream::empty()),
            Self::Live { .. } => {}
        }
    }
}

impl SentMessage {
    /// In protobuf's binary encoding.
    pub fn reply(&self) -> &Bytes {
        match self {
            Self::Own(reply) => reply,
            Self::Shared(answer) => &answer.reply,
            Self::OfEntity(message) => &message.shared.reply,
        }
    }

    pub fn encode(self, format: StreamFormat, output: &MessageDescriptor) -> Result<Bytes, Status> {
        match self {
            Self::Own(reply) => format.message(output, reply),
            Self::OfEntity(message) => message.encode(format),
            Self::Shared(answer) => {
                let id = answer.id;
                answer
                    .encoded(format.number(), output, |reply| format.identified(output, reply, id))
            }
        }
    }
}
