//! Pending writes, and homes that race with changes of their participants' shards.

use super::*;
use crate::conformance::atomic::{applying, full, home, id};
use crate::copy::{CopyError, copy};
use crate::memory::MemoryStore;
use crate::postgres::sweep::RAISE_FLOOR;
use crate::{AtomicOutcome, AtomicStore};

const TAKE_OVER: &str = "UPDATE shard SET owner = 'other', epoch = 2 WHERE shard_id = 1";
const SECOND: Fence = Fence { shard: Shard(1), epoch: Epoch(2) };
const PENDING: &str = "SELECT count(*) FROM pending_now";

/// The write of a home in shard 0, and that of its participant in shard 1.
async fn transfer() -> (Opened, EntityWrite, EntityWrite) {
    let opened = open(2).await;
    let [own, other] = [0, 1].map(|shard| write_to(&opened.owned_shards, shard, EPOCH, 0, 1));
    let other = full(other);
    (opened, home(1, own, std::slice::from_ref(&other)), other)
}

fn journal(opened: &Opened) -> Journal {
    Journal::start(opened.store.clone(), opened.owned_shards.clone(), Metrics::default())
}

#[tokio::test]
async fn a_take_over_waits_for_the_home_and_applies_its_write_once() {
    let (opened, home, other) = transfer().await;
    let journal = journal(&opened);
    // The commit has its fences by the time that it waits for this offset.
    let mut obstacle =
        opened.begin("BEGIN; INSERT INTO journal VALUES (0, '', '', 1, 1, 1, 0, '', '')").await;
    let commit = journal.append(home);
    opened.until_blocked(1).await;
    let neighbour = EntityWrite { fence: other.fence, ..conformance::write("neighbour", 0, 1) };
    journal.append(neighbour).wait().await.unwrap();
    tokio::join!(opened.sql(TAKE_OVER), async {
        opened.until_blocked(2).await;
        obstacle.execute("ROLLBACK").await.unwrap();
    });
    commit.wait().await.unwrap();
    let late = journal.apply(id(1), other.clone()).wait().await;
    assert!(matches!(late, Err(AppendError::Fenced)), "{late:?}");
    let (one, two) =
        tokio::join!(journal.apply_pending(&[SECOND]), journal.apply_pending(&[SECOND]));
    assert!([one.unwrap(), two.unwrap()].concat().contains(&SECOND));
    assert_eq!(journal.load(&other.address, None).await.unwrap().seq, Seq(1));
    assert_eq!(journal.outbox_of(&other.address, 9).await.unwrap().len(), 1);
    assert_eq!((opened.number(PENDING).await, opened.metrics.shards_halted.get()), (0, 0));
    opened.assert_gapless().await;
}

#[tokio::test]
async fn a_home_behind_a_take_over_fails_alone_and_keeps_its_shard() {
    let (opened, home, _) = transfer().await;
    let (journal, mut other) = (journal(&opened), opened.begin("BEGIN").await);
    other.execute(TAKE_OVER).await.unwrap();
    let [refused, neighbour] =
        [home, conformance::write("neighbour", 0, 1)].map(|it| journal.append(it));
    opened.until_blocked(1).await;
    other.execute("COMMIT").await.unwrap();
    assert!(matches!(refused.wait().await, Err(AppendError::Conflict)));
    neighbour.wait().await.unwrap();
    assert_eq!(opened.number("SELECT count(*) FROM journal").await, 1);
    assert_eq!((opened.number(PENDING).await, opened.owned_shards.held_count()), (0, 2));
}

#[tokio::test]
async fn the_outcome_is_open_until_the_commit_or_the_next_epoch_of_the_home() {
    let (opened, home, other) = transfer().await;
    let (store, fence) = (&opened.store, home.fence);
    let outcome = async |it| store.atomic_outcome(id(it), &other.address, fence).await.unwrap();
    store.commit(std::slice::from_ref(&home), &[]).await.unwrap();
    assert_eq!(
        (outcome(1).await, outcome(2).await),
        (AtomicOutcome::Committed, AtomicOutcome::Open)
    );
    opened.sql("UPDATE shard SET epoch = 2 WHERE shard_id = 0").await;
    let late = conformance::atomic::home(2, conformance::write("late", 0, 1), home.participants());
    assert_eq!(store.commit(&[late], &[]).await.unwrap(), [fence]);
    assert_eq!(
        (outcome(1).await, outcome(2).await),
        (AtomicOutcome::Committed, AtomicOutcome::Aborted)
    );
}

