//! Idempotency keys.

use serde_json::json;
use stead_common::{CallChain, Repeater};
use stead_registry::{DeployRequest, Rule};

use crate::node::{TestNode, cart};

fn keyed(node: &TestNode, key: &str, product: &str) -> stead_runtime::request::Request {
    let mut request = node.adding("ada", product);
    request.idempotency_key = Some(key.into());
    request
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_key_takes_effect_once_even_among_concurrent_commands() {
    let node = TestNode::with(&["shopping-cart"]).await;
    let hold = node.store.hold().await;
    let calls = (0..20).map(|_| node.send(keyed(&node, "k", "cup")));
    let calls = futures_util::future::join_all(calls);
    let release = async {
        crate::node::eventually("the first turn", || node.entities.hot_count() == 1).await;
        drop(hold);
    };
    let (answers, ()) = futures_util::future::join(calls, release).await;
    for answer in answers {
        answer.unwrap();
    }
    assert_eq!(node.cart("ada").await.unwrap(), ["cup x 1"]);
    assert_eq!(node.stored_events(&cart("ada")).await, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_key_is_remembered_after_passivation() {
    let node = TestNode::with(&["shopping-cart"]).await;
    node.send(keyed(&node, "k", "cup")).await.unwrap();
    assert!(node.entities.passivate(&cart("ada")).await);
    assert_eq!(node.send(keyed(&node, "k", "cup")).await.unwrap(), json!({}));
    assert_eq!(node.stored_events(&cart("ada")).await, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_key_with_another_payload_is_refused() {
    let node = TestNode::with(&["shopping-cart"]).await;
    node.send(keyed(&node, "k", "cup")).await.unwrap();
    let status = node.send(keyed(&node, "k", "kettle")).await.unwrap_err();
    assert_eq!(status.http_status(), 422);
    assert_eq!(node.cart("ada").await.unwrap(), ["cup x 1"]);
}

/// With few keys the entity reads them when it is loaded, with more after some commands, and with many not at all.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_key_takes_effect_once_however_many_an_entity_has_when_it_is_loaded() {
    let node = TestNode::with(&["shopping-cart"]).await;
    let mut sent = 0;
    for count in [3, 40, 200] {
        let send = |key: usize| node.send(keyed(&node, &key.to_string(), "cup"));
        // New keys are on their way to the store while the entity reads the old ones.
        let keys = (sent..count).chain((0..count).rev());
        for answer in futures_util::future::join_all(keys.map(send)).await {
            answer.unwrap();
        }
        sent = count;
        assert_eq!(node.stored_events(&cart("ada")).await, count);
        assert!(node.entities.passivate(&cart("ada")).await);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_shared_key_is_reported_if_its_receipt_names_only_a_group() {
    let node = TestNode::with(&[]).await;
    let bytes = std::fs::read(stead_tests::files::guest("rates")).unwrap();
    let upload = node.registry.upload("rates", bytes.into()).await.unwrap();
    let without_grants = DeployRequest {
        modules: vec![upload.record.digest],
        plan: false,
        force: false,
        note: String::new(),
        allow: Default::default(),
        allow_each: Default::default(),
        allow_breaks: vec![Rule::GrantMissing],
        canary: None,
    };
    node.registry.deploy(without_grants).await.unwrap();
    let mut request = node.request("rates.v1.Shops", "Note", json!({"id": "ada"}));
    request.idempotency_key = Some("shared".into());
    let event = Repeater::Event { group: Repeater::group("shop/relay"), entity: 1, event: 1 };
    request.chain = CallChain::default().repeated_by(Some(event));
    node.send(request.clone()).await.unwrap();
    request.chain = CallChain::of(1, ["/rates.v1.Payments/Consume".to_owned()]);
    node.send(request.clone()).await.unwrap();
    let output = request.service.output.newest(&Default::default(), 1, usize::MAX);
    assert!(format!("{output:?}").contains("another group, shop/relay"), "{output:?}");
}
