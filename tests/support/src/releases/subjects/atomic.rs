//! Atomic commands, of which the last is cut off after its commit, and an open bulk run.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value, json};
use stead_common::test_hooks::{AtomicStep, Safeguard};

use crate::host::Host;
use crate::releases::questions::{get, post, with_key};
use crate::releases::script::{send, wait_for};
use crate::releases::stores::Store;
use crate::together::hooks::Hooks;
use crate::together::{addition, path};

/// The lists of the command that has ended.
pub const FIRST: &str = "first";
/// The lists of the command that was cut off.
pub const CUT_OFF: &str = "cut";
/// The list to which the bulk run appends.
pub const BULK: &str = "bulk";

const RUN: &str = "/v1/bulk-runs/7";

pub fn lists(name: &str) -> Vec<String> {
    (0..3).map(|number| format!("{name}-{number}")).collect()
}

/// Appends a word to all these lists or to none.
pub fn append(word: &str, name: &str) -> Value {
    post(&path("Lists/Append"), addition(word, &lists(name)))
}

pub fn row(id: &str) -> Value {
    post(&path("ListView/Get"), json!({"id": id}))
}

/// The first calls of the bulk run. Each appends its number.
pub fn bulk_calls(count: u8) -> Value {
    let call = |number: u8| {
        // The fields `id` and `word` of an `Addition`.
        let request = format!("\x0a\x04{BULK}\x12\x01{number}");
        json!({"id": number, "request": BASE64_STANDARD.encode(request)})
    };
    let calls: Vec<_> = (1..=count).map(call).collect();
    let body = json!({"service": "together.v1.Lists", "method": "Append", "calls": calls});
    post(&format!("{RUN}:call"), body)
}

pub fn update_bulk_run(change: &str) -> Value {
    post(&format!("{RUN}:update"), json!({"change": change, "task": 1, "description": "numbers"}))
}

pub(super) async fn lasting(host: &Host) {
    send(host, with_key("atomic", append("a", FIRST))).await;
    send(host, update_bulk_run("OPEN")).await;
    send(host, bulk_calls(2)).await;
    wait_for(host, row(BULK), "/text", "1 2 ").await;
    for id in lists(FIRST) {
        wait_for(host, row(&id), "/text", "a ").await;
    }
}

pub(super) fn requests() -> Vec<Value> {
    let mut requests = vec![with_key("atomic", append("a", FIRST)), update_bulk_run("NONE")];
    for id in lists(FIRST) {
        requests.extend([get(&format!("/v1/entities/list/{id}/events")), row(&id)]);
    }
    requests
}

/// In PostgreSQL, the writes of the participants stay pending.
pub(in crate::releases) async fn kill_after_a_commit(host: Host, store: &Store, hooks: &Hooks) {
    hooks.remove(Safeguard::Inquiry);
    hooks.stop_after(AtomicStep::Committed);
    let services = host.services.clone();
    let command = tokio::spawn(async move {
        services.try_post(&path("Lists/Append"), &addition("b", &lists(CUT_OFF))).await.is_ok()
    });
    hooks.reached(AtomicStep::Committed).await;
    host.kill();
    assert!(!command.await.expect("the command ends"), "it has got a response");
    if let Some(dump) = store.dump() {
        assert!(String::from_utf8_lossy(&dump).contains("INSERT INTO public.pending "));
    }
    store.forget_nodes().await;
}
