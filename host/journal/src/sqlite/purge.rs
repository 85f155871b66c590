//! Deletes forgotten events at once, removes entities, and keeps deleted data out of the files.
//!
//! All of it keeps the packer waiting, so no event moves meanwhile. Commits go on between the steps.

use std::collections::HashMap;

use crate::error::{StoreError, damaged};
use crate::limits::{
    JOURNAL_BUSY_WAIT_MAX, LOG_EMPTIED_AGAIN_AFTER, LOG_EMPTIED_TRIES_MAX, LOG_EMPTIED_WAIT,
    PURGE_BYTES_AT_ONCE, PURGE_ROWS_AT_ONCE,
};
use crate::sqlite::fault;
use crate::sqlite::gaps::are_all_gaps_found;
use crate::sqlite::index::EntityHead;
use crate::sqlite::inner::{Inner, SqliteStore, closed};
use crate::sqlite::keys::{address_list, listed_entities, place};
use crate::sqlite::lookup::head;
use crate::sqlite::readers::{get, json_list, segment};
use crate::sqlite::rows::{RowStatement, SqliteRows, SqliteValue};
use crate::sqlite::segment::{EventSegment, SegmentEncoder};
use crate::store::Removal;
use stead_common::{Address, clock};

const LEFTOVERS: &str = "the database may have copies of deleted rows, from an earlier release or a run with \
                         `--clear-gaps false`; `stead store compact` removes them for good";
const FRAGMENTS: &str = "in a database of 64 GiB or more, SQLite can keep a copy of a short row in an unused part \
                         of a page, where no query finds it";

/// The parameters are the numbers of the entities and the offsets of their rows in the tail. The newest offset
/// stays in the feed, as new offsets follow it.
const REMOVE: &str = "BEGIN IMMEDIATE; \
    INSERT OR IGNORE INTO feed (off, entity, seq) SELECT value, 0, 0 FROM json_each($2) ORDER BY value DESC LIMIT 1; \
    DELETE FROM journal WHERE off IN (SELECT value FROM json_each($2)); \
    DELETE FROM segment WHERE entity IN (SELECT value FROM json_each($1)); \
    DELETE FROM snapshot WHERE entity IN (SELECT value FROM json_each($1)); \
    DELETE FROM receipt WHERE entity IN (SELECT value FROM json_each($1)); \
    DELETE FROM base WHERE entity IN (SELECT value FROM json_each($1)); \
    DELETE FROM forgotten WHERE entity IN (SELECT value FROM json_each($1)); \
    DELETE FROM retention WHERE (journal, id) IN \
        (SELECT e.journal, e.id FROM json_each($1) k CROSS JOIN entity e ON e.no = k.value); \
    DELETE FROM atomic_change WHERE (journal, id) IN \
        (SELECT e.journal, e.id FROM json_each($1) k CROSS JOIN entity e ON e.no = k.value); \
    DELETE FROM entity WHERE no IN (SELECT value FROM json_each($1)); \
    UPDATE file_state SET removed_entity = max(removed_entity, (SELECT max(value) FROM json_each($1))); \
    COMMIT";

/// The forgotten events of the entities whose numbers are in the first parameter.
macro_rules! forgotten {
    ($columns:literal, $rest:literal) => {
        concat!(
            "SELECT ",
            $columns,
            " FROM json_each(?1) k CROSS JOIN forgotten f ON f.entity = k.value ",
            $rest
        )
    };
}

const PURGE_LINKS: &str = concat!(
    "DELETE FROM atomic_change WHERE (journal, id, last_seq) IN (",
    forgotten!(
        "c.journal, c.id, c.last_seq",
        "CROSS JOIN entity e ON e.no = f.entity \
         CROSS JOIN atomic_change c ON c.journal = e.journal AND c.id = e.id AND c.last_seq <= f.before \
         WHERE c.last_seq < f.before OR EXISTS (SELECT 1 FROM retention r \
            WHERE r.journal = e.journal AND r.id = e.id AND r.kind = 3 AND r.seq = f.before) LIMIT ?2 + 0)"
    )
);

struct UnpackedEvent {
    offset: i64,
    no: i64,
    seq: u64,
    bytes: usize,
}

