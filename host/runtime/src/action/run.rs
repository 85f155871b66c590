//! One call, from the pool to its end.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;

use crate::action::caller_link::{CallerLink, LastingCall};
use crate::action::host_calls::{ActionCalls, RunningCall};
use crate::action::unstarted::{CallEffects, UnannouncedEffects};
use crate::action::{Actions, Inner, Input, Output};
use crate::entity::CrashReport;
use crate::limiter::LimitPermit;
use crate::limits;
use crate::request::{Request, SentBy};
use stead_common::telemetry::{CrashLabels, Gauged};
use stead_common::trace::SpanKind;
use stead_common::{Code, Status, clock};
use stead_wasm::limits::SLOW_CALL;
use stead_wasm::{
    ActionInstance, Answer, AnswerMetadata, CallStart, Conclusion, Failure, HostCalls, Pool,
    PoolError,
};

impl Actions {
    /// A call with one answer; the request streams if there is an input. If the future is dropped, a guest that has
    /// its whole request runs to its end.
    pub fn call(
        &self,
        request: Request,
        input: Option<Input>,
    ) -> impl Future<Output = Result<Bytes, Status>> + Send + use<> {
        let (actions, link) = (self.clone(), Arc::new(CallerLink::default()));
        // Work that the host repeats ends where it waits, or else it could overtake its next attempt.
        let lasts = request.sent_by == SentBy::Client || request.chain.repeater().is_none();
        let kept = lasts.then(|| link.clone());
        let running = Box::pin(async move {
            let _permit = match request.method.limit {
                Some(_) => actions.permit(&request).await?,
                None => None,
            };
            let started = clock::now();
            let (service, method) = (request.service.clone(), request.method.clone());
            let result = actions.inner.run(request, input, None, &link).await;
            let result = result.map(|reply| reply.unwrap_or_default());
            let metrics = method.metrics_of(&service.name, &actions.inner.metrics);
            metrics.answered(Code::of(&result), clock::now() - started);
            result
        });
        LastingCall { running: Some(running), link: kept }
    }

    /// A call whose answer streams into `output`. It has ended when this returns; dropping the
    /// future, or the output's other end, ends the guest where it waits.
    pub async fn stream(
        &self,
        request: Request,
        input: Option<Input>,
        output: Output,
    ) -> Result<(), Status> {
        let _permit = match request.method.limit {
            Some(_) => self.permit(&request).await?,
            None => None,
        };
        let open = Gauged::new(&self.inner.metrics.streams);
        let (service, method) = (request.service.clone(), request.method.clone());
        let result = self.inner.run(request, input, Some(output), &Arc::default()).await;
        drop(open);
        method.metrics_of(&service.name, &self.inner.metrics).ended(Code::of(&result));
        result.map(drop)
    }

    /// A call that the limit turns away has not run, so the method's metrics leave it out.
    pub(super) fn permit<'a>(
        &'a self,
        request: &'a Request,
    ) -> BoxFuture<'a, Result<Option<LimitPermit>, Status>> {
        Box::pin(async move {
            if request.sent_by == SentBy::Permitted {
                return Ok(None);
            }
            self.inner.limiter.admit(request).await
        })
    }
}

impl Inner {
    pub(super) async fn run(
        self: &Arc<Self>,
        mut request: Request,
        input: Option<Input>,
        output: Option<Output>,
        link: &Arc<CallerLink>,
    ) -> Result<Option<Bytes>, Status> {
        let mut span = request.span(SpanKind::Internal, "run ");
        request.trace = span.trace();
        let result = self.run_within(request, input, output, link).await;
        span.answered(&result);
        result
    }

    async fn run_within(
        self: &Arc<Self>,
        request: Request,
        input: Option<Input>,
        output: Option<Output>,
        link: &Arc<CallerLink>,
    ) -> Result<Option<Bytes>, Status> {
        let _in_hand = self.admit(&request.service)?;
        let Some(pool) = request.service.action_pool() else {
            let name = &request.service.name;
            return Err(Status::internal(format!("{name} is no service of actions")));
        };
        let until = request.deadline + limits::ACTION_GRACE;
        let pool = pool.clone();
        // A handler's request may be a POST, and proxies and clients repeat one after a 503.
        let streams = output.is_some() && request.service.handler().is_none();
        tokio::select! {
            biased;
            ended = tokio::time::timeout_at(until, self.serve(&pool, request, input, output, link)) => {
                ended.unwrap_or_else(|_| Err(late()))
            }
            () = self.stop.cancelled() => Err(cut_off(streams)),
        }
    }

