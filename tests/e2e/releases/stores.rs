//! The recorded stores give the recorded answers, go on with what was under way, and store more.

use std::path::Path;
use std::time::Duration;

use serde_json::{Value, json};
use sqlx::{Connection, PgConnection};
use stead_journal::OLDEST_NEIGHBOUR;
use stead_tests::endings::Site;
use stead_tests::eventually::eventually;
use stead_tests::model::{EVERY_KIND, emit, update};
use stead_tests::releases::questions::{self, ask, differences, get, post, with_key};
use stead_tests::releases::script::{
    MODEL, OPEN, call_two, flow, process, process_value, row, send, vote, wait_for,
};
use stead_tests::releases::stores::{Store, StoreKind};
use stead_tests::releases::{open, recordings};
use stead_tests::{Host, files};

const STOP_WITHIN: Duration = Duration::from_secs(60);
/// The workflows of these releases take no orders from operators.
const WITHOUT_ACTS: [&str; 3] = ["fad7e1e", "ca77ce74", "69c1b509"];

/// A test for each store of each release, so that they run side by side.
macro_rules! releases {
    ($($module:ident: $release:literal,)*) => {
        const TESTED: &[&str] = &[$($release),*];

        $(mod $module {
            #[tokio::test]
            async fn the_sqlite_store_opens_whole_and_goes_on() {
                super::opens($release, super::StoreKind::Sqlite).await;
            }

            #[tokio::test]
            async fn the_postgresql_database_opens_whole_and_goes_on() {
                super::opens($release, super::StoreKind::Postgres).await;
            }
        })*
    };
}

releases! {
    format_1: "fad7e1e",
    format_2: "ca77ce74",
    format_3: "69c1b509",
    format_4: "372af5cd",
    format_5: "fc39f4f4",
}

#[test]
fn every_recording_has_its_tests() {
    for recording in recordings() {
        let is_tested = TESTED.iter().any(|release| recording.ends_with(release));
        assert!(is_tested, "add {} to `releases!` in {}", recording.display(), file!());
    }
}

/// The rule that gates go relies on this level.
#[tokio::test]
async fn the_oldest_neighbour_is_the_newest_release_with_its_level() {
    let newest = files::source("tests/releases").join(TESTED[TESTED.len() - 1]);
    let store = Store::recorded(&newest, StoreKind::Postgres).await;
    let mut database = PgConnection::connect(&store.location()).await.expect("a connection");
    let node = sqlx::query_as("SELECT version, schema_version FROM node");
    let (version, level): (String, i64) = node.fetch_one(&mut database).await.expect("its node");
    assert_eq!(version, OLDEST_NEIGHBOUR.version);
    assert_eq!(level, i64::from(OLDEST_NEIGHBOUR.level));
}

/// The recorded answers repeat commands with keys, which shows that these receipts are found.
#[tokio::test]
async fn format_5_has_receipts_in_partitions() {
    let store =
        Store::recorded(&files::source("tests/releases/fc39f4f4"), StoreKind::Postgres).await;
    let mut database = PgConnection::connect(&store.location()).await.expect("a connection");
    let count = sqlx::query_scalar("SELECT count(*) FROM period_receipt WHERE id = 'ada'");
    let count: i64 = count.fetch_one(&mut database).await.expect("a number");
    assert!(count > 0);
}

async fn opens(release: &str, kind: StoreKind) {
    let recording = files::source("tests/releases").join(release);
    let Site { host, store: _store } = open(&recording, kind, &[]).await;
    let services = send(&host, get("/v1/services")).await;
    assert_eq!(services["brokenModules"], json!([]));
    for gate in ["effect-gate", "flow-gate", "dead-gate"] {
        let open = with_key("open", call_two(gate, &[emit(OPEN)]));
        wait_for(&host, open, "/message", OPEN).await;
    }
    begins_at_the_snapshots(&host).await;
    gives_the_answers(&host, &recording, kind).await;
    lists_its_workflows(&host).await;
    if WITHOUT_ACTS.contains(&release) {
        let retry =
            host.admin.post("/v1/workflows/checkout/waiting:retry", &json!({})).await.text();
        assert!(retry.contains("too old for `retry`"), "{retry}");
    }
    goes_on(&host).await;
    stores_more(&host, &services).await;

    // Today's module has to read all that the release's module stored, or it is refused.
    host.deploy(EVERY_KIND).await;
    let host = host.terminate(STOP_WITHIN).await.start().await;
    assert_eq!(send(&host, process("ada", &[emit("f")])).await["message"], "abcdef");
    wait_for(&host, row("ada"), "/text", "abcdef").await;
    has_ended_once(&host).await;
}

