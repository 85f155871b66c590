//! Activations of new entities that need no look-up.

use super::*;
use crate::limits::{KNOWN_ENTITIES_READ_AFTER, KNOWN_ENTITIES_READ_PER_LOOKUP};
use crate::store::Receipt;

const SHARD: Shard = Shard(0);

async fn leased() -> Opened {
    let opened = open(1).await;
    opened.owned_shards.extend_lease(clock::boot_time() + 100 * PATIENCE);
    opened
}

fn with_receipt_only(id: &str) -> EntityWrite {
    let receipt = Receipt { key: "k".into(), expires_at_ms: 1 << 50, ..Receipt::default() };
    EntityWrite { receipt: Some(receipt), ..conformance::write(id, 0, 0) }
}

impl Opened {
    /// The number of an entity's newest event, and of its receipts.
    async fn activated(&self, id: &str) -> Result<(u64, usize), StoreError> {
        let rows = self.store.activation(&Address::new("carts", id), 10).await?;
        Ok((rows.entity.seq.0, rows.receipt_keys.expect("the keys").len()))
    }

    async fn look_in_vain(&self, times: usize) {
        for _ in 0..times {
            assert_eq!(self.activated("nobody").await.unwrap(), (0, 0));
            self.store.0.known_entities.settled().await;
        }
    }

    fn rules_out(&self, id: &str) -> bool {
        self.store.0.known_entities.lacks(SHARD, &Address::new("carts", id))
    }
}

#[tokio::test]
async fn only_an_entity_without_rows_is_activated_without_the_database() {
    let opened = leased().await;
    let before = [conformance::write("a", 0, 100), with_receipt_only("b")];
    opened.store.commit(&before, &[]).await.unwrap();
    opened.look_in_vain(KNOWN_ENTITIES_READ_AFTER).await;
    let after = [conformance::write("c", 0, 2), with_receipt_only("d")];
    opened.store.commit(&after, &[]).await.unwrap();
    for (id, stored) in [("a", (100, 0)), ("b", (0, 1)), ("c", (2, 0)), ("d", (0, 1))] {
        assert_eq!(opened.activated(id).await.unwrap(), stored, "{id}");
    }
    opened.store.0.readers.close().await;
    assert_eq!(opened.activated("new").await.unwrap(), (0, 0));
}

#[tokio::test]
async fn a_commit_that_the_read_of_the_shard_does_not_see_is_known() {
    let opened = leased().await;
    opened.look_in_vain(KNOWN_ENTITIES_READ_AFTER - 1).await;
    // From now on the statement waits after it has taken its snapshot.
    let mut lock = opened
        .begin(
            "SELECT pg_advisory_lock(1); ALTER TABLE snapshot RENAME TO real_snapshot; \
             CREATE VIEW snapshot AS SELECT 0 AS shard_id, 'j'::bytea AS journal, 'i'::bytea AS id \
             FROM pg_advisory_xact_lock(1)",
        )
        .await;
    opened.store.0.known_entities.looked_in_vain(SHARD);
    opened.until_blocked(1).await;
    opened.store.commit(&[conformance::write("a", 0, 1)], &[]).await.unwrap();
    lock.execute("SELECT pg_advisory_unlock(1)").await.unwrap();
    opened.store.0.known_entities.settled().await;
    assert!(opened.rules_out("new") && !opened.rules_out("a"));
}

#[tokio::test]
async fn an_entity_is_not_ruled_out_while_its_first_commit_is_on_its_way() {
    for is_read_before in [true, false] {
        let opened = leased().await;
        opened.look_in_vain(if is_read_before { KNOWN_ENTITIES_READ_AFTER } else { 0 }).await;
        let mut lock = opened.begin("BEGIN; SELECT FROM shard FOR UPDATE").await;
        let writes = [conformance::write("a", 0, 1)];
        let meanwhile = async {
            opened.until_blocked(1).await;
            opened.look_in_vain(KNOWN_ENTITIES_READ_AFTER).await;
            assert!(!opened.rules_out("a"));
            lock.execute("COMMIT").await.unwrap();
        };
        tokio::join!(opened.store.commit(&writes, &[]), meanwhile).0.unwrap();
        opened.look_in_vain(1).await;
        assert!(opened.rules_out("new") && !opened.rules_out("a"));
    }
}