    async fn serve(
        self: &Arc<Self>,
        pool: &Pool<ActionInstance>,
        mut request: Request,
        input: Option<Input>,
        output: Option<Output>,
        link: &Arc<CallerLink>,
    ) -> Result<Option<Bytes>, Status> {
        let patience = (clock::now() + limits::CALL_DEADLINE_DEFAULT).min(request.deadline);
        let (mut instance, place) = match pool.take(patience).await {
            Ok(taken) => taken,
            Err(error @ PoolError::Full { .. }) => {
                return Err(Status::resource_exhausted(format!("{error}; try again later")));
            }
            Err(PoolError::Failed(failure)) => return Err(self.crashed(&request, "", &failure)),
        };
        let (seed, random_id) = (self.seeds.next_u64(), || self.seeds.next_u64());
        let command = request.command(clock::unix_ms(), seed, random_id);
        // Its queries see its own commands, whoever has called it.
        request.writes.get_or_insert_default();
        let request = Arc::new(request);
        let output = output.map(Arc::new);
        let is_handler = request.service.handler().is_some();
        if input.is_none() || is_handler {
            link.let_finish();
        }
        let shared = instance.waits().then(|| {
            Arc::new(RunningCall {
                actions: self.clone(),
                request: request.clone(),
                input: input.into(),
                output: output.clone(),
                link: link.clone(),
                effects: CallEffects::new(self.clone(), request.clone()),
            })
        });
        let host_calls =
            shared.clone().map(|call| Box::new(ActionCalls::new(call)) as Box<dyn HostCalls>);
        let service = request.service.name.as_str();
        let mut running = Duration::ZERO;
        let mut permit = request.service.worker_permit().await;
        let unannounced = UnannouncedEffects::of(&request);
        let handled = {
            let starter = instance.starter();
            let mut call = pin!(instance.handle(service, &command, host_calls));
            // While the guest waits, nobody polls.
            poll_fn(|cx| {
                let mut began = clock::now();
                let yield_at = began + SLOW_CALL;
                loop {
                    let start = CallStart::now();
                    let polled = std::mem::take(&mut permit).run(|| call.as_mut().poll(cx));
                    let took = clock::now() - began;
                    request.service.call_ended(start, took);
                    running += took;
                    if polled.is_ready() || !starter.begin() {
                        return polled;
                    }
                    began = clock::now();
                    // A guest whose calls all end at once must not keep the worker.
                    if began >= yield_at {
                        cx.waker().wake_by_ref();
                        return polled;
                    }
                }
            })
            .await
        };
        request.method.metrics_of(&request.service.name, &self.metrics).ran(running, 0);
        // The action passes a failure on. A header of its own comes later, and so counts.
        if let Ok(Conclusion { answer: Err(rejection), .. }) = &handled
            && let Some((_, header)) = link.retry_after.lock().take_if(|it| it.0 == rejection.code)
        {
            let metadata = AnswerMetadata { headers: vec![header], trailers: Vec::new() };
            request.add_answer_metadata(Some(Box::new(metadata)));
        }
        request.add_answer_metadata(instance.take_answer_metadata());
        request.add_output("", instance.take_output());
        let Conclusion { answer, effects } = match handled {
            Ok(conclusion) => conclusion,
            Err(failure) => {
                link.note_work();
                let status = link
                    .refusal_of_body(&request, &failure)
                    .unwrap_or_else(|| instance.explain(self.crashed(&request, "", &failure)));
                drop(instance);
                drop(place);
                if let Some(left) = shared.and_then(|call| call.effects.take_left()) {
                    // The caller learns of the crash, and the log has any loss.
                    _ = left.perform().await;
                }
                return Err(status);
            }
        };
        unannounced.concluded();
        let answer = answer.map_err(|rejection| {
            for_visitor(&request, instance.explain(rejection.into()), instance.lacks_grant())
        });
        let has_acted = !effects.is_empty() || instance.has_reached_out();
        if is_handler && (has_acted || matches!(answer, Ok(Answer::Forward(_)))) {
            link.note_work();
        }
        place.keep(instance);
        if let Some(call) = shared {
            let due = call.effects.hand_over(effects);
            drop(call);
            if let Some(due) = due {
                due.perform().await?;
            }
        } else if !effects.is_empty() {
            self.perform(&request, effects, Arc::default()).await?;
        }
        if let Some(status) = link.broken.lock().clone() {
            return Err(status);
        }
        match answer? {
            Answer::Reply(last_piece) if is_handler => Ok(Some(last_piece)),
            answer => self.conclude(&request, answer, has_acted, output.as_deref()).await,
        }
    }

