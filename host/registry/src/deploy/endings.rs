//! The rules about what a revision would delete, and what it cannot read any more.

use std::sync::Arc;

use prost::Message as _;

use super::loaded_revision::LoadedRevision;
use crate::function_kind::Kind;
use crate::limits::{EXPIRING_COUNTED_FOR, LIST_PAGE_MAX};
use crate::live::Service;
use crate::modules::LoadedModule;
use crate::rule::{Break, Rule};
use crate::view_definition::ViewDefinition;
use crate::{Keep, Lifetime, Start};
use stead_common::{Address, JournalName, clock, text};
use stead_journal::{EntityFilter, Journal, StoreError, VIEW_RECORDS};

/// The rules that it breaks if these modules take the place of the live ones.
pub async fn breaks(
    journal: &Journal,
    current: &LoadedRevision,
    new: impl IntoIterator<Item = &Arc<LoadedModule>>,
) -> Result<Vec<Break>, StoreError> {
    let live: Vec<&Arc<Service>> = current.loaded().flat_map(|it| &it.services).collect();
    let services: Vec<&Arc<Service>> = new.into_iter().flat_map(|it| &it.services).collect();
    let mut breaks = Vec::new();
    for service in services {
        let old = live.iter().find(|old| old.journal == service.journal).map(|old| old.lifetime);
        breaks.extend(expiry(journal, service, old.unwrap_or_default()).await?);
        breaks.extend(trimming(journal, service, old.unwrap_or_default()).await?);
        for (source, reader) in new_readers(journal, service, &live).await? {
            // The first trim could come before the revision is live.
            let trims = live.iter().any(|it| it.journal == source && it.lifetime.keep.is_some());
            let outcome = if journal.has_trimmed(&source).await? {
                "are trimmed, so it would get only their newest events"
            } else if trims && journal.count_entities(&source, 1).await? > 0 {
                "can be trimmed at any moment; none is yet, so it gets all events if it is deployed at once"
            } else {
                continue;
            };
            let what = format!(
                "{reader} would begin at the first event, but entities of the journal {source} {outcome}"
            );
            breaks.push(Break::new(Rule::JournalTrimmed, what));
        }
    }
    Ok(breaks)
}

async fn expiry(
    journal: &Journal,
    new: &Service,
    old: Lifetime,
) -> Result<Option<Break>, StoreError> {
    let is_sooner = |after: &_| old.expire_after.is_none_or(|old| *after < old);
    let Some(after) = new.lifetime.expire_after.filter(is_sooner) else { return Ok(None) };
    let idle_since = clock::unix_ms().saturating_sub(after.as_millis() as u64);
    let (mut all, mut due, until) = (0, 0, clock::now() + EXPIRING_COUNTED_FOR);
    let of_type = Some(new.journal.clone());
    let mut filter = EntityFilter { journal: of_type, limit: LIST_PAGE_MAX, ..Default::default() };
    let has_more = loop {
        let page = journal.entities(&filter).await?;
        let addresses: Vec<Address> = page.entities.into_iter().map(|it| it.address).collect();
        let newest = journal.newest_events(&addresses).await?;
        all += addresses.len();
        due += newest.iter().flatten().filter(|it| it.at_ms <= idle_since).count();
        filter.after = addresses.into_iter().next_back();
        if !page.more || clock::now() >= until {
            break page.more;
        }
    };
    let (name, after) = (&new.name, text::duration(after));
    let least = if has_more { "at least " } else { "" };
    let when = match new.kind {
        Kind::Workflow => format!("its workflows are deleted {after} after their end"),
        _ => format!("its entities are deleted after {after} without a write"),
    };
    let what = format!(
        "{name}: {when}, also the {least}{all} that exist; {least}{due} of them have had no write for that long"
    );
    Ok((all > 0).then(|| Break::new(Rule::EntitiesExpire, what)))
}

async fn trimming(
    journal: &Journal,
    new: &Service,
    old: Lifetime,
) -> Result<Option<Break>, StoreError> {
    let keeps_less = |keep: &Keep| old.keep.is_none_or(|old| !keep.covers(old));
    let Some(keep) = new.lifetime.keep.filter(keeps_less) else { return Ok(None) };
    let count = journal.count_entities(&new.journal, LIST_PAGE_MAX).await?;
    let least = if count >= LIST_PAGE_MAX { "at least " } else { "" };
    let what = format!(
        "{} keeps only {keep}, also of the {least}{count} entities that exist, and nothing brings the others back",
        new.name
    );
    Ok((count > 0).then(|| Break::new(Rule::EventsTrimmed, what)))
}

/// The journals that a service would read from their beginning, each with what reads it.
async fn new_readers(
    journal: &Journal,
    new: &Service,
    live: &[&Arc<Service>],
) -> Result<Vec<(JournalName, String)>, StoreError> {
    let mut readers = Vec::new();
    if let Some(view) = new.view() {
        let old = live.iter().find(|old| old.name == new.name).and_then(|old| old.view());
        let is_continued = old.is_some_and(|old| old.definition.covers(&view.definition))
            || served_definition(journal, new.name.as_str())
                .await?
                .is_some_and(|it| it.covers(&view.definition));
        if !is_continued {
            readers.push((view.journal.clone(), format!("the view {}", new.name)));
        }
    }
    let running: Vec<String> =
        live.iter().flat_map(|it| it.consumes()).map(|it| it.full_group()).collect();
    for consume in new.consumes().filter(|it| it.start == Start::Beginning) {
        let group = consume.full_group();
        if !running.contains(&group) && journal.group_positions(&group).await?.is_empty() {
            readers.push((consume.journal.as_str().into(), format!("the consumer group {group}")));
        }
    }
    Ok(readers)
}

/// The part of a view's record (`view/record.rs`) that a deploy reads.
#[derive(prost::Message)]
struct RecordedView {
    #[prost(message, optional, tag = "2")]
    served: Option<RecordedRows>,
}

#[derive(prost::Message)]
struct RecordedRows {
    #[prost(message, required, tag = "2")]
    definition: ViewDefinition,
    #[prost(bytes = "vec", repeated, tag = "3")]
    modules: Vec<Vec<u8>>,
}

/// That of the rows which a view can continue, also after an undeploy, or while others are being built.
async fn served_definition(
    journal: &Journal,
    service: &str,
) -> Result<Option<ViewDefinition>, StoreError> {
    let stored = journal.view_row(VIEW_RECORDS, service).await?;
    let served = stored.and_then(|it| RecordedView::decode(it.data).ok()?.served);
    Ok(served.filter(|rows| !rows.modules.is_empty()).map(|rows| rows.definition))
}
