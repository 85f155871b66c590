//! The limits of this crate. A name ends with its unit.

mod commits;
mod postgres;
mod sqlite;

use std::time::Duration;

pub use commits::*;
pub use postgres::*;
pub use sqlite::*;
pub use stead_common::limits::*;

// Start and stop.
/// How often the files of the database are checked while nothing is written.
pub const FILE_CHECK_EVERY: Duration = Duration::from_secs(1);

// The reads that load entities.
/// Activations that share one statement. Their pages are read from the disk one after the other.
pub const JOURNAL_LOOKUPS_AT_ONCE_MAX: usize = 16;
/// The same in PostgreSQL, where a statement costs more.
pub const STORE_ACTIVATIONS_AT_ONCE_MAX: usize = 32;
/// While so many of these statements run, the next one collects further activations.
pub const STORE_ACTIVATION_STATEMENTS: usize = 1;
/// It collects for this long at most, so that a slow disk or a distant server is asked by several connections.
pub const STORE_ACTIVATIONS_COLLECTED_MAX: Duration = Duration::from_millis(1);
/// It leaves out a snapshot that is larger, and an event that is larger than its part of this.
pub const ACTIVATION_BYTES_MAX: usize = 128 * KIB;
/// It reads the keys of the entity's receipts, unless there are more.
pub const ACTIVATION_KEYS_MAX: usize = 32;

// Receipts of idempotency keys.
pub const RECEIPT_SWEEP_ROWS: i64 = 500;
/// SQLite sorts new receipts in once there are so many. Until then their keys are in memory.
pub const NEW_RECEIPTS_MAX: usize = 65_536;
/// It moves so many in one transaction, for which commits wait, and so many bytes of replies.
pub const NEW_RECEIPTS_MOVED_AT_ONCE: usize = 1_024;
pub const NEW_RECEIPTS_MOVED_BYTES: usize = MIB;

// Deletion, erasure, expiry and trimming.
/// No tombstone is larger.
pub const TOMBSTONE_BYTES_MAX: usize = 64;
/// One transaction of a purge deletes so many rows at most.
pub const PURGE_ROWS_AT_ONCE: usize = 2_048;
/// In SQLite, which overwrites what it deletes, it deletes about so many bytes at most.
pub const PURGE_BYTES_AT_ONCE: usize = 2 * MIB;
/// After an erasure, commits wait so long for readers of SQLite's log.
pub const LOG_EMPTIED_WAIT: Duration = Duration::from_millis(50);
/// After so many attempts, with pauses that double, the erasure goes on later.
pub const LOG_EMPTIED_TRIES_MAX: usize = 5;
/// No erasure attempts it before this time has passed.
pub const LOG_EMPTIED_AGAIN_AFTER: Duration = Duration::from_secs(5);

/// The stretches of a feed with events of one journal that a node remembers, so that readers can pass those between them.
pub const FEED_RUNS_KEPT: usize = 4;
/// A read of one journal's events looks at so many offsets of a feed for each event that it may return.
pub const FEED_OFFSETS_PER_EVENT_MAX: usize = 4;
/// The same for SQLite, which has one feed, and whose scan reads no event.
pub const SINGLE_FEED_OFFSETS_PER_EVENT_MAX: usize = 64;
/// The steps of a view that a node remembers between two checks for lost notices. Further ones count as lost.
pub const VIEW_STEPS_HEARD_MAX: usize = 500_000;
