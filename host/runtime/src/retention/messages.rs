//! Drops the dead letters of subscriptions that are addressed to an erased entity.

use crate::limits::LIST_PAGE_MAX;
use stead_common::Address;
use stead_common::account::{self, DropReason, DroppedWork, OwedWork};
use stead_journal::{Journal, StoreError};
use stead_registry::SUBSCRIPTIONS_JOURNAL;

/// Returns how many went. If an operator is retrying one, the outbox notices that its row is gone.
pub async fn drop_dead_letters(journal: &Journal, entity: &Address) -> Result<u64, StoreError> {
    let mut count = 0;
    let mut after = None;
    loop {
        let rows =
            journal.effects_about(SUBSCRIPTIONS_JOURNAL, entity, after, LIST_PAGE_MAX).await?;
        let Some(last) = rows.last() else { return Ok(count) };
        after = Some(last.id);
        for row in rows {
            if row.call.target.as_deref() != Some(entity) {
                continue;
            }
            journal.erase_effect(row.shard, row.id).await?;
            let dropped = DroppedWork {
                work: OwedWork::Message,
                reason: DropReason::Erasure,
                count: 1,
                owner: row.source.id.as_str(),
            };
            account::note_dropped(journal.metrics(), dropped);
            count += 1;
        }
    }
}
