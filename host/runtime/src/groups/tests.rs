//! Groups over a journal in memory, with calls that fail when they are told to.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;

use super::*;
use crate::driver::WorkBacklog;
use crate::request::Caller;
use crate::request::Request;
use crate::topic::TopicPublisher;
use stead_common::account::{DropReason, OwedWork, dropped_count};
use stead_common::broker::VoidBrokers;
use stead_common::testing::PATIENCE;
use stead_common::{Code, Epoch, Message, clock};
use stead_journal::memory::MemoryStore;
use stead_journal::{
    Checkpoint, EntityWrite, Fence, Laggard, OwnedShards, ShardChange, ShardWrite,
};
use stead_registry::kind::ending::{self, Reason};
use stead_registry::testing::{describe, describing};
use stead_registry::{DeployRequest, Kind};
use stead_wasm::fixtures::{Guest, engine};

const CONSUMER: &str = r#"
    syntax = "proto3";
    package t;
    import "stead/options.proto";
    message E { string x = 1; }
    message R {}
    service C {
        rpc On(E) returns (R) { option (stead.consume) = { journal: "log", group: "g" }; }
    }
"#;
const FENCE: Fence = Fence { shard: Shard(0), epoch: Epoch(1) };
const GROUP: &str = "log/g";

/// Notes the events that it is called with, but for those that are to fail.
#[derive(Default)]
struct Noting {
    consumed: Mutex<Vec<(String, u64)>>,
    failing: Mutex<HashSet<(String, u64)>>,
    /// Calls do not end while a test holds it.
    hold: Arc<tokio::sync::Mutex<()>>,
}

impl Caller for Noting {
    fn call(&self, call: Request) -> BoxFuture<'static, Result<Bytes, Status>> {
        let value = |name: &str| {
            let entry = call.metadata.iter().find(|entry| entry.0 == name);
            entry.map(|entry| entry.1.clone()).expect("an attribute")
        };
        let event = (value("ce-subject"), value("ce-sequence").parse().expect("a number"));
        let result = match self.failing.lock().contains(&event) {
            true => Err(Status::failed_precondition("poison")),
            false => {
                self.consumed.lock().push(event);
                Ok(Bytes::new())
            }
        };
        let hold = self.hold.clone();
        Box::pin(async move {
            drop(hold.lock().await);
            result
        })
    }
}

struct Setup {
    registry: Registry,
    journal: Journal,
    calls: Arc<Noting>,
    seqs: BTreeMap<String, u64>,
}

impl Setup {
    async fn new() -> Self {
        Self::owning(OwnedShards::alone()).await
    }

    async fn owning(owned_shards: OwnedShards) -> Self {
        let setup = Self::empty(owned_shards).await;
        setup.deploy(CONSUMER).await;
        setup
    }

    async fn empty(owned_shards: OwnedShards) -> Self {
        let store = MemoryStore::default();
        let journal = Journal::start(store, owned_shards, Metrics::default());
        let registry = Registry::open(engine(), journal.clone()).await.expect("opens");
        Self { registry, journal, calls: Arc::default(), seqs: BTreeMap::new() }
    }

    async fn deploy(&self, source: &'static str) {
        let registry = &self.registry;
        let mut description = describe(source, &[("t.C", "t.C")]);
        description.entity_types[0].kind = Kind::Action.name().into();
        let module = describing(Guest::acting(), &description);
        let module = registry.upload("c.wasm", module).await.expect("valid").record.digest;
        let note = "test".to_owned();
        let request = DeployRequest {
            modules: vec![module],
            plan: false,
            force: false,
            note,
            allow: Default::default(),
            allow_each: Default::default(),
            allow_breaks: Vec::new(),
            canary: None,
        };
        registry.deploy(request).await.expect("deploys");
    }

    fn start(&self) -> Consumers {
        let (calls, views) = (
            self.calls.clone(),
            Views::new(
                self.journal.clone(),
                stead_tables::QueryDatabase::sqlite("/nonexistent".as_ref()),
            ),
        );
        let publisher = TopicPublisher::new(Arc::new(VoidBrokers), Metrics::default());
        Consumers::start(
            &WorkDriver::new(self.journal.clone()),
            &self.registry,
            &self.journal,
            EventOutlets { caller: calls, publisher },
            views,
            Metrics::default(),
        )
    }

