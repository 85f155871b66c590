//! Kafka. One node reads all partitions of a topic, so a group has no members there, only offsets.
//!
//! The client is `krafka`, pinned to an exact version, because librdkafka needs a C build and OpenSSL as a second TLS
//! stack. The host has its own fetcher, because krafka's consumer waits for all brokers and hides errors.

mod batches;
mod client;
mod fetcher;
mod oauth;
mod offsets;
mod producer;
mod reader;
mod token_endpoint;
mod topic;

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use parking_lot::Mutex;

use crate::broker::Broker;
use crate::kafka::client::KafkaClient;
use crate::kafka::offsets::GroupOffsets;
use crate::kafka::producer::KafkaProducer;
use crate::kafka::reader::KafkaReader;
use crate::kafka::topic::KafkaTopic;
use crate::lazy::LazyClient;
use crate::limits::KAFKA_CLIENT_REPLACED_AFTER;
use stead_common::broker::{
    BrokerError, LeaderEpochs, MessageMark, PartitionOffsets, TopicLog, TopicMessage, TopicReader,
    TopicReading,
};
use stead_common::clock::{self, Instant};
use stead_common::config::{BrokerConfig, BrokerKind};

pub struct KafkaBroker {
    config: BrokerConfig,
    for_offsets: LazyClient<Fallible<Arc<KafkaClient>>>,
    producer: LazyClient<Fallible<KafkaProducer>>,
}

/// A client that is replaced once a topic has failed for long, so that nothing that it remembers can keep that up. It is
/// not replaced at once, because only the same producer can fence a batch that has timed out.
struct Fallible<C> {
    client: C,
    failing_since: Mutex<BTreeMap<String, Instant>>,
}

impl<C> Fallible<C> {
    async fn of(
        lazy: &LazyClient<Self>,
        connect: impl Future<Output = Result<C, BrokerError>>,
    ) -> Result<Arc<Self>, BrokerError> {
        let connect =
            async { Ok(Self { client: connect.await?, failing_since: Mutex::default() }) };
        lazy.get(Self::works, connect).await
    }

    fn works(&self) -> bool {
        self.failing_since.lock().values().all(|at| at.elapsed() < KAFKA_CLIENT_REPLACED_AFTER)
    }

    fn note<T>(&self, topic: &str, result: Result<T, BrokerError>) -> Result<T, BrokerError> {
        let mut failing_since = self.failing_since.lock();
        match &result {
            Err(BrokerError::Away(_)) => {
                _ = failing_since.entry(topic.into()).or_insert_with(clock::now)
            }
            _ => _ = failing_since.remove(topic),
        }
        result
    }
}

impl KafkaBroker {
    pub fn new(config: BrokerConfig) -> Self {
        Self { config, for_offsets: LazyClient::new(), producer: LazyClient::new() }
    }

    async fn ask<T, F: Future<Output = Result<T, BrokerError>>>(
        &self,
        topic: &str,
        question: impl FnOnce(KafkaTopic) -> F,
    ) -> Result<T, BrokerError> {
        let shared = Fallible::of(&self.for_offsets, KafkaClient::connect(&self.config)).await?;
        let response = match KafkaTopic::describe(shared.client.clone(), topic).await {
            Ok(described) => question(described).await,
            Err(error) => Err(error),
        };
        shared.note(topic, response)
    }
}

#[async_trait]
impl Broker for KafkaBroker {
    fn kind(&self) -> BrokerKind {
        BrokerKind::Kafka
    }

    async fn publish(&self, topic: &str, message: TopicMessage) -> Result<(), BrokerError> {
        let producer = Fallible::of(&self.producer, KafkaProducer::connect(&self.config)).await?;
        producer.note(topic, producer.client.publish(topic, &message).await)
    }

    async fn log(&self, topic: &str, group: &str) -> Result<TopicLog, BrokerError> {
        self.ask(topic, |topic| GroupOffsets::new(topic, group).log()).await
    }

    async fn first_since(&self, topic: &str, at_ms: u64) -> Result<Vec<MessageMark>, BrokerError> {
        self.ask(topic, |topic| topic.first_since(at_ms)).await
    }

    async fn epoch_ends(
        &self,
        topic: &str,
        epochs: &LeaderEpochs,
    ) -> Result<PartitionOffsets, BrokerError> {
        self.ask(topic, |topic| async move { Ok(topic.epoch_ends(epochs).await) }).await
    }

    async fn open(
        &self,
        topic: &str,
        reading: &TopicReading,
    ) -> Result<Box<dyn TopicReader>, BrokerError> {
        // A waiting fetch occupies its connection, so each reader has a client of its own.
        let client = KafkaClient::connect(&self.config).await?;
        let topic = KafkaTopic::describe(client, topic).await?;
        Ok(Box::new(KafkaReader::open(topic, reading).await?))
    }

    async fn behind(&self, topic: &str, group: &str) -> Result<u64, BrokerError> {
        self.ask(topic, |topic| GroupOffsets::new(topic, group).behind()).await
    }
}
