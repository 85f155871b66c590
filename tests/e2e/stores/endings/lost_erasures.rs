//! A node notices that a restored store lacks erasures, although the operator has not repeated them.

use std::path::PathBuf;

use serde_json::json;
use stead_common::testing::PATIENCE;
use stead_tests::cli::stead;
use stead_tests::endings::{Of, Site, on_both_stores, start};
use stead_tests::eventually::becomes;
use stead_tests::releases::stores::{Store, StoreKind};

const PERSON: Of = Of("Notes", "person");
const SPARED: Of = Of("Notes", "spared");
const UNCHECKED: &str = "cannot tell whether the store has lost erasures";

fn log_of(store: &Store) -> PathBuf {
    store.data().join("erasures.jsonl")
}

fn copy_log(from: &Store, to: &Store) {
    std::fs::copy(log_of(from), log_of(to)).expect("the node has an erasure log");
}

/// A node on which the person is erased, and a copy of its store from before that.
async fn erased_after_backup(kind: StoreKind) -> (Site, Store) {
    let site = Site::start(kind, &[]).await;
    site.run(PERSON, &["emit:private;"]).await;
    site.run(SPARED, &["emit:kept;"]).await;
    site.act(Of("Notes", "earlier"), "erase", json!({})).await.ok();
    let restored = Store::empty(kind);
    let Site { host, store } = site;
    host.terminate(PATIENCE).await;
    match store.dump() {
        Some(sql) => restored.execute(sql).await,
        None => {
            for name in ["stead.db", "views.db"] {
                std::fs::copy(store.data().join(name), restored.data().join(name)).expect(name);
            }
        }
    }
    let site = Site { host: start(store.options()).await, store };
    site.act(PERSON, "erase", json!({})).await.ok();
    assert!(!site.log().contains(UNCHECKED), "{}", site.log());
    (site, restored)
}

#[tokio::test]
async fn a_node_does_not_start_until_the_lost_erasures_are_repeated() {
    on_both_stores(async |kind| {
        let (old, store) = erased_after_backup(kind).await;
        old.host.kill();
        let log = log_of(&store).display().to_string();
        let lines = std::fs::read_to_string(log_of(&old.store)).expect("the log");
        std::fs::write(&log, lines + r#"{"time_ms":17"#).expect("a log that a crash has cut off");

        let Err(refused) = store.options().try_start().await else { panic!("the node starts") };
        for words in [
            "was cut off",
            "lacks 1 of",
            "1 erased entity is back",
            &format!("erasures apply {log}"),
        ] {
            assert!(refused.log.contains(words), "{refused}");
        }
        stead(&["erasures", "apply", &log, "--store", &store.location()]).await.ok();
        let site = Site { host: start(store.options()).await, store };
        assert!(!site.exists(PERSON).await);
        assert_eq!(site.reloaded(SPARED).await, "kept;");
        assert!(!site.log().contains("the store lacks"), "{}", site.log());
    })
    .await;
}

#[tokio::test]
async fn a_node_without_its_log_warns_and_one_that_joins_it_reports_the_loss() {
    let (old, store) = erased_after_backup(StoreKind::Postgres).await;
    old.host.kill();
    let first = start(store.options()).await;
    first.logs(UNCHECKED).await;
    let status = first.stead(&["status"]).await;
    assert!(status.stdout.contains(UNCHECKED), "{status:?}");

    let other = store.with_another_directory();
    let lines = std::fs::read_to_string(log_of(&old.store)).expect("the log");
    std::fs::write(log_of(&other), format!("damaged\n{lines}")).expect("a file");
    let second = other.options().start().await;
    second.logs("is damaged; repair it").await;
    second.logs("1 erased entity is back").await;
    let status = second.stead(&["status"]).await;
    assert!(status.code != 0 && status.stdout.contains("entity is back"), "{status:?}");
}

#[tokio::test]
async fn each_node_of_a_cluster_has_each_erasure_once() {
    let site = Site::start(StoreKind::Postgres, &[]).await;
    site.act(PERSON, "erase", json!({})).await.ok();
    let other = site.store.with_another_directory();
    let second = other.options().start().await;
    for (id, count) in [("a", 2), ("b", 3)] {
        site.stead(&["entity", "erase", "Notes", id, "--yes"]).await.ok();
        for store in [&site.store, &other] {
            let read = || std::fs::read_to_string(log_of(store)).unwrap_or_default();
            becomes("the lines of a log", count, async || read().lines().count()).await;
        }
    }
    assert!(!second.log().contains(UNCHECKED), "{}", second.log());
}

#[tokio::test]
async fn a_copied_log_or_that_of_another_store_only_warns() {
    let (old, restored) = erased_after_backup(StoreKind::Sqlite).await;
    std::fs::write(log_of(&restored), "").expect("a file");
    start(restored.options()).await.logs(UNCHECKED).await;

    let site = Site::start(StoreKind::Sqlite, &[]).await;
    site.run(PERSON, &["emit:stranger;"]).await;
    copy_log(&old.store, &site.store);
    let site = site.kill_and_restart().await;
    site.logs("the store lacks 2 of the erasures").await;
    assert_eq!(site.reloaded(PERSON).await, "stranger;");
}

#[tokio::test]
async fn the_first_node_says_that_a_log_as_old_as_the_store_proves_nothing() {
    const OUTDATED: &str = "was last in use";
    let (old, store) = erased_after_backup(StoreKind::Postgres).await;
    let level_is = |log: String, level: &str| {
        assert!(log.lines().any(|line| line.contains(OUTDATED) && line.contains(level)), "{log}");
    };
    level_is(old.log(), "INFO");
    old.host.kill();
    std::fs::write(log_of(&store), "").expect("the file of a node that has stopped earlier");
    store.move_clock("1 hour").await;
    let first = start(store.options()).await;
    level_is(first.log(), "WARN");
    let other = store.with_another_directory();
    let second = other.options().start().await;
    assert!(!second.log().contains(OUTDATED), "{}", second.log());
}

#[tokio::test]
async fn a_single_node_warns_once_that_a_snapshot_would_roll_back_its_log() {
    const SHARED: &str = "is on the store's file system";
    on_both_stores(async |kind| {
        let site = Site::start(kind, &[]).await;
        assert!(!site.log().contains(SHARED), "{}", site.log());
        site.run(PERSON, &["erase"]).await;
        site.act(SPARED, "erase", json!({})).await.ok();
        site.act(Of("Notes", "the-last-one"), "erase", json!({})).await.ok();
        site.logs("the-last-one").await;
        let wanted = usize::from(kind == StoreKind::Sqlite);
        assert_eq!(site.log().matches(SHARED).count(), wanted, "{}", site.log());
        site.kill_and_restart().await.logs("was last in use").await;
    })
    .await;
}
