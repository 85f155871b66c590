//! Work from before an erasure stores nothing in the erased entity and is not blocked, and endings count what they drop.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::json;
use stead_common::testing::PATIENCE;
use stead_tests::Host;
use stead_tests::cli::stead;
use stead_tests::endings::{GUEST, Of, Site, on_both_stores, start};
use stead_tests::eventually::{becomes, eventually};
use stead_tests::releases::stores::{Store, StoreKind};

async fn has_dropped(host: &Host, work: &str, reason: &str, count: u64) {
    let series = format!("stead_dropped_work_total{{work=\"{work}\",reason=\"{reason}\"}} ");
    becomes(&series, Some(count), async || {
        host.metrics().await.lines().find_map(|line| line.strip_prefix(&series)?.parse().ok())
    })
    .await;
}

async fn warns_of_reuse(site: &Site) -> bool {
    site.stead(&["logs"]).await.ok().stdout.contains("fills an erased id")
}

async fn erase(site: &Site, of: Of<'_>) {
    site.act(of, "erase", json!({})).await.ok();
}

async fn contains_soon(site: &Site, of: Of<'_>, words: &str) {
    eventually(words, async || {
        let state = site.run(of, &[]).await;
        state.contains(words).then_some(()).ok_or(state)
    })
    .await;
}

/// Sends a line of the bulk run 1, which must succeed.
async fn send_line(site: &Site, line: u64, of: Of<'_>, step: &str) {
    let result = result_of_line(site, line, of, step).await;
    assert_eq!(result["outcome"], "SUCCEEDED", "{result}");
}

async fn result_of_line(site: &Site, line: u64, of: Of<'_>, step: &str) -> serde_json::Value {
    let Of(service, id) = of;
    let request = format!("\n{}{id}\x12{}{step}", id.len() as u8 as char, step.len() as u8 as char);
    let calls = [json!({"id": line.to_string(), "request": STANDARD.encode(request)})];
    let batch =
        json!({"service": format!("endings.v1.{service}"), "method": "Run", "calls": calls});
    let response = site.admin.post("/v1/bulk-runs/1:call", &batch).await.ok();
    response["results"][0].clone()
}

#[tokio::test]
async fn repeated_work_succeeds_without_storing_and_endings_count_what_they_drop() {
    on_both_stores(async |kind| {
        let site = Site::start(kind, &[]).await;
        endings_count_timers_and_unread_events(&site).await;
        a_consumers_atomic_command_is_absent(&site).await;
        a_consumer_goes_on(&site).await;
        a_bulk_run_stores_only_behind_its_own_erasure(&site).await;
        a_retried_step_keeps_its_time(&site).await;
    })
    .await;
}

async fn endings_count_timers_and_unread_events(site: &Site) {
    let ids = ["delete", "erase", "expire:1", "deleted", "erased"];
    for id in ids {
        site.run(Of("Files", id), &["emit:a", "timer:emit:b"]).await;
    }
    for step in &ids[..3] {
        site.run(Of("Files", step), &[step]).await;
    }
    site.delete(Of("Files", "deleted")).await.ok();
    erase(site, Of("Files", "erased")).await;
    has_dropped(site, "timer", "deletion", 3).await;
    has_dropped(site, "timer", "erasure", 2).await;

    let blocked = Of("Letters", "blocked");
    site.run(blocked, &["emit:a", "emit:b"]).await;
    erase(site, blocked).await;
    has_dropped(site, "event", "erasure", 2).await;
}

async fn a_consumers_atomic_command_is_absent(site: &Site) {
    let [guest, club] = ["guest", "club"].map(|id| Of("Ledgers", id));
    site.run(Of("Letters", "club"), &["emit:with:guest", "emit:next;"]).await;
    site.run(guest, &["emit:old;"]).await;
    erase(site, guest).await;
    site.run(guest, &["emit:new;"]).await;
    site.run(club, &["emit:open;"]).await;
    contains_soon(site, club, "next;").await;
    assert_eq!(site.run(club, &[]).await, "open;next;");
    assert_eq!(site.run(guest, &[]).await, "new;");
}

/// Each attempt calls the customer with a key and without one, and then fails until the shop is open.
async fn a_consumer_goes_on(site: &Site) {
    let [customer, shop] = ["customer", "shop"].map(|id| Of("Ledgers", id));
    site.run(Of("Letters", "shop"), &["emit:pay-customer", "emit:next;"]).await;
    contains_soon(site, customer, "tried;tried;").await;
    erase(site, customer).await;
    site.run(shop, &["emit:open;"]).await;
    contains_soon(site, shop, "next;").await;
    assert_eq!(site.run(customer, &[]).await, "");
}

async fn a_bulk_run_stores_only_behind_its_own_erasure(site: &Site) {
    let [gone, reset] = ["gone", "reset"].map(|id| Of("Ledgers", id));
    let open = async || site.admin.post("/v1/bulk-runs/1:update", &json!({"change": "OPEN"})).await;
    open().await.ok();
    for (line, step) in (1..).zip(["emit:old;", "erase", "emit:new;"]) {
        send_line(site, line, reset, step).await;
    }
    assert_eq!(site.run(reset, &[]).await, "new;");
    assert!(warns_of_reuse(site).await);

    let board = Of("Boards", "gone");
    send_line(site, 4, gone, "emit:old;").await;
    erase(site, gone).await;
    erase(site, board).await;
    site.run(gone, &["emit:new;"]).await;
    open().await.ok();
    send_line(site, 4, gone, "emit:old;").await;
    let late = [(gone, "emit:late;"), (gone, "need:old;"), (gone, "erase"), (board, "emit:late;")];
    for (line, (of, step)) in (5..).zip(late) {
        let result = result_of_line(site, line, of, step).await;
        assert!(result["outcome"] == "REJECTED" && result["dropped"] == true, "{result}");
    }
    assert_eq!(site.run(gone, &[]).await, "new;");
    has_dropped(site, "bulk_line", "erasure", 4).await;
}

