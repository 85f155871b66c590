//! Live methods and WebSockets.

use std::time::Duration;

use stead_common::limits::{KIB, MIB};

/// From one round in which the callers with new answers are woken to the next.
pub const LIVE_SEND_EVERY_MAX: Duration = Duration::from_millis(20);
/// A round wakes at least this many callers before other tasks run, and never splits a connection.
pub const LIVE_WOKEN_TOGETHER_MIN: usize = 16;
/// The pause between two messages in which a node tells the others of the steps of its views, the time for one, and the
/// changed rows in one.
pub const VIEW_NEWS_EVERY: Duration = Duration::from_millis(10);
pub const VIEW_NEWS_SENT_WITHIN: Duration = Duration::from_secs(1);
pub const VIEW_NEWS_BYTES_MAX: usize = 512 * KIB;
/// Evaluations at the same time on a node, those of one entity type, and those that it may have in any case.
pub const LIVE_READS_MAX: usize = 64;
pub const LIVE_READS_PER_TYPE_MAX: usize = 48;
pub const LIVE_READS_GUARANTEED: usize = 4;
/// How long one node waits for another's new answer before it asks again.
pub const LIVE_READ_MAX: Duration = Duration::from_secs(10 * 60);
/// Callers of live methods on a node, and the different calls among them.
pub const LIVE_CALLERS_MAX: usize = 250_000;
/// Large requests of live methods that a node holds, and large answers in all their encodings.
pub const LIVE_ANSWERS_BYTES_MAX: usize = 512 * MIB;
/// Live calls that wait at one other node.
pub const PEER_LIVE_CALLS_MAX: usize = 65_536;
/// Answers of cacheable methods that a node remembers, the largest among them, and the memory that one takes
/// beside its request and its reply.
pub const REMEMBERED_BYTES_MAX: usize = 64 * MIB;
pub const REMEMBERED_ANSWER_BYTES_MAX: usize = 64 * KIB;
pub const REMEMBERED_ANSWER_OVERHEAD: usize = 512;
/// A remembered answer has room for its JSON: this many times the size of its reply, counted as at least the minimum.
pub const REMEMBERED_JSON_FACTOR: usize = 3;
pub const REMEMBERED_REPLY_BYTES_MIN: usize = 64;
/// How long a node tries to evaluate a live method again before its callers get the error, and the pauses
/// between the tries.
pub const LIVE_RETRIED_FOR: Duration = Duration::from_secs(30);
pub const LIVE_RETRY_MIN: Duration = Duration::from_millis(20);
pub const LIVE_RETRY_MAX: Duration = Duration::from_secs(2);
/// How long each of these tries waits for a shard's owner.
pub const LIVE_OWNER_WAIT_MAX: Duration = Duration::from_secs(2);

/// Calls that wait for the end of a workflow at one node. Each counts with its request and the second number.
pub const WORKFLOW_WAITS_BYTES_MAX: usize = 512 * stead_common::limits::MIB;
pub const WORKFLOW_WAIT_BYTES: usize = 8 * stead_common::limits::KIB;
