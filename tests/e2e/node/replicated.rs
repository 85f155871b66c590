//! Replicated entities on one node.

pub mod commands;
pub mod kinds;
pub mod model;
pub mod streams;

use http::{Method, StatusCode};
use serde_json::{Value, json};
use stead_common::testing::PATIENCE;
use stead_tests::{Answer, Client, Host};

pub const VOTES: &str = "votes";

pub async fn vote(services: &Client, poll: &str, voter: &str, choice: &str) -> Answer {
    let path = format!("/polls/{poll}/votes/{voter}");
    let body = json!({ "choice": choice }).to_string();
    services.send(Method::PUT, &path, "application/json", body).await
}

pub async fn results(services: &Client, poll: &str) -> Value {
    services.get(&format!("/polls/{poll}")).await.ok()["votes"].clone()
}

#[tokio::test]
async fn a_change_is_seen_at_once_and_a_rejected_command_changes_nothing() {
    let host = Host::with_guest(VOTES).await;
    assert_eq!(results(&host.services, "lunch").await, json!({}));
    vote(&host.services, "lunch", "ada", "soup").await.ok();
    vote(&host.services, "lunch", "bob", "soup").await.ok();
    vote(&host.services, "lunch", "ada", "cake").await.ok();
    assert_eq!(vote(&host.services, "lunch", "eve", "").await.status, StatusCode::BAD_REQUEST);
    assert_eq!(results(&host.services, "lunch").await, json!({"cake": 1, "soup": 1}));
}

#[tokio::test]
async fn what_was_stored_survives_a_kill_and_everything_an_orderly_stop() {
    let host = Host::with_guest(VOTES).await;
    let stored = host.services.with_header("stead-consistency", "stored");
    for voter in ["ada", "bob"] {
        vote(&stored, "lunch", voter, "soup").await.ok();
    }
    let host = host.kill_and_restart().await;
    assert_eq!(results(&host.services, "lunch").await, json!({"soup": 2}));
    vote(&host.services, "lunch", "eve", "soup").await.ok();
    let host = host.terminate(PATIENCE).await.start().await;
    assert_eq!(results(&host.services, "lunch").await, json!({"soup": 3}));
}

#[tokio::test]
async fn an_entity_that_lives_in_memory_has_no_journal() {
    let host = Host::with_guest("presence").await;
    let stored = host.services.with_header("stead-consistency", "stored");
    let beat = async |services: &Client| {
        let body = json!({"status": "here"}).to_string();
        services.send(Method::PUT, "/rooms/lobby/users/ada", "application/json", body).await
    };
    let refused = beat(&stored).await;
    assert!(refused.refused(400, "failed_precondition").contains("lives in memory"));
    beat(&host.services).await.ok();
    let users = host.services.get("/rooms/lobby").await.ok();
    assert_eq!(users["users"][0]["name"], "ada");
    let shown = host.stead(&["entity", "list", "--format", "json"]).await.ok().json();
    assert_eq!(shown["entities"][0]["id"], "lobby");
    assert_ne!(host.stead(&["entity", "events", "room", "lobby"]).await.code, 0);
}

#[tokio::test]
async fn operators_see_entities_their_events_and_their_data() {
    let host = Host::with_guest(VOTES).await;
    let stored = host.services.with_header("stead-consistency", "stored");
    vote(&stored, "lunch", "ada", "soup").await.ok();
    let entity = host.stead(&["entity", "get", "poll", "lunch", "--format", "json"]).await.ok();
    assert_eq!(entity.json()["hot"], true);
    let events = host.admin.get("/v1/entities/poll/lunch/events").await.ok();
    assert_eq!(events["events"][0]["type"], "stead.replicated.v1.Change");
    let state = host.stead(&["entity", "state", "poll", "lunch"]).await.ok();
    assert!(state.stdout.contains("choices"), "{}", state.stdout);
    let refused = host.stead(&["entity", "passivate", "poll", "lunch"]).await;
    assert!(refused.stderr.contains("every node keeps it in memory"), "{}", refused.stderr);
}
