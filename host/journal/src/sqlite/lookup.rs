//! Answers the lookups of many activations with one statement.
//!
//! A statement is a trip to the thread of its connection, which takes longer than a lookup in an index. After a restart,
//! thousands of entities are activated at once. So a lookup waits one turn of the scheduler, and shares the trip with
//! those that have come meanwhile.

use std::cmp::Reverse;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use sqlx::Row as _;
use sqlx::sqlite::SqliteRow;
use tokio::sync::oneshot;

use crate::error::{StoreError, damaged};
use crate::sqlite::readers::{ReaderGuard, Readers, all_rows, get, json_list};
use stead_common::Address;
use stead_common::limits::{JOURNAL_LOOKUPS_AT_ONCE_MAX, SEGMENTS_READ_FIRST, SNAPSHOTS_KEPT};

/// The two statements of an activation.
pub struct EntityLookups {
    heads: BatchedLookup,
    segments: BatchedLookup,
}

/// The number of entity `e`, and the number of its newest event in a segment.
macro_rules! head {
    () => {
        "e.no, coalesce((SELECT seq_last FROM segment WHERE entity = e.no \
         ORDER BY seq_first DESC LIMIT 1), 0)"
    };
}
pub(super) use head;

const HEADS: &str = concat!(
    "SELECT ",
    head!(),
    ", s.seq, s.type, s.data, k.key FROM json_each(?1) k \
     CROSS JOIN entity e ON e.journal = CAST(unhex(k.value ->> 0) AS TEXT) AND e.id = unhex(k.value ->> 1) \
     LEFT JOIN snapshot s ON s.entity = e.no AND s.seq <= k.value ->> 2 AND s.seq > coalesce( \
       (SELECT seq FROM snapshot WHERE entity = e.no AND seq <= k.value ->> 2 \
        ORDER BY seq DESC LIMIT 1 OFFSET ?2 + 0), -1)",
);

const SEGMENTS: &str = "SELECT s.seq_first, s.seq_last, s.data, k.key FROM json_each(?1) k \
     CROSS JOIN segment s ON s.entity = k.value ->> 0 \
     AND s.seq_first >= coalesce( \
       (SELECT max(seq_first) FROM segment WHERE entity = k.value ->> 0 AND seq_first <= k.value ->> 1), 0) \
     AND s.seq_first < coalesce( \
       (SELECT seq_first FROM segment WHERE entity = k.value ->> 0 AND seq_first > k.value ->> 1 \
        ORDER BY seq_first LIMIT 1 OFFSET ?2 - 1), 9223372036854775807)";

impl EntityLookups {
    pub fn new(readers: &Arc<Readers>) -> Self {
        Self {
            heads: BatchedLookup::new(readers.clone(), HEADS, SNAPSHOTS_KEPT as i64),
            segments: BatchedLookup::new(readers.clone(), SEGMENTS, SEGMENTS_READ_FIRST),
        }
    }

