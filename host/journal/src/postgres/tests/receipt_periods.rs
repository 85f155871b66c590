//! Receipts in partitions, beside those in the table `receipt`.

use super::*;
use crate::limits::{RECEIPT_PARTITIONS, RECEIPT_PERIOD_MS};
use crate::postgres::receipt_periods::{entity_hash, key_hash};
use crate::{Receipt, ReceiptOwner, ReceiptStore, RetentionStore, UsageStore};
use stead_common::Repeater;

/// The first and the last moment of one period.
const FIRST_MS: u64 = 100 * RECEIPT_PERIOD_MS;
const LAST_MS: u64 = FIRST_MS + RECEIPT_PERIOD_MS - 1;
const LAP_MS: u64 = RECEIPT_PARTITIONS * RECEIPT_PERIOD_MS;

fn cart() -> Address {
    Address::new("carts", "a")
}

fn command(after: u64, key: &str, expires_at_ms: u64) -> EntityWrite {
    let receipt = Receipt {
        key: key.into(),
        request_hash: [1; 32],
        reply: format!("reply {after}").into(),
        expires_at_ms,
        owner: Some(ReceiptOwner { scope: [2; 12], likely: [3; 12] }),
        repeater: None,
        last_event: Some(Seq(after + 1)),
        origin: u32::MAX,
    };
    EntityWrite { receipt: Some(receipt), ..conformance::write("a", after, 1) }
}

fn of_effect(mut write: EntityWrite) -> EntityWrite {
    write.receipt.as_mut().unwrap().repeater = Some(Repeater::Effect { effect: 1 });
    write
}

impl Opened {
    /// Commits a write, and checks that its receipt is the one that counts.
    async fn run_command(&self, write: EntityWrite) {
        assert_eq!(self.store.commit(std::slice::from_ref(&write), &[]).await.unwrap(), []);
        let receipt = write.receipt.unwrap();
        assert_eq!(self.receipt_of(&receipt.key).await, Some(receipt));
    }

    async fn receipt_of(&self, key: &str) -> Option<Receipt> {
        self.store.receipt(&cart(), ["unused", key], 0).await.unwrap()
    }

    async fn plain_and_partitioned(&self) -> (i64, i64) {
        let plain = self.number("SELECT count(*) FROM receipt").await;
        (plain, self.number("SELECT count(*) FROM period_receipt").await)
    }

    /// Holds every receipt that has a repeater.
    async fn sweep(&self, until_ms: u64) -> u64 {
        self.store.forget_receipts(0, until_ms, &|_, _| true).await.unwrap()
    }

    pub(super) async fn reconnect_lane(&self) {
        self.store.0.lanes[0].lock().await.close().await;
    }
}

#[test]
fn the_stored_hashes_never_change() {
    assert_eq!((entity_hash(&cart()), key_hash("k")), (-1_643_225_412, -6_259_471_935_552_714_723));
}

#[tokio::test]
async fn the_receipts_of_both_tables_are_listed_counted_and_swept() {
    let opened = open(1).await;
    // No partition is free.
    opened.sql("UPDATE receipt_partition SET until_ms = 1e18").await;
    opened.run_command(command(0, "before", FIRST_MS)).await;
    assert_eq!(opened.plain_and_partitioned().await, (1, 0));
    opened.sql("UPDATE receipt_partition SET until_ms = 0").await;
    opened.reconnect_lane().await;
    opened.run_command(command(1, "after", FIRST_MS)).await;
    assert_eq!(opened.plain_and_partitioned().await, (1, 1));

    let store = &opened.store;
    let keys = Some(vec!["before".to_owned(), "after".to_owned()]);
    assert_eq!(store.activation(&cart(), 1).await.unwrap().receipt_keys, keys);
    assert_eq!(store.receipt_keys(&cart(), 2).await.unwrap(), keys);
    assert_eq!(store.receipt_keys(&cart(), 1).await.unwrap(), None);
    let usage = store.usage().await.unwrap();
    assert_eq!(usage.journals.values().map(|journal| journal.receipt_bytes).sum::<u64>(), 89);
    opened.sweep(LAST_MS + 1).await;
    assert_eq!(opened.plain_and_partitioned().await, (0, 0));
}

