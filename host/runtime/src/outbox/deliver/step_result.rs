//! The result of an attempt, as its workflow gets it.

use bytes::Bytes;
use prost::Message as _;

use crate::outbox::effect::{OfferedResult, PendingEffect};
use crate::outbox::memory::Outbox;
use stead_common::{Code, Message, Status, Verdict};
use stead_journal::StoredCall;
use stead_proto::workflow::v1::{self, StepResult};
use stead_registry::Live;

/// The payload of the command.
pub(super) fn payload(
    live: &Live,
    effect: &PendingEffect,
    token: &str,
    result: &Result<Bytes, Status>,
) -> Bytes {
    if let Some(offered) = &effect.offered {
        return offered.payload.clone();
    }
    // It counts as a success, because its workflow would retry a failure for ever.
    if result.as_ref().is_err_and(|status| effect.is_erased_compensation(status)) {
        let message = "its target was erased".to_owned();
        let result = StepResult { token: token.into(), message, ..StepResult::default() };
        return result.encode_to_vec().into();
    }
    // An entity would answer a repeated call from its receipt.
    let target = live.services.get(effect.call.service.as_str());
    let has_receipts = target.is_some_and(|target| target.kind.folds_journals());
    let is_doubtful =
        !effect.is_untried() || !effect.is_withdrawn && result.as_ref().is_err_and(leaves_doubt);
    encode(token, result.clone(), is_doubtful && !has_receipts)
}

/// Stores a result that the workflow could not take, so that neither a restart nor an operator repeats the call.
pub(super) async fn keep(
    outbox: &Outbox,
    effect: &mut PendingEffect,
    result: &Result<Bytes, Status>,
) {
    let Some(token) = &effect.call.result_to else { return };
    if effect.offered.as_ref().is_some_and(|it| it.is_stored) {
        return;
    }
    let runner = &outbox.commands.runner;
    let payload = payload(&runner.registry.live(), effect, token, result);
    let call = StoredCall { result: Some(payload.clone()), ..effect.call.clone() };
    let is_stored = runner.journal.replace_call(effect.fence, effect.id, &call).await.is_ok();
    effect.offered = Some(Box::new(OfferedResult { payload, is_stored }));
}

/// Whether an action that fails with this error may have done its work: it passes on these codes when a call of its
/// own gets no response.
fn leaves_doubt(error: &Status) -> bool {
    use Code::{Cancelled, DeadlineExceeded, Internal, Unavailable, Unknown};
    matches!(error.code, Cancelled | DeadlineExceeded | Internal | Unavailable | Unknown)
        || error.is_passed_on() && error.verdict() != Verdict::Final
}

/// `is_doubtful`: the attempt may have taken effect, even if it has failed.
fn encode(token: &str, result: Result<Bytes, Status>, is_doubtful: bool) -> Bytes {
    let token = token.to_owned();
    let result = match result {
        Ok(reply) => StepResult { token, reply, ..StepResult::default() },
        Err(status) => StepResult {
            token,
            code: code_for_all_releases(&status).number(),
            reply: Bytes::new(),
            rejected: status.is_rejection() || status.verdict() == Verdict::Final,
            repeated: is_doubtful || status.follows_change,
            verdict: i32::from(if status.may_pass() {
                v1::Verdict::Retryable
            } else {
                v1::Verdict::Final
            }),
            retry_after_ms: status
                .retry_after()
                .map_or(0, |it| it.as_micros().div_ceil(1_000) as u64),
            details: status.details.iter().map(any).collect(),
            message: status.message,
        },
    };
    result.encode_to_vec().into()
}

/// Workflows of earlier SDKs know no verdict, and would not retry a fault with one of these codes.
fn code_for_all_releases(status: &Status) -> Code {
    let looks_final =
        matches!(status.code, Code::InvalidArgument | Code::PermissionDenied | Code::DataLoss);
    if looks_final && !status.is_rejection() && status.may_pass() {
        Code::Unavailable
    } else {
        status.code
    }
}

fn any(detail: &Message) -> prost_types::Any {
    let type_url = format!("type.googleapis.com/{}", detail.type_name);
    prost_types::Any { type_url, value: detail.data.to_vec() }
}
