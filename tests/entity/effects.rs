//! Effects: when they are delivered, in which order, how often, and what becomes of those that fail.

use std::sync::Arc;

use serde_json::{Value, json};
use stead_cluster::ShardContents;
use stead_common::limits::OUTBOX_LOOKS_EVERY;
use stead_common::{Address, Code, Epoch, Seq, Shard, Status};
use stead_journal::{
    EffectId, EntityWrite, Fence, NewEffect, Store, StoreError, StoredCall, StoredTimer,
    TimerUpdate,
};
use stead_registry::kind::call::ACTIONS_JOURNAL;
use stead_registry::kind::ending;
use stead_runtime::request::{Caller, ReplyFuture, Request};
use tokio::sync::Semaphore;
use tokio::sync::mpsc::{self, UnboundedReceiver, UnboundedSender};

use crate::node::{
    EVERY_KIND, MODEL, TWO, TestNode, becomes, eventually, grant_all, pass, shared, spawn,
};

fn model(id: &str) -> Address {
    Address::new("tck-model", id)
}

fn two(id: &str) -> Address {
    Address::new("tck-two", id)
}

fn emit(value: &str) -> Value {
    json!({"emit": {"value": value}})
}

/// Two is told to emit this.
fn effect(id: &str, value: &str) -> Value {
    json!({"effect": {"id": id, "actions": [emit(value)]}})
}

fn synchronous(id: &str, value: &str) -> Value {
    json!({"effect": {"id": id, "synchronous": true, "actions": [emit(value)]}})
}

