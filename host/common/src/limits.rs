//! The limits that this crate uses, or several others. A name ends with its unit.

use std::time::Duration;

// General.
pub const KIB: usize = 1024;
pub const MIB: usize = 1024 * KIB;
/// Warnings of one kind about one service in each period, such as that it crashed. The others are
/// only counted.
pub const WARNINGS_LOGGED_MAX: u32 = 10;
pub const WARNINGS_PERIOD: Duration = Duration::from_secs(1);
/// Lines of the log of one kind about one service in each period. The others are only counted.
pub const LOG_LINES_MAX: u32 = 20;
pub const LOG_LINES_PERIOD: Duration = Duration::from_secs(10);
/// Lines that wait for stderr. Others are dropped.
pub const LOG_QUEUE_BYTES_MAX: usize = MIB;
/// How long a process that ends waits for stderr.
pub const LOG_FLUSH_MAX: Duration = Duration::from_secs(1);
/// Services, addresses and so on whose warnings a throttle counts at the same time.
pub const THROTTLED_SUBJECTS_MAX: usize = 1_000;
/// Functions that a call may come through, by forwards, effects and calls of actions.
pub const CALL_HOPS_MAX: u32 = 16;
/// The longest delay that a target may ask for before the next attempt.
pub const RETRY_AFTER_MAX: Duration = Duration::from_secs(24 * 60 * 60);
/// The names of those functions, which travel with the call. The oldest are left out.
pub const CALL_CHAIN_BYTES_MAX: usize = 2 << 10;
pub const ORIGIN_BYTES_MAX: usize = 512;
pub const SECRET_NAME_BYTES_MAX: usize = 128;
pub const SECRET_BYTES_MAX: usize = 64 * KIB;
/// How often a node of a cluster looks for changed secrets. Usually the node that changes one tells the
/// others at once.
pub const SECRETS_READ_EVERY: Duration = Duration::from_secs(10);
pub const ZONE_BYTES_MAX: usize = 64;
pub const CLUSTER_KEY_BYTES_MIN: usize = 16;
pub const CORS_MAX_AGE_MAX: Duration = Duration::from_secs(24 * 60 * 60);
pub const PEER_PORT_DEFAULT: u16 = 7834;
pub const SHARDS_DEFAULT: u32 = 1_024;
pub const SHARDS_MAX: usize = 65_536;
pub const NODE_CAPACITY_DEFAULT: u32 = 100;
pub const NODE_CAPACITY_MAX: usize = 10_000;
pub const HOT_ENTITIES_DEFAULT: usize = 100_000;
pub const HOT_BYTES_DEFAULT: usize = 4 * 1024 * MIB;
/// The range of `--hot-entities` and `--hot-memory`.
pub const HOT_ENTITIES_MAX: usize = 1_000_000;
pub const HOT_BYTES_MIN: usize = MIB;
pub const EFFECT_TRIES_DEFAULT: u32 = 20;
/// The most that `--effect-tries` may ask for.
pub const EFFECT_TRIES_MOST: u32 = 1_000_000;

// Commits and reads of both stores.
/// Limits one read of rows that carry calls or payloads.
pub const ROWS_READ_BYTES_MAX: usize = 8 * MIB;
/// Lagging entities of a group that is copied. They are held in memory.
pub const COPY_LAGGARDS_MAX: usize = 100_000;

// SQLite.
/// A larger snapshot is not part of the commit with its events, but written in slices, with pauses.
pub const LARGE_SNAPSHOT_BYTES: usize = 64 * KIB;

// PostgreSQL.
pub const STORE_CONNECT_MAX: Duration = Duration::from_secs(3);
/// How long a start waits for a database that is starting too.
pub const STORE_OPEN_MAX: Duration = Duration::from_secs(20);

// Modules and their compilation.
pub const MODULE_BYTES_MAX: usize = 256 * MIB;
/// How often the compiler checks its memory and its parent, on systems that do not do that for it.
pub const CHILD_WATCH_EVERY: Duration = Duration::from_millis(50);
pub const COMPILE_MEMORY_BYTES_MAX: u64 = 4 * 1024 * MIB as u64;
pub const COMPILATIONS_AT_ONCE_MAX: usize = 2;
pub const LARGE_COMPILATIONS_AT_ONCE_MAX: usize = 1;
pub const VALIDATE_CPU_SECONDS_MAX: u64 = 10;
pub const VALIDATE_MEMORY_BYTES_MAX: u64 = 1024 * MIB as u64;

