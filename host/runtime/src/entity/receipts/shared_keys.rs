//! Reports an idempotency key that two consumer groups have used at one entity.
//!
//! All functions share their keys, so the second group's call gets the first one's response, and does not run. Groups may
//! rely on that to do something once between them, so the host only warns.
//!
//! A call's group is that of the first method in its chain, which effects and other nodes keep too.

use std::sync::Arc;

use xxhash_rust::xxh3::xxh3_64;

use crate::request::Request;
use stead_common::{Address, LogThrottle, clock};
use stead_registry::kind::call::{IdempotencyKey, KeyKind};
use stead_registry::{Live, Registry};

const UNKNOWN: u32 = 0;

/// What the request's receipt stores of the method with which its chain began.
pub(super) fn origin(request: &Request) -> u32 {
    let Some(path) = request.chain.names().first() else { return UNKNOWN };
    let kind = request.idempotency_key.as_ref().map(IdempotencyKey::kind);
    let is_of_action = matches!(kind, Some(KeyKind::Plain | KeyKind::Hashed));
    if is_of_action { hash(path) } else { UNKNOWN }
}

pub(super) fn has_other_origin(request: &Request, stored_origin: u32) -> bool {
    stored_origin != UNKNOWN && stored_origin != origin(request)
}

/// For a request that a receipt has answered. The key is left out, because it may have personal data.
pub(in crate::entity) fn report(
    registry: &Registry,
    warnings: &LogThrottle<Arc<str>>,
    request: &Request,
    address: &Address,
    stored_origin: u32,
) {
    if !has_other_origin(request, stored_origin) {
        return;
    }
    let live = registry.live();
    let Some(first_group) = group_of(&live, stored_origin) else { return };
    let Some(group) = group_of(&live, origin(request)) else { return };
    if group == first_group {
        return;
    }
    let Some(left_out) = warnings.admit(&request.method.path, clock::now()) else { return };
    tracing::warn!(
        %address, group, first_group, left_out,
        "a call did not run, because another group has used its idempotency key"
    );
    let text = format!(
        "the call of the group {group} did not run, because another group, {first_group}, has used its idempotency \
         key. If both calls should run, use ctx.commandId (command_id in Python and Rust) as the key\n"
    );
    request.add_output(address.id.as_str(), Some(text));
}

fn group_of(live: &Live, origin: u32) -> Option<String> {
    let mut methods = live.services.values().flat_map(|service| service.methods.values());
    let method = methods.find(|method| hash(&method.path) == origin)?;
    match method.consume() {
        Some(consume) => Some(consume.full_group()),
        None => Some(method.subscribe()?.full_group()),
    }
}

fn hash(path: &str) -> u32 {
    xxh3_64(path.as_bytes()) as u32
}
