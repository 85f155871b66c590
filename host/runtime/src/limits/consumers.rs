//! Consumers and views.

use std::time::Duration;

use stead_common::limits::{KIB, MIB};

pub const FEED_PAGE_EVENTS: usize = 1_024;
pub const FEED_PAGE_BYTES: usize = 4 * MIB;
/// Entities of a step whose events are consumed at the same time.
pub const CONSUMED_AT_ONCE_MAX: usize = 64;
/// The steps that a consumer takes at the same time, each with about a page of events from one or more feeds.
pub const CONSUMER_STEPS_AT_ONCE: usize = 8;
/// The events that a group asks of one feed: few of a quiet one, and more each time that it gets them all.
pub const GROUP_PAGE_EVENTS_MIN: usize = 16;
pub const GROUP_PAGE_EVENTS_MAX: usize = 4_096;
/// The events that one step of a view asks of all feeds, and the steps that it takes at the same time.
pub const VIEW_STEP_EVENTS_MAX: usize = 16_384;
pub const VIEW_STEPS_AT_ONCE: usize = 2;
/// A view begins a step at most once in this time, unless it is behind. Large steps cost less for each event.
pub const VIEW_STEP_EVERY: Duration = Duration::from_millis(20);
/// A view rests between its steps if a row takes longer than this to read, and for the longest time at twice that.
pub const VIEW_ROW_READ_SLOW: Duration = Duration::from_micros(50);
pub const VIEW_REST_MAX: Duration = Duration::from_secs(1);
/// The time of a smaller read is mostly that of the network.
pub const VIEW_PACE_ROWS_MIN: usize = 64;
/// The longest pause of a view whose database has failed.
pub const VIEW_RETRY_AFTER_MAX: Duration = Duration::from_secs(2);
/// Lagging entities of a group that `stead consumers list` shows.
pub const LAGGARDS_SHOWN_MAX: usize = 100;
/// How often readers of the feed look for events of other nodes.
pub const FEED_LOOK_EVERY: Duration = Duration::from_secs(1);
/// They also do so after events of their own node, but at most once in this time.
pub const FEED_LOOK_PAUSE: Duration = Duration::from_millis(100);
/// Requests of operators that wait for a group.
pub const CONSUMER_ORDERS_MAX: usize = 16;
pub const LAGGARDS_TRIED_AT_ONCE: usize = 16;
pub const LAGGARD_ERROR_BYTES_MAX: usize = KIB;
pub const LAGGARD_BACKOFF_MIN: Duration = Duration::from_secs(1);
pub const LAGGARD_BACKOFF_MAX: Duration = Duration::from_secs(5 * 60);
/// A group stores that it has passed the events of other journals after this time, or after so many events of its node.
/// The next owner of a feed has to look through the rest.
pub const PASSED_EVENTS_STORED_EVERY: Duration = Duration::from_secs(10 * 60);
pub const PASSED_EVENTS_MAX: u64 = 50_000;
/// The time for a view beside nodes of 0.3.0, whose queries wait for stored positions.
pub const PASSED_EVENTS_FOR_OLDER_NODES_EVERY: Duration = Duration::from_millis(100);
/// How long a node waits for another to tell how far a group has read, and how long it does not ask again after that.
pub const FEED_OWNER_ANSWERS_WITHIN: Duration = Duration::from_millis(500);
pub const FEED_OWNER_SILENT_FOR: Duration = Duration::from_secs(2);
/// How often a group checks whether a retry is due.
pub const CONSUMER_TICK: Duration = Duration::from_millis(500);
/// The pauses after a group failed. They double.
pub const CONSUMER_RETRY_AFTER: Duration = Duration::from_millis(250);
pub const CONSUMER_RETRY_AFTER_MAX: Duration = Duration::from_secs(30);
/// After so many failed steps in a row, operators are told that a group stalls.
pub const CONSUMER_STALL_FAILURES_MIN: u32 = 3;
/// A stall is forgotten so long after its last failure, because its shards may have moved.
pub const CONSUMER_STALL_KEPT: Duration = Duration::from_secs(60);
/// How often a node checks whether a view that is being rebuilt has caught up, and whether any view
/// is being rebuilt.
pub const VIEW_BUILDING_LOOK_EVERY: Duration = Duration::from_secs(1);
pub const VIEW_LOOK_EVERY: Duration = Duration::from_secs(30);
/// After a deploy the checks begin with this pause, which doubles.
pub const VIEW_FIRST_LOOK_AFTER: Duration = Duration::from_millis(20);
/// The modules that have written the same rows, and with which the audit compares new code.
pub const VIEW_MODULES_MAX: usize = 4;
/// How long a query waits for rows that can answer it.
pub const VIEW_SERVED_WITHIN: Duration = Duration::from_secs(5);
/// How long superseded rows stay, for nodes that still serve them.
pub const VIEW_SUPERSEDED_KEPT: Duration = Duration::from_secs(60);
/// Write tokens in a request, and in a response.
pub const WRITE_TOKENS_MAX: usize = 64;
pub const WRITE_TOKENS_SENT_MAX: usize = 16;
/// How long a query waits until its views have the caller's writes.
pub const WRITE_TOKEN_WAIT_MAX: Duration = Duration::from_secs(5);
/// Meanwhile it reads their positions after each of their steps: at least this often, and with this pause.
pub const WRITE_TOKEN_LOOK_EVERY: Duration = Duration::from_millis(500);
pub const WRITE_TOKEN_LOOK_PAUSE: Duration = Duration::from_millis(2);
/// The write tokens that a node remembers, and for how long at least while there is room.
pub const WRITE_TOKENS_KNOWN_MAX: usize = 100_000;
pub const WRITE_TOKEN_KNOWN_FOR: Duration = Duration::from_secs(60);
/// Entities of which a view asks at once whether they have begun a new life. Only views that keep the rows of deleted
/// entities ask.
pub const VIEW_LIVES_READ_AT_ONCE: usize = 4;
/// A batch of the audit has at most so many entities, and ends once it has so many events.
pub const AUDIT_BATCH_ENTITIES: usize = 256;
pub const AUDIT_BATCH_EVENTS: usize = 16_384;
/// New code gets so many batches without a rest, and one more of the entities that were written last.
pub const AUDIT_SAMPLE_BATCHES: u64 = 4;
/// Those entities are looked for among about so many events at the ends of the feeds.
pub const AUDIT_RECENT_EVENTS: usize = 4_096;
/// After each further batch, the audit rests this many times as long as the batch took.
pub const AUDIT_REST: u32 = 19;
/// How often the audit stores its place.
pub const AUDIT_STORED_EVERY: Duration = Duration::from_secs(2);
/// It counts the entities of a journal up to this number, to show its progress.
pub const AUDIT_COUNTED_MAX: usize = 200_000;
