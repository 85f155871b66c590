//! The example `ticket-router`, with its pretrained model from Hugging Face.

mod vectors;

use serde_json::{Value, json};
use stead_tests::Host;
use stead_tests::embeddings::{assert_same, host_with, reference};

/// Lines of a team and a text, in which the teams take turns. They are model-written and model-labelled.
const TICKETS: &str = include_str!("../support/embeddings/tickets.tsv");
const TEAMS: usize = 5;
const TICKETS_TO_LEARN: usize = 8 * TEAMS;

#[tokio::test]
#[ignore = "long"]
async fn vectors_equal_those_of_onnxruntime_and_a_long_text_is_cut_only_on_request() {
    let host = host_with("ticket-router").await;
    let longest = "parcel ".repeat(254);
    let long_word = format!("see {}", "x".repeat(101));
    let texts = [
        "Hi",
        "I can't log in: it says \"ERR_4711\" (again!), and I've paid $12.50…",
        "Größe passt nicht, ÉCHANGE s’il vous plaît. İstanbul ΟΔΟΣ",
        "我的包裹在哪里？ こんにちは 안녕하세요 Где посылка?",
        "thanks🙂 for\tthe\r\nre\u{ad}fund\u{200b}\u{7}\u{a0}today ##ing",
        &long_word,
        &longest,
    ];
    for (text, expected) in texts.iter().zip(reference(&texts).await) {
        let own = host.services.post("/embeddings", &json!({"text": text})).await.ok();
        assert_same(&own, &expected, text);
    }

    let too_long = [&*format!("{longest} lost"), &*"Où est mon colis ? ".repeat(5_000)];
    for (text, expected) in too_long.iter().zip(reference(&too_long).await) {
        let answer = host.services.post("/inboxes/shop/route", &json!({"text": text})).await;
        let message = answer.refused(400, "invalid_argument");
        assert!(message.contains("256 tokens") && message.contains("truncate"), "{message}");
        let request = json!({"text": text, "truncate": true});
        let own = host.services.post("/embeddings", &request).await.ok();
        assert_same(&own, &expected, "a truncated text");
    }

    for text in ["", " \n", "🙂"] {
        let answer = host.services.post("/embeddings", &json!({"text": text})).await;
        assert!(answer.refused(400, "invalid_argument").contains("no word"));
    }
}

#[tokio::test]
#[ignore = "long"]
async fn accuracy_on_unseen_tickets_rises_and_survives_a_restart() {
    let tickets: Vec<_> = TICKETS.lines().filter_map(|line| line.split_once('\t')).collect();
    let (learnt, unseen) = tickets.split_at(TICKETS_TO_LEARN);
    let host = host_with("ticket-router").await;
    let untrained = host.services.post("/inboxes/shop/route", &json!({"text": "Hello"})).await;
    untrained.refused(400, "failed_precondition");

    // The inbox first gets one ticket of each team, so that a rise does not merely come from new teams.
    correct(&host, &learnt[..TEAMS]).await;
    let early = accuracy(&route(&host, unseen).await, unseen);
    correct(&host, &learnt[TEAMS..]).await;
    let predictions = route(&host, unseen).await;
    let late = accuracy(&predictions, unseen);
    println!("the accuracy went from {early:.2} to {late:.2}");
    assert!(late >= 0.8 && late >= early + 0.1);

    let host = host.kill_and_restart().await;
    assert_eq!(route(&host, unseen).await, predictions);

    let retrying = host.services.with_header("idempotency-key", "once");
    let correction = json!({"text": "Refund the fee", "team": "billing"});
    let score = retrying.post("/inboxes/shop/correct", &correction).await.ok();
    assert_eq!(score["tickets"], (TICKETS_TO_LEARN + 1).to_string());
    assert_eq!(retrying.post("/inboxes/shop/correct", &correction).await.ok(), score);
}

async fn correct(host: &Host, tickets: &[(&str, &str)]) {
    for (team, text) in tickets {
        let correction = json!({"text": text, "team": team});
        host.services.post("/inboxes/shop/correct", &correction).await.ok();
    }
}

async fn route(host: &Host, tickets: &[(&str, &str)]) -> Vec<Value> {
    let mut predictions = Vec::new();
    for (_, text) in tickets {
        let answer = host.services.post("/inboxes/shop/route", &json!({"text": text})).await;
        predictions.push(answer.ok());
    }
    predictions
}

fn accuracy(predictions: &[Value], tickets: &[(&str, &str)]) -> f64 {
    let pairs = predictions.iter().zip(tickets);
    let right = pairs.filter(|(prediction, (team, _))| prediction["guesses"][0]["team"] == *team);
    right.count() as f64 / tickets.len() as f64
}
