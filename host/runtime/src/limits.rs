//! The limits of this crate. A name ends with its unit.

mod atomic;
mod connections;
mod consumers;
mod documents;
mod effects;
mod entities;
mod instances;
mod live;
mod rates;
mod replicated;
mod retention;
mod router;
mod sandbox;
mod timers;

use std::time::Duration;

pub use atomic::*;
pub use connections::*;
pub use consumers::*;
pub use documents::*;
pub use effects::*;
pub use entities::*;
pub use instances::*;
pub use live::*;
pub use rates::*;
pub use replicated::*;
pub use retention::*;
pub use router::*;
pub use sandbox::*;
pub use stead_common::limits::*;
pub use timers::*;

// General.
pub const SECRETS_MAX: usize = 256;

// SQLite.
/// An entity gives its next large snapshot after this many times the time that the last one took.
pub const LARGE_SNAPSHOT_REST: u32 = 1_000;
/// An entity that was too large for a snapshot is asked for none for so long. Each attempt costs it a load.
pub const LARGE_STATE_REST: Duration = Duration::from_mins(10);

// Actions.
/// Calls of actions that run or wait for an instance.
pub const ACTION_CALLS_MAX: usize = 16_384;
/// How long an action may go on after its caller's deadline.
pub const ACTION_GRACE: Duration = Duration::from_secs(1);
/// Running effects of actions that no caller waits for.
pub const STARTED_EFFECTS_MAX: usize = 4_096;
/// An action's effect is stored unless it ends within this time.
pub const ACTION_EFFECT_STORED_AFTER: Duration = Duration::from_millis(10);
/// The stored effects of a service of actions are spread over at least so many sources.
pub const ACTION_EFFECT_SOURCES_MIN: u32 = 4_096;
/// An action's stored effect names so many of the entities that the action has called.
pub const ACTION_EFFECT_ENTITIES_MAX: usize = 16;
/// Effects that stay, and that the report of an erasure lists by id.
pub const ERASURE_EFFECTS_NAMED_MAX: usize = 20;
/// Erasures that a node remembers for the actions that still run.
pub const RECENT_ERASURES_MAX: usize = 100_000;
/// Messages and bytes of one streamed answer that the client has not read yet.
pub const STREAM_MESSAGES_MAX: usize = 16;
pub const STREAM_BYTES_MAX: usize = 256 * KIB;
/// Ends a stream if the client sends nothing that the guest waits for, or reads nothing.
pub const STREAM_IDLE_MAX: Duration = Duration::from_secs(300);
/// The claims of a call on behalf of a user, as JSON and as metadata.
pub const USER_CLAIMS_BYTES_MAX: usize = 8 * KIB;
pub const USER_METADATA_BYTES_MAX: usize = 32 * KIB;

// HTTP handlers.
/// The headers of a response.
pub const HANDLER_HEADERS_MAX: usize = 200;
pub const HANDLER_HEADER_BYTES_MAX: usize = 64 * KIB;
/// The part of a handler's instances that streamed bodies may keep, and how long a further one waits.
pub const HANDLER_STREAMS_PERCENT: usize = 75;
pub const HANDLER_STREAM_WAIT_MAX: Duration = Duration::from_secs(5);
pub const HANDLER_STREAM_TRIED_EVERY: Duration = Duration::from_millis(50);
/// The wait of a further stream that keeps the last permit of a `concurrency` from another address.
pub const HANDLER_STREAM_YIELDS_AFTER: Duration = Duration::from_millis(500);
/// The parts of a handler's instances and `concurrency`, and of its streams, that one address may have.
pub const ADDRESS_REQUESTS_PERCENT: usize = 85;
pub const ADDRESS_STREAMS_PERCENT: usize = 75;
/// With a body of this size, a handler that runs out of memory or time has not crashed.
pub const HANDLER_COSTLY_BODY_BYTES_MIN: usize = 64 * KIB;
/// The same for its stack.
pub const HANDLER_DEEP_BODY_BYTES_MIN: usize = 2 * KIB;
/// How long the piece that completes a `content-length` waits for the end of its stream.
pub const HANDLER_STREAM_END_WAIT_MAX: Duration = Duration::from_secs(1);
/// How long the response to a preflight waits for its handler's end.
pub const PREFLIGHT_END_WAIT_MAX: Duration = Duration::from_millis(500);
/// How long a handler may go on after its streamed response has lost the client.
pub const HANDLER_STREAM_GRACE: Duration = Duration::from_secs(5);
/// The time in which the last pieces of a failed response can leave.
pub const HANDLER_BROKEN_OFF_AFTER: Duration = Duration::from_millis(10);

