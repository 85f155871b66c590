//! What the store has of a subscription besides its dead letters.

use std::collections::BTreeMap;

use crate::limits::SUBSCRIPTION_POSITIONS_MAX;
use crate::topic::removals::UnreadAtRemoval;
use stead_common::broker::{BrokerTopic, PartitionOffsets, TopicLog};
use stead_journal::{Journal, StoreError};
use stead_registry::host_record::{HostRecord, RecordKey};

/// Nodes that leave the position to the broker write this record too, and drop the fields that they do not know.
#[derive(Clone, PartialEq, prost::Message)]
pub struct SubscriptionRecord {
    /// `CONNECTION/TOPIC` that it has begun to read.
    #[prost(string, tag = "1")]
    pub topic: String,
    /// The id of that log. An older node empties it when it reads NATS.
    #[prost(string, tag = "2")]
    pub incarnation: String,
    /// What holds it up, for the other nodes.
    #[prost(string, tag = "3")]
    pub fault: String,
    /// How far an older node has read Kafka. If it is empty, such a node goes on where the group stands.
    #[prost(btree_map = "int32, uint64", tag = "4")]
    pub furthest: BTreeMap<i32, u64>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct PositionRecord {
    /// Each reading and each move raises it. That fences the earlier readings out, on whichever node they run.
    #[prost(uint64, tag = "1")]
    pub turn: u64,
    /// The present position comes first. The others serve a grant that comes back or overlaps.
    #[prost(message, repeated, tag = "2")]
    pub positions: Vec<TopicPosition>,
    /// How often the broker has removed unread messages since an operator accepted that.
    #[prost(uint64, tag = "3")]
    pub gaps: u64,
    #[prost(string, tag = "4")]
    pub last_gap: String,
    /// An older node has fed this journal or service of actions from Kafka, so its ids are whole keys.
    #[prost(string, optional, tag = "5")]
    pub verbatim_keys_for: Option<String>,
    /// The offsets in those gaps. Older nodes do not count them.
    #[prost(uint64, tag = "6")]
    pub gap_offsets: u64,
    #[prost(message, repeated, tag = "7")]
    pub removals: Vec<UnreadAtRemoval>,
    #[prost(message, optional, tag = "8")]
    pub stray_keys: Option<StrayKeysRecord>,
}

/// The Kafka keys whose last row was for another entity than the key names, or for an unknown one.
#[derive(Clone, PartialEq, prost::Message)]
pub struct StrayKeysRecord {
    #[prost(fixed64, repeated, tag = "1")]
    pub hashes: Vec<u64>,
    /// Some rows were skipped or not compared with their keys, or their keys have found no room.
    #[prost(bool, tag = "2")]
    pub has_unchecked_rows: bool,
}

/// How far a subscription has read one topic or subject in one log.
#[derive(Clone, PartialEq, prost::Message)]
pub struct TopicPosition {
    #[prost(string, tag = "1")]
    pub name: String,
    #[prost(string, tag = "2")]
    pub log_id: String,
    #[prost(uint64, tag = "3")]
    pub log_created_ns: u64,
    /// An older node has not noted it.
    #[prost(string, optional, tag = "4")]
    pub log_home: Option<String>,
    /// All messages below these offsets are finished.
    #[prost(btree_map = "int32, uint64", tag = "5")]
    pub next: BTreeMap<i32, u64>,
    /// The highest that `next` has been. A group beyond it was moved by somebody else.
    #[prost(btree_map = "int32, uint64", tag = "6")]
    pub furthest: BTreeMap<i32, u64>,
    /// No message that was read or skipped is newer.
    #[prost(uint64, tag = "7")]
    pub newest_ms: u64,
    /// The offset of the last message with that time, if the time is that of a message.
    #[prost(uint64, optional, tag = "8")]
    pub newest_offset: Option<u64>,
    /// An operator has set `next`, and the broker does not have it yet.
    #[prost(bool, tag = "9")]
    pub is_moved: bool,
    /// The subjects of earlier grants, each with the offset below which its messages are finished.
    #[prost(btree_map = "string, uint64", tag = "10")]
    pub covered: BTreeMap<String, u64>,
    /// The next message of each of these partitions must be newer than this time, or the log is a copy.
    #[prost(btree_map = "int32, uint64", tag = "11")]
    pub unproven_ms: BTreeMap<i32, u64>,
    #[prost(bool, tag = "12")]
    pub is_copy: bool,
    /// The ends that were seen below `next`. New messages get the offsets from there on, so a later end proves nothing.
    #[prost(btree_map = "int32, uint64", tag = "13")]
    pub lost_from: BTreeMap<i32, u64>,
    /// The highest offset that was read in any partition, finished or not.
    #[prost(uint64, optional, tag = "14")]
    pub highest_read: Option<u64>,
    /// The messages of NATS up to `highest_read` that are not finished. In a backup, NATS may have them acknowledged.
    #[prost(uint64, repeated, tag = "15")]
    pub unfinished: Vec<u64>,
    /// The leader epoch of the last batch that was read in each partition of Kafka.
    #[prost(btree_map = "int32, int32", tag = "16")]
    pub epochs: BTreeMap<i32, i32>,
}

impl SubscriptionRecord {
    pub fn of(topic: &BrokerTopic, log: &TopicLog) -> Self {
        Self { topic: topic.to_string(), incarnation: log.identity.id.clone(), ..Self::default() }
    }