async fn outbox(node: &TestNode) -> usize {
    let shards: Vec<Shard> = (0..node.journal.owned_shards().shards()).map(Shard).collect();
    node.journal.outbox(&shards, None, 1_000).await.expect("an outbox").len()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_effect_of_a_command_that_is_not_stored_is_not_delivered() {
    let node = shared(TestNode::with(&[EVERY_KIND]).await);
    let hold = node.store.hold().await;
    let told = spawn({
        let node = node.clone();
        async move { node.tell("m", json!([emit("x"), effect("t", "lost")])).await }
    });
    let turn = || node.entities.hot_one(&model("m")).is_some_and(|hot| hot.seq.0 == 1);
    eventually("the turn", turn).await;
    assert!(node.entities.hot_one(&two("t")).is_none(), "delivered before it was durable");
    node.store.fail_next(StoreError::Full { reason: "no space".into() });
    drop(hold);
    assert_eq!(told.await.unwrap().unwrap_err().code, Code::ResourceExhausted);
    // What comes after it goes its way, and it has left nothing.
    node.tell("m", json!([synchronous("t", "kept")])).await.unwrap();
    assert_eq!(node.two("t").await, "kept");
    becomes("an empty outbox", async || outbox(&node).await == 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn effects_for_one_target_keep_their_order() {
    let node = TestNode::with(&[EVERY_KIND]).await;
    for start in [0, 10, 20] {
        let effects: Vec<_> = (start..start + 10).map(|n| effect("t", &format!("{n} "))).collect();
        node.tell("m", json!(effects)).await.unwrap();
    }
    let all: String = (0..30).map(|n| format!("{n} ")).collect();
    becomes("thirty effects", async || node.stored_events(&two("t")).await == 30).await;
    assert_eq!(node.two("t").await, all);
    becomes("an empty outbox", async || outbox(&node).await == 0).await;
    eventually("all are counted", || {
        node.metric("stead_effects_total{result=\"delivered\"}") == 30.0
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_reply_waits_for_a_synchronous_effect() {
    let node = TestNode::with(&[EVERY_KIND]).await;
    let told = json!([emit("m"), synchronous("t", "a"), synchronous("u", "b")]);
    assert_eq!(node.tell("m", told).await.unwrap(), "m");
    assert_eq!(node.stored_events(&two("t")).await, 1);
    assert_eq!(node.stored_events(&two("u")).await, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rejected_command_has_no_effects() {
    let node = TestNode::with(&[EVERY_KIND]).await;
    let told = json!([emit("x"), effect("t", "y"), {"fail": {"message": "no"}}]);
    assert_eq!(node.tell("m", told).await.unwrap_err().code, Code::FailedPrecondition);
    assert_eq!(outbox(&node).await, 0);
    node.tell("m", json!([synchronous("t", "z")])).await.unwrap();
    assert_eq!(node.two("t").await, "z");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_command_with_effects_alone_that_comes_again_does_not_repeat_them() {
    let node = TestNode::with(&[EVERY_KIND]).await;
    let told = || {
        let mut request = node.telling("m", json!([synchronous("t", "once")]));
        request.idempotency_key = Some("key".into());
        request
    };
    node.send(told()).await.unwrap();
    node.send(told()).await.unwrap();
    assert_eq!(node.two("t").await, "once");
    assert_eq!(node.stored_events(&model("m")).await, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_effect_that_is_rejected_has_been_delivered() {
    let node = TestNode::with(&[EVERY_KIND]).await;
    let failing = json!({"effect": {"id": "t", "synchronous": true, "actions": [
        {"fail": {"message": "no"}}
    ]}});
    node.tell("m", json!([failing])).await.unwrap();
    becomes("an empty outbox", async || outbox(&node).await == 0).await;
    assert_eq!(node.metric("stead_effects_total{result=\"rejected\"}"), 1.0);
    let output = node.registry.live().by_journal(&model("m").journal).unwrap().output.clone();
    let entries = output.newest(&Default::default(), 10, usize::MAX).entries;
    assert!(
        entries.iter().any(|it| &*it.entity_id == "m" && it.text.contains("rejected the effect"))
    );
}

/// Puts an effect into the store as a process that died right after its commit leaves it.
async fn leave_behind(node: &TestNode, id: EffectId) {
    let request = node.request(TWO, "Call", json!({"id": "t", "actions": [emit("x")]}));
    let call = StoredCall {
        service: TWO.into(),
        method: "Call".into(),
        payload: request.payload,
        hops: 1,
        timeout_ms: 30_000,
        request_id: "before".into(),
        ..StoredCall::default()
    };
    let shard = node.journal.owned_shards().shard_of(&model("m"));
    let fence = Fence { shard, ..Fence::default() };
    let write = EntityWrite {
        effects: vec![NewEffect { id, call }],
        ..EntityWrite::new(model("m"), fence, Seq::ZERO, 1)
    };
    assert!(node.store.commit(&[write], &[]).await.unwrap().is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_a_crash_left_is_delivered_at_start_and_once_in_effect() {
    let before = TestNode::member(&[EVERY_KIND]).await;
    let store = before.store.clone();
    for life in 0..3 {
        leave_behind(&before, EffectId::new(7, 7)).await;
        let node = TestNode::again(&store).await;
        becomes("a delivery", async || outbox(&node).await == 0).await;
        assert_eq!(node.stored_events(&two("t")).await, 1, "in life {life}");
        node.entities.drain().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_effect_whose_target_crashes_is_tried_again_and_then_a_dead_letter() {
    let node = TestNode::with(&[EVERY_KIND]).await;
    let crashing = json!({"effect": {"id": "t", "actions": [{"crash": {}}]}});
    node.tell("m", json!([emit("x"), crashing, effect("t", "after")])).await.unwrap();
    let letters = async || node.entities.dead_letters(None, 10).await.unwrap();
    becomes("a dead letter", async || letters().await.len() == 1).await;
    // It has held up nobody.
    assert_eq!(node.two("t").await, "after");
    let letter = letters().await.remove(0);
    assert_eq!((letter.source.clone(), letter.tries), (model("m"), 3));
    assert!(letter.error.text.contains("crashed"), "{letter:?}");
    assert!(!letter.error.is_crash(), "its source has not crashed");
    assert_eq!(node.entities.effects_of(&model("m"), 10).await.unwrap().len(), 1);

    let tried = || node.metric("stead_effects_total{result=\"failed\"}");
    assert_eq!(tried(), 3.0);
    node.entities.retry_effect(letter.id).await.unwrap();
    eventually("tries as if there had been none", || tried() == 6.0).await;
    becomes("a dead letter again", async || letters().await.len() == 1).await;
    node.entities.drop_effect(letter.id).await.unwrap();
    assert!(node.entities.effect(letter.id).await.unwrap().is_none());
    let gone = node.entities.retry_effect(letter.id).await.unwrap_err().into_status();
    assert_eq!(gone.code, Code::NotFound);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cycle_of_synchronous_effects_ends() {
    let node = TestNode::with(&[EVERY_KIND]).await;
    let mut innermost = json!([emit("end")]);
    for _ in 0..6 {
        innermost = json!([{"effect": {"id": "t", "synchronous": true, "actions": innermost}}]);
    }
    node.tell("m", innermost).await.unwrap();
    assert_eq!(node.two("t").await, "end");
}

/// As a node that is ahead of a deployment which removes every function.
struct Elsewhere;

impl Caller for Elsewhere {
    fn call(&self, call: Request) -> ReplyFuture {
        Box::pin(async move {
            Err(Status::unimplemented(format!("{} is not deployed (any more)", call.service.name)))
        })
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_effect_that_comes_to_a_node_that_does_not_know_its_target_is_not_lost() {
    let node = TestNode::with(&[EVERY_KIND]).await;
    node.set_caller(std::sync::Arc::new(Elsewhere));
    node.tell("m", json!([effect("t", "x")])).await.unwrap();
    let letters = async || node.entities.dead_letters(None, 10).await.unwrap();
    becomes("a dead letter", async || letters().await.len() == 1).await;
    let letter = letters().await.remove(0);
    assert_eq!(letter.tries, 3);
    assert!(letter.error.text.contains("not deployed"), "{letter:?}");
}

/// Answers calls once it is told to.
struct Slow {
    called: UnboundedSender<Request>,
    answers: Arc<Semaphore>,
}

/// Calls come to the test, and are answered as often as it permits.
fn slow(node: &TestNode) -> (UnboundedReceiver<Request>, Arc<Semaphore>) {
    let (called, calls) = mpsc::unbounded_channel();
    let answers = Arc::new(Semaphore::new(0));
    node.set_caller(Arc::new(Slow { called, answers: answers.clone() }));
    (calls, answers)
}

impl Caller for Slow {
    fn call(&self, call: Request) -> ReplyFuture {
        let answers = self.answers.clone();
        self.called.send(call).expect("the test listens");
        Box::pin(async move {
            answers.acquire().await.expect("open").forget();
            Ok::<_, Status>(Default::default())
        })
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_shard_can_leave_while_its_command_waits_elsewhere() {
    let node = shared(TestNode::with(&[EVERY_KIND]).await);
    let (mut calls, answers) = slow(&node);
    let owned_shards = node.journal.owned_shards();
    let shard = owned_shards.shard_of(&model("m"));
    for told in [json!([emit("x"), {"forward": {"id": "t"}}]), json!([synchronous("t", "y")])] {
        let waiting = spawn({
            let node = node.clone();
            async move { node.tell("m", told).await }
        });
        let call = calls.recv().await.expect("a call");
        assert_eq!((call.service.name.as_str(), call.chain.hops()), (TWO, 1));
        eventually("it has left its shard", || owned_shards.inside(shard) == 0).await;
        // The entity goes on meanwhile.
        node.tell("m", json!([])).await.unwrap();
        assert!(!waiting.is_finished());
        answers.add_permits(1);
        waiting.await.unwrap().unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_slow_target_holds_nobody_up() {
    let node = TestNode::with(&[EVERY_KIND]).await;
    let (mut calls, answers) = slow(&node);
    let told = json!([effect("t", "1"), effect("t", "2"), effect("u", "3")]);
    node.tell("m", told).await.unwrap();
    node.tell("n", json!([effect("t", "4")])).await.unwrap();
    // Of each source the first for each target: the second for the same one waits.
    let mut keys = Vec::new();
    for _ in 0..3 {
        let call = calls.recv().await.expect("a call");
        assert!(call.fresh.is_some());
        keys.push(call.idempotency_key.expect("a key"));
    }
    keys.sort();
    keys.dedup();
    assert_eq!(keys.len(), 3);
    answers.add_permits(3);
    calls.recv().await.expect("the second for the same target");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_shard_that_comes_brings_its_effects_and_its_timers() {
    let node = TestNode::member(&[EVERY_KIND]).await;
    leave_behind(&node, EffectId::new(7, 7)).await;
    let body = json!({"id": "m", "actions": [emit("late")]});
    let timer = StoredTimer {
        due_ms: 1,
        method: "Wake".into(),
        payload: node.request(MODEL, "Wake", body).payload,
        token: [7; 16].into(),
        ..StoredTimer::default()
    };
    let shard = node.journal.owned_shards().shard_of(&model("m"));
    let write = EntityWrite {
        timers: vec![TimerUpdate { name: "t".into(), set: Some(timer) }],
        ..EntityWrite::new(model("m"), Fence { shard, ..Fence::default() }, Seq::ZERO, 1)
    };
    node.store.commit(&[write], &[]).await.unwrap();
    assert_eq!(outbox(&node).await, 1);
    grant_all(&node, 1);
    becomes("a delivery", async || outbox(&node).await == 0).await;
    assert_eq!(node.stored_events(&two("t")).await, 1);
    becomes("a timer", async || node.stored_events(&model("m")).await == 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_shard_that_leaves_leaves_its_effects_to_whoever_has_it_next() {
    let node = TestNode::member(&[EVERY_KIND]).await;
    grant_all(&node, 1);
    let (mut calls, answers) = slow(&node);
    node.tell("m", json!([effect("t", "1"), effect("t", "2")])).await.unwrap();
    let first = calls.recv().await.expect("a call");
    assert!(first.fresh.is_some());

    let owned_shards = node.journal.owned_shards();
    let shard = owned_shards.shard_of(&model("m"));
    assert!(owned_shards.close(shard, Epoch(1)));
    node.entities.empty_shard(shard).await;
    assert!(owned_shards.revoke(shard, Epoch(1)));
    node.store.set_epoch(shard, Epoch(2));
    // The answer comes, but the effect is not this owner's any more.
    answers.add_permits(1);
    becomes("nothing in memory", async || node.entities.pending_effects() == 0).await;
    assert_eq!(outbox(&node).await, 2);

    assert!(owned_shards.grant(shard, Epoch(2)));
    answers.add_permits(2);
    let again = calls.recv().await.expect("the first again");
    assert_eq!(again.idempotency_key, first.idempotency_key);
    assert!(again.fresh.is_none(), "a receipt may exist");
    calls.recv().await.expect("the second");
    becomes("an empty outbox", async || outbox(&node).await == 0).await;
}

#[tokio::test]
async fn an_effect_that_outlives_its_epoch_is_seen_to_under_the_next_one() {
    let node = TestNode::member(&[EVERY_KIND]).await;
    grant_all(&node, 1);
    let (mut calls, answers) = slow(&node);
    node.tell("m", json!([effect("t", "1")])).await.unwrap();
    let first = calls.recv().await.expect("a call");

    // As after an answer of the store that was lost: the same node has the shard again.
    let owned_shards = node.journal.owned_shards();
    let shard = owned_shards.shard_of(&model("m"));
    node.store.set_epoch(shard, Epoch(2));
    assert!(owned_shards.grant(shard, Epoch(2)));
    pass(OUTBOX_LOOKS_EVERY * 3).await;
    answers.add_permits(2);
    let again = calls.recv().await.expect("the same again");
    assert_eq!(again.idempotency_key, first.idempotency_key);
    assert!(again.fresh.is_none(), "a receipt may exist");
    becomes("an empty outbox", async || outbox(&node).await == 0).await;
    becomes("nothing in memory", async || node.entities.pending_effects() == 0).await;
}

#[tokio::test]
async fn an_effect_whose_write_is_on_its_way_while_an_older_one_is_let_go_is_delivered() {
    let node = shared(TestNode::member(&[EVERY_KIND]).await);
    grant_all(&node, 1);
    let (mut calls, answers) = slow(&node);
    node.tell("m", json!([effect("t", "1"), effect("t", "2")])).await.unwrap();
    calls.recv().await.expect("the first");
    let owned_shards = node.journal.owned_shards();
    let shard = owned_shards.shard_of(&model("m"));
    node.store.set_epoch(shard, Epoch(2));
    assert!(owned_shards.grant(shard, Epoch(2)));
    let hold = node.store.hold().await;
    let told = spawn({
        let node = node.clone();
        async move { node.tell("m", json!([effect("u", "3")])).await }
    });
    // Those of before are let go, and the shard is read, before the third is in the store.
    answers.add_permits(1);
    pass(OUTBOX_LOOKS_EVERY * 3).await;
    drop(hold);
    told.await.unwrap().unwrap();
    answers.add_permits(10);
    becomes("an empty outbox", async || outbox(&node).await == 0).await;
    becomes("nothing in memory", async || node.entities.pending_effects() == 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_forward_of_a_timer_is_stored_with_its_change_and_outlasts_the_node() {
    let before = TestNode::with(&[EVERY_KIND]).await;
    let (mut calls, _answers) = slow(&before);
    for (id, change) in [("changed", Some(emit("sent"))), ("unchanged", None)] {
        let forward = json!({"forward": {"id": id, "actions": [emit("x")]}});
        let actions: Vec<_> = change.into_iter().chain([forward]).collect();
        before
            .tell(id, json!([{"setTimer": {"name": "t", "afterMs": 1, "actions": actions}}]))
            .await
            .unwrap();
    }
    eventually("both are on their way", || calls.len() == 2).await;
    assert_eq!(calls.recv().await.expect("a call").service.name.as_str(), TWO);
    assert_eq!(outbox(&before).await, 2);

    let node = TestNode::again(&before.store).await;
    becomes("both arrive", async || outbox(&node).await == 0).await;
    assert_eq!([node.two("changed").await, node.two("unchanged").await], ["x", "x"]);
    assert_eq!(node.tell("changed", json!([])).await.unwrap(), "sent");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_actions_effect_that_a_crash_has_hidden_from_an_erasure_is_dropped() {
    let node = TestNode::with(&[EVERY_KIND]).await;
    let empty_write = |address: Address| {
        let shard = node.journal.owned_shards().shard_of(&address);
        let epoch = node.journal.owned_shards().epoch(shard).unwrap();
        EntityWrite::new(address, Fence { shard, epoch }, Seq::ZERO, 2_000)
    };
    let mut erasure = empty_write(model("erased"));
    ending::complete_erasure(&mut erasure);
    node.journal.append(erasure).wait().await.unwrap();
    // Of this erasure, only the entry in the log is left.
    let salt = [1; 16];
    let hashed = [&salt[..], model("purged").journal.as_str().as_bytes(), b"\0purged"].concat();
    let hash = <sha2::Sha256 as sha2::Digest>::digest(hashed).into();
    let entry = stead_journal::Erasure { at_ms: 2_000, hash, salt, life: None };
    node.journal.add_erasure(&entry).await.unwrap();
    let now_ms = stead_common::clock::unix_ms();
    let mut write = empty_write(Address::new(ACTIONS_JOURNAL, "t.Action/0"));
    for (number, cause, created_ms) in
        [(1, "erased", now_ms), (2, "kept", 1_000), (3, "purged", 1_000)]
    {
        let request = node.request(TWO, "Call", json!({"id": "t", "actions": [emit(cause)]}));
        let call = StoredCall {
            service: TWO.into(),
            method: "Call".into(),
            payload: request.payload,
            timeout_ms: 30_000,
            created_ms,
            cause: Some(model(cause).into()),
            ..StoredCall::default()
        };
        write.effects.push(NewEffect { id: EffectId::new(number, number), call });
    }
    node.journal.append(write).wait().await.unwrap();

    let node = TestNode::again(&node.store).await;
    becomes("an empty outbox", async || outbox(&node).await == 0).await;
    assert_eq!(node.two("t").await, "kept");
}
