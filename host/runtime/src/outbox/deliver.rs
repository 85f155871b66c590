//! One effect: from memory to its target, and on with its result.

mod first_attempt;
mod missing_target;
pub(super) mod of_action;
mod refusal;
mod step_result;

use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt;

use crate::limits;
use crate::outbox::awaited_steps;
use crate::outbox::clearance::CallClearance;
use crate::outbox::deliver::refusal::RefusedEffect;
use crate::outbox::effect::PendingEffect;
use crate::outbox::memory::Outbox;
use crate::request::{CallError, Request, SentBy};
use crate::schedules::{ScheduleStep, is_schedule};
use stead_common::account::{self, DropReason, DroppedWork, OwedWork};
use stead_common::trace::SpanKind;
use stead_common::{Address, CallChain, Code, Repeater, Status, Verdict, clock, text};
use stead_journal::{AttemptError, FailureKind, ShardChange, ShardWrite, StoredCall};
use stead_registry::kind::call::{ACTIONS_JOURNAL, IdempotencyKey, KEY_OF};
use stead_registry::kind::workflow;
use stead_registry::output::OutputEntry;
use stead_registry::{Kind, SUBSCRIPTIONS_JOURNAL};
use stead_wasm::Call;

/// What came of a try.
enum Tried {
    /// The target has answered, perhaps with a rejection. Another try would not change that.
    Ended(Result<Bytes, Status>),
    /// Any other failure.
    Failed(Status),
    /// The shard's next owner delivers it.
    NotOurs,
}

impl Tried {
    fn of(result: Result<Bytes, Status>) -> Self {
        match result {
            Err(status) if status.verdict() != Verdict::Final => Self::Failed(status),
            result => Self::Ended(result),
        }
    }
}

/// Effects that a command waits for skip both semaphores; the limit on commands in hand bounds them
/// already.
pub(super) async fn deliver(outbox: &Arc<Outbox>, mut effect: PendingEffect) {
    let to_service = outbox.at_once_to(&effect.call.service);
    let waiting_command = effect.waiting_command.take();
    let mut _permits = None;
    if waiting_command.is_none() {
        // Never closed.
        let to_service = to_service.acquire().await.ok();
        _permits = Some((to_service, outbox.at_once.acquire().await.ok()));
    }
    // Tens of thousands of tasks may wait for a permit, and this future has kilobytes.
    Box::pin(deliver_now(outbox, effect)).await;
    if let Some(command) = waiting_command {
        // It may have gone away.
        let _ = command.send(());
    }
}

