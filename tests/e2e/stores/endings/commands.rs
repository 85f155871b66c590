//! The command line deletes, restores, erases, and copies and compacts a store.

use std::fs::File;
use std::io::Write;
use std::os::fd::FromRawFd;
use std::ptr::{null, null_mut};

use serde_json::{Value, json};
use stead_common::testing::PATIENCE;
use stead_tests::cli::{Ended, stead};
use stead_tests::endings::{Of, Site, number, start};
use stead_tests::files;
use stead_tests::releases::stores::{Store, StoreKind};
use tokio::process::Command;

use super::is_refused;

async fn said(site: &Site, command: &str) -> Ended {
    site.stead(&command.split(' ').collect::<Vec<_>>()).await
}

async fn json_of(site: &Site, command: &str) -> Value {
    said(site, &format!("--format json {command}")).await.ok().json()
}

async fn fails(site: &Site, command: &str, words: &str) {
    let ended = said(site, command).await;
    let told = ended.stderr.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(ended.code != 0 && told.contains(words), "{command}: {ended:?}");
}

/// Runs a command in a terminal, where somebody types this. Returns whether it has succeeded.
async fn typing(site: &Site, command: &str, answer: &str) -> bool {
    let (mut keyboard, mut terminal) = (0, 0);
    // SAFETY: the call opens both descriptors, and nothing else has them.
    let (mut keyboard, terminal) = unsafe {
        assert_eq!(libc::openpty(&mut keyboard, &mut terminal, null_mut(), null(), null()), 0);
        (File::from_raw_fd(keyboard), File::from_raw_fd(terminal))
    };
    writeln!(keyboard, "{answer}").expect("the terminal takes it");
    let mut stead = Command::new(files::binary());
    stead.args(command.split(' ')).env("STEAD_ADMIN_URL", site.admin.base());
    let copy = || terminal.try_clone().expect("a descriptor");
    stead.stdin(copy()).stdout(copy()).stderr(copy()).status().await.expect("it runs").success()
}

async fn listed(site: &Site, more: &str) -> Vec<String> {
    let list = json_of(site, &format!("entity list Files{more}")).await;
    let entities = list["entities"].as_array().expect("a list").iter();
    entities.map(|it| it["id"].as_str().expect("an id").to_owned()).collect()
}

#[tokio::test]
async fn operators_delete_restore_and_erase_and_confirm_what_is_large_or_final() {
    let site = Site::start(StoreKind::Sqlite, &[]).await;
    for id in ["ada", "test-1", "test-2", "testy"] {
        site.run(Of("Files", id), &["emit:Lovelace"]).await;
    }
    let deleted = said(&site, "entity delete Files/ada").await.ok().stderr;
    assert!(deleted.contains("stead entity restore"), "{deleted}");
    fails(&site, "entity delete Files/ada", "deleted already").await;
    fails(&site, "entity delete Files/nobody", "there is no entity").await;
    assert_eq!(listed(&site, " --deleted").await, ["ada"]);
    for read in ["events", "state"] {
        fails(&site, &format!("entity {read} Files/ada"), "deleted").await;
    }
    let events = said(&site, "entity events Files/ada --show-deleted").await.ok().stdout;
    assert!(events.contains("Lovelace"), "{events}");
    let state = said(&site, "entity state Files/ada --at 1 --show-deleted").await.ok().stdout;
    assert!(state.contains("Lovelace"), "{state}");
    let usage = json_of(&site, "store usage").await;
    let mut journals = usage["journals"].as_array().expect("a list").iter();
    let file = journals.find(|it| it["journal"] == "file").expect("the journal");
    assert_eq!([&file["entities"], &file["deleted_entities"]], [3, 1], "{usage}");
    assert!(number(&file["event_bytes"]) >= 32 && number(&usage["disk_bytes"]) > 0, "{usage}");
    said(&site, "entity restore Files/ada").await.ok();
    assert_eq!(site.run(Of("Files", "ada"), &[]).await, "Lovelace");
    fails(&site, "entity restore Files/ada", "is not deleted").await;

    let many = "entity delete --prefix test- Files";
    fails(&site, many, "this deletes 2 entities").await;
    fails(&site, "entity delete --prefix test- Files/ada", "name only the type").await;
    assert!(!typing(&site, many, "n").await);
    assert_eq!(listed(&site, "").await.len(), 4);
    assert!(typing(&site, many, "y").await);
    assert_eq!(listed(&site, "").await, ["ada", "testy"]);
    let unnamed = site.admin.post("/v1/entities/endings.v1.Files:delete", &json!({})).await;
    is_refused(unnamed, "invalid_argument", &["id_prefix"]);

    said(&site, "entity fork Files ada twin").await.ok();
    fails(&site, "entity erase Files/ada", "pass --yes").await;
    fails(&site, "entity erase Files/ada --yes", "--with-forks").await;
    assert!(!typing(&site, "entity erase Files/ada --with-forks", "").await);
    let report = json_of(&site, "entity erase Files/ada --with-forks --yes").await;
    assert_eq!([&report["entities"][0]["id"], &report["entities"][1]["id"]], ["twin", "ada"]);
    let warned = said(&site, "entity erase Files/nobody --yes").await.ok().stderr;
    assert!(warned.contains("nothing was stored"), "{warned}");
    assert_eq!(json_of(&site, "entity delete --prefix= Files --yes").await["deleted"], 1);
    assert_eq!(listed(&site, "").await, [""; 0]);

    site.run(Of("Boards", "b"), &["set:x"]).await;
    fails(&site, "entity delete Boards/b", "replicated").await;
    the_file_shrinks(site).await;
}

