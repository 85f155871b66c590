//! What an answer promises about other nodes.

use std::time::Duration;

use super::network::{Cluster, GOOD, SHARDS, counter};
use crate::replicated::assurance::Assurance;
use stead_common::{Code, Epoch, clock};

#[tokio::test(start_paused = true)]
async fn a_majority_suffices_without_one_node_and_all_do_not() {
    let cluster = Cluster::of(3, GOOD).await;
    let node = &cluster.nodes[0];
    assert_eq!(node.add_surely("a", 1, Assurance::All).await.unwrap(), 1);
    assert!(cluster.is_equal());
    cluster.kill(2);
    // Of an entity whose shard the dead node does not own.
    let id =
        (0..).map(|n| n.to_string()).find(|id| counter(id).shard(8).0.is_multiple_of(3)).unwrap();
    assert_eq!(node.add_surely(&id, 1, Assurance::Majority).await.unwrap(), 1);
    assert_eq!(cluster.nodes[1].value(&id).await.unwrap(), 1);
    let late = node.add_surely(&id, 1, Assurance::All).await.unwrap_err();
    assert_eq!(late.code, Code::DeadlineExceeded);
    // The entity lives on, with the change.
    assert_eq!(node.add(&id, 1).await.unwrap(), 3);
    cluster.heal();
    cluster.equal_within(Duration::from_secs(2)).await;
}

#[tokio::test(start_paused = true)]
async fn a_node_alone_in_a_partition_has_no_majority() {
    let cluster = Cluster::of(3, GOOD).await;
    cluster.nodes[0].value("a").await.unwrap();
    cluster.cut(0);
    let late = cluster.nodes[0].add_surely("a", 1, Assurance::Majority).await.unwrap_err();
    assert_eq!(late.code, Code::DeadlineExceeded);
    assert_eq!(cluster.nodes[0].value("a").await.unwrap(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_read_of_a_majority_sees_what_this_node_has_missed() {
    let cluster = Cluster::of(3, GOOD).await;
    cluster.nodes[0].add("a", 1).await.unwrap();
    cluster.equal_within(Duration::from_secs(1)).await;
    // The two others agree on a change that this node does not get.
    cluster.cut(0);
    cluster.nodes[1].add("a", 1).await.unwrap();
    tokio::time::sleep(Duration::from_millis(100)).await;
    cluster.heal();
    let inner = &cluster.nodes[0].replicated.inner;
    let deadline = clock::now() + Duration::from_secs(5);
    assert!(inner.refresh(&counter("a"), deadline).await.unwrap());
    assert_eq!(cluster.nodes[0].value("a").await.unwrap(), 2);
    assert!(!inner.refresh(&counter("a"), deadline).await.unwrap());
}

#[tokio::test(start_paused = true)]
async fn a_repeated_command_that_changes_nothing_waits_for_the_nodes() {
    let cluster = Cluster::of(3, GOOD).await;
    cluster.own(0, counter("a").shard(SHARDS), Epoch(2));
    let node = &cluster.nodes[0];
    node.value("a").await.unwrap();
    cluster.cut(2);
    for n in [1, 0] {
        let late = node.add_surely("a", n, Assurance::All).await.unwrap_err();
        assert_eq!(late.code, Code::DeadlineExceeded);
    }
    // Also at a node that has the change from another one.
    assert!(cluster.nodes[1].add_surely("a", 0, Assurance::All).await.is_err());
    cluster.heal();
    node.add_surely("a", 0, Assurance::All).await.unwrap();
    assert!(cluster.is_equal());
}

#[tokio::test(start_paused = true)]
async fn a_repeated_command_that_changes_nothing_waits_for_the_journal() {
    for owner in [0, 1] {
        let cluster = Cluster::of(2, GOOD).await;
        cluster.own(owner, counter("a").shard(SHARDS), Epoch(2));
        let node = &cluster.nodes[0];
        let hold = cluster.store.hold().await;
        for n in [1, 0] {
            let late = node.add_surely("a", n, Assurance::Stored).await.unwrap_err();
            assert_eq!(late.code, Code::DeadlineExceeded);
        }
        drop(hold);
        node.add_surely("a", 0, Assurance::Stored).await.unwrap();
        let again = Cluster::over(cluster.store.clone(), 1, GOOD).await;
        assert_eq!(again.nodes[0].value("a").await.unwrap(), 1);
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_that_refuses_a_change_does_not_count_as_having_it() {
    let cluster = Cluster::of(2, GOOD).await;
    // Other nodes refuse an entity without an id.
    cluster.own(0, counter("").shard(SHARDS), Epoch(2));
    let late = cluster.nodes[0].add_surely("", 1, Assurance::All).await.unwrap_err();
    assert_eq!(late.code, Code::DeadlineExceeded);
}