impl Inner {
    pub async fn purge(&self, addresses: &[Address]) -> Result<u64, StoreError> {
        let mut swept = self.packing.lock().await;
        let query = sqlx::query(concat!(
            "SELECT e.no, f.before FROM ",
            listed_entities!(),
            " CROSS JOIN forgotten f ON f.entity = e.no"
        ));
        let mut before = HashMap::new();
        for row in self.listers.all(query.bind(address_list(addresses))).await? {
            before.insert(get::<i64>(&row, 0)?, get::<i64>(&row, 1)? as u64);
        }
        if before.is_empty() {
            return Ok(0);
        }
        let numbers = json_list(before.keys());
        let mut tail = self.unpacked_events(before.keys().copied().collect()).await?;
        tail.retain(|row| before.get(&row.no).is_some_and(|before| row.seq < *before));
        // First in memory, or a read would miss the rows that the index names.
        let dropped_until = self.index().dropped_until;
        before.iter().for_each(|(no, before)| self.index().drop_before(*no, *before));
        for slice in slices(&tail, |row| row.bytes) {
            let delete =
                sqlx::query("DELETE FROM journal WHERE off IN (SELECT value FROM json_each(?))");
            self.write_one(delete.bind(json_list(slice.iter().map(|row| row.offset)))).await?;
        }
        self.index().dropped_until = dropped_until;
        self.purge_segments(&numbers).await?;
        let links = || sqlx::query(PURGE_LINKS).bind(&numbers).bind(PURGE_ROWS_AT_ONCE as i64);
        while self.write_one(links()).await? == PURGE_ROWS_AT_ONCE as u64 {}
        let states = self.purge_states(&numbers).await?;
        self.sweep_feed_slice(&mut swept).await?;
        Ok(states)
    }

    /// The rows of these entities in the tail, by offset. The table has no index by entity, so it is asked only for what a
    /// round of packing or a purge may have left when it failed.
    async fn unpacked_events(&self, entities: Vec<i64>) -> Result<Vec<UnpackedEvent>, StoreError> {
        let until = self.index().dropped_until;
        let query = sqlx::query(
            "SELECT off, entity, seq, length(data) FROM journal \
             WHERE off <= ? AND entity IN (SELECT value FROM json_each(?))",
        );
        let rows = self.listers.all(query.bind(until).bind(json_list(&entities))).await?;
        let event = |row| {
            let (seq, bytes) = (get::<i64>(row, 2)? as u64, get::<i64>(row, 3)? as usize);
            Ok(UnpackedEvent { offset: get(row, 0)?, no: get(row, 1)?, seq, bytes })
        };
        let mut events = rows.iter().map(event).collect::<Result<Vec<_>, StoreError>>()?;
        for no in entities {
            let rows = self.index().tail_rows(no, 0, i64::MAX, usize::MAX, usize::MAX);
            let newer = rows.into_iter().filter(|row| row.offset > until);
            events.extend(newer.map(|it| UnpackedEvent {
                offset: it.offset,
                no,
                seq: it.seq,
                bytes: it.bytes,
            }));
        }
        events.sort_unstable_by_key(|event| event.offset);
        Ok(events)
    }

    async fn purge_segments(&self, numbers: &str) -> Result<(), StoreError> {
        loop {
            let query = sqlx::query(forgotten!(
                "s.seq_first, s.seq_last, iif(s.seq_last >= f.before, s.data, x''), s.entity, f.before, length(s.data)",
                "CROSS JOIN segment s ON s.entity = f.entity AND s.seq_first < f.before LIMIT ?2 + 0"
            ));
            let query = query.bind(numbers).bind(PURGE_ROWS_AT_ONCE as i64);
            let read = |row: &_| {
                let found = (segment(row, get(row, 3)?)?, get::<i64>(row, 4)? as u64);
                Ok(Some((found, get::<i64>(row, 5)? as usize)))
            };
            let found = self.listers.page(query, PURGE_BYTES_AT_ONCE, read).await?;
            if found.is_empty() {
                return Ok(());
            }
            let mut rests = SqliteRows::new(RowStatement::Segment);
            let mut gone = SqliteRows::new(RowStatement::SegmentPurged);
            for (old, before) in found {
                gone.push([SqliteValue::Int(old.entity), old.seq_first.into()]);
                if old.seq_last >= before {
                    rests.push(rest_of(old, before)?.into_row());
                }
            }
            self.write_rows(vec![rests, gone]).await?;
        }
    }

