//! An erasure finds the forks that have an entity's data.

use futures_util::future::join_all;
use serde_json::json;
use stead_tests::endings::{Of, Site, on_both_stores};
use stead_tests::eventually::{becomes, eventually};
use stead_tests::releases::stores::StoreKind;

use super::{NO_GRACE, is_refused};

/// The fork of a value entity has a copy of the state, so nothing keeps its source from being purged.
#[tokio::test]
async fn an_erasure_finds_a_fork_by_way_of_purged_entities() {
    on_both_stores(async |kind| {
        let site = Site::start(kind, NO_GRACE).await;
        let [source, middle, last] = ["source", "middle", "last"].map(|id| Of("Notes", id));
        site.run(source, &["emit:secret"]).await;
        site.act(source, "fork", json!({"newId": middle.1})).await.ok();
        site.act(middle, "fork", json!({"newId": last.1})).await.ok();
        // So often that the event which names its source is dropped.
        for _ in 0..120 {
            site.run(last, &["emit:."]).await;
        }
        for of in [source, middle] {
            site.delete(of).await.ok();
            site.keeps_only(of, "").await;
        }
        site.waits_because("their tombstones stay while they have forks").await;
        assert!(site.run(last, &[]).await.starts_with("secret"));

        is_refused(site.act(source, "erase", json!({})).await, "failed_precondition", &["last"]);
        site.act(source, "erase", json!({"withForks": true})).await.ok();
        assert_eq!(site.run(last, &[]).await, "");
        assert_eq!(site.stored_text(last).await, "");
    })
    .await;
}

/// The records of the forks appear with the erasure's task: after the erasure has looked for them, and when the forks have
/// long been made.
const RECORDED_LATE: &str = "
    CREATE TABLE late AS SELECT * FROM fork;
    DELETE FROM fork;
    CREATE FUNCTION record_late() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
        WITH moved AS (DELETE FROM late WHERE journal = NEW.journal RETURNING *)
        INSERT INTO fork SELECT * FROM moved;
        RETURN NULL;
    END $$;
    CREATE TRIGGER record_late AFTER INSERT ON retention FOR EACH ROW WHEN (NEW.due_ms = 0)
        EXECUTE FUNCTION record_late()";

#[tokio::test]
async fn a_fork_that_an_erasure_has_not_seen_at_its_start_is_erased_too() {
    let site = Site::start(StoreKind::Postgres, &[]).await;
    let services = ["Files", "Notes"];
    for service in services {
        for id in ["source", "other"] {
            site.run(Of(service, id), &["emit:secret"]).await;
        }
        for (source, fork) in [("source", "fork"), ("fork", "last"), ("other", "spared")] {
            site.act(Of(service, source), "fork", json!({"newId": fork})).await.ok();
        }
    }
    site.store.execute(RECORDED_LATE.into()).await;
    let erased = services.map(async |service| {
        // On a slow machine the response does not wait for the end.
        let answer = site.call(Of(service, "source"), "Run", &["erase"]).await;
        let is_complete = answer.status == 200;
        assert!(is_complete || answer.text().contains("not complete yet"), "{}", answer.text());
        for of in ["fork", "last"].map(|id| Of(service, id)) {
            assert!(!(is_complete && site.exists(of).await), "{of:?} is left");
            site.is_deleted_soon(of).await;
        }
        for of in ["source", "fork", "last"].map(|id| Of(service, id)) {
            let state = async || site.call(of, "Run", &["emit:new"]).await.json()["text"].take();
            becomes(&format!("the state of {of:?}"), json!("new"), state).await;
        }
        assert_eq!(site.reloaded(Of(service, "spared")).await, "secret");
    });
    join_all(erased).await;
}

/// What the end of a purge does, after the fork has read its source and before it is recorded.
const REMOVED_MEANWHILE: &str = "
    CREATE FUNCTION remove_source() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
        UPDATE shard_feed SET min_end = end_off;
        DELETE FROM journal j WHERE j.journal = NEW.journal AND j.id = NEW.source;
        RETURN NULL;
    END $$;
    CREATE TRIGGER remove_source AFTER INSERT ON fork FOR EACH ROW EXECUTE FUNCTION remove_source()";

#[tokio::test]
async fn a_fork_is_refused_if_its_source_goes_altogether_meanwhile() {
    let site = Site::start(StoreKind::Postgres, &[]).await;
    let [source, fork] = ["source", "fork"].map(|id| Of("Files", id));
    site.run(source, &["emit:secret"]).await;
    site.store.execute(REMOVED_MEANWHILE.into()).await;
    is_refused(
        site.act(source, "fork", json!({"newId": fork.1})).await,
        "out_of_range",
        &["purged"],
    );
    assert_eq!(site.run(fork, &[]).await, "");
}

#[tokio::test]
async fn no_fork_outlives_an_erasure_that_it_races_with() {
    on_both_stores(async |kind| {
        let site = Site::start(kind, &[]).await;
        let races = (0..24).map(async |round| {
            let (service, ids) =
                (["Files", "Notes"][round % 2], [0, 1].map(|it| format!("{round}-{it}")));
            let [source, fork] = ids.each_ref().map(|id| Of(service, id));
            site.run(source, &["emit:secret"]).await;
            let erasure = async {
                // The fork takes several steps, and each round meets another one.
                for _ in 0..round / 2 {
                    site.exists(source).await;
                }
                site.call(source, "Run", &["erase"]).await
            };
            let (_, erased) =
                tokio::join!(site.act(source, "fork", json!({"newId": fork.1})), erasure);
            if erased.json()["code"] == "failed_precondition" {
                return assert_eq!(site.run(source, &[]).await, "secret");
            }
            eventually("the fork has nothing", async || {
                let answer = site.call(fork, "Run", &[]).await;
                let is_empty = answer.status == 200 && !answer.text().contains("secret");
                is_empty.then_some(()).ok_or_else(|| answer.text())
            })
            .await;
        });
        join_all(races).await;
    })
    .await;
}

#[tokio::test]
async fn a_trim_that_waits_for_a_fork_lets_further_forks_be_made() {
    on_both_stores(async |kind| {
        let (site, source) = (Site::start(kind, &[]).await, Of("Traces", "source"));
        site.count(source, 1..=2).await;
        site.act(source, "fork", json!({"newId": "first"})).await.ok();
        site.count(source, 3..=20).await;
        site.waits_because("forks need their events").await;
        site.act(source, "fork", json!({"newId": "second"})).await.ok();
        assert_eq!(site.reloaded(Of("Traces", "second")).await, site.reloaded(source).await);
    })
    .await;
}
