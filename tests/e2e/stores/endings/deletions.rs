//! Deletion and expiry beside commands, consumers, forks and workflows.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::join_all;
use serde_json::{Value, json};
use stead_tests::endings::{Of, Site, on_both_stores, text};
use stead_tests::eventually::{becomes, eventually};
use stead_tests::rng::Rng;

use super::{NO_GRACE, is_refused};

const IDLE_MS: u64 = 10;
const DAY_MS: u64 = 86_400_000;

#[tokio::test]
async fn a_command_lands_before_or_after_a_deletion_or_an_expiry() {
    let seed = Rng::from_env().number();
    on_both_stores(async |kind| {
        let site = Site::start(kind, &[]).await;
        races_with_deletions(&site).await;
        races_with_expiry(&site, seed).await;
    })
    .await;
}

async fn races_with_deletions(site: &Site) {
    let of = Of("Files", "contested");
    let write = async |writer: usize| {
        let mut replies = Vec::new();
        for number in 0..25 {
            let word = format!("{writer}.{number};");
            replies.push((word.clone(), site.run(of, &[&format!("emit:{word}")]).await));
        }
        replies
    };
    let is_writing = Cell::new(true);
    let writers = join_all((0..4).map(write)).inspect(|_| is_writing.set(false));
    let deletions = async {
        while is_writing.get() {
            let answer = site.delete(of).await;
            assert!(answer.status == 200 || answer.status == 404, "{}", answer.text());
        }
    };
    let (replies, ()) = tokio::join!(writers, deletions);
    let events = site.stored(of).await;
    assert!(events.len() > 101, "no deletion came between the commands");
    let state = agrees(&events, replies.concat());
    assert_eq!(site.reloaded(of).await, state);
    site.row_becomes(Of("FileView", of.1), Some(state.as_str()).filter(|it| !it.is_empty())).await;
}

/// Each entity is written at about the pace at which it expires.
async fn races_with_expiry(site: &Site, seed: u64) {
    let (expire, has_raced) = (format!("expire:{IDLE_MS}"), Cell::new(false));
    let write = async |writer: u64| {
        let (id, mut rng) = (format!("idle-{writer}"), Rng::new(seed ^ writer));
        let (mut replies, mut lives) = (Vec::new(), 0);
        while lives < 2 && replies.len() < if has_raced.get() { 100 } else { 900 } {
            let word = format!("{};", replies.len());
            let reply = site.run(Of("Files", &id), &[&format!("emit:{word}"), &expire]).await;
            lives += usize::from(reply == word);
            has_raced.set(has_raced.get() || lives == 2);
            replies.push((word, reply));
            tokio::time::sleep(Duration::from_millis(rng.below(IDLE_MS * 8))).await;
        }
        site.is_deleted_soon(Of("Files", &id)).await;
        let events = site.stored(Of("Files", &id)).await;
        for pair in events.windows(2).filter(|pair| is_tombstone(&pair[1])) {
            let idle_ms = (ms_of_day(&pair[1]) + DAY_MS - ms_of_day(&pair[0])) % DAY_MS;
            assert!(idle_ms >= IDLE_MS, "it expired after a write that renewed it: {pair:?}");
        }
        assert_eq!(agrees(&events, replies), "");
        lives
    };
    let lives = join_all((0..16).map(write)).await;
    assert!(lives.contains(&2), "no expiry came between the commands");
}

fn is_tombstone(event: &Value) -> bool {
    event["type"] != "endings.v1.Written"
}

fn ms_of_day(event: &Value) -> u64 {
    let time = event["time"].as_str().and_then(|it| it.split_once('T')).expect("a time").1;
    let parts =
        time.trim_end_matches('Z').split(':').map(|it| it.parse::<f64>().expect("a number"));
    (parts.fold(0.0, |seconds, part| seconds * 60.0 + part) * 1_000.0).round() as u64
}

/// Each word must be stored once, and its reply must be the state at that event. Returns the last state.
#[track_caller]
fn agrees(events: &[Value], replies: Vec<(String, String)>) -> String {
    let (mut state, mut states) = (String::new(), BTreeMap::new());
    for event in events {
        if is_tombstone(event) {
            state.clear();
        } else {
            state += &text(&event["json"]);
            assert_eq!(states.insert(text(&event["json"]), state.clone()), None);
        }
    }
    assert_eq!(states, replies.into_iter().collect());
    state
}

#[tokio::test]
async fn a_purge_spares_what_receipts_consumers_forks_and_workflows_need() {
    on_both_stores(async |kind| {
        let site = Site::start(kind, NO_GRACE).await;
        tokio::join!(
            a_repeated_request_brings_nothing_back(&site),
            live_callers_hear_of_it(&site),
            a_consumer_that_lags_loses_nothing(&site),
            a_fork_outlives_its_source(&site),
            a_workflow_runs_again(&site),
            a_workflow_is_kept_until_after_its_end(&site),
        );
        a_stopped_consumer_loses_nothing(&site).await;
    })
    .await;
}

async fn a_repeated_request_brings_nothing_back(site: &Site) {
    for service in ["Files", "Notes"] {
        let of = Of(service, "repeated");
        let once = site.services.with_header("idempotency-key", "first");
        let (path, body) =
            (format!("/endings.v1.{service}/Run"), json!({"id": of.1, "steps": ["emit:a"]}));
        let first = once.post(&path, &body).await.ok();
        site.delete(of).await.ok();
        assert_eq!(once.post(&path, &body).await.ok(), first);
        site.purges_pass().await;
        site.keeps_only(of, "").await;
        assert_eq!(once.post(&path, &body).await.ok(), first);
        assert!(!site.exists(of).await);
        assert_eq!(site.reloaded(of).await, "");
    }
}