async fn the_file_shrinks(site: Site) {
    let (large, text) = (Of("Ledgers", "large"), format!("emit:{}", "x".repeat(500_000)));
    for _ in 0..4 {
        site.run(large, &[&text, "reply:"]).await;
    }
    site.act(large, "erase", json!({})).await.ok();
    let data = site.store.data().to_str().expect("a plain path").to_owned();
    let compact = ["--format", "json", "store", "compact", "--data", &data];
    assert!(stead(&compact).await.stderr.contains("in use"));
    let stopped = site.host.terminate(PATIENCE).await;
    let sizes = stead(&compact).await.ok().json();
    assert!(number(&sizes["bytes"]) + 1_000_000 < number(&sizes["bytes_before"]), "{sizes}");
    let site = Site { host: stopped.start().await, store: site.store };
    said(&site, "entity restore Files/testy").await.ok();
    assert_eq!(site.run(Of("Files", "testy"), &[]).await, "Lovelace");
}

#[tokio::test]
async fn a_copy_of_a_store_has_its_deleted_trimmed_and_expiring_entities() {
    let mut site = Site::start(StoreKind::Sqlite, &[]).await;
    let (trimmed, expiring, source) = (Of("Traces", "t"), Of("Notes", "n"), Of("Files", "source"));
    let deleted = [Of("Files", "deleted"), Of("Notes", "deleted")];
    let state = site.count(trimmed, 1..=12).await;
    site.run(expiring, &["emit:a", "expire:3600000"]).await;
    for of in [deleted[0], deleted[1], source, Of("Files", "erased")] {
        site.run(of, &["emit:a"]).await;
    }
    site.act(source, "fork", json!({"newId": "fork"})).await.ok();
    site.act(Of("Files", "erased"), "erase", json!({})).await.ok();
    site.keeps_only(trimmed, "9;10;11;12;").await;
    let expires = site.facts(expiring).await["expireTime"].clone();
    assert!(expires.is_string());
    let log = site.admin.get("/v1/erasures").await.ok();

    for kind in [StoreKind::Postgres, StoreKind::Sqlite] {
        for of in deleted {
            site.delete(of).await.ok();
        }
        site.host.terminate(PATIENCE).await;
        let store = Store::empty(kind);
        let (from, to) = (site.store.location(), store.location());
        let copy = ["store", "copy", "--from", &from, "--to", &to, "--shards=4"];
        stead(&[&copy[..], &["--without-consumers", "--allow=journal-trimmed"]].concat())
            .await
            .ok();
        site = Site { host: start(store.options()).await, store };

        assert_eq!(site.run(trimmed, &[]).await, state);
        assert_eq!(site.stored_text(trimmed).await, "9;10;11;12;");
        assert_eq!(site.facts(expiring).await["expireTime"], expires);
        assert_eq!(site.admin.get("/v1/erasures").await.ok(), log);
        is_refused(site.act(source, "erase", json!({})).await, "failed_precondition", &["fork"]);
        assert_eq!(listed(&site, "").await, ["fork", "source"]);
        for of in deleted {
            assert!(!site.exists(of).await);
            site.act(of, "restore", json!({})).await.ok();
            assert_eq!(site.run(of, &[]).await, "a");
        }
    }
}
