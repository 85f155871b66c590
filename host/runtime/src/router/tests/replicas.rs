//! Replicated entities over real connections.

use bytes::Bytes;
use prost::Message as _;
use stead_common::testing::PATIENCE;
use stead_proto::peer::v1::{EntityData, Exchange, Exchanged};

use crate::entity::{Entities, EntitiesConfig};
use crate::functions::Functions;
use crate::limits::REPLICATED_CHANGE_BYTES_MAX;
use crate::replicated::{EditEnd, Replicated};
use crate::request::{Consistency, Request};
use crate::router::tests::node::{Cluster, Node, acquaint, eventually, functions};
use stead_common::telemetry::Metrics;
use stead_common::{Address, Code, Status, clock};
use stead_journal::memory::MemoryStore;
use stead_journal::{Journal, OwnedShards};
use stead_registry::testing::{describe_as, describing};
use stead_registry::{DeployRequest, Registry};
use stead_wasm::fixtures::{Guest, engine};

fn replicate(node: &Node, members: &[&Node]) -> Replicated {
    node.members.set(members.iter().map(|member| member.id).collect()).unwrap();
    node.router.replicated.clone()
}

async fn add(to: &Replicated, n: i64) -> i64 {
    let deadline = clock::now() + PATIENCE;
    let address = Address::new("counters", "a");
    let turn = to.edit(&address, true, deadline, |mut edit, _| {
        if n != 0 {
            edit.counter_add(&[b"n"], n).unwrap();
        }
        (edit.counter(&[b"n"]), EditEnd::Keep(edit))
    });
    turn.await.unwrap().result
}

#[tokio::test]
async fn a_change_reaches_the_other_node() {
    let cluster = Cluster::new();
    let (a, b) = (cluster.node(1).await, cluster.node(2).await);
    acquaint(&[&a, &b]);
    let (first, second) = (replicate(&a, &[&a, &b]), replicate(&b, &[&a, &b]));
    assert_eq!(add(&first, 3).await, 3);
    let mut changed = second.changed(&Address::new("counters", "a"));
    let arrived = async { while add(&second, 0).await != 3 && changed.changed().await.is_ok() {} };
    tokio::time::timeout(PATIENCE, arrived).await.unwrap();
    assert_eq!(add(&second, 4).await, 7);
}

#[tokio::test]
async fn a_node_that_refuses_a_message_stays_connected() {
    let cluster = Cluster::new();
    let (a, b) = (cluster.node(1).await, cluster.node(2).await);
    acquaint(&[&a, &b]);
    let soon = || clock::now() + PATIENCE;
    let malformed = Bytes::from_static(b"\xff");
    let refused = a.peers.exchange(b.id, b.address, malformed, soon()).await;
    assert_eq!(refused.unwrap_err().code, Code::InvalidArgument);
    b.own(1);
    a.learn(&b, 1);
    a.call("Read").await.unwrap();
    let connections = "stead_peer_connections{direction=\"out\"} 1";
    eventually("one connection", || a.metrics.render().contains(connections)).await;
}

#[tokio::test]
async fn a_node_that_sends_malformed_and_oversized_changes_is_kept() {
    let cluster = Cluster::new();
    let (a, b) = (cluster.node(1).await, cluster.node(2).await);
    acquaint(&[&a, &b]);
    let _replicated = replicate(&b, &[&b]);
    for (bytes, reason) in [(REPLICATED_CHANGE_BYTES_MAX + 1, "oversized"), (9, "malformed")] {
        let (journal, id, data) = ("counters".into(), "a".into(), vec![0xff; bytes].into());
        let changes = vec![EntityData { journal, id, data, ..EntityData::default() }];
        let request = Exchange { changes, ..Exchange::default() }.encode_to_vec();
        let deadline = clock::now() + PATIENCE;
        let answer = a.peers.exchange(b.id, b.address, request.into(), deadline).await.unwrap();
        assert_eq!(Exchanged::decode(answer).unwrap().refused, 1);
        let counted = format!("stead_replicated_refused_total{{reason=\"{reason}\"}} 1");
        assert!(b.metrics.render().contains(&counted));
        assert!(a.metrics.render().contains("stead_peer_connections{direction=\"out\"} 1"));
    }
}

