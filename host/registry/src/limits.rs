//! The limits of this crate. A name ends with its unit.

use std::time::Duration;

pub use stead_common::limits::*;

// The registry.
/// The pauses between tries to load a module, after an error that may pass. They double.
pub const MODULE_RETRY_MIN: Duration = Duration::from_secs(2);
pub const MODULE_RETRY_MAX: Duration = Duration::from_secs(300);
pub const DESCRIPTOR_SET_BYTES_MAX: usize = 4 * MIB;
pub const DESCRIPTOR_FILES_MAX: usize = 2_000;
/// Paths through the public imports of a descriptor set: resolving an import follows each of them.
pub const DESCRIPTOR_IMPORT_PATHS_MAX: u64 = 100_000;
pub const METHODS_PER_SERVICE_MAX: usize = 1_000;
pub const KEY_FIELDS_MAX: usize = 8;
/// Faults of a module that are listed one by one.
pub const FAULTS_TOLD_MAX: usize = 100;
pub const FAULT_BYTES_MAX: usize = 2 * KIB;
pub const GROUP_NAME_BYTES_MAX: usize = 128;
pub const VIEW_VERSION_MAX: u32 = 1_000_000_000;
pub const VIEW_INDEXES_MAX: usize = 16;
pub const SNAPSHOT_EVERY_DEFAULT: u32 = 100;
/// Stored states of a value entity.
pub const HISTORY_DEFAULT: u32 = 1;
pub const HISTORY_MAX: u32 = 1_000;
pub const PASSIVATE_AFTER_DEFAULT: Duration = Duration::from_secs(30);

// Entities.
/// Old states of a value entity are deleted whenever its version is a multiple of this.
pub const HISTORY_DROPPED_EVERY: u64 = 16;
/// What functions printed, kept in memory for `stead logs`: of all services together, and what an entry
/// counts besides its text.
pub const OUTPUT_BYTES_MAX: usize = 8 * MIB;
pub const OUTPUT_ENTRY_BYTES: usize = 256;

// Effects.
pub const RESULT_TOKEN_BYTES_MAX: usize = 256;

// Connections and requests.
pub const TEMPLATE_SEGMENTS_MAX: usize = 64;

// Consumers and views.
/// Fields by which one list is ordered. All of their values are part of the token.
pub const VIEW_ORDERS_MAX: usize = 4;

