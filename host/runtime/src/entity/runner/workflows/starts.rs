//! A call of a START method for a workflow that exists. It starts nothing, and must not show the run of another caller.
//!
//! Only a token or stored work tells who calls. Other callers are told apart by their requests. That is too unsure for a
//! refusal, because an honest retry may have a new timestamp. So they are refused only if they wait for the result.

use bytes::Bytes;
use prost::Message as _;

use crate::entity::key_owner::KeyOwner;
use crate::request::Request;
use stead_common::{Address, CLAIM, Code, FailureOrigin, Repeater, Status};
use stead_proto::workflow::v1;
use stead_registry::kind::call::KeyKind;
use stead_registry::kind::workflow::{Starter, WITHOUT_WAIT};

pub(super) fn starter_of(request: &Request) -> Starter {
    let has_token = request.metadata.iter().any(|(name, _)| name.starts_with(CLAIM));
    let user = has_token.then(|| KeyOwner::key_of_user(&request.metadata, ""));
    Starter::new(&request.method, &request.payload, user.as_deref(), request.chain.repeater())
}

/// Refuses the call, or takes out of its reply what the caller must not see. The reply is a status, or empty.
pub(super) fn check_repeated(
    first: &Starter,
    request: &Request,
    address: &Address,
    reply: &mut Bytes,
) -> Result<(), Status> {
    let later = starter_of(request);
    let is_same_request = first.is_same_request(&later, &request.payload);
    let is_client = request.chain.hops() == 0 && request.chain.repeater().is_none();
    // Such a client is an operator, or the host keeps no clients apart.
    let may_see_all = is_client && !later.has_token() && !request.method.access.has_rule();
    if !first.is_known() && (may_see_all || reply.is_empty() || is_wait_of_step(request)) {
        return Ok(());
    }
    let is_other_user = first.has_token() && (later.has_token() || is_client);
    let is_harmless = is_same_request && (!is_other_user || reply.is_empty());
    if !first.is_same_caller(&later) && !is_harmless {
        if later.has_token() || waits_for_end(request) && !reply.is_empty() {
            return Err(taken(address));
        }
        if !may_see_all && !reply.is_empty() {
            *reply = only_state(reply);
        }
    }
    if first.is_known() && !is_same_request && request.live.is_none() {
        let text =
            "the call started nothing, because the workflow was started with another request\n";
        request.add_output(address.id.as_str(), Some(text.into()));
    }
    Ok(())
}

/// A step waits only after its first call has passed, or has found its own receipt.
fn is_wait_of_step(request: &Request) -> bool {
    request.live.is_some()
        && request.chain.hops() == 0
        && matches!(request.chain.repeater(), Some(Repeater::Step { .. }))
}

fn waits_for_end(request: &Request) -> bool {
    let has_own_key =
        request.idempotency_key.as_ref().is_some_and(|key| key.kind() == KeyKind::Own);
    // A step waits with a second call. If only that one failed, a compensation might cancel the other caller's run.
    let is_step = has_own_key && matches!(request.chain.repeater(), Some(Repeater::Step { .. }));
    let only_starts = request.method.subscribe().is_some()
        || request.metadata.iter().any(|(name, _)| name == WITHOUT_WAIT);
    request.method.until_ended() && (is_step || !only_starts)
}

fn taken(address: &Address) -> Status {
    let text = format!(
        "the workflow {} was started by another caller or with another request, so this call started nothing; use \
         another id, or read that workflow with a QUERY method",
        address.id
    );
    Status::new(Code::AlreadyExists, text).with_origin(FailureOrigin::Rejection)
}

fn only_state(status: &[u8]) -> Bytes {
    let v1::Status { state, code, .. } = v1::Status::decode(status).unwrap_or_default();
    let message = "the workflow was started by another caller or with another request".into();
    v1::Status { state, code, message, ..v1::Status::default() }.encode_to_vec().into()
}
