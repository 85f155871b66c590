//! Commits a batch: sends its statement, and finds out what an error means for the batch.

use sqlx::PgConnection;
use tokio::time::timeout;

use crate::error::{StoreError, conflict, damaged};
use crate::limits::{STORE_COMMIT_MAX, STORE_RETRIES_MAX};
use crate::owned_shards::OwnedShards;
use crate::postgres::batch::PgBatch;
use crate::postgres::database::pause;
use crate::postgres::fault::{self, PgFault};
use crate::postgres::inner::Inner;
use crate::postgres::known_heads::HeadsOfCommit;
use crate::postgres::lane::Lane;
use crate::store::atomic::outdated;
use crate::store::{EntityWrite, Fence, ShardWrite};
use stead_common::{Epoch, Seq, Shard, clock};

/// The answer to the statement of a batch.
#[derive(Default)]
struct AppendReply {
    stored: Vec<(Fence, i64)>,
    /// An entity of the batch that is at another number.
    wrong_head: Option<usize>,
    /// A step of the batch whose group is at another position.
    wrong_step: Option<usize>,
    /// A write of an atomic command that cannot be stored.
    outdated: Option<usize>,
}

impl Inner {
    /// With `is_import` entities may begin at any number.
    pub async fn commit(
        &self,
        writes: &[EntityWrite],
        shard_writes: &[ShardWrite],
        is_import: bool,
    ) -> Result<Vec<Fence>, StoreError> {
        let batch = PgBatch::new(writes, shard_writes, is_import)?;
        let new = batch.heads.iter().filter(|(_, head)| *head == Seq::ZERO);
        let _arriving: Vec<_> =
            new.map(|(it, _)| self.known_entities.add(it.fence.shard, &it.address)).collect();
        self.refuse_if_closed()?;
        let Some(first) = batch.parts.first() else { return Ok(Vec::new()) };
        let mut lane = self.free_lane(first.fence.shard).await;
        for part in &batch.parts {
            self.owned_shards.set_commit_end(part.fence.shard, 0);
        }
        self.send(&mut lane, &batch).await
    }

    /// Returns the fences that did not hold.
    pub async fn send(
        &self,
        lane: &mut Lane,
        batch: &PgBatch<'_>,
    ) -> Result<Vec<Fence>, StoreError> {
        let mut attempt = 0;
        loop {
            // Nothing was sent yet, so an error is certain.
            let unavailable =
                |error| StoreError::Unavailable { reason: fault::problem(&error).into() };
            let mut connection = lane.take().await.map_err(unavailable)?;
            let has_partition = match batch.period {
                Some(period) => {
                    lane.has_partition(&mut connection, period).await.map_err(unavailable)?
                }
                None => true,
            };
            if lane.take_reconnected() {
                self.known_heads.forget_all();
            }
            let known = self.known_heads.for_commit();
            let text = batch.rows.statement(has_partition);
            let deadline = clock::now() + STORE_COMMIT_MAX;
            let statement = append(&mut connection, text, &self.owned_shards, &known, batch);
            let Some(result) = lane.slot().answered(deadline, statement).await else {
                drop(connection);
                let reason = match lane.slot().is_superseded() {
                    true => "another server has become the primary",
                    false => "the database did not answer",
                };
                return self.reconcile(lane, batch, reason).await;
            };
            let error = match result {
                Ok(reply) => return self.settle(lane, connection, batch, reply).await,
                Err(error) => error,
            };
            let reason = fault::reason(&error);
            match fault::of(&error) {
                PgFault::Unknown => {
                    drop(connection);
                    return self.reconcile(lane, batch, &reason).await;
                }
                PgFault::Retry if attempt < STORE_RETRIES_MAX => {
                    tracing::debug!(reason, "the database ended a commit, sending it again");
                    lane.put_back(connection);
                    tokio::time::sleep(pause(attempt)).await;
                    attempt += 1;
                }
                PgFault::Duplicate => return self.duplicate(lane, connection, batch).await,
                PgFault::Full => {
                    lane.put_back(connection);
                    return Err(StoreError::Full { reason: reason.into() });
                }
                PgFault::Damaged => return Err(StoreError::Corrupt { reason: reason.into() }),
                // The next commit connects again, because another server may be the primary by
                // then.
                PgFault::Retry | PgFault::Unavailable => {
                    return Err(StoreError::Unavailable { reason: reason.into() });
                }
            }
        }
    }

