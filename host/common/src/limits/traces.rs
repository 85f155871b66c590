//! The limits of traces, and of all that is sent by OTLP. The defaults are those of OpenTelemetry.

use std::time::Duration;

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
pub const OTLP_RETRY_MIN: Duration = Duration::from_millis(500);
pub const OTLP_RETRY_MAX: Duration = Duration::from_secs(5);
pub const OTLP_ANSWER_BYTES_MAX: usize = 64 * 1_024;
/// Lines of the log about a collector that does not take spans.
pub const OTLP_WARNINGS_PERIOD: Duration = Duration::from_secs(60);
/// How long a node that stops tries to send its last spans. Part of `SHUTDOWN_MAX`.
pub const OTLP_FLUSH_MAX: Duration = Duration::from_secs(1);
/// What an effect does this long after its command begins a trace of its own.
pub const TRACE_CONTINUES_MAX: Duration = Duration::from_secs(60);
/// Spans to which one is linked.
pub const SPAN_LINKS_MAX: usize = 32;
/// Recorded commands whose events consumers can still be linked to.
pub const TRACED_WRITES_MAX: usize = 10_000;
