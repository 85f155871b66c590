//! What only Kafka has.

use krafka::error::ErrorCode;
use krafka::testing::{ApiKey, Control};
use krafka::{Kafka, Record};
use stead_common::testing::PATIENCE;
use stead_tests::eventually::becomes;

use super::rig::{
    Broker, NOTES, add, dead_letters, group, has_texts, is_acknowledged, note, waits_because,
};

#[tokio::test]
async fn aborted_transactions_and_tombstones_have_no_effect_and_a_key_names_the_entity() {
    let broker = Broker::scripted_kafka().await;
    let host = broker.host().await;
    let kafka = Kafka::builder(broker.fake().bootstrap_servers()).connect().await.unwrap();
    let producer = kafka.producer().build_transactional("test").await.unwrap();
    for (text, commits) in [("first", true), ("aborted", false), ("last", true), ("aborted", false)]
    {
        producer.begin().unwrap();
        _ = producer.send(Record::new("t.notes", note("", text)).key("a")).await.unwrap();
        _ = producer.send(Record::tombstone("t.notes", "a")).await.unwrap();
        if commits { producer.commit().await.unwrap() } else { producer.abort().await.unwrap() }
    }
    is_acknowledged(&broker, &host).await;
    has_texts(&host, "a", &["first", "last"]).await;
    assert!(dead_letters(&host).await.is_empty());
}

#[tokio::test]
async fn a_new_partition_is_read() {
    let broker = Broker::scripted_kafka().await;
    let host = broker.host().await;
    broker.send("notes", &[], &[note("a", "one")]).await;
    has_texts(&host, "a", &["one"]).await;
    broker.fake().add_partitions("t.notes", 4);
    let kafka = Kafka::builder(broker.fake().bootstrap_servers()).connect().await.unwrap();
    let producer = kafka.producer().build().await.unwrap();
    _ = producer.send(Record::new("t.notes", note("a", "two")).partition(3)).await.unwrap();
    has_texts(&host, "a", &["one", "two"]).await;
}

#[tokio::test]
async fn an_event_that_kafka_finds_too_large_has_its_entity_lag_behind() {
    let broker = Broker::scripted_kafka().await;
    let host = broker.host().await;
    broker.fake().on(ApiKey::Produce, |_| Control::Error(ErrorCode::MessageTooLarge));
    add(&host, "a", "large").await;
    let lagging =
        async || group(&host, "log/publish:events").await["laggards"][0]["entityId"].clone();
    becomes("it lags behind", "a".into(), lagging).await;
    broker.fake().clear_hooks();
    broker.read("events", 1).await;
}

#[tokio::test]
async fn a_group_whose_offsets_have_expired_does_not_begin_anew_by_itself() {
    let broker = Broker::scripted_kafka().await;
    let host = broker.host().await;
    broker.send("notes", &[], &[note("a", "one")]).await;
    has_texts(&host, "a", &["one"]).await;
    let stopped = host.terminate(PATIENCE).await;
    broker.fake().with_state(|cluster| cluster.groups.clear());
    waits_because(&stopped.start().await, NOTES, "--reset-offsets").await;
}

#[tokio::test]
async fn messages_that_another_installation_has_read_with_the_group_are_skipped_only_on_request() {
    let broker = Broker::scripted_kafka().await;
    let host = broker.host().await;
    broker.send("notes", &[], &[note("a", "one")]).await;
    has_texts(&host, "a", &["one"]).await;
    let stopped = host.terminate(PATIENCE).await;
    let staging = broker.host().await;
    broker.send("notes", &[], &[note("a", "two")]).await;
    has_texts(&staging, "a", &["two"]).await;
    staging.terminate(PATIENCE).await;

    let host = stopped.start().await;
    broker.send("notes", &[], &[note("a", "three")]).await;
    waits_because(&host, NOTES, "has read only up to 1").await;
    has_texts(&host, "a", &["one"]).await;
    host.stead(&["consumers", "delete", NOTES, "--yes"]).await.ok();
    has_texts(&host, "a", &["one", "three"]).await;
}
