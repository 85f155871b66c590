//! Finds out whether a batch was stored after the answer to its statement was lost.
//!
//! The database may still be carrying out the statement. So the node first steps the epochs of the
//! batch's shards. That waits for the statement if it has locked the shards' rows, and fences it
//! out if it comes later. After that the batch's rows are there or never will be.
//!
//! The node still owns the shards in the database, but removes them from
//! [`OwnedShards`](crate::OwnedShards). The cluster finds their new epochs in the database, and
//! grants them to the node again if it still may have them.
//!
//! If another node may have owned a shard since, a missing row proves nothing: that node may have
//! delivered the effect or fired the timer, and deleted the row. Only a missing event is a proof,
//! if none was forgotten or removed there. Without any proof the outcome for the shard stays unknown.

use std::collections::HashSet;
use std::sync::Arc;

use sqlx::PgConnection;
use tokio::time::timeout;

use crate::error::StoreError;
use crate::limits::STORE_COMMIT_MAX;
use crate::postgres::batch::{Evidence, PgBatch, ShardPart};
use crate::postgres::database::pause;
use crate::postgres::fault;
use crate::postgres::inner::Inner;
use crate::postgres::lane::Lane;
use crate::postgres::query::wait_for_standby;
use crate::store::Fence;
use stead_common::{Epoch, Shard};

/// The result of the search for one shard's part of a batch.
struct PartFinding {
    /// Whether the evidence exists. None if that proves nothing.
    stored: Option<bool>,
    /// No other node has owned the shard since.
    is_kept: bool,
}

enum PartOutcome {
    Stored,
    Fenced,
    Unknown,
}

impl Inner {
    /// Tries until it succeeds. Until then no caller may get an answer about the batch, and the
    /// lane writes nothing else to its shards.
    pub async fn reconcile(
        &self,
        lane: &mut Lane,
        batch: &PgBatch<'_>,
        reason: &str,
    ) -> Result<Vec<Fence>, StoreError> {
        let store = &self.database.name;
        tracing::warn!(reason, store, "lost the answer to a commit, looking it up");
        self.metrics.commits_reconciled.inc();
        let mut stepped = HashSet::new();
        let mut attempt = 0;
        loop {
            self.refuse_if_closed()?;
            match lane.take().await {
                Ok(mut connection) => {
                    let look_up = self.look_up(&mut connection, batch, &mut stepped);
                    match timeout(STORE_COMMIT_MAX, look_up).await {
                        Ok(Ok(findings)) => {
                            lane.put_back(connection);
                            return self.conclude(batch, &findings, reason);
                        }
                        Ok(Err(error)) => tracing::warn!(
                            error = fault::reason(&error),
                            "cannot look up a commit yet"
                        ),
                        Err(_) => tracing::warn!("looking up a commit takes too long"),
                    }
                }
                Err(error) => {
                    tracing::debug!(error = fault::reason(&error), "cannot look up a commit yet")
                }
            }
            tokio::time::sleep(pause(attempt)).await;
            attempt += 1;
        }
    }

    /// The findings for each part of the batch. `stepped` collects the fences whose epochs were
    /// stepped, in this or an earlier attempt.
    async fn look_up(
        &self,
        connection: &mut PgConnection,
        batch: &PgBatch<'_>,
        stepped: &mut HashSet<Fence>,
    ) -> Result<Vec<PartFinding>, sqlx::Error> {
        // With a new epoch the entities are loaded again, and answer a repeated command from what
        // the batch has stored. The standby must have that by then.
        wait_for_standby().execute(&mut *connection).await?;
        self.step_epochs(connection, batch, stepped).await?;
        let shards: Vec<Shard> = batch.parts.iter().map(|part| part.fence.shard).collect();
        self.halt_if_behind(connection, &shards).await?;
        let mut found = Vec::new();
        for part in &batch.parts {
            found.push(find(connection, part.fence, &part.evidence).await?);
        }
        // Ownership is read last: a later owner cannot have deleted a row before the search above.
        let kept = kept(connection, stepped).await?;
        // The batch may have become visible since the first wait.
        wait_for_standby().execute(&mut *connection).await?;
        let finding = |(part, found): (&ShardPart<'_>, Option<bool>)| {
            let is_kept = kept.contains(&part.fence);
            let is_event = matches!(part.evidence, Evidence::Event(..));
            PartFinding { stored: found.filter(|exists| *exists || is_event || is_kept), is_kept }
        };
        Ok(batch.parts.iter().zip(found).map(finding).collect())
    }

