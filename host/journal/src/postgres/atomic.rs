//! Reads the pending writes of atomic commands, and which events belong together.

use std::collections::{BTreeMap, HashSet};

use async_trait::async_trait;

use crate::error::{StoreError, damaged};
use crate::limits::{COMMIT_BYTES_MAX, PENDING_READ_ROWS};
use crate::postgres::inner::PgStore;
use crate::postgres::query::{changed, get, rows, shard_numbers};
use crate::store::{
    AtomicChange, AtomicId, AtomicOutcome, AtomicRole, AtomicStore, EntityWrite, FeedEnd,
};
use crate::stored_row::{StoredRow, atomic_change, atomic_id, number};
use stead_common::{Address, Epoch, Fence, Seq, Shard};

/// Both columns come from one snapshot. A later epoch of the home has waited for its commit, or prevents it. The lock makes
/// this statement wait for the standby, so that no fail-over takes back what the owner acts on.
const OUTCOME: &str = "SELECT EXISTS (SELECT 1 FROM pending WHERE command = $4 AND journal = $2 AND id = $3 AND shard_id = $1), \
    EXISTS (SELECT 1 FROM shard WHERE shard_id = $5 AND epoch > $6) FROM cluster FOR KEY SHARE";

/// The epochs come with the rows, because a server that is no longer the primary may lack both.
const PENDING: &str = "SELECT shard_id, epoch, NULL::bytea, NULL::bytea FROM shard WHERE shard_id = ANY($1::int[]) \
    UNION ALL SELECT shard_id, 0, command, data FROM ( \
        SELECT shard_id, command, data, sum(octet_length(data)) OVER (ROWS UNBOUNDED PRECEDING) AS bytes \
        FROM pending_now WHERE shard_id = ANY($1::int[]) LIMIT $2) p \
    WHERE p.bytes - octet_length(p.data) < $3";

const ENDS: &str = "SELECT shard_id, end_off, NULL::bytea FROM shard_feed WHERE shard_id = ANY($1::int[]) \
    UNION ALL SELECT p.shard_id, 0, p.command FROM pending_now p WHERE p.shard_id = ANY($1::int[]) \
    AND (SELECT s.halted IS NULL FROM shard s WHERE s.shard_id = p.shard_id)";

const HALT: &str = "\
WITH unfit AS (DELETE FROM pending WHERE command = $4 AND journal = $2 AND id = $3 AND $5 <> coalesce(
    (SELECT j.seq FROM journal j WHERE j.shard_id = $1 AND j.journal = $2 AND j.id = $3 ORDER BY j.seq DESC LIMIT 1), 0)
    RETURNING 1
), unlinked AS (DELETE FROM atomic_change WHERE command = $4 AND journal = $2 AND id = $3 AND EXISTS (SELECT 1 FROM unfit))
UPDATE shard SET halted = $6, has_unchecked_loss = TRUE, owner = NULL, owner_inc = NULL, epoch = epoch + 1
WHERE shard_id = $1 AND EXISTS (SELECT 1 FROM unfit)";

#[async_trait]
impl AtomicStore for PgStore {
    fn defers_participants(&self) -> bool {
        true
    }

    async fn atomic_outcome(
        &self,
        command: AtomicId,
        participant: &Address,
        home: Fence,
    ) -> Result<AtomicOutcome, StoreError> {
        let query = self.0.about(participant, OUTCOME).bind(&command.0[..]);
        let query = query.bind(home.shard.0 as i32).bind(number(home.epoch.0));
        let found = rows(&self.0.readers, query).await?;
        let row = found.first().ok_or_else(|| damaged("a query of an outcome has no row"))?;
        Ok(match (get(row, 0)?, get(row, 1)?) {
            (true, _) => AtomicOutcome::Committed,
            (false, true) => AtomicOutcome::Aborted,
            (false, false) => AtomicOutcome::Open,
        })
    }