async fn deliver_now(outbox: &Arc<Outbox>, mut effect: PendingEffect) {
    let is_called = effect.result.is_none();
    match outbox.clearance(&effect).await {
        Ok(CallClearance::Granted) => {}
        Ok(CallClearance::Withdrawn(status)) => {
            effect.result = Some(Err(status));
            effect.is_withdrawn = true;
        }
        Ok(CallClearance::Erased) => return outbox.forget([effect.to_ref()]),
        Ok(CallClearance::NotNow) => return outbox.release([effect.to_ref()]),
        Ok(CallClearance::Behind) => return outbox.wait_in_line(effect),
        Err(_) => return outbox.start_in(effect, limits::OUTBOX_RETRY_AFTER),
    }
    let is_before_start = effect.places.as_mut().is_some_and(|places| places.begin_attempt());
    let tried = match effect.result.take() {
        Some(result) => Tried::Ended(result),
        None => call(outbox, &effect).await,
    };
    if let Some(permit) = effect.permit.take()
        && let Tried::Failed(status) = &tried
    {
        permit.failed(status);
    }
    if outbox.drop_if_cancelled(&effect) {
        return;
    }
    let mut dropped = None;
    let result = match tried {
        // The broker no longer has it, so only an operator may drop it.
        Tried::Ended(Err(status)) if is_message(&effect) => {
            return failed(outbox, effect, status).await;
        }
        Tried::Ended(Err(status)) if effect.is_erased_compensation(&status) => Err(status),
        Tried::Ended(Err(status)) if is_before_start && status.code == Code::NotFound => {
            if let Some(places) = &mut effect.places {
                places.await_start();
            }
            return outbox.wait_in_line(effect);
        }
        Tried::Ended(Ok(_)) if is_called && awaited_steps::awaits_end(outbox, &effect) => {
            return awaited_steps::wait(outbox, effect);
        }
        Tried::Ended(Err(status)) if is_called && effect.call.result_to.is_some() => {
            let (runner, source, call) = (&outbox.commands.runner, &effect.source, &effect.call);
            let live = runner.registry.live();
            Box::pin(workflow::after_rejection(&runner.journal, &live, source, call, status)).await
        }
        Tried::Ended(Err(status)) if is_called => {
            let runner = &outbox.commands.runner;
            let live = runner.registry.live();
            match Box::pin(refusal::judge(&runner.journal, &live, &effect.call, &status)).await {
                RefusedEffect::Rejected => {}
                RefusedEffect::Dropped(work, reason) => dropped = Some((work, reason)),
                RefusedEffect::Failed(status) => return failed(outbox, effect, status).await,
            }
            Err(status)
        }
        Tried::Ended(result) => result,
        Tried::Failed(status) if status.is_wait() => {
            return outbox.postpone(effect, status.retry_after().unwrap_or_default());
        }
        Tried::Failed(status) if is_refused_by_stop(outbox, &status) => {
            effect.is_new = false;
            return outbox.start_in(effect, limits::OUTBOX_RETRY_AFTER);
        }
        Tried::Failed(_) if Box::pin(awaited_steps::has_started(outbox, &effect)).await => {
            return awaited_steps::wait(outbox, effect);
        }
        Tried::Failed(status) if missing_target::must_wait(outbox, &effect.call, &status) => {
            if !effect.has_waited {
                show(outbox, &effect, "is missing, so its call waits for a deploy", &status);
            }
            return missing_target::wait(outbox, effect);
        }
        // A workflow learns of each failure: it decides about another try.
        Tried::Failed(status) if effect.call.result_to.is_some() => Err(status),
        Tried::Failed(status) => return failed(outbox, effect, status).await,
        Tried::NotOurs => return outbox.release([effect.to_ref()]),
    };
    effect.places = None;
    finish(outbox, effect, result, dropped).await;
}

/// A node that stops refuses calls for seconds, while its timers still fire. A step could use up all its attempts on that.
fn is_refused_by_stop(outbox: &Outbox, status: &Status) -> bool {
    let is_stopping = outbox.commands.limiter.is_closed();
    is_stopping && status.code == Code::Unavailable && !status.is_rejection()
}

/// Ends an effect that has its result.
async fn finish(
    outbox: &Arc<Outbox>,
    mut effect: PendingEffect,
    result: Result<Bytes, Status>,
    dropped: Option<(OwedWork, DropReason)>,
) {
    // The turn may run on this task, and its panic would leave the later effects of the lane waiting for ever.
    let handed = AssertUnwindSafe(hand_back(outbox, &effect, &result)).catch_unwind().await;
    match handed.unwrap_or_else(|_| Tried::Failed(Status::internal("the host panicked"))) {
        Tried::Ended(_) => {
            match (&result, dropped) {
                (Err(status), Some((work, reason))) => {
                    report_drop(outbox, &effect, status, work, reason)
                }
                _ => report_end(outbox, &effect, result.as_ref().err()),
            }
            outbox.delivered.lock().push(effect.to_ref());
            outbox.signals.delivered.notify_one();
        }
        Tried::Failed(status) => {
            Box::pin(step_result::keep(outbox, &mut effect, &result)).await;
            effect.result = Some(result);
            failed(outbox, effect, status).await;
        }
        Tried::NotOurs => outbox.release([effect.to_ref()]),
    }
}

fn is_message(effect: &PendingEffect) -> bool {
    effect.source.journal.as_str() == SUBSCRIPTIONS_JOURNAL
}

