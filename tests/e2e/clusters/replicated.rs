//! Replicated entities, changed at every node.

use std::time::Instant;

use http::StatusCode;
use serde_json::json;
use stead_common::testing::PATIENCE;
use stead_tests::cart::GUEST;
use stead_tests::cluster::{Cluster, Setup};

use crate::clusters::until;
use crate::node::replicated::{VOTES, results, vote};

async fn three() -> Cluster {
    let cluster = Setup::nodes(3).start(GUEST).await;
    cluster.host(0).deploy(VOTES).await;
    for node in cluster.up() {
        let look = async || cluster.host(node).services.get("/polls/none").await.status;
        until("it is live", PATIENCE, look, |status| *status == StatusCode::OK).await;
    }
    cluster
}

/// Waits until every running node counts so many votes for soup.
async fn all_count(cluster: &Cluster, votes: u32) {
    for services in cluster.services() {
        let look = async || results(&services, "lunch").await;
        until("all votes are there", PATIENCE, look, |found| *found == json!({"soup": votes}))
            .await;
    }
}

#[tokio::test]
async fn every_node_takes_votes_and_all_count_the_same() {
    let cluster = three().await;
    for number in 0..60 {
        let services = &cluster.host(number % 3).services;
        vote(services, "lunch", &format!("v{number}"), "soup").await.ok();
    }
    let start = Instant::now();
    all_count(&cluster, 60).await;
    println!("equal {:?} after the last answer", start.elapsed());
}

#[tokio::test]
async fn a_majority_goes_on_without_a_killed_node_and_the_next_process_has_everything() {
    let mut cluster = three().await;
    let surely = |cluster: &Cluster, node: usize, level: &'static str| {
        cluster.host(node).services.with_header("stead-consistency", level)
    };
    // "All" are the members that the node saw when it last read the store.
    let members = async || {
        let status = cluster.host(0).stead(&["cluster", "status", "--format", "json"]).await;
        status.ok().json()["members"].as_array().map(Vec::len)
    };
    until("the first knows all", PATIENCE, members, |members| *members == Some(3)).await;
    vote(&surely(&cluster, 0, "all"), "lunch", "a", "soup").await.ok();
    for services in cluster.services() {
        assert_eq!(results(&services, "lunch").await, json!({"soup": 1}));
    }
    cluster.kill(2);
    // The journal is part of it, so the shard of the poll may need a new owner first.
    let majority = surely(&cluster, 0, "majority");
    let look = async || vote(&majority, "lunch", "b", "soup").await.status;
    until("a majority takes it", PATIENCE, look, |status| *status == StatusCode::OK).await;
    cluster.restart(2).await;
    let look = async || cluster.host(2).services.get("/polls/lunch").await;
    let first = until("it answers", PATIENCE, look, |answer| answer.status == StatusCode::OK).await;
    assert_eq!(first.ok()["votes"], json!({"soup": 2}));
}

#[tokio::test]
async fn nothing_that_was_stored_is_missing_after_all_nodes_were_killed() {
    let mut cluster = three().await;
    for number in 0..30 {
        let stored = cluster.host(number % 3).services.with_header("stead-consistency", "stored");
        vote(&stored, "lunch", &format!("v{number}"), "soup").await.ok();
    }
    for node in 0..3 {
        cluster.kill(node);
    }
    for node in 0..3 {
        cluster.restart(node).await;
    }
    all_count(&cluster, 30).await;
}
