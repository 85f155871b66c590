//! The limits of this crate. A name ends with its unit.

use std::time::Duration;

pub use stead_common::limits::*;

// Connections and requests.
/// Connections that wait to be accepted. The kernel has a limit of its own.
pub const ACCEPT_BACKLOG: u32 = 4_096;

// Start and stop.
/// File descriptors that connections of clients do not use.
pub const FILES_RESERVED: u64 = 512;
/// Tries to find a port that is free for both TCP and UDP.
pub const PEER_BIND_ATTEMPTS_MAX: u32 = 20;
/// How long a node that stops tries to hand over its shards.
pub const CLUSTER_DRAIN_MAX: Duration = Duration::from_secs(20);
/// A cluster's node that stops keeps open connections for so long, while its responses tell their clients to leave.
pub const STOP_NOTICE: Duration = Duration::from_secs(1);
/// Streams that still run this long after the drain began end with UNAVAILABLE.
pub const STREAM_DRAIN_MAX: Duration = Duration::from_secs(3);

// Backups and copies of a store.
/// How long a node that starts tries to compare a separate query database with the journal.
pub const TABLES_CHECK_MAX: Duration = Duration::from_secs(5);
/// How often a member checks whether an operator has accepted the loss of a halted shard.
pub const HALTS_CHECKED_EVERY: Duration = Duration::from_secs(2);
/// How often a paused node checks whether `stead store resume` has run.
pub const PAUSE_CHECKED_EVERY: Duration = Duration::from_secs(1);
/// How often any other member checks that its database still has its cluster.
pub const HOME_CHECKED_EVERY: Duration = Duration::from_secs(30);
/// How often a member compares its live revision with the store's, although their numbers are equal.
pub const REVISION_COMPARED_EVERY: Duration = Duration::from_secs(10);