    /// Notes the offsets of the shards that were stored, and checks why others were not.
    async fn settle(
        &self,
        lane: &mut Lane,
        mut connection: PgConnection,
        batch: &PgBatch<'_>,
        reply: AppendReply,
    ) -> Result<Vec<Fence>, StoreError> {
        if let Some(entry) = reply.outdated {
            lane.put_back(connection);
            return Err(match batch.atomic.get(entry) {
                Some(write) => outdated(write),
                None => damaged("the database named a write that is not in the batch"),
            });
        }
        if let Some(head) = reply.wrong_head {
            lane.put_back(connection);
            return Err(wrong_head(batch, head));
        }
        if let Some(step) = reply.wrong_step {
            lane.put_back(connection);
            return Err(match batch.changes.steps.get(step) {
                Some(step) => step.moved(),
                None => damaged("the database named a group that is not in the batch"),
            });
        }
        for (fence, next_offset) in &reply.stored {
            self.owned_shards.set_stored_end(fence.shard, *next_offset);
            self.owned_shards.set_commit_end(fence.shard, *next_offset);
        }
        let is_stored = |fence: &Fence| reply.stored.iter().any(|(stored, _)| stored == fence);
        let missing = batch.parts.iter().map(|part| part.fence).filter(|fence| !is_stored(fence));
        let fenced: Vec<Fence> = missing.collect();
        self.prune(batch);
        if fenced.is_empty() {
            lane.put_back(connection);
            return Ok(fenced);
        }
        // The outcome of the batch is certain, whatever this check finds.
        let shards = fenced.iter().map(|fence| fence.shard).collect::<Vec<_>>();
        let check = self.halt_if_behind(&mut connection, &shards);
        match timeout(STORE_COMMIT_MAX, check).await {
            Ok(Ok(())) => lane.put_back(connection),
            Ok(Err(error)) => tracing::warn!(
                error = fault::reason(&error),
                "cannot find out why shards are fenced"
            ),
            Err(_) => {}
        }
        Ok(fenced)
    }

    /// An event or an offset exists already, which takes two writers under one epoch. Nothing was
    /// stored. Finds out which entity it was.
    async fn duplicate(
        &self,
        lane: &mut Lane,
        mut connection: PgConnection,
        batch: &PgBatch<'_>,
    ) -> Result<Vec<Fence>, StoreError> {
        let heads = fault::within(STORE_COMMIT_MAX, heads(&mut connection, batch)).await?;
        lane.put_back(connection);
        let wrong =
            batch.heads.iter().zip(&heads).position(|((_, seq), head)| seq.0 as i64 != *head);
        match wrong {
            Some(wrong) => Err(wrong_head(batch, wrong)),
            None => {
                let reason = "an offset was given out twice: restore the database from a backup";
                tracing::error!(reason);
                Err(damaged(reason))
            }
        }
    }
}

fn wrong_head(batch: &PgBatch<'_>, head: usize) -> StoreError {
    let Some((write, expected)) = batch.heads.get(head) else {
        return damaged("the database named an entity that is not in the batch");
    };
    let address = &write.address;
    tracing::error!(%address, %expected, "an entity of this node has another number than expected");
    conflict(address, *expected)
}

