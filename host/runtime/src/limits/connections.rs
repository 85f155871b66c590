//! The connections of entities.

use std::time::Duration;

use stead_common::limits::{KIB, MIB};

/// Connections of one entity, with those whose close it has not had yet.
pub const CONNECTIONS_PER_ENTITY_MAX: usize = 10_000;
/// The claims of a connection, and the fields of its first message that hold for later ones.
pub const CONNECTION_CALLER_BYTES_MAX: usize = 16 * KIB;
/// Rows of connections in one read of the store.
pub const CONNECTIONS_READ_MAX: usize = 256;
/// What a connection in a list, or a message in a queue, takes beside its data.
pub const CONNECTION_ENTRY_BYTES: usize = 256;

/// A client that is so far behind is disconnected, unless it catches up with a burst.
pub const CONNECTION_UNREAD_MAX: usize = 16_384;
pub const CONNECTION_UNREAD_BYTES_MAX: usize = 8 * MIB;
/// The same while the node has no room for further messages.
pub const CONNECTION_UNREAD_CROWDED_BYTES_MAX: usize = 32 * KIB;
/// An entity sends faster than any client reads. So while the node has room, a client may be further behind for a moment.
pub const CONNECTION_BURST_BYTES_MAX: usize = 64 * MIB;
pub const CONNECTION_BURST_MAX: Duration = Duration::from_secs(5);
/// When a service has less room than this, its clients that have been beyond the crowded bound for so long are disconnected.
pub const CONNECTION_SPARE_BYTES_MIN: usize = 64 * MIB;
pub const CONNECTION_BEHIND_CROWDED_MAX: Duration = Duration::from_secs(1);
/// How often a node looks for such clients at most.
pub const SLOW_READERS_SOUGHT_EVERY: Duration = Duration::from_millis(200);
/// A connection that has read everything keeps room for so many messages.
pub const CONNECTION_IDLE_SLOTS_MAX: usize = 16;

/// Messages of a node's entities that wait for their commit, or for the nodes of their connections.
pub const NOTICES_BYTES_MAX: usize = 512 * MIB;
/// Those of one entity for one node. Beyond this, that node's connections to the entity end.
pub const LISTENER_BEHIND_BYTES_MAX: usize = CONNECTION_BURST_BYTES_MAX;
/// A response to a listener ends with the message that reaches this.
pub const LISTENER_BATCH_BYTES: usize = MIB;
/// An entity gets the closes of a node that has not listened for so long.
pub const LISTENER_ABSENT_MAX: Duration = Duration::from_secs(10);
/// How long a listener tries to reach an owner again before it ends its connections, and the pause between attempts.
pub const LISTENER_RETRIED_FOR: Duration = Duration::from_secs(3);
pub const LISTENER_RETRIES_EVERY: Duration = Duration::from_millis(200);
/// How long a shard that leaves waits for listeners to get their last messages.
pub const LISTENERS_AWAITED_MAX: Duration = Duration::from_millis(500);
/// After it has woken at least so many connections, a listener rests so long for each. Further messages then share a write
/// to each socket.
pub const LISTENER_RESTS_FROM: usize = 100;
pub const LISTENER_REST_PER_CONNECTION: Duration = Duration::from_micros(20);

/// How often an owner looks for absent listeners, and for closes to try again.
pub const HUBS_SWEPT_EVERY: Duration = Duration::from_secs(2);
/// `stead status` reports a close that has failed so often.
pub const CLOSE_FAILURES_TOLD_FROM: u32 = 3;
/// Entities that get closes at the same time, and the closes that each gets at once.
pub const HUBS_CLOSING_MAX: usize = 64;
pub const CLOSES_AT_ONCE_MAX: usize = 32;
