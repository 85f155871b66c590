//! Reads of the list of workflows.

use async_trait::async_trait;

use crate::error::StoreError;
use crate::postgres::inner::PgStore;
use crate::postgres::query::{changed, rows, shard_numbers, slow_rows};
use crate::store::{EffectId, WorkflowFilter, WorkflowRow, WorkflowState, WorkflowStore};
use crate::stored_row::{StoredRow, number, workflow_row, workflows_where};
use stead_common::{Address, EntityId, JournalName, Shard};

const BY_STATE: &str = workflows_where!(
    "state > 0 AND journal = $1 AND state = $2 AND started_ms >= $3 AND (started_ms, id) < ($4, $5) ",
    "ORDER BY started_ms DESC, id DESC LIMIT $6"
);
const BY_STEP: &str = workflows_where!(
    "step <> '' AND journal = $1 AND state = $2 AND started_ms >= $3 AND (started_ms, id) < ($4, $5) ",
    "AND step = $7 ORDER BY started_ms DESC, id DESC LIMIT $6"
);
const BY_RUN: &str = workflows_where!("schedule_run = $1 ORDER BY state LIMIT 1");
const COUNT: &str = "SELECT count(*) FROM (SELECT 1 FROM workflow WHERE state > 0 AND journal = $1 AND state = $2 \
     ORDER BY started_ms LIMIT $3) AS counted";

#[async_trait]
impl WorkflowStore for PgStore {
    async fn workflow(&self, address: &Address) -> Result<Option<WorkflowRow>, StoreError> {
        let query = sqlx::query(workflows_where!("journal = $1 AND id = $2"))
            .bind(address.journal.as_str().as_bytes())
            .bind(address.id.as_str().as_bytes());
        rows(&self.0.readers, query).await?.first().map(|row| Ok(workflow_row(row)?.1)).transpose()
    }

    async fn workflows(
        &self,
        filter: &WorkflowFilter,
    ) -> Result<Vec<(EntityId, WorkflowRow)>, StoreError> {
        let (end_ms, end_id) = filter.end();
        let mut query = sqlx::query(if filter.step.is_empty() { BY_STATE } else { BY_STEP })
            .bind(filter.journal.as_str().as_bytes())
            .bind(filter.state as i64)
            .bind(number(filter.since_ms))
            .bind(number(end_ms))
            .bind(end_id.as_bytes())
            .bind(number(filter.limit as u64));
        if !filter.step.is_empty() {
            query = query.bind(filter.step.as_bytes());
        }
        let found = rows(&self.0.listers, query).await?;
        found.iter().map(|row| workflow_row(row).map(|(address, row)| (address.id, row))).collect()
    }

    async fn workflows_from(
        &self,
        first: &Address,
        limit: usize,
    ) -> Result<Vec<(Address, WorkflowRow)>, StoreError> {
        let query = sqlx::query(workflows_where!("journal = $1 AND id >= $2 ORDER BY id LIMIT $3"));
        let query = query
            .bind(first.journal.as_str().as_bytes())
            .bind(first.id.as_str().as_bytes())
            .bind(number(limit as u64));
        rows(&self.0.listers, query).await?.iter().map(workflow_row).collect()
    }

    async fn open_runs(
        &self,
        until_ms: u64,
        limit: usize,
    ) -> Result<Vec<(Address, u64)>, StoreError> {
        let query = sqlx::query(
            "SELECT journal, id, started_ms FROM workflow WHERE state > 0 AND state IN (4, 5, 6, 7, 8, 9) \
             AND started_ms <= $1 ORDER BY started_ms LIMIT $2",
        );
        let query = query.bind(number(until_ms)).bind(number(limit as u64));
        let found = slow_rows(&self.0.listers, query).await?;
        found.iter().map(|row| Ok((row.address(0)?, row.value::<i64>(2)? as u64))).collect()
    }

    async fn count_workflows(
        &self,
        journal: &JournalName,
        state: WorkflowState,
        limit: usize,
    ) -> Result<usize, StoreError> {
        let query = sqlx::query(COUNT)
            .bind(journal.as_str().as_bytes())
            .bind(state as i64)
            .bind(number(limit as u64));
        rows(&self.0.listers, query)
            .await?
            .first()
            .map_or(Ok(0), |row| Ok(row.value::<i64>(0)? as usize))
    }

    async fn worst_workflow(
        &self,
        run: EffectId,
    ) -> Result<Option<(Address, WorkflowRow)>, StoreError> {
        let query = sqlx::query(BY_RUN).bind(run.0.to_vec());
        rows(&self.0.listers, query).await?.first().map(workflow_row).transpose()
    }

    async fn listed_shards(&self, journal: &JournalName) -> Result<Vec<(Shard, bool)>, StoreError> {
        let query = sqlx::query("SELECT shard_id, is_final FROM workflow_shard WHERE journal = $1")
            .bind(journal.as_str().as_bytes());
        let found = rows(&self.0.listers, query).await?;
        found.iter().map(|row| Ok((Shard(row.small_number(0)?), row.value(1)?))).collect()
    }

    async fn set_listed_shards(
        &self,
        journal: &JournalName,
        shards: &[Shard],
    ) -> Result<(), StoreError> {
        let insert = sqlx::query(
            "INSERT INTO workflow_shard (journal, shard_id, is_final) SELECT $1, unnest($2::int[]), TRUE \
             ON CONFLICT (journal, shard_id) DO UPDATE SET is_final = excluded.is_final",
        );
        let insert = insert.bind(journal.as_str().as_bytes()).bind(shard_numbers(shards));
        changed(&self.0.listers, insert).await.map(drop)
    }
}