async fn append(
    connection: &mut PgConnection,
    statement: &'static str,
    owned_shards: &OwnedShards,
    known: &HeadsOfCommit<'_>,
    batch: &PgBatch<'_>,
) -> Result<AppendReply, sqlx::Error> {
    let parts = &batch.parts;
    let mut heads = HeadColumns::default();
    for (index, (write, seq)) in batch.heads.iter().enumerate() {
        // Without an event, the primary key would not notice another writer.
        if !known.take(&write.address, write.fence, *seq) || write.events.is_empty() {
            heads.push(index, write, *seq);
        }
    }
    let query = sqlx::query_as::<_, (bool, i64, i64, i64)>(statement)
        .bind(parts.iter().map(|part| part.fence.shard.0 as i32).collect::<Vec<_>>())
        .bind(parts.iter().map(|part| part.fence.epoch.0 as i64).collect::<Vec<_>>())
        .bind(parts.iter().map(|part| part.events as i64).collect::<Vec<_>>())
        .bind(
            parts.iter().map(|part| owned_shards.stored_end(part.fence.shard)).collect::<Vec<_>>(),
        )
        .bind(heads.shards)
        .bind(heads.epochs)
        .bind(heads.journals)
        .bind(heads.ids)
        .bind(heads.seqs)
        .bind(heads.places);
    let mut reply = AppendReply::default();
    for (is_stored, number, epoch, next_offset) in
        batch.rows.bind(query).fetch_all(connection).await?
    {
        // Heads count from 1, steps from -1 down. With 0, the next column has an outdated write.
        let place = (number.unsigned_abs() as usize).saturating_sub(1);
        if is_stored {
            let fence = Fence { shard: Shard(number as u32), epoch: Epoch(epoch as u64) };
            reply.stored.push((fence, next_offset));
        } else if number == 0 {
            // The first one takes all later writes of its entity with it.
            reply.outdated = reply.outdated.or(Some(epoch as usize));
        } else if number < 0 {
            reply.wrong_step = Some(place);
        } else {
            reply.wrong_head = Some(place);
        }
    }
    if reply.stored.len() == parts.len() {
        for write in batch.writes {
            known.note(&write.address, write.fence, write.head());
        }
    }
    Ok(reply)
}

/// Entities of a batch, with the numbers at which they must be.
#[derive(Default)]
struct HeadColumns<'a> {
    shards: Vec<i32>,
    epochs: Vec<i64>,
    journals: Vec<&'a [u8]>,
    ids: Vec<&'a [u8]>,
    seqs: Vec<i64>,
    /// Among the heads of the batch, from 1.
    places: Vec<i64>,
}

impl<'a> HeadColumns<'a> {
    fn push(&mut self, index: usize, write: &'a EntityWrite, seq: Seq) {
        self.shards.push(write.fence.shard.0 as i32);
        self.epochs.push(write.fence.epoch.0 as i64);
        self.journals.push(write.address.journal.as_str().as_bytes());
        self.ids.push(write.address.id.as_str().as_bytes());
        self.seqs.push(seq.0 as i64);
        self.places.push(index as i64 + 1);
    }
}

/// The newest number of each entity of a batch, in order.
async fn heads(
    connection: &mut PgConnection,
    batch: &PgBatch<'_>,
) -> Result<Vec<i64>, sqlx::Error> {
    let mut heads = HeadColumns::default();
    for (index, (write, seq)) in batch.heads.iter().enumerate() {
        heads.push(index, write, *seq);
    }
    sqlx::query_scalar(
        "SELECT coalesce((SELECT j.seq FROM journal j \
            WHERE j.shard_id = h.shard_id AND j.journal = h.journal AND j.id = h.id \
            ORDER BY j.seq DESC LIMIT 1), 0) \
         FROM unnest($1::int[], $2::bytea[], $3::bytea[]) WITH ORDINALITY \
            AS h (shard_id, journal, id, place) ORDER BY h.place",
    )
    .bind(heads.shards)
    .bind(heads.journals)
    .bind(heads.ids)
    .fetch_all(connection)
    .await
}
