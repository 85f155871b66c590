//! What a wait for a limit means for skips, signals, atomic commands and forwards.

use serde_json::{Value, json};
use stead_common::testing::PATIENCE;
use stead_tests::eventually::becomes;
use stead_tests::rates::{GUEST, HELD, start_checkout};
use stead_tests::{Host, files};

use crate::node::rates::{start, waiting};

const START: &str = "/rates.v1.Dinners/Start";
const ANNOUNCE: &str = "/rates.v1.Parties/Announce";

async fn tell(host: &Host, service: &str, sender: &str, dinner: &str, calls: &str) {
    let order = json!({"id": sender, "tenant": dinner, "method": calls});
    host.services.post(&format!("/rates.v1.{service}/Tell"), &order).await.ok();
}

async fn dead_letters(host: &Host, count: usize) -> Vec<Value> {
    let list = async || {
        let listed = host.admin.get("/v1/deadLetters").await.ok();
        listed["deadLetters"].as_array().cloned().unwrap_or_default()
    };
    becomes("the dead letters", count, async || list().await.len()).await;
    list().await
}

async fn dropped_signals(host: &Host, reason: &str, count: u32) {
    let line = format!("stead_dropped_work_total{{work=\"signal\",reason=\"{reason}\"}} {count}");
    becomes(&line, true, async || host.metrics().await.contains(&line)).await;
}

#[tokio::test]
async fn a_compensation_that_is_skipped_while_it_waits_is_not_called() {
    let (host, provider) = start().await;
    host.services.post("/rates.v1.Payments/Remind", &json!({"id": "other"})).await.ok();
    host.services.post(START, &json!({"id": "spoilt"})).await.ok();
    becomes("the first attempt", 1, async || provider.ids("refused").len()).await;
    waiting(&host, 1).await;
    host.stead(&["workflows", "skip", "Dinners", "spoilt", "--reason", "by hand"]).await.ok();
    provider.deploy(&host, files::renamed(GUEST, "2/24h", "3/24h").path()).await.ok();
    becomes("the requests", 2, async || provider.ids("refused").len()).await;
    assert_eq!(provider.ids("refused"), ["refused-cook", "refused-serve"]);
}

#[tokio::test]
async fn signals_wait_in_order_for_a_limited_start_through_a_kill_and_a_deploy() {
    let (host, provider) = start().await;
    host.services.post(START, &json!({"id": "first"})).await.ok();
    tell(&host, "Parties", "ada", "killed", "Start 1 2").await;
    let host = host.kill_and_restart().await;
    tell(&host, "Heralds", "", "action", "Start 1 2").await;
    tell(&host, "Parties", "ada", "shared", "Start").await;
    waiting(&host, 3).await;
    tell(&host, "Parties", "alan", "shared", "1 2").await;
    provider.deploy(&host, files::renamed(GUEST, "1/17h", "9/17h").path()).await.ok();
    becomes("the reports", 3, async || provider.ids("").len()).await;
    assert_eq!(provider.ids(""), ["action-1-2", "killed-1-2", "shared-1-2"]);
}

#[tokio::test]
async fn a_signal_that_no_workflow_takes_is_a_dead_letter_or_counts_as_dropped() {
    let (host, _provider) = start().await;
    let toast = async || {
        tell(&host, "Parties", "ada", "late", "1").await;
        tell(&host, "Heralds", "", "late", "2").await;
    };
    toast().await;
    for letter in dead_letters(&host, 2).await {
        host.stead(&["dead-letters", "drop", letter["id"].as_str().expect("an id")]).await.ok();
    }
    dropped_signals(&host, "operator", 2).await;

    host.services.post(START, &json!({"id": "late"})).await.ok();
    host.admin.post("/v1/entities/dinner/late:terminate", &json!({})).await.ok();
    toast().await;
    dropped_signals(&host, "cancellation", 2).await;
    tell(&host, "Parties", "ada", "late", "PassOn").await;
    tell(&host, "Heralds", "", "late", "PassOn").await;
    dropped_signals(&host, "cancellation", 4).await;
    host.admin.post("/v1/entities/dinner/late:erase", &json!({})).await.ok();
    toast().await;
    dropped_signals(&host, "erasure", 2).await;
}

#[tokio::test]
async fn a_cancellation_that_comes_before_the_start_is_a_dead_letter() {
    let (host, _provider) = start().await;
    tell(&host, "Parties", "ada", "early", "Abort").await;
    tell(&host, "Heralds", "", "early", "Abort").await;
    for letter in dead_letters(&host, 2).await {
        assert!(letter.to_string().contains("no workflow to cancel"), "{letter}");
    }
}

