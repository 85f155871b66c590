//! Workflows: results of their steps come back, once in effect.

use std::sync::Arc;

use bytes::Bytes;
use prost::Message as _;
use serde_json::{Value, json};
use stead_common::limits::OUTBOX_LOOKS_EVERY;
use stead_common::testing::PATIENCE;
use stead_common::{Address, Code, Epoch, FailureOrigin, Fence, Message, Seq, Status};
use stead_journal::{EffectId, EntityWrite, NewEffect, Store, StoredCall};
use stead_proto::workflow::v1::{Continued, Started, StepScheduled};
use stead_registry::verification::ongoing::{VerifyOrder, VerifyPurpose};
use stead_registry::verification::{Verifier, VerifyScope};
use stead_registry::{Allowed, DeployRequest, Rule};
use stead_runtime::entity::WorkflowEnd;
use stead_runtime::request::{CallError, Caller, ReplyFuture, Request};
use tokio::sync::{mpsc, oneshot};

use crate::node::{EVERY_KIND, TWO, TestNode, becomes, eventually, grant_all, pass, shared, spawn};

const CHECKOUT: &str = "com.example.checkout.Checkout";
const STOCK: &str = "com.example.checkout.Stock";

async fn events(node: &TestNode) -> Vec<String> {
    let address = Address::new("checkout", "o");
    let page = node.journal.events(&address, Seq(1), 100, 1 << 20).await;
    let events = page.expect("events").events;
    events.into_iter().map(|stored| stored.event.type_name.to_string()).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_step_that_fails_undoes_those_before_it() {
    let node = TestNode::with(&["checkout"]).await;
    node.call(STOCK, "Restock", json!({"sku": "s", "quantity": 5})).await.unwrap();
    let order = json!({
        "orderId": "o", "customer": "poor", "sku": "s", "quantity": 2, "cents": 100
    });
    node.call(CHECKOUT, "Place", order).await.unwrap();
    let status = async || node.call(CHECKOUT, "Get", json!({"orderId": "o"})).await.unwrap();
    let ended = |status: &Value| {
        let state = status["state"].as_str().unwrap_or_default().to_uppercase();
        state.contains("FAILED") || state.contains("COMPENSATED")
    };
    becomes("the order fails", async || ended(&status().await)).await;
    let shelf = node.call(STOCK, "Get", json!({"sku": "s"})).await.unwrap();
    assert_eq!(shelf["available"], 5, "{shelf}");
    assert!(shelf["reserved"].as_object().unwrap().is_empty(), "{shelf}");
    // Restocked, reserved and released, each once.
    assert_eq!(node.stored_events(&Address::new("checkout-stock", "s")).await, 3);
    assert!(events(&node).await.iter().all(|name| name.starts_with("stead.workflow.v1.")));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_operator_ends_a_workflow_with_or_without_undoing_it() {
    let node = TestNode::with(&["checkout"]).await;
    node.call(STOCK, "Restock", json!({"sku": "s", "quantity": 5})).await.unwrap();
    let status = async |id: &str| node.call(CHECKOUT, "Get", json!({"orderId": id})).await;
    let end = async |id: &str, end| {
        let ended = node.entities.end_workflow(&Address::new("checkout", id), end, "why").await;
        ended.map_err(CallError::into_status)
    };
    // Waits for its approval.
    let order = |id: &str| json!({"orderId": id, "customer": "c", "sku": "s", "cents": 1_000_000});
    for id in ["cancelled", "terminated", "broken"] {
        node.call(CHECKOUT, "Place", order(id)).await.unwrap();
    }
    end("cancelled", WorkflowEnd::Cancel).await.unwrap();
    end("terminated", WorkflowEnd::Terminate).await.unwrap();
    let cancelled = status("cancelled").await.unwrap();
    assert_eq!((&cancelled["code"], &cancelled["message"]), (&json!(1), &json!("why")));
    assert_eq!(status("terminated").await.unwrap()["code"], 10);
    let refused = end("terminated", WorkflowEnd::Cancel).await.unwrap_err();
    assert_eq!(refused.code, Code::FailedPrecondition);
    assert_eq!(end("none", WorkflowEnd::Cancel).await.unwrap_err().code, Code::NotFound);

    // An event that the module does not know.
    let broken = Address::new("checkout", "broken");
    node.entities.passivate(&broken).await;
    let stored = node.journal.load(&broken, None).await.unwrap();
    let fence = Fence { shard: node.journal.owned_shards().shard_of(&broken), epoch: Epoch(0) };
    let write = EntityWrite {
        events: vec![Message::new("x.Unknown", &b""[..])],
        ..EntityWrite::new(broken.clone(), fence, stored.seq, 1)
    };
    node.journal.append(write).wait().await.unwrap();
    assert_eq!(status("broken").await.unwrap_err().code, Code::Unavailable);
    assert_eq!(end("broken", WorkflowEnd::Cancel).await.unwrap_err().code, Code::Unavailable);
    end("broken", WorkflowEnd::Terminate).await.unwrap();
    assert_eq!(status("broken").await.unwrap()["message"], "why");
}

/// What is left in the outbox after a crash is called again.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_step_leaves_the_outbox_together_with_its_result() {
    let node = shared(TestNode::with(&["checkout"]).await);
    node.call(STOCK, "Restock", json!({"sku": "s", "quantity": 5})).await.unwrap();
    let workflow = Address::new("checkout", "o");
    let mut hold = node.store.hold().await;
    let order = json!({
        "orderId": "o", "customer": "poor", "sku": "s", "quantity": 2, "cents": 100
    });
    let placed = spawn({
        let node = node.clone();
        async move { node.call(CHECKOUT, "Place", order).await }
    });
    let mut most = 0;
    // From one commit to the next.
    while !events(&node).await.iter().any(|name| name == "stead.workflow.v1.Completed") {
        eventually("a commit", || node.store.waiting() > 0).await;
        let mut next = Box::pin(node.store.hold());
        assert!(futures_util::poll!(&mut next).is_pending());
        drop(hold);
        hold = next.await;
        let waiting = node.journal.outbox_of(&workflow, 10).await.expect("an outbox");
        most = most.max(waiting.len());
    }
    drop(hold);
    placed.await.unwrap().unwrap();
    assert_eq!(most, 1, "one step after the other");
}

/// Asks the test what calls come to.
struct Asking(mpsc::UnboundedSender<(Request, oneshot::Sender<Result<Bytes, Status>>)>);

impl Caller for Asking {
    fn call(&self, call: Request) -> ReplyFuture {
        let (answer, answered) = oneshot::channel();
        self.0.send((call, answer)).expect("the test listens");
        Box::pin(async move { answered.await.expect("an answer") })
    }
}

/// The first write of a workflow, without its code.
fn first_write(node: &TestNode, id: &str) -> EntityWrite {
    let address = Address::new("checkout", id);
    let fence = Fence { shard: node.journal.owned_shards().shard_of(&address), epoch: Epoch(0) };
    EntityWrite::new(address, fence, Seq::ZERO, 1)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn steps_to_one_action_service_are_called_at_once() {
    let node = TestNode::member(&["checkout"]).await;
    let step = |number: u64| {
        let call = StoredCall {
            service: "com.example.checkout.Shipping".into(),
            method: "Ship".into(),
            timeout_ms: 600_000,
            result_to: Some(format!("{number}.1")),
            ..StoredCall::default()
        };
        NewEffect { id: EffectId::new(1 + number, 0), call }
    };
    let (asking, mut calls) = mpsc::unbounded_channel();
    node.set_caller(Arc::new(Asking(asking)));
    // The outbox reads them when the node gains its shards.
    let write = EntityWrite { effects: (0..3).map(step).collect(), ..first_write(&node, "o") };
    assert!(node.store.commit(&[write], &[]).await.unwrap().is_empty());
    grant_all(&node, 1);
    let mut unanswered = Vec::new();
    while unanswered.len() < 3 {
        let call = tokio::time::timeout(PATIENCE, calls.recv()).await;
        unanswered.push(call.expect("a step waits for another").expect("a caller"));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_step_is_undone_if_its_action_passes_on_a_timeout() {
    let node = TestNode::with(&[EVERY_KIND]).await;
    let (asking, mut calls) = mpsc::unbounded_channel();
    node.set_caller(Arc::new(Asking(asking)));
    let flow = "stead.tck.v1.FlowModel";
    let step =
        json!({"id": "a", "target": {"service": "stead.tck.v1.ActionTwo", "method": "Call"}});
    for (id, code, state) in [
        ("refused", Code::FailedPrecondition, "FAILED"),
        ("timed-out", Code::DeadlineExceeded, "COMPENSATING"),
    ] {
        node.call(flow, "Start", json!({"id": id, "steps": [step]})).await.unwrap();
        let (_, answer) = calls.recv().await.expect("a call");
        answer.send(Err(Status::new(code, "no").with_origin(FailureOrigin::Rejection))).unwrap();
        let found = async || node.call(flow, "Get", json!({"id": id})).await.unwrap();
        becomes(state, async || found().await["state"] == state).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn verification_names_code_that_asks_for_more_and_replays_no_ended_workflow() {
    let node = TestNode::with(&["checkout"]).await;
    let event = |name: &str| Message::new(&*format!("stead.workflow.v1.{name}"), &b""[..]);
    // The code's first step is missing in both.
    for (id, names) in [("ended", &["Started", "Completed"][..]), ("running", &["Started"][..])] {
        let events = names.iter().copied().map(event).collect();
        let write = EntityWrite { events, ..first_write(&node, id) };
        node.journal.append(write).wait().await.unwrap();
    }
    let modules: Vec<_> = node.registry.live().modules.iter().map(|it| it.digest).collect();
    let verifier = Verifier::without_node(node.registry.clone(), node.journal.clone());
    let order = VerifyOrder { purpose: VerifyPurpose::Verify, asked_by: String::new() };
    let report = verifier.verify(&modules, VerifyScope::All, order, |_| ()).await.unwrap();
    let [found] = &report.unreadable[..] else { panic!("{report}") };
    for part in ["checkout/running, event 1", "\"reserve\"", "(workflow-asks-more)"] {
        assert!(found.to_string().contains(part), "{found}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_deploy_keeps_the_markers_and_compensations_that_running_workflows_need() {
    let node = TestNode::with(&[EVERY_KIND]).await;
    let start = node.request("stead.tck.v1.FlowModel", "Start", json!({"id": "w", "steps": [{}]}));
    // Code from before the marker wrote this, and asked with other requests: no checksum is even.
    let started = Started { input: start.payload.to_vec(), ..Started::default() };
    let scheduled = StepScheduled {
        attempt: 1,
        name: "step 0".into(),
        service: TWO.into(),
        method: "Call".into(),
        request_checksum: 2,
        undo_checksum: 2,
        ..StepScheduled::default()
    };
    let events = vec![
        Message::new("stead.workflow.v1.Started", started.encode_to_vec()),
        Message::new("stead.workflow.v1.StepScheduled", scheduled.encode_to_vec()),
    ];
    let address = Address::new("tck-flow", "w");
    let fence = Fence { shard: node.journal.owned_shards().shard_of(&address), epoch: Epoch(0) };
    let write = EntityWrite { events, ..EntityWrite::new(address, fence, Seq::ZERO, 1) };
    node.journal.append(write).wait().await.unwrap();

    let changed = stead_tests::files::renamed(EVERY_KIND, "first-change", "later-change");
    let bytes = std::fs::read(changed.path()).unwrap();
    let upload = node.registry.upload(EVERY_KIND, bytes.into()).await.unwrap();
    let (registry, journal) = (node.registry.clone(), node.journal.clone());
    let verifier = Verifier::new(registry, journal, Default::default(), node.metrics.clone(), None);
    let deploy = async |allow_breaks, canary| {
        let request = DeployRequest {
            modules: vec![upload.record.digest],
            plan: false,
            force: false,
            note: String::new(),
            allow: Default::default(),
            allow_each: Default::default(),
            allow_breaks,
            canary,
        };
        verifier.deploy(request, VerifyScope::All, String::new()).await
    };
    let refused = deploy(Vec::new(), None).await.map(drop).unwrap_err().to_string();
    for part in ["\"first-change\"", "(marker-needed)", "\"step 0\"", "(compensation-changed)"] {
        assert!(refused.contains(part), "{refused}");
    }

    let roll_back = |rules| verifier.roll_back(None, Allowed::new(rules, false), String::new());
    for canary in [None, stead_common::RolloutSteps::new(vec![99], None).ok()] {
        assert!(deploy(vec![Rule::MarkerNeeded, Rule::CompensationChanged], canary).await.is_ok());
        let refused = roll_back(Vec::new()).await.map(drop).unwrap_err().to_string();
        assert!(refused.contains("(compensation-changed)"), "{refused}");
        assert!(roll_back(vec![Rule::CompensationChanged]).await.is_ok());
    }
}

#[tokio::test]
async fn of_a_step_that_outlives_its_epoch_the_second_result_counts() {
    let node = TestNode::member(&["checkout"]).await;
    grant_all(&node, 1);
    let (asking, mut calls) = mpsc::unbounded_channel();
    node.set_caller(Arc::new(Asking(asking)));
    let order = json!({
        "orderId": "o", "customer": "ada", "sku": "s", "quantity": 2, "cents": 100
    });
    node.call(CHECKOUT, "Place", order).await.unwrap();
    let mut next = async || {
        let call = tokio::time::timeout(PATIENCE, calls.recv()).await;
        call.expect("a call").expect("a caller")
    };
    let (reserve, rejected) = next().await;

    // As after an answer of the store that was lost: the same node has the shard again.
    let owned_shards = node.journal.owned_shards();
    let shard = owned_shards.shard_of(&Address::new("checkout", "o"));
    node.store.set_epoch(shard, Epoch(2));
    assert!(owned_shards.grant(shard, Epoch(2)));
    pass(OUTBOX_LOOKS_EVERY * 3).await;
    rejected.send(Err(Status::failed_precondition("there is none"))).unwrap();
    let (again, accepted) = next().await;
    assert_eq!(again.idempotency_key, reserve.idempotency_key);
    accepted.send(Ok(Bytes::new())).unwrap();
    let (charge, _) = next().await;
    assert_eq!((&*reserve.method.name, &*charge.method.name), ("Reserve", "Charge"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_user_gets_a_later_run_that_has_no_stored_starter() {
    let node = TestNode::with(&["sagas"]).await;
    let mut start =
        node.request("sagas.v1.Sagas", "Start", json!({"id": "w", "orders": ["signal"]}));
    let started = Started { input: start.payload.to_vec(), ..Started::default() };
    let events = vec![
        Message::new("stead.workflow.v1.Continued", Continued { run: 1 }.encode_to_vec()),
        Message::new("stead.workflow.v1.Started", started.encode_to_vec()),
    ];
    let address = Address::new("saga", "w");
    let fence = Fence { shard: node.journal.owned_shards().shard_of(&address), epoch: Epoch(0) };
    let write = EntityWrite { events, ..EntityWrite::new(address, fence, Seq::ZERO, 1) };
    node.journal.append(write).wait().await.unwrap();

    assert_eq!(node.send(start.clone()).await.unwrap()["run"], 1);
    start.metadata.push(("stead-claim-sub".into(), "bob".into()));
    assert_eq!(node.send(start).await.unwrap_err().code, Code::AlreadyExists);
}
