//! What ca77ce74 and fad7e1e have stored: deletions without purges, forks without a list, and the rows of views beside the
//! journal, without a record.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::{StreamExt, TryStreamExt, stream};
use tokio::sync::mpsc;

use crate::driver::for_pages;
use crate::limits::{CONSUMER_GROUPS_MAX, ENTITIES_ENDED_AT_ONCE, LIST_PAGE_MAX};
use crate::reader::shard_position::{FEED_START, by_shard};
use crate::view::record::{RowSet, StoredRecord, ViewRecord, service_of, versioned_group};
use stead_common::{Address, Digest, Seq, Shard, clock};
use stead_journal::{Deleted, EntityFilter, Fork, Journal, StoreError, TaskUpdate};
use stead_registry::kind::ending;
use stead_registry::view_definition::ViewDefinition;
use stead_registry::{DeployError, Registry, history};
use stead_tables::{CopiedRow, TableError, TablePosition, TableProgress};

/// So much of the beginning of each journal is read.
const SURVEYED_BYTES: usize = 16 * crate::limits::KIB;

/// Looks at every entity once. The deleted ones get their whole grace period from now on.
pub async fn scan_entities(journal: &Journal, purge_after: Duration) -> Result<(), StoreError> {
    let filter = EntityFilter { deleted: Deleted::With, ..EntityFilter::default() };
    for_pages(journal, filter, |addresses| async move {
        let found =
            stream::iter(addresses).map(|address| scan_entity(journal, address, purge_after));
        let tasks: Vec<_> = found.buffer_unordered(ENTITIES_ENDED_AT_ONCE).try_collect().await?;
        Ok(tasks.into_iter().flatten().collect())
    })
    .await
}

/// Records the entity if it is a fork, and returns the purge of its last deletion.
async fn scan_entity(
    journal: &Journal,
    address: Address,
    purge_after: Duration,
) -> Result<Option<(Address, TaskUpdate)>, StoreError> {
    let (mut from, mut tombstone) = (Seq(1), None);
    loop {
        let page = match journal.events(&address, from, LIST_PAGE_MAX, SURVEYED_BYTES).await {
            Err(StoreError::Corrupt { .. }) => break,
            page => page?,
        };
        for stored in &page.events {
            if let Some(forked) = history::fork(&stored.event) {
                for id in history::sources(&forked) {
                    let source = Address::new(address.journal.clone(), id);
                    journal
                        .add_fork(&Fork {
                            source,
                            id: address.id.clone(),
                            at_ms: stored.at_ms,
                            source_life: Seq::ZERO,
                        })
                        .await?;
                }
            }
            tombstone = ending::reason(&stored.event).map(|_| stored.seq).or(tombstone);
        }
        // A fork shows in the first event, and a deletion that still holds in the newest.
        match page.events.last() {
            Some(last) if page.more && from == Seq(1) => {
                let newest = journal.newest_events(std::slice::from_ref(&address)).await;
                let newest = newest.ok().and_then(|mut it| it.pop().flatten());
                from = newest.map_or(last.seq.plus(1), |it| it.seq);
            }
            _ => break,
        }
    }
    let due_ms = Some(ending::later(clock::unix_ms(), purge_after));
    Ok(tombstone.map(|seq| (address, ending::task(ending::purge(seq), due_ms))))
}

/// The rows that a node without records would serve and build, among these groups. The rows of the live version are taken
/// to be those of the live module.
pub fn adopt(
    groups: &[String],
    service: &str,
    live: Option<(&ViewDefinition, Digest)>,
) -> ViewRecord {
    let mut groups: Vec<_> = groups.iter().filter(|it| service_of(it) == Some(service)).collect();
    groups.sort_by_key(|group| group.rsplit('@').next().and_then(|it| it.parse::<u32>().ok()));
    let mut record = ViewRecord::default();
    for group in groups {
        let mut rows = RowSet { group: group.clone(), ..RowSet::default() };
        match live.filter(|(it, _)| *group == versioned_group(service, it.version)) {
            Some((definition, module)) => {
                (rows.definition, rows.modules) = (definition.clone(), vec![module.0.to_vec()]);
                record.building = Some(rows);
            }
            None => record.retired.extend(record.served.replace(rows)),
        }
    }
    if record.served.is_none() {
        record.serve_new_rows();
    }
    record
}

/// Nobody knows the code of rows whose view is not deployed, so a view that comes back must not take them for its own.
pub async fn adopt_undeployed(registry: &Registry, journal: &Journal) -> Result<(), DeployError> {
    let groups = stored_groups(journal).await?;
    let services: BTreeSet<&str> = groups.iter().filter_map(|it| service_of(it)).collect();
    for service in services {
        let mut stored = StoredRecord::read(journal, service).await?;
        if !stored.is_new() {
            continue;
        }
        registry.follow().await?;
        if registry.live().module_of(service).is_none() {
            stored.record = adopt(&groups, service, None);
            stored.store(journal, service).await?;
        }
    }
    Ok(())
}

pub async fn stored_groups(journal: &Journal) -> Result<Vec<String>, StoreError> {
    journal.groups(None, CONSUMER_GROUPS_MAX * 4).await
}

/// The rows that an earlier release has stored beside the journal. None if they are damaged.
pub async fn export_old_rows(
    journal: &Journal,
    group: &str,
    pages: mpsc::Sender<Vec<CopiedRow>>,
) -> Result<Option<TableProgress>, TableError> {
    let mut old = journal.old_rows(group).await?;
    loop {
        let page = match old.pages.try_next().await {
            Ok(Some(page)) => page,
            Ok(None) => break,
            Err(error @ StoreError::Corrupt { .. }) => {
                tracing::warn!(group, %error, "the stored rows of a view cannot be copied");
                return Ok(None);
            }
            Err(error) => return Err(error.into()),
        };
        let page = page.into_iter().map(|(entity_id, message)| CopiedRow {
            field: 0,
            entity_id,
            number: 0,
            message,
        });
        pages.send(page.collect()).await.map_err(|_| TableError::Moved)?;
    }
    let offsets = by_shard(old.positions);
    let position =
        |shard| TablePosition::new(shard, offsets.get(&shard).copied().unwrap_or(FEED_START));
    Ok(Some(TableProgress {
        positions: (0..journal.feeds()).map(Shard).map(position).collect(),
        laggards: old.laggards,
    }))
}

/// Deletes such rows once their table has them.
pub async fn delete_old_rows(
    journal: &Journal,
    is_copied: impl Fn(&str) -> bool,
) -> Result<(), StoreError> {
    let mut old = stored_groups(journal).await?;
    old.retain(|group| is_copied(group));
    for group in old {
        journal.delete_view(&group).await?;
        journal.delete_group(&group).await?;
    }
    Ok(())
}
