//! Connections that other nodes hold than the owner of their entity.

use std::cell::Cell;

use serde_json::json;
use stead_tests::cluster::{Cluster, Setup};
use stead_tests::eventually::becomes;
use tokio_tungstenite::tungstenite::Message;

use crate::node::connections::member::{GUEST, Member, Room, deploy_changed, talk_at_once};

/// The first of two nodes owns all shards.
async fn owner_and_holder() -> Cluster {
    let cluster = Setup::nodes(2).shards(4).start(stead_tests::cart::GUEST).await;
    cluster.host(0).deploy(GUEST).await;
    Room::at(cluster.host(1), "a").notes(&[]).await;
    drain(&cluster, 1, &[]).await;
    cluster
}

async fn drain(cluster: &Cluster, node: usize, flags: &[&str]) {
    let id = cluster.node_id(node);
    let mut arguments = vec!["cluster", "drain", id.as_str()];
    arguments.extend_from_slice(flags);
    cluster.host(node).stead(&arguments).await.ok();
}

async fn one_at_each_node(cluster: &Cluster) -> [Member; 2] {
    [
        Room::at(cluster.host(0), "a").join("ada").await,
        Room::at(cluster.host(1), "a").join("bob").await,
    ]
}

#[tokio::test]
async fn no_message_is_lost_by_a_move_a_passivation_or_a_deploy_and_a_deletion_ends_all() {
    let cluster = owner_and_holder().await;
    let mut members = one_at_each_node(&cluster).await;
    let is_done = Cell::new(false);
    let talk = async {
        let mut stored = 0;
        while !is_done.get() {
            stored += talk_at_once(&mut members, 10).await;
        }
        stored
    };
    let disturb = async {
        for (from, to) in [(0, 1), (1, 0)] {
            drain(&cluster, to, &["--cancel"]).await;
            drain(&cluster, from, &[]).await;
            assert_eq!(cluster.owned(from), 0);
        }
        deploy_changed(cluster.host(1)).await;
        is_done.set(true);
    };
    let (stored, ()) = tokio::join!(talk, disturb);
    cluster.host(0).passivate("room", "a").await;
    assert_eq!(members[1].ask("who").await, "ada bob");
    assert_eq!(cluster.host(0).events("room", "a").await.len(), 2 + stored);

    Room::at(cluster.host(1), "a").run(json!({"order": "delete"})).await;
    for member in members {
        member.ends(4005, "").await;
    }
}

#[tokio::test]
async fn the_entity_gets_the_closes_of_a_node_that_is_killed() {
    let mut cluster = owner_and_holder().await;
    let [mut ada, _bob] = one_at_each_node(&cluster).await;
    cluster.host(0).passivate("room", "a").await;
    cluster.kill(1);
    // No command prompts the close.
    becomes("events", 3, async || cluster.host(0).events("room", "a").await.len()).await;
    assert_eq!(ada.ask("who").await, "ada");
    Room::at(cluster.host(0), "a").notes(&["opened ada", "opened bob", "closed bob"]).await;
}

#[tokio::test]
async fn after_a_kill_of_the_owner_a_client_hears_on_or_is_told_to_connect_again() {
    let mut cluster = owner_and_holder().await;
    let [_ada, mut bob] = one_at_each_node(&cluster).await;
    cluster.kill(0);
    drain(&cluster, 1, &["--cancel"]).await;
    let host = cluster.host(1);
    becomes("a close", true, async || host.events("room", "a").await.len() > 2).await;
    let room = Room::at(host, "a");
    room.run(json!({"order": "shout", "text": "after"})).await;
    match bob.next().await {
        Message::Close(Some(end)) => assert_eq!(u16::from(end.code), 4014, "{end}"),
        other => assert_eq!(other, Message::text(r#"{"text":"after"}"#)),
    }
    drop(bob);
    becomes("events", 4, async || host.events("room", "a").await.len()).await;
    assert_eq!(room.join("bob").await.ask("who").await, "bob");
}
