//! Requests that change nothing, with the responses that a release gave to them.

use std::path::Path;

use http::Method;
use serde_json::{Value, json};
use stead_common::Digest;

use crate::host::Host;

/// Fields that describe the process or the moment rather than the store, opaque tokens, and sentences for people.
const PASSING: [&str; 11] = [
    "behind",
    "error",
    "hot",
    "idle",
    "lastCrash",
    "memoryBytes",
    "nextPageToken",
    "nextTryTime",
    "note",
    "queued",
    "tries",
];
/// A longer text is kept as its digest.
const TEXT_BYTES_MAX: usize = 200;

/// A request to the admin port, if its path begins with `/v1/`, or to the services.
pub fn get(path: &str) -> Value {
    json!({"path": path})
}

pub fn post(path: &str, body: Value) -> Value {
    json!({"path": path, "body": body})
}

/// Adds an idempotency key to a request.
pub fn with_key(key: &str, mut request: Value) -> Value {
    request["key"] = key.into();
    request
}

/// Sends a request, and returns what a recording keeps of the response.
pub async fn ask(host: &Host, request: &Value) -> Value {
    let path = request["path"].as_str().expect("a path");
    let mut port = if path.starts_with("/v1/") { &host.admin } else { &host.services }.clone();
    if let Some(key) = request["key"].as_str() {
        port = port.with_header("idempotency-key", key);
    }
    let (method, body) = match request.get("body") {
        Some(body) => (Method::POST, body.to_string()),
        None => (Method::GET, String::new()),
    };
    let answer = port.send(method, path, "application/json", body).await;
    match answer.status.as_u16() {
        200 => json!({"status": 200, "body": lasting(answer.json())}),
        status => json!({"status": status, "code": answer.json()["code"]}),
    }
}

fn lasting(value: Value) -> Value {
    match value {
        Value::String(text) if text.len() > TEXT_BYTES_MAX => {
            Digest::of(text.as_bytes()).to_string().into()
        }
        Value::Array(values) => values.into_iter().map(lasting).collect(),
        Value::Object(fields) => {
            let fields = fields.into_iter().filter(|(name, _)| !PASSING.contains(&name.as_str()));
            fields.map(|(name, value)| (name, lasting(value))).collect()
        }
        value => value,
    }
}

/// The lines of a file of answers, each with a `request` and a `response`.
pub fn read(file: &Path) -> Vec<Value> {
    let text = std::fs::read_to_string(file).expect("recorded answers");
    let read = |line| {
        let mut line: Value = serde_json::from_str(line).expect("JSON");
        line["response"] = lasting(line["response"].take());
        line
    };
    text.lines().map(read).collect()
}

/// Where a response differs from the recorded one. It may have further fields.
pub fn differences(at: &str, recorded: &Value, present: &Value) -> Vec<String> {
    match (recorded, present) {
        (Value::Object(fields), Value::Object(_)) => fields
            .iter()
            .flat_map(|(name, value)| differences(&format!("{at}.{name}"), value, &present[name]))
            .collect(),
        (Value::Array(old), Value::Array(new)) if old.len() == new.len() => (old.iter().zip(new))
            .enumerate()
            .flat_map(|(index, (old, new))| differences(&format!("{at}[{index}]"), old, new))
            .collect(),
        _ if recorded == present => Vec::new(),
        _ => vec![format!("{at} was {recorded} and is {present}")],
    }
}
