//! Guests that trap where no caller waits: in a step of a workflow, in a workflow, in the command
//! of a timer. `consumers` tests those of consumers. Also a step whose function is not deployed.

use serde_json::{Value, json};
use stead_tests::eventually::{becomes, eventually};
use stead_tests::host::Options;
use stead_tests::model::{BESIDE_EVERY_KIND, Model, crash, crash_unless, emit, fail, values};
use stead_tests::{cart, files};
use tonic::Code;

pub(super) const FLOW: &str = "stead.tck.v1.FlowModel";
const MODEL: &str = BESIDE_EVERY_KIND.model;
const TWO: &str = BESIDE_EVERY_KIND.two;

pub(super) async fn model() -> Model {
    model_with(Options::default()).await
}

async fn model_with(options: Options) -> Model {
    let model = Model::with(options, BESIDE_EVERY_KIND).await;
    // Go has no workflows, so its entities are the steps of one in Rust.
    if std::env::var("STEAD_TEST_LANGUAGE").is_ok_and(|language| language == "go") {
        model.host.deploy("tck-workflow").await;
    }
    model
}

/// A workflow step: an effect on the second service.
fn step(id: &str, actions: &[Value], retries: u32) -> Value {
    let undo = [emit("undone")];
    json!({"id": id, "actions": actions, "undo": undo, "retries": retries})
}

pub(super) async fn start(model: &Model, id: &str, steps: &[Value]) {
    let flow = json!({"id": id, "steps": steps});
    model.host.services.post(&format!("/{FLOW}/Start"), &flow).await.ok();
}

pub(super) async fn status(model: &Model, id: &str) -> Value {
    model.host.services.post(&format!("/{FLOW}/Get"), &json!({"id": id})).await.ok()
}

/// Waits for the end of a workflow and returns its status.
pub(super) async fn ended(model: &Model, id: &str) -> Value {
    eventually(&format!("the end of {id}"), async || {
        let status = status(model, id).await;
        match status["state"] == "COMPLETED" || status["state"] == "FAILED" {
            true => Ok(status),
            false => Err(status.to_string()),
        }
    })
    .await
}

/// Waits until an entity has trapped.
async fn trapped(model: &Model, service: &str, id: &str) {
    eventually(&format!("{id} traps"), async || {
        let found = model.host.admin.get(&format!("/v1/entities/{service}/{id}")).await;
        match found.status.is_success() && found.json()["lastCrash"]["what"] == "trap" {
            true => Ok(()),
            false => Err(found.text()),
        }
    })
    .await;
}

/// Checks that another entity, its timer and another workflow still work.
async fn others_go_on(model: &Model) {
    assert_eq!(model.state("neighbour", &[emit("A"), timer(&[emit("rang")])]).await, "A");
    becomes("the neighbour", "Arang".to_owned(), async || model.state("neighbour", &[]).await)
        .await;
    start(model, "good", &[step("good", &[emit("1")], 0)]).await;
    let status = ended(model, "good").await;
    assert_eq!(
        (&status["state"], &status["result"]["message"]),
        (&json!("COMPLETED"), &json!("1"))
    );
}

#[tokio::test]
async fn a_workflow_goes_on_when_its_step_does_not_trap_any_more() {
    let model = model().await;
    let steps = [
        step("a", &[emit("1")], 0),
        step("b", &[crash_unless("go"), emit("2")], 1_000),
        step("c", &[emit("3")], 0),
    ];
    start(&model, "flow", &steps).await;
    trapped(&model, TWO, "b").await;
    others_go_on(&model).await;
    assert_eq!(status(&model, "flow").await["state"], "RUNNING");
    assert_eq!(model.tell_two("b", &[emit("go")]).await, "go", "what trapped is alive");
    let status = ended(&model, "flow").await;
    assert_eq!(
        (&status["state"], &status["result"]["message"]),
        (&json!("COMPLETED"), &json!("3"))
    );
    assert_eq!(model.stored_by_two("a").await, values(&["1"]), "a finished step is not repeated");
    assert_eq!(model.stored_by_two("b").await, values(&["go", "2"]));
}

