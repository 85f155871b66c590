//! Actions that have other functions answer.

use bytes::Bytes;

use crate::entity::{Entities, EntitiesConfig};
use crate::request::{Consistency, Request, SentBy};
use crate::router::tests::node::functions;
use stead_common::telemetry::Metrics;
use stead_common::testing::PATIENCE;
use stead_common::{Code, Status, clock};
use stead_journal::memory::MemoryStore;
use stead_journal::{Journal, OwnedShards};
use stead_registry::testing::{describe, describing};
use stead_registry::{DeployRequest, Registry};
use stead_wasm::fixtures::{Guest, engine};

const SERVICE: &str = r#"
    syntax = "proto3";
    package test.v1;
    import "cloudstate/eventing.proto";
    message M { string id = 1; }
    service Actions {
      rpc Loop(M) returns (M);
      rpc Consume(stream M) returns (stream M) { option (cloudstate.eventing).in.event_log = "log"; }
    }
"#;

/// Answers by another method of the same service, named by what is at an address.
fn forwarding(method: &str) -> String {
    format!(
        "(i32.store8 (i32.const 20) (i32.const 1))
         (call $pair (i32.const 24) (i32.const 1024) (i32.const 15))
         (call $pair (i32.const 32) {method})
         (i32.const 16)"
    )
}

/// The result of a call of the service, and metrics that count the calls.
async fn call(handle: &str) -> (Result<Bytes, Status>, Metrics) {
    call_method("Loop", handle).await
}

async fn call_method(method: &str, handle: &str) -> (Result<Bytes, Status>, Metrics) {
    let metrics = Metrics::default();
    let store = MemoryStore::default();
    let journal = Journal::start(store, OwnedShards::alone(), metrics.clone());
    let registry = Registry::open(engine(), journal.clone()).await.unwrap();
    let mut description = describe(SERVICE, &[("test.v1.Actions", "actions")]);
    description.entity_types[0].kind = "action".into();
    let module = describing(Guest::acting().with("handle", handle), &description);
    let upload = registry.upload("test.wasm", module).await.unwrap();
    let request = DeployRequest {
        modules: vec![upload.record.digest],
        plan: false,
        force: false,
        note: String::new(),
        allow: Default::default(),
        allow_each: Default::default(),
        allow_breaks: Vec::new(),
        canary: None,
    };
    registry.deploy(request).await.unwrap();
    let config = EntitiesConfig { effect_tries_max: 1, ..EntitiesConfig::default() };
    let entities = Entities::new(registry.clone(), journal.clone(), metrics.clone(), config);
    let functions = functions(entities, None);
    let live = registry.live();
    let (service, method) = live.method("test.v1.Actions", method).unwrap();
    let request = Request {
        service: service.clone(),
        method: method.clone(),
        payload: Bytes::from_static(b"\x0a\x01a"),
        metadata: Vec::new(),
        idempotency_key: None,
        deadline: clock::now() + PATIENCE,
        request_id: "id".into(),
        consistency: Consistency::default(),
        chain: Default::default(),
        has_timeout: false,
        answer_metadata: None,
        writes: None,
        trace: Default::default(),
        sent_by: SentBy::Client,
        live: None,
        fresh: None,
    };
    (functions.caller.call(request).await, metrics)
}

#[tokio::test]
async fn a_circle_of_forwards_ends_after_sixteen_functions() {
    let itself = forwarding("(local.get $method) (local.get $method_len)");
    let (result, metrics) = call(&itself).await;
    let status = result.unwrap_err();
    assert_eq!(status.code, Code::FailedPrecondition);
    assert!(status.message.contains("went through 17 functions"), "{}", status.message);
    let way = ["/test.v1.Actions/Loop"; 18].join(" -> ");
    assert!(status.message.ends_with(&format!(": {way}")), "{}", status.message);
    let calls = r#"stead_commands_total{service="test.v1.Actions",method="Loop",result="failed_precondition"} 17"#;
    assert!(metrics.render().contains(calls), "{}", metrics.render());
}

#[tokio::test]
async fn a_forward_to_a_function_that_is_not_deployed_is_internal() {
    let (result, _) = call(&forwarding("(i32.const 1024) (i32.const 4)")).await;
    let status = result.unwrap_err();
    assert_eq!(status.code, Code::Internal);
    assert!(status.message.contains("not deployed"), "{}", status.message);
}

#[tokio::test]
async fn a_reply_that_does_not_decode_is_a_crash() {
    let garbage = "(call $pair (i32.const 24) (i32.const 1024) (i32.const 3)) (i32.const 16)";
    let (result, metrics) = call(garbage).await;
    assert_eq!(result.unwrap_err().code, Code::Internal);
    assert!(metrics.render().contains(r#"what="malformed"} 1"#), "{}", metrics.render());
}

#[tokio::test]
async fn only_the_host_calls_a_consumer_that_streams() {
    let empty = "(call $pair (i32.const 24) (i32.const 1024) (i32.const 0)) (i32.const 16)";
    assert_eq!(call_method("Consume", empty).await.0.unwrap(), Bytes::new());
    let itself = forwarding("(local.get $method) (local.get $method_len)");
    let status = call_method("Consume", &itself).await.0.unwrap_err();
    assert!(status.message.contains("unary"), "{}", status.message);
}