// Deployments.
pub const LIVE_MODULES_MAX: usize = 256;
/// Modules that describe themselves at the same time.
pub const MODULES_DESCRIBED_AT_ONCE_MAX: usize = 2;
/// Compiled modules that are kept although they are not live: just uploaded, or live until just
/// now.
pub const IDLE_MODULES_MAX: usize = 4;
pub const DEPLOYMENTS_QUEUED_MAX: usize = 16;
/// Tasks that wait for the next read of the newest revision.
pub const REVISION_FOLLOWERS_QUEUED_MAX: usize = 1_024;
/// If several nodes deploy at the same time, one succeeds and the others try again.
pub const DEPLOYMENT_ATTEMPTS_MAX: u32 = 5;
pub const DEPLOYMENT_NOTE_BYTES_MAX: usize = KIB;
/// Journals of each type that a deployment verifies, unless all are asked for.
pub const VERIFY_NEWEST_JOURNALS: usize = 10_000;
/// How long it looks for them.
pub const VERIFY_NEWEST_MAX: Duration = Duration::from_secs(30);
/// Journals of each type that are verified first, however long ago they were written.
pub const VERIFY_JOURNALS_FIRST: usize = 100;
/// The search for the newest journals ends where fewer than one of so many writers is of a type that it looks for.
pub const VERIFY_WRITERS_PER_WANTED_MAX: usize = 20;
/// Journals that are folded in one WebAssembly instance, one after the other.
pub const VERIFY_JOURNALS_PER_INSTANCE_MAX: usize = 256;
/// Journals that wait for a folding thread, and batches of events that wait in one.
pub const VERIFY_QUEUED_MAX: usize = 64;
pub const VERIFY_BATCHES_QUEUED_MAX: usize = 8;
/// Lets everything else come first.
pub const VERIFY_NICE: i32 = 19;
/// The same when a switch waits for the result: about a quarter of a busy processor.
pub const VERIFY_URGENT_NICE: i32 = 5;
/// The part of its time for which a thread folds journals while the node is busy, and its shortest rest.
pub const VERIFY_SHARE_MIN: f64 = 0.07;
pub const VERIFY_REST_MIN: Duration = Duration::from_millis(1);
/// Its longest rest, after which it sees that it is not needed any more.
pub const VERIFY_REST_MAX: Duration = Duration::from_secs(1);
/// Journals that another node is asked to fold at once, and those that wait for it.
pub const VERIFY_ASKED_MAX: usize = 500;
pub const VERIFY_WAITING_MAX: usize = 2_000;
/// How long another node takes journals of such a part.
pub const VERIFY_PART_MAX: Duration = Duration::from_secs(3);
/// How long the node that verifies folds the journals of another that has not responded.
pub const VERIFY_SILENT_FOR: Duration = Duration::from_secs(10);
/// Verifications that run on a node, those of rollbacks aside, and those that it remembers.
pub const VERIFICATIONS_AT_ONCE_MAX: usize = 8;
pub const VERIFICATIONS_REMEMBERED_MAX: usize = 8;
/// The name of who asks for one.
pub const VERIFY_ASKER_BYTES_MAX: usize = 128;
/// Unreadable journals that a report names.
pub const VERIFY_NAMED_MAX: usize = 20;
/// How often the journals are verified again that were written meanwhile, before the switch.
pub const VERIFY_ROUNDS_MAX: usize = 4;
/// The switch follows when so few were written.
pub const VERIFY_WRITTEN_FEW: usize = 100;
/// How long a verification counts for the deployment that follows it.
pub const VERIFY_VALID_FOR: Duration = Duration::from_secs(600);
pub const VERIFY_KEPT_MAX: usize = 16;
/// How often the progress of a verification is told.
pub const VERIFY_PROGRESS_EVERY: Duration = Duration::from_millis(250);
/// Entities of each share whose commands a node remembers to compare the shares.
pub const CANARY_ENTITIES_MAX: usize = 16_384;
/// The shares are compared when a canary has had so many commands, and each time these have grown by half.
pub const CANARY_COMMANDS_FIRST: u64 = 10;
/// A canary may be slower by this factor, however sure that is.
pub const CANARY_SLOWER_MAX: f64 = 1.25;
/// Nor does it count if a command takes less than this longer: the network and the commit hide that from callers.
pub const CANARY_SLOWER_NOTICED: Duration = Duration::from_millis(1);
/// Commands that wait to be repeated with new code. Others are left out.
pub const SHADOW_QUEUED_MAX: usize = 8_192;
pub const SHADOW_QUEUED_BYTES_MAX: usize = 64 * MIB;
/// How long commands gather in an empty queue, so that the thread of a shadow does not wake up for each.
pub const SHADOW_GATHERS_FOR: Duration = Duration::from_millis(10);
/// Entities that a shadow keeps in memory, and their linear memory.
pub const SHADOW_ENTITIES_MAX: usize = 512;
pub const SHADOW_MEMORY_BYTES_MAX: usize = 256 * MIB;
/// Up to so many commands in `VERIFY_PROGRESS_EVERY`, which is 1,000 a second, a shadow compares all of them.
pub const SHADOW_QUIET_COMMANDS_MAX: u64 = 250;
/// Above it, the entities are divided into so many samples, and each has its turn for this long.
pub const SHADOW_SAMPLES: u64 = 10;
pub const SHADOW_SAMPLE_LASTS: Duration = Duration::from_secs(10);
/// The part of a busy node's processor time that the thread of a shadow may take.
pub const SHADOW_SHARE_MAX: f64 = 0.05;
/// How long a shadow waits for events that are on their way to the journal.
pub const SHADOW_EVENTS_WAIT_MAX: Duration = Duration::from_millis(500);
/// Differences that a report shows of each method.
pub const SHADOW_SHOWN_MAX: usize = 3;

// Descriptions and measurements of functions.
pub const COMMENTS_MAX: usize = 20_000;

// Tables and queries.
/// The indexes that the queries of a module need in one view.
pub const VIEW_TABLE_INDEXES_MAX: usize = 48;
/// Of the connections for queries, those that one method may take.
pub const QUERY_READERS_OF_METHOD: usize = 3;

