//! Counts the events that an erasure takes from a consumer group.
//!
//! It goes by the group's stored position, so an event counts even if the group is handling it at that moment.

use crate::limits::{FEED_PAGE_BYTES, FEED_PAGE_EVENTS};
use crate::retention::readers::{GroupProgress, feed_of};
use stead_common::Seq;
use stead_journal::{Journal, RetentionTask, StoreError};

/// How many of the stored events before the erasure's tombstone the group has not consumed.
pub async fn count(
    journal: &Journal,
    progress: &GroupProgress,
    erasure: &RetentionTask,
) -> Result<u64, StoreError> {
    let oldest = journal.beginning(&erasure.address).await?.first.max(Seq(1));
    let laggard = progress.laggards.get(&erasure.address);
    let first = match laggard {
        Some(blocked) if blocked.tries > 0 => blocked.next,
        // One that has recovered may be ahead of the position, or behind it.
        Some(recovered) => recovered.next.max(first_unread(journal, progress, erasure).await?),
        None => first_unread(journal, progress, erasure).await?,
    };
    Ok(erasure.key.seq.0.saturating_sub(first.max(oldest).0))
}

/// Reads one page of the feed. Beyond that it goes by times, because a group may be very far behind.
async fn first_unread(
    journal: &Journal,
    progress: &GroupProgress,
    erasure: &RetentionTask,
) -> Result<Seq, StoreError> {
    let feed = feed_of(journal, &erasure.address);
    let Some(&position) = progress.positions.get(&feed) else { return Ok(Seq(1)) };
    if position >= erasure.offset {
        return Ok(erasure.key.seq);
    }
    let page = journal.feed(feed, position, FEED_PAGE_EVENTS, FEED_PAGE_BYTES).await?;
    if let Some(own) = page.entries.iter().find(|entry| entry.address == erasure.address) {
        return Ok(own.seq);
    }
    let read_ms = page.entries.last().map_or(0, |entry| entry.at_ms);
    let mut candidates = 1..erasure.key.seq.0;
    while !candidates.is_empty() {
        let middle = candidates.start.midpoint(candidates.end);
        let event = journal.events(&erasure.address, Seq(middle), 1, 0).await?.events.pop();
        if event.is_some_and(|event| event.at_ms < read_ms) {
            candidates.start = middle + 1;
        } else {
            candidates.end = middle;
        }
    }
    Ok(Seq(candidates.start))
}
