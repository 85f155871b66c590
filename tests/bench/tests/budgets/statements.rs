//! The statements and pages that views, live lists and consumers cost PostgreSQL. Each test counts at two sizes.
//!
//! A slow machine lets more background work into a count. So a test counts one kind of statement, or takes the cheapest
//! of several rounds.

use std::time::Duration;

use serde_json::json;
use stead_common::limits::LIVE_VIEW_LOOK_EVERY;
use stead_tests::eventually::{becomes, eventually};
use stead_tests::files;
use stead_tests::tenants::{GUEST, LiveOrders, WRITE_TOKEN, add, listed, with_wallet_readers};

use crate::counted_node::{CountedNode, DatabaseWork};

const FEW_SHARDS: u32 = 16;
const DEFAULT_SHARDS: u32 = 1_024;
const ROUNDS: u64 = 5;
/// The pace of a quiet product. In a quicker load, requests would share statements.
const BETWEEN_REQUESTS: Duration = Duration::from_millis(50);
const READS_EVENTS: &str = "FROM journal";

/// Runs an action for each round, from 1 on, and returns the lowest cost.
async fn cheapest(
    node: &CountedNode,
    title: &str,
    cost: fn(&DatabaseWork) -> u64,
    mut action: impl AsyncFnMut(u64),
) -> u64 {
    let mut rounds = Vec::new();
    for round in 1..=ROUNDS {
        tokio::time::sleep(BETWEEN_REQUESTS).await;
        rounds.push(node.count(action(round)).await);
    }
    cost(&rounds.into_iter().min_by_key(cost).expect("a round").logged(title))
}

async fn node_with_list(shards: u32) -> CountedNode {
    let node = CountedNode::start(shards).await;
    node.host().deploy(GUEST).await;
    caught_up(&node).await;
    node
}

async fn caught_up(node: &CountedNode) {
    let status = async || node.services().get("/tenants/0/fresh").await.status.as_u16();
    becomes("the status of a fresh query", 200, status).await;
}

/// Opens the live lists of further tenants, who have no orders yet.
async fn open_lists(node: &CountedNode, lists: &mut Vec<LiveOrders>, count: u64) {
    for tenant in lists.len() as u64..count {
        let mut list = LiveOrders::open(node.services(), tenant).await;
        list.shows(0).await;
        lists.push(list);
    }
}

/// Waits until these views of wallets, and their consumers, have taken a new event.
async fn wallets_are_read(node: &CountedNode, views: u64) {
    add(node.services(), "Wallets", views, 1).await;
    for view in 1..=views {
        let path = format!("/tenants.WalletView{view}/Get");
        let id = json!({"id": views.to_string()});
        let events = async || node.services().post(&path, &id).await.json()["events"].clone();
        becomes(&path, json!(1), events).await;
    }
    eventually("all groups have caught up", async || {
        let list = node.host().admin.get("/v1/consumers").await.ok();
        let groups = list["consumers"].as_array().expect("groups");
        groups.iter().all(|group| group["behind"] == "0").then_some(()).ok_or(list.to_string())
    })
    .await;
}

async fn deploy_unverified(node: &CountedNode, digest: &str) {
    let request = json!({"modules": [digest], "verify": "NONE"});
    node.host().admin.post("/v1/revisions", &request).await.ok();
}

async fn upload_same_code(node: &CountedNode, version: u8) -> String {
    let uploaded = node.host().upload_bytes(files::another_version(GUEST, version)).await.ok();
    uploaded["digest"].as_str().expect("a digest").to_owned()
}

fn list_queries(work: DatabaseWork) -> u64 {
    work.with("stead_rows_").with("DESC").statements()
}

#[tokio::test]
async fn a_write_runs_only_the_live_list_that_it_changes() {
    let node = node_with_list(FEW_SHARDS).await;
    let mut lists = Vec::new();
    for count in [10, 100] {
        open_lists(&node, &mut lists, count).await;
        let own = lists.last_mut().expect("a list");
        let writes = async {
            for events in 1..=ROUNDS {
                add(node.services(), "Orders", count - 1, 1).await;
                own.shows(events).await;
            }
        };
        let queries = list_queries(node.count(writes).await.logged(&format!("{count} lists")));
        assert!(
            (ROUNDS..=2 * ROUNDS).contains(&queries),
            "{ROUNDS} writes beside {count} lists ran {queries} queries"
        );
    }
}

#[tokio::test]
async fn idle_live_lists_cost_no_statements_of_their_own() {
    let node = node_with_list(FEW_SHARDS).await;
    let mut lists = Vec::new();
    let mut costs = Vec::new();
    for count in [10, 100] {
        open_lists(&node, &mut lists, count).await;
        let idle = async { assert!(lists[0].0.is_silent(LIVE_VIEW_LOOK_EVERY).await) };
        costs.push(node.count(idle).await.logged(&format!("{count} lists")).data_statements());
    }
    assert!(costs[1] <= costs[0] + 20, "statements of 10 and 100 idle lists: {costs:?}");
}

