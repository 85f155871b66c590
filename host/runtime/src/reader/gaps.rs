//! Finds the events that a reader comes too late for.
//!
//! Events are forgotten only after all groups have read the first one that stays. So the event before an unread one is
//! still stored, unless the entity was erased. Earlier releases did not wait, and nothing waits for readers of the
//! feed. Offsets are consecutive, so a reader has to look only after it has passed one without an event.
//!
//! Events that were already gone when a group was deployed or reset are not reported as a gap.

use std::collections::HashMap;

use indexmap::IndexMap;

use stead_common::{Address, Message, Seq};
use stead_journal::{FeedEntry, Journal, StoreError, TaskKind};
use stead_registry::kind::ending;

/// Of each entity, the last of these events whose predecessor is gone. The events are in the order of their feed.
pub async fn after_gaps(
    journal: &Journal,
    entries: Vec<&FeedEntry>,
) -> Result<HashMap<Address, Seq>, StoreError> {
    let mut found = HashMap::new();
    for (address, seq) in after_forgotten(journal, entries).await? {
        if event_before(journal, &address, seq).await?.is_none()
            && !begins_with_tombstone(journal, &address).await?
        {
            found.insert(address, seq);
        }
    }
    Ok(found)
}

/// The same in one read, for predecessors that are only marked as forgotten.
pub async fn after_forgotten(
    journal: &Journal,
    entries: Vec<&FeedEntry>,
) -> Result<HashMap<Address, Seq>, StoreError> {
    // The first and the last number of the entity's last consecutive events.
    let mut runs: IndexMap<&Address, (Seq, Seq)> = IndexMap::new();
    for FeedEntry { address, seq, .. } in entries {
        let run = runs.entry(address).or_insert((*seq, *seq));
        *run = (if run.1.plus(1) == *seq { run.0 } else { *seq }, *seq);
    }
    runs.retain(|_, (first, _)| *first > Seq(1));
    let mut found = HashMap::new();
    if runs.is_empty() {
        return Ok(found);
    }
    let addresses: Vec<Address> = runs.keys().map(|address| (*address).clone()).collect();
    let remains = journal.remains(&addresses).await?;
    for ((address, (seq, _)), remains) in runs.into_iter().zip(remains) {
        if remains.first >= seq {
            found.insert(address.clone(), seq);
        }
    }
    Ok(found)
}

/// None if it is gone or damaged.
pub async fn event_before(
    journal: &Journal,
    address: &Address,
    seq: Seq,
) -> Result<Option<Message>, StoreError> {
    let before = Seq(seq.0.saturating_sub(1));
    match journal.events(address, before, 1, 0).await {
        Ok(mut page) => Ok(page.events.pop().filter(|it| it.seq == before).map(|it| it.event)),
        Err(StoreError::Corrupt { .. }) => Ok(None),
        Err(error) => Err(error),
    }
}

/// An erasure leaves one, also in a fork. It tells readers what became of the events before it.
pub async fn begins_with_tombstone(
    journal: &Journal,
    address: &Address,
) -> Result<bool, StoreError> {
    let first = journal.beginning(address).await?.first;
    Ok(match event_before(journal, address, first.plus(1)).await? {
        Some(event) => ending::reason(&event).is_some(),
        // Only an erasure can have moved the beginning meanwhile.
        None => journal.beginning(address).await?.first > first,
    })
}

/// Whether a gap before this event may have had a tombstone.
pub async fn hides_deletion(
    journal: &Journal,
    address: &Address,
    seq: Seq,
) -> Result<bool, StoreError> {
    let tasks = journal.tasks_of(address).await?;
    Ok(tasks.iter().any(|task| task.key.kind == TaskKind::Purge && task.key.seq < seq))
}