#[tokio::test]
async fn nothing_is_ruled_out_in_a_shard_that_is_being_handed_over() {
    let opened = leased().await;
    opened.look_in_vain(KNOWN_ENTITIES_READ_AFTER).await;
    assert!(opened.rules_out("a"));
    opened.owned_shards.close(SHARD, opened.owned_shards.epoch(SHARD).unwrap());
    assert!(!opened.rules_out("a"));
}

#[tokio::test]
async fn nothing_is_ruled_out_while_another_node_may_have_written() {
    let opened = leased().await;
    opened.look_in_vain(KNOWN_ENTITIES_READ_AFTER).await;
    assert!(opened.rules_out("a"));
    let lease = opened.owned_shards.lease_until();
    opened.owned_shards.end_lease();
    opened.sql("INSERT INTO journal VALUES (0, 'carts', 'a', 1, 1, 2, 0, 't', '')").await;
    opened.sql("UPDATE shard SET epoch = 3").await;
    assert_eq!(opened.activated("a").await.unwrap(), (1, 0));
    opened.owned_shards.grant(SHARD, Epoch(3));
    opened.owned_shards.extend_lease(lease);
    assert_eq!(opened.activated("a").await.unwrap(), (1, 0));
    opened.look_in_vain(KNOWN_ENTITIES_READ_AFTER).await;
    assert!(opened.rules_out("new") && !opened.rules_out("a"));
}

#[tokio::test]
async fn a_large_shard_is_known_only_after_more_look_ups() {
    let opened = leased().await;
    let count = KNOWN_ENTITIES_READ_AFTER * KNOWN_ENTITIES_READ_PER_LOOKUP + 1;
    let writes: Vec<_> = (0..count).map(|n| conformance::write(&n.to_string(), 0, 1)).collect();
    opened.store.commit(&writes, &[]).await.unwrap();
    opened.look_in_vain(KNOWN_ENTITIES_READ_AFTER).await;
    assert!(!opened.rules_out("new"));
    opened.look_in_vain(KNOWN_ENTITIES_READ_AFTER.pow(2)).await;
    assert!(opened.rules_out("new") && !(0..count).any(|n| opened.rules_out(&n.to_string())));
}

#[tokio::test]
async fn an_entity_that_the_database_has_lost_is_not_taken_for_new() {
    let opened = leased().await;
    opened.store.commit(&[conformance::write("a", 0, 1)], &[]).await.unwrap();
    opened.look_in_vain(KNOWN_ENTITIES_READ_AFTER - 1).await;
    opened.sql("DELETE FROM journal").await;
    opened.store.0.known_entities.looked_in_vain(SHARD);
    opened.store.0.known_entities.settled().await;
    assert!(matches!(opened.activated("a").await, Err(StoreError::Unavailable { .. })));
}

#[tokio::test]
async fn the_look_ups_in_one_small_shard_give_the_others_their_filters() {
    let opened = open(4).await;
    opened.owned_shards.extend_lease(clock::boot_time() + 100 * PATIENCE);
    let writes = [0, 1, 2, 3].map(|shard| write_to(&opened.owned_shards, shard, EPOCH, 0, 1));
    opened.store.commit(&writes[..2], &[]).await.unwrap();
    opened.look_in_vain(KNOWN_ENTITIES_READ_AFTER).await;
    let known = &opened.store.0.known_entities;
    let are_new = writes.map(|write| known.lacks(write.fence.shard, &write.address));
    assert_eq!(are_new, [false, false, true, true]);
}
