//! Streamed responses of actions, with clients from PyPI and npm.

use stead_common::testing::PATIENCE;
use stead_tests::cli::run;
use stead_tests::model::EVERY_KIND as GUEST;
use stead_tests::{Host, files};
use tokio::process::Command;

#[tokio::test]
async fn connect_node_streams_over_connect_in_protobuf() {
    connect_node("connect").await;
}

#[tokio::test]
async fn connect_node_streams_over_connect_in_json() {
    connect_node("connect-json").await;
}

#[tokio::test]
async fn connect_node_streams_over_grpc_web() {
    connect_node("grpc-web").await;
}

#[tokio::test]
async fn connect_node_streams_over_grpc() {
    connect_node("grpc").await;
}

async fn connect_node(protocol: &str) {
    let host = Host::with_guest(GUEST).await;
    // Node resolves packages relative to the script, so the script is copied beside them.
    let script = files::clients().join(format!("streams-{protocol}.mjs"));
    std::fs::copy(files::source("tests/support/clients/streams.mjs"), &script)
        .expect("the script is copied");
    let descriptors = host.dir().join("tck.binpb");
    std::fs::write(&descriptors, stead_tests::TCK_DESCRIPTORS).expect("descriptors are written");
    let mut node = Command::new("node");
    let ended = run(node.arg(script).arg(host.services.base()).arg(descriptors).arg(protocol));
    let ended = tokio::time::timeout(PATIENCE, ended).await.expect("it ends");
    assert_eq!(ended.ok().stdout.trim(), "ok");
}

#[tokio::test]
async fn grpcio_streams_with_reflection_alone() {
    let host = Host::with_guest(GUEST).await;
    let mut python = Command::new(files::clients().join("venv/bin/python"));
    let ended = run(python
        .arg(files::source("tests/support/clients/grpcio_streams.py"))
        .arg(host.services.address()));
    let ended = tokio::time::timeout(PATIENCE, ended).await.expect("it ends");
    assert_eq!(ended.ok().stdout.trim(), "ok");
}
