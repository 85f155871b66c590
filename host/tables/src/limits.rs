//! The limits of this crate. A name ends with its unit.

use std::time::Duration;

pub use stead_common::limits::*;

/// Stored rows that a step reads with one statement.
pub const VIEW_ROWS_READ_AT_ONCE: usize = 512;
/// About the bytes in one transaction of a copy.
pub const VIEW_COPY_BYTES: usize = 4 * MIB;
/// The same for a table with words, which can be as many as the characters of its texts.
pub const VIEW_COPY_SEARCHED_BYTES: usize = 256 * KIB;
/// The time of a method's query, and of one that an operator has typed.
pub const QUERY_TIME_MAX: Duration = Duration::from_secs(5);
pub const QUERY_AD_HOC_TIME_MAX: Duration = Duration::from_secs(25);
/// A node's connections for the queries of methods, for those of operators, and for the steps of views.
pub const QUERY_READERS: u32 = 4;
pub const QUERY_AD_HOC_READERS: u32 = 1;
pub const QUERY_WRITERS: u32 = 3;
/// How long a statement waits for a lock that another program holds.
pub const QUERY_LOCK_WAIT_MAX: Duration = Duration::from_secs(1);
/// How long the change of the positions' key waits for their table. Steps wait behind it.
pub const POSITIONS_LOCK_WAIT_MAX: Duration = Duration::from_millis(200);
/// The time of a step's transaction.
pub const QUERY_WRITE_MAX: Duration = Duration::from_secs(30);
/// SQLite's cache for each connection, and the statements that it keeps prepared.
pub const QUERY_CACHE_BYTES: usize = 16 * MIB;
pub const QUERY_STATEMENTS_KEPT: usize = 128;
/// SQLite moves its log into the file when that has this size.
pub const QUERY_LOG_BYTES: usize = 32 * MIB;
/// Queries that overlap can put that off for ever. At this size, the steps of views wait until the log is empty.
pub const QUERY_LONG_LOG_BYTES: u64 = 4 * QUERY_LOG_BYTES as u64;
/// How many rows go to SQLite's thread at once, each with a copy of the statement. Few sizes keep few texts prepared.
pub const TABLE_ROWS_AT_ONCE: [usize; 3] = [16, 4, 1];
/// The size of SQLite's log is read after so many writes.
pub const TABLE_LOG_MEASURED_EVERY_WRITES: u64 = 16;
