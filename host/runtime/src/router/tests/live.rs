use std::future::poll_fn;
use std::time::Duration;

use crate::consumer::Views;
use crate::live_query::{LiveCaller, LiveQueries};
use crate::router::tests::node::{Cluster, Node, shard};
use stead_common::{Code, Epoch, Status, limits};

/// A node that owns the entity, and a caller that has got the first answer.
async fn watching() -> (Node, LiveCaller) {
    let node = Cluster::new().node(1).await;
    node.own(1);
    node.deploy_live("").await;
    let queries = LiveQueries::new(
        node.registry.clone(),
        node.router.clone(),
        Views::new(node.journal.clone()),
        node.metrics.clone(),
        limits::LIVE_EVERY_DEFAULT,
    );
    let mut caller = queries.call(&node.request("Watch"), None, 0).await.unwrap();
    poll_fn(|cx| caller.poll_next(cx)).await.unwrap();
    (node, caller)
}

/// The error with which the stream ends in this time. The entity never gives another answer.
async fn end_within(caller: &mut LiveCaller, seconds: u64) -> Option<Status> {
    let next = poll_fn(|cx| caller.poll_next(cx));
    let next = tokio::time::timeout(Duration::from_secs(seconds), next).await.ok()?;
    Some(next.err().expect("no second answer"))
}

#[tokio::test]
async fn a_stream_ends_when_a_deployment_changes_who_may_call() {
    let (node, mut caller) = watching().await;
    node.deploy_live(r#"option (stead.allow) = {claims: {name: "admin"}};"#).await;
    let status = end_within(&mut caller, 20).await.expect("an end");
    assert_eq!(status.code, Code::Unauthenticated, "{status}");
}

#[tokio::test]
async fn a_stream_survives_short_times_without_an_owner_and_ends_in_a_long_one() {
    let (node, mut caller) = watching().await;
    tokio::time::pause();
    for epoch in 1..=2 {
        node.owned_shards.lose(shard(), Epoch(epoch));
        assert_eq!(end_within(&mut caller, 10).await, None);
        node.own(epoch + 1);
        assert_eq!(end_within(&mut caller, 60).await, None);
    }
    node.owned_shards.lose(shard(), Epoch(3));
    assert_eq!(end_within(&mut caller, 29).await, None);
    let status = end_within(&mut caller, 10).await.expect("an end");
    assert!(status.message.contains("no owner"), "{status}");
}
