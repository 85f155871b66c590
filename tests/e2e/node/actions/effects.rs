//! What the outbox keeps of the effects and results of actions, through kills and erasures.

use serde_json::json;
use stead_tests::cli::stead;
use stead_tests::eventually::{becomes, eventually};
use stead_tests::host::Options;
use stead_tests::rates::{GUEST, HELD, Provider, STALLED, checkout_state, send, start_checkout};
use stead_tests::{Host, files};
use tokio::process::Command;

use crate::node::rates::start;

const PERSONAL: &str = "grace@example.com";

async fn call(host: &Host, path: &str, id: &str, tenant: &str, method: &str) {
    let order = json!({"id": id, "tenant": tenant, "method": method});
    let services = host.services.with_header("stead-consistency", "stored");
    services.post(&format!("/rates.v1.{path}"), &order).await.ok();
}

/// Waits for so many, and returns their ids.
async fn dead_letters(host: &Host, count: usize) -> Vec<String> {
    eventually("the dead letters", async || {
        let list = host.admin.get("/v1/deadLetters").await.ok();
        let all = list["deadLetters"].as_array().into_iter().flatten();
        let ids: Vec<_> = all.filter_map(|it| it["id"].as_str()).map(String::from).collect();
        if ids.len() == count { Ok(ids) } else { Err(format!("not {count}: {list}")) }
    })
    .await
}

/// Returns how many effects and dead letters it has dropped.
async fn erase(host: &Host, entity: &str) -> [u64; 2] {
    let erased = host.admin.post(&format!("/v1/entities/{entity}:erase"), &json!({})).await.ok();
    ["effects", "deadLetters"].map(|field| {
        erased["entities"][0][field].as_str().map_or(0, |it| it.parse().expect("a number"))
    })
}

async fn dropped_by_erasures(host: &Host, work: &str) -> u64 {
    let series = format!("stead_dropped_work_total{{work=\"{work}\",reason=\"erasure\"}} ");
    let metrics = host.metrics().await;
    metrics.lines().find_map(|line| line.strip_prefix(&series)?.parse().ok()).unwrap_or(0)
}

#[tokio::test]
async fn a_kill_during_its_first_attempt_loses_no_effect_of_an_acknowledged_call() {
    let (host, provider) = (Options::default().start().await, Provider::start().await);
    provider.deploy(&host, &files::guest(GUEST)).await.ok();
    for (calls, path) in (1..).zip(["Shops/Note", "Boards/Pin", "Payments/Relay"]) {
        call(&host, path, STALLED, "", "Free").await;
        becomes(path, true, async || provider.ids(STALLED).len() >= calls).await;
    }
    let _host = host.kill_and_restart().await;
    becomes("the second attempts", true, async || provider.ids(STALLED).len() >= 6).await;
}

#[tokio::test]
async fn an_erasure_drops_the_effects_that_actions_have_made_for_the_entity_or_sent_to_it() {
    let (host, _provider) = start().await;
    call(&host, "Shops/Note", "refused", PERSONAL, "Free").await;
    call(&host, "Shops/Forward", "refused", PERSONAL, "Relay").await;
    send(&host.services, "refused", PERSONAL, "Relay", 1).await;
    call(&host, "Boards/Pin", "refused", PERSONAL, "Free").await;
    start_checkout(&host.services, "refused", PERSONAL, "Relay").await;
    call(&host, "Shops/Note", "refused-other", "", "Free").await;
    for path in ["Shops/SendCode", "Shops/SendCode", "Payments/Relay"] {
        call(&host, path, "called", PERSONAL, "SendCode").await;
    }
    dead_letters(&host, 6).await;
    becomes("the effects in memory", 0.0, async || host.metric("stead_outbox_effects").await).await;
    for (entity, dropped) in [
        ("shop/refused", [0, 3]),
        ("board/refused", [0, 1]),
        ("checkout/refused", [0, 1]),
        ("shop/called", [1, 0]),
    ] {
        assert_eq!(erase(&host, entity).await, dropped, "{entity}");
    }
    assert_eq!(dropped_by_erasures(&host, "effect").await, 6);
    let stopped = host.kill();
    let found = Command::new("grep").args(["-rq", PERSONAL]).arg(stopped.data()).status().await;
    assert_eq!(found.expect("grep runs").code(), Some(1));
}

#[tokio::test]
async fn only_what_an_erasure_itself_has_caused_is_stored_after_it() {
    let (host, provider) = start().await;
    send(&host.services, "refused", HELD, "Relay", 1).await;
    becomes("the action runs", 1, async || provider.ids(HELD).len()).await;
    call(&host, "Shops/Close", "refused", "", "Relay").await;
    provider.release.notify_one();
    becomes("the first attempts", 3, async || provider.ids("refused").len()).await;
    becomes("the effects in memory", 0.0, async || host.metric("stead_outbox_effects").await).await;
    // One is from the erasing command, and one from the consumer of the deletion.
    dead_letters(&host, 2).await;
    assert_eq!(erase(&host, "shop/refused").await, [0, 0]);
    // The effect that called the running action, and that action's own.
    becomes("the dropped effects", 2, async || dropped_by_erasures(&host, "effect").await).await;
    let logs = host.stead(&["logs"]).await.ok().stdout;
    assert!(logs.contains("rates.v1.Payments/Free is dropped"), "{logs}");
}

