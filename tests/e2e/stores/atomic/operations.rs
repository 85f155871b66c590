//! What operators do while an atomic command is under way: before its commit, and after it.

use http::Method;
use serde_json::json;
use stead_common::test_hooks::AtomicStep::{Collected, Told};
use stead_tests::cli::stead;
use stead_tests::endings::marks::bytes_below;
use stead_tests::endings::on_both_stores;
use stead_tests::eventually::becomes;
use stead_tests::files::another_version;
use stead_tests::releases::stores::{Store, StoreKind};
use stead_tests::together::{GUEST, addition, append, words};

use super::site::{HEAD_START, KEY, Site, lists};

pub async fn deletions_and_erasures_wait_for_the_command(site: &Site) {
    for step in [Collected, Told] {
        let lists = lists(&format!("ending{step:?}"));
        append(&site.services, &addition("old", &lists)).await.ok();
        // These reads wait for its last step, where it must not be stopped.
        words(&site.services, &lists).await;
        let mut request = addition("new", &lists);
        request["word"] = "secret-of-home".into();
        request["others"][0]["word"] = "secret-of-participant".into();
        let command = site.stop_after(step, request).await;
        let end = async |method, list: usize, verb: &str, body: &'static str| {
            let path = format!("/v1/entities/list/{}{verb}", lists[list]);
            site.admin.send(method, &path, "application/json", body).await.ok()
        };
        let erase = |list| end(Method::POST, list, ":erase", "{}");
        let endings = async { tokio::join!(erase(0), erase(1), end(Method::DELETE, 2, "", "")) };
        site.race(step, HEAD_START, endings).await;
        command.await.expect("it succeeds");
        assert_eq!(words(&site.services, &lists).await, ["", "", "", "old new "], "{step:?}");
    }
    becomes("whether the store has an erased word", false, async || {
        let bytes = site.stores[0].dump().unwrap_or_else(|| bytes_below(&site.data()));
        // A dump has bytes as hexadecimal digits.
        ["secret-of", "7365637265742d6f66"]
            .iter()
            .any(|it| memchr::memmem::find(&bytes, it.as_bytes()).is_some())
    })
    .await;
}

pub async fn a_deploy_leaves_commands_whole(site: &Site) {
    let uploaded = site.upload_bytes(another_version(GUEST, 1)).await.ok();
    let (decided, open) = (lists("decided"), lists("open"));
    let first = site.stop_after(Told, addition("old", &decided)).await;
    let second = site.stop_after(Collected, addition("old", &open)).await;
    let revision = json!({"modules": [uploaded["digest"]], "verify": "ALL"});
    let deploy = site.race(Told, HEAD_START, site.admin.post("/v1/revisions", &revision));
    site.race(Collected, 10 * HEAD_START, deploy).await.ok();
    for (command, lists) in [(first, decided), (second, open)] {
        command.await.expect("it succeeds");
        append(&site.services, &addition("new", &lists)).await.ok();
        assert_eq!(words(&site.services, &lists).await, ["old new "; 4]);
    }
}

async fn restored_backup(site: &Site) -> Store {
    let (source, target) = (&site.stores[0], Store::empty(site.stores[0].kind()));
    match source.dump() {
        Some(dump) => target.execute(dump).await,
        None => {
            let file = site.dir().join("backup").display().to_string();
            for (verb, store) in [("backup", source), ("restore", &target)] {
                stead(&["store", verb, &file, "--data", &store.data().display().to_string()])
                    .await
                    .ok();
            }
        }
    }
    target
}

async fn copy_of_other_kind(source: &Store) -> Store {
    let other = StoreKind::BOTH.into_iter().find(|kind| *kind != source.kind());
    let target = Store::empty(other.expect("there are two"));
    let (from, to) = (source.location(), target.location());
    // Only then does a cluster forget its killed node.
    if source.kind() == StoreKind::Postgres {
        for verb in ["detach", "resume"] {
            stead(&["store", verb, "--store", &from]).await.ok();
        }
    }
    stead(&["store", "copy", "--from", &from, "--to", &to, "--shards=4", "--without-consumers"])
        .await
        .ok();
    target
}

#[tokio::test]
async fn a_backup_and_a_copy_have_all_of_a_command_or_nothing() {
    on_both_stores(async |kind| {
        let (mut site, decided, open) =
            (Site::start(kind, 1).await, lists("decided"), lists("open"));
        let mut request = addition("w", &decided);
        request["others"][0]["order"] = "effect".into();
        site.stop_after(Told, request.clone()).await.await.expect("it succeeds");
        let undecided = site.stop_after(Collected, addition("w", &open)).await;
        let backup = restored_backup(&site).await;
        undecided.abort();
        site.hosts.clear();
        let copy = copy_of_other_kind(&site.stores[0]).await;
        for (store, may_be_paused) in [(backup, true), (copy, false)] {
            let host = store.options().start().await;
            assert_eq!(words(&host.services, &decided).await, ["w "; 4]);
            assert_eq!(words(&host.services, &open).await, [""; 4]);
            append(&host.services.with_header("idempotency-key", KEY), &request).await.ok();
            let events = host.events("list", &decided[3]).await;
            assert!(
                events.len() == 1 && events[0]["atomicCommand"].as_str() > Some(""),
                "{events:?}"
            );
            if !may_be_paused {
                let echo = async || words(&host.services, &["echo".into()]).await.concat();
                becomes("the target of the participant's effect", "w ".to_owned(), echo).await;
            }
        }
    })
    .await;
}
