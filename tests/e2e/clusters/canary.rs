//! A canary in a cluster: an entity has the same code, whichever node answers.

use stead_common::testing::PATIENCE;
use stead_tests::cart::GUEST;
use stead_tests::cluster::Setup;

use crate::clusters::until;
use crate::node::canary::{has_new, wordy};

#[tokio::test]
async fn a_canary_has_the_same_entities_on_every_node_and_is_undone_on_all() {
    let mut cluster = Setup::nodes(3).start(GUEST).await;
    let file = wordy();
    let file = file.path().display().to_string();
    cluster.host(0).stead(&["deploy", &file, "--canary", "30%"]).await.ok();
    let look = async || has_new(cluster.host(1)).await;
    let is_share = |found: &Vec<bool>| found.iter().filter(|is_new| **is_new).count() > 10;
    until("the canary runs", PATIENCE, look, is_share).await;
    // A node that only forwards may not have read the revision yet.
    for node in cluster.up() {
        let look = async || {
            let status = ["deploy", "--status", "--format", "json"];
            let status = cluster.host(node).stead(&status).await;
            (status.code == 0).then(|| status.json()["percent"].as_u64()).flatten()
        };
        until("the node knows the canary", PATIENCE, look, Option::is_some).await;
    }
    let before = has_new(cluster.host(0)).await;
    for node in cluster.up() {
        assert_eq!(has_new(cluster.host(node)).await, before, "node {node}");
        let status = cluster.host(node).stead(&["deploy", "--status", "--format", "json"]).await;
        assert_eq!(status.ok().json()["percent"], 30, "node {node}");
    }

    // Other nodes take its shards, and keep the shares.
    cluster.kill(2);
    cluster.all_owned(PATIENCE).await;
    assert_eq!(has_new(cluster.host(1)).await, before);

    cluster.host(1).stead(&["rollback"]).await.ok();
    for node in cluster.up() {
        let look = async || has_new(cluster.host(node)).await;
        let is_undone = |found: &Vec<bool>| found.iter().all(|is_new| !is_new);
        until("the canary is undone", PATIENCE, look, is_undone).await;
    }
}
