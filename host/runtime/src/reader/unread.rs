//! Counts the events that a group gives up when an operator resets or deletes it.

use crate::reader::subscription::{EventTarget, Subscription};
use stead_common::account::{DropReason, DroppedWork, OwedWork, note_dropped};
use stead_common::telemetry::Metrics;
use stead_common::{Message, Revision};
use stead_journal::{GroupPosition, Journal, StoreError};
use stead_registry::group_record::unread::visit_unread;
use stead_registry::kind::ending;
use stead_registry::removed_targets::RemovedTargets;

/// The events of the group's journal before `ends` that it has not consumed, also those for which it has no method.
/// The operator is waiting, so beyond a limit the count stays too low.
pub async fn count(
    journal: &Journal,
    group: &str,
    ends: &[GroupPosition],
) -> Result<u64, StoreError> {
    count_matching(journal, group, ends, |_, _| true).await
}

/// The unread events of all feeds that wait for a method that the group has lost.
pub async fn count_stranded(
    journal: &Journal,
    subscription: &Subscription,
) -> Result<u64, StoreError> {
    let group = &*subscription.group;
    let EventTarget::Action(methods) = &subscription.target else { return Ok(0) };
    // An earlier reset may have given them up since the code went live.
    let removed = RemovedTargets::read(journal).await?;
    if methods.any.is_some() || removed.of_group(group, Revision(u64::MAX)).is_empty() {
        return Ok(0);
    }
    let ends = journal.feed_ends().await?;
    let is_stranded = |event: &Message, stored_ms: u64| {
        let Some(passed) = ending::for_consumers(event.clone()) else { return false };
        methods.of(event).is_none() && removed.had_reader(group, &passed.type_name, stored_ms)
    };
    count_matching(journal, group, &ends, is_stranded).await
}

/// `counts` gets an event and its time, or 0 if it has failed.
async fn count_matching(
    journal: &Journal,
    group: &str,
    ends: &[GroupPosition],
    counts: impl Fn(&Message, u64) -> bool,
) -> Result<u64, StoreError> {
    let mut unread = 0;
    let add = |event: &Message, stored_ms: u64| unread += u64::from(counts(event, stored_ms));
    let unvisited = visit_unread(journal, group, ends, add).await?;
    Ok(unread + unvisited.laggards)
}

pub fn note_given_up(metrics: &Metrics, group: &str, count: u64) {
    let reason = DropReason::Operator;
    note_dropped(metrics, DroppedWork { work: OwedWork::Event, reason, count, owner: group });
}