    async fn append(&mut self, id: &str, event_type: &str) {
        self.store(id, Message::new(event_type, "")).await;
    }

    async fn store(&mut self, id: &str, event: Message) {
        let seq = self.seqs.entry(id.to_owned()).or_default();
        let events = vec![event];
        let write = EntityWrite {
            events,
            ..EntityWrite::new(Address::new("log", id), FENCE, Seq(*seq), 1)
        };
        self.journal.append(write).wait().await.expect("stored");
        *seq += 1;
    }

    async fn change(&self, change: ShardChange) {
        self.journal.shard_write(ShardWrite { fence: FENCE, change }).wait().await.expect("stored");
    }

    /// Stores three events, and forgets two without asking any reader.
    async fn append_and_forget(&mut self, id: &str, last: Message) {
        self.append(id, "t.E").await;
        self.append(id, "t.E").await;
        self.store(id, last).await;
        self.change(ShardChange::Forget {
            address: Address::new("log", id),
            before: Seq(3),
            state: None,
        })
        .await;
    }

    /// Moves the group from the start to this offset, with `a` blocked.
    async fn block(&self, offset: u64, next: Seq, due_ms: u64) {
        let (shard, address) = (Shard(0), Address::new("log", "a"));
        let laggards = vec![Laggard { shard, address, next, tries: 1, due_ms, error: "no".into() }];
        let step = Checkpoint {
            group: GROUP.into(),
            expected_offset: 1,
            offset,
            laggards,
            ..Checkpoint::default()
        };
        self.change(ShardChange::Checkpoint(step)).await;
    }

