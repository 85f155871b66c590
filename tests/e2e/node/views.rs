//! New rows of a view are built beside the old ones, and replace them when every entity is in them.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use stead_common::testing::PATIENCE;
use stead_common::{Address, Fence, Message, Seq};
use stead_journal::sqlite::SqliteStore;
use stead_journal::{EntityWrite, Store};
use stead_tests::eventually::becomes;
use stead_tests::{Host, files};

const MODEL: &str = "/stead.tck.v1.EventSourcedModel/Process";
pub const VIEW: &str = "stead.tck.v1.ModelView";
const OLD: &str = "tck-every-kind";
/// The new view builds its rows in reverse order, and slowly.
const NEW: &str = "tck-next-view";
/// The old version, but with capital letters. It fails at the value "picky".
const CHANGED: &str = "tck-changed-view";
const ENTITIES: usize = 20;
const EVENTS: usize = 40;
const BEHIND_MAX: u64 = 10;
const POLL_EVERY: Duration = Duration::from_millis(20);

/// The values that each entity has emitted, oldest first.
#[derive(Default)]
pub struct Emitted(BTreeMap<String, Vec<String>>);

impl Emitted {
    pub async fn emit(&mut self, host: &Host, id: &str, values: Vec<String>) {
        let actions: Vec<_> =
            values.iter().map(|value| json!({"emit": {"value": value}})).collect();
        host.services.post(MODEL, &json!({"id": id, "actions": actions})).await.ok();
        self.0.entry(id.to_owned()).or_default().extend(values);
    }

    async fn many(host: &Host) -> Self {
        let mut emitted = Self::default();
        for number in 0..ENTITIES {
            let values = (0..EVENTS).map(|event| format!("{event};")).collect();
            emitted.emit(host, &format!("e{number}"), values).await;
        }
        emitted
    }

    fn old_row(&self, id: &str) -> String {
        self.0[id].concat()
    }

    fn new_row(&self, id: &str) -> String {
        self.0[id].iter().rev().cloned().collect()
    }
}

pub async fn row(host: &Host, id: &str) -> Option<String> {
    let answer = host.services.post(&format!("/{VIEW}/Get"), &json!({"id": id})).await;
    answer.status.is_success().then(|| answer.json()["text"].as_str().expect("a text").to_owned())
}

pub async fn until(what: &str, is_so: impl AsyncFnMut() -> bool) {
    becomes(what, true, is_so).await;
}

async fn version(host: &Host, version: u32) -> Value {
    let list = host.admin.get("/v1/consumers").await.ok();
    let name = format!("view:{VIEW}@{version}");
    let consumers = list["consumers"].as_array().expect("consumers");
    consumers.iter().find(|consumer| consumer["group"] == name).cloned().unwrap_or_default()
}

/// A verification would run the slow view too.
async fn deploy_unverified(host: &Host, guest: &str) {
    let file = files::guest(guest).display().to_string();
    host.stead(&["deploy", &file, "--verify", "none"]).await.ok();
}

/// Deploys the same code as another module.
async fn deploy_copy(host: &Host, guest: &str) {
    let mut module = std::fs::read(files::guest(guest)).expect("a module");
    // An empty custom section.
    module.extend(b"\0\x05\x04copy");
    let file = host.dir().join("copy.wasm");
    std::fs::write(&file, module).expect("written");
    host.deploy_file(&file).await;
}

async fn row_becomes(host: &Host, id: &str, text: &str) {
    until(&format!("{id}: {text}"), async || row(host, id).await.as_deref() == Some(text)).await;
}

/// The groups of the view that have a service.
async fn groups(host: &Host) -> Vec<Value> {
    let list = host.admin.get("/v1/consumers").await.ok();
    let groups = list["consumers"].as_array().expect("consumers").iter();
    groups.filter(|group| group["service"] == VIEW).cloned().collect()
}

pub async fn all_old(host: &Host, emitted: &Emitted) {
    for id in emitted.0.keys() {
        let expected = Some(emitted.old_row(id));
        until(&format!("the row of {id}"), async || row(host, id).await == expected).await;
    }
}

