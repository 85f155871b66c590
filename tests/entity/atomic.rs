//! The participants of atomic commands, while a commit is held.

use std::sync::Arc;

use serde_json::{Value, json};
use stead_common::{Address, Code, Status};
use stead_journal::memory::Hold;
use tokio::task::JoinHandle;

use crate::node::{TWO, TestNode, eventually, grant_all, shared, spawn};

fn together(id: &str, value: &str) -> Value {
    json!({"together": {"id": id, "actions": [{"emit": {"value": value}}]}})
}

fn writing(id: &str) -> Value {
    json!({"id": id, "actions": [{"emit": {"value": "0"}}]})
}

/// A command of the entity `c`, whose commit is held.
async fn held_write(node: &Arc<TestNode>) -> (Hold, JoinHandle<Result<Value, Status>>) {
    let hold = node.store.hold().await;
    let write = spawn({
        let node = node.clone();
        async move { node.call(TWO, "Call", writing("c")).await }
    });
    eventually("the commit", || node.store.waiting() == 1).await;
    (hold, write)
}

#[tokio::test]
async fn a_participant_that_is_loaded_again_between_two_calls_keeps_the_events_of_the_first() {
    let node = shared(TestNode::with(&["tck-model"]).await);
    let (hold, write) = held_write(&node).await;
    // The second call waits for the held write.
    let calls = json!([together("b", "1"), together("c", "2"), together("b", "3")]);
    let command = spawn({
        let node = node.clone();
        async move { node.tell("a", calls).await }
    });
    eventually("the first call", || node.metric("stead_commands_total{") == 1.0).await;
    let twice = Address::new("tck-two", "b");
    assert!(node.entities.passivate(&twice).await);
    drop(hold);
    write.await.unwrap().unwrap();
    command.await.unwrap().unwrap();
    assert_eq!([node.two("b").await, node.two("c").await], ["13", "02"]);
    assert_eq!(node.stored_events(&twice).await, 2);
    assert_eq!(node.metric("stead_activations_total{"), 4.0, "only b is loaded twice");
}

#[tokio::test]
async fn a_participant_is_refused_while_the_lane_of_its_shard_is_stalled() {
    let node = shared(TestNode::member(&["tck-model"]).await);
    grant_all(&node, 1);
    let (hold, write) = held_write(&node).await;
    tokio::time::pause();
    assert_eq!(node.call(TWO, "Call", writing("c")).await.unwrap_err().code, Code::Unavailable);
    tokio::time::resume();
    let refused = node.tell("a", json!([together("b", "1")])).await.unwrap_err();
    assert_eq!(refused.code, Code::Unavailable);
    assert!(refused.message.starts_with("tck-two/b: "), "{refused}");
    drop(hold);
    write.await.unwrap().unwrap();
    node.tell("a", json!([together("b", "2")])).await.unwrap();
    assert_eq!(node.two("b").await, "2");
}