// Instances.
pub const GUEST_DEADLINE_DEFAULT: Duration = Duration::from_secs(1);
pub const GUEST_DEADLINE_MAX: Duration = Duration::from_secs(60);
pub const GUEST_MEMORY_BYTES_DEFAULT: usize = 64 * MIB;
pub const GUEST_MEMORY_BYTES_MAX: usize = 1024 * MIB;
/// Entities in one WebAssembly instance.
pub const SHARE_MAX: u32 = 1_000;
/// Entities of a type spread over so many instances for each processor before they share one.
pub const SHARED_INSTANCES_PER_PROCESSOR: usize = 2;

// What a guest may return.
pub const EVENT_BYTES_MAX: usize = MIB;
pub const EVENTS_PER_COMMAND_MAX: usize = 1_000;
pub const REPLY_BYTES_MAX: usize = 4 * MIB;
pub const SNAPSHOT_BYTES_MAX: usize = 16 * MIB;
/// A state is large if it has this part of its instance's limit. A snapshot needs several times the memory of its state.
pub const LARGE_STATE_PART: usize = 16;
pub const REJECTION_MESSAGE_BYTES_MAX: usize = 4 * KIB;
pub const TIMERS_PER_COMMAND_MAX: usize = 1_000;

// The registry.
pub const ENTITY_TYPES_PER_MODULE_MAX: usize = 256;
pub const JOURNAL_NAME_BYTES_MAX: usize = 128;
pub const SDK_NAME_BYTES_MAX: usize = 256;
/// Origins that one revision may grant.
pub const GRANTS_MAX: usize = 64;

// Entities.
/// An entity type that has at most one of so many parts of a pool always gets more of it, even if
/// others have taken up the whole pool.
pub const FAIR_SHARES: usize = 64;
pub const ENTITY_ID_BYTES_MAX: usize = 1_024;
pub const IDEMPOTENCY_KEY_BYTES_MAX: usize = 256;
pub const IDEMPOTENCY_KEPT: Duration = Duration::from_secs(24 * 60 * 60);
/// How often the newest state of a value entity is read again, if it was replaced and deleted
/// during the read.
pub const VALUE_READS_MAX: u32 = 8;
pub const MAILBOX_COMMANDS_MAX: usize = 1_000;
/// Commands of all entities that are queued, running or waiting for their commit.
pub const COMMANDS_IN_FLIGHT_MAX: usize = 32_768;
pub const REPLAY_BATCH_EVENTS: usize = 1_024;
pub const REPLAY_BATCH_BYTES: usize = MIB;
pub const ACTIVATION_BACKOFF_MIN: Duration = Duration::from_millis(100);
/// The kernel is asked after so many turns how much of its memory an instance has touched.
pub const MEMORY_COUNTED_EVERY_TURNS: u32 = 64;
/// Entities in memory among which an eviction chooses.
pub const EVICTION_SAMPLE: usize = 16;
pub const EVICTION_SAMPLES_MAX: usize = 64;
/// For handing over a shard: how long its running turns may take to end, and how many of its
/// entities the next owner loads before they get commands.
pub const HANDOFF_TURNS_MAX: Duration = Duration::from_secs(2);
pub const HANDOFF_WARM_MAX: usize = 64;

// Effects.
/// The time for one try of an effect, unless the effect has its own.
pub const EFFECT_TIMEOUT_DEFAULT: Duration = Duration::from_secs(30);
pub const EFFECT_ERROR_BYTES_MAX: usize = KIB;
/// How often the store is read again while it has effects or timers that had no room in memory.
pub const OUTBOX_LOOKS_EVERY: Duration = Duration::from_millis(100);

// Calls between nodes.
pub const PEER_CONNECT_MAX: Duration = Duration::from_secs(2);
pub const SMALL_ANSWER_BYTES: usize = 16 * KIB;

