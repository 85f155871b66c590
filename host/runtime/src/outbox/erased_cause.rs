//! An action's effect that was stored just after the erasure of its cause had searched the store.
//!
//! The action's node checks that after its write, and before it stores a failed attempt. It may crash in between, so the
//! outbox repeats the check for an effect that has no failed attempt.

use crate::entity::endings::erasures::{CauseErasedBy, begins_with_erasure, eraser_since};
use crate::limits::IDEMPOTENCY_KEPT;
use crate::outbox::effect::PendingEffect;
use stead_common::account::{DropReason, DroppedWork, OwedWork, note_dropped};
use stead_common::clock;
use stead_common::log::OPERATOR;
use stead_journal::{Journal, StoreError};

/// Returns whether it has dropped the effect.
pub(super) async fn drop_if_missed(
    journal: &Journal,
    effect: &PendingEffect,
) -> Result<bool, StoreError> {
    let call = &effect.call;
    let Some(cause) = call.cause.as_deref() else { return Ok(false) };
    let is_checked = effect.tries > 0 || effect.was_dead_letter;
    if is_checked {
        return Ok(false);
    }
    // An erasure removes the events before it searches for effects. Its tombstone stays as long as receipts do.
    let age_ms = clock::unix_ms().saturating_sub(call.created_ms);
    let would_have_tombstone = age_ms < IDEMPOTENCY_KEPT.as_millis() as u64 / 2;
    if would_have_tombstone && !begins_with_erasure(journal, cause).await? {
        return Ok(false);
    }
    // The check before the write came after `created_ms`, and found no erasure.
    match eraser_since(journal, cause, call.created_ms, &call.request_id).await? {
        CauseErasedBy::Nobody | CauseErasedBy::SameRequest => Ok(false),
        CauseErasedBy::Unsure => {
            warn_of_doubt(effect);
            Ok(false)
        }
        CauseErasedBy::Other => {
            journal.erase_effect(effect.fence.shard, effect.id).await?;
            let owner = format!("{} -> {}/{}", cause.journal, call.service, call.method);
            let dropped = DroppedWork {
                work: OwedWork::Effect,
                reason: DropReason::Erasure,
                count: 1,
                owner: &owner,
            };
            note_dropped(journal.metrics(), dropped);
            journal.overwrite_deleted().await?;
            Ok(true)
        }
    }
}

pub(super) fn warn_of_doubt(effect: &PendingEffect) {
    let Some(address) = &effect.call.cause else { return };
    tracing::warn!(
        target: OPERATOR, %address, effect = %effect.id,
        "an effect may have erased data, because its action ran for an entity at about the time of its erasure; unless \
         the id is in use again, repeat `stead entity erase`"
    );
}
