//! What a release is asked to store. The tests of recordings know the names that are used here.
//!
//! The host runs twice. In a recording its clock is first decades ahead, so that receipts and deadlines
//! last, and then days behind, so that timers are overdue for whoever opens the store.

use std::time::Duration;

use http::Method;
use serde_json::{Value, json};

use super::Build;
use super::questions::{ask, get, post, with_key};
use crate::eventually::{becomes, eventually};
use crate::host::Host;
use crate::model::{
    EVENT_SOURCED, EVERY_KIND, VALUE, crash, crash_unless, delete, effect, emit, forward, update,
};

pub const MODEL: &str = EVENT_SOURCED.model;
pub const TWO: &str = EVENT_SOURCED.two;
pub const FLOW: &str = "stead.tck.v1.FlowModel";
pub const VIEW: &str = "stead.tck.v1.ModelView";
/// A call of a gate crashes until the gate has emitted this.
pub const OPEN: &str = "open;";
/// Those that a release has are deployed.
const GUESTS: [&str; 4] = ["checkout", "shopping-cart-ts", EVERY_KIND, "votes"];
const HOUR: Duration = Duration::from_secs(60 * 60);
const YEAR_2200_MS: u64 = 7_258_118_400_000;

pub fn process(id: &str, actions: &[Value]) -> Value {
    post(&format!("/{MODEL}/Process"), json!({"id": id, "actions": actions}))
}

pub fn call_two(id: &str, actions: &[Value]) -> Value {
    post(&format!("/{TWO}/Call"), json!({"id": id, "actions": actions}))
}

pub fn process_value(id: &str, actions: &[Value]) -> Value {
    post(&format!("/{}/Process", VALUE.model), json!({"id": id, "actions": actions}))
}

pub fn row(id: &str) -> Value {
    post(&format!("/{VIEW}/Get"), json!({"id": id}))
}

pub fn flow(id: &str) -> Value {
    post(&format!("/{FLOW}/Get"), json!({"id": id}))
}

/// Sends a request that must succeed, and returns the body of the response.
pub async fn send(host: &Host, request: Value) -> Value {
    let response = ask(host, &request).await;
    assert_eq!(response["status"], 200, "{request}: {response}");
    response["body"].clone()
}

/// Repeats a request until its response has this value at a JSON pointer.
pub async fn wait_for(host: &Host, request: Value, pointer: &str, wanted: impl Into<Value>) {
    let look = async || ask(host, &request).await["body"].pointer(pointer).cloned();
    becomes(&format!("{pointer} of {request}"), Some(wanted.into()), look).await;
}

pub async fn vote(host: &Host, voter: &str, choice: &str) {
    let services = host.services.with_header("stead-consistency", "stored");
    let (path, body) = (format!("/polls/lunch/votes/{voter}"), json!({"choice": choice}));
    services.send(Method::PUT, &path, "application/json", body.to_string()).await.ok();
}

fn entity(service: &str, id: &str) -> Value {
    get(&format!("/v1/entities/{service}/{id}"))
}

fn order(id: &str, customer: &str, cents: u64) -> Value {
    let body = json!({"customer": customer, "sku": "tea", "quantity": 1, "cents": cents, "address": "here"});
    post(&format!("/orders/{id}"), body)
}

fn behind_a_gate(value: &str) -> [Value; 2] {
    [crash_unless(OPEN), emit(value)]
}

fn commands_with_receipts() -> [Value; 3] {
    [
        with_key("event", process("ada", &[emit("a"), emit("b")])),
        with_key("forward", process("ada", &[emit("c"), forward("bob", &[emit("passed on;")])])),
        with_key("state", process_value("memo", &[update("first")])),
    ]
}

pub(super) fn has_admin_method(build: &Build, name: &str) -> bool {
    build.read("proto/stead/admin/v1/admin.proto").contains(&format!("rpc {name}("))
}

/// Stores what must not expire. The host tries each effect once.
pub(super) async fn lasting(build: &Build, host: &Host) {
    for guest in GUESTS.into_iter().filter_map(|name| build.guest(name)) {
        let body = json!({"modules": [host.upload(guest).await]});
        host.admin.post("/v1/deployments", &body).await.ok();
    }
    for command in commands_with_receipts() {
        send(host, command).await;
    }
    for number in 0..8 {
        send(host, process("long", &[emit(&format!("{number};"))])).await;
    }
    send(host, process("failed", &[effect("dead-gate", &behind_a_gate("revived;"))])).await;
    wait_for(host, get("/v1/deadLetters"), "/deadLetters/0/entityId", "failed").await;
    send(host, post("/stock/tea", json!({"quantity": 10}))).await;
    send(host, post("/accounts/ada", json!({"cents": 1_000_000}))).await;
    send(host, order("waiting", "ada", 200_000)).await;
}

