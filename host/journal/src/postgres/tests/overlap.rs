//! A second commit of a node's only lane.

use super::*;
use crate::Commit;
use crate::limits::OVERLAP_WRITES_MIN;

const MANY: u64 = OVERLAP_WRITES_MIN as u64;
const HOLD_FIRST_SHARD: &str = "BEGIN; SELECT FROM shard WHERE shard_id = 0 FOR UPDATE";

async fn with_one_lane(shards: u32) -> (Opened, Journal) {
    let mut opened = open(shards).await;
    let database = Database::parse(&opened.url).unwrap();
    let lane = Lane::new(&database);
    let owned = opened.owned_shards.clone();
    opened.store =
        PgStore::with_lanes(database, lane, 1, owned.clone(), opened.metrics.clone()).await;
    let journal = Journal::start(opened.store.clone(), owned, opened.metrics.clone());
    (opened, journal)
}

/// Queues a write of the shard's entity after each of these numbers, and returns the last.
fn append_all(journal: &Journal, shard: u32, numbers: std::ops::Range<u64>) -> Commit {
    let mut last = None;
    for after in numbers {
        last = Some(journal.append(write_to(journal.owned_shards(), shard, EPOCH, after, 1)));
    }
    last.unwrap()
}

#[tokio::test]
async fn many_writes_pass_a_running_commit_unless_they_share_a_shard_with_it() {
    let (opened, journal) = with_one_lane(2).await;
    let mut obstacle = opened.begin(HOLD_FIRST_SHARD).await;
    let first = append_all(&journal, 0, 0..1);
    opened.until_blocked(1).await;
    let behind = append_all(&journal, 0, 1..2 * MANY);
    let few = append_all(&journal, 1, 0..MANY - 1);
    assert_eq!(opened.number("SELECT count(*) FROM journal").await, 0);
    assert!(few.outcome().is_none());
    append_all(&journal, 1, MANY - 1..MANY).wait().await.unwrap();
    assert!(first.outcome().is_none() && behind.outcome().is_none());
    obstacle.execute("COMMIT").await.unwrap();
    journal.close().await;
    behind.wait().await.unwrap();
    assert_eq!(
        opened.number("SELECT count(*) FROM journal WHERE off = seq").await,
        3 * MANY as i64
    );
}

#[tokio::test]
async fn a_second_commit_whose_response_is_lost_is_looked_up_and_spares_the_first() {
    let (opened, journal) = with_one_lane(2).await;
    let mut obstacle = opened.begin("BEGIN; SELECT FROM shard FOR UPDATE").await;
    let first = append_all(&journal, 0, 0..1);
    opened.until_blocked(1).await;
    let second = append_all(&journal, 1, 0..MANY);
    opened.until_blocked(2).await;
    let end_second = "SELECT pg_terminate_backend((SELECT pid FROM pg_stat_activity \
        WHERE datname = current_database() AND wait_event_type = 'Lock' ORDER BY query_start DESC LIMIT 1), 60000)";
    opened.sql(end_second).await;
    obstacle.execute("COMMIT").await.unwrap();
    first.wait().await.unwrap();
    assert!(matches!(second.wait().await, Err(AppendError::Unavailable)));
    assert_eq!([0, 1].map(|shard| opened.owned_shards.epoch(Shard(shard))), [Some(EPOCH), None]);
    assert_eq!(opened.number("SELECT count(*) FROM journal").await, 1);
}

#[tokio::test]
async fn a_write_that_is_refused_behind_a_stalled_second_commit_ends_only_with_it() {
    let (opened, journal) = with_one_lane(2).await;
    let mut obstacle = opened.begin("BEGIN; SELECT FROM shard FOR UPDATE").await;
    append_all(&journal, 0, 0..1);
    opened.until_blocked(1).await;
    let second = append_all(&journal, 1, 0..MANY);
    opened.until_blocked(2).await;
    let refused = append_all(&journal, 1, MANY..MANY + 1);
    assert!(matches!(refused.wait().await, Err(AppendError::Unavailable)));
    assert!(!refused.has_ended());
    obstacle.execute("COMMIT").await.unwrap();
    refused.ended().await;
    second.outcome().unwrap().unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn entities_and_feeds_keep_their_order_with_many_writers() {
    const SHARDS: u32 = 256;
    let (opened, journal) = with_one_lane(SHARDS).await;
    let writers = (0..400).map(async |number| {
        let id = format!("cart {number}");
        let fence = Fence { shard: Address::new("carts", id.as_str()).shard(SHARDS), epoch: EPOCH };
        for after in 0..12 {
            let commit = journal.append(EntityWrite { fence, ..conformance::write(&id, after, 1) });
            if after % 3 == 2 {
                commit.wait().await.unwrap();
            }
            tokio::task::yield_now().await;
        }
    });
    futures_util::future::join_all(writers).await;
    opened.assert_gapless().await;
    let in_order = "SELECT count(*) FROM (SELECT seq, row_number() OVER (PARTITION BY id ORDER BY off) FROM journal) j \
        WHERE seq = row_number";
    assert_eq!(opened.number(in_order).await, 400 * 12);
}
