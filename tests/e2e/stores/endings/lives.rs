//! The lives of one id are kept apart, and an expiry belongs to its state.

use serde_json::{Value, json};
use stead_tests::cli::stead;
use stead_tests::endings::{Of, Site, number, on_both_stores, start};
use stead_tests::eventually::becomes;
use stead_tests::releases::stores::{Store, StoreKind};

/// Returns the event to which the command line advises to go back.
async fn restore(site: &Site, of: Of<'_>, at: u64) -> u64 {
    number(&site.act(of, "restore", json!({"at": at})).await.ok()["seq"]) - 1
}

async fn fork(site: &Site, source: Of<'_>, fork: Of<'_>) {
    site.act(source, "fork", json!({"newId": fork.1})).await.ok();
}

#[tokio::test]
async fn restores_forks_and_erasures_tell_the_lives_of_an_id_apart() {
    on_both_stores(async |kind| {
        let site = Site::start(kind, &[]).await;
        let of_kind = async |service| {
            an_undone_restore_hides_the_deleted_life(&site, Of(service, "undone")).await;
            an_erasure_spares_the_next_life_of_a_fork(&site, service).await;
            the_expiry_follows_the_state(&site, service).await;
        };
        tokio::join!(
            of_kind("Files"),
            of_kind("Notes"),
            a_stream_shows_one_life(&site),
            a_deletion_cancels_the_timers_of_a_life_without_events(&site),
            effects_outlive_further_erasures(&site)
        );
    })
    .await;
}

async fn live_twice(site: &Site, of: Of<'_>) {
    site.run(of, &["emit:private;"]).await;
    site.delete(of).await.ok();
    site.run(of, &["emit:own;"]).await;
}

async fn an_undone_restore_hides_the_deleted_life(site: &Site, of: Of<'_>) {
    live_twice(site, of).await;
    let undo = restore(site, of, 1).await;
    assert_eq!(site.reloaded(of).await, "private;");
    site.run(of, &["emit:private;"]).await;
    let hidden = restore(site, of, undo).await - u64::from(of.0 == "Notes");
    assert_eq!(site.reloaded(of).await, "own;");
    assert_eq!(number(&site.facts(of).await["firstSeq"]), 3);
    assert!(!site.admin.get(&of.path("/events")).await.text().contains("private"));
    let state = site.admin.get(&of.path(&format!("/state?at={hidden}"))).await;
    super::is_refused(state, "out_of_range", &["--show-deleted"]);
    restore(site, of, 2).await;
    assert!(!site.exists(of).await, "event 2 is a deletion");
}

async fn a_deletion_cancels_the_timers_of_a_life_without_events(site: &Site) {
    let of = Of("Files", "waiting");
    site.run(of, &["timer:emit:rang;"]).await;
    site.delete(of).await.ok();
    site.delete(of).await.refused(404, "not_found");
}

async fn a_stream_shows_one_life(site: &Site) {
    let of = Of("Logs", "twice");
    let shown = async || {
        let page = site.services.get("/logs/twice?offset=-1").await.ok().to_string();
        ["private;", "own;"].map(|text| page.matches(text).count())
    };
    live_twice(site, of).await;
    let end = site.services.get("/logs/twice").await;
    let next =
        format!("/logs/twice?offset={}", end.header("stream-next-offset").expect("an offset"));
    let mut waiting = site.services.lines(&format!("{next}&live=sse"), &[]).await;
    let undo = restore(site, of, 1).await;
    site.run(of, &["emit:private;"]).await;
    site.services.get(&next).await.refused(410, "out_of_range");
    while let Some(line) = waiting.next().await {
        assert_ne!(line, "event: data", "a reader goes on in another life");
    }
    assert_eq!(shown().await, [2, 0]);
    restore(site, of, undo).await;
    assert_eq!(shown().await, [0, 1]);
    site.services.get(&next).await.ok();
}

async fn an_erasure_spares_the_next_life_of_a_fork(site: &Site, service: &str) {
    let [source, reused, heir, stranger] =
        ["source", "reused", "heir", "stranger"].map(|id| Of(service, id));
    site.run(source, &["emit:private;"]).await;
    fork(site, source, reused).await;
    fork(site, reused, heir).await;
    let keyed = async |step| {
        let client = site.services.with_header("idempotency-key", step);
        let command = json!({"id": reused.1, "steps": [step]});
        client.post(&format!("/endings.v1.{service}/Run"), &command).await
    };
    keyed("emit:private;").await.ok();
    live_twice(site, reused).await;
    fork(site, reused, stranger).await;
    let of_next_life = keyed("expire:3600000").await.ok();
    site.act(source, "erase", json!({"withForks": true})).await.ok();
    assert!(keyed("emit:private;").await.text().contains("was erased since"));
    assert_eq!(keyed("expire:3600000").await.ok(), of_next_life);
    assert_eq!(site.stored_text(reused).await, "own;");
    for (of, state) in [(reused, "own;"), (heir, ""), (stranger, "own;")] {
        assert_eq!(site.reloaded(of).await, state, "{of:?}");
    }
}

async fn the_expiry_follows_the_state(site: &Site, service: &str) {
    let [of, copy] = ["expiring", "copy"].map(|id| Of(service, id));
    let expires = async |of| !site.facts(of).await["expireTime"].is_null();
    site.run(of, &["emit:a"]).await;
    site.run(of, &["emit:b", "expire:3600000"]).await;
    fork(site, of, copy).await;
    site.run(of, &["delete"]).await;
    site.act(of, "restore", json!({})).await.ok();
    assert!(expires(of).await && expires(copy).await);
    let undo = restore(site, of, 1).await;
    assert!(!expires(of).await);
    restore(site, of, undo).await;
    assert!(expires(of).await);
}