#[tokio::test]
async fn an_atomic_command_takes_all_of_its_permits_or_none() {
    let (host, _provider) = start().await;
    let call = async |method: &str, id: &str, count: u32| {
        let order = json!({"id": id, "tenant": "taken", "method": "Plan", "count": count});
        host.services.post(&format!("/rates.v1.Parties/{method}"), &order).await
    };
    call("Tell", "ada", 4).await.ok();
    let letter = dead_letters(&host, 1).await[0].to_string();
    assert!(letter.contains("can never fit its limit (3/7h)"), "{letter}");

    call("Plan", "ada", 2).await.ok();
    // More often than the command's own limit allows.
    for _ in 0..3 {
        let said = call("Plan", "ada", 2).await.refused(429, "resource_exhausted");
        assert!(said.contains("Invite is at its limit"), "{said}");
    }
    call("Plan", "ada", 1).await.ok();
    call("Invite", "ada", 0).await.refused(429, "resource_exhausted");

    // Permits are taken in the order of their hashes, so some of these come before the used one.
    call("Seat", "taken", 0).await.ok();
    for id in ["a", "b", "c", "d", "e", "f"] {
        call("Pair", id, 0).await.refused(429, "resource_exhausted");
        call("Seat", &format!("{id}-guest"), 0).await.ok();
    }
}

#[tokio::test]
async fn a_retry_that_forwards_again_counts_against_the_limit() {
    let (host, provider) = start().await;
    let keyed = host.services.with_header("idempotency-key", "k");
    let ada = json!({"id": "ada"});
    keyed.post(ANNOUNCE, &ada).await.ok();
    keyed.post(ANNOUNCE, &ada).await.ok();
    let said = keyed.post(ANNOUNCE, &ada).await.refused(429, "resource_exhausted");
    assert!(said.contains("has run, but a retry forwards again"), "{said}");
    assert_eq!(provider.ids(""), ["ada", "ada"]);
}

#[tokio::test]
async fn a_forward_keeps_its_place_in_a_concurrency_when_the_caller_leaves() {
    let (host, provider) = start().await;
    let held = json!({"id": HELD});
    tokio::select! {
        _ = host.services.post(ANNOUNCE, &held) => panic!("the provider holds it"),
        _ = becomes("the request", 1, async || provider.ids("").len()) => {}
    }
    let next = json!({"id": "next"});
    let impatient = host.services.with_header("connect-timeout-ms", "2000");
    impatient.post(ANNOUNCE, &next).await.refused(429, "resource_exhausted");
    provider.release.notify_one();
    host.services.post(ANNOUNCE, &next).await.ok();
}

#[tokio::test]
async fn a_call_that_a_stopping_node_refuses_is_no_attempt() {
    let (host, provider) = start().await;
    start_checkout(&host.services, HELD, "", "Free").await;
    becomes("the step", 1, async || provider.ids(HELD).len()).await;
    // This action keeps the node from ending before the compensation is due.
    let held = json!({"id": HELD});
    tokio::select! {
        _ = host.services.post("/rates.v1.Payments/Free", &held) => panic!("the provider holds it"),
        _ = becomes("the action", 2, async || provider.ids(HELD).len()) => {}
    }
    host.services.post("/rates.v1.Checkouts/Abort", &held).await.ok();
    host.signal(libc::SIGTERM);
    let listens = async || tokio::net::TcpStream::connect(host.services.address()).await.is_ok();
    becomes("whether it listens", false, listens).await;
    provider.release.notify_one();
    let host = host.stopped(PATIENCE).await.start().await;
    let log = host.log();
    assert!(!log.contains("a retry on another node"), "{log}");
    becomes("the compensation", false, async || provider.ids("undo").is_empty()).await;
}

#[tokio::test]
async fn a_terminated_workflow_shows_the_compensations_that_had_not_begun() {
    let (host, provider) = start().await;
    host.services.post(START, &json!({"id": "spoilt"})).await.ok();
    becomes("the first attempt", false, async || provider.ids("refused").is_empty()).await;
    host.admin.post("/v1/entities/dinner/spoilt:terminate", &json!({})).await.ok();
    let shown = host.stead(&["workflows", "show", "Dinners", "spoilt"]).await.ok().stdout;
    assert!(shown.contains("1 compensation that had not begun"), "{shown}");
}

#[tokio::test]
async fn a_deploy_warns_that_a_concurrency_does_not_bound_running_workflows() {
    let (host, provider) = start().await;
    // The encoded option becomes `rate: "1/d" concurrency: 1`.
    let module = files::renamed(GUEST, "\x051/17h", "\x031/d\x10\x01");
    let said = provider.deploy(&host, module.path()).await.ok().stderr;
    assert!(said.contains("not the workflows that are running"), "{said}");
}
