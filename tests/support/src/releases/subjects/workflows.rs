//! Workflows that wait: `stuck` and `paused` for an operator, and `parent` for the end of `child`.

use serde_json::{Value, json};

use crate::host::Host;
use crate::releases::questions::{get, post};
use crate::releases::script::{send, wait_for};

/// The steps of the workflows fail at these gates.
pub const GATES: [&str; 3] = ["undo-charge", "ship", "fetch"];

pub fn set_gate(id: &str, closed: bool) -> Value {
    post("/sagas.v1.Gates/Set", json!({"id": id, "closed": closed}))
}

/// `workflow` is a journal and an id, as in `saga/stuck`.
pub fn show(workflow: &str) -> Value {
    get(&format!("/v1/workflows/{workflow}"))
}

pub fn act(workflow: &str, verb: &str) -> Value {
    post(&format!("/v1/workflows/{workflow}:{verb}"), json!({}))
}

pub async fn state_becomes(host: &Host, workflow: &str, state: &str) {
    wait_for(host, show(workflow), "/workflow/state", state).await;
}

pub(super) async fn lasting(host: &Host) {
    for gate in GATES {
        send(host, set_gate(gate, true)).await;
    }
    for (id, orders) in [
        ("stuck", ["pass charge", "fail"]),
        ("paused", ["commit", "pass ship"]),
        ("parent", ["child child", "pass fetch"]),
    ] {
        send(host, post("/sagas.v1.Sagas/Start", json!({"id": id, "orders": orders}))).await;
    }
    state_becomes(host, "saga/stuck", "STUCK").await;
    state_becomes(host, "child/child", "RETRYING").await;
    // Its last attempt would come only in an hour.
    state_becomes(host, "saga/paused", "RETRYING").await;
    send(host, act("saga/paused", "retry")).await;
    state_becomes(host, "saga/paused", "PAUSED").await;
}

pub(super) fn requests() -> Vec<Value> {
    let mut requests = vec![get("/v1/workflows?states=STUCK"), get("/v1/workflows?states=PAUSED")];
    for id in ["stuck", "paused"] {
        requests.push(post("/sagas.v1.Sagas/Get", json!({"id": id})));
        requests.push(get(&format!("/v1/entities/saga/{id}/events")));
    }
    requests.push(show("saga/paused"));
    requests
}