async fn begins_at_the_snapshots(host: &Host) {
    for id in ["long", "large"] {
        send(host, process(id, &[])).await;
    }
    let replayed = format!("stead_replayed_events_total{{service=\"{MODEL}\"}} 2\n");
    let metrics = host.metrics().await;
    assert!(metrics.contains(&replayed), "only two events follow their snapshots:\n{metrics}");
}

pub(super) async fn gives_the_answers(host: &Host, folder: &Path, kind: StoreKind) {
    let recorded = questions::read(&folder.join(kind.answers_file()));
    assert!(!recorded.is_empty());
    let mut faults = Vec::new();
    for line in recorded {
        let response = ask(host, &line["request"]).await;
        faults.extend(differences(&line["request"].to_string(), &line["response"], &response));
    }
    // fad7e1e showed the input of a workflow in base64, and ca77ce74 as a message. `data` has its bytes in both.
    faults.retain(|it| !it.contains(".json.input was \""));
    assert!(faults.is_empty(), "\n{}", faults.join("\n"));
}

async fn lists_its_workflows(host: &Host) {
    let ids = |list: &Value| -> std::collections::BTreeSet<_> {
        list.as_array().expect("a list").iter().map(|it| it["id"].to_string()).collect()
    };
    let listed = eventually("the list is complete", async || {
        let list = send(host, get("/v1/workflows?entityType=checkout")).await;
        if list["incomplete"] == true { Err(list.to_string()) } else { Ok(ids(&list["workflows"])) }
    });
    assert_eq!(
        listed.await,
        ids(&send(host, get("/v1/entities?entityType=checkout")).await["entities"])
    );
}

async fn goes_on(host: &Host) {
    let letters = send(host, get("/v1/deadLetters")).await;
    let id = letters["deadLetters"][0]["id"].as_str().expect("a dead letter");
    send(host, post(&format!("/v1/deadLetters/{id}:retry"), json!({}))).await;
    send(host, post("/orders/waiting/approval", json!({"approved": true}))).await;
    eventually("the repeating timer fires", async || {
        let state = send(host, call_two("ticker", &[])).await["message"].to_string();
        state.contains("tick;").then_some(()).ok_or(state)
    })
    .await;
    has_ended_once(host).await;
}

async fn has_ended_once(host: &Host) {
    wait_for(host, flow("running"), "/state", "COMPLETED").await;
    wait_for(host, get("/orders/waiting"), "/state", "COMPLETED").await;
    wait_for(host, get("/orders/forgotten"), "/state", "FAILED").await;
    for (id, state) in [
        ("sleeper", "woken;"),
        ("ticker", "tick;"),
        ("patient", "set;"),
        ("effect-gate", "open;arrived;"),
        ("dead-gate", "open;revived;"),
        ("flow-gate", "open;second;"),
        ("stepper", "first;third;"),
        ("bob", "passed on;delivered;"),
    ] {
        wait_for(host, call_two(id, &[]), "/message", state).await;
    }
    assert_eq!(send(host, get("/accounts/ada")).await["cents"], "799500");
}

async fn stores_more(host: &Host, services: &Value) {
    assert_eq!(send(host, process("ada", &[emit("e")])).await["message"], "abcde");
    send(host, process("newcomer", &[emit("n")])).await;
    wait_for(host, row("ada"), "/text", "abcde").await;
    wait_for(host, row("newcomer"), "/text", "n").await;
    for id in ["memo", "deleted"] {
        assert_eq!(send(host, process_value(id, &[update("new")])).await["message"], "new");
    }
    let has = |service: &str| services.to_string().contains(service);
    if has("com.example.votes.Polls") {
        vote(host, "eve", "soup").await;
        assert_eq!(send(host, get("/polls/lunch")).await["votes"], json!({"soup": 3}));
    }
    if has(stead_tests::cart::SERVICE) {
        host.add("ada", "tea", 1).await.ok();
        assert_eq!(host.cart("ada").await["tea"], 3);
    }
}
