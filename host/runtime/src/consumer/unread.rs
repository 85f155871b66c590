//! Counts the events that a group gives up when an operator resets or deletes it.

use crate::consumer::shard_position::{FEED_START, by_shard};
use crate::consumer::subscription::{EventTarget, Subscription};
use crate::limits::{FEED_PAGE_BYTES, FEED_PAGE_EVENTS, LAGGARDS_MAX, UNREAD_PAGES_COUNTED_MAX};
use stead_common::account::{DropReason, DroppedWork, OwedWork, note_dropped};
use stead_common::telemetry::Metrics;
use stead_common::{Message, Revision};
use stead_journal::{GroupPosition, Journal, StoreError};
use stead_registry::kind::ending;

/// The events of the group's journal before `ends` that it has not consumed, also those for which it has no method.
/// The operator is waiting, so beyond a limit the count stays too low.
pub async fn count(
    journal: &Journal,
    group: &str,
    ends: &[GroupPosition],
) -> Result<u64, StoreError> {
    count_matching(journal, group, ends, |_, _| true).await
}

/// Those of these events that wait for a method that the group has lost.
pub async fn count_stranded(
    journal: &Journal,
    subscription: &Subscription,
    ends: &[GroupPosition],
) -> Result<u64, StoreError> {
    let group = &*subscription.group;
    let EventTarget::Action(methods) = &subscription.target else { return Ok(0) };
    if methods.any.is_some() || methods.removed.of_group(group, Revision(u64::MAX)).is_empty() {
        return Ok(0);
    }
    let is_stranded = |event: &Message, stored_ms: u64| {
        let Some(passed) = ending::for_consumers(event.clone()) else { return false };
        methods.of(event).is_none()
            && methods.removed.had_reader(group, &passed.type_name, stored_ms)
    };
    count_matching(journal, group, ends, is_stranded).await
}

/// `counts` gets an event and its time, or 0 if it has failed.
async fn count_matching(
    journal: &Journal,
    group: &str,
    ends: &[GroupPosition],
    counts: impl Fn(&Message, u64) -> bool,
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
                Ok(mut page) => {
                    page.events.retain(|stored| {
                        let has_failed = stored.seq == laggard.next;
                        counts(&stored.event, if has_failed { 0 } else { stored.at_ms })
                    });
                    page.events.len()
                }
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
            page.entries.retain(|entry| counts(&entry.event, entry.at_ms));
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
