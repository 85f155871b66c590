//! The declared rates and concurrency of methods.

mod waits;

use std::process::Stdio;

use futures_util::future::join_all;
use percent_encoding::percent_decode_str;
use serde_json::json;
use stead_tests::eventually::becomes;
use stead_tests::host::Options;
use stead_tests::rates::{GUEST, Provider, STALLED, checkout_state, send, start_checkout};
use stead_tests::{Client, Host, files};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::process::Command;

const REMIND: &str = "/rates.v1.Payments/Remind";

/// An effect has one attempt there.
pub async fn start() -> (Host, Provider) {
    let host = Options::default().env("STEAD_EFFECT_TRIES", "1").start().await;
    let provider = Provider::start().await;
    provider.deploy(&host, &files::guest(GUEST)).await.ok();
    (host, provider)
}

async fn waiting(host: &Host, calls: u32) {
    becomes("the waiting calls", calls.into(), async || host.metric("stead_limit_waiting").await)
        .await;
}

#[tokio::test]
async fn effects_steps_clients_and_bulk_together_stay_within_a_limit() {
    let (host, provider) = start().await;
    send(&host.services, "shop", "", "Charge", 10).await;
    start_checkout(&host.services, "step", "", "Charge").await;
    let patient = host.services.with_header("connect-timeout-ms", "600000");
    let order = json!({"id": "client"});
    for response in
        join_all((0..5).map(|_| patient.post("/rates.v1.Payments/Charge", &order))).await
    {
        response.ok();
    }
    let lines = host.dir().join("orders.csv");
    std::fs::write(&lines, "id\nb1\nb2\nb3\nb4\nb5\nb6\nb7\nb8\n").expect("a file");
    let lines = lines.to_str().expect("a path");
    let ended = host.stead(&["bulk", "Payments/Charge", lines, "--attempts", "1"]).await.ok();
    assert!(!ended.stderr.contains("resource_exhausted"), "a wait is no error: {ended:?}");
    becomes("the requests", 24, async || provider.ids("").len()).await;
    becomes("the step", json!("COMPLETED"), async || checkout_state(&host.services, "step").await)
        .await;
    provider.assert_within_limit();
}

#[tokio::test]
async fn a_daily_limit_holds_across_a_kill_until_a_deploy_raises_it() {
    let (host, provider) = start().await;
    send(&host.services, "shop", "ada", "Remind", 5).await;
    becomes("the requests", 2, async || provider.ids("").len()).await;
    becomes("the effects in memory", 0.0, async || host.metric("stead_outbox_effects").await).await;
    let host = host.kill_and_restart().await;
    waiting(&host, 3).await;

    let refused = host.services.post(REMIND, &json!({"id": "client", "tenant": "ada"})).await;
    assert!(refused.text().contains("google.rpc.RetryInfo"), "{}", refused.text());
    let said = refused.refused(429, "resource_exhausted");
    assert!(said.contains("Payments/Remind is at its limit (2/d, by tenant)"), "{said}");
    assert!(!host.metrics().await.contains("result=\"resource_exhausted\"} 1"));
    let top = host.stead(&["top", "--once"]).await.ok().stdout;
    let line = top.lines().find(|line| line.contains("2/d, by tenant")).expect("the limit");
    let cells: Vec<_> = line.split_whitespace().take(4).collect();
    assert_eq!(cells, ["rates.v1.Payments/Remind", "0", "3", "0"], "{top}");
    assert_eq!(provider.ids(""), ["shop-0", "shop-1"]);

    let wrong = provider.deploy(&host, files::renamed(GUEST, "2/24h", "2/day").path()).await;
    let fault = "Payments.Remind: in (stead.limit), the rate \"2/day\" must be like";
    assert!(wrong.code != 0 && wrong.stderr.contains(fault), "{}", wrong.stderr);
    provider.deploy(&host, files::renamed(GUEST, "2/24h", "4/24h").path()).await.ok();
    becomes("the requests", 4, async || provider.ids("").len()).await;
    waiting(&host, 1).await;
}

