//! The interoperability tests of gRPC, Connect and HTTP/2, with clients from PyPI and npm.

use std::path::PathBuf;

use http::StatusCode;
use serde_json::{Value, json};
use stead_tests::cart::GUEST;
use stead_tests::cli::run;
use stead_tests::cluster::Setup;
use stead_tests::eventually::becomes;
use stead_tests::{Host, files};
use tokio::process::Command;

async fn python(script: &str, address: &str) {
    let mut python = Command::new(files::clients().join("venv/bin/python"));
    python.arg(files::source(&format!("tests/support/clients/{script}"))).arg(address);
    let ended = run(&mut python).await.ok();
    assert_eq!(ended.stdout.trim().lines().last(), Some("ok"), "{}", ended.stdout);
}

async fn node(script: &str) {
    let host = Host::with_guest("interop").await;
    // Node resolves packages relative to the script, so the script is copied beside them.
    let copy: PathBuf = files::clients().join(script);
    std::fs::copy(files::source(&format!("tests/support/clients/{script}")), &copy)
        .expect("the script is copied");
    let descriptors = host.dir().join("interop.binpb");
    std::fs::write(&descriptors, stead_tests::INTEROP_DESCRIPTORS)
        .expect("descriptors are written");
    let mut node = Command::new("node");
    let ended = run(node.arg(copy).arg(host.services.base()).arg(descriptors)).await.ok();
    assert_eq!(ended.stdout.trim().lines().last(), Some("ok"), "{}", ended.stdout);
}

#[tokio::test]
async fn grpcio_passes_grpcs_cases() {
    let host = Host::with_guest("interop").await;
    python("interop_grpc.py", host.services.address()).await;
}

#[tokio::test]
async fn grpc_js_passes_grpcs_cases() {
    node("interop_grpc.mjs").await;
}

#[tokio::test]
async fn connect_node_passes_connects_cases_in_every_protocol() {
    node("interop_connect.mjs").await;
}

#[tokio::test]
async fn wrong_frames_of_http2_are_refused_as_the_standard_says() {
    let host = Host::with_guest("interop").await;
    python("http2.py", host.services.address()).await;
}

/// An entity adds these headers, and the action that answers in its place the others.
fn wish(id: &str) -> Value {
    let headers = json!([{ "name": "x-header", "value": "one" }]);
    let trailers = json!([{ "name": "x-trailer", "value": "last" }]);
    json!({ "id": id, "headers": headers, "trailers": trailers })
}

#[tokio::test]
async fn an_entitys_headers_reach_the_caller_through_forwards_and_other_nodes() {
    let cluster = Setup::nodes(2).start(GUEST).await;
    cluster.host(0).deploy("interop").await;
    for node in cluster.up() {
        let services = cluster.host(node).services.with_header("connect-timeout-ms", "20000");
        let look = async || services.post("/interop.v1.Mirror/Look", &json!({})).await.status;
        becomes("the status of a call", StatusCode::OK, look).await;
        for id in ["ada", "grace", "linus", "edsger"] {
            let sent = std::time::Instant::now();
            let kept = services.post("/interop.v1.Keeper/Look", &wish(id)).await;
            // Each node rounds down.
            let least = 19_990_u64.saturating_sub(sent.elapsed().as_millis() as u64);
            assert_eq!(kept.header("x-header"), Some("one"), "node {node}, {id}");
            assert_eq!(kept.header("trailer-x-trailer"), Some("last"), "node {node}, {id}");
            let left = kept.ok()["timeoutMs"].as_str().and_then(|text| text.parse().ok());
            assert!(left.is_some_and(|left: u64| (least..=20_000).contains(&left)), "{left:?}");

            let passed = services.post("/interop.v1.Keeper/Pass", &wish(id)).await;
            assert_eq!(passed.header("x-passed-by"), Some(id), "node {node}");
            assert_eq!(passed.header("x-header"), Some("one"), "node {node}, {id}");

            let mut failing = wish(id);
            failing["failure"] = json!({ "code": 9, "message": "no" });
            let refused = services.post("/interop.v1.Keeper/Look", &failing).await;
            assert_eq!(refused.header("x-header"), Some("one"), "node {node}, {id}");
            refused.refused(400, "failed_precondition");
        }
    }
}

#[tokio::test]
async fn a_header_that_the_host_needs_itself_is_an_error_of_the_function() {
    let host = Host::with_guest("interop").await;
    for name in ["grpc-status", "content-length", "x space", "stead-query"] {
        let headers = json!([{ "name": name, "value": "1" }]);
        let wish = json!({ "id": "ada", "headers": headers });
        let answer = host.services.post("/interop.v1.Mirror/Look", &wish).await;
        let message = answer.refused(500, "internal");
        assert!(message.contains(name), "{message}");
    }
}

#[tokio::test]
async fn a_header_that_comes_too_late_is_named_in_the_output() {
    let host = Host::with_guest("interop").await;
    let wish =
        json!({"headers": [{"name": "x-late", "value": "1"}], "answers": 1, "sleepMs": 1500});
    host.stead(&["call", "Mirror/List", &wish.to_string()]).await.ok();
    let logs = host.stead(&["logs"]).await.ok().stdout;
    assert!(logs.contains("the header x-late was dropped"), "{logs}");
}
