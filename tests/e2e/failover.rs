//! A cluster in which a node is killed.

use crate::clusters::functions::{
    ENTITIES, GROUP, caught_up, consumer, emit, entities, tell, three, values, views_are_folds,
};
use crate::clusters::until;
use serde_json::json;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use stead_common::testing::PATIENCE;

#[tokio::test]
async fn a_node_that_is_killed_leaves_its_shards_and_timers_to_the_others() {
    let mut cluster = three("tck-every-kind", &[]).await;
    let due = SystemTime::now() + Duration::from_secs(8);
    let due_ms = due.duration_since(UNIX_EPOCH).expect("after 1970").as_millis();
    let timer = json!({"setTimer": {
        "name": "t", "atMs": due_ms.to_string(), "actions": [emit("timer;")]
    }});
    for (number, id) in entities().enumerate() {
        let actions = json!([emit("a;"), emit("poison;"), timer.clone()]);
        tell(cluster.host(number % 3), &id, actions).await;
    }
    let gone = cluster.owned(2);
    assert!(gone > 0);
    cluster.kill(2);
    for (number, id) in entities().enumerate() {
        tell(cluster.host(number % 2), &id, json!([emit("b;")])).await;
    }
    cluster.all_owned(PATIENCE).await;
    for id in entities() {
        let look = async || values(cluster.host(0), &id).await;
        let is_whole = |values: &Vec<String>| values.contains(&"timer;".to_owned());
        let mut found = until(&format!("the timer of {id}"), PATIENCE, look, is_whole).await;
        found.sort_unstable();
        assert_eq!(found, ["a;", "b;", "poison;", "timer;"], "{id}");
    }
    views_are_folds(&cluster).await;
    // The groups still report the event that they cannot consume.
    for node in cluster.up() {
        let look = async || consumer(cluster.host(node), GROUP).await;
        until("all lag behind", PATIENCE, look, |found| {
            found["laggards"].as_array().map_or(0, Vec::len) == ENTITIES
        })
        .await;
    }
    // The present owners of the shards consume new events.
    let before = consumer(cluster.host(0), GROUP).await;
    assert_eq!(before["service"], "stead.tck.v1.EventConsumer", "{before}");
    // An operator can decide although a node is missing.
    let reset = ["consumers", "reset", GROUP, "--from", "now", "--yes"];
    cluster.host(0).stead(&reset).await.ok();
    tell(cluster.host(0), "later", json!([emit("c")])).await;
    caught_up(cluster.host(1), GROUP).await;
    cluster.check_rows();
}
