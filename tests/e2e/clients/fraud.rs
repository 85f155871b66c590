//! Streams in both directions, with clients from PyPI and npm.

use crate::node::actions::fraud::{GUEST, payments_are_kept, says_ok};
use serde_json::json;
use stead_tests::{Host, files};
use tokio::process::Command;

#[tokio::test]
async fn grpcio_has_its_payments_judged_as_they_come() {
    let host = Host::with_guest(GUEST).await;
    let mut python = Command::new(files::clients().join("venv/bin/python"));
    says_ok(
        python
            .arg(files::source("tests/support/clients/grpcio_fraud.py"))
            .arg(host.services.address()),
    )
    .await;
    payments_are_kept(&host, 8).await;
    let other = host.services.get("/cards/other/window").await.ok();
    assert_eq!((&other["payments"], &other["cents"]), (&json!(2), &json!("100001")));
}

#[tokio::test]
async fn connect_node_has_its_payments_judged_over_grpc() {
    connect_node("grpc").await;
}

#[tokio::test]
async fn connect_node_has_its_payments_judged_over_connect() {
    connect_node("connect").await;
}

#[tokio::test]
async fn connect_node_has_its_payments_judged_over_connect_in_json() {
    connect_node("connect-json").await;
}

async fn connect_node(protocol: &str) {
    let host = Host::with_guest(GUEST).await;
    // Node resolves packages relative to the script, so the script is copied beside them.
    let script = files::clients().join(format!("fraud-{protocol}.mjs"));
    std::fs::copy(files::source("tests/support/clients/fraud.mjs"), &script)
        .expect("the script is copied");
    let descriptors = host.dir().join("fraud.binpb");
    std::fs::write(&descriptors, stead_tests::FRAUD_DESCRIPTORS).expect("descriptors are written");
    let mut node = Command::new("node");
    says_ok(node.arg(script).arg(host.services.base()).arg(descriptors).arg(protocol)).await;
    payments_are_kept(&host, 7).await;
}
