//! Every consumer group and every version of a view that the store has or a live service names, with its journal.

use std::collections::BTreeMap;

use crate::consumer::record::{StoredRecord, service_of};
use crate::registry::Live;
use stead_common::JournalName;
use stead_common::limits::LIST_PAGE_MAX;
use stead_journal::{Journal, StoreError};

#[derive(Clone, Debug)]
pub struct JournalGroup {
    pub name: String,
    /// None for rows of an earlier release whose view is not deployed.
    pub journal: Option<JournalName>,
    pub is_view: bool,
    /// It reads, or is about to.
    pub is_live: bool,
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
    let mut groups = BTreeMap::new();
    let mut add = |name: &str, journal: Option<JournalName>, is_view, is_live| {
        groups.insert(
            name.to_owned(),
            JournalGroup { name: name.to_owned(), journal, is_view, is_live },
        );
    };
    // Each view, with its journal if it is live.
    let mut views: BTreeMap<&str, Option<&JournalName>> = BTreeMap::new();
    views.extend(names.iter().filter_map(|name| service_of(name)).map(|service| (service, None)));
    let services = || live.into_iter().flat_map(|live| live.services.values());
    views.extend(
        services().filter_map(|it| Some((it.name.as_str(), Some(&it.view.as_ref()?.journal)))),
    );
    for name in &names {
        match service_of(name) {
            Some(service) => add(name, views.get(service).copied().flatten().cloned(), true, false),
            None => add(name, name.split_once('/').map(|(of, _)| of.into()), false, false),
        }
    }
    for consume in
        services().flat_map(|it| it.methods.values()).filter_map(|it| it.consume.as_ref())
    {
        add(&consume.full_group(), Some(consume.journal.as_str().into()), false, true);
    }
    for (service, of_live) in views {
        let record = StoredRecord::read(journal, service).await?.record;
        for rows in record.all() {
            let stated = Some(rows.definition.journal.as_str()).filter(|it| !it.is_empty());
            let is_live = of_live.is_some() && !record.retired.contains(rows);
            add(&rows.group, stated.map(JournalName::from).or(of_live.cloned()), true, is_live);
        }
        if record.newest().is_none() && of_live.is_some() {
            add(&format!("view:{service}"), of_live.cloned(), true, true);
        }
    }
    Ok(groups.into_values().collect())
}
