//! The gauges of effects that wait.

use std::sync::Arc;

use serde_json::json;
use stead_common::Status;
use stead_runtime::request::{Caller, ReplyFuture, Request};
use tokio::sync::SetOnce;

use crate::node::{EVERY_KIND, TestNode, eventually};

/// Calls hang until the test says how they fail.
struct Hanging(Arc<SetOnce<Status>>);

impl Caller for Hanging {
    fn call(&self, _: Request) -> ReplyFuture {
        let failure = self.0.clone();
        Box::pin(async move { Err(failure.wait().await.clone()) })
    }
}

#[tokio::test]
async fn an_effect_is_overdue_until_it_counts_as_a_dead_letter() {
    let (node, failure) = (TestNode::with(&[EVERY_KIND]).await, Arc::new(SetOnce::new()));
    node.set_caller(Arc::new(Hanging(failure.clone())));
    node.tell("m", json!([{"effect": {"id": "t"}}])).await.unwrap();
    let told_ms = stead_common::clock::unix_ms();
    eventually("a millisecond", || stead_common::clock::unix_ms() > told_ms).await;
    tokio::time::pause();
    tokio::spawn(node.entities.driver().clone().measure());
    let overdue = || node.metric("stead_work_overdue_seconds{kind=\"effects\"}");
    eventually("it is overdue", || overdue() > 0.0).await;
    assert_eq!(node.metric("stead_dead_letters"), 0.0);

    failure.set(Status::unavailable("away")).unwrap();
    eventually("a dead letter", || node.metrics.dead_letters.get() == 1).await;
    tokio::time::sleep(stead_runtime::limits::WORK_MEASURED_EVERY).await;
    assert_eq!(overdue(), 0.0);
}
