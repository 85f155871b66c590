//! Entities that fill the 64 MiB of the WebAssembly instances that they share.

use futures_util::future::join_all;
use serde_json::json;
use stead_common::Code;
use stead_common::limits::SHARED_INSTANCES_PER_PROCESSOR;

use crate::node::{MISBEHAVING, TestNode};

/// Returns how many events the entity has.
async fn tell(node: &TestNode, id: usize, what: &str, mib: usize) -> Result<usize, Code> {
    let request = json!({"id": format!("e{id}"), "what": what, "amount": mib});
    let reply = node.call(MISBEHAVING, "Do", request).await.map_err(|status| status.code)?;
    Ok(reply["count"].as_str().expect("a count").parse().expect("a number"))
}

/// With so many entities in each instance, and so many MiB in each of them. Also returns the number of all.
async fn filled(together: usize, mib: usize) -> (TestNode, usize) {
    let processors = std::thread::available_parallelism().map_or(1, usize::from);
    let entities = together * processors * SHARED_INSTANCES_PER_PROCESSOR;
    let node = TestNode::sized(&["misbehaving-shares"], 2 * entities).await;
    for id in 0..entities {
        assert_eq!(tell(&node, id, "count", 0).await, Ok(0));
    }
    for id in 0..entities {
        assert_eq!(tell(&node, id, "hoard", mib).await, Ok(1));
    }
    (node, entities)
}

fn moves(node: &TestNode, reason: &str) -> f64 {
    let labels = format!(r#"service="{MISBEHAVING}",reason="{reason}""#);
    node.metric(&format!("stead_instance_moves_total{{{labels}}}"))
}

fn crashes(node: &TestNode) -> f64 {
    node.metric("stead_crashes_total{")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn commands_that_find_no_room_take_effect_once_and_in_their_order() {
    // The first traps for want of memory, and the second would reject.
    for what in ["hoard", "borrow"] {
        let (node, entities) = filled(4, 10).await;
        let commands = async |id| {
            join_all([("ok", 0), (what, 30), ("ok", 0)].map(|it| tell(&node, id, it.0, it.1))).await
        };
        for counts in join_all((0..entities).map(commands)).await {
            assert_eq!(counts, [Ok(2), Ok(3), Ok(4)], "{what}");
        }
        assert!(moves(&node, "full") > 0.0);
        assert_eq!(crashes(&node), 0.0);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_entity_that_is_too_large_by_itself_fails_at_the_second_attempt() {
    let (node, entities) = filled(4, 1).await;
    assert_eq!(tell(&node, 0, "hoard", 70).await, Err(Code::Internal));
    assert_eq!(tell(&node, 1, "borrow", 70).await, Err(Code::ResourceExhausted));
    let of_memory = format!(r#"stead_crashes_total{{service="{MISBEHAVING}",what="memory"}}"#);
    assert_eq!((node.metric(&of_memory), crashes(&node), moves(&node, "full")), (1.0, 1.0, 2.0));
    for id in 0..entities {
        assert_eq!(tell(&node, id, "count", 0).await, Ok(1));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_snapshot_that_finds_no_room_is_no_crash() {
    let (node, _) = filled(4, 10).await;
    assert_eq!(tell(&node, 0, "snapshot-borrows", 30).await, Ok(2));
    // Every third event has a snapshot.
    for count in 3..=9 {
        assert_eq!(tell(&node, 0, "ok", 0).await, Ok(count));
    }
    assert_eq!((crashes(&node), moves(&node, "full")), (0.0, 1.0));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_snapshot_beyond_a_limit_is_a_crash_only_if_the_state_is_small() {
    for (mib, what, crashed) in
        [(0, "huge-snapshot", 0.0), (10, "snapshot-borrows", 0.0), (1, "snapshot-borrows", 3.0)]
    {
        let node = TestNode::sized(&["misbehaving"], 10).await;
        assert_eq!(tell(&node, 0, if mib == 0 { "ok" } else { "hoard" }, mib).await, Ok(1));
        assert_eq!(tell(&node, 0, what, 70).await, Ok(2));
        for count in 3..=10 {
            assert_eq!(tell(&node, 0, "ok", 0).await, Ok(count));
        }
        // A large state is asked once, and not for each of the three snapshots that were due.
        let loads = node.metric("stead_activations_total{");
        assert_eq!(
            (crashes(&node), loads),
            (crashed, 1.0 + f64::max(crashed, 1.0)),
            "{what} {mib}"
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replay_that_finds_no_room_is_no_crash() {
    let (node, entities) = filled(4, 10).await;
    assert_eq!(tell(&node, entities, "hoard", 1).await, Ok(1));
    assert_eq!(tell(&node, entities, "hoard", 50).await, Ok(2));
    let node = TestNode::again(&node.store).await;
    for id in 0..entities / 2 {
        assert_eq!(tell(&node, id, "count", 0).await, Ok(1));
    }
    assert_eq!(tell(&node, entities, "count", 0).await, Ok(2));
    assert_eq!((crashes(&node), moves(&node, "full")), (0.0, 1.0));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn entities_that_grow_spread_before_an_instance_is_full() {
    let (node, entities) = filled(16, 1).await;
    for count in 2..=10 {
        for id in 0..entities {
            assert_eq!(tell(&node, id, "hoard", 1).await, Ok(count));
        }
    }
    assert_eq!((crashes(&node), moves(&node, "full")), (0.0, 0.0));
    let grown = moves(&node, "grown");
    assert!(grown > 0.0 && grown < 2.0 * entities as f64, "{grown} moves of {entities}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn events_load_that_together_take_longer_than_the_deadline() {
    const EVENTS: usize = 40;
    let node = TestNode::sized(&["misbehaving"], 10).await;
    // It stops all snapshots.
    assert_eq!(tell(&node, 0, "hoard", 1).await, Ok(1));
    for count in 2..=EVENTS {
        assert_eq!(tell(&node, 0, "slow-event", 50_000_000).await, Ok(count));
    }
    let node = TestNode::again(&node.store).await;
    let mut count = tell(&node, 0, "count", 0).await;
    // On a busy machine, the load outlasts its first caller.
    while count == Err(Code::DeadlineExceeded) {
        count = tell(&node, 0, "count", 0).await;
    }
    assert_eq!(count, Ok(EVENTS));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_entity_refuses_only_commands_that_need_more_memory() {
    let node = TestNode::sized(&["misbehaving"], 10).await;
    assert_eq!(tell(&node, 0, "hoard", 60).await, Ok(1));
    for count in 2..5 {
        assert_eq!(tell(&node, 0, "hoard", 5).await, Err(Code::ResourceExhausted));
        assert_eq!(tell(&node, 0, "ok", 0).await, Ok(count));
    }
}
