//! Steps that wait for the end of another workflow. That may take days, so they hold no permit and no lane, and use no
//! attempt. The effect stays in the store meanwhile, and the next owner of its shard waits again.
//!
//! A waiting step still counts towards its service's share of the node's effects. So tens of thousands of parents that
//! wait for children of their own service on one node can hold up the children's steps. Children in another service
//! avoid that.

use std::sync::Arc;

use bytes::Bytes;

use crate::limits::{EFFECT_BACKOFF_MAX, EFFECT_BACKOFF_MIN, LIVE_READ_MAX, LIVE_RETRY_MAX};
use crate::outbox::deliver::deliver;
use crate::outbox::effect::PendingEffect;
use crate::outbox::memory::Outbox;
use crate::request::{LiveRead, Request};
use stead_common::{CallChain, Code, Status, backoff, clock};
use stead_journal::{OutboxRow, StoreError, StoredCall};
use stead_registry::kind::workflow::{self, StepFate};

/// The read that returns at the end of the workflow, if the call is such a step.
fn read_of_end(outbox: &Outbox, call: &StoredCall) -> Option<Request> {
    call.result_to.as_ref()?;
    let live = outbox.commands.runner.registry.live();
    let (service, method) =
        live.method(&call.service, &call.method).filter(|it| it.1.until_ended())?;
    Some(Request {
        live: Some(LiveRead::default()),
        deadline: clock::now() + LIVE_READ_MAX,
        request_id: call.request_id.as_str().into(),
        ..Request::new(service.clone(), method.clone(), call.payload.clone())
    })
}

pub(super) fn awaits_end(outbox: &Outbox, effect: &PendingEffect) -> bool {
    read_of_end(outbox, &effect.call).is_some()
}

/// Whether the step only has to wait, although its call has failed. The next owner of a shard repeats the call, perhaps
/// while the child's shard has no owner yet.
pub(super) async fn has_started(outbox: &Outbox, effect: &PendingEffect) -> bool {
    let runner = &outbox.commands.runner;
    let live = runner.registry.live();
    awaits_end(outbox, effect)
        && workflow::has_started_child(&runner.journal, &live, &effect.source, &effect.call).await
}

/// Takes a step whose workflow has started, and delivers it again when it has its result.
pub(super) fn wait(outbox: &Arc<Outbox>, mut effect: PendingEffect) {
    let outbox = outbox.clone();
    effect.places = None;
    outbox.expect_wait(effect.id);
    stead_common::spawn(async move {
        let (owned_shards, fence) = (&outbox.commands.runner.owned_shards, effect.fence);
        let result = tokio::select! {
            result = end(&outbox, &effect) => result,
            result = unwanted(&outbox, &effect) => result,
            () = owned_shards.left(fence.shard, fence.epoch) => return outbox.release([effect.to_ref()]),
        };
        // The other workflow has started, so the step must be compensated.
        let result =
            result.map(|it| it.map_err(|status| Status { follows_change: true, ..status }));
        if result.is_some() {
            effect.result = result;
            deliver(&outbox, effect).await;
        }
    });
}

/// The step waits for such a method to come back, as any other step does.
fn is_removed(outbox: &Outbox, call: &StoredCall) -> bool {
    outbox.commands.runner.registry.live().has_removed(&call.service, &call.method)
}

/// None if the node stops.
async fn end(outbox: &Outbox, effect: &PendingEffect) -> Option<Result<Bytes, Status>> {
    let mut failures = 0;
    while !outbox.is_stopped() {
        let Some(read) = read_of_end(outbox, &effect.call) else {
            if is_removed(outbox, &effect.call) {
                failures += 1;
                tokio::time::sleep(backoff(failures, EFFECT_BACKOFF_MIN, EFFECT_BACKOFF_MAX)).await;
                continue;
            }
            return Some(Err(Status::unavailable(
                "a deployment has changed the method for which the step waited",
            )));
        };
        let PendingEffect { source, call, .. } = effect;
        let chain = CallChain::default().repeated_by(workflow::work_of_step(source, call));
        match outbox.commands.links.call(Request { chain, ..read }).await {
            Err(status) if status.code == Code::NotFound => {
                let runner = &outbox.commands.runner;
                let live = runner.registry.live();
                Box::pin(workflow::note_lost_result(&runner.journal, &live, source, call)).await;
                return Some(Err(status));
            }
            Err(status) if status.is_rejection() => return Some(Err(status)),
            Err(Status { code: Code::DeadlineExceeded, .. }) => failures = 1,
            Err(Status {
                code: Code::Unknown | Code::Unavailable | Code::ResourceExhausted | Code::Aborted,
                ..
            }) => failures += 1,
            Err(_) if is_removed(outbox, &effect.call) => failures += 1,
            result => return Some(result),
        }
        tokio::time::sleep(backoff(failures, EFFECT_BACKOFF_MIN, EFFECT_BACKOFF_MAX)).await;
    }
    None
}

/// Returns when the step's own workflow waits no longer. None if that was erased.
async fn unwanted(outbox: &Outbox, effect: &PendingEffect) -> Option<Result<Bytes, Status>> {
    let journal = &outbox.commands.runner.journal;
    let stops = journal.change_watchers().watch_stops(&effect.source);
    while !outbox.drop_if_cancelled(effect) {
        let count = stops.count();
        match workflow::step_fate(journal, &effect.source, &effect.call).await {
            Ok(StepFate::Awaited) => {
                _ = tokio::time::timeout(LIVE_READ_MAX, stops.after(count)).await
            }
            Ok(StepFate::Abandoned | StepFate::Withdrawn | StepFate::Void) => {
                return Some(Err(Status::new(
                    Code::Cancelled,
                    "the step waits no longer; the other workflow continues",
                )));
            }
            Err(_) => tokio::time::sleep(LIVE_RETRY_MAX).await,
        }
    }
    None
}

/// Whether an effect only waits for a workflow, so that the clock of a test host may move.
pub(super) async fn is_at_rest(outbox: &Outbox, row: &OutboxRow) -> Result<bool, StoreError> {
    let Some(Ok(awaited)) = read_of_end(outbox, &row.call).map(|read| read.address()) else {
        return Ok(false);
    };
    let journal = &outbox.commands.runner.journal;
    Ok(journal.workflow(&awaited).await?.is_some_and(|it| !it.state.has_ended())
        && workflow::step_fate(journal, &row.source, &row.call).await? == StepFate::Awaited)
}
