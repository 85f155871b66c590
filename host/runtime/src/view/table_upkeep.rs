//! Gives the rows in a view's record their table: creates it, fills it by a copy, builds its indexes and points its public
//! names at it. Every node does all of that, and the query database lets one of them win.
//!
//! If a restart interrupts a copy, the rows that are still right are kept. During a copy, queries that do not name the
//! new part of a row return whole rows as they were before.
//!
//! A change of the searched columns, or of the names inside a list or a map, also needs a copy into a new table.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use futures_util::FutureExt;
use tokio_util::task::AbortOnDropHandle;

use crate::limits;
use crate::reader::resumption::has_read_this_journal;
use crate::reader::stores::GroupStores;
use crate::upgrade::from_ca77ce74;
use crate::view::record::{self, RowSet, ViewRecord};
use crate::view::served::ServedViews;
use stead_common::clock::{self, Instant};
use stead_common::{Digest, backoff};
use stead_journal::{Journal, StoreError};
use stead_registry::group_record::GroupRecord;
use stead_registry::{Live, Service};
use stead_tables::{TableError, TableState, ViewTable};

/// By the id of the table.
pub type TableStates = HashMap<u64, TableState>;

/// This node's work on one table.
#[derive(Default)]
pub struct TableUpkeep {
    task: Option<(Option<TableGoal>, UpkeepTask)>,
    reached: Option<TableGoal>,
    /// The last step of a copy, and when it was first seen.
    copy_seen: Option<(u64, Instant)>,
    failures: u32,
    /// Why the last task has failed, and when the next may begin.
    pub problem: Option<(String, Instant)>,
}

/// The module whose indexes and names the table has, and whether it has the names.
type TableGoal = (Digest, bool);

type UpkeepTask = AbortOnDropHandle<Result<(), TableError>>;

/// All that the upkeep of a view's tables reads.
pub struct ViewUpkeep<'a> {
    pub stores: &'a GroupStores,
    pub served: &'a Arc<ServedViews>,
    pub live: &'a Arc<Live>,
    pub service: &'a Arc<Service>,
    pub record: &'a ViewRecord,
}

impl TableUpkeep {
    /// Whether the table has the indexes of this module, or they cannot be built now.
    pub fn has_tried(&self, module: Digest) -> bool {
        self.problem.is_some() || self.reached.is_some_and(|(of, _)| of == module)
    }

    /// Takes the result of a task that has ended.
    pub fn note_end(&mut self, group: &str) {
        let Some((goal, task)) = self.task.take_if(|(_, task)| task.is_finished()) else { return };
        match task.now_or_never() {
            Some(Ok(Ok(()))) => (self.reached, self.failures, self.problem) = (goal, 0, None),
            // Another node is at it.
            Some(Ok(Err(TableError::Moved))) => {}
            Some(Ok(Err(error))) => {
                tracing::warn!(group, %error, "the table of a view is not complete yet");
                self.failures += 1;
                let wait = backoff(
                    self.failures,
                    limits::VIEW_BUILDING_LOOK_EVERY,
                    limits::VIEW_LOOK_EVERY,
                );
                self.problem = Some((error.to_string(), clock::now() + wait));
            }
            _ => {}
        }
    }

    /// Begins what is missing. Returns whether anything is.
    pub async fn step(
        &mut self,
        view: &ViewUpkeep<'_>,
        rows: &RowSet,
        state: Option<TableState>,
    ) -> Result<bool, TableError> {
        let Some(table) = rows.table() else { return Ok(false) };
        let goal = (view.service.module.digest, view.record.served.as_ref() == Some(rows));
        if self.task.is_some()
            || self.problem.as_ref().is_some_and(|(_, next)| clock::now() < *next)
        {
            return Ok(true);
        }
        let (stores, service) = (view.stores.clone(), view.service.clone());
        let (goal, task) = match state {
            None if !rows.is_created => {
                let feeds = rows.copy_of.is_empty().then(|| stores.journal.feeds());
                if feeds.is_some() {
                    let record = GroupRecord::beginning_at(&stores.journal.feed_ends().await?);
                    // Another node may have created the table, and begun.
                    let begin = |it: &mut GroupRecord| {
                        if it.table_id != table.id {
                            *it = GroupRecord { table_id: table.id, ..record.clone() };
                        }
                    };
                    GroupRecord::change(&stores.journal, &table.group, begin).await?;
                }
                stores.database.create(&table, feeds).await?;
                view.served.look_again.notify_one();
                return Ok(true);
            }
            // A node that is behind would compute the columns with other types.
            Some(TableState::Filling(_)) if view.record.revision > view.live.revision.0 => {
                return Ok(true);
            }
            Some(TableState::Filling(step)) if self.may_copy(step, &stores.journal) => {
                let source = view.record.all().find(|it| it.group == rows.copy_of).cloned();
                (None, copy(stores, service, table, step, source).boxed())
            }
            Some(TableState::Filling(_)) => return Ok(true),
            // A node that is behind would undo the work of the others.
            Some(TableState::Ready)
                if self.reached != Some(goal) && view.record.revision <= view.live.revision.0 =>
            {
                (Some(goal), complete(stores, view.live.clone(), service, table, goal.1).boxed())
            }
            _ => return Ok(false),
        };
        let served = view.served.clone();
        let task = stead_common::spawn(task.inspect(move |_| served.look_again.notify_one()));
        self.task = Some((goal, AbortOnDropHandle::new(task)));
        Ok(true)
    }