#[tokio::test]
async fn a_sweep_empties_only_periods_that_have_ended_and_spares_held_receipts() {
    let opened = open(1).await;
    let batch = [
        of_effect(command(0, "held", FIRST_MS)),
        command(1, "early for its period", LAST_MS + 2),
        command(2, "first", FIRST_MS),
        command(3, "last", LAST_MS),
    ];
    assert_eq!(opened.store.commit(&batch, &[]).await.unwrap(), []);
    opened.run_command(command(4, "next", LAST_MS + 2)).await;
    opened.sweep(LAST_MS - 1).await;
    assert_eq!(opened.plain_and_partitioned().await, (2, 3));
    assert_eq!(opened.store.receipt(&cart(), ["first"; 2], FIRST_MS).await.unwrap(), None);
    assert_eq!(opened.sweep(LAST_MS + 1).await, 1);
    assert_eq!(opened.plain_and_partitioned().await, (2, 1));
    let remains = opened.store.remains(&[cart()]).await.unwrap();
    assert_eq!(remains[0].receipts_until_ms, FIRST_MS + 2 * RECEIPT_PERIOD_MS);
}

#[tokio::test]
async fn a_dump_keeps_its_rows_and_holds_up_neither_sweeps_nor_commits() {
    let opened = open(1).await;
    opened.run_command(command(0, "dumped", FIRST_MS)).await;
    let mut dump = opened.begin("BEGIN; LOCK TABLE period_receipt IN ACCESS SHARE MODE").await;
    opened.sweep(LAST_MS + 1).await;
    opened.run_command(command(1, "during", FIRST_MS + LAP_MS)).await;
    assert_eq!(opened.plain_and_partitioned().await, (1, 1));
    dump.execute("COMMIT").await.unwrap();
    opened.sweep(LAST_MS + 1).await;
    opened.reconnect_lane().await;
    opened.run_command(command(2, "after", FIRST_MS + LAP_MS)).await;
    opened.sweep(LAST_MS + 1).await;
    assert_eq!(opened.plain_and_partitioned().await, (1, 1));
    assert_eq!(opened.receipt_of("dumped").await, None);
}

#[tokio::test]
async fn neither_a_clock_that_goes_back_nor_a_lost_assignment_ends_a_receipt_early() {
    let opened = open(1).await;
    opened.run_command(command(0, "lost", FIRST_MS + LAP_MS)).await;
    opened.sql("TRUNCATE period_receipt; UPDATE receipt_partition SET until_ms = 0").await;
    opened.reconnect_lane().await;
    opened.run_command(command(1, "ahead", FIRST_MS + LAP_MS)).await;
    opened.run_command(command(2, "back", FIRST_MS)).await;
    opened.sweep(LAST_MS + 1).await;
    assert_eq!(opened.plain_and_partitioned().await, (0, 1));
    assert!(opened.receipt_of("ahead").await.is_some());
}

#[tokio::test]
async fn replaced_receipts_are_not_listed_but_erased_also_in_a_published_database() {
    let opened = open(1).await;
    opened.sql("CREATE PUBLICATION everything FOR ALL TABLES").await;
    let kept = command(2, "k", LAST_MS + 1);
    let other = command(3, "other", LAST_MS + 1);
    opened.run_command(command(0, "k", FIRST_MS)).await;
    opened.run_command(of_effect(command(1, "k", LAST_MS))).await;
    opened.run_command(kept.clone()).await;
    opened.run_command(other.clone()).await;
    let listed = [&kept, &other].map(|write| (cart(), write.receipt.clone().unwrap()));
    assert_eq!(opened.store.receipts(None, 0, 2).await.unwrap(), listed);
    assert_eq!(opened.store.blank_receipts(&cart(), "k", u64::MAX).await.unwrap(), 3);
    assert_eq!(opened.receipt_of("k").await, kept.receipt);
    assert!(opened.receipt_of("other").await.unwrap().is_blank());
}

#[tokio::test]
async fn a_receipt_with_the_same_hashes_answers_for_no_other_key_or_entity() {
    let opened = open(1).await;
    let collisions = ["UPDATE period_receipt SET key = 'x'", "UPDATE period_receipt SET id = 'b'"];
    for (after, collision) in (0..).zip(collisions) {
        opened.run_command(command(after, "k", FIRST_MS)).await;
        opened.sql(collision).await;
        assert_eq!(opened.receipt_of("k").await, None);
    }
    assert_eq!(opened.store.blank_receipts(&cart(), "", u64::MAX).await.unwrap(), 0);
}

#[tokio::test]
async fn a_role_that_may_not_empty_a_partition_fills_none() {
    let mut opened = open(1).await;
    // A role that every server has, since roles are shared with the other tests.
    opened
        .sql("GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA public TO pg_monitor")
        .await;
    let url = Secret::new(format!("{}?options=-crole%3Dpg_monitor", opened.url.expose()));
    opened.store =
        PgStore::open(&url, opened.owned_shards.clone(), Metrics::default()).await.unwrap();
    opened.run_command(command(0, "k", FIRST_MS)).await;
    assert_eq!(opened.plain_and_partitioned().await, (1, 0));
    opened.sweep(LAST_MS + 1).await;
    assert_eq!(opened.plain_and_partitioned().await, (0, 0));
}
