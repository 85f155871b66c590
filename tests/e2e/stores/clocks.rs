//! Clocks that are wrong or jump, and outages that are longer than a receipt's day.

use serde_json::json;
use sqlx::sqlite::SqliteConnectOptions;
use sqlx::{ConnectOptions, Connection};
use stead_common::testing::PATIENCE;
use stead_tests::cluster::{with_clock, write_clock};
use stead_tests::endings::{GUEST, Of, Site, start};
use stead_tests::eventually::{becomes, eventually};
use stead_tests::releases::stores::{Store, StoreKind};

const DAY: i64 = 24 * 60 * 60;
const SESSION: Of = Of("Ledgers", "session");
const FOR_AN_HOUR: &[&str] = &["emit:here", "expire:3600000"];

async fn node(store: Store, ahead: i64, patience: &str) -> Site {
    let options = store
        .options()
        .argument("--effect-tries=1")
        .argument(&format!("--clock-patience={patience}"));
    let options = with_clock(options, &store.data().join("clock"));
    write_clock(&store.data().join("clock"), ahead);
    Site { host: start(options).await, store }
}

async fn deployed(kind: StoreKind, ahead: i64) -> Site {
    let store = Store::empty(kind);
    store.move_clock("0s").await;
    let site = node(store, ahead, "1h").await;
    site.deploy(GUEST).await;
    site
}

async fn stop(site: Site) -> Store {
    site.host.terminate(PATIENCE).await;
    site.store
}

async fn move_clocks(store: &Store, seconds: i64) {
    write_clock(&store.data().join("clock"), seconds);
    store.move_clock(&format!("{seconds}s")).await;
}

async fn count(site: &Site, ledger: &str, word: &str) -> usize {
    site.run(Of("Ledgers", ledger), &[]).await.matches(word).count()
}

/// Returns how often the client has paid, always with the same key.
async fn pay(site: &Site) -> usize {
    let client = site.services.with_header("idempotency-key", "k");
    client
        .post("/endings.v1.Ledgers/Run", &json!({"id": "client", "steps": ["emit:paid;"]}))
        .await
        .ok();
    count(site, "client", "paid").await
}

/// Returns once the node has looked for entities that have expired.
async fn expiries_pass(site: &Site) {
    site.run(Of("Ledgers", "probe"), &["emit:probe", "expire:1000"]).await;
    site.is_deleted_soon(Of("Ledgers", "probe")).await;
}

/// As if nodes had run during the last outage.
async fn count_the_outage(store: &Store) {
    execute(store, "UPDATE store_clock SET confirmed_us = time_us, receipts_us = time_us").await;
}

async fn execute(store: &Store, sql: &'static str) {
    if store.kind() == StoreKind::Postgres {
        return store.execute(sql.into()).await;
    }
    let file = SqliteConnectOptions::new().filename(store.data().join(stead_journal::sqlite::FILE));
    let mut database = file.connect().await.expect("the store opens");
    sqlx::query(sql).execute(&mut database).await.expect("the store takes the SQL");
    database.close().await.expect("the store closes");
}

