//! The limits of this crate. A name ends with its unit.

use std::time::Duration;

pub use stead_common::limits::*;

// Actions.
/// The part of a streamed request that the host reads before the function asks for it.
pub const STREAM_READ_AHEAD_BYTES_MAX: usize = BODY_BYTES_MAX;

// Connections and requests.
/// Bodies of requests that are arriving or not answered yet.
pub const REQUEST_BODIES_BYTES_MAX: usize = 256 * MIB;
/// The part of them that one address may have.
pub const ADDRESS_BODIES_BYTES_MAX: usize = 192 * MIB;
/// Addresses are spread over so many counts of those bytes.
pub const ADDRESS_BODY_COUNTS: usize = 1_024;
/// The part of a full port's connections that one address may keep when others need room.
pub const ADDRESS_CONNECTIONS_PERCENT: usize = 75;
/// Answers that clients have not read yet. Those of one piece do not count.
pub const ANSWERS_BYTES_MAX: usize = 256 * MIB;
/// Large replies that wait to be converted into answers.
pub const WAITING_REPLIES_BYTES_MAX: usize = 256 * MIB;
/// Of such messages only a few are converted between protobuf and JSON, or compressed, at the same time.
pub const LARGE_MESSAGE_BYTES: usize = 64 * KIB;
/// HTTP gets the next piece of an answer when the client has room for more.
pub const ANSWER_PIECE_BYTES: usize = 16 * KIB;
/// The head and the body of an answer are copied into one buffer if they fit.
pub const JOINED_WRITE_BYTES_MAX: usize = 2 * KIB;
/// After this long, an answer must have been read at this rate on average. Otherwise it makes room for others, if they
/// need it.
pub const ANSWER_SLOW_START: Duration = Duration::from_secs(1);
pub const ANSWER_BYTES_PER_SECOND_MIN: usize = 64 * KIB;
pub const HEADERS_MAX: usize = 100;
pub const HEADER_BYTES_MAX: usize = 16 * KIB;
/// A client may send so much on a stream, and on all of them together, before the host has read it.
/// Half of the second is also the memory that small frames may cost: enough for a stream of messages
/// with 11 bytes.
pub const H2_STREAM_WINDOW_BYTES: u32 = 512 * KIB as u32;
pub const H2_CONNECTION_WINDOW_BYTES: u32 = 16 * MIB as u32;
pub const PENDING_RESETS_MAX: usize = 20;
pub const HEADER_READ_TIMEOUT: Duration = Duration::from_secs(10);
/// A load balancer must close first, or it may send a request on a closing connection. Google's wait for a fixed 10 minutes.
pub const IDLE_CONNECTION_TIMEOUT: Duration = Duration::from_secs(11 * 60);
/// How long a client may take none of the bytes that wait for it.
pub const STUCK_CONNECTION_TIMEOUT: Duration = Duration::from_secs(30);
/// If a port has too many connections, the one that has been idle for the longest makes room: among so many, and only
/// after this long.
pub const IDLE_COMPARED_MAX: usize = 16;
pub const IDLE_REPLACED_AFTER: Duration = Duration::from_millis(100);
pub const HEALTH_REQUEST_BYTES_MAX: usize = 4 * KIB;
pub const REQUEST_ID_BYTES_MAX: usize = 128;
pub const H2_PING_INTERVAL: Duration = Duration::from_secs(60);
pub const H2_PING_TIMEOUT: Duration = Duration::from_secs(20);
pub const ACCEPT_WARNED_EVERY: Duration = Duration::from_secs(10);
/// `grpc-message` and `grpc-status-details-bin`: clients accept 8 KiB of headers.
pub const STATUS_HEADER_BYTES_MAX: usize = 3 * KIB;
/// How much of the body of a refused request is read and discarded, so that the client gets the
/// answer before the connection closes.
pub const DISCARDED_BYTES_MAX: usize = 16 * MIB;
/// If it arrives within this time, the connection stays open for the next request.
pub const REFUSED_BODY_WAIT_MAX: Duration = Duration::from_millis(100);
/// How long a stream over HTTP waits for its first message. If an error comes first, it can still
/// set the HTTP status.
pub const STREAM_OPENS_WITHIN: Duration = Duration::from_millis(500);
/// Server-sent events: after this long without an event, a comment keeps proxies from closing the
/// connection.
pub const SSE_COMMENT_EVERY: Duration = Duration::from_secs(15);

// The admin API.
pub const ADMIN_REFUSAL_DELAY_MIN: Duration = Duration::from_millis(100);
pub const ADMIN_REFUSAL_DELAY_MAX: Duration = Duration::from_secs(5);
pub const ADMIN_REFUSALS_FORGOTTEN_AFTER: Duration = Duration::from_secs(60);
pub const ADMIN_REFUSALS_WAITING_MAX: usize = 64;
pub const ADMIN_CONNECTIONS_MAX: usize = 1_000;
/// The admin port has its own memory for bodies, so that it answers even if the other port is full.
pub const ADMIN_REQUEST_BODIES_BYTES_MAX: usize = 16 * MIB;