#[tokio::test]
async fn a_consumer_that_erases_its_entity_keeps_its_effects() {
    let (host, _provider) = start().await;
    for (erased, way) in (1..).zip(["erases", "erases-by-effect"]) {
        call(&host, "Shops/Note", &format!("refused-{way}"), way, "Free").await;
        let series = format!("stead_purges_total{{result=\"erased\"}} {erased}");
        becomes(way, true, async || host.metrics().await.contains(&series)).await;
        // The other one is from the consumer of the deletion.
        dead_letters(&host, 2 * erased).await;
    }
    assert_eq!(dropped_by_erasures(&host, "effect").await, 0);
}

#[tokio::test]
async fn an_erasure_names_the_effects_of_an_action_that_has_called_the_entity() {
    let (host, _provider) = start().await;
    call(&host, "Payments/Relay", "refused", "writes", "Free").await;
    let letter = dead_letters(&host, 1).await.remove(0);
    call(&host, "Payments/Relay", "refused-other", "writes", "Free").await;
    dead_letters(&host, 2).await;
    let erased = host.admin.post("/v1/entities/shop/refused:erase", &json!({})).await.ok();
    let named = format!(": the dead letter {letter} for rates.v1.Payments/Free;");
    assert!(erased["beyondReach"].to_string().contains(&named), "{erased}");
    assert!(dead_letters(&host, 3).await.contains(&letter));
}

#[tokio::test]
async fn the_announced_effects_of_an_action_that_crashes_are_named_and_do_not_start() {
    let (host, provider) = start().await;
    let order = json!({"id": "ada", "tenant": "announces"});
    host.services.post("/rates.v1.Payments/Relay", &order).await.refused(500, "internal");
    let logs = host.stead(&["logs"]).await.ok().stdout;
    assert!(logs.contains("its effects for rates.v1.Payments/Free are dropped"), "{logs}");
    assert_eq!(provider.ids(""), [""; 0]);
}

#[tokio::test]
async fn a_paused_store_keeps_the_effects_of_actions_and_replicated_entities() {
    let (original, provider) = start().await;
    let [data, backup, copy] =
        [original.data(), original.dir().join("backup"), original.dir().join("copy")]
            .map(|path| path.display().to_string());
    stead(&["store", "backup", &backup, "--data", &data]).await.ok();
    stead(&["store", "restore", &backup, "--data", &copy, "--paused"]).await.ok();
    let host = Options::default().data(copy.as_ref()).start().await;
    call(&host, "Payments/Relay", "action", "", "Free").await;
    call(&host, "Boards/Pin", "replicated", "", "Free").await;
    call(&host, "Payments/Relay", "synchronous", "waits", "Free").await;
    assert_eq!(provider.ids(""), [""; 0]);
    stead(&["store", "resume", "--data", &copy]).await.ok();
    becomes("the effects", 3, async || provider.ids("").len()).await;
    assert_eq!(provider.ids(""), ["action", "replicated", "synchronous"]);
}

#[tokio::test]
async fn all_dead_letters_are_retried_at_once_and_dropped_only_with_a_yes() {
    let (host, provider) = start().await;
    for _ in 0..3 {
        call(&host, "Shops/Note", "refused", "", "Free").await;
    }
    dead_letters(&host, 3).await;
    let on_all = async |arguments: &[&str]| {
        host.stead(&[&["dead-letters"], arguments, &["--all", "--format=json"]].concat()).await
    };
    let counts = |changed: u64| json!({"matched": 3, "changed": changed, "unchanged": 3 - changed});
    let attempts = provider.ids("").len();
    assert_eq!(on_all(&["retry"]).await.ok().json(), counts(3));
    becomes("the further attempts", 2 * attempts, async || provider.ids("").len()).await;
    dead_letters(&host, 3).await;
    assert_eq!(on_all(&["drop", "--dry-run"]).await.ok().json(), counts(0));
    let unasked = on_all(&["drop"]).await;
    assert!(unasked.code == 2 && unasked.stderr.contains("drop 3 dead letters"), "{unasked:?}");
    assert_eq!(on_all(&["drop", "--yes"]).await.ok().json(), counts(3));
    dead_letters(&host, 0).await;
}

#[tokio::test]
async fn the_retry_of_a_result_that_its_workflow_crashed_on_makes_no_call() {
    const ID: &str = "crashes-late";
    let (host, provider) = start().await;
    start_checkout(&host.services, ID, "", "Free").await;
    let letter = dead_letters(&host, 1).await.remove(0);
    let host = host.kill_and_restart().await;
    provider.deploy(&host, files::renamed(GUEST, ID, "never-breaks").path()).await.ok();
    host.admin.post(&format!("/v1/deadLetters/{letter}:retry"), &json!({})).await.ok();
    becomes(ID, json!("COMPLETED"), async || checkout_state(&host.services, ID).await).await;
    assert_eq!(provider.ids(""), [ID]);
}

#[tokio::test]
async fn an_erasure_advises_compaction_if_gaps_are_not_cleared() {
    let host = Options::default().argument("--clear-gaps=false").start().await;
    Provider::start().await.deploy(&host, &files::guest(GUEST)).await.ok();
    call(&host, "Shops/Note", "ada", PERSONAL, "Free").await;
    let erased = host.admin.post("/v1/entities/shop/ada:erase", &json!({})).await.ok();
    assert!(erased["beyondReach"].to_string().contains("--clear-gaps false"), "{erased}");
}
