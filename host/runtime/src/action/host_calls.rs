//! What an action asks of the host while it runs.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, OptionFuture};
use tokio::sync::Semaphore;

use crate::action::caller_link::CallerLink;
use crate::action::unstarted::{CallEffects, DueEffects};
use crate::action::user_call::UserClaims;
use crate::action::{Inner, Input, Output};
use crate::limits;
use crate::request::Request;
use stead_common::{Address, Code, Status, clock};
use stead_registry::Kind;
use stead_wasm::{
    AnnouncedEffect, Answer, AnswerMetadata, Call, CallerGone, Effect, HostCalls, TaskGauges,
    take_turn,
};

/// A sleep of this length is the signal: it ends when the caller has gone. To older hosts it is endless.
const UNTIL_GONE_MS: u64 = (1 << 63) + 1;

/// The host as one call sees it.
pub(super) struct ActionCalls {
    call: Arc<RunningCall>,
    /// Keeps the messages of the answer in order.
    sending: Option<Arc<Semaphore>>,
    /// Keeps the calls to each entity in order.
    lanes: HashMap<Address, Arc<Semaphore>>,
}

/// What the tasks of a call share.
pub(super) struct RunningCall {
    pub(super) actions: Arc<Inner>,
    pub(super) request: Arc<Request>,
    pub(super) input: tokio::sync::Mutex<Option<Input>>,
    pub(super) output: Option<Arc<Output>>,
    pub(super) link: Arc<CallerLink>,
    pub(super) effects: CallEffects,
}

impl ActionCalls {
    pub(super) fn new(call: Arc<RunningCall>) -> Self {
        Self { call, sending: None, lanes: HashMap::new() }
    }

    /// None unless the call is for an entity.
    fn lane(&mut self, call: &Call) -> Option<&Arc<Semaphore>> {
        let live = self.call.actions.registry.live();
        let (service, method) = live.method(&call.service, &call.method)?;
        let key = method.key.as_ref().filter(|_| service.kind != Kind::View)?;
        let address =
            Address { journal: service.journal.clone(), id: key.read(&call.payload).ok()? };
        self.call.effects.note_call(&address);
        // Before the map grows, it forgets the entities that no call waits for.
        if self.lanes.len() == self.lanes.capacity() {
            self.lanes.retain(|_, lane| Arc::strong_count(lane) > 1);
            self.lanes.reserve(self.lanes.len());
        }
        Some(self.lanes.entry(address).or_insert_with(|| Arc::new(Semaphore::new(1))))
    }
}

impl HostCalls for ActionCalls {
    fn receive(&mut self) -> BoxFuture<'static, Result<Option<Bytes>, CallerGone>> {
        self.call.clone().receive().boxed()
    }

    fn send(
        &mut self,
        answer: Answer,
        effects: Vec<Effect>,
    ) -> BoxFuture<'static, Result<Result<(), CallerGone>, String>> {
        let Some(output) = self.call.output.clone() else {
            let fault = format!(
                "{} sent a message of a streamed answer, but does not stream its answer",
                self.call.request.method.path
            );
            return std::future::ready(Err(fault)).boxed();
        };
        if !effects.is_empty() || matches!(answer, Answer::Forward(_)) {
            self.call.link.note_work();
        }
        let effects = self.call.effects.hand_over(effects);
        let turn = take_turn(self.sending.get_or_insert_with(|| Arc::new(Semaphore::new(1))));
        let call = self.call.clone();
        async move {
            let _turn = turn.await;
            call.send(&output, answer, effects).await
        }
        .boxed()
    }

    fn announce(&mut self, effect: AnnouncedEffect) {
        self.call.link.note_work();
        self.call.effects.announce(effect);
    }

    fn call(&mut self, target: Call) -> BoxFuture<'static, Result<Bytes, Status>> {
        let is_hand_over = target.service == "stead.Host" && target.method == "HandOver";
        let (target, user) = match UserClaims::of(target, &self.call.request) {
            Ok(meant) => meant,
            Err(status) => return std::future::ready(Err(status)).boxed(),
        };
        if is_hand_over {
            let RunningCall { request, link, .. } = &*self.call;
            let target = self.call.request_as(target, user);
            let ticket = target.and_then(|target| link.hand_over.prepare(request, target));
            return std::future::ready(ticket).boxed();
        }
        let turn = OptionFuture::from(self.lane(&target).map(take_turn));
        let call = self.call.clone();
        async move {
            let _turn = turn.await;
            call.call(target, user).await
        }
        .boxed()
    }

    fn sleep(&mut self, duration: Duration) -> BoxFuture<'static, Result<(), CallerGone>> {
        let deadline = self.call.request.deadline;
        if duration == Duration::from_millis(UNTIL_GONE_MS) {
            let link = self.call.link.clone();
            return Box::pin(async move {
                _ = tokio::time::timeout_at(deadline, link.gone()).await;
                let is_late = clock::now() >= deadline;
                Err(if is_late { CallerGone::DeadlineExceeded } else { CallerGone::Cancelled })
            });
        }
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

    fn body_bytes(&self) -> usize {
        self.call.link.body_bytes()
    }

    fn address_requests(&self) -> usize {
        self.call.link.address_requests()
    }

    fn gauges(&self) -> TaskGauges {
        let metrics = &self.call.actions.metrics;
        TaskGauges {
            tasks: metrics.action_tasks.clone(),
            open_bodies: metrics.action_open_bodies.clone(),
        }
    }

    fn printed(&mut self, text: String) {
        self.call.request.add_output("", Some(text));
    }

    fn add_metadata(&mut self, metadata: AnswerMetadata) {
        self.call.request.add_answer_metadata(Some(Box::new(metadata)));
    }
}

