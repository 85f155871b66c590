//! `CallInBulk`: one batch of the calls of `stead bulk`.
//!
//! A rejected call leaves no receipt, so it runs again if the response is lost. No later call of its entity begins in
//! the same batch, or the two could take effect in the wrong order.

use std::collections::HashMap;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{StreamExt as _, stream};
use prost::Message as _;
use stead_proto::admin::v1 as api;
use stead_proto::admin::v1::call_in_bulk_request::Call;
use stead_proto::admin::v1::call_in_bulk_response::{CallResult, Outcome};

use crate::backend::CallContext;
use crate::limits;
use crate::route::{Callee, Endpoint};
use crate::services::Services;
use stead_admin::Admin;
use stead_common::clock::{self, Instant};
use stead_common::failure_rule::Verdict;
use stead_common::{CallChain, Repeater, Status, text};
use stead_registry::kind::call::IdempotencyKey;
use stead_registry::kind::workflow::WITHOUT_WAIT;

/// Calls that run one after the other, each with its place in the batch.
type CallsInOrder = Vec<(usize, Call)>;

struct BulkBatch<'a> {
    services: &'a Services,
    endpoint: Endpoint,
    context: CallContext,
    run: u64,
    chain: CallChain,
    timeout: Duration,
    begins_until: Instant,
}

pub(super) async fn call(
    admin: &Admin,
    services: &Services,
    payload: Bytes,
    context: CallContext,
) -> Result<Bytes, Status> {
    let api::CallInBulkRequest { run, service, method, calls, concurrency, timeout } =
        stead_admin::request(payload)?;
    if run == 0 {
        return Err(Status::invalid_argument("run is 0; choose a random number"));
    }
    if calls.len() > limits::BULK_CALLS_MAX {
        let (count, max) = (calls.len(), limits::BULK_CALLS_MAX);
        return Err(Status::invalid_argument(format!("calls has {count}; the limit is {max}")));
    }
    let timeout = timeout.map_or(Ok(limits::CALL_DEADLINE_DEFAULT), Duration::try_from);
    let timeout = timeout.map_err(|_| Status::invalid_argument("timeout is negative"))?;
    let endpoint = services.endpoint_for_operator(&service, &method)?;
    // A line has succeeded once its workflow has begun.
    let waits = matches!(&endpoint.callee, Callee::Function { method, .. } if method.until_ended());
    let began_ms = admin.start_of_bulk_run(run).await?;
    let batch = BulkBatch {
        services,
        endpoint,
        context: CallContext {
            metadata: Vec::from_iter(waits.then(|| (WITHOUT_WAIT.into(), String::new()))),
            has_timeout: false,
            answer_metadata: None,
            writes: None,
            ..context
        },
        run,
        chain: CallChain::default().repeated_by(Some(Repeater::Bulk { run })).with_origin(began_ms),
        timeout: timeout.min(limits::CALL_DEADLINE_MAX),
        begins_until: clock::now() + limits::BULK_CALLS_BEGIN_WITHIN,
    };
    let mut results = vec![CallResult::default(); calls.len()];
    let lanes = stream::iter(by_entity(&batch.endpoint, calls));
    let mut running = lanes.map(|it| batch.run(it)).buffer_unordered(concurrency.max(1) as usize);
    while let Some(ended) = running.next().await {
        ended.into_iter().for_each(|(at, result)| results[at] = result);
    }
    Ok(api::CallInBulkResponse { results }.encode_to_vec().into())
}

fn by_entity(endpoint: &Endpoint, calls: Vec<Call>) -> Vec<CallsInOrder> {
    let (mut lanes, mut places) = (Vec::<CallsInOrder>::new(), HashMap::new());
    for (at, call) in calls.into_iter().enumerate() {
        let (address, new) = (endpoint.address(&call.request), lanes.len());
        match lanes.get_mut(address.map_or(new, |it| *places.entry(it.id).or_insert(new))) {
            Some(lane) => lane.push((at, call)),
            None => lanes.push(vec![(at, call)]),
        }
    }
    lanes
}

impl BulkBatch<'_> {
    async fn run(&self, calls: CallsInOrder) -> Vec<(usize, CallResult)> {
        let mut results = Vec::with_capacity(calls.len());
        for (at, call) in calls {
            if clock::now() > self.begins_until {
                break;
            }
            if let Err(status) = self.call(call).await {
                results.push((at, result_of(&status)));
                break;
            }
            let outcome = Outcome::Succeeded.into();
            results.push((at, CallResult { outcome, ..CallResult::default() }));
        }
        results
    }

    async fn call(&self, call: Call) -> Result<Bytes, Status> {
        // Like a broker's message, it may come again after later ones. So it needs a receipt even if it changes nothing.
        let key = IdempotencyKey::of_message(&format!("bulk {} {}", self.run, call.id));
        let context = CallContext {
            idempotency_key: Some(String::from(&*key)),
            deadline: self.context.deadline.min(clock::now() + self.timeout),
            ..self.context.clone()
        };
        let request = call.request.into();
        self.services.call_as_operator(&self.endpoint, request, context, self.chain.clone()).await
    }
}

fn result_of(status: &Status) -> CallResult {
    let outcome = match status.verdict() {
        _ if status.is_wait() => Outcome::NotBegun,
        Verdict::Retry => Outcome::Failed,
        Verdict::Keep => Outcome::Refused,
        // In a file of rejected lines it would get a new key, and take effect twice.
        Verdict::Final if status.follows_change => Outcome::Refused,
        Verdict::Final => Outcome::Rejected,
    };
    let mut reason = text::clip(&status.to_string(), limits::BULK_REASON_BYTES_MAX).to_owned();
    if status.follows_change {
        reason += " (from a forward, after the command itself took effect)";
    }
    let retry_after = status.retry_after().map(stead_proto::time::duration);
    let dropped = outcome == Outcome::Rejected && status.is_overtaken_by_erasure();
    CallResult { outcome: outcome.into(), reason, retry_after, dropped }
}