// Connections and requests.
pub const BODY_BYTES_MAX: usize = 4 * MIB;
/// Bodies up to here are always read: the limits of connections and streams suffice for them.
pub const SMALL_BODY_BYTES: usize = 16 * KIB;
pub const CONNECTIONS_MAX: usize = 20_000;
pub const STREAMS_PER_CONNECTION_MAX: u32 = 128;
pub const BODY_READ_TIMEOUT: Duration = Duration::from_secs(30);
/// For calls without a deadline of their own.
pub const CALL_DEADLINE_DEFAULT: Duration = Duration::from_secs(30);
pub const CALL_DEADLINE_MAX: Duration = Duration::from_secs(600);
pub const METADATA_ENTRIES_MAX: usize = 64;
pub const TEMPLATES_PER_METHOD_MAX: usize = 32;
/// The depth of a dotted path in a query or template.
pub const FIELD_PATH_DEPTH_MAX: usize = 16;
/// Names of fields, services and so on that one error message lists.
pub const NAMES_TOLD_MAX: usize = 12;
/// Longer names get no suggestion: comparing takes time for each byte of both.
pub const NAME_COMPARED_BYTES_MAX: usize = 256;
/// Smaller answers are not compressed.
pub const COMPRESS_BYTES_MIN: usize = 1_024;
pub const TOKEN_SECRET_BYTES_MIN: usize = 32;
/// How long accepting pauses when the process has no file descriptors left.
pub const ACCEPT_BACKOFF: Duration = Duration::from_millis(50);
/// For streams without a deadline of their own.
pub const STREAM_DEADLINE_MAX: Duration = Duration::from_secs(24 * 60 * 60);

// The admin API.
pub const LIST_PAGE_DEFAULT: usize = 100;
pub const LIST_PAGE_MAX: usize = 1_000;
/// Each of them holds up to `MODULE_CODE_BYTES_MAX` in memory.
pub const UPLOADS_AT_ONCE_MAX: usize = 8;
/// Entries of functions' output with which a reader begins, the bytes that one answer has of them, and
/// how long a node waits for the next ones. The last must be shorter than `PEER_ADMIN_MAX`.
pub const OUTPUT_NEWEST_DEFAULT: usize = 100;
pub const OUTPUT_NEWEST_MAX: usize = 1_000;

// Start and stop.
pub const SHUTDOWN_MAX: Duration = Duration::from_secs(10);
/// Parts of `SHUTDOWN_MAX`. The rest is for the journal.
pub const DRAIN_MAX: Duration = Duration::from_secs(4);
pub const ADMIN_DRAIN_MAX: Duration = Duration::from_secs(1);

// Tokens and the admin port.
/// Sources of keys for tokens.
pub const TOKEN_PROVIDERS_MAX: usize = 16;

// Backups and copies of a store.
/// How often the rows of nodes are read while a start or a command waits for a lease's renewal.
pub const RENEWALS_CHECKED_EVERY: Duration = Duration::from_millis(50);
/// Nodes that have left, and addresses of each `--join`, that a starting node tries to contact.
pub const ORIGIN_CONTACTS_MAX: usize = 16;

// Brokers and topics.
/// The connections of a node.
pub const BROKERS_MAX: usize = 16;
/// The name of a connection, and that of a topic in a module.
pub const TOPIC_NAME_BYTES_MAX: usize = 128;
/// The name of a topic in its broker.
pub const BROKER_TOPIC_BYTES_MAX: usize = 249;
/// A broker that is away is tried again after this time at first.
pub const BROKER_BACKOFF_MIN: Duration = Duration::from_millis(200);
/// A subscription reads no further while it has so many messages in memory.
pub const SUBSCRIPTION_MESSAGES_MAX: usize = 1_024;
/// A header that is larger is left out.
pub const MESSAGE_HEADER_BYTES_MAX: usize = 2 * KIB;
/// How often it measures its lag, and tells other nodes of its fault.
pub const SUBSCRIPTION_REPORTS_EVERY: Duration = Duration::from_secs(2);

// The store's clock.
/// Clocks that differ by no more than this agree, and a step of this size is followed at once.
pub const CLOCK_STEP_MAX: Duration = Duration::from_secs(5);
/// A longer time without a reading of the store's clock is an outage.
pub const CLOCK_GAP_MAX: Duration = Duration::from_secs(60);
/// How long a jump of the clock must last until it is believed, unless `--clock-patience` names another time.
pub const CLOCK_PATIENCE_DEFAULT: Duration = Duration::from_secs(10 * 60);
pub const CLOCK_PATIENCE_MAX: Duration = Duration::from_secs(7 * 24 * 60 * 60);

