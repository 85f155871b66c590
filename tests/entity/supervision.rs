//! Crashes, and entities that cannot be activated.

use serde_json::json;
use stead_common::testing::HeldClock;
use stead_common::{Address, Code};

use crate::node::{MISBEHAVING, TestNode, shared, spawn};

fn address(id: &str) -> Address {
    Address::new("misbehaving", id)
}

async fn misbehave(node: &TestNode, id: &str, what: &str) -> Result<serde_json::Value, Code> {
    let answer = node.call(MISBEHAVING, "Do", json!({"id": id, "what": what})).await;
    answer.map_err(|status| status.code)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_crash_loses_neither_the_state_nor_the_commands_that_wait() {
    let node = shared(TestNode::with(&["misbehaving"]).await);
    misbehave(&node, "e", "ok").await.unwrap();
    let crash = spawn({
        let node = node.clone();
        async move { misbehave(&node, "e", "loop").await }
    });
    let waiting: Vec<_> = (0..10)
        .map(|_| {
            spawn({
                let node = node.clone();
                async move { misbehave(&node, "e", "ok").await }
            })
        })
        .collect();
    assert_eq!(crash.await.unwrap(), Err(Code::Internal));
    for answer in waiting {
        answer.await.unwrap().unwrap();
    }
    assert_eq!(node.stored_events(&address("e")).await, 11);
    let report = node.entities.crash(&address("e")).unwrap();
    assert_eq!((report.what, report.during.as_str()), ("deadline", "handle Do"));
    assert_eq!(report.retry_at_ms, None);
}

#[tokio::test]
async fn an_entity_that_cannot_be_activated_backs_off_and_says_so() {
    let node = TestNode::with(&["misbehaving"]).await;
    misbehave(&node, "good", "ok").await.unwrap();
    misbehave(&node, "bad", "poison").await.unwrap();
    node.entities.passivate(&address("bad")).await;

    let time = HeldClock::hold();
    let first = node.call(MISBEHAVING, "Do", json!({"id": "bad", "what": "ok"})).await;
    let first = first.unwrap_err();
    assert_eq!(first.code, Code::Unavailable);
    assert!(first.message.contains("misbehaving/bad cannot be loaded"), "{}", first.message);
    // Within the back-off, the same is answered without another try.
    let crashes = node.metric("stead_crashes_total{");
    assert_eq!(misbehave(&node, "bad", "ok").await, Err(Code::Unavailable));
    assert_eq!(node.metric("stead_crashes_total{"), crashes);

    let report = node.entities.crash(&address("bad")).unwrap();
    assert_eq!(report.consecutive, 1);
    assert!(report.retry_at_ms.is_some());
    // Once it has passed, the next command tries again, and the failures add up.
    time.advance(stead_common::limits::ACTIVATION_BACKOFF_MIN * 2).await;
    drop(time);
    assert_eq!(misbehave(&node, "bad", "ok").await, Err(Code::Unavailable));
    assert_eq!(node.entities.crash(&address("bad")).unwrap().consecutive, 2);
    misbehave(&node, "good", "ok").await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_violation_of_the_kinds_rules_changes_nothing() {
    let node = TestNode::with(&["misbehaving"]).await;
    misbehave(&node, "e", "ok").await.unwrap();
    for what in ["state-change"] {
        assert_eq!(misbehave(&node, "e", what).await, Err(Code::Internal), "{what}");
    }
    assert_eq!(misbehave(&node, "e", "garbage-reply").await, Err(Code::Internal));
    assert_eq!(node.stored_events(&address("e")).await, 1);
    misbehave(&node, "e", "ok").await.unwrap();
}