// The reads that load entities.
/// The statement also reads so many of an entity's newest events.
pub const ACTIVATION_EVENTS_MAX: usize = 128;

// Brokers and topics.
/// And after this time at most.
pub const BROKER_BACKOFF_MAX: Duration = Duration::from_secs(5);
/// Or so many bytes of them.
pub const SUBSCRIPTION_BYTES_MAX: usize = 32 * MIB;
/// It makes so many calls at once.
pub const SUBSCRIPTION_CALLS_AT_ONCE: usize = 128;
/// A message on which the function crashes so often becomes a dead letter.
pub const MESSAGE_CRASHES_MAX: u32 = 3;
/// A function gets so many headers of a message, those of CloudEvents first.
pub const MESSAGE_HEADERS_MAX: usize = 48;
/// The log names so many ignored fields of messages only once. It may repeat further ones.
pub const IGNORED_FIELDS_REMEMBERED_MAX: usize = 256;
/// Kafka allows no longer name for a topic.
pub const KAFKA_TOPIC_BYTES_MAX: usize = 249;
/// A subscription stores its position so often while it changes, and sooner if the broker waits for acknowledgements.
pub const POSITION_STORED_EVERY: Duration = Duration::from_millis(200);
/// It remembers its positions in so many topics and logs.
pub const SUBSCRIPTION_POSITIONS_MAX: usize = 32;
/// It remembers so many Kafka keys whose last row was for another entity.
pub const SUBSCRIPTION_STRAY_KEYS_MAX: usize = 1024;
/// After each start, it looks for entities with older ids for so many rows.
pub const SUBSCRIPTION_COMPARED_ROWS_MAX: usize = 256;
/// It stands still if the broker has unread messages, and sends none for so long.
pub const SUBSCRIPTION_IDLE_MAX: Duration = Duration::from_secs(15);
/// So many messages wait between a broker's reader and the calls. Their bytes are not counted.
pub const SUBSCRIPTION_QUEUE_MAX: usize = 1;
/// How long a move waits for the broker to describe the topic.
pub const SUBSCRIPTION_MOVE_MAX: Duration = Duration::from_secs(15);
/// A subscription that stops or moves has so long for the messages that it has read.
pub const SUBSCRIPTION_DRAIN_MAX: Duration = Duration::from_secs(2);

// Deployments.
/// The probability with which a canary that is as good as the old code is undone.
pub const CANARY_FALSE_ALARMS_MAX: f64 = 0.01;

// Descriptions and measurements of functions.
/// The entities that take most: so many of each of these sketches, among which all entities are divided.
pub const HEAVY_ENTITIES_PER_SKETCH_MAX: usize = 32;
pub const HEAVY_SKETCHES: usize = 32;

// Tables and queries.
/// A list that takes longer gets an index for its filters and order.
pub const VIEW_LIST_SLOW_AFTER: Duration = Duration::from_millis(10);
/// Another node takes a copy over that has made no progress for this long.
pub const VIEW_COPY_STALLED_AFTER: Duration = Duration::from_secs(15);
/// How often a live query that uses the clock is evaluated while no row changes.
pub const QUERY_CLOCK_LOOK_EVERY: Duration = Duration::from_secs(1);
/// A live query rests this many times as long as its evaluation took.
pub const QUERY_LIVE_REST: u32 = 2;
/// Of the connections for queries, those that live queries may take.
pub const QUERY_READERS_OF_LIVE: usize = 2;

