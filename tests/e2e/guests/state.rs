//! States that are not the fold of their events, in a strict host and in production.

use serde_json::{Value, json};
use stead_tests::eventually::eventually;
use stead_tests::host::Options;
use stead_tests::{Host, files};

const COUNT: &str = "/careless.Counters/Count";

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
    let sdk = files::source("guest-sdk/typescript");
    std::os::unix::fs::symlink(sdk, dir.join("node_modules/@stead/sdk")).expect("a link");
    host.stead(&["deploy", "--yes", &dir.display().to_string()]).await.ok();
}

async fn count(host: &Host, id: &str, mistake: &str) -> Value {
    host.services.post(COUNT, &add(id, mistake)).await.ok()["n"].clone()
}

#[tokio::test]
async fn a_strict_host_names_the_field_and_stores_nothing() {
    let host = Options::default().argument("--strict").start().await;
    deploy(&host).await;
    assert_eq!(count(&host, "ada", "global").await, 1);
    for (mistake, named) in [
        ("global", "reads a global"),
        ("handler", "n is 11, but 1"),
        ("rejection", "n is 10, but 0"),
        ("clock", "year is"),
        ("chance", "chance is"),
        ("leak", "seen[0] is shared"),
    ] {
        let call = ["call", "Counters/Count", &add("ada", mistake).to_string()];
        let error = host.stead(&call).await.stderr;
        assert!(error.contains(named), "{mistake}: {error}");
    }
    for n in 1..=3 {
        assert_eq!(count(&host, "bob", "").await, n);
    }
    assert_eq!(count(&host, "ada", "").await, 1);
    host.logs("another row the second time").await;
}

#[tokio::test]
async fn in_production_a_changed_state_is_reported_and_reaches_no_snapshot() {
    let host = Host::start().await;
    deploy(&host).await;
    host.services.post(COUNT, &add("bob", "rejection")).await.refused(400, "failed_precondition");
    assert_eq!(count(&host, "bob", "").await, 1);

    assert_eq!(count(&host, "ada", "handler").await, 11);
    assert_eq!(count(&host, "ada", "handler").await, 22);
    assert_eq!(count(&host, "ada", "").await, 3);
    host.logs("n is 22, but 2").await;
    host.stead(&["entity", "passivate", "Counters/ada"]).await.ok();
    assert_eq!(count(&host, "ada", "").await, 4);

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
}