async fn live_callers_hear_of_it(site: &Site) {
    let of = Of("Files", "watched");
    site.run(of, &["emit:here"]).await;
    let mut lines = site.services.lines("/files/watched/live", &[]).await;
    let mut next = async || loop {
        let line = lines.next().await.expect("a line");
        if let Some(start) = line.find('{') {
            break line[start..].to_owned();
        }
    };
    assert!(next().await.contains("here"));
    site.delete(of).await.ok();
    assert!(next().await.contains(r#""text":"""#));
}

async fn ledger_becomes(site: &Site, id: &str, wanted: &str) {
    let state = async || site.run(Of("Ledgers", id), &[]).await;
    becomes(&format!("the ledger {id}"), wanted.to_owned(), state).await;
}

async fn a_consumer_that_lags_loses_nothing(site: &Site) {
    let [late, erased, idle] = ["late", "erased", "idle"].map(|id| Of("Letters", id));
    site.run(Of("Ledgers", idle.1), &["emit:open;"]).await;
    site.run(idle, &["emit:one;", "expire:1"]).await;
    site.run(late, &["emit:one;", "emit:two;", "delete"]).await;
    site.run(erased, &["emit:secret;"]).await;
    site.waits_because("letter/audit has not read their events yet").await;
    assert_eq!(site.stored_text(late).await, "one;two;");

    // Only an operator's decision takes events from it.
    let report = site.act(erased, "erase", json!({})).await.ok();
    assert!(report["beyondReach"].to_string().contains("letter/audit"), "{report}");
    site.run(Of("Ledgers", late.1), &["emit:open;"]).await;
    ledger_becomes(site, late.1, "open;one;two;Deleted;").await;
    site.run(Of("Ledgers", erased.1), &["emit:open;"]).await;
    ledger_becomes(site, erased.1, "open;Erased;").await;
    ledger_becomes(site, idle.1, "open;one;Expired;").await;
    site.keeps_only(late, "").await;
}

async fn a_stopped_consumer_loses_nothing(site: &Site) {
    let [kept, dropped] = ["kept", "dropped"].map(|id| Of("Letters", id));
    site.run(Of("Ledgers", kept.1), &["emit:open;"]).await;
    site.stop_readers().await;
    site.run(kept, &["emit:one;", "delete"]).await;
    site.waits_because("letter/audit has not read their events, and is not deployed").await;
    site.deploy_variant("", &[]).await.ok();
    ledger_becomes(site, kept.1, "open;one;Deleted;").await;

    site.deploy_variant("leaner", &["method-removed"]).await.ok();
    site.run(dropped, &["emit:one;", "delete"]).await;
    site.purges_pass().await;
    assert_eq!(site.stored_text(dropped).await, "one;");
    site.admin.post("/v1/consumers:delete", &json!({"group": "letter/audit"})).await.ok();
    site.keeps_only(dropped, "").await;
    site.keeps_only(kept, "").await;
}

async fn a_fork_outlives_its_source(site: &Site) {
    let [source, fork] = ["source", "fork"].map(|id| Of("Files", id));
    site.count(source, 1..=3).await;
    site.act(source, "fork", json!({"newId": fork.1, "at": 2})).await.ok();
    site.delete(source).await.ok();
    let late = site.act(source, "fork", json!({"newId": "late", "at": 2})).await;
    is_refused(late, "failed_precondition", &["deleted"]);
    site.waits_because("forks need their events").await;
    assert_eq!(site.run(fork, &["emit:own;"]).await, "1;2;own;");
    assert_eq!(site.reloaded(fork).await, "1;2;own;");
    site.row_becomes(Of("FileView", fork.1), Some("1;2;own;")).await;
    site.row_becomes(Of("FileView", source.1), None).await;
    site.delete(fork).await.ok();
    site.keeps_only(source, "").await;
}

async fn completes(site: &Site, of: Of<'_>) {
    let state = async || site.get(of).await.json()["state"].clone();
    becomes(&format!("the state of {of:?}"), json!("COMPLETED"), state).await;
}

/// The ledger has a receipt for each step of the run before.
async fn a_workflow_runs_again(site: &Site) {
    let of = Of("Jobs", "again");
    for run in 1..=3 {
        site.call(of, "Start", &["emit:a;", "emit:b;"]).await.ok();
        completes(site, of).await;
        assert_eq!(site.run(Of("Ledgers", of.1), &[]).await, "a;b;".repeat(run));
        eventually("the workflow is deleted", async || {
            let answer = site.delete(of).await;
            (answer.status == 200).then_some(()).ok_or_else(|| answer.text())
        })
        .await;
        is_refused(site.get(of).await, "not_found", &[]);
        if run == 2 {
            let left = async || site.stored(of).await.len() <= 1;
            becomes("whether the workflow is purged", true, left).await;
        }
    }
}

async fn a_workflow_is_kept_until_after_its_end(site: &Site) {
    let [running, ended, lasting] =
        [Of("Errands", "running"), Of("Errands", "ended"), Of("Jobs", "lasting")];
    site.call(running, "Start", &["wait"]).await.ok();
    site.call(lasting, "Start", &[]).await.ok();
    site.call(ended, "Start", &["emit:done;"]).await.ok();
    site.is_deleted_soon(ended).await;
    assert_eq!(site.run(Of("Ledgers", ended.1), &[]).await, "done;");
    is_refused(site.delete(running).await, "failed_precondition", &["has not ended"]);
    assert_eq!(site.get(running).await.ok()["state"], "RUNNING");
    site.act(running, "terminate", json!({})).await.ok();
    site.is_deleted_soon(running).await;
    assert_eq!(site.get(lasting).await.ok()["state"], "COMPLETED");
}
