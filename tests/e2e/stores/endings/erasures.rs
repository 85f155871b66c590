//! An erased person's name is in no file, dump or response, also after a crash, a move and a restore.

use std::path::Path;

use serde_json::{Value, json};
use stead_tests::cli::{Ended, stead};
use stead_tests::endings::marks::{self, ARGUMENTS, IN_MEMORY, Person, STORED, bytes_below};
use stead_tests::endings::{GUEST, Of, Site, number, on_both_stores, start};
use stead_tests::files;
use stead_tests::releases::stores::{Store, StoreKind};
use stead_tests::rng::Rng;

use super::is_refused;

#[tokio::test]
async fn an_erasure_reaches_every_place_and_a_restore_repeats_it() {
    on_both_stores(async |kind| {
        let site = Site::start(kind, ARGUMENTS).await;
        let persons = [0, 1].map(Person::new);
        let [spared, person] = &persons;
        marks::plant(&site, &persons).await;
        person.put_into_memory(&site).await;
        let responses = person.responses(&site).await.into_iter().map(|(_, response)| response);
        let shown = ["event", "dead-letter", "new-view", "fork", "replica", "trimmed", "deleted"];
        person.is_in(responses.collect::<String>().as_bytes(), &[&shown[..], &IN_MEMORY].concat());
        let backups = tempfile::tempdir().expect("a directory");
        let backup = backups.path().join("backup");
        match site.store.dump() {
            Some(sql) => std::fs::write(&backup, sql).expect("a file"),
            None => {
                person.is_in(&bytes_below(&site.store.data().join("snapshots")), &["large"]);
                let data = text(site.store.data());
                stead(&["store", "backup", text(&backup), "--data", data]).await.ok();
            }
        }

        let file = Of("Files", &person.id);
        is_refused(
            site.act(file, "erase", json!({})).await,
            "failed_precondition",
            &[&person.fork],
        );
        is_refused(site.call(file, "Run", &["erase"]).await, "failed_precondition", &["fork"]);
        has_counted_all(&person.erase(&site).await[0], person);
        person.is_gone(&site).await;
        marks::is_spared(&site, spared).await;
        let once = site.services.with_header("idempotency-key", "once");
        let repeated = once.post("/endings.v1.Files/Run", &json!({"id": person.id})).await;
        is_refused(repeated, "failed_precondition", &["erased"]);
        is_refused(site.act(file, "restore", json!({})).await, "out_of_range", &["erased"]);

        let log = backups.path().join("erasures.jsonl");
        let export = ["--format", "json", "erasures", "export", text(&log)];
        assert_eq!(site.stead(&export).await.ok().json()["added"], 8);
        assert_eq!(site.stead(&export).await.ok().json()["added"], 0);
        let lines = std::fs::read_to_string(&log).expect("the log");
        assert!(!lines.contains(&person.id) && !lines.contains("Lovelace"), "{lines}");
        site.host.kill();
        let location = site.store.location();
        let stopped = match kind {
            StoreKind::Postgres => ["erasures", "export", "--store", &location],
            StoreKind::Sqlite => ["erasures", "export", "--data", text(site.store.data())],
        };
        assert_eq!(stead(&stopped).await.ok().stdout.trim_end(), lines.trim_end());

        let store = Store::empty(kind);
        match kind {
            StoreKind::Postgres => loads_and_applies(&backup, &log, &store, person).await,
            StoreKind::Sqlite => {
                finds_the_log(&backup, &log, site.store.data(), person).await;
                restore(&backup, store.data(), &["--erasures", text(&log)]).await;
            }
        }
        let restored = Site { host: start(store.options()).await, store };
        person.is_gone(&restored).await;
        marks::is_spared(&restored, spared).await;
    })
    .await;
}

fn has_counted_all(report: &Value, person: &Person) {
    let [fork, file] = [&report["entities"][0], &report["entities"][1]];
    assert_eq!([&fork["id"], &file["id"]], [&person.fork, &person.id], "{report}");
    let counts = ["events", "snapshots", "receipts", "timers"];
    assert_eq!(counts.map(|name| number(&file[name])), [7, 1, 1, 1], "{report}");
    // The rows of the older version go a minute after the switch.
    assert!((2..=3).contains(&number(&file["viewRows"])), "{report}");
    // The effect that is held becomes a dead letter on a slow machine.
    let dead_letters = number(&file["deadLetters"]);
    assert!(dead_letters > 0 && dead_letters + number(&file["effects"]) == 2, "{report}");
    assert_eq!(number(&file["outputEntries"]), 1 + dead_letters, "{report}");
    assert!(report["beyondReach"].to_string().contains("backups"), "{report}");
}

fn has_repeated_all(report: &Value) {
    assert_eq!(report["erased"], 8, "{report}");
    for work in ["timer", "effect"] {
        assert!(report["dropped"][work].as_u64() > Some(0), "{report}");
    }
}

fn text(path: &Path) -> &str {
    path.to_str().expect("a plain path")
}