async fn all_new(host: &Host, emitted: &Emitted) {
    for id in emitted.0.keys() {
        let expected = Some(emitted.new_row(id));
        until(&format!("the new row of {id}"), async || row(host, id).await == expected).await;
    }
    let (old, new) = (version(host, 1).await, version(host, 2).await);
    assert_eq!((&new["serving"], &new["laggards"]), (&json!(true), &json!([])), "{new}");
    assert_ne!(old["serving"], true, "{old}");
    let text = host.stead(&["consumers", "list"]).await.ok().stdout;
    let line = text.lines().find(|line| line.contains(&format!("{VIEW}@2")));
    assert!(line.is_some_and(|line| line.contains("served")), "{text}");
}

#[tokio::test]
async fn old_rows_are_served_until_the_new_ones_have_caught_up() {
    let host = Host::with_guest(OLD).await;
    let mut emitted = Emitted::many(&host).await;
    all_old(&host, &emitted).await;
    deploy_unverified(&host, NEW).await;

    let text = host.stead(&["consumers", "list"]).await.ok().stdout;
    let line = text.lines().find(|line| line.contains(&format!("{VIEW}@2"))).expect("it is listed");
    assert!(line.contains("building"), "{text}");
    // The old rows are served while new events arrive.
    let before: BTreeMap<_, _> =
        emitted.0.keys().map(|id| (id.clone(), emitted.old_row(id))).collect();
    let mut looks = 0;
    let start = Instant::now();
    for number in 0.. {
        let (id, old) = before.iter().nth(number % ENTITIES).expect("an entity");
        let found = row(&host, id).await.expect("a row at any time");
        if !found.starts_with(old) {
            assert!(found.ends_with(";1;0;"), "{found}");
            break;
        }
        looks += 1;
        let listed = version(&host, 2).await;
        let other = format!("e{}", (number + 7) % ENTITIES);
        // The writes never end. They follow the pace of the new rows, because a view that is slower than the writes is
        // never served.
        let behind = listed["behind"].as_str().map_or(0, |it| it.parse().expect("a number"));
        if number < ENTITIES || behind < BEHIND_MAX {
            emitted.emit(&host, &other, vec![format!("n{number};")]).await;
        } else {
            tokio::time::sleep(POLL_EVERY).await;
        }
        assert!(start.elapsed() < PATIENCE, "the new rows are not served: {listed}");
    }
    assert!(looks > 0, "the new rows were served at once");
    all_new(&host, &emitted).await;
    host.logs("a view was rebuilt").await;
}

#[tokio::test]
async fn a_kill_while_a_view_is_made_anew_loses_nothing() {
    let host = Host::with_guest(OLD).await;
    let mut emitted = Emitted::many(&host).await;
    all_old(&host, &emitted).await;
    deploy_unverified(&host, NEW).await;
    assert_ne!(version(&host, 2).await["serving"], true);
    emitted.emit(&host, "e0", vec!["before the kill;".into()]).await;

    let host = host.kill_and_restart().await;
    // A row is complete, whether it is of the old view or of the new one.
    let found = row(&host, "e1").await.expect("a row right after the start");
    assert!([emitted.old_row("e1"), emitted.new_row("e1")].contains(&found), "{found}");
    emitted.emit(&host, "e0", vec!["after the kill;".into()]).await;
    all_new(&host, &emitted).await;
}

#[tokio::test]
async fn a_view_that_goes_back_to_its_old_version_is_made_anew_too() {
    let host = Host::with_guest(OLD).await;
    let mut emitted = Emitted::default();
    emitted.emit(&host, "e", vec!["a".into(), "b".into()]).await;
    all_old(&host, &emitted).await;
    host.deploy(NEW).await;
    all_new(&host, &emitted).await;
    host.stead(&["rollback", "1"]).await.ok();
    emitted.emit(&host, "e", vec!["c".into()]).await;
    all_old(&host, &emitted).await;

    // Another module does not get the rows that the undone one has left.
    deploy_copy(&host, NEW).await;
    row_becomes(&host, "e", "cba").await;
    assert_eq!(version(&host, 2).await["serving"], false);
}

