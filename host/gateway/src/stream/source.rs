//! Where the messages of a streamed answer come from: a call that is running, or a live method.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use prost_reflect::MessageDescriptor;
use tokio::task::JoinHandle;
use tokio::time::Sleep;

use crate::stream::format::StreamFormat;
use stead_common::Status;
use stead_common::clock::Instant;
use stead_runtime::action::stream::Answers;
use stead_runtime::live_query::{LiveAnswer, LiveCaller};

pub enum AnswerSource {
    Call {
        answers: Answers,
        /// None once it has ended.
        running: Option<RunningCall>,
    },
    Live {
        caller: Box<LiveCaller>,
        /// When the client wants the answer to end.
        until: Option<Pin<Box<Sleep>>>,
    },
}

/// The call, cancelled when this is dropped.
pub struct RunningCall(JoinHandle<Result<Bytes, Status>>);

/// A message on its way to the client.
pub enum SentMessage {
    Own(Bytes),
    /// Other callers get it, too.
    Shared(Arc<LiveAnswer>),
}

impl Drop for RunningCall {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl AnswerSource {
    pub fn call(answers: Answers, running: JoinHandle<Result<Bytes, Status>>) -> Self {
        Self::Call { answers, running: Some(RunningCall(running)) }
    }

    pub fn live(caller: LiveCaller, until: Option<Instant>) -> Self {
        let until = until.map(|until| Box::pin(tokio::time::sleep_until(until)));
        Self::Live { caller: Box::new(caller), until }
    }

    pub fn is_live(&self) -> bool {
        matches!(self, Self::Live { .. })
    }

    /// The next message; none once the call has ended.
    pub fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<Result<Option<SentMessage>, Status>> {
        match self {
            Self::Call { answers, running } => {
                if let Some(message) = ready!(answers.poll_next(cx)) {
                    return Poll::Ready(Ok(Some(SentMessage::Own(message))));
                }
                let Some(call) = running else { return Poll::Ready(Ok(None)) };
                let ended = ready!(Pin::new(&mut call.0).poll(cx));
                *running = None;
                Poll::Ready(match ended {
                    Ok(result) => result.map(|_| None),
                    Err(_) => Err(Status::internal("the host failed while it ran the call")),
                })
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
        if let Self::Call { running, .. } = self {
            *running = None;
        }
    }
}

impl SentMessage {
    /// In protobuf's binary encoding.
    pub fn reply(&self) -> &Bytes {
        match self {
            Self::Own(reply) => reply,
            Self::Shared(answer) => &answer.reply,
        }
    }

    pub fn encode(self, format: StreamFormat, output: &MessageDescriptor) -> Result<Bytes, Status> {
        match self {
            Self::Own(reply) => format.message(output, reply),
            Self::Shared(answer) => {
                let id = answer.id;
                answer
                    .encoded(format.number(), output, |reply| format.identified(output, reply, id))
            }
        }
    }
}