#[tokio::test]
async fn a_receipt_outlives_an_outage_a_dead_letter_a_blocked_consumer_and_the_backoff_of_a_step() {
    let test = async |kind| {
        let site = deployed(kind, 0).await;
        site.run(SESSION, FOR_AN_HOUR).await;
        site.run(Of("Letters", "a"), &["emit:pay-event", "refused-effect:pay-effect"]).await;
        assert_eq!(pay(&site).await, 1);
        for id in ["step", "ended"] {
            site.call(Of("Jobs", id), "Start", &[&format!("pay-{id}")]).await.ok();
            becomes("the step's attempts", 1, async || count(&site, id, "tried").await).await;
        }
        site.act(Of("Jobs", "ended"), "terminate", json!({})).await.ok();
        let letter = eventually("there is a dead letter", async || {
            let listed = site.admin.get("/v1/deadLetters").await.ok();
            listed["deadLetters"][0]["id"].as_str().map(String::from).ok_or(listed.to_string())
        })
        .await;
        becomes("the consumer's payments", 1, async || count(&site, "event", "paid").await).await;

        let store = stop(site).await;
        move_clocks(&store, 3 * DAY).await;
        let site = node(store, 3 * DAY, "1h").await;
        assert_eq!(pay(&site).await, 1);
        let tries = count(&site, "event", "tried").await;
        becomes("a further attempt", true, async || count(&site, "event", "tried").await > tries)
            .await;
        assert!(site.exists(SESSION).await, "the outage may be a wrong clock");
        let usage = site.stead(&["store", "usage"]).await.ok().stderr;
        assert!(usage.contains("delayed until --clock-patience is over"), "{usage}");

        let store = stop(site).await;
        count_the_outage(&store).await;
        let site = node(store, 3 * DAY, "1h").await;
        becomes("held receipts", 3.0, async || site.metric("stead_receipts_held").await).await;
        assert_eq!(pay(&site).await, 2);
        site.stead(&["dead-letters", "retry", &letter]).await.ok();
        becomes("the effect's attempts", 2, async || count(&site, "effect", "tried").await).await;
        site.run(Of("Ledgers", "a"), &["emit:open;"]).await;
        becomes("the consumed events", 1, async || count(&site, "a", "pay-event").await).await;
        assert_eq!(
            [count(&site, "effect", "paid").await, count(&site, "event", "paid").await],
            [1, 1]
        );
        site.is_deleted_soon(SESSION).await;

        let effects = async || site.facts(Of("Jobs", "step")).await["effects"].clone();
        becomes("the attempts in flight", json!([]), effects).await;
        let tries = count(&site, "step", "tried").await;
        let store = stop(site).await;
        move_clocks(&store, 4 * DAY).await;
        let site = node(store, 4 * DAY, "1h").await;
        becomes("the step's next attempt", true, async || {
            count(&site, "step", "tried").await > tries
        })
        .await;
        assert_eq!(count(&site, "step", "paid").await, 1);
    };
    tokio::join!(test(StoreKind::Sqlite), test(StoreKind::Postgres));
}

#[tokio::test]
async fn a_jump_of_the_stores_clock_counts_only_when_it_has_lasted() {
    let test = async |kind| {
        let site = deployed(kind, 0).await;
        site.run(SESSION, FOR_AN_HOUR).await;
        site.run(Of("Files", "alarm"), &["emit:set;", "timer:emit:rang;"]).await;
        pay(&site).await;
        move_clocks(&site.store, 365 * DAY).await;
        site.logs("the store's clock has jumped").await;
        expiries_pass(&site).await;
        assert!(site.metric("stead_clock_unconfirmed_seconds").await > (364 * DAY) as f64);
        assert!(site.exists(SESSION).await);
        assert_eq!(site.run(Of("Files", "alarm"), &[]).await, "set;");

        let site = node(stop(site).await, 365 * DAY, "0s").await;
        site.is_deleted_soon(SESSION).await;
        site.keeps_only(Of("Files", "alarm"), "set;rang;").await;
        assert_eq!(pay(&site).await, 1);
    };
    tokio::join!(test(StoreKind::Sqlite), test(StoreKind::Postgres));
}

#[tokio::test]
async fn the_wrong_clock_of_a_member_ends_nothing_and_is_reported() {
    let site = deployed(StoreKind::Postgres, -2 * DAY).await;
    site.run(SESSION, FOR_AN_HOUR).await;
    pay(&site).await;
    let site = node(stop(site).await, 2 * DAY, "0s").await;
    expiries_pass(&site).await;
    assert!(site.exists(SESSION).await);
    assert_eq!(pay(&site).await, 1);
    site.logs("this machine's clock differs from the store's").await;
    assert!(site.metric("stead_clock_skew_seconds").await > DAY as f64);
    let doctor = site.stead(&["doctor"]).await.stdout;
    assert!(doctor.contains("differs"), "{doctor}");
}

