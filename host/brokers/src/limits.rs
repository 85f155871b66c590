//! The limits of this crate. A name ends with its unit.

use std::time::Duration;

pub use stead_common::limits::*;

/// How long a broker may take to connect, or to respond.
pub const BROKER_RESPONSE_MAX: Duration = Duration::from_secs(5);
/// A subscription asks NATS for so many messages at once.
pub const MESSAGES_FETCHED_AT_ONCE: usize = 512;
/// And for about so many bytes.
pub const MESSAGE_BYTES_FETCHED_AT_ONCE: usize = 8 * MIB;
/// NATS delivers a message again that a node has neither acknowledged nor asked to keep for this long.
pub const NATS_ACK_WAIT: Duration = Duration::from_secs(5);
/// How long a connection to NATS is silent before a ping. It ends after three times as long.
pub const NATS_PING_AFTER: Duration = Duration::from_secs(2);
/// How long a server of NATS may take to connect before the next one is tried beside it.
pub const NATS_NEXT_SERVER_AFTER: Duration = Duration::from_secs(1);
/// What NATS stores with a message beside its subject, headers and data.
pub const NATS_RECORD_OVERHEAD_BYTES: usize = 34;
/// How long NATS keeps a request for messages.
pub const NATS_PULL_FOR: Duration = Duration::from_secs(1);
/// A subscription fetches so many bytes from each broker of Kafka at once, or one larger batch.
pub const KAFKA_FETCH_BYTES_MAX: usize = 4 * MIB;
/// Fetches shrink down to this while they time out, so that a slow network still carries them.
pub const KAFKA_FETCH_BYTES_MIN: usize = 64 * KIB;
/// One partition may fill so much of a fetch.
pub const KAFKA_PARTITION_FETCH_BYTES_MIN: usize = MIB;
/// It may fill more if so many of its batches need that. Kafka cuts the last batch off, and sends it again.
pub const KAFKA_BATCHES_FETCHED_AT_ONCE: usize = 16;
/// A batch that expands beyond this is decoded on a thread that serves no calls.
pub const KAFKA_BYTES_EXPANDED_INLINE_MAX: usize = 64 * KIB;
/// A node replaces its client of Kafka if a topic has failed for this long.
pub const KAFKA_CLIENT_REPLACED_AFTER: Duration = Duration::from_secs(30);
/// How long Kafka keeps a fetch for which it has no message.
pub const KAFKA_FETCH_WAITS_FOR: Duration = Duration::from_millis(500);
/// How often a subscription asks for its topic's partitions and leaders, and retries those that have failed.
pub const KAFKA_LEADERS_ASKED_EVERY: Duration = Duration::from_secs(1);
/// A subscription reports a partition that has failed for this long.
pub const KAFKA_FAULT_REPORTED_AFTER: Duration = Duration::from_secs(3);
/// It reports a transaction that has held a partition up for this long.
pub const KAFKA_TRANSACTION_REPORTED_AFTER: Duration = Duration::from_secs(30);
/// How often a client of Kafka reads its certificates again.
pub const KAFKA_CERTIFICATES_READ_EVERY: Duration = Duration::from_secs(60);
/// The size of a `token-file`.
pub const KAFKA_TOKEN_BYTES_MAX: usize = 64 * KIB;
pub const KAFKA_TOKEN_RESPONSE_BYTES_MAX: usize = 1024 * KIB;
/// The longest time for which a client logs in with what it has read from a `token-file`.
pub const KAFKA_TOKEN_FILE_KEPT_FOR: Duration = Duration::from_secs(60);
/// The pause between two attempts to commit a group's offsets.
pub const KAFKA_COMMIT_BACKOFF: Duration = Duration::from_millis(200);
/// How often a subscription commits offsets that have not changed, so that Kafka does not let them expire.
pub const KAFKA_OFFSETS_RENEWED_EVERY: Duration = Duration::from_secs(60);
