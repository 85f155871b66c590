use std::time::Duration;

use bytes::Bytes;
use prost_reflect::{DynamicMessage, Value};
use tokio_util::task::AbortOnDropHandle;

use super::*;
use crate::entity::{Entities, EntitiesConfig};
use crate::request::Request;
use stead_common::telemetry::Metrics;
use stead_common::testing::PATIENCE;
use stead_common::{Digest, RolloutSteps};
use stead_journal::memory::MemoryStore;
use stead_journal::{Journal, OwnedShards};
use stead_registry::DeployRequest;
use stead_registry::testing::{describe, describing};
use stead_registry::verification::VerifyScope;
use stead_registry::verification::shadow::ShadowSlot;
use stead_wasm::fixtures::{Guest, engine};

const SERVICE: &str = r#"
    syntax = "proto3";
    package t;
    import "stead/options.proto";
    message M { string id = 1 [(stead.entity_key) = true]; }
    service A { rpc Do(M) returns (M); rpc Undo(M) returns (M); }
"#;

/// Traps if the name of the method has four letters.
const FAILS_TO_UNDO: &str = "
    (if (i32.eq (local.get $method_len) (i32.const 4)) (then unreachable))
    (call $pair (i32.const 24) (local.get $payload) (local.get $payload_len))
    (i32.const 16)";

/// Replies without any event.
const READS: &str = "
    (call $pair (i32.const 24) (local.get $payload) (local.get $payload_len))
    (i32.const 16)";

struct Host {
    registry: Registry,
    verifier: Verifier,
    entities: Entities,
    _rollout: AbortOnDropHandle<()>,
}

impl Host {
    async fn start() -> Self {
        let store = MemoryStore::default();
        let journal = Journal::start(store, OwnedShards::alone(), Metrics::default());
        let registry = Registry::open(engine(), journal.clone()).await.unwrap();
        let (shadow, metrics) = (ShadowSlot::default(), Metrics::default());
        let verifier = Verifier::new(registry.clone(), journal.clone(), shadow, metrics, None);
        let (metrics, config) = (Metrics::default(), EntitiesConfig::default());
        let entities = Entities::new(registry.clone(), journal, metrics, config);
        let rollout = tokio::spawn(run(registry.clone(), verifier.clone(), Box::new(|| 1)));
        Self { registry, verifier, entities, _rollout: AbortOnDropHandle::new(rollout) }
    }

    async fn deploy(&self, handle: &str, canary: Option<RolloutSteps>) -> Digest {
        let guest = Guest::new().with("handle", handle);
        let module = describing(guest, &describe(SERVICE, &[("t.A", "a")]));
        let digest = self.registry.upload("a.wasm", module).await.unwrap().record.digest;
        let request = DeployRequest {
            modules: vec![digest],
            plan: false,
            force: false,
            note: String::new(),
            allow: Default::default(),
            allow_each: Default::default(),
            allow_breaks: Vec::new(),
            canary,
        };
        self.verifier.deploy(request, VerifyScope::Newest, String::new()).await.unwrap();
        digest
    }

    async fn call(&self, method: &str, id: u32) -> bool {
        let live = self.registry.live();
        let (service, method) = live.method("t.A", method).unwrap();
        let mut message = DynamicMessage::new(method.descriptor.input());
        message.set_field_by_name("id", Value::String(id.to_string()));
        let payload: Bytes = prost::Message::encode_to_vec(&message).into();
        let request = Request::new(service.clone(), method.clone(), payload);
        self.entities.call(request).await.is_ok()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_canary_that_crashes_on_one_method_is_undone_with_the_reason() {
    let host = Host::start().await;
    let old = host.deploy(READS, None).await;
    let steps = RolloutSteps::new(vec![30], Some(Duration::from_secs(600))).unwrap();
    host.deploy(FAILS_TO_UNDO, Some(steps)).await;
    let mut failed = 0;
    let undone = async {
        while host.registry.live().canary.is_some() {
            for id in 0..200 {
                assert!(host.call("Do", id).await, "the other method works");
                failed += u32::from(!host.call("Undo", id).await);
            }
        }
    };
    tokio::time::timeout(PATIENCE, undone).await.expect("it is undone");
    assert!(failed > 0);
    let live = host.registry.live();
    assert!(live.modules.iter().all(|module| module.digest == old));
    let revisions = host.registry.revisions().await.unwrap();
    let note = &revisions.last().unwrap().note;
    assert!(note.contains("the canary was worse; crashed: "), "{note}");
    assert!(host.call("Undo", 1).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_canary_takes_its_steps_when_they_are_due() {
    let host = Host::start().await;
    host.deploy(READS, None).await;
    let steps = RolloutSteps::new(vec![10, 50], Some(Duration::from_secs(1))).unwrap();
    let new = host.deploy(&format!("(drop (i32.const 1)) {READS}"), Some(steps)).await;
    assert_eq!(host.registry.live().revision, Revision(2));
    let done = async {
        while host.registry.live().canary.is_some() {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::time::timeout(PATIENCE, done).await.expect("it ends");
    let live = host.registry.live();
    assert_eq!(live.revision, Revision(4));
    assert!(live.modules.iter().all(|module| module.digest == new));
}