fn is_of_action(effect: &PendingEffect) -> bool {
    effect.source.journal.as_str() == ACTIONS_JOURNAL
}

/// The entity whose erasure would drop the effect, and so drops the effects of the action that it calls.
fn cause_of(effect: &PendingEffect) -> Option<&Address> {
    if is_of_action(effect) {
        return effect.call.cause.as_deref();
    }
    (!effect.call.outlives_erasure && !is_schedule(&effect.source)).then_some(&effect.source)
}

async fn call(outbox: &Arc<Outbox>, effect: &PendingEffect) -> Tried {
    if is_message(effect) {
        let caller = outbox.commands.links.wait().await.message_caller.clone();
        return Tried::of(caller.call_again(effect.source.id.to_arc(), &effect.call).await);
    }
    let StoredCall { service, method, payload, metadata, hops, through, .. } = effect.call.clone();
    let target = Call { service, method, payload, metadata };
    let mut request = match Request::to(&outbox.commands.runner.registry.live(), target) {
        Ok(request) => request,
        Err(status) => return Tried::Failed(status),
    };
    if is_schedule(&effect.source) {
        // The host has written it, so its reserved names stay.
        request.metadata.clone_from(&effect.call.metadata);
    }
    if request.method.until_ended() {
        request.metadata.push((workflow::WITHOUT_WAIT.into(), String::new()));
    }
    let own_key = match effect.own_key() {
        Some(key) if is_of_action(effect) => {
            let owner = effect.call.metadata.iter().find(|(name, _)| name == KEY_OF);
            request.metadata.extend(owner.cloned());
            Some(IdempotencyKey::of_action(key.into()))
        }
        key => key.map(|key| IdempotencyKey::own(&effect.source, key)),
    };
    let repeater = match effect.own_key().filter(|_| effect.call.result_to.is_some()) {
        Some(key) => Repeater::step(&effect.source, key, effect.id.random()),
        None => Repeater::Effect { effect: effect.id.random() },
    };
    if let Some(permit) = &effect.permit {
        permit.begin();
        request.sent_by = SentBy::Permitted;
    }
    // An effect before it may have had the same key of its own.
    let is_fresh = effect.is_untried() && own_key.is_none();
    let now = clock::now();
    let cause = (request.service.kind == Kind::Action).then(|| cause_of(effect)).flatten();
    let deadline = now + Duration::from_millis(effect.call.timeout_ms);
    let request = Request {
        idempotency_key: Some(own_key.unwrap_or_else(|| IdempotencyKey::of_effect(effect.id))),
        fresh: is_fresh.then_some(effect.fence),
        deadline,
        request_id: effect.call.request_id.as_str().into(),
        trace: effect.trace(),
        chain: CallChain::of(hops, through)
            .repeated_by(Some(repeater))
            .compensating(effect.call.is_compensation)
            .with_origin(effect.call.time_of_origin())
            .caused_by(cause.zip(Some(now))),
        ..request
    };
    let reply = tokio::time::timeout_at(deadline, outbox.commands.links.call(request)).await;
    match reply {
        Ok(Err(status)) if effect.is_erased_compensation(&status) => Tried::Ended(Err(status)),
        Ok(result) => Tried::of(result),
        Err(_) => Tried::Failed(Status::deadline_exceeded("the function did not answer in time")),
    }
}