impl RunningCall {
    fn request_as(&self, target: Call, user: Option<UserClaims>) -> Result<Request, Status> {
        let Self { actions, request, .. } = self;
        let mut target = actions.request_for(request, target, false, request.deadline)?;
        if let Some(user) = user {
            user.apply(&mut target)?;
        }
        Ok(target)
    }

    async fn call(&self, target: Call, user: Option<UserClaims>) -> Result<Bytes, Status> {
        let Self { actions, request, link, .. } = self;
        let mut target = self.request_as(target, user)?;
        target.answer_metadata = request.answer_metadata.as_ref().map(|_| Arc::default());
        let added = target.answer_metadata.clone();
        let reply = actions.links.call_in_place(target).await;
        if let (Err(status), Some(added)) = (&reply, added)
            && let Some(header) = added.get().headers.into_iter().rfind(|it| it.0 == "retry-after")
        {
            *link.retry_after.lock() = Some((status.code, header));
        }
        reply
    }

    async fn receive(self: Arc<Self>) -> Result<Option<Bytes>, CallerGone> {
        let mut input = self.input.lock().await;
        let Some(messages) = &mut *input else {
            // A second read must not take a broken body for a whole one.
            let is_broken =
                self.request.service.handler().is_some() && self.link.broken.lock().is_some();
            return if is_broken { Err(CallerGone::Cancelled) } else { Ok(None) };
        };
        let idle = clock::now() + limits::STREAM_IDLE_MAX;
        let until = idle.min(self.request.deadline);
        let end = match tokio::time::timeout_at(until, messages.next()).await {
            Ok(Some(Ok(message))) => {
                self.actions.metrics.stream_messages_in.inc();
                *self.link.received_at.lock() = Some(clock::now());
                return Ok(Some(message));
            }
            Err(_) if clock::now() >= self.request.deadline => {
                return Err(CallerGone::DeadlineExceeded);
            }
            Ok(None) => {
                self.link.let_finish();
                Ok(None)
            }
            Ok(Some(Err(status))) => Err(self.request_broken(status)),
            Err(_) => Err(self.request_broken(idle_for("sent nothing"))),
        };
        *input = None;
        end
    }

    async fn send(
        &self,
        output: &Output,
        answer: Answer,
        effects: Option<DueEffects>,
    ) -> Result<Result<(), CallerGone>, String> {
        if let Some(effects) = effects
            && let Err(status) = effects.perform().await
        {
            return Ok(Err(self.gone(status)));
        }
        let message = match answer {
            Answer::None => return Ok(Ok(())),
            Answer::Reply(reply) => reply,
            Answer::Forward(call) => match self.actions.forward(&self.request, call, false).await {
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

    /// The contract tells the guest no reason, so its own errors would blame the caller's absence.
    fn request_broken(&self, status: Status) -> CallerGone {
        if status.code != Code::Cancelled {
            let text = format!(
                "the host has ended the request, which the code sees as a caller that is gone: {}\n",
                status.message
            );
            self.request.add_output("", Some(text));
        }
        self.gone(status)
    }

    fn gone(&self, status: Status) -> CallerGone {
        let gone = match status.code {
            Code::DeadlineExceeded => CallerGone::DeadlineExceeded,
            _ => CallerGone::Cancelled,
        };
        self.link.broken.lock().get_or_insert(status);
        self.link.signal();
        gone
    }
}

fn idle_for(what: &str) -> Status {
    let seconds = limits::STREAM_IDLE_MAX.as_secs();
    Status::new(Code::Cancelled, format!("the client {what} for {seconds} seconds"))
}