#[tokio::test]
async fn a_workflow_goes_on_when_the_function_of_its_step_is_deployed() {
    let model = model().await;
    let mut early = step("ada", &[], 1_000);
    early["target"] = json!({"service": cart::SERVICE, "method": "GetCart"});
    start(&model, "flow", &[early, step("b", &[emit("1")], 0)]).await;
    let retry = eventually("the step is tried again", async || {
        let status = status(&model, "flow").await;
        assert_eq!(status["state"], "RUNNING", "{status}");
        match status["retrying"][0]["failed"].as_u64() {
            Some(2..) => Ok(status["retrying"][0].clone()),
            _ => Err(status.to_string()),
        }
    })
    .await;
    assert_eq!(retry["code"], Code::Unimplemented as i32, "{retry}");
    model.host.deploy(cart::GUEST).await;
    let status = ended(&model, "flow").await;
    assert_eq!(
        (&status["state"], &status["result"]["message"]),
        (&json!("COMPLETED"), &json!("1"))
    );
}

#[tokio::test]
async fn a_step_waits_for_the_function_that_a_rollback_has_removed() {
    let model = model().await;
    model.host.deploy(cart::GUEST).await;
    model.host.stead(&["rollback"]).await.ok();
    let mut once = step("ada", &[], 0);
    once["target"] = json!({"service": cart::SERVICE, "method": "GetCart"});
    start(&model, "flow", &[once, step("b", &[emit("1")], 0)]).await;
    eventually("the step waits", async || {
        let logs = model.host.stead(&["logs"]).await.ok().stdout;
        if logs.contains("GetCart is missing, so its call waits") { Ok(()) } else { Err(logs) }
    })
    .await;
    model.host.deploy(cart::GUEST).await;
    assert_eq!(ended(&model, "flow").await["state"], "COMPLETED");
}

#[tokio::test]
async fn a_workflow_undoes_what_it_did_when_its_step_traps_at_every_try() {
    let model = model().await;
    start(&model, "flow", &[step("a", &[emit("1")], 0), step("b", &[crash()], 2)]).await;
    let status = ended(&model, "flow").await;
    assert_eq!(status["state"], "FAILED", "{status}");
    let message = status["message"].as_str().expect("a message");
    assert!(!message.contains("as told"), "the guest's internals are in: {message}");
    // The workflow cannot know whether the trapped step took effect, so it compensates it too.
    assert_eq!(status["compensated"], json!(["step 1", "step 0"]), "{status}");
    assert_eq!(model.stored_by_two("a").await, values(&["1", "undone"]));
    assert_eq!(model.stored_by_two("b").await, values(&["undone"]));
    model.host.stead(&["entity", "passivate", FLOW, "flow"]).await.ok();
    assert_eq!(ended(&model, "flow").await, status, "the stored status is the live one");
    assert_eq!(model.host.metric("stead_crashes_total").await, 3.0, "a try and two more");
    others_go_on(&model).await;
}

#[tokio::test]
async fn what_undoes_a_step_is_tried_until_it_does_not_trap_any_more() {
    let model = model().await;
    let mut first = step("a", &[emit("1")], 0);
    first["undo"] = json!([crash_unless("go"), emit("undone")]);
    start(&model, "flow", &[first, step("b", &[fail("no")], 0)]).await;
    trapped(&model, TWO, "a").await;
    others_go_on(&model).await;
    assert_eq!(status(&model, "flow").await["state"], "COMPENSATING");
    assert_eq!(model.tell_two("a", &[emit("go")]).await, "1go");
    let status = ended(&model, "flow").await;
    assert_eq!((&status["state"], &status["message"]), (&json!("FAILED"), &json!("no")));
    assert_eq!(status["compensated"], json!(["step 0"]), "{status}");
    assert_eq!(model.stored_by_two("a").await, values(&["1", "go", "undone"]));
}