// Leases, shards and membership.
/// How often a node renews its lease; how long other nodes respect a lease that does not change;
/// and how long after a renewal was sent the node itself trusts it. The margin covers clocks that
/// run unevenly.
pub const LEASE_RENEW_EVERY: Duration = Duration::from_millis(1_250);
pub const LEASE: Duration = Duration::from_secs(5);
/// A node that has not read the store for this long cannot tell whether the lease of another has
/// expired.
pub const STORE_POLL_GAP_MAX: Duration = Duration::from_secs(3);
/// The same with `--fast-failover`.
pub const FAST_LEASE_RENEW_EVERY: Duration = Duration::from_millis(400);
pub const FAST_LEASE: Duration = Duration::from_millis(2_000);
pub const LEASE_BACKOFF_MAX: Duration = Duration::from_millis(500);
pub const MEMBER_HINTS_MAX: usize = 64;

// Replicated entities.
/// How long a member of a cluster that stops waits until the journal has its entities. That includes the
/// time in which the shards of a dead node get a new owner.
pub const REPLICATED_STOP_MAX: Duration = Duration::from_secs(15);

// Consumers and views.
pub const CONSUMER_GROUPS_MAX: usize = 256;
/// The time for the call with an event.
pub const CONSUME_CALL_MAX: Duration = Duration::from_secs(30);
/// Entities of a shard whose events fail. If there are more, the group stops instead of leaving
/// them behind.
pub const LAGGARDS_MAX: usize = 1_000;
pub const LAGGARD_PAGE_EVENTS: usize = 256;

// Deployments.
pub const MODULE_NAME_BYTES_MAX: usize = 256;
/// The settings of one module, and their names and values together. Each command carries them.
pub const SETTINGS_MAX: usize = 64;
pub const SETTINGS_BYTES_MAX: usize = 8 * KIB;
pub const SETTING_NAME_BYTES_MAX: usize = 64;
/// Events whose writers are read at a time.
pub const VERIFY_EVENTS_PER_PAGE: usize = 20_000;
pub const ROLLOUT_STEPS_MAX: usize = 16;
/// How long a step of a canary takes.
pub const ROLLOUT_STEP_MIN: Duration = Duration::from_secs(1);
pub const ROLLOUT_STEP_MAX: Duration = Duration::from_secs(30 * 86_400);
/// How often a node looks whether a canary is worse, or its next step is due.
pub const ROLLOUT_CHECKED_EVERY: Duration = Duration::from_secs(1);
pub const SHADOW_MAX: Duration = Duration::from_secs(86_400);

// Descriptions and measurements of functions.
/// Comments of a module's .proto files. Others are left out.
pub const COMMENTS_BYTES_MAX: usize = MIB;
/// What functions take is told for the last minute, in slots.
pub const USAGE_SLOT: Duration = Duration::from_secs(10);
pub const USAGE_SLOTS: usize = 6;
/// In histograms of times, each bucket ends at twice the one before: the last at 6.6 s.
pub const TIME_BUCKET_FIRST: Duration = Duration::from_micros(50);
pub const TIME_BUCKETS: u16 = 18;

// Editors of shared documents.
/// y-websocket closes a socket after 30 s without a message.
pub const DOCUMENT_HEARTBEAT_EVERY: Duration = Duration::from_secs(10);

// Live methods and WebSockets.
/// How often a live method is evaluated at most while its entity changes.
pub const LIVE_EVERY_DEFAULT: Duration = Duration::from_millis(20);
pub const LIVE_EVERY_MAX: Duration = Duration::from_secs(60);
/// Within this time a node finds the steps of a view whose notices it has missed.
pub const LIVE_VIEW_LOOK_EVERY: Duration = Duration::from_secs(5);

// Outgoing requests and the tasks of actions.
/// The time for a connection to another server: name, TCP, the proxy's tunnel and TLS together.
pub const OUTGOING_CONNECT_MAX: Duration = Duration::from_secs(30);
/// So many calls of one call of an action run at once, and as many requests. The others wait for their turn.
pub const ACTION_TASKS_AT_ONCE_MAX: usize = 128;
/// A URL in a message or in the log.
pub const URL_SHOWN_BYTES_MAX: usize = 256;