    /// Returns the topic if an older node was the last to read.
    pub fn read_by_older_node(&self, record: &PositionRecord) -> Option<BrokerTopic> {
        let (connection, name) = self.topic.split_once('/')?;
        (self.incarnation.is_empty() || !self.furthest.is_empty() || record.positions.is_empty())
            .then(|| BrokerTopic { connection: connection.into(), name: name.into() })
    }

    pub async fn read(journal: &Journal, group: &str) -> Result<Self, StoreError> {
        Ok(HostRecord::read(journal, RecordKey::Subscription(group)).await?.value)
    }

    pub async fn change(
        journal: &Journal,
        group: &str,
        change: impl Fn(&mut Self),
    ) -> Result<(), StoreError> {
        HostRecord::change(journal, RecordKey::Subscription(group), change).await
    }
}

impl PositionRecord {
    pub async fn read<'a>(
        journal: &Journal,
        group: &'a str,
    ) -> Result<HostRecord<'a, Self>, StoreError> {
        HostRecord::read(journal, RecordKey::Position(group)).await
    }

    pub fn find(&self, name: &str, log: &TopicLog) -> Option<&TopicPosition> {
        self.positions.iter().find(|it| it.name == name && it.is_in(log))
    }

    /// Notes whether a reading that starts at `start` passes rows unread. The last reading has ended at `reached`.
    pub fn note_unread_rows(&mut self, reached: &PartitionOffsets, start: &TopicPosition) {
        let is_ahead =
            start.next.iter().any(|(partition, next)| next > reached.get(partition).unwrap_or(&0));
        if is_ahead || start.is_moved {
            self.note_unchecked_rows();
        }
    }

    pub fn note_unchecked_rows(&mut self) {
        self.stray_keys.get_or_insert_default().has_unchecked_rows = true;
    }

    /// Makes it the present position.
    pub fn put(&mut self, position: TopicPosition) {
        self.positions.retain(|it| it.key() != position.key());
        self.positions.insert(0, position);
        self.positions.truncate(SUBSCRIPTION_POSITIONS_MAX);
    }
}

impl TopicPosition {
    pub fn new(name: &str, log: &TopicLog) -> Self {
        Self {
            name: name.into(),
            log_id: log.identity.id.clone(),
            log_created_ns: log.identity.created_ns,
            log_home: Some(log.home.clone()),
            ..Self::default()
        }
    }

    pub fn key(&self) -> (&str, &str, u64) {
        (&self.name, &self.log_id, self.log_created_ns)
    }

    pub fn is_in(&self, log: &TopicLog) -> bool {
        self.log_id == log.identity.id && self.log_created_ns == log.identity.created_ns
    }

    /// For a position that passes the messages which `other` has read or skipped.
    pub fn add_newest_of(&mut self, other: &Self) {
        let has_skipped = other.newest_offset.is_none() && other.newest_ms > 0;
        if has_skipped || other.newest_ms > self.newest_ms {
            self.newest_offset = other.newest_offset;
        }
        self.newest_ms = self.newest_ms.max(other.newest_ms);
    }

    /// Passes what another reader has finished. That may have later epochs.
    pub fn catch_up(&mut self, offsets: &PartitionOffsets) {
        self.epochs.retain(|at, _| offsets.get(at) <= self.next.get(at));
        self.advance(offsets);
    }

    /// Moves no partition back.
    pub fn advance(&mut self, offsets: &PartitionOffsets) {
        for (partition, offset) in offsets {
            for own in [&mut self.next, &mut self.furthest] {
                let own = own.entry(*partition).or_default();
                *own = (*own).max(*offset);
            }
        }
    }
}
