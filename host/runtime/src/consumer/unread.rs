//! Counts the events that a group gives up when an operator resets or deletes it.

use crate::consumer::shard_position::{FEED_START, by_shard};
use crate::limits::{FEED_PAGE_BYTES, FEED_PAGE_EVENTS, LAGGARDS_MAX, UNREAD_PAGES_COUNTED_MAX};
use stead_common::account::{DropReason, DroppedWork, OwedWork, note_dropped};
use stead_common::telemetry::Metrics;
use stead_journal::{GroupPosition, Journal, StoreError};

/// The events of the group's journal before `ends` that it has not consumed, also those for which it has no method.
/// The operator is waiting, so beyond a limit the count stays too low.
pub async fn count(
    journal: &Journal,
    group: &str,
    ends: &[GroupPosition],
) -> Result<u64, StoreError> {
    // A view's group names no journal. Its rows go with it, so nothing is owed to it.
    let Some((source, _)) = group.split_once('/') else { return Ok(0) };
    let positions = by_shard(journal.group_positions(group).await?);
    let mut unread = 0;
    let mut reads_left = UNREAD_PAGES_COUNTED_MAX;
    for end in ends {
        let laggards = journal.laggards(group, &[end.shard], LAGGARDS_MAX).await?;
        for laggard in &laggards {
            if reads_left == 0 {
                unread += 1;
                continue;
            }
            reads_left -= 1;
            let page =
                journal.events(&laggard.address, laggard.next, FEED_PAGE_EVENTS, FEED_PAGE_BYTES);
            unread += match page.await {
                Ok(page) => page.events.len(),
                // A damaged event may be why the operator gives up.
                Err(StoreError::Corrupt { .. }) => 1,
                Err(error) => return Err(error),
            };
        }
        let mut offset = positions.get(&end.shard).copied().unwrap_or(FEED_START);
        while offset < end.offset && reads_left > 0 {
            reads_left -= 1;
            let mut page =
                journal.feed(end.shard, offset, FEED_PAGE_EVENTS, FEED_PAGE_BYTES).await?;
            page.entries.retain(|entry| {
                let is_owed = entry.offset < end.offset && entry.address.journal.as_str() == source;
                is_owed && laggards.iter().all(|laggard| laggard.address != entry.address)
            });
            unread += page.entries.len();
            offset = page.next_offset;
        }
    }
    Ok(unread as u64)
}

pub fn note_given_up(metrics: &Metrics, group: &str, count: u64) {
    let reason = DropReason::Operator;
    note_dropped(metrics, DroppedWork { work: OwedWork::Event, reason, count, owner: group });
}
