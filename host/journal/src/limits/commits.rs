//! Commits and reads of both stores.

use std::time::Duration;

use stead_common::limits::{COMMANDS_IN_FLIGHT_MAX, KIB, MIB};

pub const COMMIT_ROWS_MAX: usize = 4_096;
/// While writes queue up, batches are as large as this allows, but have at least so many rows.
pub const COMMIT_TARGET: Duration = Duration::from_millis(5);
pub const COMMIT_ROWS_MIN: usize = 256;
pub const COMMIT_BYTES_MAX: usize = 16 * MIB;
/// A batch is sent beside a running commit once so many writes of other shards wait. A commit's fixed cost is that of
/// over a dozen writes.
pub const OVERLAP_WRITES_MIN: usize = 16;
/// Such a batch overtakes at most so many writes that wait for the running commit.
pub const OVERLAP_PASSED_WRITES_MAX: usize = 256;
/// A write of one command with so many rows or bytes is a bulk write.
pub const BULK_WRITE_ROWS: usize = 64;
pub const BULK_WRITE_BYTES: usize = 512 * KIB;
/// While other entity types write too, a bulk write is followed by a pause of so many times its duration.
pub const BULK_WRITE_REST: u32 = 2;
pub const BULK_WRITE_REST_MAX: Duration = Duration::from_millis(100);
/// An entity type counts as writing for this long after a write.
pub const NEIGHBOUR_WRITES_FOR: Duration = Duration::from_secs(1);
/// Writes that wait for a commit.
pub const COMMIT_QUEUE_BYTES_MAX: usize = 512 * MIB;
pub const COMMIT_QUEUE_MAX: usize = COMMANDS_IN_FLIGHT_MAX;
/// If a cluster's database takes longer over a commit, it gets no more writes until it has
/// answered. Disks may stall for a second; if the database is gone for longer, the lease ends soon.
pub const COMMIT_STALLED_AFTER: Duration = Duration::from_secs(3);
pub const SNAPSHOTS_KEPT: usize = 2;
/// Rows of a view that one statement deletes.
pub const VIEW_DELETE_ROWS: i64 = 2_000;
pub const JOURNAL_STATEMENTS_KEPT: usize = 512;