    /// Snapshots with their files, and states in place of events that a later purge has passed.
    async fn purge_states(&self, numbers: &str) -> Result<u64, StoreError> {
        let query = sqlx::query(concat!(
            forgotten!(
                "iif(s.type < 0, s.data, x'')",
                "CROSS JOIN snapshot s ON s.entity = f.entity AND s.seq < f.before"
            ),
            " UNION ALL ",
            forgotten!("x''", "CROSS JOIN base b ON b.entity = f.entity AND b.seq + 1 < f.before")
        ));
        let rows = self.listers.all(query.bind(numbers)).await?;
        if rows.is_empty() {
            return Ok(0);
        }
        let delete = sqlx::query(concat!(
            "BEGIN IMMEDIATE; DELETE FROM snapshot WHERE rowid IN (",
            forgotten!(
                "s.rowid",
                "CROSS JOIN snapshot s ON s.entity = f.entity AND s.seq < f.before"
            ),
            "); DELETE FROM base WHERE entity IN (",
            forgotten!(
                "b.entity",
                "CROSS JOIN base b ON b.entity = f.entity AND b.seq + 1 < f.before"
            ),
            "); COMMIT"
        ));
        self.write_one(delete.bind(numbers)).await?;
        for row in &rows {
            let file = String::from_utf8_lossy(get(row, 0)?).into_owned();
            self.snapshot_files.remove(Some(file).filter(|file| !file.is_empty()));
        }
        Ok(rows.len() as u64)
    }

    pub async fn remove(&self, removals: &[Removal]) -> Result<(), StoreError> {
        let _packing = self.packing.lock().await;
        let query = sqlx::query(concat!("SELECT k.key, ", head!(), " FROM ", listed_entities!()));
        let query = query.bind(address_list(removals.iter().map(|it| &it.address)));
        let mut heads = vec![EntityHead::ABSENT; removals.len()];
        for row in self.listers.all(query).await? {
            let seq = get::<i64>(&row, 2)? as u64;
            *place(&mut heads, &row)? = EntityHead { no: get(&row, 1)?, seq };
        }
        let mut tail = self.unpacked_events(heads.iter().map(|it| it.no).collect()).await?;

        let mut writer = self.writer.lock().await;
        let mut gone = HashMap::new();
        for (removal, head) in removals.iter().zip(heads) {
            let seq = self.index().tail_head(head.no).unwrap_or(0).max(head.seq);
            if !head.is_absent() && seq == removal.seq.0 {
                gone.insert(head.no, &removal.address);
            }
        }
        if gone.is_empty() {
            return Ok(());
        }
        tail.retain(|row| gone.contains_key(&row.no));
        let offsets = json_list(tail.iter().map(|row| row.offset));
        self.sort_in_receipts_of(&mut writer, &gone.keys().copied().collect::<Vec<_>>()).await?;
        self.execute(&mut writer, sqlx::query(REMOVE).bind(json_list(gone.keys())).bind(offsets))
            .await?;
        let mut index = self.index();
        let dropped_until = index.dropped_until;
        for (no, address) in gone {
            index.drop_before(no, u64::MAX);
            index.publish(address.clone(), EntityHead::ABSENT);
        }
        index.dropped_until = dropped_until;
        Ok(())
    }

    pub async fn segment_at(&self, no: i64, first: i64) -> Result<EventSegment, StoreError> {
        let query = sqlx::query(
            "SELECT seq_first, seq_last, data FROM segment WHERE entity = ? AND seq_first = ?",
        );
        segment(&self.listers.one(query.bind(no).bind(first)).await?, no)
    }

    /// SQLite overwrites what it deletes, but its log keeps the pages as they were.
    pub async fn overwrite_deleted(&self) -> Result<Vec<String>, StoreError> {
        self.remove_unused_snapshots().await?;
        let failed_at = &mut *self.log_emptying.lock().await;
        if failed_at.is_none_or(|at| at.elapsed() >= LOG_EMPTIED_AGAIN_AFTER) {
            for attempt in 0..LOG_EMPTIED_TRIES_MAX {
                if self.empty_log().await? {
                    return self.beyond_reach().await;
                }
                tokio::time::sleep(LOG_EMPTIED_WAIT * (1 << attempt)).await;
            }
            *failed_at = Some(clock::now());
        }
        let reason = "its log cannot be emptied while it is being read, as by a backup".into();
        Err(StoreError::Unavailable { reason })
    }

    async fn beyond_reach(&self) -> Result<Vec<String>, StoreError> {
        let state =
            sqlx::query("SELECT has_leftovers, page_count FROM file_state, pragma_page_count");
        let state = self.readers.one(state).await?;
        let leftovers = get::<bool>(&state, 0)?.then_some(LEFTOVERS);
        let fragments = (!are_all_gaps_found(get::<i64>(&state, 1)? as u64)).then_some(FRAGMENTS);
        Ok(leftovers.into_iter().chain(fragments).map(String::from).collect())
    }

