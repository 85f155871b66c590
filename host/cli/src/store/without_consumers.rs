//! `stead store copy --without-consumers`. On the copy, every group and view is new, as if a deploy had added it. So the
//! rule of such a deploy holds here too.

use crate::failed::Failed;
use stead_common::Shard;
use stead_common::limits::LIST_PAGE_MAX;
use stead_journal::copy;
use stead_journal::{Journal, LIMIT_RECORDS, Store, StoreError};
use stead_registry::host_record::{HostRecord, RecordKey};
use stead_registry::removed_targets::RemovedTargets;
use stead_registry::{Break, Rule};
use stead_runtime::groups::all_groups;

/// Returns warnings about what the copy gives up.
pub async fn check(
    store: &dyn Store,
    journal: &Journal,
    allows_trimmed: bool,
) -> Result<Vec<String>, Failed> {
    let unreadable = |error: StoreError| Failed::local(error.to_string());
    let mut breaks = Vec::new();
    let mut warnings = Vec::new();
    for group in all_groups(journal, None).await.map_err(unreadable)? {
        let Some(source) = &group.journal else { continue };
        let name = &group.name;
        if journal.has_trimmed(source).await.map_err(unreadable)? {
            let what = format!(
                "{name} would begin again, but entities of the journal {source} are trimmed, so it would get only \
                 their newest events"
            );
            breaks.push(Break::new(Rule::JournalTrimmed, what));
        }
        if !group.is_view && has_events_left(store, name).await.map_err(unreadable)? {
            warnings.push(format!(
                "{name} has unread or blocked events; if it begins `from: NOW`, the copy drops them"
            ));
        }
    }
    if !breaks.is_empty() && !allows_trimmed {
        let lines: Vec<String> = breaks.iter().map(Break::to_string).collect();
        return Err(Failed::refused(format!(
            "{}\nleave out --without-consumers, or accept the loss with --allow journal-trimmed",
            lines.join("\n")
        )));
    }
    warnings.extend(breaks.iter().map(Break::note));
    Ok(warnings)
}

async fn has_events_left(store: &dyn Store, group: &str) -> Result<bool, StoreError> {
    let ends = store.feed_ends().await?;
    let positions = store.group_positions(group).await?;
    let shards: Vec<Shard> = ends.iter().map(|end| end.shard).collect();
    let is_blocked = !store.laggards(group, &shards, 1).await?.is_empty();
    Ok(is_blocked || copy::behind(store, group, &positions, &ends).await?.is_some())
}

/// Copies the records that are stored beside those of groups and views, but are about other work.
pub async fn copy_other_records(source: &Journal, target: &dyn Store) -> Result<(), StoreError> {
    RecordKey::BulkRuns.copy(source, target).await?;
    let mut removed = HostRecord::<RemovedTargets>::read(source, RecordKey::RemovedTargets).await?;
    removed.value.forget_all_groups();
    removed.store_in_copy(target).await?;
    let mut after: Option<String> = None;
    loop {
        let page = source.list_view(LIMIT_RECORDS, after.as_deref(), LIST_PAGE_MAX).await?;
        let Some(last) = page.last() else { return Ok(()) };
        after = Some(last.key.clone());
        for change in &page {
            let Some(row) = &change.row else { continue };
            target.swap_view_row(LIMIT_RECORDS, &change.key, None, row).await?;
        }
    }
}