const SERVICE: &str = r#"
    syntax = "proto3";
    package test.v1;
    import "stead/options.proto";
    message M { string id = 1 [(stead.entity_key) = true]; }
    service Counter { rpc Add(M) returns (M); }
"#;

/// Adds 3 to the counter `counter`, and goes on with `then`.
fn adding(then: &str) -> Guest {
    let import = r#"(import "stead:function/data@0.1.0" "counter-add"
        (func $add (param i32 i32 i64 i32)))"#;
    let item = format!(
        r#"(func (export "stead:function/replicated@0.1.0#handle")
            (param i32 i32 i32 i32 i32 i32 i32 i32 i32 i32 i32 i32 i64 i64) (result i32)
            (memory.fill (i32.const 16) (i32.const 0) (i32.const 96))
            (call $pair (i32.const 600) (i32.const 1120) (i32.const 7))
            (call $add (i32.const 600) (i32.const 1) (i64.const 3) (i32.const 640))
            {then}) (;items;)"#
    );
    Guest::new()
        .replacing("world function {", "world function { import data; export replicated;")
        .with_imports(import)
        .with_items(&item)
}

/// The answers of three calls, and the counter after them.
async fn call(then: &str) -> (Vec<Result<Bytes, Status>>, i64) {
    let metrics = Metrics::default();
    let journal = Journal::start(MemoryStore::default(), OwnedShards::alone(), metrics.clone());
    let registry = Registry::open(engine(), journal.clone()).await.unwrap();
    let description = describe_as("replicated", SERVICE, &[("test.v1.Counter", "counters")]);
    let upload = registry.upload("test.wasm", describing(adding(then), &description)).await;
    let request = DeployRequest {
        modules: vec![upload.unwrap().record.digest],
        plan: false,
        force: false,
        note: String::new(),
        allow: Default::default(),
        allow_each: Default::default(),
        allow_breaks: Vec::new(),
        canary: None,
    };
    registry.deploy(request).await.unwrap();
    let config = EntitiesConfig::default();
    let entities = Entities::new(registry.clone(), journal.clone(), metrics.clone(), config);
    let Functions { router, replicated, actions: _actions, .. } = functions(entities, None);
    let live = registry.live();
    let (service, method) = live.method("test.v1.Counter", "Add").unwrap();
    let mut answers = Vec::new();
    for _ in 0..3 {
        let payload = Bytes::from_static(b"\x0a\x01a");
        let mut request = Request::new(service.clone(), method.clone(), payload);
        request.consistency = Consistency::Stored;
        answers.push(router.call(request).await);
    }
    let (address, deadline) = (Address::new("counters", "a"), clock::now() + PATIENCE);
    let read = replicated
        .edit(&address, true, deadline, |edit, _| (edit.counter(&[b"counter"]), EditEnd::Undo));
    (answers, read.await.unwrap().result)
}

#[tokio::test]
async fn a_command_changes_its_entity() {
    let (answers, counter) = call("(i32.const 16)").await;
    assert!(answers.iter().all(Result::is_ok), "{answers:?}");
    assert_eq!(counter, 9);
}

#[tokio::test]
async fn a_command_that_is_rejected_or_crashes_changes_nothing() {
    let reject =
        "(i32.store8 (i32.const 16) (i32.const 1)) (i32.store (i32.const 20) (i32.const 9))
        (call $pair (i32.const 24) (i32.const 1120) (i32.const 7)) (i32.const 16)";
    for (then, code) in [(reject, Code::FailedPrecondition), ("unreachable", Code::Internal)] {
        let (answers, counter) = call(then).await;
        let codes: Vec<_> = answers.into_iter().map(|answer| answer.unwrap_err().code).collect();
        assert_eq!((codes, counter), (vec![code; 3], 0));
    }
}
