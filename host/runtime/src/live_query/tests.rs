//! Live and cacheable methods on a node of a cluster.

use std::future::poll_fn;
use std::time::Duration;

use futures_util::FutureExt as _;

use crate::limits;
use crate::live_query::{LiveCaller, LiveQueries};
use crate::request::Request;
use crate::router::tests::node::{Cluster, Node, shard};
use crate::view::Views;
use stead_common::testing::PATIENCE;
use stead_common::{Code, Epoch, Status};

async fn owner() -> (Node, LiveQueries) {
    let node = Cluster::new().node(1).await;
    node.own(1);
    node.deploy_live("").await;
    let queries = LiveQueries::new(
        node.registry.clone(),
        node.router.clone(),
        Views::new(
            node.journal.clone(),
            stead_tables::QueryDatabase::sqlite("/nonexistent".as_ref()),
        ),
        node.metrics.clone(),
        limits::LIVE_EVERY_DEFAULT,
    );
    (node, queries)
}

/// The entity's owner, and a caller that has got the first answer.
async fn watching() -> (Node, LiveCaller) {
    let (node, queries) = owner().await;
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
    let status = end_within(&mut caller, PATIENCE.as_secs()).await.expect("an end");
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

#[tokio::test]
async fn large_requests_are_held_only_up_to_the_share_of_their_service() {
    const BYTES: usize = 4 << 20;
    let (node, queries) = owner().await;
    let request = |number: usize| {
        let mut payload = vec![0; BYTES];
        payload[0] = number as u8;
        Request { payload: payload.into(), ..node.request("Watch") }
    };
    let (mut waiting, held_max) = (Vec::new(), limits::LIVE_ANSWERS_BYTES_MAX * 3 / 4 / BYTES);
    for number in 0..=held_max {
        let (queries, request) = (&queries, request(number));
        let mut call = Box::pin(async move { queries.call(&request, None, 0).await.err() });
        match (&mut call).now_or_never().flatten() {
            Some(status) => {
                assert_eq!((number, status.code), (held_max, Code::ResourceExhausted));
                return;
            }
            None => waiting.push(call),
        }
    }
    panic!("{} requests are held", waiting.len());
}

#[tokio::test]
async fn a_cacheable_method_that_changes_its_entity_is_refused() {
    let node = Cluster::new().node(1).await;
    node.own(1);
    node.deploy_cacheable("Add").await;
    let status = node.call("Add").await.unwrap_err();
    assert!(status.message.contains("a (stead.cacheable) method must not"), "{status}");
    assert_eq!(node.stored().await, 0);
}

#[tokio::test]
async fn a_cacheable_method_sees_no_metadata_even_if_it_runs_for_each_call() {
    let node = Cluster::new().node(1).await;
    node.own(1);
    node.deploy_cacheable("Metadata").await;
    let mut request = node.request("Metadata");
    request.idempotency_key = Some("key".into());
    request.metadata.push(("who".into(), "\n\x03eve".into()));
    // Without metadata, the method answers with its request.
    assert_eq!(node.router.call(request.clone()).await.unwrap(), request.payload);
}