#[tokio::test]
async fn status_shows_waiting_work_and_since_when_it_counts_drops() {
    let (host, provider) = start().await;
    send(&host.services, "shop", "ada", "Remind", 5).await;
    becomes("the requests", 2, async || provider.ids("").len()).await;
    start_checkout(&host.services, "step", "ada", "Remind").await;
    let lines = async || {
        let text = host.stead(&["status"]).await.ok().stdout;
        let lines = text.lines().filter_map(|line| line.strip_prefix("waiting: "));
        lines.collect::<Vec<_>>().join("; ")
    };
    let expected = "effects and steps: 4; calls behind the limit of rates.v1.Payments/Remind: 4; \
                    open workflows of rates.v1.Checkouts: 1";
    becomes("the waiting work", expected.to_owned(), lines).await;

    let status = async |host: &Host| host.stead(&["status", "--format", "json"]).await.ok().json();
    let before = status(&host).await;
    let host = host.kill_and_restart().await;
    let after = status(&host).await;
    assert_eq!(after["waiting"][0]["subject"], "effects", "{after}");
    assert_eq!(after["waiting"][0]["count"], 4, "{after}");
    assert_ne!(after["dropped_since_time"], before["dropped_since_time"]);
}

#[tokio::test]
async fn a_backlog_delays_no_other_value_or_method_and_no_value_is_stored() {
    let (host, provider) = start().await;
    // More bytes than the effects of an entity type may have in memory.
    let order = json!({"id": "shop", "tenant": "ada", "method": "Remind", "count": 10, "padding": "A".repeat(120_000)});
    for _ in 0..60 {
        host.services.post("/rates.v1.Shops/Send", &order).await.ok();
    }
    send(&host.services, "shop", "alan", "Remind", 2).await;
    send(&host.services, "shop", "ada", "Free", 3).await;
    becomes("the requests", 7, async || provider.ids("").len()).await;
    waiting(&host, 598).await;
    host.admin.post("/v1/entities/shop/shop:erase", &json!({})).await.ok();
    waiting(&host, 0).await;

    let tenant = "grace@example.com";
    host.services.post(REMIND, &json!({"id": "client", "tenant": tenant})).await.ok();
    let stopped = host.kill();
    let mut grep = Command::new("grep");
    let found = grep.args(["-rq", tenant]).arg(stopped.data()).status().await;
    assert_eq!(found.expect("grep runs").code(), Some(1));
}

#[tokio::test]
async fn the_waiting_step_of_a_stopped_workflow_is_never_called() {
    let (host, provider) = start().await;
    send(&host.services, "shop", "ada", "Remind", 2).await;
    becomes("the requests", 2, async || provider.ids("").len()).await;
    start_checkout(&host.services, "forwarded", "ada", "Forward").await;
    becomes("the forward waits", true, async || {
        host.metric("stead_limit_deferred_total").await > 0.0
    })
    .await;
    for id in ["cancelled", "terminated", "kept"] {
        start_checkout(&host.services, id, "ada", "Remind").await;
    }
    waiting(&host, 3).await;
    for id in ["forwarded", "kept"] {
        let path = format!("/v1/workflows/checkout/{id}");
        let step = async || host.admin.get(&path).await.ok()["steps"][0]["state"].clone();
        becomes(id, json!("WAITING"), step).await;
    }
    for (id, verb) in
        [("cancelled", "cancel"), ("terminated", "terminate"), ("forwarded", "cancel")]
    {
        host.admin.post(&format!("/v1/entities/checkout/{id}:{verb}"), &json!({})).await.ok();
        becomes(id, json!("FAILED"), async || checkout_state(&host.services, id).await).await;
    }
    waiting(&host, 1).await;
    provider.deploy(&host, files::renamed(GUEST, "2/24h", "9/24h").path()).await.ok();
    becomes("the step", json!("COMPLETED"), async || checkout_state(&host.services, "kept").await)
        .await;
    // The shop has run before it forwarded.
    assert_eq!(provider.ids(""), ["kept", "shop-0", "shop-1", "undo-forwarded"]);
}

