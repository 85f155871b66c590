//! The names of every release are still accepted.

use serde_json::{Value, json};
use stead_tests::Host;
use stead_tests::host::Options;
use stead_tests::model::{BESIDE_EVERY_KIND, Model, emit};
use stead_tests::releases::surface::{self, accepts};
use stead_tests::releases::{Build, recordings, surface_of};

/// Declarations of fad7e1e that ca77ce74 has replaced. docs/internals/releases.md says what a program has to change.
const REPLACED: [&str; 3] = [
    "rust stead_sdk::Call::new(impl Into<Cow<'static, str>>, impl Into<Cow<'static, str>>, &impl Message) -> Self",
    "rust stead_sdk::Events::decode(&str, &[u8]) -> Result<Self, String>",
    "rust stead_sdk::Events::from_any(&prost_types::Any) -> Result<Self, Rejection>",
];

/// Parts of signatures that name the same type: as a release wrote it, and as it is written now.
const SAME_TYPES: [(&str, &str); 2] = [
    ("(Service<W>", "(WorkflowService<W>"),
    ("(workflow::service::Service<W>", "(WorkflowService<W>"),
];

#[tokio::test]
async fn every_name_of_every_release_is_still_accepted() {
    let build = Build::present();
    let present = surface_of(&build).await;
    let mut missing = Vec::new();
    for recording in recordings() {
        let names = std::fs::read_to_string(recording.join(surface::FILE)).expect("its names");
        assert!(names.contains("\ncommand stead serve\n"), "{} lists nothing", recording.display());
        for name in names.lines().filter(|name| !REPLACED.contains(name)) {
            let now =
                SAME_TYPES.iter().fold(name.to_owned(), |it, (old, new)| it.replace(old, new));
            if !present.contains(&now) && !accepts(&build, name).await {
                missing.push(format!("{}: {name}", recording.display()));
            }
        }
    }
    assert!(missing.is_empty(), "accept these names again:\n{}", missing.join("\n"));
}

#[tokio::test]
async fn a_command_or_flag_that_is_gone_is_not_taken_for_accepted() {
    let build = Build::present();
    for name in ["command stead versions", "flag stead serve --tls-cert=VALUE"] {
        assert!(accepts(&build, name).await, "{name}");
    }
    for name in [
        "command stead editions",
        "command stead entity forget",
        "flag stead serve --tls-crt=VALUE",
        "flag stead deploy --plan=VALUE",
    ] {
        assert!(!accepts(&build, name).await, "{name}");
    }
}

async fn first_event(host: &Host, query: &str) -> Value {
    let mut feed = host.admin.lines(&format!("/v1/feed?from=beginning&{query}"), &[]).await;
    assert_eq!(feed.status, 200, "{query}");
    loop {
        if let Some(data) = feed.next().await.expect("an event").strip_prefix("data: ") {
            return serde_json::from_str(data).expect("JSON");
        }
    }
}

#[tokio::test]
async fn the_feed_takes_and_gives_event_log() {
    let model = Model::start(BESIDE_EVERY_KIND).await;
    model.state("ada", &[emit("a")]).await;
    model.tell_two("bob", &[emit("b")]).await;
    for query in ["event_log=tck-two", "eventLog=tck-two", "journal=tck-two&event_log=tck-two"] {
        let event = first_event(&model.host, query).await;
        let told = [&event["entityId"], &event["eventLog"], &event["journal"]];
        assert_eq!(told, ["bob", "tck-two", "tck-two"], "{query}");
    }
    let both = model.host.admin.get("/v1/feed?journal=tck-model&event_log=tck-two").await;
    assert!(both.refused(400, "invalid_argument").contains("send only journal"));
}

#[tokio::test]
async fn a_reset_takes_and_gives_partitions() {
    let model = Model::start(BESIDE_EVERY_KIND).await;
    let reset = async |partitions: Value| {
        let body = json!({"group": "tck-model/tck", "to": "NOW", "partitions": partitions});
        model.host.admin.post("/v1/consumers:reset", &body).await
    };
    assert_eq!(
        reset(json!([0])).await.ok(),
        json!({"shards": [0], "partitions": [0], "droppedEvents": "0"})
    );
    assert!(reset(json!([7])).await.refused(400, "invalid_argument").contains("shard 7"));
}

#[tokio::test]
async fn a_log_filter_may_name_a_crate_as_a_module_of_stead() {
    let options = Options::default().env("STEAD_LOG_FILTER", "stead::journal=debug,error");
    let host = options.start().await;
    host.signal(libc::SIGTERM);
    host.logs("packed the journal").await;
}