    /// Once the group has read all, and remembers no laggard.
    async fn gaps_at_rest(&self, consumers: &Consumers) -> u64 {
        let until = clock::now() + PATIENCE;
        loop {
            let laggards = self.journal.laggards(GROUP, &[Shard(0)], 1).await.expect("readable");
            let group = consumers.status().await.expect("readable").remove(0);
            if group.behind == 0 && laggards.is_empty() {
                return group.gaps;
            }
            assert!(clock::now() < until, "{group:?} {laggards:?}");
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }

    fn consumed(&self) -> Vec<(String, u64)> {
        self.calls.consumed.lock().clone()
    }

    fn fail(&self, id: &str, seq: u64) {
        self.calls.failing.lock().insert((id.to_owned(), seq));
    }

    async fn becomes(&self, expected: &[(&str, u64)]) {
        let expected: Vec<_> = expected.iter().map(|(id, seq)| ((*id).to_owned(), *seq)).collect();
        let until = clock::now() + PATIENCE;
        loop {
            let mut found = self.consumed();
            if found.len() >= expected.len() || clock::now() > until {
                // Of several entities the order is nobody's business.
                found.sort_by(|a, b| a.0.cmp(&b.0));
                assert_eq!(found, expected);
                return;
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }

    async fn lags(&self, consumers: &Consumers, id: &str, seq: u64) {
        let until = clock::now() + PATIENCE;
        loop {
            let status = consumers.status().await.expect("readable");
            let group = status.iter().find(|status| *status.group == *GROUP).expect("the group");
            let lags =
                |laggard: &Laggard| laggard.address.id.as_str() == id && laggard.next == Seq(seq);
            if group.laggards.iter().any(lags) {
                return;
            }
            assert!(clock::now() < until, "{group:?}");
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn events_of_each_entity_come_in_their_order_from_the_first_on() {
    let mut setup = Setup::new().await;
    for id in ["a", "b", "a", "c", "a", "b"] {
        setup.append(id, "t.E").await;
    }
    let _consumers = setup.start();
    setup.becomes(&[("a", 1), ("a", 2), ("a", 3), ("b", 1), ("b", 2), ("c", 1)]).await;
    setup.append("c", "t.E").await;
    setup.becomes(&[("a", 1), ("a", 2), ("a", 3), ("b", 1), ("b", 2), ("c", 1), ("c", 2)]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn events_that_no_method_takes_are_passed_over() {
    let mut setup = Setup::new().await;
    setup.append("a", "t.Other").await;
    setup.append("a", "t.E").await;
    let _consumers = setup.start();
    setup.becomes(&[("a", 2)]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_event_that_fails_holds_up_its_own_entity_and_comes_again() {
    let mut setup = Setup::new().await;
    setup.fail("a", 1);
    for id in ["a", "a", "b", "b"] {
        setup.append(id, "t.E").await;
    }
    let consumers = setup.start();
    setup.becomes(&[("b", 1), ("b", 2)]).await;
    setup.lags(&consumers, "a", 1).await;
    setup.append("a", "t.E").await;
    setup.append("b", "t.E").await;
    setup.becomes(&[("b", 1), ("b", 2), ("b", 3)]).await;
    setup.calls.failing.lock().clear();
    setup.becomes(&[("a", 1), ("a", 2), ("a", 3), ("b", 1), ("b", 2), ("b", 3)]).await;
    // In step with the feed again, nothing comes twice.
    setup.append("a", "t.E").await;
    setup.becomes(&[("a", 1), ("a", 2), ("a", 3), ("a", 4), ("b", 1), ("b", 2), ("b", 3)]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_poison_event_is_skipped_only_by_name() {
    let mut setup = Setup::new().await;
    setup.fail("a", 2);
    for _ in 0..3 {
        setup.append("a", "t.E").await;
    }
    let consumers = setup.start();
    setup.becomes(&[("a", 1)]).await;
    setup.lags(&consumers, "a", 2).await;
    let address = Address::new("log", "a");
    let refused = consumers.skip(GROUP, address.clone(), Seq(3)).await.expect_err("refused");
    assert_eq!(refused.code, Code::FailedPrecondition);
    assert!(refused.message.contains("fails is 2, not 3"), "{refused:?}");
    consumers.skip(GROUP, address, Seq(2)).await.expect("skipped");
    setup.becomes(&[("a", 1), ("a", 3)]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_goes_on_where_it_was_with_what_lagged_behind() {
    let mut setup = Setup::new().await;
    setup.fail("a", 1);
    setup.append("a", "t.E").await;
    setup.append("b", "t.E").await;
    let consumers = setup.start();
    setup.becomes(&[("b", 1)]).await;
    setup.lags(&consumers, "a", 1).await;
    drop(consumers);
    setup.calls.failing.lock().clear();
    setup.append("b", "t.E").await;
    let _again = setup.start();
    setup.becomes(&[("a", 1), ("b", 1), ("b", 2)]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_that_is_reset_begins_again_or_leaves_out_what_was() {
    let mut setup = Setup::new().await;
    setup.append("a", "t.E").await;
    let consumers = setup.start();
    setup.becomes(&[("a", 1)]).await;
    let all = consumers.reset(GROUP, Start::Beginning, Vec::new()).await.expect("reset");
    assert_eq!(all.shards, [Shard(0)]);
    setup.becomes(&[("a", 1), ("a", 1)]).await;
    setup.fail("a", 2);
    setup.append("a", "t.E").await;
    setup.lags(&consumers, "a", 2).await;
    let other = consumers.reset(GROUP, Start::Beginning, vec![Shard(1)]).await;
    assert_eq!(other.expect("none of them is read here").shards, []);
    let reset = consumers.reset(GROUP, Start::Now, vec![Shard(0)]).await.expect("reset");
    assert_eq!(reset.dropped_events, 1);
    setup.append("a", "t.E").await;
    setup.becomes(&[("a", 1), ("a", 1), ("a", 3)]).await;
    let refused = consumers.reset("no/such", Start::Now, Vec::new()).await.expect_err("refused");
    assert_eq!(refused.code, Code::NotFound);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_follows_the_shards_that_the_node_gains_and_loses() {
    let owned_shards = OwnedShards::of_member(1);
    let mut setup = Setup::owning(owned_shards.clone()).await;
    let _consumers = setup.start();
    setup.append("a", "t.E").await;
    owned_shards.grant(Shard(0), Epoch(1));
    setup.becomes(&[("a", 1)]).await;
    owned_shards.revoke(Shard(0), Epoch(1));
    setup.append("a", "t.E").await;
    owned_shards.grant(Shard(0), Epoch(2));
    setup.becomes(&[("a", 1), ("a", 2)]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn now_is_the_deploy_however_late_the_group_starts() {
    let mut setup = Setup::empty(OwnedShards::alone()).await;
    setup.append("a", "t.E").await;
    setup.deploy(CONSUMER.replace(r#""g""#, r#""g", from: NOW"#).leak()).await;
    setup.append("a", "t.E").await;
    let _consumers = setup.start();
    setup.becomes(&[("a", 2)]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn forgotten_events_are_a_gap_unless_they_were_erased_or_the_group_began_later() {
    let mut setup = Setup::empty(OwnedShards::alone()).await;
    setup.append_and_forget("before", Message::new("t.E", "")).await;
    setup.deploy(CONSUMER).await;
    setup.append_and_forget("erased", ending::tombstone(Reason::Erased)).await;
    setup.append_and_forget("lost", Message::new("t.E", "")).await;
    let consumers = setup.start();
    setup.becomes(&[("before", 3), ("lost", 3)]).await;
    assert_eq!(setup.gaps_at_rest(&consumers).await, 1);
    assert_eq!(consumers.accept_gaps(GROUP).await.expect("accepted"), 1);
    consumers.reset(GROUP, Start::Beginning, Vec::new()).await.expect("reset");
    assert_eq!(setup.gaps_at_rest(&consumers).await, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_gap_counts_also_if_an_earlier_reader_has_passed_its_hole() {
    let mut setup = Setup::new().await;
    setup.append_and_forget("a", Message::new("t.E", "")).await;
    let step =
        Checkpoint { group: GROUP.into(), expected_offset: 1, offset: 3, ..Checkpoint::default() };
    setup.change(ShardChange::Checkpoint(step)).await;
    let consumers = setup.start();
    assert_eq!(setup.gaps_at_rest(&consumers).await, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_retry_that_a_fast_clock_has_put_off_for_a_year_comes_now_and_finds_its_gap() {
    let mut setup = Setup::new().await;
    setup.append_and_forget("a", Message::new("t.E", "")).await;
    setup.block(4, Seq(1), clock::unix_ms() + 365 * 86_400_000).await;
    let consumers = setup.start();
    setup.becomes(&[("a", 3)]).await;
    assert_eq!(setup.gaps_at_rest(&consumers).await, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_laggard_hides_no_event_of_an_id_whose_numbers_have_begun_again() {
    let mut setup = Setup::new().await;
    setup.block(1, Seq(7), 0).await;
    setup.append("a", "t.E").await;
    let consumers = setup.start();
    setup.becomes(&[("a", 1)]).await;
    assert_eq!(setup.gaps_at_rest(&consumers).await, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_that_reads_nothing_is_overdue_until_it_has_caught_up() {
    let owned_shards = OwnedShards::of_member(1);
    let mut setup = Setup::owning(owned_shards.clone()).await;
    setup.append("a", "t.E").await;
    let consumers = setup.start();
    consumers.inner.start_groups();
    let overdue = async || consumers.inner.overdue(&[Shard(0)]).await.expect("readable");
    assert!(overdue().await < overdue().await);
    owned_shards.grant(Shard(0), Epoch(1));
    setup.gaps_at_rest(&consumers).await;
    assert_eq!(overdue().await, Duration::ZERO);
}

/// The group takes `t.R` too.
fn with_second_method() -> &'static str {
    let option = r#"option (stead.consume) = { journal: "log", group: "g" };"#;
    CONSUMER.replace("rpc On", &format!("rpc Too(R) returns (R) {{ {option} }} rpc On")).leak()
}

#[tokio::test(flavor = "multi_thread")]
async fn blocked_and_unread_events_wait_for_the_method_that_a_rollback_has_removed() {
    let mut setup = Setup::new().await;
    setup.deploy(with_second_method()).await;
    let plan = setup.registry.roll_back(None, Default::default()).await.expect("rolls back");
    assert!(plan.warnings.concat().contains("log/g loses its method for t.R"), "{plan:?}");
    // Both are from after the rollback, but that of `a` has failed on a node that still had the method.
    for id in ["a", "later"] {
        let at_ms = clock::unix_ms() + 3_600_000;
        let mut write = EntityWrite::new(Address::new("log", id), FENCE, Seq::ZERO, at_ms);
        write.events.push(Message::new("t.R", ""));
        setup.journal.append(write).wait().await.expect("stored");
    }
    setup.block(2, Seq(1), 0).await;
    for event_type in ["t.Ignored", "t.R", "t.E"] {
        setup.append("unread", event_type).await;
    }
    let consumers = setup.start();
    setup.lags(&consumers, "unread", 2).await;
    setup.deploy(with_second_method()).await;
    setup.becomes(&[("a", 1), ("unread", 2), ("unread", 3)]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unread_event_waits_for_its_removed_method_although_the_clock_has_gone_back() {
    let mut setup = Setup::new().await;
    setup.deploy(with_second_method()).await;
    let at_ms = clock::unix_ms() + 3_600_000;
    let mut write = EntityWrite::new(Address::new("log", "a"), FENCE, Seq::ZERO, at_ms);
    write.events.push(Message::new("t.R", ""));
    setup.journal.append(write).wait().await.expect("stored");
    for _ in 0..100 {
        setup.append("b", "t.Ignored").await;
    }
    setup.registry.roll_back(None, Default::default()).await.expect("rolls back");
    let consumers = setup.start();
    setup.lags(&consumers, "a", 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn stranded_events_are_counted_once_even_if_no_shard_is_reset_afterwards() {
    let mut setup = Setup::new().await;
    setup.deploy(with_second_method()).await;
    setup.append("a", "t.R").await;
    setup.append("a", "t.E").await;
    setup.registry.roll_back(None, Default::default()).await.expect("rolls back");
    let consumers = setup.start();
    setup.lags(&consumers, "a", 1).await;
    for expected in [1, 0] {
        assert_eq!(consumers.give_up_stranded(GROUP).await.expect("gives up"), expected);
    }
    assert_eq!(dropped_count(&consumers.inner.metrics, OwedWork::Event, DropReason::Operator), 1);
    setup.becomes(&[("a", 2)]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_step_that_outlasts_a_deploy_leaves_later_events_to_the_new_code() {
    let mut setup = Setup::new().await;
    setup.append("a", "t.E").await;
    // The step tries this event again, and reads the feed afterwards.
    setup.block(2, Seq(1), 0).await;
    let held = setup.calls.hold.clone().lock_owned().await;
    let _consumers = setup.start();
    setup.becomes(&[("a", 1)]).await;
    setup.deploy(with_second_method()).await;
    setup.append("b", "t.R").await;
    drop(held);
    setup.becomes(&[("a", 1), ("b", 1)]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deploy_that_brings_a_group_back_ends_its_backoffs() {
    let with_group: &str = CONSUMER.replace("rpc On", "rpc Plain(R) returns (R);\nrpc On").leak();
    let without_group: String =
        with_group.lines().filter(|line| !line.contains("rpc On")).collect();
    let mut setup = Setup::empty(OwnedShards::alone()).await;
    setup.deploy(without_group.leak()).await;
    setup.deploy(with_group).await;
    setup.append("a", "t.E").await;
    let due_ms = ending::later(clock::unix_ms(), limits::LAGGARD_BACKOFF_MAX);
    setup.block(2, Seq(1), due_ms).await;
    setup.registry.roll_back(None, Default::default()).await.expect("rolls back");
    let _consumers = setup.start();
    setup.deploy(with_group).await;
    setup.becomes(&[("a", 1)]).await;
}
