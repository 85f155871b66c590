//! New receipts: a commit appends them to a table without an index, and they are sorted into `receipt` later.
//!
//! The keys of that table's rows are in memory. A receipt is copied before its row is deleted, and its key leaves the
//! memory last. So a read that asks the memory first and the database afterwards finds every receipt. After a crash, a
//! receipt may be in both tables, and is copied again.
//!
//! Sorting each receipt in at once would cost its commit a further page.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::TryStreamExt;
use sqlx::{Row, SqliteConnection};

use crate::error::StoreError;
use crate::limits::NEW_RECEIPTS_MOVED_BYTES;
use crate::sqlite::inner::{Inner, Writer};
use crate::sqlite::readers::json_list;

/// Copies the rows whose numbers are in the first parameter, in that order.
macro_rules! copy {
    () => {
        "INSERT OR REPLACE INTO receipt (entity, key, request_hash, reply, expires_at_ms, owner, repeater, last_event, origin) \
         SELECT n.entity, n.key, n.request_hash, n.reply, n.expires_at_ms, n.owner, n.repeater, n.last_event, n.origin \
         FROM json_each($1) k CROSS JOIN new_receipt n ON n.no = k.value"
    };
}

/// The place of a row of `new_receipt`, ordered as in `receipt`, and the newest of a key last.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct NewReceipt {
    pub entity: i64,
    pub key: Arc<str>,
    pub no: i64,
    pub reply_bytes: usize,
}

/// The rows of `new_receipt`.
#[derive(Default)]
pub struct NewReceipts {
    /// With the time at which each expires.
    rows: BTreeMap<NewReceipt, u64>,
    newest: i64,
    removals: u64,
}

impl NewReceipts {
    pub async fn read(connection: &mut SqliteConnection) -> Result<Self, sqlx::Error> {
        let mut all = Self::default();
        let query =
            sqlx::query("SELECT entity, key, no, length(reply), expires_at_ms FROM new_receipt");
        let mut rows = query.fetch(connection);
        while let Some(row) = rows.try_next().await? {
            let (entity, key) = (row.try_get(0)?, row.try_get::<&str, _>(1)?.into());
            let (no, reply_bytes) = (row.try_get(2)?, row.try_get::<i64, _>(3)? as usize);
            all.add(NewReceipt { entity, key, no, reply_bytes }, row.try_get::<i64, _>(4)? as u64);
        }
        Ok(all)
    }

    pub fn add(&mut self, receipt: NewReceipt, expires_at_ms: u64) {
        self.newest = self.newest.max(receipt.no);
        self.rows.insert(receipt, expires_at_ms);
    }

    pub fn len(&self) -> usize {
        self.rows.len()
    }

    pub fn next_number(&self) -> i64 {
        self.newest + 1
    }

    /// Changes when rows leave. A read that asks the database first must begin again then.
    pub fn removals(&self) -> u64 {
        self.removals
    }

    /// The number of the newest row with this key.
    pub fn number(&self, entity: i64, key: &str) -> Option<i64> {
        let last = NewReceipt { entity, key: key.into(), no: i64::MAX, reply_bytes: 0 };
        let (found, _) = self.rows.range(..=last).next_back()?;
        (found.entity == entity && *found.key == *key).then_some(found.no)
    }

    pub fn of(&self, entity: i64) -> impl Iterator<Item = (&NewReceipt, &u64)> {
        let first = NewReceipt { entity, key: Arc::default(), no: 0, reply_bytes: 0 };
        self.rows.range(first..).take_while(move |(it, _)| it.entity == entity)
    }

    fn remove(&mut self, rows: &[NewReceipt]) {
        self.removals += 1;
        rows.iter().for_each(|row| _ = self.rows.remove(row));
    }
}

impl Inner {
    /// Sorts in all receipts that are new now, between commits.
    pub async fn sort_in_receipts(&self) -> Result<(), StoreError> {
        let mut rows: Vec<NewReceipt> = self.new_receipts.lock().rows.keys().cloned().collect();
        for slice in slices(&rows, self.options.receipts_moved_at_once) {
            if self.is_closing() {
                return Ok(());
            }
            self.write_one(sqlx::query(copy!()).bind(numbers(slice))).await?;
        }
        // The oldest first, or a crash could leave an older receipt of a key in place of a newer one.
        rows.sort_unstable_by_key(|row| row.no);
        for slice in slices(&rows, 4 * self.options.receipts_moved_at_once) {
            let last = slice.last().map_or(0, |row| row.no);
            self.write_one(sqlx::query("DELETE FROM new_receipt WHERE no <= ?").bind(last)).await?;
            self.new_receipts.lock().remove(slice);
        }
        Ok(())
    }

