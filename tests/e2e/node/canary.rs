//! New code that runs beside the live code first: shadows and canaries.

use std::time::Duration;

use serde_json::json;
use stead_tests::cart::GUEST;
use stead_tests::{Host, files};
use tokio::time::Instant;

/// Says it in other words if an item is missing.
pub fn wordy() -> tempfile::NamedTempFile {
    files::renamed(GUEST, "there is no ", "found not a ")
}

async fn remove(host: &Host, user: &str, product: &str) -> u16 {
    let path = format!("/cart/{user}/items/{product}/remove");
    host.services.post(&path, &json!({})).await.status.as_u16()
}

/// Uses carts until the test has ended.
async fn shop(host: &Host) -> std::convert::Infallible {
    for round in 0_u64.. {
        for user in 0..60 {
            let user = format!("user-{user}");
            host.add(&user, &format!("tea-{}", round % 7), 1).await.ok();
            host.cart(&user).await;
            assert_eq!(remove(host, &user, "kettle").await, 404);
        }
    }
    unreachable!("the rounds do not end")
}

#[tokio::test]
async fn a_shadow_finds_what_new_code_answers_differently() {
    let host = Host::with_guest(GUEST).await;
    let file = wordy();
    let file = file.path().display().to_string();
    let deploy = ["deploy", &file, "--shadow", "200"];
    let shadowed = async { host.stead(&deploy).await };
    let refused = tokio::select! {
        ended = shadowed => ended,
        never = shop(&host) => match never {},
    };
    assert_eq!(refused.code, 3, "{}", refused.stderr);
    for part in
        ["the rejection", "- \"not_found: there is no kettle", "+ \"not_found: found not a kettle"]
    {
        assert!(refused.stderr.contains(part), "{part}: {}", refused.stderr);
    }
    assert!(refused.stdout.contains("ShoppingCart/GetCart"), "{}", refused.stdout);
    let revisions = host.stead(&["revisions", "--format", "json"]).await.ok().json();
    assert_eq!(revisions["revisions"].as_array().map(Vec::len), Some(1), "nothing was deployed");

    let deploy = ["deploy", &file, "--shadow", "200", "--ignore", "rejection"];
    let deployed = async { host.stead(&deploy).await };
    let deployed = tokio::select! {
        ended = deployed => ended.ok(),
        never = shop(&host) => match never {},
    };
    assert!(deployed.stderr.contains("answered all of them alike"), "{}", deployed.stderr);
    assert_eq!(remove(&host, "ada", "kettle").await, 404);
}

#[tokio::test]
async fn a_canary_reaches_all_entities_step_by_step() {
    let host = Host::with_guest(GUEST).await;
    let file = wordy();
    let file = file.path().display().to_string();
    let deploy = ["deploy", &file, "--canary", "20%,60%", "--every", "2s", "--wait"];
    let begun = Instant::now();
    let deployed = tokio::select! {
        ended = async { host.stead(&deploy).await } => ended.ok(),
        never = shop(&host) => match never {},
    };
    assert!(begun.elapsed() >= Duration::from_secs(4), "two steps of 2 s");
    for step in ["gives 20% of the entities", "gives 60% of the entities", "all entities have"] {
        assert!(deployed.stderr.contains(step), "{}", deployed.stderr);
    }
    let missing = host.services.post("/cart/ada/items/kettle/remove", &json!({})).await;
    assert!(missing.text().contains("found not a kettle"), "{}", missing.text());
}

/// Which of 100 carts have that code.
pub async fn has_new(host: &Host) -> Vec<bool> {
    let mut found = Vec::new();
    for user in 0..100 {
        let path = format!("/cart/user-{user}/items/kettle/remove");
        let answer = host.services.post(&path, &json!({})).await.text();
        found.push(answer.contains("found not a kettle"));
    }
    found
}

#[tokio::test]
async fn an_entity_has_one_code_throughout_a_canary_and_after_a_restart() {
    let host = Host::with_guest(GUEST).await;
    let file = wordy();
    let file = file.path().display().to_string();
    host.stead(&["deploy", &file, "--canary", "30%"]).await.ok();
    let before = has_new(&host).await;
    let share = before.iter().filter(|is_new| **is_new).count();
    assert!((15..45).contains(&share), "{share}% of the carts have the new code");
    let host = host.kill_and_restart().await;
    assert_eq!(has_new(&host).await, before);

    let status = host.stead(&["deploy", "--status", "--format", "json"]).await.ok().json();
    assert_eq!((&status["percent"], &status["from_revision"]), (&json!(30), &json!(1)), "{status}");
    assert_eq!(status["new_code"]["rejected"]["not_found"], json!(share), "{status}");
    let other = host.stead(&["deploy", &file]).await;
    assert!(other.stderr.contains("one canary runs at a time"), "{}", other.stderr);

    host.stead(&["rollback"]).await.ok();
    assert!(has_new(&host).await.iter().all(|is_new| !is_new));
    assert_eq!(host.stead(&["deploy", "--status"]).await.code, 3);
}
