//! Limits of requests that leave the host, and of the tasks that an action starts.

use std::time::Duration;

/// The time for a connection to another server: name, TCP, the proxy's tunnel and TLS together.
pub const OUTGOING_CONNECT_MAX: Duration = Duration::from_secs(30);
/// How long the head of a request of `wasi:http` waits to learn whether the request has a body.
pub const HTTP_BODY_BEGINS_MAX: Duration = Duration::from_secs(1);
/// The URL of `ctx.fetch`.
pub const HTTP_URL_BYTES_MAX: usize = 64 * 1_024;
/// The longest wait for the head of a streamed response, and for each piece. A language model may think for minutes.
pub const HTTP_STREAM_PAUSE_MAX: Duration = Duration::from_secs(300);
/// One piece of a streamed response.
pub const HTTP_PIECE_BYTES_MAX: usize = 64 * 1_024;
/// The part of a streamed response that the host reads before the action asks for it.
pub const HTTP_READ_AHEAD_BYTES_MAX: usize = 128 * 1_024;
/// How long a request waits for its turn while the action reads none of the bodies that keep it waiting.
pub const HTTP_UNREAD_WAIT_MAX: Duration = Duration::from_secs(2);
/// The tasks of one call of an action whose results it has not taken.
pub const ACTION_TASKS_MAX: usize = 16_384;
/// What the host holds for the tasks of one call: messages, request bodies, results and unread pieces.
pub const ACTION_TASKS_BYTES_MAX: usize = 64 * 1_024 * 1_024;
/// So much is never refused, so that the downloads of one module do not fail the calls of another.
pub const ACTION_TASKS_BYTES_ASSURED: usize = 256 * 1024;
/// What a task, a body or a piece counts beside its data.
pub const ACTION_TASK_OVERHEAD_BYTES: usize = 1_024;
/// So many calls of one call of an action run at once, and as many requests. The others wait for their turn.
pub const ACTION_TASKS_AT_ONCE_MAX: usize = 128;
/// A URL in a message or in the log.
pub const URL_SHOWN_BYTES_MAX: usize = 256;
/// The longest pause that a collector can ask for.
pub const OTLP_THROTTLE_MAX: Duration = Duration::from_secs(600);
/// A collector's own words in the log.
pub const OTLP_REASON_BYTES_MAX: usize = 512;
/// A shorter value of a header is not taken for a secret when a collector repeats it.
pub const OTLP_SECRET_BYTES_MIN: usize = 4;
