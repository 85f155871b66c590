//! Events that a consumer or a view cannot take, and groups whose service comes and goes.

use serde_json::{Value, json};
use stead_tests::eventually::{becomes, eventually};
use stead_tests::model::{self, BESIDE_EVERY_KIND, EVENT_SOURCED, Model};
use stead_tests::{Host, files};

use crate::node::consumers::{catches_up, consumer};

const MODEL_VIEW: &str = "stead.tck.v1.ModelView";

async fn emit(model: &Model, id: &str, values: &[&str]) {
    let actions: Vec<_> = values.iter().map(|value| model::emit(value)).collect();
    model.state(id, &actions).await;
}

async fn row_becomes(host: &Host, id: &str, text: &str) {
    eventually(&format!("the row of {id}"), async || {
        let answer = host.services.post(&format!("/{MODEL_VIEW}/Get"), &json!({"id": id})).await;
        if answer.status.is_success() && answer.json()["text"] == text {
            return Ok(());
        }
        Err(answer.text().to_string())
    })
    .await;
}

async fn lags(host: &Host, group: &str, id: &str, seq: u64) -> Value {
    eventually(&format!("{id} lags behind"), async || {
        let group = consumer(host, group).await;
        let laggards = group["laggards"].as_array().expect("a list");
        let found =
            laggards.iter().find(|laggard| laggard["entity_id"] == id && laggard["seq"] == seq);
        found.cloned().ok_or_else(|| group.to_string())
    })
    .await
}

#[tokio::test]
async fn a_guest_that_traps_over_an_event_holds_up_that_entity_alone() {
    let model = Model::start(BESIDE_EVERY_KIND).await;
    emit(&model, "bad", &["a", "trap", "b"]).await;
    emit(&model, "good", &["a", "b"]).await;
    let laggard = lags(&model.host, "tck-model/tck", "bad", 2).await;
    assert!(laggard["error"].as_str().expect("a reason").contains("internal"), "{laggard}");
    // The view consumes the event, and the group continues with the other entity.
    row_becomes(&model.host, "bad", "atrapb").await;
    row_becomes(&model.host, "good", "ab").await;
    let group = consumer(&model.host, "tck-model/tck").await;
    assert_eq!(group["laggards"].as_array().map(Vec::len), Some(1), "{group}");

    // A reset gives up the failing event, and the one behind it.
    let behind = async || consumer(&model.host, "tck-model/tck").await["behind"].clone();
    becomes("the unread events", json!(0), behind).await;
    let listed = model.host.stead(&["consumers", "list"]).await.ok().stderr;
    assert!(!listed.contains("\\n"), "{listed}");
    let reset = ["consumers", "reset", "tck-model/tck", "--from", "now", "--yes"];
    let said = model.host.stead(&reset).await.ok().stderr;
    assert!(said.contains("gives up: 2"), "{said}");
    assert_eq!(model.host.metric("stead_dropped_work_total").await, 2.0);
}

#[tokio::test]
async fn a_poison_event_is_left_out_of_a_view_only_by_decision() {
    let model = Model::start(BESIDE_EVERY_KIND).await;
    let group = format!("view:{MODEL_VIEW}@1");
    emit(&model, "e", &["a", "no row", "b"]).await;
    lags(&model.host, &group, "e", 2).await;
    row_becomes(&model.host, "e", "a").await;
    model.host.stead(&["consumers", "skip", &group, "e", "2", "--yes"]).await.ok();
    row_becomes(&model.host, "e", "ab").await;
    model.host.logs("an operator skipped an event").await;
}

#[tokio::test]
async fn a_consumer_that_was_removed_and_comes_back_goes_on_where_it_was() {
    let model = Model::start(BESIDE_EVERY_KIND).await;
    emit(&model, "e", &["a"]).await;
    row_becomes(&model.host, "e", "a").await;
    let removed = model.host.upload(&files::guest(EVENT_SOURCED.guest)).await;
    model.host.deploy_digest(&removed, true).await.ok();
    emit(&model, "e", &["b"]).await;
    model.deploy().await;
    row_becomes(&model.host, "e", "ab").await;
}

#[tokio::test]
async fn a_group_is_deleted_once_nothing_that_is_deployed_has_it() {
    let model = Model::start(BESIDE_EVERY_KIND).await;
    let host = &model.host;
    emit(&model, "e", &["a"]).await;
    row_becomes(host, "e", "a").await;
    // Without a position in the store, nothing of a group is left to delete.
    catches_up(host, "tck-model/tck").await;
    let view = format!("view:{MODEL_VIEW}@1");
    let groups = [view.as_str(), "tck-model/tck"];
    let delete = async |group: &str| host.stead(&["consumers", "delete", group, "--yes"]).await;
    for group in groups {
        let refused = delete(group).await;
        assert_eq!(refused.code, 3, "{}", refused.stderr);
        assert!(refused.stderr.contains("is deployed"), "{}", refused.stderr);
    }
    let removed = host.upload(&files::guest(EVENT_SOURCED.guest)).await;
    host.deploy_digest(&removed, true).await.ok();
    let unsure = host.stead(&["consumers", "delete", &view]).await;
    assert!(unsure.stderr.contains("pass --yes to confirm"), "{}", unsure.stderr);
    for group in groups {
        assert_eq!(consumer(host, group).await["service"], "");
        let deleted =
            host.stead(&["--format", "json", "consumers", "delete", group, "--yes"]).await;
        assert_eq!(deleted.json(), json!({ "group": group }));
        assert_eq!(delete(group).await.code, 3);
    }
    assert_eq!(
        host.stead(&["--format", "json", "consumers", "list"]).await.json()["consumers"],
        json!([])
    );
    // If the row had not been deleted, the view would have appended to it.
    model.deploy().await;
    emit(&model, "e", &["b"]).await;
    row_becomes(host, "e", "ab").await;
}