#[tokio::test]
async fn the_first_node_on_a_fast_database_fires_no_timer_early() {
    let (site, alarm) = (deployed(StoreKind::Postgres, 0).await, Of("Files", "alarm"));
    site.run(alarm, &["emit:set;", "timer:emit:rang;"]).await;
    let store = stop(site).await;
    store.move_clock(&format!("{DAY}s")).await;
    let site = node(store, 0, "1h").await;
    site.logs("the store's time is ahead of this machine's").await;
    site.store.move_clock("0s").await;
    let is_set = async || site.metric("stead_clock_unconfirmed_seconds").await < (DAY / 2) as f64;
    becomes("whether the node has the correction", true, is_set).await;
    site.run(alarm, &["remind:1"]).await;
    site.keeps_only(alarm, "set;reminded;").await;
}

#[tokio::test]
async fn the_expiry_of_an_earlier_release_outlasts_a_deletion_and_a_restore() {
    let site = deployed(StoreKind::Sqlite, 0).await;
    site.run(SESSION, FOR_AN_HOUR).await;
    let store = stop(site).await;
    // That release stored no marks. Nor has it noted that the search for them is done.
    execute(&store, "DELETE FROM retention WHERE seq > 0").await;
    execute(&store, "DELETE FROM view_row WHERE key = ' retention'").await;
    let site = node(store, DAY, "1h").await;
    site.logs("restores now find the expiries").await;
    site.run(SESSION, &["delete"]).await;
    site.act(SESSION, "restore", json!({})).await.ok();
    assert!(site.facts(SESSION).await["expireTime"].is_string());
}

#[tokio::test]
async fn a_brief_start_with_a_fast_clock_postpones_no_expiry_and_no_trim() {
    let site = deployed(StoreKind::Sqlite, 0).await;
    site.run(SESSION, FOR_AN_HOUR).await;
    let site = node(stop(site).await, 365 * DAY, "1h").await;
    site.logs("expiries and purges are dated by a time that is not confirmed").await;
    let [idle, written, recent] = [Of("Files", "idle"), Of("Files", "written"), Of("Recents", "r")];
    for of in [idle, written] {
        site.run(of, &["emit:a", "expire:1000"]).await;
    }
    site.run(recent, &["emit:a"]).await;
    site.run(Of("Files", "deleted"), &["emit:a", "delete"]).await;

    let site = node(stop(site).await, 0, "0s").await;
    site.run(written, &["expire:500"]).await;
    site.run(recent, &["emit:b", "emit:c"]).await;
    site.is_deleted_soon(idle).await;
    site.is_deleted_soon(written).await;
    site.keeps_only(recent, "c").await;
    assert!(site.exists(SESSION).await);
    assert_eq!(site.stored_text(Of("Files", "deleted")).await, "a");

    let site = node(stop(site).await, 8 * DAY, "0s").await;
    site.keeps_only(Of("Files", "deleted"), "").await;
    site.is_deleted_soon(SESSION).await;
}

#[tokio::test]
async fn a_command_after_a_restore_does_not_pass_for_undone_if_the_clock_has_gone_back() {
    let test = async |kind| {
        let (site, client) = (deployed(kind, 3_600).await, Of("Ledgers", "client"));
        site.run(client, &["emit:undone;"]).await;
        site.act(client, "restore", json!({"at": "0"})).await.ok();
        let store = stop(site).await;
        move_clocks(&store, 0).await;
        let site = node(store, 0, "0s").await;
        assert_eq!(pay(&site).await, 1);
        site.reloaded(client).await;
        assert_eq!(pay(&site).await, 1);
    };
    tokio::join!(test(StoreKind::Sqlite), test(StoreKind::Postgres));
}

#[tokio::test]
async fn after_an_outage_only_timers_fire_that_were_due_before_the_expiry() {
    let site = deployed(StoreKind::Sqlite, 0).await;
    let [expired, renewed] = ["expired", "renewed"].map(|id| Of("Files", id));
    site.run(expired, &["emit:set;", "timer:emit:rang;", "expire:1800000"]).await;
    site.run(renewed, &["emit:set;", "timer:emit:rang;", "expire:7200000"]).await;
    let site = node(stop(site).await, DAY, "2s").await;
    site.keeps_only(renewed, "set;rang;").await;
    site.is_deleted_soon(expired).await;
    assert_eq!(site.stored_text(expired).await, "set;");
}
