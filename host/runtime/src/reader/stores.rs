//! Where a group keeps its progress: a consumer in the journal's store, and a view beside its rows in the query database.

use stead_common::Shard;
use stead_journal::{GroupPosition, Journal, Laggard, ReaderName, StoreError};
use stead_tables::{QueryDatabase, ViewTable};

/// Cheap to clone.
#[derive(Clone)]
pub struct GroupStores {
    pub journal: Journal,
    pub database: QueryDatabase,
}

pub fn reader_name(group: &str, table: Option<&ViewTable>) -> ReaderName {
    ReaderName { group: group.into(), table_id: table.map_or(0, |table| table.id) }
}

impl GroupStores {
    /// They include the events of other journals that a running group has passed. `table` is that of a view. Rows that
    /// an earlier release has stored have none.
    pub async fn positions(
        &self,
        group: &str,
        table: Option<&ViewTable>,
    ) -> Result<Vec<GroupPosition>, StoreError> {
        let stored = async {
            let Some(table) = table else { return self.journal.group_positions(group).await };
            let positions = self.database.positions(table).await?.into_iter();
            Ok(positions.map(|it| GroupPosition { shard: it.shard, offset: it.offset }).collect())
        };
        self.journal.running_readers().positions(&reader_name(group, table), stored).await
    }

    /// Both, in this order: an entity that a position has passed is among the laggards by then, if it lags. A view whose
    /// database is `away`, or turns out to be, counts as one that has read nothing.
    pub async fn progress(
        &self,
        (group, table): (&str, Option<&ViewTable>),
        (shards, limit): (&[Shard], usize),
        away: &mut Option<StoreError>,
    ) -> Result<(Vec<GroupPosition>, Vec<Laggard>), StoreError> {
        if table.is_some() && away.is_some() {
            return Ok(Default::default());
        }
        let read = async {
            Ok((
                self.positions(group, table).await?,
                self.laggards(group, table, shards, limit).await?,
            ))
        };
        match read.await {
            Err(error) if table.is_some() => {
                *away = Some(error);
                Ok(Default::default())
            }
            read => read,
        }
    }

    /// The next to be due first.
    pub async fn laggards(
        &self,
        group: &str,
        table: Option<&ViewTable>,
        shards: &[Shard],
        limit: usize,
    ) -> Result<Vec<Laggard>, StoreError> {
        match table {
            Some(table) => Ok(self.database.laggards(table, shards, limit).await?),
            None => self.journal.laggards(group, shards, limit).await,
        }
    }
}
