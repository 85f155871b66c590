//! Reports an idempotency key that two consumer groups have used at one entity.
//!
//! All functions share their keys, so the second group's call gets the first one's response, and does not run. Groups may
//! rely on that to do something once between them, so the host only warns.
//!
//! A call's group is that of the first method in its chain, which effects and other nodes keep too.

use std::sync::Arc;

use xxhash_rust::xxh3::xxh3_64;

use crate::request::Request;
use stead_common::{Address, LogThrottle, Repeater, clock};
use stead_journal::Receipt;
use stead_registry::kind::call::{IdempotencyKey, KeyKind};
use stead_registry::{Live, Method, Registry};

const UNKNOWN: u32 = 0;

/// The hash by which a receipt names the beginning of its call's chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::entity) enum ReceiptOrigin {
    Method(u32),
    /// Earlier releases stored no method, but they stored the work that may repeat the call.
    Group(u64),
    Unknown,
}

impl ReceiptOrigin {
    pub(super) fn of(receipt: &Receipt) -> Self {
        if receipt.origin != UNKNOWN {
            Self::Method(receipt.origin)
        } else if let Some(Repeater::Event { group, .. } | Repeater::Message { group, .. }) =
            receipt.repeater
        {
            Self::Group(group)
        } else {
            Self::Unknown
        }
    }

    fn group(self, live: &Live) -> Option<String> {
        let mut methods = live.services.values().flat_map(|service| service.methods.values());
        match self {
            Self::Method(wanted) => group_of(methods.find(|method| hash(&method.path) == wanted)?),
            Self::Group(wanted) => {
                let mut groups = methods.filter_map(|method| group_of(method));
                groups.find(|group| Repeater::group(group) == wanted)
            }
            Self::Unknown => None,
        }
    }
}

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
    stored_origin: ReceiptOrigin,
) {
    let own = origin(request);
    if own == UNKNOWN || stored_origin == ReceiptOrigin::Method(own) {
        return;
    }
    let live = registry.live();
    let Some(first_group) = stored_origin.group(&live) else { return };
    let Some(group) = ReceiptOrigin::Method(own).group(&live) else { return };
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

fn group_of(method: &Method) -> Option<String> {
    match method.consume() {
        Some(consume) => Some(consume.full_group()),
        None => Some(method.subscribe()?.full_group()),
    }
}

fn hash(path: &str) -> u32 {
    xxh3_64(path.as_bytes()) as u32
}
