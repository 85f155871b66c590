//! The limits of the command line.

use std::time::Duration;

use super::{KIB, MIB};

pub const CLIENT_CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
pub const CLIENT_ANSWER_BYTES_MAX: usize = 64 * MIB;
/// How often a command that waits until a node has drained asks for its progress, and when it gives
/// up.
pub const CLIENT_DRAIN_LOOKS_EVERY: Duration = Duration::from_millis(500);
pub const CLIENT_DRAIN_STALLED_AFTER: Duration = Duration::from_secs(60);
pub const CLIENT_UPLOAD_CHUNK_BYTES: usize = 64 * KIB;

/// How often `stead top` asks at most.
pub const TOP_EVERY_MIN: Duration = Duration::from_millis(100);

/// How often `stead dev` looks for changed files.
pub const SOURCE_LOOKED_AT_EVERY: Duration = Duration::from_millis(50);
/// It builds when no further file has changed for this long.
pub const SOURCE_SETTLES_FOR: Duration = Duration::from_millis(15);
/// How long `stead dev` waits for its host to end.
pub const DEV_HOST_STOP_MAX: Duration = Duration::from_secs(10);
/// Entities that `stead dev` loads again after a deployment, to see whether the new code can.
pub const ENTITIES_RELOADED_MAX: usize = 50;
/// How long an operator's change waits until no command of the entity runs, and how often it looks.
pub const OPERATOR_TURN_WAIT_MAX: Duration = Duration::from_secs(5);
pub const OPERATOR_TURN_LOOKS_EVERY: Duration = Duration::from_millis(5);
/// Ranges of events of which a history may be made. Each time that an entity goes back adds one at most.
pub const HISTORY_RANGES_MAX: usize = 1_000;
/// What an expression of `stead entity bisect` may take for one state.
pub const EXPRESSION_WALL_MAX: Duration = Duration::from_secs(5);
pub const EXPRESSION_CPU_SECONDS_MAX: u64 = 5;
pub const EXPRESSION_MEMORY_BYTES_MAX: u64 = 1_024 * MIB as u64;
pub const EXPRESSION_INPUT_BYTES_MAX: usize = 64 * MIB;
pub const EXPRESSION_STACK_BYTES: usize = 64 * MIB;
/// How long an export looks for the entities that were written last.
pub const EXPORT_LOOK_MAX: Duration = Duration::from_secs(5);
/// Entities with more events are not exported.
pub const EXPORTED_ENTITY_BYTES_MAX: usize = 16 * MIB;
/// Names of new projects. The name of the journal has it too.
pub const PROJECT_NAME_BYTES_MAX: usize = 50;
/// A file of settings, keys or certificates.
pub const TEXT_FILE_BYTES_MAX: usize = 4 * super::MIB;
/// The file in which a project says what it needs.
pub const PROJECT_FILE_BYTES_MAX: usize = 256 * KIB;

/// How long a test host waits for the work of one moment of its clock, and how often it looks.
pub const TEST_SETTLES_MAX: Duration = Duration::from_secs(60);
pub const TEST_SETTLES_LOOKS_EVERY: Duration = Duration::from_millis(1);
/// Timers and effects that it reads at a time.
pub const TEST_ROWS_READ_MAX: usize = 1_000;
/// The latest time of its clock: the end of the year 9999.
pub const TEST_CLOCK_MS_MAX: u64 = 253_402_300_799_000;
/// It keeps so much of the end of its log.
pub const TEST_LOG_BYTES_MAX: usize = 256 * KIB;
/// One request of a test to its host.
pub const TEST_REQUEST_BYTES_MAX: usize = 4 * MIB;
/// How long it waits for its tasks when the test has ended.
pub const TEST_HOST_STOP_MAX: Duration = Duration::from_secs(2);
/// How often it looks whether another test host has built the project.
pub const TEST_BUILD_LOOKS_EVERY: Duration = Duration::from_millis(10);
