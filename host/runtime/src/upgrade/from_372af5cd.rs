//! Finds the journals that 372af5cd or an earlier release has fed from a broker. Their entities keep their ids.

use std::sync::Arc;

use crate::topic::framing::KeyReading;
use crate::topic::record::{PositionRecord, SubscriptionRecord};
use stead_common::config::BrokerKind;
use stead_journal::{Journal, StoreError};
use stead_registry::host_record::{HostRecord, RecordKey};

/// The brokers from which an earlier release has fed a journal. It has a record of its own, because older nodes drop
/// unknown fields of a position, and because it holds for later groups too.
#[derive(Clone, PartialEq, prost::Message)]
pub struct OlderFeeds {
    #[prost(bool, tag = "1")]
    is_known: bool,
    #[prost(bool, tag = "2")]
    has_kafka: bool,
    #[prost(bool, tag = "3")]
    has_nats: bool,
}

impl OlderFeeds {
    /// MUST be called before one of the journal's `subscriptions` stores a position, which would pass for an older one.
    pub async fn of(
        journal: &Journal,
        target: &str,
        subscriptions: &[Arc<str>],
    ) -> Result<Self, StoreError> {
        loop {
            let mut record =
                HostRecord::<Self>::read(journal, RecordKey::OlderFeeds(target)).await?;
            if record.value.is_known {
                return Ok(record.value);
            }
            record.value.is_known = true;
            for name in subscriptions {
                record.value.add(journal, name).await?;
            }
            if record.store(journal).await? {
                return Ok(record.value);
            }
        }
    }

    /// `older` is the reading of the release that has fed the journal, if one has.
    pub fn key_reading(&self, broker: BrokerKind, older: KeyReading) -> KeyReading {
        let is_fed = match broker {
            BrokerKind::Kafka => self.has_kafka,
            BrokerKind::Nats => self.has_nats,
        };
        if is_fed || older == KeyReading::Verbatim { older } else { KeyReading::Unwrapped }
    }

    async fn add(&mut self, journal: &Journal, name: &str) -> Result<(), StoreError> {
        for position in PositionRecord::read(journal, name).await?.value.positions {
            // Only NATS tells when a log was created.
            self.has_kafka |= position.log_created_ns == 0;
            self.has_nats |= position.log_created_ns > 0;
        }
        let begun = SubscriptionRecord::read(journal, name).await?;
        self.has_nats |= !begun.topic.is_empty() && begun.incarnation.is_empty();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::topic::record::TopicPosition;
    use stead_common::telemetry::Metrics;
    use stead_journal::OwnedShards;
    use stead_journal::memory::MemoryStore;

    async fn reading(journal: &Journal, target: &str, group: &str) -> KeyReading {
        let feeds = OlderFeeds::of(journal, target, &[group.into()]).await.unwrap();
        feeds.key_reading(BrokerKind::Kafka, KeyReading::Decoded)
    }

    #[tokio::test]
    async fn a_journal_keeps_its_first_reading_of_keys() {
        let journal =
            Journal::start(MemoryStore::default(), OwnedShards::alone(), Metrics::default());
        assert_eq!(reading(&journal, "new", "a").await, KeyReading::Unwrapped);
        for group in ["a", "b"] {
            let read = |record: &mut PositionRecord| record.put(TopicPosition::default());
            HostRecord::change(&journal, RecordKey::Position(group), read).await.unwrap();
        }
        assert_eq!(reading(&journal, "new", "a").await, KeyReading::Unwrapped);
        assert_eq!(reading(&journal, "old", "b").await, KeyReading::Decoded);
        assert_eq!(reading(&journal, "old", "renamed").await, KeyReading::Decoded);
    }
}
