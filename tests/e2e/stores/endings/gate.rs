//! Nothing is forgotten that a reader, a fork, a timer or a newer module needs.

use serde_json::json;
use stead_tests::endings::{GUEST, Of, Site, number, on_both_stores, start};
use stead_tests::eventually::becomes;
use stead_tests::releases::stores::{Store, StoreKind};

use super::NO_GRACE;

async fn first(site: &Site, of: Of<'_>) -> u64 {
    number(&site.facts(of).await["firstSeq"])
}

/// Notes keep 100 states, so the last write lets those before the 13th go.
async fn write_until_112(site: &Site, of: Of<'_>, after: usize) {
    for _ in after..112 {
        site.run(of, &["emit:."]).await;
    }
}

#[tokio::test]
async fn old_states_wait_for_a_view_and_a_source_for_its_trimmed_fork() {
    on_both_stores(async |kind| {
        let site = Site::start(kind, NO_GRACE).await;
        let [note, reused] = ["unread", "reused"].map(|id| Of("Notes", id));
        site.run(reused, &["emit:."]).await;
        site.row_becomes(Of("NoteView", reused.1), Some(".")).await;
        site.deploy_variant("unviewed", &["method-removed"]).await.ok();
        site.delete(reused).await.ok();
        tokio::join!(
            write_until_112(&site, note, 0),
            write_until_112(&site, reused, 2),
            a_trimmed_fork_goes_back(&site)
        );
        site.waits_because("has not read their events, and is not deployed").await;
        assert_eq!(site.stored(note).await.len(), 112);
        site.act(note, "fork", json!({"newId": "copy", "at": 5})).await.ok();

        site.deploy_variant("", &[]).await.ok();
        for of in [note, reused] {
            becomes("the oldest state", 13, async || first(&site, of).await).await;
        }
    })
    .await;
}

async fn a_trimmed_fork_goes_back(site: &Site) {
    let [source, fork] = ["source", "fork"].map(|id| Of("Traces", id));
    site.run(source, &["emit:source;"]).await;
    site.act(source, "fork", json!({"newId": fork.1})).await.ok();
    site.count(fork, 2..=7).await;
    for at in [1, 7] {
        site.act(fork, "restore", json!({"at": at})).await.ok();
    }
    site.count(fork, 10..=10).await;
    becomes("the fork's oldest event", 7, async || first(site, fork).await).await;
    site.delete(source).await.ok();
    site.waits_because("forks need their events").await;
    site.act(fork, "restore", json!({"at": 8})).await.ok();
    assert_eq!(site.reloaded(fork).await, "source;");
}

#[tokio::test]
async fn a_forgotten_tombstone_of_a_value_does_not_hinder_a_deploy() {
    let (site, note) = (Site::start(StoreKind::Sqlite, NO_GRACE).await, Of("Notes", "reused"));
    // The receipt keeps the tombstone.
    let once = site.services.with_header("idempotency-key", "once");
    once.post("/endings.v1.Notes/Run", &json!({"id": note.1, "steps": ["emit:."]})).await.ok();
    site.delete(note).await.ok();
    site.keeps_only(note, "").await;
    write_until_112(&site, note, 2).await;
    becomes("the oldest state", 13, async || first(&site, note).await).await;
    site.deploy_variant("same", &[]).await.ok();
}

#[tokio::test]
async fn due_timers_unknown_fields_and_young_tombstones_are_waited_for() {
    let store = Store::empty(StoreKind::Postgres);
    let site = Site { host: start(store.options().argument(NO_GRACE[0])).await, store };
    site.deploy(GUEST).await;
    let [newer, erased, gone] = ["newer", "erased", "gone"].map(|id| Of("Traces", id));
    site.run(gone, &["emit:a", "delete"]).await;
    site.run(erased, &["emit:a"]).await;
    site.run(erased, &["erase"]).await;
    site.count(erased, 3..=10).await;
    site.count(newer, 1..=2).await;
    let file = Of("Files", "reminded");
    site.run(file, &["emit:a;", "remind:3600000", "expire:7200000"]).await;
    // The field 15, as a newer module would store it. And an outage, with a timer whose first attempt has failed.
    // The expiry's detail has only the two hours, as in 69c1b509.
    let changes = r"UPDATE journal SET data = data || '\x7801'::bytea WHERE id = 'newer';
        UPDATE timer SET tries = 1;
        UPDATE journal SET at_ms = 1 WHERE id = 'reminded';
        UPDATE retention SET due_ms = 1, detail = '\x0880bab703' WHERE id = 'reminded' AND seq = 0";
    site.store.execute(changes.into()).await;
    site.count(newer, 3..=10).await;

    for words in ["Written has a field that", "readers of the feed", "due before their expiry"] {
        site.waits_because(words).await;
    }
    site.keeps_only(gone, "").await;
    for (of, events) in [(newer, 10), (erased, 9), (gone, 1), (file, 1)] {
        assert_eq!(site.stored(of).await.len(), events, "{of:?}");
    }
    site.run(file, &["remind:1", "expire:2"]).await;
    site.is_deleted_soon(file).await;
}
