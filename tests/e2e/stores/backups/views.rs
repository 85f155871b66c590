//! The tables of views in the backup of a single node.

use std::path::Path;

use serde_json::json;
use stead_common::testing::PATIENCE;
use stead_tests::cli::{Ended, stead};
use stead_tests::endings::marks::bytes_below;
use stead_tests::endings::{Of, Site, number, start};
use stead_tests::releases::stores::{Store, StoreKind};

use crate::stores::query_database::{LOG, LOG_ROW, trimmed_row};

async fn store(command: &[&str], data: &Path) -> Ended {
    let (before, after) = (["--format", "json", "store"], ["--data", data.to_str().unwrap()]);
    stead(&[&before, command, &after].concat()).await
}

fn has(dir: &Path, text: &str) -> bool {
    bytes_below(dir).windows(text.len()).any(|part| part == text.as_bytes())
}

#[tokio::test]
async fn a_restore_has_the_rows_of_trimmed_events_and_none_that_were_erased_since() {
    let site = Site::start(StoreKind::Sqlite, &["--purge-after=0s"]).await;
    let row = trimmed_row(&site).await;
    site.run(Of("Files", "ada"), &["emit:Lovelace in-event"]).await;
    site.row_becomes(Of("FileView", "ada"), Some("Lovelace in-event")).await;
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("backup").display().to_string();
    store(&["backup", &file], site.store.data()).await.ok();
    assert!(has(dir.path(), "Lovelace in-old-view"));
    site.act(Of("Files", "ada"), "erase", json!({})).await.ok();

    let target = Store::empty(StoreKind::Sqlite);
    for name in ["views.db", "views.db-wal", "views.db-shm"] {
        let stale = target.data().join(name);
        std::fs::write(&stale, "stale").unwrap();
        let refused = store(&["restore", &file], target.data()).await;
        let words = format!("{name} exists already");
        assert!(refused.code == 3 && format!("{refused:?}").contains(&words), "{refused:?}");
        std::fs::remove_file(stale).unwrap();
    }
    assert_eq!(store(&["restore", &file], target.data()).await.ok().json()["erased"], 1);
    assert!(!has(target.data(), "Lovelace"));
    let restored = Site { host: start(target.options()).await, store: target };
    restored.run(LOG, &["emit:more"]).await;
    restored.row_becomes(LOG_ROW, Some(&format!("{row}more"))).await;
    assert_eq!(restored.get(Of("FileView", "ada")).await.status, 404);
}

#[tokio::test]
async fn the_views_of_a_stopped_node_are_counted_compacted_backed_up_and_checked() {
    let site = Site::start(StoreKind::Sqlite, &["--purge-after=0s"]).await;
    let (row, large) = (trimmed_row(&site).await, "x".repeat(400_000));
    site.run(Of("Files", "large"), &[&format!("emit:{large}")]).await;
    site.row_becomes(Of("FileView", "large"), Some(&large)).await;
    let usage = site.stead(&["--format", "json", "store", "usage"]).await.ok().json();
    let is_it = |it: &&serde_json::Value| it["group"] == "view:endings.v1.FileView@1";
    let view = usage["views"].as_array().unwrap().iter().find(is_it).expect("the view");
    assert!(number(&view["rows"]) == 1 && number(&view["bytes"]) > 400_000, "{usage}");
    site.delete(Of("Files", "large")).await.ok();
    site.row_becomes(Of("FileView", "large"), None).await;
    site.host.terminate(PATIENCE).await;

    let data = site.store.data();
    let size = |name| std::fs::metadata(data.join(name)).unwrap().len();
    let before = size("views.db");
    let told = store(&["compact"], data).await.ok().json();
    assert!(size("views.db") + 400_000 < before, "{before}: {told}");
    assert_eq!(told["bytes"], size("stead.db") + size("views.db"));

    let dir = tempfile::tempdir().unwrap();
    let [good, bad] = ["good", "bad"].map(|name| dir.path().join(name).display().to_string());
    store(&["backup", &good], data).await.ok();
    assert!(!data.join("views.db-wal").exists());
    let mut damaged = std::fs::read(data.join("views.db")).unwrap();
    damaged[4096..].fill(7);
    std::fs::write(data.join("views.db"), damaged).unwrap();
    let refused = store(&["backup", &bad], data).await;
    assert!(
        refused.code == 1 && format!("{refused:?}").contains("views.db is damaged"),
        "{refused:?}"
    );
    assert!(!Path::new(&bad).exists());

    let store_of_backup = Store::empty(StoreKind::Sqlite);
    store(&["restore", &good], store_of_backup.data()).await.ok();
    let restored = Site { host: start(store_of_backup.options()).await, store: store_of_backup };
    restored.row_becomes(LOG_ROW, Some(&row)).await;
}
