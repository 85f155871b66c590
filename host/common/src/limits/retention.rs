//! Limits of deletion, erasure, expiry and trimming.

use std::time::Duration;

use super::MIB;

/// The data of a deleted entity is purged after this time, unless its type or `--purge-after` names another.
pub const PURGE_AFTER_DEFAULT: Duration = Duration::from_secs(7 * 24 * 60 * 60);
/// The longest time until an expiry, a purge or a trim: 100 years.
pub const RETENTION_MAX: Duration = Duration::from_secs(36_525 * 24 * 60 * 60);
/// The most events that a type can say it keeps.
pub const KEEP_EVENTS_MAX: u64 = 1_000_000_000;
/// An entity that keeps a number of events is trimmed after half as many new ones, but not more often than after these.
pub const TRIM_EVERY_EVENTS_MIN: u64 = 10;
/// An entity whose state is larger is not trimmed.
pub const TRIM_STATE_BYTES_MAX: usize = 4 * MIB;
/// Before a trim, so many later events are applied to the state that will be stored, as a check.
pub const TRIM_CHECKED_EVENTS: u64 = 100;
/// No tombstone is larger.
pub const TOMBSTONE_BYTES_MAX: usize = 64;
/// How often a node looks for expiries, purges and trims that are due.
pub const RETENTION_LOOKS_EVERY: Duration = Duration::from_secs(1);
/// It takes so many of them at once.
pub const TASKS_AT_ONCE_MAX: usize = 512;
/// In a cluster, it may take at least so many of them from one shard.
pub const TASKS_PER_SHARD_MIN: usize = 16;
/// It works on so many trims or erasures at the same time.
pub const ENTITIES_ENDED_AT_ONCE: usize = 8;
/// After work on a backlog of them, it rests so many times as long.
pub const RETENTION_REST: u32 = 12;
/// It rests no longer than this.
pub const RETENTION_REST_MAX: Duration = Duration::from_secs(10);
/// It keeps pace with new ones without a rest, and saves up at most so many of those.
pub const RETENTION_CREDIT_MAX: usize = 20_000;
/// A purge that has to wait is attempted again after this time at first.
pub const RETENTION_BACKOFF_MIN: Duration = Duration::from_secs(1);
/// And after this time at most.
pub const RETENTION_BACKOFF_MAX: Duration = Duration::from_secs(10 * 60);
/// The reason for which it waits.
pub const RETENTION_REASON_BYTES_MAX: usize = 512;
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
/// A command waits so long for the erasure of its entity, and an erasure for the search for older forks.
pub const ERASURE_WAIT_MAX: Duration = Duration::from_secs(5);
/// How often a command that waits for an erasure looks whether it has ended.
pub const ERASURE_LOOKS_EVERY: Duration = Duration::from_millis(10);
/// Erasures that commands have begun and that wait for their turn. Further ones are found in the store.
pub const ERASURES_QUEUED_MAX: usize = 1_024;
/// A node reads the entries of the erasure log again until they are so old, since clocks differ and commits take time.
pub const ERASURES_REREAD_FOR: Duration = Duration::from_secs(30);
/// An entity is erased together with at most so many forks.
pub const FORKS_ERASED_MAX: usize = 1_000;
/// A fork that was announced but is not there keeps the events of its source for this long.
pub const FORK_AWAITED_FOR: Duration = Duration::from_secs(60 * 60);
/// After a deploy that changes an expiry, the search for its entities is repeated once, for nodes that were late.
pub const SURVEY_REPEATED_AFTER: Duration = Duration::from_secs(10 * 60);
/// A deploy counts the entities that would expire for this long at most.
pub const EXPIRING_COUNTED_FOR: Duration = Duration::from_secs(3);
/// `DeleteEntities` deletes so many at the same time.
pub const DELETED_AT_ONCE: usize = 64;
/// The size of a file with an erasure log.
pub const ERASURE_LOG_BYTES_MAX: usize = 2_048 * MIB;
/// A line of it.
pub const ERASURE_LINE_BYTES_MAX: u64 = 256;
/// A message names so many forks, or entities that were not deleted.
pub const ENTITIES_NAMED_MAX: usize = 10;
/// A request for the store's usage waits so long for an earlier one.
pub const USAGE_AWAITED_FOR: Duration = Duration::from_secs(10);
