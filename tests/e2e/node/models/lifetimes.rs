//! Commands that delete, erase and expire their entity. Each test has one host, for event-sourced and value entities.

use serde_json::{Value, json};
use stead_tests::eventually::becomes;
use stead_tests::model::{BESIDE_EVERY_KIND, Model, VALUE, delete, effect, emit, fail};

use crate::node::consumers::catches_up;

const HOUR_MS: u64 = 3_600_000;

fn erase() -> Value {
    json!({"erase": {}})
}

fn expire_after(ms: u64) -> Value {
    json!({"expireAfter": {"ms": ms}})
}

fn path(model: &Model, id: &str) -> String {
    format!("/v1/entities/{}/{id}", model.kind.model)
}

/// The journal as text, with all that a deletion has left of it.
async fn remains(model: &Model, id: &str) -> String {
    model.host.admin.get(&format!("{}/events?showDeleted=true", path(model, id))).await.text()
}

async fn row_status(model: &Model, id: &str) -> u16 {
    let request = json!({"id": id});
    model.host.services.post("/stead.tck.v1.ModelView/Get", &request).await.status.as_u16()
}

async fn expires(model: &Model, id: &str) -> bool {
    model.host.entity(model.kind.model, id).await["expireTime"].is_string()
}

#[tokio::test]
async fn a_deleted_entity_begins_again_and_an_erased_one_leaves_nothing() {
    let mut model = Model::start(BESIDE_EVERY_KIND).await;
    for kind in [BESIDE_EVERY_KIND, VALUE] {
        model.kind = kind;
        model.state("e", &[kind.change("Lovelace")]).await;
        model.process("e", &[erase(), fail("no")]).await.refused(400, "failed_precondition");
        assert_eq!(model.state("e", &[]).await, "Lovelace");

        model.state("e", &[delete()]).await;
        let told = model.host.admin.get(&path(&model, "e")).await.refused(404, "not_found");
        assert!(told.contains("deleted"), "{told}");
        assert!(remains(&model, "e").await.contains("Lovelace"), "it can still be restored");
        assert_eq!(model.state("e", &[]).await, "");
        assert_eq!(model.state("e", &[kind.change("Byron")]).await, "Byron");

        model.state("e", &[effect("t", &[kind.change("told")]), erase()]).await;
        let left = remains(&model, "e").await;
        assert!(!left.contains("Lovelace") && !left.contains("Byron"), "{left}");
        assert_eq!(model.state("e", &[]).await, "");
        model.two_becomes("t", "told").await;
    }
}

#[tokio::test]
async fn an_entity_expires_as_its_last_command_has_said() {
    let mut model = Model::start(BESIDE_EVERY_KIND).await;
    for kind in [BESIDE_EVERY_KIND, VALUE] {
        model.kind = kind;
        model.state("kept", &[kind.change("A"), expire_after(HOUR_MS)]).await;
        model.state("kept", &[kind.change("B")]).await;
        assert!(expires(&model, "kept").await);
        model.state("kept", &[json!({"neverExpire": {}})]).await;
        assert!(!expires(&model, "kept").await);
        model.state("idle", &[kind.change("A"), expire_after(1)]).await;
    }
    for kind in [BESIDE_EVERY_KIND, VALUE] {
        model.kind = kind;
        let idle = path(&model, "idle");
        let status = async || model.host.admin.get(&idle).await.status.as_u16();
        becomes("the status of the idle entity", 404, status).await;
        assert_eq!(model.state("idle", &[]).await, "");
        assert_eq!(model.state("kept", &[]).await, kind.after(&["A", "B"]));
    }
}

#[tokio::test]
async fn a_deletion_follows_the_events_of_its_command_and_ends_timers_and_the_row() {
    let model = Model::start(BESIDE_EVERY_KIND).await;
    let timer = json!({"setTimer": {"name": "old", "afterMs": HOUR_MS}});
    model.state("e", &[emit("first"), timer]).await;
    becomes("the status of the row", 200, async || row_status(&model, "e").await).await;

    let refused = model.process("e", &[delete(), emit("late")]).await;
    refused.refused(500, "internal");
    assert_eq!(model.state("e", &[]).await, "first");

    model.state("e", &[emit("farewell"), delete()]).await;
    assert!(remains(&model, "e").await.contains("farewell"));
    becomes("the status of the row", 404, async || row_status(&model, "e").await).await;
    // Its method takes no deletions, and is not held up by one.
    catches_up(&model.host, "tck-model/tck").await;
    assert_eq!(model.state("e", &[emit("new")]).await, "new");
    assert_eq!(model.host.entity(model.kind.model, "e").await["timers"], json!([]));
}
