//! Commits that do not look up the number of an entity.

use super::*;
use crate::{Removal, RetentionStore};

impl Opened {
    async fn conflicts(&self, write: EntityWrite) -> bool {
        match self.store.commit(&[write], &[]).await {
            Err(StoreError::Conflict { .. }) => true,
            other => {
                assert_eq!(other.unwrap(), []);
                false
            }
        }
    }
}

#[tokio::test]
async fn a_number_is_looked_up_again_after_a_new_connection_or_epoch() {
    // Only the look-up notices this.
    const MOVE_AWAY: &str = "UPDATE journal SET id = id || 'x'";
    let opened = open(1).await;
    assert!(!opened.conflicts(conformance::write("a", 0, 1)).await);
    opened.sql(MOVE_AWAY).await;
    assert!(!opened.conflicts(conformance::write("a", 1, 1)).await);
    opened.sql(MOVE_AWAY).await;
    opened.reconnect_lane().await;
    assert!(opened.conflicts(conformance::write("a", 2, 1)).await);

    assert!(!opened.conflicts(conformance::write("b", 0, 1)).await);
    opened.sql(MOVE_AWAY).await;
    opened.sql("UPDATE shard SET epoch = 2").await;
    let fence = Fence { shard: Shard(0), epoch: Epoch(2) };
    assert!(opened.conflicts(EntityWrite { fence, ..conformance::write("b", 1, 1) }).await);
}

#[tokio::test]
async fn no_write_follows_a_refused_or_removed_one_or_replaces_that_of_another_writer() {
    let opened = open(1).await;
    let first = ["a", "b", "c"].map(|id| conformance::write(id, 0, 1));
    opened.store.commit(&first, &[]).await.unwrap();
    let refused = [conformance::write("a", 1, 1), conformance::write("wrong", 7, 1)];
    let error = opened.store.commit(&refused, &[]).await.unwrap_err();
    assert!(error.to_string().contains("wrong"), "{error}");
    assert!(opened.conflicts(conformance::write("a", 2, 1)).await);

    let removal = Removal { fence: first[1].fence, address: first[1].address.clone(), seq: Seq(1) };
    opened.store.remove(&[removal]).await.unwrap();
    assert!(opened.conflicts(conformance::write("b", 1, 1)).await);

    opened.sql("INSERT INTO journal VALUES (0, 'carts', 'c', 2, 4, 1, 0, 't', '')").await;
    assert!(opened.conflicts(conformance::write("c", 1, 1)).await);
}
