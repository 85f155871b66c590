//! What earlier releases have stored.

use http::Method;
use serde_json::json;
use stead_tests::endings::{BRIEF_TOMBSTONES, Site, on_both_stores};
use stead_tests::eventually::becomes;
use stead_tests::files;
use stead_tests::model::VALUE;
use stead_tests::releases::open;
use stead_tests::releases::script::{TWO, call_two, process_value, send};
use stead_tests::releases::stores::StoreKind;

use super::is_refused;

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
