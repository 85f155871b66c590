//! What an action asks of the host while it runs.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;

use crate::action::{Inner, Input, Output};
use crate::request::Request;
use stead_common::{Code, Status, clock, limits};
use stead_wasm::{Answer, AnswerMetadata, Call, CallerGone, Effect, HostCalls, Rejection};

/// The host as one call sees it.
pub(super) struct ActionCalls {
    pub(super) actions: Arc<Inner>,
    pub(super) request: Arc<Request>,
    pub(super) input: Option<Input>,
    pub(super) output: Option<Arc<Output>>,
    /// Why the stream cannot go on, for the caller; the guest learns only that it is gone.
    pub(super) broken: Arc<parking_lot::Mutex<Option<Status>>>,
}

impl HostCalls for ActionCalls {
    fn receive(&mut self) -> BoxFuture<'_, Result<Option<Bytes>, CallerGone>> {
        async {
            let Some(input) = &mut self.input else { return Ok(None) };
            let idle = clock::now() + limits::STREAM_IDLE_MAX;
            let until = idle.min(self.request.deadline);
            let end = match tokio::time::timeout_at(until, input.next()).await {
                Ok(Some(Ok(message))) => {
                    self.actions.metrics.stream_messages_in.inc();
                    return Ok(Some(message));
                }
                Err(_) if clock::now() >= self.request.deadline => {
                    return Err(CallerGone::DeadlineExceeded);
                }
                Ok(None) => Ok(None),
                Ok(Some(Err(status))) => Err(self.gone(status)),
                Err(_) => Err(self.gone(idle_for("sent nothing"))),
            };
            self.input = None;
            end
        }
        .boxed()
    }

    fn send(
        &mut self,
        answer: Answer,
        effects: Vec<Effect>,
    ) -> BoxFuture<'_, Result<Result<(), CallerGone>, String>> {
        async move {
            let Some(output) = self.output.clone() else {
                return Err(format!(
                    "{} sent a message of a streamed answer, but does not stream its answer",
                    self.request.method.path
                ));
            };
            self.actions.perform(&self.request, effects).await;
            let message = match answer {
                Answer::None => return Ok(Ok(())),
                Answer::Reply(reply) => reply,
                Answer::Forward(call) => match self.actions.forward(&self.request, call).await {
                    Ok(reply) => reply,
                    // It ends the stream: the message that should have been there is not.
                    Err(status) => return Ok(Err(self.gone(status))),
                },
            };
            self.request.method.response.check(&message)?;
            let until = (clock::now() + limits::STREAM_IDLE_MAX).min(self.request.deadline);
            match tokio::time::timeout_at(until, output.send(message)).await {
                Ok(Ok(())) => {
                    self.actions.metrics.stream_messages_out.inc();
                    Ok(Ok(()))
                }
                Ok(Err(_)) => Ok(Err(CallerGone::Cancelled)),
                Err(_) if clock::now() >= self.request.deadline => {
                    Ok(Err(CallerGone::DeadlineExceeded))
                }
                Err(_) => Ok(Err(self.gone(idle_for("read nothing")))),
            }
        }
        .boxed()
    }

    fn call(&mut self, call: Call) -> BoxFuture<'_, Result<Bytes, Rejection>> {
        async move {
            let deadline = self.request.deadline;
            let called = self.actions.out(&self.request, call, false, deadline).await;
            called.map_err(|status| Rejection {
                code: status.code,
                message: status.message,
                details: status.details,
            })
        }
        .boxed()
    }

    /// If the caller goes away, the call is dropped where it waits.
    fn sleep(&mut self, duration: Duration) -> BoxFuture<'_, Result<(), CallerGone>> {
        let deadline = self.request.deadline;
        let until = clock::now().checked_add(duration).filter(|until| *until < deadline);
        async move {
            // Timers are exact to a millisecond, so even nothing would take one.
            if !duration.is_zero() {
                tokio::time::sleep_until(until.unwrap_or(deadline)).await;
            }
            until.map(drop).ok_or(CallerGone::DeadlineExceeded)
        }
        .boxed()
    }

    fn printed(&mut self, text: String) {
        self.request.add_output("", Some(text));
    }

    fn add_metadata(&mut self, metadata: AnswerMetadata) {
        self.request.add_answer_metadata(Some(Box::new(metadata)));
    }
}

impl ActionCalls {
    fn gone(&self, status: Status) -> CallerGone {
        let gone = match status.code {
            Code::DeadlineExceeded => CallerGone::DeadlineExceeded,
            _ => CallerGone::Cancelled,
        };
        self.broken.lock().get_or_insert(status);
        gone
    }
}

fn idle_for(what: &str) -> Status {
    let seconds = limits::STREAM_IDLE_MAX.as_secs();
    Status::new(Code::Cancelled, format!("the client {what} for {seconds} seconds"))
}
