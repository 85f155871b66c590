//! Visits the events that a consumer group has not consumed. Its positions and laggards decide that, and no clock.

use super::FEED_START;
use crate::limits::{LAGGARDS_MAX, UNREAD_PAGE_BYTES, UNREAD_PAGE_EVENTS, UNREAD_PAGES_MAX};
use stead_common::Message;
use stead_journal::{GroupPosition, Journal, ReaderName, StoreError};

/// The part of a backlog that a visit has left out.
#[derive(Default)]
pub struct UnvisitedEvents {
    /// Each has at least one further event.
    pub laggards: u64,
    /// An operator is waiting, so the number of reads has a limit.
    pub is_cut_short: bool,
}

/// `visit` gets each unread event of the group's journal before `ends`, with its time, or with 0 if it has failed.
pub async fn visit_unread(
    journal: &Journal,
    group: &str,
    ends: &[GroupPosition],
    mut visit: impl FnMut(&Message, u64),
) -> Result<UnvisitedEvents, StoreError> {
    let mut unvisited = UnvisitedEvents::default();
    // A view's group names no journal. Its rows go with it, so nothing is owed to it.
    let Some((source, _)) = group.split_once('/') else { return Ok(unvisited) };
    let name = ReaderName::of_consumer(group);
    let positions =
        journal.running_readers().positions(&name, journal.group_positions(group)).await?;
    let mut reads_left = UNREAD_PAGES_MAX + ends.len();
    for end in ends {
        let laggards = journal.laggards(group, &[end.shard], LAGGARDS_MAX).await?;
        for laggard in &laggards {
            if reads_left == 0 {
                unvisited.laggards += 1;
                unvisited.is_cut_short = true;
                continue;
            }
            reads_left -= 1;
            let page = journal.events(
                &laggard.address,
                laggard.next,
                UNREAD_PAGE_EVENTS,
                UNREAD_PAGE_BYTES,
            );
            match page.await {
                Ok(page) => {
                    unvisited.is_cut_short |= page.more;
                    for stored in &page.events {
                        let has_failed = stored.seq == laggard.next && !laggard.error.is_empty();
                        visit(&stored.event, if has_failed { 0 } else { stored.at_ms });
                    }
                }
                // A damaged event may be why the operator acts.
                Err(StoreError::Corrupt { .. } | StoreError::Purged { .. }) => {
                    unvisited.laggards += 1
                }
                Err(error) => return Err(error),
            }
        }
        let position = positions.iter().find(|position| position.shard == end.shard);
        let mut offset = position.map_or(FEED_START, |position| position.offset);
        while offset < end.offset && reads_left > 0 {
            reads_left -= 1;
            let page =
                journal.feed(end.shard, offset, UNREAD_PAGE_EVENTS, UNREAD_PAGE_BYTES).await?;
            for entry in &page.entries {
                let is_owed = entry.offset < end.offset && entry.address.journal.as_str() == source;
                if is_owed && laggards.iter().all(|laggard| laggard.address != entry.address) {
                    visit(&entry.event, entry.at_ms);
                }
            }
            offset = page.next_offset;
        }
        unvisited.is_cut_short |= offset < end.offset;
    }
    Ok(unvisited)
}