// Deletion, erasure, expiry and trimming.
/// The most events that a type can say it keeps.
pub const KEEP_EVENTS_MAX: u64 = 1_000_000_000;
/// An entity that keeps a number of events is trimmed after half as many new ones, but not more often than after these.
pub const TRIM_EVERY_EVENTS_MIN: u64 = 10;
/// A change of the code counts the effects, the dead letters and the timers of removed methods for this long each.
pub const STRANDED_COUNTED_FOR: Duration = Duration::from_millis(500);
/// Removed methods and event types whose work waits for them. The oldest are forgotten.
pub const REMOVED_TARGETS_MAX: usize = 4_096;
/// The reads of a group's unread events when it is reset, is deleted or loses a method, besides one read for each feed.
pub const UNREAD_PAGES_MAX: usize = 256;
/// The most events of one such read.
pub const UNREAD_PAGE_EVENTS: usize = 1_024;
/// The most bytes of one such read.
pub const UNREAD_PAGE_BYTES: usize = 4 * 1024 * 1024;
/// A deploy counts the entities that would expire for this long at most.
pub const EXPIRING_COUNTED_FOR: Duration = Duration::from_secs(3);
/// Restores and forks know so many changes of an entity's expiry. An older state gets the longest of the older expiries.
pub const EXPIRIES_KEPT_MAX: usize = 64;

// The memory of instances and of the compiler.
/// Modules that are being read from the store. One with more than that counts until it is loaded.
pub const MODULES_READ_AT_ONCE_MAX: usize = 2;

// Timers, calendars and schedules.
/// In the year 5138. Leaves room for arithmetic.
pub const TIMER_DUE_MS_MAX: u64 = 100_000_000_000_000;
pub const CRON_EXPRESSION_BYTES_MAX: usize = 256;
/// How far the next time of a calendar is looked for. The days of the week repeat after 28 years.
pub const CALENDAR_YEARS_MAX: i16 = 30;
/// Timers with a calendar that one command sets. Each costs a search within the turn.
pub const CALENDAR_TIMERS_PER_COMMAND_MAX: usize = 64;
pub const SCHEDULES_PER_MODULE_MAX: usize = 256;
/// The JSON of the request in a `(stead.cron)`.
pub const SCHEDULE_REQUEST_BYTES_MAX: usize = 16 * KIB;

// The declared rates and concurrency of actions.
pub const RATES_PER_LIMIT_MAX: usize = 4;
pub const RATE_PERIOD_MIN: Duration = Duration::from_millis(10);
pub const RATE_PERIOD_MAX: Duration = Duration::from_secs(31 * 24 * 60 * 60);

// The list of workflows. It cuts off longer names and errors.
pub const WORKFLOW_NAME_BYTES_MAX: usize = 256;
pub const WORKFLOW_ERROR_BYTES_MAX: usize = 512;
/// More steps without a result than the events of a run allow.
pub const WORKFLOW_OPEN_STEPS_MAX: usize = 12_000;
/// Steps that have ended, and acts of operators.
pub const WORKFLOW_STEPS_SHOWN_MAX: usize = 100;
/// With more stored calls or more failing workflows, the expiry of every workflow that a step may await is put off.
pub const PARENTS_READ_MAX: usize = 200_000;

// HTTP handlers.
pub const PATH_PREFIX_BYTES_MAX: usize = 256;
/// The body of a request, unless the handler sets its own limit, and the most that it may set.
pub const HANDLER_BODY_BYTES_DEFAULT: u64 = 16 * MIB as u64;
pub const HANDLER_BODY_BYTES_MAX: u64 = 1 << 40;
/// The JSON of a handler's needs, and that of its limit.
pub const HANDLER_OPTION_BYTES_MAX: usize = 64 * KIB;

// Static files of a module. Every node has them in memory.
pub const STATIC_BYTES_MAX: usize = 64 * MIB;
pub const STATIC_FILES_MAX: usize = 10_000;
pub const STATIC_PATH_BYTES_MAX: usize = KIB;

/// The request headers that a method asks for in `(stead.http)`.
pub const ASKED_HEADERS_MAX: usize = 16;
