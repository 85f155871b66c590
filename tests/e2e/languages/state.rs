//! States that are not the fold of their events, in a strict host and in production.

use serde_json::{Value, json};
use stead_common::limits;
use stead_tests::eventually::eventually;
use stead_tests::host::Options;
use stead_tests::{Host, files};

use crate::node::connections::member::Member;

const COUNT: &str = "Counters/Count";

fn add(id: &str, mistake: &str) -> Value {
    json!({"id": id, "mistake": mistake})
}

async fn deploy(host: &Host) {
    let dir = host.dir().join("careless");
    for file in ["package.json", "proto/careless.proto", "src/index.js"] {
        let to = dir.join(file);
        std::fs::create_dir_all(to.parent().expect("a folder")).expect("a folder");
        std::fs::copy(files::source("tests/guests/careless").join(file), to).expect("a copy");
    }
    std::fs::create_dir_all(dir.join("node_modules/@stead")).expect("a folder");
    let sdk = files::typescript_sdk();
    std::os::unix::fs::symlink(sdk, dir.join("node_modules/@stead/sdk")).expect("a link");
    host.stead(&["deploy", "--yes", &dir.display().to_string()]).await.ok();
}

/// The error, or else the number in the response.
async fn call(host: &Host, method: &str, id: &str, mistake: &str) -> Result<u64, String> {
    let answer = host.services.post(&format!("/careless.{method}"), &add(id, mistake)).await;
    let body: Value = serde_json::from_str(&answer.text()).expect("JSON");
    match body["message"].as_str() {
        Some(message) => Err(message.to_owned()),
        None => Ok(body["n"].as_u64().unwrap_or(0)),
    }
}

#[track_caller]
fn names(result: Result<u64, String>, text: &str) {
    assert!(result.as_ref().is_err_and(|error| error.contains(text)), "{text}: {result:?}");
}