#[tokio::test]
async fn views_and_consumers_do_nothing_for_the_writes_of_another_type() {
    const ORDERS: u64 = 8;
    let node = CountedNode::start(FEW_SHARDS).await;
    let mut costs = Vec::new();
    for readers in [0, 1, 5] {
        node.host().deploy_file(with_wallet_readers(readers).path()).await;
        node.fill(0..ORDERS, 1).await;
        wallets_are_read(&node, readers).await;
        let writes = async |_| {
            for tenant in 0..ORDERS {
                add(node.services(), "Orders", tenant, 1).await;
                tokio::time::sleep(BETWEEN_REQUESTS).await;
            }
        };
        let title = format!("{readers} views and consumers");
        costs.push(cheapest(&node, &title, DatabaseWork::data_statements, writes).await);
    }
    assert!(
        costs.iter().all(|cost| (ORDERS..=costs[0] * 3 / 2).contains(cost)),
        "statements of {ORDERS} writes beside 0, 1 and 5 views and consumers: {costs:?}"
    );
}

#[tokio::test]
async fn a_new_view_of_an_empty_or_quiet_type_fetches_no_events_of_other_types() {
    let node = CountedNode::start(FEW_SHARDS).await;
    node.host().deploy_file(with_wallet_readers(0).path()).await;
    // The first view finds no wallet, and the second finds one.
    for (views, orders) in [(1, 10), (2, 50)] {
        node.fill(0..orders, 100).await;
        let module = node.host().upload(with_wallet_readers(views).path()).await;
        let built = async {
            deploy_unverified(&node, &module).await;
            wallets_are_read(&node, views).await;
        };
        let work = node.count(built).await.logged(&format!("{orders} orders"));
        let fetched = work.with(READS_EVENTS).with("data").rows();
        assert!(
            (1..=200).contains(&fetched),
            "view {views} and its consumer have fetched {fetched} events"
        );
    }
}

#[tokio::test]
async fn the_verification_of_a_quiet_type_does_not_search_the_events_of_other_types() {
    let node = CountedNode::start(FEW_SHARDS).await;
    node.host().deploy_file(with_wallet_readers(0).path()).await;
    add(node.services(), "Wallets", 0, 1).await;
    let mut costs = Vec::new();
    for (version, events) in [(1, 25), (2, 225)] {
        node.fill(0..20, events).await;
        let request = json!({"modules": [upload_same_code(&node, version).await]});
        let verified = async {
            let report = node.host().admin.post("/v1/modules:verify", &request).await.text();
            assert!(report.contains(r#""journals":"21""#), "{report}");
        };
        let work = node.count(verified).await.logged(&format!("version {version}"));
        costs.push(work.with(READS_EVENTS).statements());
    }
    assert!(costs[1] <= costs[0] + 40, "statements beside 500 and 5,000 events: {costs:?}");
}

#[tokio::test]
async fn a_deploy_that_changes_no_row_rereads_entities_in_batches() {
    let node = node_with_list(FEW_SHARDS).await;
    let mut costs = Vec::new();
    for (version, added) in [(1, 0..200), (2, 200..600)] {
        let orders = added.end;
        node.fill(added, 1).await;
        caught_up(&node).await;
        let module = upload_same_code(&node, version).await;
        let compared = async {
            deploy_unverified(&node, &module).await;
            eventually("all events are read again", async || {
                let fetched = node.so_far().await.with(READS_EVENTS).with("data").rows();
                (fetched >= orders).then_some(()).ok_or(format!("only {fetched} are"))
            })
            .await;
        };
        let work = node.count(compared).await.logged(&format!("{orders} orders"));
        costs.push(work.with(READS_EVENTS).with("data").statements());
    }
    assert!(costs[1] <= costs[0] + 40, "statements for 200 and 600 orders: {costs:?}");
}

#[tokio::test]
async fn queries_are_within_their_budgets_with_few_shards_and_with_many() {
    let mut faults = Vec::new();
    for shards in [FEW_SHARDS, DEFAULT_SHARDS] {
        let node = node_with_list(shards).await;
        let services = node.services();
        node.fill(0..50, 1).await;
        caught_up(&node).await;
        let plain = async |_| assert_eq!(listed(services, "plain", 0).await, 1);
        let fresh = async |_| assert_eq!(listed(services, "fresh", 0).await, 1);
        let own_write = async |round| {
            let token = add(services, "Orders", 0, 1).await.expect("a token");
            let reader = services.with_header(WRITE_TOKEN, &token);
            assert_eq!(listed(&reader, "plain", 0).await, 1 + round);
        };
        let plain = cheapest(&node, "plain", DatabaseWork::statements, plain).await;
        let fresh = cheapest(&node, "fresh", DatabaseWork::pages, fresh).await;
        let own_write = cheapest(&node, "own write", DatabaseWork::statements, own_write).await;
        for (what, cost, budget) in [
            ("statements of a query", plain, 1),
            ("pages of a fresh query", fresh, 100),
            ("statements of a write, and of the query with its token", own_write, 5),
        ] {
            if !(1..=budget).contains(&cost) {
                faults
                    .push(format!("{what}, with {shards} shards: {cost}; the budget is {budget}"));
            }
        }
    }
    assert!(faults.is_empty(), "\n{}", faults.join("\n"));
}