    /// Afterwards all receipts of these entities are in `receipt`, and only there.
    pub async fn sort_in_receipts_of(
        &self,
        writer: &mut Writer,
        entities: &[i64],
    ) -> Result<(), StoreError> {
        let rows: Vec<NewReceipt> = {
            let new = self.new_receipts.lock();
            entities.iter().flat_map(|no| new.of(*no)).map(|(row, _)| row.clone()).collect()
        };
        for slice in slices(&rows, self.options.receipts_moved_at_once) {
            let query = sqlx::query(concat!(
                "BEGIN IMMEDIATE; ",
                copy!(),
                "; DELETE FROM new_receipt WHERE no IN (SELECT value FROM json_each($1)); COMMIT"
            ));
            self.execute(writer, query.bind(numbers(slice))).await?;
            self.new_receipts.lock().remove(slice);
        }
        Ok(())
    }
}

/// What each transaction moves: at least one row.
fn slices(mut rows: &[NewReceipt], rows_max: usize) -> impl Iterator<Item = &[NewReceipt]> {
    std::iter::from_fn(move || {
        let mut bytes = 0;
        let fitting = rows.iter().take(rows_max).take_while(|row| {
            bytes += row.reply_bytes;
            bytes <= NEW_RECEIPTS_MOVED_BYTES
        });
        rows.split_off(..fitting.count().max(1))
    })
}

fn numbers(rows: &[NewReceipt]) -> String {
    json_list(rows.iter().map(|row| row.no))
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use super::*;
    use crate::conformance::{copy, open, write};
    use crate::store::{EntityStore, EntityWrite, Receipt, ReceiptStore, RetentionStore, Store};
    use stead_common::Address;

    fn with_receipt(key: &str, reply: &'static str) -> EntityWrite {
        let (request_hash, expires_at_ms) = ([1; 32], 1 << 50);
        let receipt = Receipt {
            key: key.into(),
            request_hash,
            reply: reply.into(),
            expires_at_ms,
            ..Receipt::default()
        };
        EntityWrite { receipt: Some(receipt), ..write("a", 0, 0) }
    }

    #[tokio::test]
    async fn a_crash_between_copying_and_deleting_brings_no_old_or_erased_reply_back() {
        let (dir, a) = (tempfile::tempdir().unwrap(), Address::new("carts", "a"));
        let store = open(dir.path()).await;
        store.forget_receipts(0, 0, &|_, _| false).await.unwrap();
        store.commit(&[with_receipt("k", "old"), with_receipt("k", "new")], &[]).await.unwrap();
        store.0.write_one(sqlx::query(copy!()).bind("[1]")).await.unwrap();
        let crashed = copy(dir.path());
        let store = open(crashed.path()).await;
        let reply = async || store.receipt(&a, ["k"; 2], 0).await.unwrap().unwrap().reply;
        assert_eq!(reply().await, "new");
        assert_eq!(store.receipts(None, 0, 10).await.unwrap().len(), 1);
        assert_eq!(store.blank_receipts(&a, "", u64::MAX).await.unwrap(), 1);
        store.0.sort_in_receipts().await.unwrap();
        assert_eq!(reply().await, "");
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn receipts_are_found_while_they_are_sorted_in() {
        let (dir, a) = (tempfile::tempdir().unwrap(), Address::new("carts", "a"));
        let (store, is_done) = (open(dir.path()).await, AtomicBool::new(false));
        store.meddle("PRAGMA synchronous = OFF").await;
        let sort = async {
            while !is_done.load(Ordering::Relaxed) {
                store.0.sort_in_receipts().await.unwrap();
                tokio::task::yield_now().await;
            }
        };
        let read = async {
            for key in (0..300).map(|key| key.to_string()) {
                store.commit(&[with_receipt(&key, "")], &[]).await.unwrap();
                let (receipt, keys) =
                    tokio::join!(store.receipt(&a, [&key; 2], 0), store.receipt_keys(&a, 1_000));
                assert!(
                    receipt.unwrap().is_some() && keys.unwrap().unwrap().contains(&key),
                    "{key}"
                );
            }
            is_done.store(true, Ordering::Relaxed);
        };
        tokio::join!(sort, read);
    }

    #[test]
    fn large_replies_are_moved_in_small_transactions() {
        let row = |reply_bytes| NewReceipt { entity: 1, key: Arc::default(), no: 1, reply_bytes };
        let half = NEW_RECEIPTS_MOVED_BYTES / 2;
        let rows = [half, half, 1, 9 * half, 1, 1, 1, 1].map(row);
        assert_eq!(slices(&rows, 3).map(<[_]>::len).collect::<Vec<_>>(), [2, 1, 1, 3, 1]);
    }
}