/// Gives the result to the workflow or the schedule that asked for it. The effect is over once that has it,
/// or if none waits.
async fn hand_back(
    outbox: &Arc<Outbox>,
    effect: &PendingEffect,
    result: &Result<Bytes, Status>,
) -> Tried {
    let over = Tried::Ended(Ok(Bytes::new()));
    if is_schedule(&effect.source) {
        let rejection = result.as_ref().err().map(error_text);
        let step = ScheduleStep::Ended { effect: effect.id, rejection };
        return match outbox.schedules.take(&effect.source, step).await {
            Ok(()) => over,
            Err(CallError::NotHere) => Tried::NotOurs,
            Err(CallError::Status(status)) => Tried::Failed(status),
        };
    }
    let Some(token) = &effect.call.result_to else { return over };
    let live = outbox.commands.runner.registry.live();
    let Some(service) = live.by_journal(&effect.source.journal) else {
        return Tried::Failed(Status::unimplemented("the workflow is no longer deployed"));
    };
    let Some(method) = service.result() else {
        return Tried::Failed(Status::unimplemented("its journal no longer belongs to a workflow"));
    };
    let payload = step_result::payload(&live, effect, token, result);
    let mut request = Request {
        idempotency_key: Some(IdempotencyKey::of_result(effect.id)),
        deadline: clock::now() + limits::EFFECT_TIMEOUT_DEFAULT,
        request_id: effect.call.request_id.as_str().into(),
        trace: effect.trace(),
        sent_by: SentBy::Effect(effect.id, effect.fence),
        // After a restore, the steps that follow are repeated too.
        chain: CallChain::default().with_origin(effect.call.time_of_origin()),
        fresh: effect.is_untried().then_some(effect.fence),
        ..Request::new(service.clone(), method.clone(), payload)
    };
    let span = request.span(SpanKind::Internal, "result ");
    request.trace = span.trace();
    match outbox.commands.deliver(&request, &effect.source).await {
        Ok(_) => over,
        Err(CallError::NotHere) => Tried::NotOurs,
        // A receipt says that the workflow had the result before it was erased or restored.
        Err(CallError::Status(status))
            if status.is_rejection() && status.code == Code::FailedPrecondition =>
        {
            over
        }
        Err(CallError::Status(status)) => {
            let reason = format!("its result could not be given back: {}", status.message);
            Tried::Failed(Status { message: reason, ..status })
        }
    }
}

fn report_end(outbox: &Outbox, effect: &PendingEffect, error: Option<&Status>) {
    let StoredCall { service, method, request_id, .. } = &effect.call;
    match error {
        None => outbox.count("delivered"),
        Some(status) if effect.is_withdrawn || effect.is_erased_compensation(status) => {
            outbox.count("dropped")
        }
        Some(status) if status.verdict() == Verdict::Final => {
            tracing::warn!(
                source = %effect.source, effect = %effect.id, service, method, %status, request_id,
                "an effect was rejected"
            );
            show(outbox, effect, "rejected the effect", status);
            outbox.count("rejected");
        }
        Some(status) => {
            tracing::info!(
                source = %effect.source, effect = %effect.id, service, method, %status, request_id,
                "an attempt of a step failed"
            );
            show(outbox, effect, "failed", status);
            outbox.count("failed");
        }
    }
}

fn report_drop(
    outbox: &Outbox,
    effect: &PendingEffect,
    status: &Status,
    work: OwedWork,
    reason: DropReason,
) {
    let dropped = DroppedWork { work, reason, count: 1, owner: &effect.call.service };
    account::note_dropped(&outbox.commands.runner.metrics, dropped);
    outbox.count("dropped");
    // The error names its entity.
    if reason != DropReason::Erasure {
        show(outbox, effect, "can no longer take the effect, which is dropped", status);
    }
}

/// Has `stead logs` show what the target did, because no caller learns of it.
fn show(outbox: &Outbox, effect: &PendingEffect, what: &str, status: &Status) {
    let (live, id) = (outbox.commands.runner.registry.live(), effect.source.id.as_str());
    let (source, entity_id) = match id.split_once('/') {
        Some((service, _)) if is_of_action(effect) || is_schedule(&effect.source) => {
            (live.services.get(service), "")
        }
        _ => (live.by_journal(&effect.source.journal), id),
    };
    let Some(source) = source else { return };
    let StoredCall { service, method, request_id, .. } = &effect.call;
    source.output.add(OutputEntry {
        service: source.name.to_arc(),
        entity_id: entity_id.into(),
        during: "effect".into(),
        request_id: request_id.as_str().into(),
        text: format!("{service}/{method} {what}: {}", error_text(status)),
        ..OutputEntry::default()
    });
}

