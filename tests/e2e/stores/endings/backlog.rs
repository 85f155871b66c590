//! Many expiries and purges at once.

use futures_util::future::join_all;
use serde_json::json;
use stead_tests::Host;
use stead_tests::endings::{self, BRIEF_TOMBSTONES, GUEST, Of, Site, on_both_stores};
use stead_tests::eventually::{becomes, eventually};
use stead_tests::host::Options;
use stead_tests::postgres::Server;
use stead_tests::releases::stores::Store;

use super::NO_GRACE;

async fn run_all(host: &Host, ids: std::ops::Range<usize>, steps: &[&str]) {
    let run = async |id: usize| {
        let body = json!({"id": id.to_string(), "steps": steps});
        host.services.post("/endings.v1.Traces/Run", &body).await.ok()
    };
    join_all(ids.map(run)).await;
}

async fn are_removed(host: &Host, count: usize) {
    becomes("the removed entities", count, async || endings::purges(host, "removed").await).await;
}

#[tokio::test]
async fn the_purges_of_a_backlog_share_their_statements() {
    const ENTITIES: usize = 300;
    let server = Server::start(&["fsync=off", "shared_preload_libraries=pg_stat_statements"]);
    let url = server.database();
    let database = url.rsplit_once('/').unwrap().1;
    let options = Options::default()
        .env("STEAD_STORE", &url)
        .env("STEAD_CLUSTER_KEY", "a cluster key for a backlog of purges")
        .env("STEAD_PEER", "127.0.0.1:0")
        .env("STEAD_SHARDS", "4")
        .env(BRIEF_TOMBSTONES.0, BRIEF_TOMBSTONES.1);
    let host = endings::start(options).await;
    host.deploy(GUEST).await;
    for first in (0..ENTITIES).step_by(50) {
        // An expiry of its own leaves a second task, which the purge has to read.
        run_all(&host, first..first + 50, &["emit:a", "expire:86400000"]).await;
        run_all(&host, first..first + 50, &["delete"]).await;
    }
    server.sql(
        database,
        "CREATE EXTENSION pg_stat_statements; SELECT pg_stat_statements_reset(); \
         UPDATE retention SET due_ms = 1 WHERE kind = 3",
    );
    are_removed(&host, ENTITIES).await;
    let most = server.sql(
        database,
        "SELECT max(calls) FROM pg_stat_statements WHERE query LIKE '%FROM retention %'",
    );
    assert!(most.trim().parse::<usize>().unwrap() < ENTITIES / 2, "a statement ran {most} times");
}

#[tokio::test]
async fn the_lives_of_an_id_are_purged_together() {
    const LIVES: usize = 60;
    on_both_stores(async |kind| {
        let (site, of) = (Site::start(kind, NO_GRACE).await, Of("Files", "again"));
        join_all((0..LIVES).map(|_| site.run(of, &["emit:old", "delete"]))).await;
        site.run(of, &["emit:new"]).await;
        site.keeps_only(of, "new").await;
        let purges = endings::purges(&site, "purged").await;
        assert!(purges < LIVES / 2, "it took {purges} purges");
        assert_eq!(site.reloaded(of).await, "new");
    })
    .await;
}

#[tokio::test]
async fn commands_that_outrun_retention_are_delayed_and_all_their_entities_go() {
    on_both_stores(async |kind| {
        let store = Store::empty(kind);
        let options = store.options().argument(NO_GRACE[0]).env("STEAD_TEST_SMALL_LIMITS", "1");
        let host = endings::start(options).await;
        host.deploy(GUEST).await;
        let created = std::cell::Cell::new(0);
        eventually("a response is delayed", async || {
            let first = created.replace(created.get() + 32);
            run_all(&host, first..created.get(), &["emit:a", "expire:1"]).await;
            let delays = host.metric("stead_retention_delays_total").await;
            (delays > 0.0).then_some(()).ok_or(format!("none of {} was", created.get()))
        })
        .await;
        are_removed(&host, created.get()).await;
    })
    .await;
}