async fn a_retried_step_keeps_its_time(site: &Site) {
    let job = Of("Jobs", "paying");
    let payer = Of("Ledgers", "payer");
    site.call(job, "Start", &["pay-payer"]).await.ok();
    becomes("whether the step has failed", true, async || {
        site.get(job).await.text().contains("it takes nothing")
    })
    .await;
    erase(site, payer).await;
    site.stead(&["workflows", "retry", "endings.v1.Jobs", job.1]).await.ok();
    has_dropped(site, "step", "erasure", 1).await;
    assert_eq!(site.run(payer, &[]).await, "");
}

/// The pause keeps all work pending.
async fn paused_site(guest: &str) -> Site {
    let store = Store::empty(StoreKind::Sqlite);
    let host = start(store.options()).await;
    host.deploy(guest).await;
    host.terminate(PATIENCE).await;
    stead(&["store", "detach", "--data", &store.data().display().to_string()]).await.ok();
    Site { host: start(store.options()).await, store }
}

/// Erases an entity, and then restores a backup from just before that.
async fn erase_and_restore(site: Site, entity: &str) -> Site {
    let folder = tempfile::tempdir().expect("a directory");
    let backup = folder.path().join("backup").display().to_string();
    let data = site.store.data().display().to_string();
    stead(&["store", "backup", &backup, "--data", &data]).await.ok();
    site.admin.post(&format!("/v1/entities/{entity}:erase"), &json!({})).await.ok();
    let store = Store::empty(StoreKind::Sqlite);
    let restored = stead(&[
        "store",
        "restore",
        &backup,
        "--data",
        &store.data().display().to_string(),
        "--erasures",
        &data,
    ])
    .await
    .ok();
    assert!(restored.stderr.contains("fills"), "{restored:?}");
    Site { host: start(store.options()).await, store }
}

#[tokio::test]
async fn restored_steps_bring_nobody_back() {
    let site = paused_site(GUEST).await;
    let ledger = Of("Ledgers", "ada");
    site.call(Of("Jobs", "ada"), "Start", &["emit:first;", "emit:second;"]).await.ok();
    let site = erase_and_restore(site, &ledger.name()).await;
    becomes("the job's state", json!("FAILED"), async || {
        site.admin.get("/v1/workflows/job/ada").await.ok()["workflow"]["state"].clone()
    })
    .await;
    has_dropped(&site, "step", "erasure", 1).await;
    assert!(!warns_of_reuse(&site).await);
    site.call(Of("Errands", "ada"), "Start", &["emit:new;"]).await.ok();
    becomes("the warning", true, async || warns_of_reuse(&site).await).await;
    becomes("the ledger", "new;".to_owned(), async || site.run(ledger, &[]).await).await;
}

#[tokio::test]
async fn restored_effects_and_atomic_commands_bring_nobody_back() {
    let site = paused_site("together").await;
    let others = [json!({"id": "echo", "word": "private"})];
    for command in [
        json!({"id": "sender", "word": "private", "order": "effect"}),
        json!({"id": "home", "word": "own", "order": "later", "others": others}),
    ] {
        site.services.post("/together.v1.Lists/Append", &command).await.ok();
    }
    let site = erase_and_restore(site, "together.v1.Lists/echo").await;
    has_dropped(&site, "effect", "erasure", 1).await;
    has_dropped(&site, "timer", "erasure", 1).await;
    for id in ["home", "echo"] {
        becomes(id, json!(""), async || {
            site.services.post("/together.v1.Lists/Get", &json!({ "id": id })).await.ok()["text"]
                .clone()
        })
        .await;
    }
}

#[tokio::test]
async fn stored_work_is_reported_once_for_an_erased_id_that_a_client_has_reused() {
    let site = Site::start(StoreKind::Sqlite, &[]).await;
    let [ada, alan] = ["ada", "alan"].map(|id| Of("Ledgers", id));
    for ledger in [ada, alan] {
        site.run(ledger, &["emit:old;"]).await;
        erase(&site, ledger).await;
        site.run(ledger, &["emit:new;"]).await;
    }
    assert!(!warns_of_reuse(&site).await);
    site.admin.post("/v1/bulk-runs/1:update", &json!({"change": "OPEN"})).await.ok();
    for (line, ledger) in (1..).zip([ada, ada, ada, alan]) {
        send_line(&site, line, ledger, "emit:old;").await;
    }
    let warnings = |id: &str| {
        let log = site.host.log();
        log.lines()
            .filter(|line| {
                line.contains("fills an erased id") && line.contains(id) && line.contains("address")
            })
            .count()
    };
    becomes("the warnings", [1, 1], async || [warnings("/ada"), warnings("/alan")]).await;

    let in_status = async || {
        let status = site.stead(&["status"]).await.ok().stdout;
        ["filled erased entities", "\"ada\"", "\"alan\""].map(|words| status.contains(words))
    };
    becomes("the status", [true; 3], in_status).await;
    erase(&site, ada).await;
    assert_eq!(in_status().await, [true, false, true]);
    erase(&site, alan).await;
    assert_eq!(in_status().await, [false; 3]);
}