    fn may_copy(&mut self, step: u64, journal: &Journal) -> bool {
        let (_, since) = *self
            .copy_seen
            .insert(self.copy_seen.filter(|it| it.0 == step).unwrap_or((step, clock::now())));
        step == 0
            || journal.owned_shards().is_alone()
            || since.elapsed() >= limits::VIEW_COPY_STALLED_AFTER
    }
}

async fn copy(
    stores: GroupStores,
    service: Arc<Service>,
    table: Arc<ViewTable>,
    step: u64,
    source: Option<RowSet>,
) -> Result<(), TableError> {
    let (GroupStores { journal, database }, Some(view)) = (&stores, service.view()) else {
        return Ok(());
    };
    tracing::info!(group = table.group, "the rows of a view are being copied into a new table");
    let (source, own, group) = (source.and_then(|rows| rows.table()), table.id, &table.group);
    let export = |pages| async move {
        match source {
            Some(same) if same.id == own => {
                from_ca77ce74::export_old_rows(journal, &same.group, pages).await
            }
            Some(other) => {
                let progress = database.export(&other, pages).await?;
                let record = GroupRecord {
                    table_id: own,
                    ..GroupRecord::read(journal, &other.group).await?
                };
                GroupRecord::change(journal, group, |it| *it = record.clone()).await?;
                Ok(progress)
            }
            None => Ok(None),
        }
    };
    database.fill(&table, (&view.row, step), export).await
}

async fn complete(
    stores: GroupStores,
    live: Arc<Live>,
    service: Arc<Service>,
    table: Arc<ViewTable>,
    is_served: bool,
) -> Result<(), TableError> {
    let Some(view) = service.view() else { return Ok(()) };
    let indexed = stores.database.keep_indexes(&table, &view.table_indexes).await;
    if is_served {
        // Of views with the same name, the first has it.
        let earlier =
            live.services.values().filter(|other| other.name.as_str() < service.name.as_str());
        let taken: HashSet<&str> = earlier
            .filter_map(|it| it.view())
            .flat_map(|it| &it.tables.tables)
            .map(|it| &*it.name)
            .collect();
        let published =
            stores.database.publish(&view.tables, &table, |name| !taken.contains(name)).await;
        published.map_err(|error| {
            TableError::Unavailable(format!(
                "other programs do not get its rows by their name: {error}"
            ))
        })?;
    }
    indexed
}

/// Marks the tables as lost that have events which the journal lacks.
pub async fn mark_tables_ahead(stores: &GroupStores) -> Result<(), StoreError> {
    let GroupStores { journal, database } = stores;
    if record::all(journal).await?.is_empty() {
        return Ok(());
    }
    for entry in database.tables().await? {
        let positions = database.positions(&entry.table).await?;
        if !has_read_this_journal(journal, &positions).await? {
            database.mark_lost(entry.table.id).await?;
            tracing::warn!(group = entry.table.group, "a view is ahead of the restored journal");
        }
    }
    Ok(())
}

/// Drops the tables that no record has, as after a restore, and the rows of earlier releases that have been copied.
/// Also switches the query database to its newer format.
pub async fn sweep(GroupStores { journal, database }: GroupStores) -> Result<(), StoreError> {
    if record::all(&journal)
        .await?
        .iter()
        .flat_map(|(_, it)| it.all())
        .all(|rows| rows.table().is_none())
    {
        return Ok(());
    }
    if let Err(error) = database.key_positions_by_step().await {
        tracing::info!(%error, "cannot switch the format of the query database yet");
    }
    // In this order: a table is created after its record.
    let tables = database.tables().await?;
    let records = record::all(&journal).await?;
    let sets = || records.iter().flat_map(|(_, record)| record.all());
    for entry in tables.iter().filter(|it| !sets().any(|rows| rows.table_id == it.table.id)) {
        database.drop_table(&entry.table).await?;
        tracing::info!(group = entry.table.group, "dropped a table that no view has");
    }
    let is_ready = |rows: &RowSet| {
        tables.iter().any(|it| it.table.id == rows.table_id && it.state == TableState::Ready)
    };
    let is_copied = |group: &str| sets().any(|rows| rows.group == group && is_ready(rows));
    from_ca77ce74::delete_old_rows(&journal, is_copied).await
}