// Receipts of idempotency keys.
/// An entity in memory knows the keys of so many of its receipts. With more, each key is looked up in the store.
pub const KNOWN_KEYS_MAX: usize = 262_144;
/// An entity that does not know its keys reads so many of them for each look-up that it has made.
pub const KEYS_READ_PER_LOOKUP: usize = 64;
/// It reads no more than these, because its commands wait meanwhile.
pub const KEYS_READ_MAX: usize = 16_384;

// The command line.
/// How long an operator's change waits until no command of the entity runs, and how often it looks.
pub const OPERATOR_TURN_WAIT_MAX: Duration = Duration::from_secs(5);
pub const OPERATOR_TURN_LOOKS_EVERY: Duration = Duration::from_millis(5);
/// Ranges of events of which a history may be made. Each time that an entity goes back adds one at most.
pub const HISTORY_RANGES_MAX: usize = 1_000;
/// How long a test host waits for the work of one moment of its clock, and how often it looks.
pub const TEST_SETTLES_MAX: Duration = Duration::from_secs(60);
pub const TEST_SETTLES_LOOKS_EVERY: Duration = Duration::from_millis(1);
/// Timers and effects that it reads at a time.
pub const TEST_ROWS_READ_MAX: usize = 1_000;

// Traces and OTLP, with OpenTelemetry's defaults.
/// What an effect does this long after its command begins a trace of its own.
pub const TRACE_CONTINUES_MAX: Duration = Duration::from_secs(60);
/// Spans to which one is linked.
pub const SPAN_LINKS_MAX: usize = 32;

// The work that belongs to shards.
/// The backoff after a step of background work has failed. It doubles.
pub const WORK_BACKOFF_MIN: Duration = Duration::from_millis(200);
pub const WORK_BACKOFF_MAX: Duration = Duration::from_secs(1);
/// How often a loop that keeps failing says so.
pub const WORK_WARNS_EVERY: Duration = Duration::from_secs(10);
/// How long a node that stops waits for the last steps. It is longer than `SUBSCRIPTION_DRAIN_MAX`.
pub const WORK_STOP_MAX: Duration = Duration::from_secs(3);
/// How often the age of the oldest due work is measured.
pub const WORK_MEASURED_EVERY: Duration = Duration::from_secs(5);
/// A measurement that takes longer has failed.
pub const WORK_MEASUREMENT_MAX: Duration = Duration::from_secs(60);
/// The gauge of dead letters shows no more than this.
pub const DEAD_LETTERS_COUNTED_MAX: usize = 10_000;

// The store's clock.
pub const CLOCK_READ_EVERY: Duration = Duration::from_secs(2);
/// Well below `CLOCK_GAP_MAX`, so that a node which joins sees no outage.
pub const CLOCK_STORED_EVERY: Duration = Duration::from_secs(15);
pub const HELD_RECEIPTS_SWEPT_EVERY: Duration = Duration::from_secs(60 * 60);
/// With more effects and dead letters, the receipts of all effects are held. Likewise for a group's blocked entities.
pub const REPEATERS_READ_MAX: usize = 200_000;
/// A group whose next event is older than this holds the receipts of all its calls.
pub const GROUP_STALLED_AFTER: Duration = Duration::from_secs(60 * 60);
/// After so long without a fault, a subscription has got again all that it had not acknowledged.
pub const REDELIVERED_WITHIN: Duration = Duration::from_secs(10 * 60);
/// A subscription that is not deployed holds its receipts for so long.
pub const UNSUBSCRIBED_RECEIPTS_KEPT: Duration = Duration::from_secs(30 * 24 * 60 * 60);