// Tables and queries.
/// The indexes that lists add to a view for the orders that callers use.
pub const VIEW_LEARNED_INDEXES_MAX: usize = 12;
/// About the bytes of all rows that a step of a view reads or writes.
pub const VIEW_STEP_ROW_BYTES_MAX: usize = 64 * MIB;
/// Rows in one transaction of a copy.
pub const VIEW_COPY_ROWS: usize = 1_000;
/// The time of a transaction that builds an index or drops a table.
pub const QUERY_SCHEMA_CHANGE_MAX: Duration = Duration::from_secs(3_600);

// Receipts of idempotency keys.
pub const RECEIPT_SWEEP_EVERY: Duration = Duration::from_secs(60);

// Deletion, erasure, expiry and trimming.
/// The data of a deleted entity is purged after this time, unless its type or `--purge-after` names another.
pub const PURGE_AFTER_DEFAULT: Duration = Duration::from_secs(7 * 24 * 60 * 60);
/// The longest time until an expiry, a purge or a trim: 100 years.
pub const RETENTION_MAX: Duration = Duration::from_secs(36_525 * 24 * 60 * 60);
/// An entity is erased together with at most so many forks.
pub const FORKS_ERASED_MAX: usize = 1_000;
/// A message names so many forks, or entities that were not deleted.
pub const ENTITIES_NAMED_MAX: usize = 10;

// The memory of instances and of the compiler.
/// A module without its image, which is what the validator and the compiler get.
pub const MODULE_CODE_BYTES_MAX: usize = 32 * MIB;
/// Unless it is set, the memory budget is this part of the container's limit.
pub const HOT_MEMORY_PART: u64 = 2;
/// The memory budget and the compilers leave this part of what there is to buffers.
pub const MEMORY_SPARE_PART: u64 = 4;
/// With less memory than this, modules are validated and compiled one at a time.
pub const COMPILE_IN_TURN_BELOW_BYTES: u64 = 8 * 1024 * MIB as u64;
/// The compiler gets this much even if less seems to be free.
pub const COMPILE_MEMORY_BYTES_MIN: u64 = 64 * MIB as u64;
/// Production checks so many calls of each method of a module, and as many again after a difference.
pub const TWIN_FIRST_CALLS: u32 = 8;
/// The clock of a strict twin is ahead by so much, which changes every part of a date.
pub const TWIN_LATER_MS: u64 = ((400 * 24 + 13) * 3_600 + 1_861) * 1_000 + 7;

// The command line.
/// A file of settings, keys or certificates.
pub const TEXT_FILE_BYTES_MAX: usize = 4 * MIB;
/// The latest time of its clock: the end of the year 9999.
pub const TEST_CLOCK_MS_MAX: u64 = 253_402_300_799_000;

// Traces and OTLP, with OpenTelemetry's defaults.
/// Texts of a span, each.
pub const SPAN_TEXT_BYTES_MAX: usize = 1_024;
/// Spans or log records that wait for the collector, and the most that can be set.
pub const OTLP_QUEUED_DEFAULT: usize = 2_048;
pub const OTLP_QUEUED_MOST: usize = 65_536;
/// Spans or log records that are sent together.
pub const OTLP_PER_EXPORT_DEFAULT: usize = 512;
/// How long a span waits for others.
pub const SPANS_COLLECTED_FOR: Duration = Duration::from_secs(5);
/// How long a record of the access log waits for others.
pub const LOG_RECORDS_COLLECTED_FOR: Duration = Duration::from_secs(1);
pub const METRICS_EXPORTED_EVERY: Duration = Duration::from_secs(60);
/// How long the collector may take for one answer, and how long spans are sent again before they are dropped.
pub const OTLP_EXPORT_TRY_MAX: Duration = Duration::from_secs(10);
pub const OTLP_EXPORT_MAX: Duration = Duration::from_secs(30);
/// The most that can be set for these times.
pub const OTLP_TIMES_MAX: Duration = Duration::from_secs(600);
/// Recorded commands whose events consumers can still be linked to.
pub const TRACED_WRITES_MAX: usize = 10_000;

// Timers, calendars and schedules.
/// If the clock is set back by up to this, schedules and repeating timers wait for the time that they have planned, so none
/// is repeated. After a larger step they plan again.
pub const CLOCK_SETBACK_AWAITED_MAX: Duration = Duration::from_secs(3 * 60 * 60);