#[tokio::test]
async fn a_strict_host_names_the_field_and_stores_nothing() {
    let host = Options::default().argument("--strict").start().await;
    deploy(&host).await;
    assert_eq!(call(&host, COUNT, "ada", "global").await, Ok(1));
    for (mistake, named) in [
        ("global", "reads a global"),
        ("handler", "n is 11, but 1"),
        ("private", r#"#own["a"] is 1, but absent"#),
        ("rejection", "n is 10, but 0"),
        ("chance", "chance is"),
        ("leak", "seen[0] is shared"),
    ] {
        names(call(&host, COUNT, "ada", mistake).await, named);
    }
    for n in 1..=3 {
        assert_eq!(call(&host, COUNT, "bob", "").await, Ok(n));
    }
    assert_eq!(call(&host, COUNT, "ada", "").await, Ok(1));
    assert_eq!(call(&host, COUNT, "cid", "large").await, Ok(1));
    host.logs("differs in the field chance").await;

    assert_eq!(call(&host, "Tallies/Count", "ada", "").await, Ok(0));
    names(call(&host, "Tallies/Count", "ada", "").await, "snapshot, which loses n");
    names(call(&host, "Tallies/Year", "bob", "").await, "(stead.cacheable)");

    names(call(&host, "Parts/Count", "ada", "handler").await, "calls is 1, but 0");
    assert_eq!(call(&host, "Parts/Count", "ada", "rejection").await, Err("no".into()));
    assert_eq!(call(&host, "Parts/Count", "ada", "").await, Ok(1));
    names(call(&host, "Parts/Count", "ada", "copy").await, "ctx.state.n is 2");

    assert_eq!(call(&host, "Polls/Count", "ada", "global").await, Ok(1));
    names(call(&host, "Polls/Count", "ada", "global").await, "not replicated");
    assert_eq!(call(&host, "Polls/Count", "ada", "").await, Ok(2));

    slips_are_reported_once(&host).await;
}

async fn slips_are_reported_once(host: &Host) {
    for n in 1..=2 {
        assert_eq!(call(host, COUNT, "bob", "misspelt").await, Ok(0));
        assert_eq!(call(host, "Parts/Count", "ada", "stale").await, Ok(n));
        host.services.post("/careless.Clocks/Wait", &json!({})).await.ok();
        assert_eq!(call(host, COUNT, "bob", "broadcast").await, Ok(3 + n));
    }
    let mut member = Member::at(host, "/careless.Counters/Join", &[]).await;
    for _turn in ["opening", "message"] {
        member.send(add("bob", "")).await;
        assert_eq!(member.json().await, json!({"n": 6}));
    }
    let logs = host.stead(&["logs"]).await.stdout;
    let warnings: Vec<&str> = logs.lines().filter(|line| line.contains("warning: ")).collect();
    let expected = [
        "careless.Tallies/Count: the property count is dropped",
        "careless.Tallies/Count: the response's field n has its value from before the command",
        "careless.Counters/Count: the property total is dropped, because careless.Total has no",
        "careless.Parts/Count: the response's field n has its value from before the command",
        "careless.Clocks/Wait: a promise becomes {} in JSON: write `await` before it (src/index.js:",
        "careless.Counters/Count: in a message for Join, the field n has its value from before",
        "careless.Counters/Join: in a message for Join, the field n has its value from before",
    ];
    assert_eq!(warnings.len(), expected.len(), "{logs}");
    for (warning, text) in warnings.iter().zip(expected) {
        assert!(warning.contains(text), "{text}: {logs}");
    }
}

/// An entity without snapshots shows its fields, until it is erased.
async fn fields_are_shown(host: &Host) {
    for page in ["first", "second"] {
        assert_eq!(call(host, "Diaries/Count", "ada", page).await, Ok(0));
    }
    let state = ["entity", "state", "Diaries/ada", "--at", "1"];
    let shown: Value = serde_json::from_str(&host.stead(&state).await.stdout).expect("JSON");
    assert_eq!(shown, json!({"#pages": {"0": "first"}, "loose": []}));
    host.stead(&["entity", "erase", "Diaries/ada", "--yes"]).await.ok();
    let erased = host.stead(&[&state[..], &["--show-deleted"]].concat()).await;
    assert!(erased.code == 3 && erased.stdout.is_empty(), "{erased:?}");
}

async fn a_crash_while_fields_are_read_is_named(host: &Host) {
    assert_eq!(call(host, "Diaries/Count", "bob", "undated").await, Ok(0));
    let state = host.admin.get("/v1/entities/careless.Diaries/bob/state").await.ok();
    let note = state["note"].as_str().expect("a note");
    assert!(note.contains("the page has no date"), "{state}");
}

#[tokio::test]
async fn in_production_a_changed_state_is_reported_and_reaches_no_snapshot() {
    let host = Host::start().await;
    deploy(&host).await;
    assert_eq!(call(&host, "Parts/Count", "ada", "handler").await, Ok(2));
    host.logs("calls is 1, but 0").await;
    assert_eq!(call(&host, "Parts/Count", "ada", "").await, Ok(2));

    for n in 0..2 {
        assert_eq!(call(&host, "Tallies/Count", "ada", "").await, Ok(n));
    }
    host.logs("n is lost in a snapshot").await;

    for n in 1..=u64::from(limits::TWIN_FIRST_CALLS) {
        assert_eq!(call(&host, COUNT, "cid", "").await, Ok(n));
    }
    assert_eq!(call(&host, COUNT, "bob", "rejection").await, Err("no".into()));
    assert_eq!(call(&host, COUNT, "bob", "").await, Ok(1));

    // The first calls are over, so only the snapshot is checked.
    assert_eq!(call(&host, COUNT, "ada", "handler").await, Ok(11));
    assert_eq!(call(&host, COUNT, "ada", "handler").await, Ok(22));
    assert_eq!(call(&host, COUNT, "ada", "").await, Ok(3));
    host.logs("n is 22, but 2").await;
    host.stead(&["entity", "passivate", "Counters/ada"]).await.ok();
    assert_eq!(call(&host, COUNT, "ada", "").await, Ok(4));

    let chance = async |id: &str| {
        let call = ["call", "Rows/Get", &json!({"id": id}).to_string()];
        let row = async || {
            let ended = host.stead(&call).await;
            serde_json::from_str::<Value>(&ended.stdout).map_err(|_| ended.stderr)
        };
        eventually("the row is there", row).await["chance"].as_f64().expect("a number")
    };
    assert_ne!(chance("ada").await, chance("bob").await);
    let waited = host.services.post("/careless.Clocks/Wait", &json!({"n": 50})).await.ok();
    assert!(waited["n"].as_u64() >= Some(49), "{waited}");

    assert_eq!(call(&host, COUNT, "bob", "misspelt").await, Ok(0));
    assert!(!host.stead(&["logs"]).await.stdout.contains("is dropped"));
    fields_are_shown(&host).await;
    a_crash_while_fields_are_read_is_named(&host).await;
}