/// Stores what is at rest, and returns the requests that read all of it.
pub(super) async fn at_rest(build: &Build, host: &Host) -> Vec<Value> {
    for number in 8..12 {
        send(host, process("long", &[emit(&format!("{number};"))])).await;
    }
    // Its snapshot is too large for a commit.
    for _ in 0..5 {
        send(host, process("large", &[emit(&"x".repeat(20_000))])).await;
    }
    send(host, process("ada", &[emit("d"), effect("bob", &[emit("delivered;")])])).await;
    send(host, process("poisoned", &[emit("poison")])).await;
    for text in ["second", "third", "fourth", "fifth"] {
        send(host, process_value("memo", &[update(text)])).await;
    }
    send(host, process_value("deleted", &[update("soon gone")])).await;
    send(host, process_value("deleted", &[delete()])).await;
    let timer = json!({"name": "far", "atMs": YEAR_2200_MS, "actions": [emit("too early;")]});
    send(host, call_two("patient", &[emit("set;"), json!({"setTimer": timer})])).await;
    send(host, order("completed", "ada", 500)).await;
    wait_for(host, get("/orders/completed"), "/state", "COMPLETED").await;
    send(host, order("undone", "nobody", 500)).await;
    wait_for(host, get("/orders/undone"), "/state", "FAILED").await;
    send(host, call_two("crashed", &[emit("x")])).await;
    assert_ne!(ask(host, &call_two("crashed", &[crash()])).await["status"], 200);

    let mut requests = common_requests();
    requests.extend(of_later_releases(build, host).await);
    wait_for(host, entity(MODEL, "long"), "/snapshotSeq", "10").await;
    wait_for(host, entity(MODEL, "large"), "/snapshotSeq", "5").await;
    wait_for(host, call_two("bob", &[]), "/message", "passed on;delivered;").await;
    wait_for(host, entity(MODEL, "ada"), "/effects", json!([])).await;
    for (id, events) in [("ada", "4"), ("long", "12"), ("large", "5"), ("poisoned", "1")] {
        wait_for(host, row(id), "/events", events).await;
    }
    eventually("an entity lags behind", async || {
        let consumers = send(host, get("/v1/consumers")).await.to_string();
        consumers.contains("poisoned").then_some(()).ok_or(consumers)
    })
    .await;
    requests
}

fn common_requests() -> Vec<Value> {
    let mut requests = Vec::from(commands_with_receipts());
    requests.extend([
        with_key("event", process("ada", &[emit("another request")])),
        call_two("bob", &[]),
        process_value("memo", &[]),
        process_value("deleted", &[]),
        get(&format!("/v1/entities/{}/memo/state?at=4", VALUE.model)),
        get(&format!("/v1/entities/{MODEL}/long/state?at=7")),
        get("/v1/entities/checkout/undone/events"),
        entity(MODEL, "failed"),
        entity(TWO, "patient"),
        post(&format!("/{VIEW}/List"), json!({"text": "abcd"})),
        post(&format!("/{VIEW}/List"), json!({"orderBy": "events desc", "pageSize": 1})),
        post(
            "/tck/model/action/unary",
            json!({"groups": [{"steps": [{"reply": {"message": "hi"}}]}]}),
        ),
    ]);
    for id in ["ada", "long", "large"] {
        let events = get(&format!("/v1/entities/{MODEL}/{id}/events"));
        requests.extend([entity(MODEL, id), events, process(id, &[]), row(id)]);
    }
    requests.extend(["waiting", "completed", "undone"].map(|id| get(&format!("/orders/{id}"))));
    requests.extend(["/stock/tea", "/accounts/ada"].map(get));
    requests.extend(["/v1/revisions", "/v1/services", "/v1/consumers", "/v1/deadLetters"].map(get));
    requests
}

async fn of_later_releases(build: &Build, host: &Host) -> Vec<Value> {
    let mut requests = Vec::new();
    if has_admin_method(build, "ForkEntity") {
        send(host, call_two("origin", &[emit("1;"), emit("2;"), emit("3;")])).await;
        let path = format!("/v1/entities/{TWO}/origin");
        send(host, post(&format!("{path}:fork"), json!({"newId": "fork", "at": 2}))).await;
        send(host, post(&format!("{path}:restore"), json!({"at": 1}))).await;
        for id in ["origin", "fork"] {
            send(host, call_two(id, &[emit(id)])).await;
            requests.extend([call_two(id, &[]), get(&format!("/v1/entities/{TWO}/{id}/events"))]);
        }
    }
    if has_admin_method(build, "SetSecret") {
        send(host, post("/v1/secrets", json!({"name": "WORD", "value": "of no value"}))).await;
        requests.push(get("/v1/secrets"));
    }
    if build.guest("votes").is_some() {
        for (voter, choice) in [("ada", "soup"), ("bob", "rice"), ("bob", "soup"), ("eve", "rice")]
        {
            vote(host, voter, choice).await;
        }
        requests.push(get("/polls/lunch"));
    }
    if build.guest("shopping-cart-ts").is_some() {
        host.add("ada", "tea", 2).await.ok();
        host.add("ada", "rice", 1).await.ok();
        requests.push(get("/carts/ada"));
    }
    requests
}

/// Starts what goes on when the store is opened again. The host should stop soon, before backoffs grow.
pub(super) async fn under_way(host: &Host) {
    let hour = HOUR.as_millis() as u64;
    let once = json!({"name": "once", "afterMs": hour, "actions": [emit("woken;")]});
    send(host, call_two("sleeper", &[json!({"setTimer": once})])).await;
    let hourly =
        json!({"name": "hourly", "afterMs": hour, "everyMs": hour, "actions": [emit("tick;")]});
    send(host, call_two("ticker", &[json!({"setTimer": hourly})])).await;
    // It waits a day for its approval.
    send(host, order("forgotten", "ada", 200_000)).await;

    send(host, process("sender", &[effect("effect-gate", &behind_a_gate("arrived;"))])).await;
    let steps = json!([
        {"id": "stepper", "actions": [emit("first;")]},
        {"id": "flow-gate", "actions": behind_a_gate("second;"), "retries": 100},
        {"id": "stepper", "actions": [emit("third;")]},
    ]);
    send(host, post(&format!("/{FLOW}/Start"), json!({"id": "running", "steps": steps}))).await;
    wait_for(host, call_two("stepper", &[]), "/message", "first;").await;
    wait_for(host, entity(MODEL, "sender"), "/effects/0/deadLetter", false).await;
    eventually("the effect has failed", async || {
        let metrics = host.metrics().await;
        metrics.contains(r#"stead_effects_total{result="failed"}"#).then_some(()).ok_or(metrics)
    })
    .await;
}
