//! Parents get the results of their children.

use serde_json::json;
use stead_common::testing::PATIENCE;
use stead_tests::Host;
use stead_tests::cluster::Setup;
use stead_tests::eventually::becomes;

use super::{GUEST, call, dropped, lists, outcome, start};

#[tokio::test]
async fn each_step_begins_a_new_chain_of_calls() {
    let host = &Host::with_guest(GUEST).await;
    let orders: Vec<_> = (0..20).map(|depth| format!("child {depth}")).collect();
    call(host, "Children/Execute", json!({"id": "a", "orders": orders})).await;
    let completed = host.admin.get("/v1/workflows?states=COMPLETED").await.ok();
    assert_eq!(completed["workflows"].as_array().map(Vec::len), Some(21));
}

#[tokio::test]
async fn a_child_outlasts_its_retention_while_its_parent_waits_for_another() {
    let host = Host::with_guest(GUEST).await;
    call(&host, "Rounds/Start", json!({"id": "slow", "orders": ["signal"]})).await;
    start(&host, "a", &["spawn quick", "await slow", "await quick"]).await;
    becomes("the expiry waits", true, async || {
        host.stead(&["store", "usage"]).await.ok().stderr.contains("may still need their results")
    })
    .await;
    let host = &host.kill_and_restart().await;
    call(host, "Rounds/Nudge", json!({"id": "slow"})).await;
    assert_eq!(outcome(host, "a").await["state"], "COMPLETED");
    lists(host, "entityType=round", "").await;
}

#[tokio::test]
async fn a_parent_learns_that_its_child_was_erased() {
    let host = &Host::with_guest(GUEST).await;
    start(host, "a", &["child b", "pass charge", "sleep"]).await;
    becomes("the child's step", json!("SUCCEEDED"), async || {
        host.admin.get("/v1/workflows/child/b").await.json()["steps"][0]["state"].clone()
    })
    .await;
    host.stead(&["entity", "erase", "child", "b", "--yes"]).await.ok();
    let status = outcome(host, "a").await;
    assert!(status["message"].to_string().contains("was erased"), "{status}");
    dropped(host, "child_result", "erasure", 1).await;
    dropped(host, "compensation", "erasure", 1).await;
}

#[tokio::test]
#[ignore = "long"]
async fn a_child_outlasts_its_retention_while_the_node_of_its_parent_is_away() {
    let mut cluster = Setup::nodes(0).prepare();
    cluster.add().await;
    cluster.host(0).deploy(GUEST).await;
    cluster.add().await;
    becomes("shards at the second node", true, async || cluster.owned(1) > 0).await;
    cluster.all_owned(PATIENCE).await;
    let host = cluster.host(0);
    let ids: Vec<_> = (0..24).map(|number| number.to_string()).collect();
    for id in &ids {
        call(host, "Rounds/Start", json!({"id": id, "orders": ["signal"]})).await;
        start(host, id, &[&format!("await {id}")]).await;
    }
    cluster.freeze(1);
    let client = host.services.with_header("idempotency-key", "nudge");
    let nudge =
        async |id: &String| client.post("/sagas.v1.Rounds/Nudge", &json!({"id": id})).await.ok();
    futures_util::future::join_all(ids.iter().map(nudge)).await;
    for id in &ids {
        let status = outcome(host, id).await;
        assert_eq!(status["state"], "COMPLETED", "{status}");
    }
    lists(host, "entityType=round", "").await;
}
