//! The fraud check: payments and verdicts on one stream, with an entity for each card.

use serde_json::json;
use stead_common::testing::PATIENCE;
use stead_tests::Host;
use stead_tests::cli::run;
use tokio::process::Command;

pub const GUEST: &str = "fraud-check";

/// Checks that the card has each payment once. Both clients make the same payments.
pub async fn payments_are_kept(host: &Host, payments: u32) {
    let window = host.services.get("/cards/card/window").await.ok();
    assert_eq!(window["payments"], payments, "{window}");
    assert_eq!(host.events("com.example.fraud.Card", "card").await.len(), payments as usize);
}

pub async fn says_ok(command: &mut Command) {
    let ended = tokio::time::timeout(PATIENCE, run(command)).await.expect("it ends");
    assert_eq!(ended.ok().stdout.trim(), "ok");
}

#[tokio::test]
async fn what_a_card_was_used_for_survives_a_kill() {
    let host = Host::with_guest(GUEST).await;
    connect_once(&host).await;
    let host = host.kill_and_restart().await;
    payments_are_kept(&host, 7).await;
}

async fn connect_once(host: &Host) {
    let payment = |number| json!({"paymentId": format!("p{number}"), "card": "card", "cents": "1"});
    check(host, (0..7).map(payment)).await;
}

/// Has the payments checked in one stream, and returns when it has ended.
pub async fn check(host: &Host, payments: impl IntoIterator<Item = serde_json::Value>) {
    let payments: Vec<_> = payments.into_iter().map(|payment| payment.to_string()).collect();
    let path = "/v1/services/com.example.fraud.FraudCheck/methods/Check:stream";
    let answer = host.admin.post(path, &json!({ "requestsJson": payments })).await;
    assert_eq!(answer.text().lines().count(), payments.len(), "{}", answer.text());
}
