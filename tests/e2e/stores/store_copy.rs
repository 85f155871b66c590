//! Copying a single node's journal into a cluster's database, and back.

use serde_json::{Value, json};
use stead_common::testing::PATIENCE;
use stead_tests::Host;
use stead_tests::cart::GUEST;
use stead_tests::cli::{Ended, stead};
use stead_tests::endings::{Site, number, start};
use stead_tests::eventually::eventually;
use stead_tests::postgres::Server;
use stead_tests::releases::stores::{Store, StoreKind};

use crate::stores::query_database::{LOG, LOG_ROW, trimmed_row};

#[tokio::test]
async fn a_journal_moves_into_a_database_and_back() {
    let host = Host::with_guest(GUEST).await;
    for user in ["ada", "bob", "cäsar"] {
        for _ in 0..101 {
            host.add(user, "kettle", 1).await.ok();
        }
    }
    let source = format!("sqlite:{}", host.data().display());
    let database = Server::shared().database();
    let copy = async |from: &str, to: &str| {
        let arguments = ["store", "copy", "--from", from, "--to", to, "--shards", "16"];
        stead(&[&arguments[..], &["--format", "json"]].concat()).await
    };
    let refused = copy(&source, &database).await;
    assert_eq!(refused.code, 3, "{}", refused.stderr);
    assert!(refused.stderr.contains("is in use by another stead"), "{}", refused.stderr);

    let stopped = host.terminate(PATIENCE).await;
    let counts = copy(&source, &database).await.ok().json();
    assert_eq!((&counts["entities"], &counts["events"]), (&3.into(), &303.into()), "{counts}");
    assert_eq!((&counts["modules"], &counts["revisions"]), (&1.into(), &1.into()), "{counts}");
    assert_eq!(counts["snapshots"], 3, "{counts}");

    let again = copy(&source, &database).await;
    assert_eq!(again.code, 3, "{}", again.stderr);
    assert!(again.stderr.contains("the target is not empty"), "{}", again.stderr);

    // The copy of the copy works like the original.
    std::fs::remove_dir_all(stopped.data()).expect("the data directory");
    assert_eq!(copy(&database, &source).await.ok().json(), counts);
    let host = stopped.start().await;
    for user in ["ada", "bob", "cäsar"] {
        assert_eq!(host.cart(user).await["kettle"], 101);
    }
}

async fn copy(from: &Store, to: &Store, more: &[String]) -> Ended {
    let (from, to) = (from.location(), to.location());
    let all = ["--format", "json", "store", "copy", "--from", &from, "--to", &to, "--shards=4"];
    stead(&all.into_iter().chain(more.iter().map(String::as_str)).collect::<Vec<_>>()).await
}

#[track_caller]
fn fails(ended: &Ended, code: i32, words: &str) {
    assert!(ended.code == code && format!("{ended:?}").contains(words), "{words}: {ended:?}");
}

/// Waits until all groups have read all events, and one has a laggard. Returns that group.
async fn group_with_laggard(host: &Host) -> Value {
    eventually("only a laggard is left", async || {
        let list = host.admin.get("/v1/consumers").await.ok();
        let groups = list["consumers"].as_array().expect("consumers");
        let has_read_all = groups.iter().all(|it| number(&it["behind"]) == 0);
        let lagging = groups.iter().find(|it| it["laggards"] != json!([])).cloned();
        lagging.filter(|_| has_read_all).ok_or_else(|| list.to_string())
    })
    .await
}

#[tokio::test]
async fn views_move_with_the_rows_of_trimmed_events_and_their_laggards() {
    let mut site = Site::start(StoreKind::Sqlite, &["--purge-after=0s"]).await;
    // Its view fails at this value.
    site.deploy("tck-changed-view").await;
    let picky = json!({"id": "b", "actions": [{"emit": {"value": "picky"}}]});
    site.services.post("/stead.tck.v1.EventSourcedModel/Process", &picky).await.ok();
    let (mut row, mut of_source) = (trimmed_row(&site).await, None::<String>);
    for (kind, is_elsewhere) in
        [(StoreKind::Postgres, false), (StoreKind::Sqlite, true), (StoreKind::Postgres, true)]
    {
        group_with_laggard(&site).await;
        site.host.terminate(PATIENCE).await;
        let (store, of_target) =
            (Store::empty(kind), is_elsewhere.then(|| Server::shared().database()));
        let mut flags =
            Vec::from_iter(of_target.iter().map(|url| format!("--to-query-store={url}")));
        let rebuilding = copy(&site.store, &store, &["--without-consumers".into()]).await;
        fails(&rebuilding, 3, "--allow journal-trimmed");
        if let Some(url) = &of_source {
            fails(&copy(&site.store, &store, &flags).await, 3, "with --from-query-store");
            flags.push(format!("--from-query-store={url}"));
        }
        assert_eq!(copy(&site.store, &store, &flags).await.ok().json()["view_rows"], 1);
        let options =
            of_target.iter().fold(store.options(), |all, url| all.env("STEAD_QUERY_STORE", url));
        (site, of_source) = (Site { host: start(options).await, store }, of_target);
        site.run(LOG, &["emit:more;"]).await;
        row += "more;";
        site.row_becomes(LOG_ROW, Some(&row)).await;
    }
    // Only the owner of the laggard's shard finds it.
    let group = group_with_laggard(&site).await;
    let group = group["group"].as_str().expect("a name");
    site.stead(&["consumers", "skip", group, "b", "1", "--yes"]).await.ok();
}

#[tokio::test]
async fn a_view_with_events_left_and_a_wrong_query_store_are_refused() {
    let site = Site::start(StoreKind::Sqlite, &[]).await;
    site.run(LOG, &["emit:read"]).await;
    site.row_becomes(LOG_ROW, Some("read")).await;
    let stopped = site.host.terminate(PATIENCE).await;
    std::fs::write(site.store.data().join("paused"), "").expect("a file");
    let site = Site { host: stopped.start().await, store: site.store };
    site.run(LOG, &["emit:unread"]).await;
    site.host.terminate(PATIENCE).await;

    let target = Store::empty(StoreKind::Sqlite);
    let url = Server::shared().url("nowhere");
    let same = ["from", "to"].map(|side| format!("--{side}-query-store={url}"));
    for (flags, code, words) in [
        (&[][..], 3, "view:endings.v1.LogView@1 has not read position"),
        (&same, 2, "are the same"),
        (&["--to-query-store=sqlite:views".into()], 2, "--to-query-store must be postgres://"),
    ] {
        fails(&copy(&site.store, &target, flags).await, code, words);
    }
    assert_eq!(std::fs::read_dir(target.data()).expect("a directory").count(), 0);
}

#[tokio::test]
async fn a_database_that_is_not_there_is_said_to_be() {
    let dir = tempfile::tempdir().expect("a directory");
    let from = format!("sqlite:{}", dir.path().display());
    let to = Server::shared().url("nowhere");
    let ended = stead(&["store", "copy", "--from", &to, "--to", &from]).await;
    assert_eq!(ended.code, 4, "{}", ended.stderr);
    assert!(ended.stderr.contains("does not exist: create it"), "{}", ended.stderr);
    let ended = stead(&["store", "copy", "--from", &from, "--to", &to]).await;
    assert_eq!(ended.code, 1, "{}", ended.stderr);
    let ended = stead(&["store", "copy", "--from", "mysql://u:s3cret@h/d", "--to", &to]).await;
    assert_eq!(ended.code, 2, "{}", ended.stderr);
    assert!(!ended.stderr.contains("s3cret"), "{}", ended.stderr);
}
