//! Every consumer group and every version of a view that the store has or a live service names, with its journal.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::limits::LIST_PAGE_MAX;
use crate::view::record::{self, service_of};
use stead_common::JournalName;
use stead_journal::{Journal, StoreError};
use stead_registry::Live;
use stead_tables::ViewTable;

#[derive(Clone, Debug)]
pub struct JournalGroup {
    pub name: String,
    /// None for rows of an earlier release whose view is not deployed.
    pub journal: Option<JournalName>,
    pub is_view: bool,
    /// It reads, or is about to.
    pub is_live: bool,
    /// That of a view, unless only an earlier release has stored its rows.
    pub table: Option<Arc<ViewTable>>,
    /// An earlier release has stored rows of it beside the journal.
    pub has_old_rows: bool,
}

/// `live` is none if no node runs.
pub async fn all_groups(
    journal: &Journal,
    live: Option<&Live>,
) -> Result<Vec<JournalGroup>, StoreError> {
    let mut names: Vec<String> = Vec::new();
    loop {
        let page = journal.groups(names.last().map(String::as_str), LIST_PAGE_MAX).await?;
        let is_last = page.len() < LIST_PAGE_MAX;
        names.extend(page);
        if is_last {
            break;
        }
    }
    let services = || live.into_iter().flat_map(|live| live.services.values());
    let journal_of = |service: &str| Some(live?.services.get(service)?.view()?.journal.clone());
    let mut groups = BTreeMap::new();
    let mut add = |name: &str, journal, is_live, table| {
        let is_view = name.starts_with("view:");
        let has_old_rows = is_view && names.iter().any(|it| it == name);
        groups.insert(
            name.to_owned(),
            JournalGroup { name: name.into(), journal, is_view, is_live, table, has_old_rows },
        );
    };
    for name in &names {
        match service_of(name) {
            Some(service) => add(name, journal_of(service), false, None),
            None => add(name, name.split_once('/').map(|(of, _)| of.into()), false, None),
        }
    }
    for consume in services().flat_map(|it| it.consumes()) {
        add(&consume.full_group(), Some(consume.journal.as_str().into()), true, None);
    }
    let records = record::all(journal).await?;
    for (service, record) in &records {
        for rows in record.all() {
            let stated = Some(rows.definition.journal.as_str()).filter(|it| !it.is_empty());
            let is_live = journal_of(service).is_some() && !record.retired.contains(rows);
            add(
                &rows.group,
                stated.map(JournalName::from).or(journal_of(service)),
                is_live,
                rows.table(),
            );
        }
    }
    for service in services().filter(|it| it.view().is_some()).map(|it| it.name.as_str()) {
        if !records.iter().any(|(of, record)| of == service && record.newest().is_some()) {
            add(&format!("view:{service}"), journal_of(service), true, None);
        }
    }
    Ok(groups.into_values().collect())
}