    /// What the guest's answer means for the caller.
    async fn conclude(
        self: &Arc<Self>,
        request: &Request,
        answer: Answer,
        has_acted: bool,
        output: Option<&Output>,
    ) -> Result<Option<Bytes>, Status> {
        if clock::now() >= request.deadline {
            return Err(late());
        }
        let message = match answer {
            Answer::Reply(reply) => reply,
            Answer::Forward(call) => self.forward(request, call, has_acted).await?,
            Answer::None if output.is_some() => return Ok(None),
            Answer::None => Bytes::new(),
        };
        if let Err(reason) = request.method.response.check(&message) {
            return Err(self.crashed(request, "", &Failure::Malformed { reason }));
        }
        let Some(output) = output else { return Ok(Some(message)) };
        match tokio::time::timeout_at(request.deadline, output.send(message)).await {
            Ok(Ok(())) => {
                self.metrics.stream_messages_out.inc();
                Ok(None)
            }
            Ok(Err(_)) => Err(Status::new(Code::Cancelled, "the caller went away")),
            Err(_) => Err(late()),
        }
    }

    pub(super) fn crashed(&self, request: &Request, entity_id: &str, failure: &Failure) -> Status {
        let (service, method) = (request.service.name.to_arc(), &request.method.name);
        let report = CrashReport::of(failure, format!("handle {method}"));
        report.add_output(&request.service, entity_id, request.request_id.clone());
        let what = if entity_id.is_empty() { "action" } else { "entity" };
        if let Some(left_out) = self.crash_warnings.admit(&service, clock::now()) {
            tracing::warn!(
                service = &*service,
                what = report.what,
                during = report.during,
                reason = report.reason,
                request_id = &*request.request_id,
                left_out,
                entity_id,
                "{what} crashed"
            );
        }
        let labels = CrashLabels { service: service.clone(), what: report.what };
        self.metrics.crashes.get_or_create(&labels).inc();
        let mut crashes = self.crashes.lock();
        if crashes.len() < limits::CRASH_REPORTS_MAX || crashes.contains_key(&service) {
            crashes.insert(service, report);
        }
        failure.to_status(|| match request.service.handler() {
            Some(it) => format!("the handler of {} crashed; `stead logs` shows why", it.prefix),
            None => format!("the {what} crashed while it handled {method}; `stead logs` shows why"),
        })
    }
}

/// Anybody may call a handler, so a fault that is meant for the operator, such as a missing secret, goes to `stead logs`.
fn for_visitor(request: &Request, status: Status, lacks_grant: bool) -> Status {
    let is_for_operator =
        status.code == Code::Internal || status.code == Code::PermissionDenied && lacks_grant;
    match request.service.handler() {
        Some(handler) if is_for_operator && status.is_passed_on() => {
            request.add_output("", Some(format!("{}\n", status.message)));
            let prefix = &handler.prefix;
            Status::internal(format!("the handler of {prefix} failed; `stead logs` shows why"))
        }
        _ => status,
    }
}

/// What the action has done so far stays done. The reader of a stream comes again at UNAVAILABLE.
fn cut_off(streams: bool) -> Status {
    Status::new(
        if streams { Code::Unavailable } else { Code::Unknown },
        "the node is stopping and has ended the action, which may have taken effect; a retry runs \
         it again",
    )
}

fn late() -> Status {
    Status::deadline_exceeded("the call took longer than its deadline allows")
}