    /// The entity's head, in one row for each of its newest snapshots up to event `at`, the newest first. It has one row if
    /// it has no snapshot, and none if it does not exist.
    pub async fn head(&self, address: &Address, at: i64) -> FoundRows {
        let (journal, id) =
            (hex::encode(address.journal.as_str()), hex::encode(address.id.as_str()));
        let mut rows = self.heads.rows(format!(r#"["{journal}","{id}",{at}]"#)).await?;
        rows.sort_by_key(|row| Reverse(get::<i64>(row, 2).ok()));
        Ok(rows)
    }

    /// The first segments of entity `no` from event `from` on, in order.
    pub async fn segments(&self, no: i64, from: i64) -> FoundRows {
        let mut rows = self.segments.rows(format!("[{no},{from}]")).await?;
        rows.sort_by_key(|row| get::<i64>(row, 0).ok());
        Ok(rows)
    }
}

struct BatchedLookup {
    query: LookupQuery,
    /// The newest batch. It takes lookups until it is full, or until its task has taken them out.
    open: Mutex<Weak<LookupBatch>>,
}

type FoundRows = Result<Vec<SqliteRow>, StoreError>;
type LookupBatch = Mutex<Vec<Lookup>>;

struct Lookup {
    key: String,
    rows: oneshot::Sender<FoundRows>,
}

impl Lookup {
    fn answer(self, rows: FoundRows) {
        // A caller that went away wants no answer.
        let _ = self.rows.send(rows);
    }
}

impl BatchedLookup {
    /// `statement` has two parameters: a JSON list of keys, and the most rows for one key. The last column of a row is
    /// the place of its key in the list.
    fn new(readers: Arc<Readers>, statement: &'static str, rows_max: i64) -> Self {
        Self { query: LookupQuery { readers, statement, rows_max }, open: Mutex::default() }
    }

    /// The rows for a key, which is JSON, in no particular order. The statement begins after this call.
    async fn rows(&self, key: String) -> FoundRows {
        let (rows, found) = oneshot::channel();
        self.add(Lookup { key, rows });
        found.await.unwrap_or_else(|_| Err(StoreError::Read { reason: "the node stops".into() }))
    }

    fn add(&self, lookup: Lookup) {
        let mut open = self.open.lock();
        if let Some(batch) = open.upgrade()
            && let mut waiting = batch.lock()
            && (1..JOURNAL_LOOKUPS_AT_ONCE_MAX).contains(&waiting.len())
        {
            return waiting.push(lookup);
        }
        let batch = Arc::new(Mutex::new(vec![lookup]));
        *open = Arc::downgrade(&batch);
        tokio::spawn(self.query.clone().answer(batch));
    }
}

#[derive(Clone)]
struct LookupQuery {
    readers: Arc<Readers>,
    statement: &'static str,
    rows_max: i64,
}

impl LookupQuery {
    async fn answer(self, batch: Arc<LookupBatch>) {
        tokio::task::yield_now().await;
        let reader = self.readers.get().await;
        let mut lookups = std::mem::take(&mut *batch.lock());
        lookups.retain(|lookup| !lookup.rows.is_closed());
        let reader = match reader {
            Ok(reader) => reader,
            Err(error) => return lookups.into_iter().for_each(|it| it.answer(Err(error.clone()))),
        };
        match self.run(reader, &lookups).await {
            Ok(found) => lookups.into_iter().zip(found).for_each(|(it, rows)| it.answer(Ok(rows))),
            Err(error) if lookups.len() == 1 => lookups.swap_remove(0).answer(Err(error)),
            // A page that cannot be read must fail only the entities that are on it.
            Err(_) => {
                for lookup in lookups {
                    let rows = self.run_alone(&lookup).await;
                    lookup.answer(rows);
                }
            }
        }
    }

    async fn run_alone(&self, lookup: &Lookup) -> FoundRows {
        let reader = self.readers.get().await?;
        Ok(self.run(reader, std::slice::from_ref(lookup)).await?.swap_remove(0))
    }

    /// The rows of each lookup.
    async fn run(
        &self,
        reader: ReaderGuard,
        lookups: &[Lookup],
    ) -> Result<Vec<Vec<SqliteRow>>, StoreError> {
        let keys = json_list(lookups.iter().map(|lookup| &lookup.key));
        let query = sqlx::query(self.statement).bind(keys).bind(self.rows_max);
        let mut found: Vec<_> = lookups.iter().map(|_| Vec::new()).collect();
        for row in all_rows(reader, query).await? {
            let rows = found.get_mut(get::<u32>(&row, row.len() - 1)? as usize);
            rows.ok_or_else(|| damaged("a row for no key"))?.push(row);
        }
        Ok(found)
    }
}

#[cfg(test)]
mod tests {
    use futures_util::future::join_all;

    use super::*;
    use crate::conformance::{copy, event, open, write};
    use crate::store::{EntityStore, EntityWrite, Store};
    use stead_common::Seq;

    #[tokio::test]
    async fn lookups_that_come_together_each_get_their_own_rows() {
        let odd = ["\"", "\\", "a\0b", "a", "ä", "1", "[1]"].map(String::from);
        let plain = (0..3 * JOURNAL_LOOKUPS_AT_ONCE_MAX).map(|n| format!("cart-{n}"));
        let ids: Vec<_> = odd.into_iter().chain(plain).collect();
        let dir = tempfile::tempdir().unwrap();
        let store = open(dir.path()).await;
        for (id, count) in ids.iter().zip(1..) {
            let first = EntityWrite { snapshot: Some(event(id)), ..write(id, 0, count) };
            store.commit(&[first, write(id, count as u64, 1)], &[]).await.unwrap();
        }
        store.pack_now().await;
        let restarted = copy(dir.path());
        let store = &open(restarted.path()).await;

        let check = async |(id, count): (&String, u64)| {
            let (address, absent) = (Address::new("carts", &**id), Address::new("other", &**id));
            let (loaded, absent) =
                tokio::join!(store.load(&address, None), store.load(&absent, None));
            assert_eq!(absent.unwrap().seq, Seq::ZERO);
            let loaded = loaded.unwrap();
            assert_eq!(loaded.seq, Seq(count + 1));
            let snapshot = loaded.snapshot.unwrap();
            assert_eq!((snapshot.seq, snapshot.state), (Seq(count), event(id)));
            let page = store.events(&address, Seq(count / 2 + 1), usize::MAX, usize::MAX).await;
            let events = page.unwrap().events.into_iter().map(|stored| stored.event);
            assert!(
                events.eq((count / 2 + 1..=count + 1).map(|seq| event(format!("{id} {seq}")))),
                "{id}"
            );
        };
        join_all(ids.iter().zip(1..).map(check)).await;
    }

    #[tokio::test]
    async fn a_lookup_that_fails_spares_those_that_came_with_it() {
        let dir = tempfile::tempdir().unwrap();
        let readers = open(dir.path()).await.0.readers.clone();
        let statement = "SELECT json(value), key FROM json_each(?1) LIMIT ?2 + 0";
        let lookup = BatchedLookup::new(readers, statement, 3);
        let found = join_all(["1", r#""no JSON""#, "3"].map(|key| lookup.rows(key.into()))).await;
        let values = found.into_iter().map(|rows| get::<String>(&rows.ok()?[0], 0).ok());
        assert!(values.eq([Some("1".into()), None, Some("3".into())]));
    }

    #[tokio::test]
    async fn the_statements_scan_nothing_but_their_keys() {
        let dir = tempfile::tempdir().unwrap();
        let store = open(dir.path()).await;
        for statement in [HEADS, SEGMENTS] {
            let explain = sqlx::AssertSqlSafe(format!("EXPLAIN QUERY PLAN {statement}"));
            let plan = store.0.readers.all(sqlx::query(explain).bind("[]").bind(2)).await.unwrap();
            for step in plan.iter().map(|row| get::<String>(row, 3).unwrap()) {
                let is_scan = step.starts_with("SCAN") && !step.starts_with("SCAN k ");
                assert!(
                    !is_scan && !step.contains("AUTOMATIC") && !step.contains("TEMP"),
                    "{step}"
                );
            }
        }
    }
}
