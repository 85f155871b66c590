//! The limits of this crate. A name ends with its unit.

use std::time::Duration;

pub use stead_common::limits::*;

// Timers, calendars and schedules.
/// Times that one call of `stead schedules times` prints.
pub const CALENDAR_TIMES_SHOWN_MAX: u32 = 10_000;

// The command line.
pub const CLIENT_CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
pub const CLIENT_ANSWER_BYTES_MAX: usize = 64 * MIB;
/// How often a command that waits until a node has drained asks for its progress, and when it gives
/// up.
pub const CLIENT_DRAIN_LOOKS_EVERY: Duration = Duration::from_millis(500);
pub const CLIENT_DRAIN_STALLED_AFTER: Duration = Duration::from_secs(60);
pub const CLIENT_UPLOAD_CHUNK_BYTES: usize = 64 * KIB;
/// The calls that `stead workflows .. --all` and `stead dead-letters drop --all` make at once, and the errors that
/// such a command prints.
pub const ACTS_AT_ONCE_MAX: usize = 16;
pub const ACT_ERRORS_SHOWN_MAX: u64 = 10;
/// How often `stead top` asks at most.
pub const TOP_EVERY_MIN: Duration = Duration::from_millis(100);
/// How often `stead dev` looks for changed files.
pub const SOURCE_LOOKED_AT_EVERY: Duration = Duration::from_millis(50);
/// The pause grows by that time for every so many static files.
pub const STATIC_FILES_PER_LOOK: usize = 250;
/// It builds when no further file has changed for this long.
pub const SOURCE_SETTLES_FOR: Duration = Duration::from_millis(15);
/// How long `stead dev` waits for its host to end.
pub const DEV_HOST_STOP_MAX: Duration = Duration::from_secs(10);
/// Entities that `stead dev` loads again after a deployment, to see whether the new code can.
pub const ENTITIES_RELOADED_MAX: usize = 50;
/// What an expression of `stead entity bisect` may take for one state.
pub const EXPRESSION_WALL_MAX: Duration = Duration::from_secs(5);
pub const EXPRESSION_CPU_SECONDS_MAX: u64 = 5;
pub const EXPRESSION_MEMORY_BYTES_MAX: u64 = 1_024 * MIB as u64;
pub const EXPRESSION_INPUT_BYTES_MAX: usize = 64 * MIB;
pub const EXPRESSION_STACK_BYTES: usize = 64 * MIB;
/// Names of new projects. The name of the journal has it too.
pub const PROJECT_NAME_BYTES_MAX: usize = 50;
/// A static file is also kept compressed if that saves a tenth, and this much.
pub const STATIC_GZIP_SAVES_BYTES_MIN: usize = 100;
/// The file in which a project says what it needs.
pub const PROJECT_FILE_BYTES_MAX: usize = 256 * KIB;
/// It keeps so much of the end of its log.
pub const TEST_LOG_BYTES_MAX: usize = 256 * KIB;
/// One request of a test to its host.
pub const TEST_REQUEST_BYTES_MAX: usize = 4 * MIB;
/// How long it waits for its tasks when the test has ended.
pub const TEST_HOST_STOP_MAX: Duration = Duration::from_secs(2);
/// How often it looks whether another test host has built the project.
pub const TEST_BUILD_LOOKS_EVERY: Duration = Duration::from_millis(10);

// Bulk runs.
/// A line of the input of `stead bulk`.
pub const BULK_LINE_BYTES_MAX: usize = MIB;
pub const BULK_COLUMNS_MAX: usize = 20_000;
/// The header of a CSV file is among so many first rows.
pub const BULK_TITLE_ROWS_MAX: usize = 100;
pub const BULK_CONCURRENCY_DEFAULT: u16 = 256;
pub const BULK_ACTION_CONCURRENCY_DEFAULT: u16 = 16;
pub const BULK_ATTEMPTS_DEFAULT: u32 = 10;
pub const BULK_BACKOFF_MIN: Duration = Duration::from_millis(250);
pub const BULK_BACKOFF_MAX: Duration = Duration::from_secs(30);
/// Each sender has one batch on its way, and about so many lines in memory.
pub const BULK_SENDERS_MAX: u16 = 4;
pub const BULK_QUEUED_LINES_MAX: usize = 4_000;
/// The run stops when so many lines of one sender have failed.
pub const BULK_FAILED_LINES_MAX: usize = 250;
pub const BULK_CALLS_PER_BATCH_MAX: usize = 1_000;
/// In a batch. They run one after the other, so more would keep other entities waiting.
pub const BULK_CALLS_PER_ENTITY_MAX: usize = 32;
/// One request. A batch ends with the request that takes it over this size.
pub const BULK_BATCH_BYTES_MAX: usize = MIB;
/// How much longer a batch may take than one call.
pub const BULK_BATCH_GRACE: Duration = Duration::from_secs(10);
/// For reading or writing the checkpoint of a run.
pub const BULK_UPDATE_TIMEOUT: Duration = Duration::from_secs(30);
/// Leaves room for a checkpoint within the host's limit.
pub const BULK_DESCRIPTION_SENT_BYTES_MAX: usize = 440;
/// A day less than the host keeps an interrupted run, because clocks differ.
pub const BULK_RUN_SURELY_KEPT: Duration = Duration::from_secs(29 * 24 * 60 * 60);
pub const BULK_RUN_RENEWED_EVERY: Duration = Duration::from_secs(60 * 60);
/// How often it prints a warning at most, and its progress if there is no terminal.
pub const BULK_NEWS_EVERY: Duration = Duration::from_secs(10);
/// Requests of a dry run, and reasons at the end.
pub const BULK_LINES_SHOWN_MAX: usize = 10;