    async fn pending_writes(
        &self,
        fences: &[Fence],
    ) -> Result<(Vec<Fence>, Vec<EntityWrite>), StoreError> {
        let shards: Vec<i32> = fences.iter().map(|fence| fence.shard.0 as i32).collect();
        let query =
            sqlx::query(PENDING).bind(shards).bind(PENDING_READ_ROWS).bind(COMMIT_BYTES_MAX as i64);
        let (mut present, mut writes, mut sound) = (HashSet::new(), Vec::new(), fences.to_vec());
        for row in rows(&self.0.readers, query).await? {
            let shard = Shard(row.small_number(0)?);
            let Some(command) = get::<Option<&[u8]>>(&row, 2)?.map(atomic_id).transpose()? else {
                let epoch = Epoch(get::<i64>(&row, 1)? as u64);
                present.insert(Fence { shard, epoch });
                continue;
            };
            let Some(write) = EntityWrite::decode(get::<Vec<u8>>(&row, 3)?.into()) else {
                tracing::error!(%shard, %command, "a row of the table `pending` is damaged, so its shard is not served; restore a backup, or delete the row to accept the loss");
                sound.retain(|fence| fence.shard != shard);
                continue;
            };
            writes.push(EntityWrite {
                atomic: Some(AtomicRole::Participant(command).into()),
                ..write
            });
        }
        sound.retain(|fence| present.contains(fence));
        Ok((sound, writes))
    }

    async fn halt_if_unfit(&self, write: &EntityWrite) -> Result<(), StoreError> {
        let Some(AtomicRole::Participant(command)) = write.atomic.as_deref() else { return Ok(()) };
        let reason = format!(
            "a write of the atomic command {command} is lost: {} is no longer at event {}",
            write.address.to_string().escape_debug(),
            write.after
        );
        let halt = self.0.about(&write.address, HALT).bind(&command.0[..]);
        if changed(&self.0.readers, halt.bind(number(write.after.0)).bind(&reason)).await? > 0 {
            tracing::error!(shard = %write.fence.shard, reason, "halting a shard");
            self.0.metrics.shards_halted.inc();
        }
        Ok(())
    }

    async fn ends_with_pending(&self, feeds: &[Shard]) -> Result<Vec<FeedEnd>, StoreError> {
        let mut ends = BTreeMap::new();
        for row in rows(&self.0.listers, sqlx::query(ENDS).bind(shard_numbers(feeds))).await? {
            let shard = Shard(row.small_number(0)?);
            let end = ends.entry(shard).or_insert_with(|| FeedEnd { shard, ..FeedEnd::default() });
            match get(&row, 2)? {
                Some(command) => end.pending.push(atomic_id(command)?),
                None => end.offset = get::<i64>(&row, 1)? as u64,
            }
        }
        Ok(ends.into_values().collect())
    }

    async fn atomic_changes(
        &self,
        (address, seq): (&Address, Seq),
        limit: usize,
    ) -> Result<Vec<AtomicChange>, StoreError> {
        let query = sqlx::query(
            "SELECT journal, id, first_seq, last_seq, command FROM atomic_change \
             WHERE (journal, id, last_seq) > ($1, $2, $3) ORDER BY journal, id, last_seq LIMIT $4",
        )
        .bind(address.journal.as_str().as_bytes())
        .bind(address.id.as_str().as_bytes())
        .bind(number(seq.0))
        .bind(number(limit as u64));
        rows(&self.0.listers, query).await?.iter().map(atomic_change).collect()
    }

    async fn changes_of(&self, commands: &[AtomicId]) -> Result<Vec<AtomicChange>, StoreError> {
        let query = sqlx::query(
            "SELECT journal, id, first_seq, last_seq, command FROM atomic_change WHERE command = ANY($1::bytea[])",
        );
        let commands: Vec<&[u8]> = commands.iter().map(|it| &it.0[..]).collect();
        rows(&self.0.listers, query.bind(commands)).await?.iter().map(atomic_change).collect()
    }

    async fn add_atomic_changes(&self, changes: &[AtomicChange]) -> Result<(), StoreError> {
        let bytes = |of: fn(&AtomicChange) -> &[u8]| changes.iter().map(of).collect::<Vec<_>>();
        let numbers = |of: fn(&AtomicChange) -> i64| changes.iter().map(of).collect::<Vec<_>>();
        let insert = sqlx::query(
            "INSERT INTO atomic_change (journal, id, first_seq, last_seq, command) \
             SELECT * FROM unnest($1::bytea[], $2::bytea[], $3::bigint[], $4::bigint[], $5::bytea[]) ON CONFLICT DO NOTHING",
        )
        .bind(bytes(|it| it.address.journal.as_str().as_bytes()))
        .bind(bytes(|it| it.address.id.as_str().as_bytes()))
        .bind(numbers(|it| number(it.first.0)))
        .bind(numbers(|it| number(it.last.0)))
        .bind(bytes(|it| &it.command.0));
        changed(&self.0.listers, insert).await.map(drop)
    }
}
