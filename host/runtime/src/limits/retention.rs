//! Deletion, erasure, expiry and trimming.

use std::time::Duration;

use stead_common::limits::MIB;

/// An entity whose state is larger is not trimmed.
pub const TRIM_STATE_BYTES_MAX: usize = 4 * MIB;
/// Before a trim, so many later events are applied to the state that will be stored, as a check.
pub const TRIM_CHECKED_EVENTS: u64 = 100;
/// How often a node looks for expiries, purges and trims that are due.
pub const RETENTION_LOOKS_EVERY: Duration = Duration::from_secs(1);
/// It takes so many of them in one step.
pub const TASKS_AT_ONCE_MAX: usize = 2_048;
/// So many of one kind share their statements. Commands may wait for one of these.
pub const BATCH_TASKS_MAX: usize = 512;
/// It works on so many of these batches at the same time.
pub const TASK_BATCHES_AT_ONCE: usize = 2;
/// Where entities need reads of their own, as for trims and erasures, a batch works on so many at the same time.
pub const ENTITIES_ENDED_AT_ONCE: usize = 8;
/// The node is behind if a step finds many tasks, and an expiry or a purge among them has been due for this long.
pub const RETENTION_BEHIND_AFTER: Duration = Duration::from_secs(3);
/// After work on a backlog, it rests so many times as long if it has commands in hand.
pub const RETENTION_REST: u32 = 4;
/// The same while it is behind.
pub const RETENTION_REST_BEHIND: u32 = 1;
/// It rests no longer than this.
pub const RETENTION_REST_MAX: Duration = Duration::from_secs(10);
/// It keeps pace with new ones without a rest, and saves up at most so many of those.
pub const RETENTION_CREDIT_MAX: usize = 20_000;
/// While it is behind, commands may cause one ending for so many tasks that it does: an expiry, a purge, the removal of
/// the tombstone, and a look that comes too early.
pub const TASKS_PER_ENDING: usize = 4;
/// They save up at most so many endings.
pub const ENDINGS_AHEAD_MAX: usize = 1_024;
/// A response waits for that at most so long.
pub const ENDING_DELAY_MAX: Duration = Duration::from_secs(2);
/// A purge that has to wait is attempted again after this time at first.
pub const RETENTION_BACKOFF_MIN: Duration = Duration::from_secs(1);
/// And after this time at most.
pub const RETENTION_BACKOFF_MAX: Duration = Duration::from_secs(10 * 60);
/// The reason for which it waits.
pub const RETENTION_REASON_BYTES_MAX: usize = 512;
/// A command waits so long for the erasure of its entity, and an erasure for the search for older forks.
pub const ERASURE_WAIT_MAX: Duration = Duration::from_secs(5);
/// How often a command that waits for an erasure looks whether it has ended.
pub const ERASURE_LOOKS_EVERY: Duration = Duration::from_millis(10);
/// Erasures that commands have begun and that wait for their turn. Further ones are found in the store.
pub const ERASURES_QUEUED_MAX: usize = 1_024;
/// A node reads the entries of the erasure log again until they are so old, since clocks differ and commits take time.
pub const ERASURES_REREAD_FOR: Duration = Duration::from_secs(30);
/// After so many erasures of its own, a node frees what it has in memory of the erasure log.
pub const ERASURES_NOTED_MAX: usize = 65_536;
/// The entries of the erasure log that a node loads into memory. For older work, it asks the filter of erased ids.
pub const ERASURES_LOADED_MAX: usize = 16_000;
/// Writes that wait for a search of the erasure log, and erased ids whose reuse a node remembers to have reported.
pub const REUSE_CHECKS_MAX: usize = 16_384;
/// Erased ids that a node keeps for `stead status`, because stored work has filled them again. Its log has all.
pub const REFILLED_IDS_MAX: usize = 1_000;
/// The filter of erased ids. Beyond about two million erasures, a node searches the log in vain more and more often.
pub const ERASED_IDS_BYTES: usize = 4 * 1024 * 1024;
/// A fork that was announced but is not there keeps the events of its source for this long.
pub const FORK_AWAITED_FOR: Duration = Duration::from_secs(60 * 60);
/// After a deploy that changes an expiry, the search for its entities is repeated once, for nodes that were late.
pub const SURVEY_REPEATED_AFTER: Duration = Duration::from_secs(10 * 60);
/// The size of a file with an erasure log.
pub const ERASURE_LOG_BYTES_MAX: usize = 2_048 * MIB;
/// A line of it.
pub const ERASURE_LINE_BYTES_MAX: u64 = 256;
/// A tombstone stays at least so long, for readers of the feed, whose positions the host does not know.
pub const TOMBSTONE_KEPT: Duration = Duration::from_secs(24 * 60 * 60);
/// Those that are no longer needed are dropped after about so many new ones.
pub const EXPIRIES_DROPPED_EVERY: u64 = 16;
/// An expiry or a purge that waits for the clock to be confirmed is looked at again after this time.
pub const CLOCK_AWAITED_FOR: Duration = Duration::from_secs(5);
/// After a step with fewer tasks than this, retention collects new ones for a quarter of the time between its looks.
pub const TASKS_OF_SMALL_STEP: usize = 128;
/// After one with fewer than this, it waits for its next look.
pub const TASKS_OF_LAST_STEP: usize = 16;
/// One attempt of an erasure waits so long for the owners of its forks.
pub const FORK_ERASURE_WAIT_MAX: Duration = Duration::from_secs(3);
/// If the store was out of use for longer, the first node warns that it may be from a backup.
pub const RESTART_TAKES_MAX: Duration = Duration::from_mins(1);
/// The erasures of one entity type warn of each place that they do not reach once in this time.
pub const BEYOND_REACH_WARNED_EVERY: Duration = Duration::from_mins(10);
/// An event whose time is further in the future was stored with a wrong clock.
pub const EVENT_AHEAD_MAX: Duration = Duration::from_secs(5 * 60);
/// What the waits of retention shrink to in tests.
pub const SHRUNK_WAIT: Duration = Duration::from_millis(100);
