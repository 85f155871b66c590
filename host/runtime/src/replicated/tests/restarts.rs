//! The writes of processes that have ended are folded together.

use std::time::Duration;

use super::network::{Cluster, GOOD, Node, counter};
use crate::replicated::calls::EditEnd;
use crate::replicated::replication::{Replication, first_writer_at};
use crate::replicated::upkeep::Departures;
use stead_common::clock;
use stead_crdt::{Edit, Replica};

const DAY_MS: u64 = 86_400_000;

fn replication(node: &Node) -> &Replication {
    &node.replicated.inner.replication
}

#[tokio::test(start_paused = true)]
async fn daily_restarts_do_not_make_the_data_grow() {
    let mut cluster = Cluster::of(3, GOOD).await;
    let gone_after = Duration::from_secs(10);
    let (began_ms, mut sizes) = (clock::unix_ms(), Vec::new());
    let oldest = replication(&cluster.nodes[0]).writer();
    let mut departures: [Departures; 3] = Default::default();
    // Less than the ten minutes after which these nodes, which have no lease, take new numbers.
    for day in 1..=20 {
        let unix_ms = began_ms + day * DAY_MS;
        cluster.nodes[2].add("a", 1).await.unwrap();
        cluster.equal_within(Duration::from_secs(1)).await;
        cluster.replace(2);
        replication(&cluster.nodes[2]).write_as(first_writer_at(unix_ms));
        for _ in 0..2 {
            tokio::time::sleep(gone_after).await;
            for (node, departures) in cluster.nodes.iter().zip(&mut departures) {
                departures.retire(replication(node), gone_after, unix_ms);
            }
        }
        cluster.equal_within(Duration::from_secs(20)).await;
        for node in &cluster.nodes {
            assert_eq!(node.value("a").await.unwrap(), day as i64);
        }
        let all = replication(&cluster.nodes[0]).all_of(&counter("a"), 0).unwrap();
        assert!(all.knowledge.writers().len() <= 2);
        sizes.push(all.to_message().data.len());
    }
    assert!(sizes[19] <= sizes[11] + 1, "{sizes:?}");
    // The process that has run all the time still writes under its number.
    assert_eq!(cluster.nodes[0].add("a", 1).await.unwrap(), 21);
    assert_eq!(replication(&cluster.nodes[0]).writer(), oldest);
}

#[tokio::test(start_paused = true)]
async fn the_changes_of_a_process_whose_clock_began_in_1970_count() {
    let mut cluster = Cluster::of(1, GOOD).await;
    cluster.nodes[0].add("a", 1).await.unwrap();
    cluster.nodes[0].replicated.inner.storage.drained().await;
    cluster.replace(0);
    let node = &cluster.nodes[0];
    node.value("a").await.unwrap();
    Departures::default().retire(replication(node), Duration::ZERO, clock::unix_ms());
    replication(node).write_as(Replica(5));
    node.add("a", 1).await.unwrap();
    assert_eq!(node.value("a").await.unwrap(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_folded_counter_that_was_removed_stays_removed_after_a_restart() {
    async fn stored<R>(node: &Node, run: impl FnOnce(&mut Edit) -> R) -> R {
        let (address, deadline) = (counter("a"), clock::now() + Duration::from_secs(5));
        let run = |mut edit, _| (run(&mut edit), EditEnd::Keep(edit));
        let turn = node.replicated.edit(&address, true, deadline, run).await.unwrap();
        node.replicated.inner.storage.drained().await;
        turn.result
    }
    const AT: &[&[u8]] = &[b"map", b"key"];
    let mut cluster = Cluster::of(1, GOOD).await;
    // The journal gets only the changes of a large entity.
    cluster.nodes[0].write("a", &"x".repeat(1_000), 0).await;
    for _ in 0..2 {
        stored(&cluster.nodes[0], |edit| edit.counter_add(AT, 1).unwrap()).await;
        cluster.replace(0);
    }
    let node = &cluster.nodes[0];
    assert_eq!(stored(node, |edit| edit.counter(AT)).await, 2);
    Departures::default().retire(replication(node), Duration::ZERO, clock::unix_ms());
    stored(node, |edit| edit.map_remove(&[b"map"], b"key").unwrap()).await;
    cluster.replace(0);
    assert_eq!(stored(&cluster.nodes[0], |edit| edit.counter(AT)).await, 0);
}