#[tokio::test]
async fn a_write_without_events_is_applied_only_while_it_is_pending() {
    let opened = open(1).await;
    let (store, other) = (&opened.store, full(conformance::write("b", 0, 0)));
    let apply = [applying(1, &other)];
    assert!(matches!(store.commit(&apply, &[]).await, Err(StoreError::Outdated { .. })));
    conformance::atomic::run(store, 1, conformance::write("a", 0, 1), &[other]).await;
    assert!(matches!(store.commit(&apply, &[]).await, Err(StoreError::Outdated { .. })));
}

#[tokio::test]
async fn a_pending_write_of_the_present_epoch_is_left_to_its_owner_and_readers_see_that_it_is_missing()
 {
    let (opened, home, other) = transfer().await;
    let journal = journal(&opened);
    journal.append(home).wait().await.unwrap();
    assert_eq!(journal.apply_pending(&[other.fence]).await.unwrap(), [other.fence]);
    assert_eq!(
        journal.apply_pending(&[SECOND]).await.unwrap(),
        [],
        "the database has no such epoch"
    );
    let ends = journal.ends_with_pending(&[Shard(0), Shard(1)]).await.unwrap();
    assert_eq!([ends[0].pending.clone(), ends[1].pending.clone()], [vec![], vec![id(1)]]);
    let target = MemoryStore::default();
    let copied = copy(&opened.store, &target, |_| SECOND, false, async { Ok(()) }, drop).await;
    assert!(matches!(copied, Err(CopyError::Pending(Shard(1)))), "{copied:?}");
    let applied = journal.apply(id(1), other);
    assert_eq!(journal.complete_ends().await.unwrap()[1].offset, 2);
    applied.wait().await.unwrap();
}

#[tokio::test]
async fn a_pending_write_that_no_longer_fits_halts_its_shard_and_no_other() {
    let (opened, home, other) = transfer().await;
    let (journal, fence) = (journal(&opened), home.fence);
    journal.append(home).wait().await.unwrap();
    journal.append(other).wait().await.unwrap();
    opened.sql(TAKE_OVER).await;
    assert_eq!(journal.apply_pending(&[fence, SECOND]).await.unwrap(), [fence]);
    assert_eq!(opened.number("SELECT count(halted) FROM shard").await, 1);
    assert_eq!(opened.number(PENDING).await, 0);
}

#[tokio::test]
async fn a_damaged_pending_write_keeps_only_its_shard_closed() {
    let (opened, home, _) = transfer().await;
    let (journal, fence) = (journal(&opened), home.fence);
    journal.append(home).wait().await.unwrap();
    opened.sql("UPDATE pending SET data = ''").await;
    opened.sql(TAKE_OVER).await;
    assert_eq!(journal.apply_pending(&[fence, SECOND]).await.unwrap(), [fence]);
}

#[tokio::test]
async fn the_floor_hides_no_write_of_a_running_transaction_or_a_restored_dump() {
    let (opened, home, _) = transfer().await;
    // The dump is of a server that has counted many more transactions.
    opened.sql("UPDATE pending_floor SET xid = 1e12; INSERT INTO pending VALUES ('a', '', '', 1, 1e12, '')").await;
    opened.store.commit(&[home], &[]).await.unwrap();
    assert_eq!(opened.number(PENDING).await, 2);
    opened.sql(RAISE_FLOOR).await;
    let mut slow = opened
        .begin("BEGIN; INSERT INTO pending VALUES ('b', '', '', 1, txid_current(), '')")
        .await;
    for end in ["SELECT 1", "COMMIT", "SELECT 1"] {
        opened.sql(RAISE_FLOOR).await;
        slow.execute(end).await.unwrap();
    }
    assert_eq!(
        opened.number("SELECT count(*) FROM pending p, pending_floor f WHERE p.xid < f.xid").await,
        1
    );
    assert_eq!(opened.number(PENDING).await, 3);
}
