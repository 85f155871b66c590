//! Tells an operator which acknowledged writes the rows of a view lack.

use std::sync::Arc;

use crate::limits::{LAGGARDS_MAX, WRITE_TOKEN_WAIT_MAX};
use crate::reader::shard_position::is_recovered;
use crate::view::projection::is_delayed;
use crate::view::query::Views;
use crate::view::record;
use stead_common::{Shard, Status, clock};
use stead_journal::StoreError;
use stead_registry::group_record::GroupRecord;
use stead_tables::ViewTable;

impl Views {
    /// Waits until the tables have every acknowledged write that they will ever get.
    pub(super) async fn require_complete(&self, tables: &[Arc<ViewTable>]) -> Result<(), Status> {
        let until = clock::now() + WRITE_TOKEN_WAIT_MAX;
        for table in tables {
            if self.freshness.wait_for_all(table, until).await.is_err() {
                return Err(Status::unavailable(format!(
                    "{} has not caught up with the acknowledged writes; try again when `stead consumers list` shows that it has",
                    table.group
                )));
            }
            if let Some(blockage) = self.blockage(table).await.map_err(unreadable)? {
                return Err(Status::failed_precondition(format!(
                    "{blockage}; deploy a fix or skip the events, or export the rows as they are with `stead sql --out`, and use that file"
                )));
            }
        }
        Ok(())
    }

    /// A sentence for each reason why rows may be missing or outdated, however long one waits.
    pub(super) async fn lacks(&self, tables: &[Arc<ViewTable>]) -> Result<Vec<String>, Status> {
        let journal = &self.stores.journal;
        let records = record::all(journal).await.map_err(unreadable)?;
        let mut lacks = Vec::new();
        for table in tables {
            let group = table.group.as_str();
            lacks.extend(self.blockage(table).await.map_err(unreadable)?);
            let mut row_sets = records.iter().flat_map(|(_, record)| record.all());
            if row_sets.any(|rows| rows.group == group && rows.has_skips) {
                lacks.push(format!("{group} lacks the events that an operator has skipped"));
            }
            if GroupRecord::read(journal, group).await.map_err(unreadable)?.gaps > 0 {
                lacks.push(format!("{group} lacks events that were gone or damaged"));
            }
        }
        Ok(lacks)
    }

    async fn blockage(&self, table: &ViewTable) -> Result<Option<String>, StoreError> {
        let feeds: Vec<Shard> = (0..self.stores.journal.feeds()).map(Shard).collect();
        let most = feeds.len() * LAGGARDS_MAX;
        let mut blocked = self.stores.database.laggards(table, &feeds, most).await?;
        blocked.retain(|laggard| !is_recovered(laggard) && !is_delayed(laggard));
        let Some(first) = blocked.first() else { return Ok(None) };
        let id = first.address.id.as_str();
        let entities = match blocked.len() {
            1 => format!("the entity {id:?}"),
            count => format!("{count} entities, such as {id:?}"),
        };
        Ok(Some(format!(
            "{} lacks writes of {entities}, whose failing events `stead consumers list` shows",
            table.group
        )))
    }
}

fn unreadable(error: StoreError) -> Status {
    Status::unavailable(format!("the progress of a view cannot be read; a retry is safe: {error}"))
}