#[tokio::test]
async fn the_step_of_a_terminated_workflow_does_not_begin_again_after_a_kill() {
    let (host, provider) = start().await;
    start_checkout(&host.services, STALLED, "", "Free").await;
    becomes("the requests", 1, async || provider.ids("").len()).await;
    host.admin.post(&format!("/v1/entities/checkout/{STALLED}:terminate"), &json!({})).await.ok();
    let host = host.kill_and_restart().await;
    becomes("the step", json!(null), async || {
        host.entity("checkout", STALLED).await["effects"][0].clone()
    })
    .await;
    assert_eq!(provider.ids(""), [STALLED]);
}

#[tokio::test]
async fn the_limit_of_an_entity_counts_every_caller_but_no_retry() {
    const SEND_CODE: &str = "/rates.v1.Shops/SendCode";
    let (host, provider) = start().await;
    let (keyed, ada) = (host.services.with_header("idempotency-key", "k"), json!({"id": "ada-0"}));
    for client in [&keyed, &keyed, &host.services, &keyed] {
        client.post(SEND_CODE, &ada).await.ok();
    }
    host.services.post(SEND_CODE, &ada).await.refused(429, "resource_exhausted");
    host.services.post(SEND_CODE, &json!({"id": "alan"})).await.ok();
    send(&host.services, "ada", "", "SendCode", 1).await;
    start_checkout(&host.services, "ada-0", "", "SendCode").await;
    host.services.post("/rates.v1.Shops/SendCodeSoon", &ada).await.ok();
    becomes("the timer waits", true, async || {
        host.entity("shop", "ada-0").await["timers"].to_string().contains("is at its limit")
    })
    .await;
    waiting(&host, 2).await;
    becomes("the requests", 2, async || provider.ids("ada").len()).await;
    provider.deploy(&host, files::renamed(GUEST, "2/12h", "4/12h").path()).await.ok();
    becomes("the requests", 4, async || provider.ids("ada").len()).await;
}

#[tokio::test]
async fn limits_follow_the_clock_of_a_test_host() {
    const HOUR_MS: u64 = 3_600_000;
    let provider = Provider::start().await;
    let mut command = Command::new(files::binary());
    command.arg("test-host").env("STEAD_CACHE", files::cache());
    let mut host = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("it starts");
    let mut stdin = host.stdin.take().expect("stdin");
    let mut lines = BufReader::new(host.stdout.take().expect("stdout")).lines();
    let mut ask = async |request: serde_json::Value| {
        stdin.write_all(format!("{request}\n").as_bytes()).await.expect("it reads");
        let line = lines.next_line().await.expect("it writes").expect("a line");
        assert!(line.starts_with("ok "), "{line}");
        percent_decode_str(&line).decode_utf8_lossy().into_owned()
    };
    let (module, origin) = (files::guest(GUEST), &provider.origin);
    let started = ask(
        json!({"start": {"module": module, "allow": [origin], "settings": {"PROVIDER": origin}}}),
    )
    .await;
    let services = Client::new(started.split(' ').nth(1).expect("a URL"));

    send(&services, "effect", "ada", "Remind", 5).await;
    for number in 0..3 {
        start_checkout(&services, &format!("step{number}"), "alan", "Forward").await;
        services.post("/rates.v1.Shops/Note", &json!({"id": "event"})).await.ok();
    }
    for (by_ms, calls) in [
        (0, [2, 2, 1]),
        (HOUR_MS * 3 / 2, [2, 2, 2]),
        (HOUR_MS * 45 / 2 - 1, [2, 2, 3]),
        (1, [4, 3, 3]),
        (24 * HOUR_MS, [5, 3, 3]),
    ] {
        ask(json!({"advance": by_ms})).await;
        assert_eq!(["effect", "step", "event"].map(|it| provider.ids(it).len()), calls, "{by_ms}");
    }
    for method in ["SendCode", "SendCode", "SendCodeSoon"] {
        services.post(&format!("/rates.v1.Shops/{method}"), &json!({"id": "timer"})).await.ok();
    }
    for (by_ms, calls) in [(11 * HOUR_MS, 2), (3 * HOUR_MS, 3)] {
        ask(json!({"advance": by_ms})).await;
        assert_eq!(provider.ids("timer").len(), calls);
    }
    drop(stdin);
    assert!(host.wait().await.expect("it ends").success());
}
