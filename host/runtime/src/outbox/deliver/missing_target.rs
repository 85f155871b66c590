//! Calls whose method a change of the code has taken away, or that a canary has not given to all entities yet.
//!
//! A step that used up its attempts would fail its workflow for good, so it waits instead. An effect can be retried as a
//! dead letter, so it waits only for the end of a canary. Both count as overdue, which `stead status` reports.

use std::time::Duration;

use crate::limits::{EFFECT_BACKOFF_MAX, OUTBOX_RETRY_AFTER};
use crate::outbox::effect::PendingEffect;
use crate::outbox::memory::Outbox;
use stead_common::{Code, Status, clock};
use stead_journal::StoredCall;

/// Whether this failure is no attempt.
pub(super) fn must_wait(outbox: &Outbox, call: &StoredCall, status: &Status) -> bool {
    if status.code != Code::Unimplemented {
        return false;
    }
    let live = outbox.commands.runner.registry.live();
    let is_step = call.result_to.is_some();
    live.is_undecided(&call.service, &call.method)
        || is_step && live.has_removed(&call.service, &call.method)
}

pub(super) fn wait(outbox: &Outbox, mut effect: PendingEffect) {
    // The method may have run just before it was removed.
    effect.is_new = false;
    effect.has_waited = true;
    let age = Duration::from_millis(clock::unix_ms().saturating_sub(effect.call.created_ms));
    outbox.start_in(effect, (age / 4).clamp(OUTBOX_RETRY_AFTER, EFFECT_BACKOFF_MAX));
}