/// The failure would otherwise show only as a dead letter, many minutes later. Some later attempts show too, because
/// the error may change, and a restart empties the output.
fn show_attempt(outbox: &Outbox, effect: &PendingEffect, status: &Status) {
    const SHOWN_EVERY: u32 = 5;
    let attempt = effect.tries;
    if attempt == 1 && status.code == Code::Unimplemented {
        show(outbox, effect, "cannot take the effect", status);
    } else if attempt == 1 || attempt.is_multiple_of(SHOWN_EVERY) {
        show(outbox, effect, &format!("failed at attempt {attempt}, and is retried"), status);
    }
}

async fn failed(outbox: &Outbox, mut effect: PendingEffect, status: Status) {
    effect.tries = effect.tries.saturating_add(1);
    effect.is_new = false;
    let StoredCall { service, method, request_id, .. } = &effect.call;
    outbox.count("failed");
    tracing::info!(
        source = %effect.source, effect = %effect.id, service, method, tries = effect.tries, %status,
        request_id, "an effect failed"
    );
    // A dead letter leaves memory, so the store must have its result.
    let is_whole = effect.offered.as_ref().is_none_or(|it| it.is_stored);
    if is_whole && (effect.tries >= outbox.tries_max || !status.may_pass()) {
        return give_up(outbox, effect, status).await;
    }
    show_attempt(outbox, &effect, &status);
    let runner = &outbox.commands.runner;
    let wait =
        status.retry_pause(effect.tries, limits::EFFECT_BACKOFF_MIN, limits::EFFECT_BACKOFF_MAX);
    let change = ShardChange::EffectLater {
        id: effect.id,
        tries: effect.tries,
        due_ms: clock::unix_ms() + wait.as_millis() as u64,
        error: attempt_error(&effect, &status),
    };
    // Not waited for: it is for operators, and for the next owner of the shard.
    let _ = runner.journal.shard_write(ShardWrite { fence: effect.fence, change });
    retry_in(outbox, effect, wait);
}

fn retry_in(outbox: &Outbox, effect: PendingEffect, wait: Duration) {
    if outbox.is_stopped() {
        return;
    }
    outbox.state.lock().retries.insert((clock::now() + wait, effect.id), effect);
    outbox.signals.retry.notify_one();
}

/// Makes an effect a dead letter, which waits for an operator.
async fn give_up(outbox: &Outbox, effect: PendingEffect, status: Status) {
    let change = ShardChange::EffectDeadLetter {
        id: effect.id,
        tries: effect.tries,
        error: attempt_error(&effect, &status),
    };
    let write = ShardWrite { fence: effect.fence, change };
    let _giving_up = outbox.giving_up.read().await;
    if outbox.commands.runner.journal.shard_write(write).wait().await.is_err() {
        return match outbox.commands.serves(effect.fence) {
            true => retry_in(outbox, effect, limits::EFFECT_BACKOFF_MAX),
            false => outbox.release([effect.to_ref()]),
        };
    }
    outbox.count("dead_letter");
    // Older alerts watch this label.
    outbox.count("parked");
    let StoredCall { service, method, request_id, .. } = &effect.call;
    tracing::error!(
        source = %effect.source, effect = %effect.id, service, method, tries = effect.tries, %status,
        request_id, "an effect ran out of tries and is a dead letter now"
    );
    show(
        outbox,
        &effect,
        &format!("failed, and its call is the dead letter {}", effect.id),
        &status,
    );
    outbox.forget([effect.to_ref()]);
}

/// Once the target has responded, a crash is that of the workflow which gets the result.
fn attempt_error(effect: &PendingEffect, status: &Status) -> AttemptError {
    match effect.result {
        Some(_) => AttemptError::of(status),
        None if status.retry_after().is_some() => {
            AttemptError { kind: FailureKind::RetryAfter, text: error_text(status) }
        }
        None => error_text(status).into(),
    }
}

/// As much of an error as the store keeps.
fn error_text(status: &Status) -> String {
    text::clip(&status.to_string(), limits::EFFECT_ERROR_BYTES_MAX).to_owned()
}
