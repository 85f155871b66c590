//! Entities that share WebAssembly instances.

use serde_json::json;
use stead_common::testing::PATIENCE;
use stead_common::{Address, Code};

use crate::node::{MISBEHAVING, TestNode, shared, spawn};

/// More than the instances over which the entities of a type spread first, on any test machine.
const ENTITIES: usize = 400;

async fn node() -> TestNode {
    TestNode::with(&["misbehaving-shares"]).await
}

async fn tell(node: &TestNode, id: usize, what: &str) -> Result<serde_json::Value, Code> {
    let request = json!({"id": format!("e{id}"), "what": what});
    node.call(MISBEHAVING, "Do", request).await.map_err(|status| status.code)
}

/// Gives each entity one event.
async fn fill(node: &TestNode) {
    for id in 0..ENTITIES {
        tell(node, id, "ok").await.expect("is stored");
    }
}

fn activations(node: &TestNode) -> f64 {
    node.metric("stead_activations_total{")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn entities_that_share_instances_take_a_fraction_of_the_memory() {
    let node = node().await;
    fill(&node).await;
    let of_sharing = node.metric("stead_hot_bytes");
    let alone = TestNode::with(&["misbehaving"]).await;
    fill(&alone).await;
    let of_others = alone.metric("stead_hot_bytes");
    assert!(of_sharing < of_others / 2.0, "{of_sharing} bytes, {of_others} without sharing");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_a_crash_the_neighbours_come_back_by_themselves() {
    let node = node().await;
    fill(&node).await;
    for what in ["trap", "loop", "grow", "garbage-reply"] {
        assert_eq!(tell(&node, 7, what).await, Err(Code::Internal), "{what}");
        for id in 0..ENTITIES {
            assert_eq!(tell(&node, id, "count").await.unwrap()["count"], "1", "e{id}, {what}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_entity_that_keeps_crashing_gets_an_instance_of_its_own() {
    let node = node().await;
    fill(&node).await;
    for _ in 0..3 {
        assert_eq!(tell(&node, 7, "trap").await, Err(Code::Internal));
        for id in 0..ENTITIES {
            tell(&node, id, "count").await.expect("answers");
        }
    }
    let before = activations(&node);
    assert_eq!(tell(&node, 7, "trap").await, Err(Code::Internal));
    for id in 0..ENTITIES {
        tell(&node, id, "count").await.expect("answers");
    }
    assert_eq!(activations(&node), before + 1.0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn neighbours_wait_no_longer_than_the_deadline_of_a_loop() {
    let node = shared(node().await);
    fill(&node).await;
    let looping = spawn({
        let node = node.clone();
        async move { tell(&node, 7, "loop").await }
    });
    for id in (0..ENTITIES).filter(|id| *id != 7) {
        tell(&node, id, "ok").await.expect("is stored");
    }
    assert_eq!(looping.await.unwrap(), Err(Code::Internal));
    assert_eq!(node.metric("stead_crashes_total{"), 1.0, "the loop ran once");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_entity_that_keeps_others_waiting_moves_out() {
    let node = shared(node().await);
    fill(&node).await;
    let before = activations(&node);
    let spin = |id: usize| json!({"id": format!("e{id}"), "what": "spin", "amount": 20_000});
    let busy = spawn({
        let node = node.clone();
        async move {
            while activations(&node) == before {
                node.call(MISBEHAVING, "Do", spin(7)).await.expect("answers");
                // As a client does, which has to receive the answer.
                tokio::task::yield_now().await;
            }
        }
    });
    // Two callers wait more often than one, also on a machine that has other work.
    let others = async || {
        for id in (0..ENTITIES).cycle().filter(|id| *id != 7) {
            node.call(MISBEHAVING, "Do", spin(id)).await.expect("answers");
            if activations(&node) > before {
                break;
            }
        }
    };
    let moved = tokio::time::timeout(PATIENCE, async { tokio::join!(others(), others()) });
    moved.await.expect("an entity has moved");
    busy.await.unwrap();
    assert!(node.entities.hot_one(&Address::new("misbehaving", "e7")).is_some());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_memory_evicts_whole_instances_and_loses_nothing() {
    let node = TestNode::sized(&["misbehaving-shares", "shopping-cart"], 450).await;
    fill(&node).await;
    for user in 0..200 {
        node.add(&format!("user-{user}"), "cup").await.expect("there is room");
        assert!(node.entities.hot_count() <= 450);
    }
    for id in 0..ENTITIES {
        assert_eq!(tell(&node, id, "count").await.unwrap()["count"], "1", "e{id}");
    }
}
