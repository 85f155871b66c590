//! The limits of this crate. A name ends with its unit.

use std::time::Duration;

pub use stead_common::limits::*;

// Connections and requests.
pub const REFLECTION_REQUEST_BYTES_MAX: usize = 16 * KIB;

// The admin API.
/// Each of them holds up to `MODULE_BYTES_MAX` in memory.
pub const LARGE_UPLOADS_AT_ONCE_MAX: usize = 1;
pub const UPLOAD_WALL_MAX: Duration = Duration::from_secs(600);
/// After this long, an upload must have had `UPLOAD_BYTES_PER_SECOND_MIN` on average. Otherwise
/// it ends, to make room for others.
pub const UPLOAD_SLOW_START: Duration = Duration::from_secs(10);
pub const UPLOAD_BYTES_PER_SECOND_MIN: usize = 64 * KIB;
/// Events on one page. They are sent twice: encoded and decoded.
pub const EVENTS_LISTED_BYTES_MAX: usize = MIB;
/// Changes of atomic commands on a page of events. The commands share them evenly.
pub const ATOMIC_CHANGES_LISTED_MAX: usize = 2_000;
/// Reads of the store for one page of entities that are not in memory. Most of the entities read
/// may be in memory after all.
pub const COLD_PAGE_READS_MAX: usize = 16;
/// Effects and timers of one entity that `stead entity get` shows.
pub const PENDING_SHOWN_MAX: usize = 100;
/// Entity types that an error about an unknown one lists.
pub const ENTITY_TYPES_TOLD_MAX: usize = 20;
/// Readers of the feed from outside at the same time.
pub const FEED_READERS_MAX: usize = 64;
/// How often a reset of a group is repeated for shards that no node reads at the moment.
pub const CONSUMER_RESET_TRIES: usize = 10;
pub const CONSUMER_RESET_AGAIN_AFTER: Duration = Duration::from_millis(500);
pub const OUTPUT_PAGE_BYTES_MAX: usize = MIB;
pub const OUTPUT_WAIT_MAX: Duration = Duration::from_secs(2);
/// The time for an admin call that this node makes to another.
pub const PEER_ADMIN_MAX: Duration = Duration::from_secs(5);

// Deployments.
/// How long a deploy or a rollback waits for the other nodes to serve its revision.
pub const REVISION_AWAITED_FOR: Duration = Duration::from_secs(120);
/// How often it asks them.
pub const REVISION_ASKED_EVERY: Duration = Duration::from_millis(100);
/// How long another node may take to respond with its part of a verification.
pub const VERIFY_ANSWER_MAX: Duration = Duration::from_secs(30);
pub const SHADOW_DEFAULT: Duration = Duration::from_secs(60);
pub const SHADOW_IGNORED_MAX: usize = 64;

// Descriptions and measurements of functions.
/// The files that `stead services --proto` gets.
pub const DESCRIPTORS_ANSWERED_BYTES_MAX: usize = 32 * MIB;
/// The load of a node is kept for five minutes.
pub const LOAD_SAMPLED_EVERY: Duration = Duration::from_secs(5);
pub const LOAD_SAMPLES_MAX: usize = 60;
/// Methods in one sample of the load.
pub const LOAD_METHODS_MAX: usize = 32;
pub const HEAVY_ENTITIES_TOLD_MAX: usize = 1_000;
pub const HEAVY_ENTITIES_TOLD_DEFAULT: usize = 20;

// The overview.
/// Dead letters, effects, timers, and workflows of one type.
pub const OVERVIEW_COUNTED_MAX: usize = 1_000;
/// Failed workflows are told if they began within this time. Their rows are read, so fewer are counted.
pub const FAILED_WORKFLOWS_TOLD_FOR: Duration = Duration::from_secs(24 * 60 * 60);
pub const FAILED_WORKFLOWS_COUNTED_MAX: usize = 100;
/// A fail-over of the database is told for so long.
pub const FAIL_OVER_TOLD_FOR: Duration = Duration::from_secs(24 * 60 * 60);
/// Crashes, and failures of commits, timers and purges, are told for so long.
pub const FAILURES_TOLD_FOR: Duration = Duration::from_secs(5 * 60);
/// After so many failed attempts of one event, its consumer counts as blocked. Fewer failures often pass by themselves.
pub const BLOCKED_CONSUMER_ATTEMPTS_MIN: u32 = 3;
/// The host cannot tell a lost node from one that was replaced at another address, so after this time it is a notice.
pub const MISSING_NODE_PROBLEM_FOR: Duration = Duration::from_secs(60 * 60);
/// The time for one check. It covers the wait for the groups of a view that was just deployed.
pub const OVERVIEW_CHECK_MAX: Duration = Duration::from_secs(8);
/// The time for a check that another node may wait for. It is below `PEER_ADMIN_MAX`.
pub const OVERVIEW_NODE_CHECK_MAX: Duration = Duration::from_secs(3);
pub const FINDING_DETAIL_BYTES_MAX: usize = 600;
/// How long work may be overdue. The alerts in `deploy` have the same times.
pub const TIMERS_OVERDUE_MAX: Duration = Duration::from_secs(5 * 60);
pub const DELIVERIES_OVERDUE_MAX: Duration = Duration::from_secs(15 * 60);
pub const RETENTION_OVERDUE_MAX: Duration = Duration::from_secs(60 * 60);
pub const REPLICATED_OVERDUE_MAX: Duration = Duration::from_secs(60);

// Deletion, erasure, expiry and trimming.
/// `DeleteEntities` deletes so many at the same time.
pub const DELETED_AT_ONCE: usize = 64;
/// A request for the store's usage waits so long for an earlier one.
pub const USAGE_AWAITED_FOR: Duration = Duration::from_secs(10);

// The command line.
/// How long an export looks for the entities that were written last.
pub const EXPORT_LOOK_MAX: Duration = Duration::from_secs(5);
/// Entities with more events are not exported.
pub const EXPORTED_ENTITY_BYTES_MAX: usize = 16 * MIB;

// Bulk runs.
/// Runs of `stead bulk` that have begun and not ended.
pub const BULK_RUNS_MAX: usize = 1_000;
/// Unfinished bulk runs that stay open although another has begun with `--again`. The one that is idle longest goes first.
pub const BULK_RUNS_ASIDE_MAX: usize = 100;
/// An interrupted run holds its receipts for so long.
pub const BULK_RUN_KEPT: Duration = Duration::from_secs(30 * 24 * 60 * 60);
pub const BULK_DESCRIPTION_BYTES_MAX: usize = 512;
