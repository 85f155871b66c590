//! What earlier releases have stored, and their nodes.

use std::time::Duration;

use http::Method;
use serde_json::json;
use stead_tests::endings::{GUEST, Of, Site, start};
use stead_tests::eventually::becomes;
use stead_tests::model::VALUE;
use stead_tests::releases::recordings;
use stead_tests::releases::script::{TWO, call_two, process_value, send};
use stead_tests::releases::stores::{Store, StoreKind};
use stead_tests::{Host, files};

use super::{NO_GRACE, is_refused};

const COMPILED_WITHIN: Duration = Duration::from_secs(600);

#[tokio::test]
async fn the_deleted_values_of_releases_are_purged_and_their_forks_are_spared() {
    let mut forks = 0;
    for recording in recordings() {
        // One after the other, so that only the first compiles the recorded modules.
        for kind in [StoreKind::Sqlite, StoreKind::Postgres] {
            println!("{}", recording.join(kind.store_file()).display());
            let store = Store::recorded(&recording, kind).await;
            let options = store.options().ready_within(COMPILED_WITHIN).argument(NO_GRACE[0]);
            let site = Site { host: start(options).await, store };
            let events = format!("/v1/entities/{}/deleted/events?showDeleted=true", VALUE.model);
            let status = async || site.admin.get(&events).await.status.as_u16();
            becomes("the status of the deleted entity's events", 404, status).await;
            assert_eq!(send(&site, process_value("memo", &[])).await["message"], "fifth");
            if site.admin.get(&format!("/v1/entities/{TWO}/fork")).await.status == 200 {
                spares_the_fork(&site).await;
                forks += 1;
            }
        }
    }
    assert!(forks > 0, "no recording has a fork");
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

    site.store.execute("UPDATE node SET schema_version = 10".into()).await;
    site.keeps_only(deleted, "").await;
    site.keeps_only(long, "9;10;11;12;").await;
    site.is_deleted_soon(idle).await;
    site.act(kept, "erase", json!({})).await.ok();
    assert!(purges(&site).await > 0.0);
}