    /// False if a reader still needs the log. Commits wait meanwhile, so it does not wait for long.
    async fn empty_log(&self) -> Result<bool, StoreError> {
        let mut writer = self.writer.lock().await;
        self.refuse_if_poisoned()?;
        let Some(connection) = &mut writer.connection else { return Err(closed()) };
        let (short, usual) = (LOG_EMPTIED_WAIT.as_millis(), JOURNAL_BUSY_WAIT_MAX.as_millis());
        let waits = |ms| sqlx::raw_sql(sqlx::AssertSqlSafe(format!("PRAGMA busy_timeout = {ms}")));
        waits(short).execute(&mut *connection).await.map_err(fault::read)?;
        let checkpoint = sqlx::query_scalar::<_, bool>("PRAGMA wal_checkpoint(TRUNCATE)");
        let is_busy = checkpoint.fetch_one(&mut *connection).await;
        waits(usual).execute(&mut *connection).await.map_err(fault::read)?;
        // The cache has the pages with their gaps, and would bring them back into the log.
        sqlx::raw_sql("PRAGMA shrink_memory")
            .execute(&mut *connection)
            .await
            .map_err(fault::read)?;
        Ok(!is_busy.map_err(fault::read)?)
    }
}

impl SqliteStore {
    /// Writes the database again, without free pages and without what they held. Commits wait meanwhile.
    pub async fn compact(&self) -> Result<(), StoreError> {
        self.0.pack(None).await?;
        let mut swept = 0;
        while self.0.sweep_feed_slice(&mut swept).await? {}
        self.0.write_one(sqlx::query("VACUUM")).await?;
        self.0.write_one(sqlx::query("UPDATE file_state SET has_leftovers = 0")).await?;
        self.0.overwrite_deleted().await.map(drop)
    }
}

/// The events of a segment from a number on.
fn rest_of(old: EventSegment, first: u64) -> Result<EventSegment, StoreError> {
    let (no, dropped) = (old.entity, (first - old.seq_first) as usize);
    let events = old.decode().map_err(|_| damaged(format!("event {first} of entity {no}")))?;
    let mut encoder = SegmentEncoder::new(no, first);
    events.iter().skip(dropped).for_each(|event| encoder.push(event));
    Ok(encoder.finish())
}

/// Parts that are small enough for one transaction.
fn slices<T>(mut rows: &[T], bytes: impl Fn(&T) -> usize) -> Vec<&[T]> {
    let mut slices = Vec::new();
    while !rows.is_empty() {
        let mut sum = 0;
        let within = rows.iter().take(PURGE_ROWS_AT_ONCE).take_while(|row| {
            let is_within = sum < PURGE_BYTES_AT_ONCE;
            sum += bytes(row);
            is_within
        });
        let (slice, rest) = rows.split_at(within.count());
        slices.push(slice);
        rows = rest;
    }
    slices
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::conformance::{copy, open, write};
    use crate::store::{RetentionStore, ShardChange, ShardWrite, Store};
    use stead_common::{Fence, Seq};

    #[tokio::test]
    async fn a_purge_finds_the_rows_that_a_round_of_packing_has_left() {
        let dir = tempfile::tempdir().unwrap();
        let store = SqliteStore::open(dir.path()).await.unwrap();
        store.commit(&[write("a", 0, 3), write("b", 0, 1)], &[]).await.unwrap();
        let mut round = store.0.round();
        while store.0.pack_slice(&mut round).await.unwrap() {}
        let address = Address::new("carts", "a");
        let change = ShardChange::Forget { address: address.clone(), before: Seq(6), state: None };
        let forget = ShardWrite { fence: Fence::default(), change };
        store.commit(&[write("a", 3, 3)], &[forget]).await.unwrap();
        store.purge(&[address]).await.unwrap();
        let left = store.0.readers.all(sqlx::query("SELECT seq FROM journal ORDER BY off")).await;
        assert!(left.unwrap().iter().map(|row| get::<i64>(row, 0).unwrap()).eq([1, 6]));
        assert_eq!(store.0.index().dropped_until, 4, "the next purge reads no further rows");
    }

    #[tokio::test]
    async fn the_commit_of_an_expiry_need_not_look_its_entity_up() {
        let dir = tempfile::tempdir().unwrap();
        let store = open(dir.path()).await;
        store.commit(&[write("a", 0, 30), write("b", 0, 2)], &[]).await.unwrap();
        store.pack_now().await;
        store.commit(&[write("b", 2, 1)], &[]).await.unwrap();
        let restarted = copy(dir.path());
        let store = open(restarted.path()).await;
        let listed = ["a", "b"].map(|id| Address::new("carts", id));
        store.newest_events(&listed).await.unwrap();
        let known = listed.map(|address| store.0.index().known(&address).map(|it| it.seq));
        assert_eq!(known, [Some(30), Some(3)]);
    }
}
