//! What earlier releases have stored, and their nodes.

use http::Method;
use serde_json::json;
use stead_tests::endings::{BRIEF_TOMBSTONES, GUEST, Of, Site, on_both_stores, start};
use stead_tests::eventually::becomes;
use stead_tests::model::VALUE;
use stead_tests::releases::open;
use stead_tests::releases::script::{TWO, call_two, process_value, send};
use stead_tests::releases::stores::{Store, StoreKind};
use stead_tests::{Host, files};

use super::{NO_GRACE, is_refused};

/// These releases stored no tasks for purges and no list of forks, so the host has to find both.
async fn purges_the_deleted_value(release: &str, kind: StoreKind) -> Site {
    let recording = files::source("tests/releases").join(release);
    let site = open(&recording, kind, &[("STEAD_PURGE_AFTER", "0s"), BRIEF_TOMBSTONES]).await;
    let events = format!("/v1/entities/{}/deleted/events?showDeleted=true", VALUE.model);
    let status = async || site.admin.get(&events).await.status.as_u16();
    becomes("the status of the deleted entity's events", 404, status).await;
    assert_eq!(send(&site, process_value("memo", &[])).await["message"], "fifth");
    site
}

#[tokio::test]
async fn the_deleted_values_of_store_format_1_are_purged() {
    on_both_stores(async |kind| drop(purges_the_deleted_value("fad7e1e", kind).await)).await;
}

#[tokio::test]
async fn the_deleted_values_of_store_format_2_are_purged_and_its_forks_are_spared() {
    on_both_stores(async |kind| {
        spares_the_fork(&purges_the_deleted_value("ca77ce74", kind).await).await
    })
    .await;
}

#[tokio::test]
async fn the_forks_of_store_format_3_are_spared() {
    let recording = files::source("tests/releases/69c1b509");
    on_both_stores(async |kind| {
        spares_the_fork(&open(&recording, kind, &[("STEAD_PURGE_AFTER", "0s")]).await).await;
    })
    .await;
}

async fn spares_the_fork(site: &Site) {
    let origin = format!("/v1/entities/{TWO}/origin");
    let erasure = site.admin.post(&format!("{origin}:erase"), &json!({})).await;
    is_refused(erasure, "failed_precondition", &["fork"]);
    site.admin.send(Method::DELETE, &origin, "application/json", "").await.ok();
    site.waits_because("forks need their events").await;
    site.passivate(TWO, "fork").await;
    assert_eq!(send(site, call_two("fork", &[])).await["message"], "1;2;fork");
}

async fn purges(host: &Host) -> f64 {
    host.metric("stead_purges_total").await
}

/// The node's own row stands for that of an earlier release, which does not know the column.
#[tokio::test]
async fn nothing_is_purged_or_erased_while_a_node_of_an_earlier_release_runs() {
    let store = Store::empty(StoreKind::Postgres);
    let site = Site { host: start(store.options().argument(NO_GRACE[0])).await, store };
    site.store.execute("UPDATE node SET schema_version = NULL".into()).await;
    let digest = site.upload(&files::guest(GUEST)).await;
    is_refused(
        site.deploy_digest(&digest, false).await,
        "failed_precondition",
        &["nodes-outdated"],
    );
    site.deploy_variant("", &["nodes-outdated"]).await.ok();

    let [deleted, idle, kept] = ["deleted", "idle", "kept"].map(|id| Of("Ledgers", id));
    let long = Of("Traces", "long");
    site.run(deleted, &["emit:a", "delete"]).await;
    site.run(idle, &["emit:a", "expire:1"]).await;
    site.run(kept, &["emit:a"]).await;
    site.count(long, 1..=12).await;
    site.waits_because("earlier release").await;
    is_refused(
        site.act(kept, "erase", json!({})).await,
        "failed_precondition",
        &["earlier release"],
    );
    is_refused(
        site.call(kept, "Run", &["erase"]).await,
        "failed_precondition",
        &["earlier release"],
    );

    // A host without such a node is the clock: it gets to two purges in this time.
    let control = Site::start(StoreKind::Sqlite, NO_GRACE).await;
    control.purges_pass().await;
    control.purges_pass().await;
    assert_eq!(purges(&site).await, 0.0);
    assert_eq!(site.stored_text(deleted).await, "a");
    assert_eq!(site.stored(long).await.len(), 12);
    assert!(site.exists(idle).await && site.exists(kept).await);

    // The level of 69c1b509.
    site.store.execute("UPDATE node SET schema_version = 10".into()).await;
    site.keeps_only(deleted, "").await;
    site.keeps_only(long, "9;10;11;12;").await;
    site.is_deleted_soon(idle).await;
    site.act(kept, "erase", json!({})).await.ok();
    assert!(purges(&site).await > 0.0);

    let atomic = site.upload(&files::guest("tck-model")).await;
    let words = ["nodes-outdated", "atomic commands"];
    is_refused(site.deploy_digest(&atomic, false).await, "failed_precondition", &words);
}
