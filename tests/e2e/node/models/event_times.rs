//! The clock in `apply` and `update`. The models put the time that they see in place of the value "now".

use serde_json::{Value, json};
use stead_tests::Host;
use stead_tests::eventually::becomes;
use stead_tests::host::Options;
use stead_tests::model::{BESIDE_EVERY_KIND, Model, emit};

/// The stored times of an entity's events, as the models write them.
pub async fn stored_times(host: &Host, service: &str, id: &str) -> Vec<String> {
    let time_of = |event: &Value| {
        let text = event["time"].as_str().expect("a time");
        let time: prost_types::Timestamp = text.parse().expect("a time");
        format!("{}{:03} ", time.seconds, time.nanos / 1_000_000)
    };
    host.events(service, id).await.iter().map(time_of).collect()
}

pub async fn row_becomes(host: &Host, method: &str, id: &str, text: &str) {
    becomes("the row", json!(text), async || {
        let row = host.services.post(method, &json!({"id": id})).await.text();
        serde_json::from_str::<Value>(&row).expect("JSON")["text"].clone()
    })
    .await;
}

/// The host is strict, so a twin also replays each command, and each row is computed twice.
#[tokio::test]
async fn every_fold_sees_the_stored_times() {
    const ROW: &str = "/stead.tck.v1.ModelView/Get";
    let model = Model::with(Options::default().argument("--strict"), BESIDE_EVERY_KIND).await;
    let Model { host, kind } = &model;
    let timer = json!({"setTimer": {"name": "t", "afterMs": 2, "actions": [emit("now")]}});
    for count in [3, 6, 9] {
        model.state("a", &[emit("now"), emit("now"), timer.clone()]).await;
        becomes("the events", count, async || model.stored("a").await.len()).await;
    }
    let times = stored_times(host, kind.model, "a").await;
    assert_ne!(times[1], times[2]);
    assert_eq!(model.state("a", &[]).await, times.concat(), "the first run");
    row_becomes(host, ROW, "a", &times.concat()).await;
    host.passivate(kind.model, "a").await;
    assert_eq!(model.state("a", &[]).await, times.concat(), "a snapshot and a replay");

    host.stead(&["entity", "fork", kind.model, "a", "b"]).await.ok();
    host.stead(&["entity", "restore", kind.model, "a", "--at", "4"]).await.ok();
    for (id, kept) in [("a", &times[..4]), ("b", &times[..])] {
        assert_eq!(model.state(id, &[]).await, kept.concat());
        row_becomes(host, ROW, id, &kept.concat()).await;
    }

    let call = json!({"together": {"id": "c", "actions": [emit("now")]}});
    model.state("a", &vec![call; 4]).await;
    assert_eq!(model.two("c").await, stored_times(host, kind.two, "c").await.concat());
}