#[tokio::test]
async fn rows_follow_the_code_although_the_version_stays() {
    let host = Host::with_guest(OLD).await;
    let mut emitted = Emitted::default();
    let mut live = host.services.lines("/model-rows/a/live", &[]).await;
    assert_eq!(live.status, 200, "a live method waits for its row");
    emitted.emit(&host, "a", vec!["x".into()]).await;
    assert!(live.next().await.expect("the row").contains(r#""x""#));
    emitted.emit(&host, "b", vec!["picky".into()]).await;
    all_old(&host, &emitted).await;

    deploy_copy(&host, OLD).await;
    host.logs("a view keeps its rows").await;
    assert_eq!(groups(&host).await.len(), 1);

    let file = files::guest(CHANGED).display().to_string();
    let refused = host.stead(&["deploy", &file]).await;
    assert_eq!(refused.code, 3, "{}", refused.stderr);
    assert!(refused.stderr.contains("tck-model/b, event 1"), "{}", refused.stderr);
    host.stead(&["deploy", &file, "--allow", "view-fails"]).await.ok();
    // The new code does not get to write into the old rows, not even before it is known to differ.
    emitted.emit(&host, "a", vec!["w".into()]).await;
    all_old(&host, &emitted).await;
    let is_stuck = |group: &Value| group["serving"] == false && group["laggards"] != json!([]);
    until("a stuck rebuild", async || groups(&host).await.iter().any(is_stuck)).await;

    let told = async || {
        let listed = host.stead(&["consumers", "list"]).await.ok();
        listed.stderr.contains("is not served yet: it has not got past event 1 of b")
    };
    until("the reason is told", told).await;

    // The old code keeps the old rows current, also after a restart.
    let host = host.kill_and_restart().await;
    emitted.emit(&host, "a", vec!["y".into()]).await;
    all_old(&host, &emitted).await;

    let stuck = groups(&host).await.into_iter().find(is_stuck).expect("still stuck");
    let group = stuck["group"].as_str().expect("a name");
    host.stead(&["consumers", "skip", group, "b", "1", "--yes"]).await.ok();
    row_becomes(&host, "a", "XWY").await;
    host.stead(&["rollback"]).await.ok();
    all_old(&host, &emitted).await;
}

#[tokio::test]
async fn a_skip_gives_up_only_what_fails_and_a_fix_brings_it_back() {
    let host = Host::with_guest(CHANGED).await;
    let mut emitted = Emitted::default();
    // Both modules make the same of digits.
    emitted.emit(&host, "e", vec!["1".into()]).await;
    row_becomes(&host, "e", "1").await;
    emitted.emit(&host, "e", ["picky", "2", "3"].map(String::from).into()).await;
    let skip = async |seq: u64| {
        let body = json!({"group": groups(&host).await[0]["group"], "entityId": "e", "seq": seq});
        let skips =
            async || host.admin.post("/v1/consumers:skipEvent", &body).await.status.is_success();
        until("a blocked entity", skips).await;
    };
    skip(2).await;
    row_becomes(&host, "e", "123").await;
    host.stead(&["entity", "restore", "tck-model", "e", "--at", "3"]).await.ok();
    skip(5).await;
    row_becomes(&host, "e", "12").await;
    host.deploy(OLD).await;
    row_becomes(&host, "e", "1picky2").await;
}

#[tokio::test]
async fn the_deletion_of_a_value_entity_deletes_the_row_of_a_view_that_does_not_take_it() {
    let host = Host::with_guest(OLD).await;
    let mut emitted = Emitted::default();
    for id in ["gone", "back"] {
        emitted.emit(&host, id, vec!["x".into()]).await;
    }
    all_old(&host, &emitted).await;
    // No guest has a view of a value entity, so this stores what such an entity does.
    let stopped = host.terminate(PATIENCE).await;
    let store = SqliteStore::open(&stopped.data()).await.expect("a store");
    let deleted = Message::new("stead.Deleted", "");
    let state = Message::new("stead.tck.v1.Persisted", "\n\x01y");
    let writes =
        [("gone", vec![deleted.clone()]), ("back", vec![deleted, state])].map(|(id, events)| {
            let address = Address::new("tck-model", id);
            EntityWrite { events, ..EntityWrite::new(address, Fence::default(), Seq(1), 1) }
        });
    store.commit(&writes, &[]).await.expect("stored");
    store.close().await;
    drop(store);

    let host = stopped.start().await;
    row_becomes(&host, "back", "y").await;
    let answer = host.services.post(&format!("/{VIEW}/Get"), &json!({"id": "gone"})).await;
    assert_eq!(answer.status, 404);
    assert_eq!(version(&host, 1).await["laggards"], json!([]));
}
