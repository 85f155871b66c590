//! Journals, read by the client of the Durable Streams project.

use crate::node::durable_streams::next_data;
use serde_json::{Value, json};
use std::time::Duration;
use stead_tests::cli::{Ended, run};
use stead_tests::cluster::Setup;
use stead_tests::eventually::eventually;
use stead_tests::{Client, Host, files};
use tokio::process::Command;

/// Runs node in a folder that has a copy of a script, below the packages that the script imports.
pub async fn node(script: &str, arguments: &[&str], services: &str) -> Ended {
    let dir =
        tempfile::Builder::new().prefix("run").tempdir_in(files::clients()).expect("a folder");
    let source = files::source(&format!("tests/support/clients/{script}"));
    std::fs::copy(source, dir.path().join(script)).expect("the script is copied");
    let mut node = Command::new("node");
    node.args(arguments).current_dir(&dir).env("SERVICES", services).env("NO_COLOR", "1");
    let ended = tokio::time::timeout(Duration::from_secs(600), run(&mut node)).await;
    ended.expect("the script ends").ok()
}

async fn read_with_the_client(nodes: &[&str]) {
    let script = "durable_streams.mjs";
    node(script, &[&[script], nodes].concat(), "").await;
}

#[tokio::test]
async fn the_client_reads_a_journal_from_a_position_and_follows_it() {
    let host = Host::with_guest("chat").await;
    read_with_the_client(&[host.services.base()]).await;
    assert_eq!(host.services.get("/chat/empty/journal").await.ok(), json!([]));
    host.services.post("/chat/tea/journal", &json!({})).await.refused(405, "unimplemented");
    let document = host.services.get("/openapi.json").await.ok();
    let parameters = &document["paths"]["/chat/{room}/journal"]["get"]["parameters"];
    assert_eq!(parameters[1]["name"], "offset");
}

#[tokio::test]
async fn every_node_serves_a_journal_also_after_its_owner_was_killed() {
    let mut cluster = Setup::nodes(2).start(stead_tests::cart::GUEST).await;
    cluster.host(0).deploy("chat").await;
    eventually("both nodes have the chat", async || {
        let status = cluster.host(1).services.get("/chat/tea/journal").await.status;
        status.is_success().then_some(()).ok_or_else(|| status.to_string())
    })
    .await;
    read_with_the_client(&[0, 1].map(|node| cluster.host(node).services.base())).await;

    let owner = cluster
        .sql("SELECT DISTINCT encode(owner, 'hex') FROM shard JOIN journal USING (shard_id)");
    let owner = (0..2).find(|node| cluster.node_id(*node) == owner.trim()).expect("an owner");
    let other = Client::new(cluster.host(1 - owner).services.base());
    let mut events = other.lines("/chat/tea/journal?offset=now&live=sse", &[]).await;
    cluster.kill(owner);
    let once = other.with_header("idempotency-key", "after");
    once.post("/chat/tea/messages", &json!({"author": "Ada", "text": "after"})).await.ok();
    let data = next_data(&mut events).await.expect("the stream goes on");
    let data: Value = serde_json::from_str(&data).expect("JSON");
    assert_eq!((&data[0]["seq"], &data[0]["json"]["text"]), (&json!("8"), &json!("after")));
}
