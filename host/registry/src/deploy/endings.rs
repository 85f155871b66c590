//! The rules about what a revision would delete, what it cannot read any more, and what older nodes cannot run.

use std::cmp::Reverse;
use std::sync::Arc;

use prost::Message as _;

use super::loaded_revision::LoadedRevision;
use crate::function_kind::Kind;
use crate::limits::{EXPIRING_COUNTED_FOR, LIST_PAGE_MAX, OLDER_MODULE_BYTES_MAX};
use crate::live::Service;
use crate::modules::LoadedModule;
use crate::rule::{Break, Rule};
use crate::view::{ViewMethod, ViewSchema};
use crate::view_definition::ViewDefinition;
use crate::{Keep, Lifetime, Start};
use stead_common::{Address, JournalName, ModuleGrants, clock, text};
use stead_journal::{EntityFilter, Journal, NodeFeature, StoreError, VIEW_RECORDS};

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
    if let Some(view) = &new.view {
        let old = live.iter().find(|old| old.name == new.name).and_then(|old| old.view.as_ref());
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

/// The part of a view's record (`consumer/record.rs`) that a deploy reads.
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

/// What a module needs that nodes of earlier releases lack, if there are such nodes.
pub async fn beside_older_nodes(
    journal: &Journal,
    new: &LoadedModule,
    bytes: u64,
    granted: &ModuleGrants,
) -> Result<Option<Break>, StoreError> {
    let methods = || new.services.iter().flat_map(|it| it.methods.values());
    let compares_fields = methods().any(|it| it.access.compares_fields());
    let has_tables = |view: &ViewSchema| {
        let service = new.module.pool.get_service_by_name(&view.tables.service);
        view.tables.tables.len() > 1
            || view.methods.values().any(|it| matches!(it, ViewMethod::Query(_)))
            || service.is_some_and(|it| stead_query::TableOption::of(&it).is_some())
    };
    let mut of_views =
        new.services.iter().flat_map(|it| &it.view).flat_map(|it| it.methods.values());
    let needs = [
        (
            new.services.iter().flat_map(|it| &it.view).any(has_tables),
            NodeFeature::ViewTables,
            "declares queries or child tables",
        ),
        (!granted.topics.is_empty(), NodeFeature::Topics, "uses topics"),
        (
            methods().flat_map(|it| &it.subscribe).any(|it| it.takes_tombstones()),
            NodeFeature::Tombstones,
            "takes tombstones",
        ),
        (compares_fields, NodeFeature::FieldRules, "has a rule with equals_field"),
        (methods().any(|it| it.schedule.is_some()), NodeFeature::Schedules, "has a (stead.cron)"),
        (
            new.services.iter().any(|it| it.lifetime != Lifetime::default()),
            NodeFeature::Retention,
            "expires, purges or trims",
        ),
        (
            new.module.component.imports_tasks(),
            NodeFeature::AsyncActions,
            "was built with an SDK for asynchronous actions",
        ),
        (
            methods().any(|it| it.limit.is_some()),
            NodeFeature::MethodLimits,
            "declares a rate or a concurrency",
        ),
        (
            methods().any(|it| it.until_ended),
            NodeFeature::AwaitedWorkflows,
            "has a (stead.until_ended)",
        ),
        (
            new.module.component.imports_atomic(),
            NodeFeature::AtomicCommands,
            "was built with an SDK for atomic commands",
        ),
        (
            new.services.iter().any(|it| it.handler.is_some()),
            NodeFeature::HttpHandlers,
            "has an HTTP handler",
        ),
        (new.module.files.is_some(), NodeFeature::HttpHandlers, "has static files"),
        (
            of_views.any(|it| it.query().is_some_and(|it| it.needs_second_edition())),
            NodeFeature::SqlSecondEdition,
            "has a query with newer SQL, such as OFFSET, EXISTS or CASE",
        ),
        (
            new.services.iter().flat_map(|it| &it.view).any(|it| !it.fresh.is_empty()),
            NodeFeature::FreshQueries,
            "has a (stead.fresh)",
        ),
        (
            methods().any(|it| it.edge.is_some()),
            NodeFeature::EdgeOptions,
            "has a (stead.http), a rate for each client or a PATCH with an update_mask",
        ),
        (!granted.settings.is_empty(), NodeFeature::Settings, "has settings"),
        (bytes > OLDER_MODULE_BYTES_MAX, NodeFeature::LargeModules, "is larger than 32 MiB"),
    ];
    let needed = needs.into_iter().filter(|(is_needed, ..)| *is_needed);
    // A node that has the highest of these levels has the others too.
    let highest = needed.clone().min_by_key(|(_, feature, _)| Reverse(feature.level()));
    let Some((_, feature, need)) = highest else {
        return Ok(None);
    };
    let nodes = journal.outdated_nodes(feature).await?;
    let mut what = format!(
        "{} {need}, so nodes of an earlier release cannot run it; update these first: {}",
        new.module.name,
        nodes.join(", ")
    );
    // An operator who allows the rule waives every need, so the error names them all.
    let others: Vec<_> = needed.map(|(.., other)| other).filter(|other| *other != need).collect();
    if !others.is_empty() {
        what += &format!("; it also {}, which they may not support", others.join(" and "));
    }
    Ok((!nodes.is_empty()).then(|| Break::new(Rule::NodesOutdated, what)))
}