    /// Steps the epochs of all shards that still have the fence of the batch.
    async fn step_epochs(
        &self,
        connection: &mut PgConnection,
        batch: &PgBatch<'_>,
        stepped: &mut HashSet<Fence>,
    ) -> Result<(), sqlx::Error> {
        let (shards, epochs) = columns(batch.parts.iter().map(|part| &part.fence));
        let rows: Vec<(i32, i64)> = sqlx::query_as(
            "WITH held AS (SELECT s.shard_id FROM shard s, unnest($1::int[], $2::bigint[]) AS w (shard_id, epoch) \
                 WHERE s.shard_id = w.shard_id AND s.epoch = w.epoch AND s.owner IS NOT NULL \
                 ORDER BY s.shard_id FOR UPDATE OF s) \
             UPDATE shard s SET epoch = s.epoch + 1 FROM held WHERE s.shard_id = held.shard_id \
             RETURNING s.shard_id, s.epoch",
        )
        .bind(shards)
        .bind(epochs)
        .fetch_all(connection)
        .await?;
        for fence in rows.into_iter().map(before_step) {
            self.owned_shards.lose(fence.shard, fence.epoch);
            stepped.insert(fence);
        }
        Ok(())
    }

    fn conclude(
        &self,
        batch: &PgBatch<'_>,
        findings: &[PartFinding],
        reason: &str,
    ) -> Result<Vec<Fence>, StoreError> {
        for part in &batch.parts {
            self.owned_shards.lose(part.fence.shard, part.fence.epoch);
        }
        let is_committed = is_committed(findings);
        match is_committed {
            Some(true) => tracing::info!("the commit had succeeded"),
            Some(false) => {
                tracing::warn!("the commit had failed");
                return Err(StoreError::Unavailable { reason: Arc::from(reason) });
            }
            None => tracing::debug!("the database does not show whether the commit had succeeded"),
        }
        let (mut fenced, mut unknown) = (Vec::new(), Vec::new());
        for (part, finding) in batch.parts.iter().zip(findings) {
            match outcome(part, finding, is_committed == Some(true)) {
                PartOutcome::Stored => {}
                PartOutcome::Fenced => fenced.push(part.fence),
                PartOutcome::Unknown => unknown.push(part.fence),
            }
        }
        self.prune(batch);
        match unknown.is_empty() {
            true => Ok(fenced),
            false => Err(StoreError::InDoubt { fenced, unknown, reason: Arc::from(reason) }),
        }
    }

    /// Halts shards that lack events which this process has seen stored: the database was restored
    /// from an older copy. The caller holds their lane.
    pub async fn halt_if_behind(
        &self,
        connection: &mut PgConnection,
        shards: &[Shard],
    ) -> Result<(), sqlx::Error> {
        let numbers: Vec<i32> = shards.iter().map(|shard| shard.0 as i32).collect();
        let rows: Vec<(i32, i64, i64)> = sqlx::query_as(
            "SELECT shard_id, epoch, end_off FROM shard_feed WHERE shard_id = ANY($1::int[])",
        )
        .bind(&numbers)
        .fetch_all(&mut *connection)
        .await?;
        for (number, epoch, next_off) in rows {
            let shard = Shard(number as u32);
            let known = self.owned_shards.stored_end(shard);
            if next_off >= known {
                continue;
            }
            let reason = format!(
                "events {next_off} to {} were acknowledged and are missing: the database lost them",
                known - 1
            );
            tracing::error!(%shard, reason, store = self.database.name, "halting a shard");
            sqlx::query(
                "UPDATE shard SET halted = $2, has_unchecked_loss = TRUE, owner = NULL, owner_inc = NULL, epoch = epoch + 1 \
                 WHERE shard_id = $1 AND halted IS NULL AND (SELECT end_off FROM shard_feed WHERE shard_id = $1) < $3",
            )
            .bind(number)
            .bind(&reason)
            .bind(known)
            .execute(&mut *connection)
            .await?;
            self.metrics.shards_halted.inc();
            // The database has noted the loss, so an operator can accept it.
            self.owned_shards.set_stored_end(shard, 0);
            if let Some(held) = self.owned_shards.epoch(shard)
                && held.0 <= epoch as u64
            {
                self.owned_shards.lose(shard, held);
            }
        }
        Ok(())
    }
}

/// Whether the transaction was committed. None if the findings do not show it.
fn is_committed(findings: &[PartFinding]) -> Option<bool> {
    if findings.iter().any(|finding| finding.stored == Some(true)) {
        return Some(true);
    }
    // A shard that the node has kept was not fenced. If its rows are missing, nothing was
    // committed.
    let is_missing =
        findings.iter().any(|finding| finding.stored == Some(false) && finding.is_kept);
    is_missing.then_some(false)
}

