//! Limits of brokers and their topics.

use std::time::Duration;

use super::{KIB, MIB};

/// The connections of a node.
pub const BROKERS_MAX: usize = 16;
/// The name of a connection, and that of a topic in a module.
pub const TOPIC_NAME_BYTES_MAX: usize = 128;
/// The name of a topic in its broker.
pub const BROKER_TOPIC_BYTES_MAX: usize = 249;
/// How long a broker may take to connect, or to respond.
pub const BROKER_RESPONSE_MAX: Duration = Duration::from_secs(5);
/// A broker that is away is tried again after this time at first.
pub const BROKER_BACKOFF_MIN: Duration = Duration::from_millis(200);
/// And after this time at most.
pub const BROKER_BACKOFF_MAX: Duration = Duration::from_secs(5);
/// A subscription reads no further while it has so many messages in memory.
pub const SUBSCRIPTION_MESSAGES_MAX: usize = 1_024;
/// Or so many bytes of them.
pub const SUBSCRIPTION_BYTES_MAX: usize = 32 * MIB;
/// It asks its broker for so many at once.
pub const MESSAGES_FETCHED_AT_ONCE: usize = 512;
/// And for about so many bytes.
pub const MESSAGE_BYTES_FETCHED_AT_ONCE: usize = 8 * MIB;
/// It makes so many calls at once.
pub const SUBSCRIPTION_CALLS_AT_ONCE: usize = 128;
/// A message on which the function crashes so often becomes a dead letter.
pub const MESSAGE_CRASHES_MAX: u32 = 3;
/// A function gets so many headers of a message, those of CloudEvents first.
pub const MESSAGE_HEADERS_MAX: usize = 48;
/// A header that is larger is left out.
pub const MESSAGE_HEADER_BYTES_MAX: usize = 2 * KIB;
/// A subscription that stops or moves has so long for the messages that it has read.
pub const SUBSCRIPTION_DRAIN_MAX: Duration = Duration::from_secs(2);
/// How often it measures its lag, and tells other nodes of its fault.
pub const SUBSCRIPTION_REPORTS_EVERY: Duration = Duration::from_secs(2);
/// NATS delivers a message again that a node has neither acknowledged nor asked to keep for this long.
pub const NATS_ACK_WAIT: Duration = Duration::from_secs(5);
/// How long NATS keeps a request for messages.
pub const NATS_PULL_FOR: Duration = Duration::from_secs(1);
/// How often a subscription stores its offsets in Kafka, if they have changed.
pub const KAFKA_COMMITS_EVERY: Duration = Duration::from_millis(200);
/// And if they have not, so that Kafka does not let them expire.
pub const KAFKA_OFFSETS_RENEWED_EVERY: Duration = Duration::from_secs(60);