async fn restore(backup: &Path, data: &Path, more: &[&str]) -> Ended {
    let arguments = ["--format", "json", "store", "restore", text(backup), "--data", text(data)];
    stead(&[&arguments, more].concat()).await.ok()
}

async fn loads_and_applies(backup: &Path, log: &Path, store: &Store, person: &Person) {
    store.execute(std::fs::read(backup).expect("the dump")).await;
    person.is_in(&store.dump().expect("a dump"), &STORED);
    let url = store.location();
    let resumed = stead(&["store", "resume", "--store", &url]).await.ok();
    assert!(resumed.stderr.contains("stead erasures apply"), "{resumed:?}");
    let apply = ["--format", "json", "erasures", "apply", text(log), "--store", &url];
    let report = stead(&apply).await.ok().json();
    assert!(report["erasures"] == 8 && report["new"] == 8, "{report}");
    has_repeated_all(&report);
    assert_eq!(person.places(&store.dump().expect("a dump")), [].into());
    let nothing = json!({"erasures": 8, "new": 0, "erased": 0, "dropped": {}});
    assert_eq!(stead(&apply).await.ok().json(), nothing);
}

/// Restores while the node's directory is where it was, is renamed, and is gone.
async fn finds_the_log(backup: &Path, log: &Path, data: &Path, person: &Person) {
    let other = tempfile::tempdir().expect("a directory");
    has_repeated_all(&restore(backup, other.path(), &[]).await.json());
    assert_eq!(person.places(&bytes_below(other.path())), [].into());

    let aside = tempfile::tempdir().expect("a directory");
    std::fs::rename(data, aside.path()).expect("the directory can be renamed");
    assert_eq!(restore(backup, data, &[]).await.json()["erased"], 8);
    assert_eq!(person.places(&bytes_below(data)), [].into());

    drop((other, aside));
    std::fs::remove_dir_all(data).expect("the directory can be removed");
    let missing = restore(backup, data, &[]).await.json()["missing_erasure_log"].take();
    assert_eq!(missing, text(&data.join("erasures.jsonl")));
    person.is_in(&bytes_below(data), &["event", "timer", "fork"]);
    stead(&["erasures", "apply", text(log), "--data", text(data)]).await.ok();
    assert_eq!(person.places(&bytes_below(data)), [].into());
    std::fs::remove_dir_all(data).expect("the directory can be removed");
}

#[tokio::test]
async fn an_erasure_that_a_kill_interrupts_ends_by_itself() {
    let seed = Rng::from_env().number();
    on_both_stores(async |kind| marks::erase_between_kills(kind, 3, seed).await).await;
}

#[tokio::test]
async fn an_erasure_reaches_every_node_and_ends_although_its_shard_moves() {
    marks::erase_while_shards_move(libc::SIGTERM, Rng::from_env().number()).await;
}

/// An erasure does not find its task, so it removes nothing.
const HOLD_TASKS: &str = "
    CREATE TABLE held (LIKE retention);
    CREATE FUNCTION hold() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
        INSERT INTO held SELECT NEW.*;
        RETURN NULL;
    END $$;
    CREATE TRIGGER hold BEFORE INSERT ON retention FOR EACH ROW EXECUTE FUNCTION hold()";
/// The erasures are then unfinished, and their next attempt is centuries away.
const RETURN_TASKS: &str = "
    DROP TRIGGER hold ON retention;
    UPDATE held SET due_ms = 9000000000000;
    INSERT INTO retention SELECT * FROM held";

#[tokio::test]
async fn no_replay_shows_the_events_of_an_unfinished_erasure_whose_id_is_used_again() {
    let site = Site::start(StoreKind::Postgres, &[]).await;
    site.deploy("sagas").await;
    let write = async |text: &str| {
        site.run(Of("Files", "bob"), &[&format!("emit:{text}")]).await;
        let plan = json!({"id": "bob", "orders": [format!("pass {text}")]});
        site.services.post("/sagas.v1.Sagas/Start", &plan).await.ok();
        site.services.post("/sagas.v1.Sagas/Outcome", &json!({"id": "bob"})).await.ok();
    };
    let module = files::guest(GUEST).display().to_string();
    let try_at =
        async |seq: &str| site.stead(&["try", &module, "Files", "bob", "Run", "--at", seq]).await;
    let step = "/v1/workflows/saga/bob/requests/2";
    write("secret").await;
    assert_eq!(try_at("1").await.ok().json()["reply"]["text"], "secret");
    assert_eq!(site.admin.get(step).await.ok()["request"]["json"]["id"], "secret");

    site.store.execute(HOLD_TASKS.into()).await;
    for entity in ["Files/bob", "saga/bob"] {
        site.stead(&["entity", "erase", entity, "--yes"]).await.ok();
    }
    write("new").await;
    site.store.execute(RETURN_TASKS.into()).await;
    let tried = try_at("1").await;
    assert!(tried.code == 3 && tried.stderr.contains("before the entity was deleted"), "{tried:?}");
    site.admin.get(step).await.refused(404, "not_found");
    assert_eq!(try_at("3").await.ok().json()["reply"]["text"], "new");
}