#[tokio::test]
async fn a_workflow_that_traps_itself_keeps_what_it_has_and_its_result_waits() {
    let model = model_with(Options::default().argument("--effect-tries=3")).await;
    let mut bad = step("a", &[emit("1")], 0);
    bad["crash"] = json!(true);
    start(&model, "bad", &[bad]).await;
    trapped(&model, FLOW, "bad").await;
    others_go_on(&model).await;
    let letter = eventually("the result is a dead letter", async || {
        let list =
            model.host.stead(&["--format", "json", "dead-letters", "list"]).await.ok().json();
        match &list["dead_letters"][0] {
            Value::Null => Err(list.to_string()),
            letter => Ok(letter.clone()),
        }
    })
    .await;
    assert_eq!((&letter["entity_id"], &letter["tries"]), (&json!("bad"), &json!(3)), "{letter}");
    let error = letter["error"].as_str().expect("an error");
    assert!(error.contains("its result could not be given back"), "{error}");
    let crashed = status(&model, "bad").await;
    assert_eq!((&crashed["state"], &crashed["code"]), (&json!("RUNNING"), &json!(13)), "{crashed}");
    assert!(crashed["message"].as_str().expect("a message").contains("crashed"), "{crashed}");
    assert_eq!(model.stored_by_two("a").await, values(&["1"]), "the step happened once");
    assert_eq!(model.host.metric("stead_workflow_crashes_total").await, 3.0);

    // Nothing runs the code again, so only the dead letter tells.
    let model = model.kill_and_restart().await;
    becomes("the status", crashed, async || status(&model, "bad").await).await;
    assert_eq!(model.host.entity(FLOW, "bad").await["effects"][0]["crashed"], true);
}

#[tokio::test]
async fn a_crash_is_shown_with_its_message_and_the_line_of_the_source() {
    let model = model().await;
    model.process("e1", &[crash()]).await.refused(500, "internal");
    let (file, place) = match std::env::var("STEAD_TEST_LANGUAGE").as_deref() {
        Ok("ts") => ("typescript/tck-model/src/event-sourced.ts", "event-sourced.ts:"),
        Ok("go") => ("go/tck-model/event_sourced.go", "event_sourced.go:"),
        Ok("py") => {
            ("python/tck-model/src/tck_model/event_sourced.py", "event_sourced.py\", line ")
        }
        _ => ("tck-model/src/event_sourced.rs", "event_sourced.rs:"),
    };
    let source =
        std::fs::read_to_string(files::source("tests/guests").join(file)).expect("the source");
    let line = source.lines().position(|line| line.contains("as told")).expect("a crash") + 1;
    for command in [&["logs"][..], &["entity", "get", MODEL, "e1"]] {
        let shown = model.host.stead(command).await.ok().stdout;
        assert!(shown.contains("as told") && shown.contains(&format!("{place}{line}")), "{shown}");
    }
}

/// A timer that is due at once.
fn timer(actions: &[Value]) -> Value {
    json!({"setTimer": {"name": "alarm", "afterMs": "1", "actions": actions}})
}

#[tokio::test]
async fn a_timer_whose_command_traps_fires_again_later() {
    let model = model().await;
    model.state("e1", &[emit("A"), timer(&[crash_unless("go"), emit("rang")])]).await;
    trapped(&model, MODEL, "e1").await;
    others_go_on(&model).await;
    let alarm = eventually("the alarm has failed", async || {
        let entity = model.host.entity(MODEL, "e1").await;
        match entity["timers"][0]["tries"].as_u64() {
            Some(tries) if tries > 0 => Ok(entity["timers"][0].clone()),
            _ => Err(entity.to_string()),
        }
    })
    .await;
    assert_eq!(alarm["name"], "alarm", "{alarm}");
    assert!(!alarm["error"].as_str().expect("an error").is_empty(), "{alarm}");
    assert_eq!(model.state("e1", &[emit("go")]).await, "Ago", "the entity is alive");
    becomes("e1", "Agorang".to_owned(), async || model.state("e1", &[]).await).await;
    assert_eq!(model.stored("e1").await, values(&["A", "go", "rang"]));
    let timers = model.host.entity(MODEL, "e1").await["timers"].clone();
    assert!(timers.as_array().is_none_or(Vec::is_empty), "{timers}");
}