async fn effects_outlive_further_erasures(site: &Site) {
    let of = Of("Files", "erased");
    site.run(of, &["held-effect:copy", "erase"]).await;
    for purged in [1, 2] {
        site.run(of, &["held-effect:private"]).await;
        site.run(of, &["erase"]).await;
        // The purge of an erasure drops the tasks of earlier ones.
        let idle = format!("idle-{purged}");
        site.run(Of("Files", &idle), &["emit:a", "expire:1"]).await;
        site.is_deleted_soon(Of("Files", &idle)).await;
    }
    let effects = async || site.facts(of).await["effects"].as_array().map(Vec::len);
    becomes("the effects that are left", Some(1), effects).await;
}

#[tokio::test]
async fn the_erasure_log_finds_a_life_whatever_the_clocks_said() {
    let (site, of) = (Site::start(StoreKind::Sqlite, &[]).await, Of("Notes", "person"));
    let dir = tempfile::tempdir().expect("a directory");
    let [backup, log] = ["backup", "log"].map(|name| format!("{}/{name}", dir.path().display()));
    live_twice(&site, of).await;
    site.run(of, &["emit:second-life"]).await;
    stead(&["store", "backup", &backup, "--data", &site.store.data().to_string_lossy()]).await.ok();
    site.run(of, &["erase"]).await;
    let mut entry: Value =
        serde_json::from_str(&site.stead(&["erasures", "export"]).await.ok().stdout)
            .expect("one entry");
    entry["time_ms"] = 1.into();
    for (life, erased) in [(entry["life"].clone(), 1), (json!("1.0"), 0)] {
        entry["life"] = life;
        std::fs::write(&log, entry.to_string()).expect("a file");
        let data = format!("{}/{erased}", dir.path().display());
        // The node's own file has the right time.
        std::fs::write(site.store.data().join("erasures.jsonl"), "").expect("a file");
        let restore =
            ["--format", "json", "store", "restore", &backup, "--data", &data, "--erasures", &log];
        assert_eq!(stead(&restore).await.ok().json()["erased"], erased);
        let bytes = stead_tests::endings::marks::bytes_below(std::path::Path::new(&data));
        assert_eq!(memchr::memmem::find(&bytes, b"second-life").is_none(), erased == 1);
    }
}

#[tokio::test]
async fn an_erasure_reaches_the_responses_and_effects_of_a_purged_fork_and_spares_later_ones() {
    on_both_stores(async |kind| {
        let site = Site::start(kind, super::NO_GRACE).await;
        let [source, reused] = ["source", "reused"].map(|id| Of("Ledgers", id));
        let keyed = async |key| {
            let command = json!({"id": reused.1, "steps": ["emit:own;", "held-effect:x"]});
            let client = site.services.with_header("idempotency-key", key);
            client.post("/endings.v1.Ledgers/Run", &command).await
        };
        site.run(source, &["emit:private;"]).await;
        fork(&site, source, reused).await;
        keyed("fork").await.ok();
        site.run(reused, &["delete"]).await;
        let of_second = keyed("second").await.ok();
        // This purge takes the fork's tombstone.
        site.run(reused, &["delete"]).await;
        site.run(reused, &["emit:third;"]).await;
        site.keeps_only(reused, "third;").await;
        site.purges_pass().await;
        let spared = site.facts(reused).await["effects"][1]["id"].clone();

        site.act(source, "erase", json!({})).await.ok();
        assert!(keyed("fork").await.text().contains("was erased since"));
        assert_eq!(keyed("second").await.ok(), of_second);
        let effects = site.facts(reused).await["effects"].clone();
        assert!(
            spared.is_string() && effects[0]["id"] == spared && effects[1].is_null(),
            "{effects}"
        );
        assert_eq!(site.reloaded(reused).await, "third;");
        becomes("the source's tombstones", 0, async || site.stored(source).await.len()).await;
    })
    .await;
}

#[tokio::test]
async fn a_log_that_is_applied_late_spares_a_life_with_the_numbers_of_an_erased_one() {
    let (site, store) =
        (Site::start(StoreKind::Sqlite, &[]).await, Store::empty(StoreKind::Sqlite));
    let [reused, continued, heir, stranger] =
        ["reused", "continued", "heir", "stranger"].map(|id| Of("Ledgers", id));
    let [backup, log] = ["backup", "log"].map(|name| site.dir().join(name).display().to_string());
    let data = store.data().display().to_string();
    site.run(reused, &["emit:private;"]).await;
    fork(&site, reused, heir).await;
    site.run(reused, &["delete"]).await;
    live_twice(&site, continued).await;
    stead(&["store", "backup", &backup, "--data", &site.store.data().to_string_lossy()]).await.ok();
    stead(&["store", "restore", &backup, "--data", &data]).await.ok();
    for of in [reused, continued] {
        site.run(of, &["emit:lost;"]).await;
        site.act(of, "erase", json!({"withForks": true})).await.ok();
    }
    site.stead(&["erasures", "export", &log]).await.ok();

    let site = Site { host: start(store.options()).await, store };
    site.run(reused, &["emit:new;"]).await;
    site.run(continued, &["emit:new;"]).await;
    fork(&site, reused, stranger).await;
    let Site { host, store } = site;
    host.terminate(stead_common::testing::PATIENCE).await;
    stead(&["erasures", "apply", &log, "--data", &data]).await.ok();
    let site = Site { host: start(store.options()).await, store };
    assert_eq!(site.stored_text(reused).await, "new;");
    assert_eq!(site.reloaded(stranger).await, "new;");
    assert!(!site.exists(continued).await && !site.exists(heir).await);
}
