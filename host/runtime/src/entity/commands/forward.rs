//! The end of a command that waits for other functions: its synchronous effects, and its forward.

use std::time::Duration;

use bytes::Bytes;
use tokio::sync::oneshot;

use crate::entity::answer::AfterCommit;
use crate::entity::commands::Commands;
use crate::entity::key_owner::KeyOwner;
use crate::request::{CallError, Request};
use stead_common::account::{DropReason, DroppedWork, OwedWork, note_dropped};
use stead_common::clock::{self, Instant};
use stead_common::telemetry::{Metrics, ResultLabels};
use stead_common::{Address, Code, FailureOrigin, Repeater, Status};
use stead_registry::descriptor::{WorkflowRole, has_no_side_effects, workflow_role};
use stead_registry::kind::call::{IdempotencyKey, KEY};
use stead_registry::{Kind, Live, Method};
use stead_wasm::{Answer, AnswerMetadata, Call};

impl Commands {
    pub(super) async fn finish_elsewhere(
        &self,
        answer: Answer,
        synchronous_effects: Vec<oneshot::Receiver<()>>,
        after_commit: &AfterCommit,
        request: &Request,
        address: &Address,
    ) -> Result<Bytes, CallError> {
        // An erasure drops the effects that its entity has caused, except those of the command that erases it.
        let erases = matches!(after_commit, AfterCommit::FinishErasure(_));
        let cause = if erases { None } else { Some((address, clock::now())) };
        let finished = async {
            tried_once(synchronous_effects, request.deadline).await?;
            match answer {
                Answer::Reply(reply) => Ok(reply),
                Answer::None => Ok(Bytes::new()),
                Answer::Forward(call) => self.forward(call, request, address, cause).await,
            }
        };
        finished.await.map_err(|mut status| {
            status.follows_change |= !after_commit.is_from_memory();
            status.into()
        })
    }

    /// Has another function answer a command of `source`.
    async fn forward(
        &self,
        call: Call,
        request: &Request,
        source: &Address,
        cause: Option<(&Address, Instant)>,
    ) -> Result<Bytes, Status> {
        let from = &request.method.path;
        let target = format!("{}/{}", call.service, call.method);
        let result = match forwarded(&self.runner.registry.live(), call, request, source) {
            Ok(mut forwarded) => {
                forwarded.chain = forwarded.chain.caused_by(cause);
                let ignores_keys =
                    matches!(forwarded.service.kind, Kind::Action | Kind::Replicated);
                let method = forwarded.method.clone();
                let result = self.links.call(forwarded).await;
                if result.is_err() && ignores_keys && !has_no_side_effects(&method.descriptor) {
                    mark_failed_forward(request);
                }
                result.map_err(|status| {
                    failed_forward(&self.runner.metrics, request, &method, status)
                })
            }
            Err(_) => {
                tracing::error!(
                    from = &**from,
                    target,
                    request_id = &*request.request_id,
                    "a forward to a function that is not deployed"
                );
                let reason = format!("{from} forwards to {target}, which is not deployed");
                Err(Status::internal(reason).with_origin(FailureOrigin::PassedOn))
            }
        };
        let labels = ResultLabels { result: Code::of(&result).name() };
        self.runner.metrics.command_forwards.get_or_create(&labels).inc();
        result
    }
}

async fn tried_once(effects: Vec<oneshot::Receiver<()>>, deadline: Instant) -> Result<(), Status> {
    for effect in effects {
        // An effect that was not tried ends too. It stays in the outbox, as a failed one does.
        if tokio::time::timeout_at(deadline, effect).await.is_err() {
            return Err(Status::deadline_exceeded(
                "the deadline passed before the command's effects had ended; the command took \
                 effect, and its effects will",
            ));
        }
    }
    Ok(())
}

/// No code reads the result of an effect, so a workflow must not refuse its forward unnoticed. A timer's forward is
/// stored as an effect.
pub(crate) fn failed_forward(
    metrics: &Metrics,
    request: &Request,
    target: &Method,
    status: Status,
) -> Status {
    let is_of_effect = matches!(request.chain.repeater(), Some(Repeater::Effect { .. }));
    if !is_of_effect {
        return status;
    }
    match (workflow_role(&target.descriptor), status.code) {
        // The START may still be on its way.
        (WorkflowRole::Signal, Code::NotFound) => status.with_retry_after(Duration::ZERO),
        (WorkflowRole::Cancel, Code::NotFound) => early_cancel(),
        (WorkflowRole::Signal, Code::FailedPrecondition) if status.is_rejection() => {
            let dropped = DroppedWork {
                work: OwedWork::Signal,
                reason: DropReason::Cancellation,
                count: 1,
                owner: &target.path,
            };
            note_dropped(metrics, dropped);
            status
        }
        _ => status,
    }
}

/// Makes an effect a dead letter at once. The START may be on its way, but a retry could cancel a later workflow.
pub(crate) fn early_cancel() -> Status {
    Status::failed_precondition(
        "there was no workflow to cancel; retry the call if its START has come since, or else drop it",
    )
}

/// Tells the client that a retry would run the target again, although the command has a key.
fn mark_failed_forward(request: &Request) {
    let headers = vec![("stead-error".to_owned(), "forward".to_owned())];
    request.add_answer_metadata(Some(Box::new(AnswerMetadata { headers, trailers: Vec::new() })));
}

/// The call that answers a command in its entity's place, with the caller's metadata and deadline.
/// A command that is sent again with its key reaches the target again with the same key.
pub(super) fn forwarded(
    live: &Live,
    call: Call,
    request: &Request,
    source: &Address,
) -> Result<Request, Status> {
    let Call { service, method, payload, metadata: mut own } = call;
    let chosen = own.iter().find(|(name, _)| name == KEY).map(|(_, key)| key.clone());
    let again =
        || request.idempotency_key.as_deref().map(|key| IdempotencyKey::of_forward(source, key));
    let mut metadata = request.metadata.clone();
    metadata.retain(|(name, _)| own.iter().all(|(other, _)| other != name));
    metadata.append(&mut own);
    let mut target =
        Request::to(live, Call { service, method, payload, metadata })?.with_claims_of(request);
    if let Some(key) = &chosen {
        KeyOwner::pass_on(request, key, &mut target);
    }
    Ok(Request {
        idempotency_key: chosen.map(|key| IdempotencyKey::own(source, &key)).or_else(again),
        deadline: request.deadline,
        request_id: request.request_id.clone(),
        trace: request.trace.clone(),
        chain: request.chain.through(&request.method.path),
        consistency: request.consistency,
        has_timeout: request.has_timeout,
        answer_metadata: request.answer_metadata.clone(),
        writes: request.writes.clone(),
        ..target
    })
}