fn outcome(part: &ShardPart<'_>, finding: &PartFinding, is_committed: bool) -> PartOutcome {
    let stores_nothing = part.evidence == Evidence::Nothing;
    match finding.stored {
        Some(true) => PartOutcome::Stored,
        Some(false) => PartOutcome::Fenced,
        // The node owned the shard until it stepped the epoch, so it owned the shard during the
        // commit.
        None if finding.is_kept && (is_committed || stores_nothing) => PartOutcome::Stored,
        None if stores_nothing => PartOutcome::Fenced,
        None => PartOutcome::Unknown,
    }
}

/// The numbers and the epochs of shards.
fn columns<'a>(fences: impl Iterator<Item = &'a Fence>) -> (Vec<i32>, Vec<i64>) {
    fences.map(|fence| (fence.shard.0 as i32, fence.epoch.0 as i64)).unzip()
}

/// The fence that a shard had before its epoch was stepped.
fn before_step((shard, epoch): (i32, i64)) -> Fence {
    Fence { shard: Shard(shard as u32), epoch: Epoch(epoch as u64 - 1) }
}

/// The fences whose shards have had no other owner since their epochs were stepped.
async fn kept(
    connection: &mut PgConnection,
    stepped: &HashSet<Fence>,
) -> Result<HashSet<Fence>, sqlx::Error> {
    let (shards, epochs) = columns(stepped.iter());
    let rows: Vec<(i32, i64)> = sqlx::query_as(
        "SELECT s.shard_id, s.epoch FROM unnest($1::int[], $2::bigint[]) AS w (shard_id, epoch) \
         JOIN shard s ON s.shard_id = w.shard_id AND s.epoch = w.epoch + 1 AND s.owner IS NOT NULL",
    )
    .bind(shards)
    .bind(epochs)
    .fetch_all(connection)
    .await?;
    Ok(rows.into_iter().map(before_step).collect())
}

/// Whether the evidence exists. None if there is none to look for, or it may have been forgotten.
pub async fn find(
    connection: &mut PgConnection,
    fence: Fence,
    evidence: &Evidence<'_>,
) -> Result<Option<bool>, sqlx::Error> {
    let query = match evidence {
        Evidence::Event(address, seq) => sqlx::query_scalar(
            "SELECT CASE WHEN (SELECT epoch FROM journal WHERE shard_id = $1 AND journal = $2 \
                AND id = $3 AND seq BETWEEN $4 AND $4 ORDER BY seq LIMIT 1) = $5 THEN TRUE \
             WHEN EXISTS (SELECT 1 FROM forgotten WHERE shard_id = $1 AND journal = $2 AND id = $3 \
                AND before > $4) OR (SELECT epoch FROM removal WHERE shard_id = $1) > $5 THEN NULL ELSE FALSE END",
        )
        .bind(fence.shard.0 as i32)
        .bind(address.journal.as_str().as_bytes())
        .bind(address.id.as_str().as_bytes())
        .bind(seq.0 as i64)
        .bind(fence.epoch.0 as i64),
        Evidence::Receipt(address, receipt) => sqlx::query_scalar(
            "SELECT EXISTS (SELECT 1 FROM receipt WHERE shard_id = $1 AND journal = $2 AND id = $3 \
             AND key = $4 AND request_hash = $5 AND expires_at_ms + 0 = $6)",
        )
        .bind(fence.shard.0 as i32)
        .bind(address.journal.as_str().as_bytes())
        .bind(address.id.as_str().as_bytes())
        .bind(receipt.key.as_bytes())
        .bind(&receipt.request_hash[..])
        .bind(receipt.expires_at_ms as i64),
        Evidence::Effect(id) => sqlx::query_scalar(
            "SELECT EXISTS (SELECT 1 FROM outbox WHERE shard_id = $1 AND effect = $2)",
        )
        .bind(fence.shard.0 as i32)
        .bind(id.0.to_vec()),
        Evidence::Timer(address, name, token) => sqlx::query_scalar(
            "SELECT (SELECT token FROM timer WHERE shard_id = $1 AND journal = $2 AND id = $3 \
             AND name BETWEEN $4 AND $4 ORDER BY name LIMIT 1) IS NOT DISTINCT FROM $5",
        )
        .bind(fence.shard.0 as i32)
        .bind(address.journal.as_str().as_bytes())
        .bind(address.id.as_str().as_bytes())
        .bind(name.as_bytes())
        .bind(&token[..]),
        Evidence::Cancelled | Evidence::ShardWrites | Evidence::Nothing => return Ok(None),
    };
    query.fetch_one(connection).await
}
