//! Carries the tables of views along when a store is copied.
//!
//! The copy's feeds have another order. So, like a consumer group, a table must have read all events except those of its
//! laggards, and continues at the ends of the new feeds.

use std::sync::Arc;

use crate::limits::{COPY_LAGGARDS_MAX, FEED_PAGE_BYTES, FEED_PAGE_EVENTS};
use crate::reader::resumption::has_read_this_journal;
use crate::view::record;
use stead_common::Shard;
use stead_journal::copy::CopyError;
use stead_journal::{Journal, Laggard, Store, StoreError};
use stead_tables::{
    QueryDatabase, TableError, TablePosition, TableProgress, TableState, ViewTable,
};

/// The tables that a copy of a store gets.
#[derive(Default)]
pub struct TableTransfer {
    tables: Vec<(Arc<ViewTable>, TableState, Vec<Laggard>)>,
    /// The group of a table that is in use, and that the query database lacks.
    pub missing: Option<String>,
}

fn failed(error: TableError) -> CopyError {
    CopyError::Tables(error.to_string())
}

impl TableTransfer {
    /// Changes nothing. `database` is none if the source has no query database.
    pub async fn plan(
        journal: &Journal,
        database: Option<&QueryDatabase>,
    ) -> Result<Self, CopyError> {
        let (mut plan, mut recorded) = (Self::default(), Vec::new());
        for (_, record) in record::all(journal).await.map_err(CopyError::Source)? {
            recorded.extend(record.all().filter_map(|rows| {
                Some((rows.table()?, rows.is_created, record.retired.contains(rows)))
            }));
        }
        let entries = match database.filter(|_| !recorded.is_empty()) {
            Some(database) => database.tables().await.map_err(failed)?,
            None => Vec::new(),
        };
        for (table, is_created, is_retired) in recorded {
            let entry = entries.iter().find(|it| it.table.id == table.id);
            let Some((database, entry)) = database.zip(entry) else {
                if is_created && !is_retired {
                    plan.missing = Some(table.group.clone());
                }
                continue;
            };
            match progress(journal, database, &table, entry.state).await {
                Ok((state, laggards)) => plan.tables.push((entry.table.clone(), state, laggards)),
                // Nothing moves it on, and it is about to be deleted.
                Err(CopyError::Behind { .. }) if is_retired => {}
                Err(error) => return Err(error),
            }
        }
        Ok(plan)
    }

    pub fn groups(&self) -> u64 {
        self.tables.len() as u64
    }

    /// `store` is the target's, and has all events. Returns how many rows of entities were copied.
    pub async fn run(
        self,
        source: &QueryDatabase,
        (store, target): (&dyn Store, &QueryDatabase),
    ) -> Result<u64, CopyError> {
        let (ends, mut rows) = (store.feed_ends().await.map_err(CopyError::Target)?, 0);
        for (table, state, mut laggards) in self.tables {
            if state != TableState::Ready {
                // A node begins to fill it again.
                target.create(&table, None).await.map_err(failed)?;
                if state == TableState::Lost {
                    target.mark_lost(table.id).await.map_err(failed)?;
                }
                continue;
            }
            for laggard in &mut laggards {
                laggard.shard = match store.feeds() {
                    1 => Shard(0),
                    _ => laggard.address.shard(store.shards()),
                };
            }
            let mut positions: Vec<_> =
                ends.iter().map(|it| TablePosition::new(it.shard, it.offset)).collect();
            // With fewer steps it would count as one from a backup.
            let steps = source.positions(&table).await.map_err(failed)?;
            if let Some(first) = positions.first_mut() {
                first.step = steps.iter().map(|it| it.step).sum();
            }
            let progress = TableProgress { positions, laggards };
            rows += source.transfer(&table, target, progress).await.map_err(failed)?;
        }
        Ok(rows)
    }
}

/// The state that the table gets in the copy, and its laggards. Fails if it has events left to read.
async fn progress(
    journal: &Journal,
    database: &QueryDatabase,
    table: &ViewTable,
    state: TableState,
) -> Result<(TableState, Vec<Laggard>), CopyError> {
    if state != TableState::Ready {
        return Ok((state, Vec::new()));
    }
    let behind = |problem| CopyError::Behind { group: table.group.clone(), problem };
    let positions = database.positions(table).await.map_err(failed)?;
    // New positions would hide that.
    if !has_read_this_journal(journal, &positions).await.map_err(CopyError::Source)? {
        return Ok((TableState::Lost, Vec::new()));
    }
    for position in &positions {
        if let Some(offset) = unread(journal, table, position).await.map_err(CopyError::Source)? {
            let shard = position.shard;
            return Err(behind(format!("has not read position {offset} in shard {shard}")));
        }
    }
    let shards: Vec<Shard> = positions.iter().map(|it| it.shard).collect();
    let laggards =
        database.laggards(table, &shards, COPY_LAGGARDS_MAX + 1).await.map_err(failed)?;
    if laggards.len() > COPY_LAGGARDS_MAX {
        return Err(behind(format!("has more than {COPY_LAGGARDS_MAX} entities that lag behind")));
    }
    Ok((state, laggards))
}

/// The offset of the first event of its journal that the table has not read.
async fn unread(
    journal: &Journal,
    table: &ViewTable,
    position: &TablePosition,
) -> Result<Option<u64>, StoreError> {
    let mut from = position.offset;
    loop {
        let page = journal.feed(position.shard, from, FEED_PAGE_EVENTS, FEED_PAGE_BYTES).await?;
        let own = page.entries.iter().find(|it| it.address.journal == table.journal);
        if own.is_some() || page.next_offset <= from {
            return Ok(own.map(|it| it.offset));
        }
        from = page.next_offset;
    }
}
