//! Measures commands from three brokers of Kafka: their rate, the bytes that are fetched, and their delay.

use anyhow::{Context, ensure};
use serde_json::{Value, json};
use stead_tests::Host;
use stead_tests::kafka::{CURRENT, KafkaClient};

use crate::brokers::{against_http, connected};
use crate::report::{Result, Unit};
use crate::{Settings, cluster};

/// For each round.
const TIMED_MESSAGES: usize = 9;

pub async fn all(settings: &Settings) -> anyhow::Result<Vec<Result>> {
    let (kafka, mut rows) = (KafkaClient::own(CURRENT, 3).await, Vec::new());
    // Each store has a topic with its name.
    kafka.provide("SQLite PostgreSQL", "alerts", "com.example.readings.Sensors").await;
    for name in ["SQLite", "PostgreSQL"] {
        eprintln!("  {name}");
        let server = (name == "PostgreSQL").then(|| cluster::server_with(&[]));
        let topics = [
            format!("readings={}", kafka.topic(name)),
            format!("alerts={}", kafka.topic("alerts")),
        ];
        let host = connected(&kafka.url(), server.as_ref(), "readings", &topics).await?;
        let send = async |readings: &[String]| send(&kafka, name, readings).await;
        let mut measured = against_http(&host, "Kafka", send, settings).await?;
        measured.push(fetched(&kafka, name, &host).await?);
        measured.extend(delays(&kafka, name, &host, settings).await?);
        rows.extend(measured.into_iter().map(|row| row.of_store(name)));
    }
    Ok(rows)
}

/// A transaction keeps the messages from the host until all are stored. The batches have the size of Java's.
async fn send(kafka: &KafkaClient, topic: &str, readings: &[String]) {
    let record = |reading: &String| {
        let fields = serde_json::from_str::<Value>(reading).unwrap_or_default();
        json!({"key": fields["sensor"], "value": reading})
    };
    let records = Value::from_iter(readings.iter().map(record));
    let settings = json!({"transactional.id": topic, "batch.size": 16_384});
    kafka.call("transaction", json!({"step": "begin", "settings": settings})).await;
    kafka.call("send", json!({"topic": topic, "records": records, "settings": settings})).await;
    kafka.call("transaction", json!({"step": "commit", "settings": settings})).await;
}

async fn fetched(kafka: &KafkaClient, topic: &str, host: &Host) -> anyhow::Result<Result> {
    let received = kafka.call("received", json!({"pid": host.pid()})).await;
    let (received, mut stored) = (received.as_f64().context("a number")?, 0.0);
    for partition in 0..3 {
        stored += kafka.first_segment(topic, partition).metadata()?.len() as f64;
    }
    ensure!(received >= stored, "the host has closed a connection, whose bytes cannot be counted");
    let mut row = Result::of("received from Kafka", Unit::Kib, received / 1_024.0);
    row.note = Some(format!("{:.2}× the topic's size", received / stored));
    Ok(row)
}

async fn delays(
    kafka: &KafkaClient,
    topic: &str,
    host: &Host,
    settings: &Settings,
) -> anyhow::Result<[Result; 2]> {
    let timed = json!({
        "topic": topic,
        "value": json!({"sensor": "sensor-0", "celsius": 20}).to_string(),
        "url": format!("http://{}/sensors/sensor-0", host.services.address()),
        "count": TIMED_MESSAGES * settings.rounds,
    });
    let mut other = Result::new("until a message reaches librdkafka", Unit::Ms);
    let mut own = Result::new("until a query shows its effect", Unit::Ms);
    for (reached, shown) in
        serde_json::from_value::<Vec<(f64, f64)>>(kafka.call("delays", timed).await)?
    {
        other.value(reached);
        own.value(shown);
    }
    let later = own.median() - other.median();
    own.note = Some(format!("{}, {later:.1} ms later", own.compared(&other, "librdkafka")));
    Ok([other, own])
}
