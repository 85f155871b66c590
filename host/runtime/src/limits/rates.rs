//! The declared rates and concurrency of actions.

use std::time::Duration;

use stead_common::limits::MIB;

/// The calls of a node count as running for so long after it has last said so.
pub const LIMIT_LEASE: Duration = Duration::from_secs(15);
pub const LIMIT_LEASE_RENEWED_EVERY: Duration = Duration::from_secs(5);
/// A node that has waited so long for a limit comes before the others.
pub const LIMIT_TURN_AFTER: Duration = Duration::from_millis(200);
/// It loses its turn if it is later than this.
pub const LIMIT_TURN_KEPT: Duration = Duration::from_secs(2);
/// How often a node looks whether the calls of other nodes have ended. The pause grows with its wait.
pub const LIMIT_POLL_MIN: Duration = Duration::from_millis(20);
pub const LIMIT_POLL_MAX: Duration = Duration::from_millis(500);
/// A period has so many parts. The calls in one part count for as long as the last of them.
pub const RATE_PERIOD_PARTS: u64 = 64;
/// If the clock goes back by more than this, calls count for one period from then on.
pub const LIMIT_CLOCK_SETBACK_MAX: Duration = Duration::from_secs(1);
/// How often the counts are deleted whose periods have passed.
pub const LIMIT_RECORDS_SWEPT_EVERY: Duration = Duration::from_secs(10 * 60);

/// A caller waits for half of the time until its deadline, and at most so long.
pub const LIMIT_WAIT_MAX: Duration = Duration::from_secs(5 * 60);
/// Stored work that the host repeats, such as a consumer, waits so long at a time.
pub const LIMIT_REPEATED_WAIT_MAX: Duration = Duration::from_secs(2);
/// A command waits so long for a synchronous effect that waits for a limit.
pub const LIMIT_SYNC_WAIT_MAX: Duration = Duration::from_secs(5);
/// The shortest delay that a caller is told, and the longest for stored work, which a deploy may free.
pub const LIMIT_RETRY_MIN: Duration = Duration::from_millis(500);
pub const LIMIT_RETRY_MAX: Duration = Duration::from_secs(60);

/// The callers that wait for one limit on a node, and their requests.
pub const LIMIT_CALLERS_MAX: usize = 4_096;
pub const LIMIT_CALLERS_BYTES_MAX: usize = 32 * MIB;
pub const LIMIT_CALLERS_PER_VALUE_MAX: usize = 1_024;
/// Forwards of entities for stored work. Each takes one of `EFFECTS_AT_ONCE_PER_TYPE_MAX`.
pub const LIMIT_FORWARDS_MAX: usize = 16;
/// The effects under one limit that a node delivers at the same time.
pub const LIMIT_EFFECTS_AT_ONCE_MAX: u64 = 256;
/// The bytes of these, over all limits.
pub const LIMIT_EFFECTS_BYTES_MAX: usize = 32 * MIB;
/// Effects that wait for limits, of which a node keeps only the ids. Further ones count as effects in memory.
pub const WAITING_EFFECTS_MAX: usize = 400_000;
/// Waiting effects that a node reads from the store at the same time, in order to start them again.
pub const WAITING_EFFECTS_READ_AT_ONCE_MAX: usize = 16;
/// The steps of a cancelled workflow that stop waiting at once. Further ones end when their turn comes.
pub const STEPS_WITHDRAWN_AT_ONCE_MAX: usize = 4_096;