// Consumers and views.
/// The events in one answer of a durable stream, and about their stored bytes.
pub const DURABLE_STREAM_PAGE_EVENTS: usize = 1_000;
pub const DURABLE_STREAM_PAGE_BYTES: usize = MIB / 4;
/// Pages of durable streams that a node reads at once, so that activations still get to the store, and pages that
/// wait for that. Each entity type may have one read, and a few waiting pages, beyond these.
pub const DURABLE_STREAM_READS_MAX: usize = 2;
pub const DURABLE_STREAM_READS_GUARANTEED: usize = 1;
pub const DURABLE_STREAM_PAGES_WAITING_MAX: usize = 4_096;
/// The parts of other journals with which a stream may begin.
pub const DURABLE_STREAM_INHERITED_MAX: usize = 32;
pub const DURABLE_STREAM_LONG_POLL_MAX: Duration = Duration::from_secs(20);
/// After this time a reader of server-sent events connects again, and shows its token again. Many proxies end a
/// connection that is quiet for a minute.
pub const DURABLE_STREAM_EVENTS_FOR: Duration = Duration::from_secs(50);
/// The log warns of offsets without a mark once in this time for each journal.
pub const UNMARKED_OFFSETS_WARNED_EVERY: Duration = Duration::from_mins(10);

// Descriptions and measurements of functions.
/// A description has fewer services if it would be larger.
pub const OPENAPI_BYTES_MAX: usize = 8 * MIB;
/// Query parameters of a method, and how deep they lie in its request.
pub const OPENAPI_PARAMETERS_MAX: usize = 64;
pub const OPENAPI_PARAMETER_DEPTH_MAX: usize = 3;
/// Fields that are looked at for the parameters of a method, or for an example. The depth alone is no bound: a message
/// may contain itself in each of many fields.
pub const OPENAPI_FIELDS_VISITED_MAX: usize = 256;
/// Members of a `oneof` whose exclusion the schema states. Of larger ones only the description says it.
pub const OPENAPI_ONEOF_MAX: usize = 8;
/// Messages inside each other of which an example consists.
pub const OPENAPI_EXAMPLE_DEPTH_MAX: usize = 3;
pub const OPENAPI_EXAMPLE_FIELDS_MAX: usize = 32;

// Live methods and WebSockets.
/// How often the host asks a WebSocket's client whether it is there, and how long it may say nothing.
pub const SOCKET_PING_EVERY: Duration = Duration::from_secs(15);
pub const SOCKET_SILENT_MAX: Duration = Duration::from_secs(90);
/// How long the host waits until the client has confirmed the end of a socket.
pub const SOCKET_CLOSE_MAX: Duration = Duration::from_secs(5);
/// A frame that closes a WebSocket has 125 bytes, two of which are the code.
pub const SOCKET_REASON_BYTES_MAX: usize = 123;
pub const SOCKET_BUFFER_BYTES: usize = 4 * KIB;
/// The host sends a larger message in several frames.
pub const SOCKET_FRAGMENT_BYTES: usize = 16 * KIB;

// Bulk runs.
/// Calls in one request of `CallInBulk`.
pub const BULK_CALLS_MAX: usize = 1_000;
/// The others are left to a later request, so that the caller learns of progress and can stop.
pub const BULK_CALLS_BEGIN_WITHIN: Duration = Duration::from_secs(1);
pub const BULK_REASON_BYTES_MAX: usize = KIB;

// HTTP handlers.
/// The host reads so much of a body before the handler runs.
pub const UPLOAD_WHOLE_BYTES_MAX: usize = 256 * KIB;
/// If the body is larger, or of unknown length, the handler begins after this time at the latest.
pub const UPLOAD_STREAMED_AFTER: Duration = Duration::from_millis(100);
/// The host waits so long for a body, and a second more for each so many bytes of it.
pub const UPLOAD_PATIENCE: Duration = Duration::from_secs(10);
pub const UPLOAD_BYTES_PER_SECOND_MIN: u64 = 1_024;
/// Each takes about a third of a MiB. Further streamed responses are not compressed.
pub const COMPRESSED_STREAMS_MAX: usize = 256;
/// After it has compressed so much of a stream, a task lets others run.
pub const COMPRESSED_AT_ONCE_BYTES_MAX: usize = 64 * KIB;
/// The free preflights of one address that no admitted request follows.
pub const SPARE_PREFLIGHTS_PER_MINUTE_MAX: u32 = 300;
/// The browser's and the host's.
pub const PREFLIGHTS_PER_REQUEST_MAX: u32 = 2;
/// Middleware accepts a preflight with a word such as `OK` at most. A longer body is a result.
pub const PREFLIGHT_BODY_BYTES_MAX: usize = 31;
/// The preflights of one address that a handler may take for ordinary requests, if it limits only all clients together.
/// Further ones use up that limit.
pub const MISTAKEN_PREFLIGHTS_PER_MINUTE_MAX: u32 = 10;

// Rates for each caller or address.
/// The clients that have a count of their own, in all declared rates together.
pub const CLIENT_COUNTS_MAX: usize = 200_000;
/// The counts that further clients share, for each declared rate.
pub const CLIENT_COUNTS_SHARED_MAX: u64 = 16_384;
/// A count divides its period into so many steps, of 16 bytes each.
pub const CLIENT_COUNT_STEPS: u64 = 16;
pub const CLIENT_COUNTS_SWEPT_EVERY_MS: u64 = 10_000;
