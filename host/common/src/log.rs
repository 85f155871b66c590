//! The log on stderr, as text or as one JSON object a line.
//!
//! The log never holds the node up: a thread writes it, and lines that find no room in the queue are counted and
//! dropped. Nobody can flood it, because each kind of line about each service is limited. And nobody can forge a line,
//! because control characters are escaped.

mod format;
mod queue;

use std::backtrace::{Backtrace, BacktraceStatus};
use std::fs::File;
use std::io::{IsTerminal, Write};
use std::panic::PanicHookInfo;

use tracing_subscriber::EnvFilter;

use crate::limits;
use crate::log::format::{EscapedFields, LimitedLines};
use crate::log::queue::LogQueue;

static QUEUE: LogQueue = LogQueue::new();

/// The target of lines about what an operator did, or must repair one by one: the log has all of them.
pub const OPERATOR: &str = "stead_operator";

/// The variable that names a file to which each panic is appended. Stead's tests cannot rely on the log: they filter
/// it, and kill hosts before it is written.
pub const PANICS_FILE: &str = "STEAD_TEST_PANICS";

/// Begins to log. Only the first call has an effect. A filter that is not valid means `info`; the configuration has
/// checked it before.
pub fn init(json: bool, filter: &str) {
    init_into(json, filter, std::io::stderr());
}

/// The same, with another place for the lines than stderr.
pub fn init_into(json: bool, filter: &str, out: impl Write + Send + 'static) {
    let filter = EnvFilter::try_new(filter).unwrap_or_else(|_| EnvFilter::new("info"));
    let builder = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(|| &QUEUE)
        // It would report them on stderr, and panic if that cannot be written.
        .log_internal_errors(false);
    let result = if json {
        builder
            .json()
            .flatten_event(true)
            .with_current_span(true)
            .with_span_list(false)
            .map_event_format(|lines| LimitedLines::new(lines, true))
            .try_init()
    } else {
        let colours = std::io::stderr().is_terminal();
        builder
            .fmt_fields(EscapedFields)
            .map_event_format(|lines| LimitedLines::new(lines.with_ansi(colours), false))
            .try_init()
    };
    if result.is_ok() {
        let writer = std::thread::Builder::new().name("stead-log".into());
        // Without the thread the node is silent. It will not get far either, because it needs more threads.
        let _ = writer.spawn(|| QUEUE.write_to(out));
        std::panic::set_hook(Box::new(panicked));
    }
}

/// Rust's own hook writes to stderr, which may take for ever.
fn panicked(panic: &PanicHookInfo<'_>) {
    if let Some(path) = std::env::var_os(PANICS_FILE) {
        let file = File::options().create(true).append(true).open(path);
        let _ = file.and_then(|mut file| file.write_all(format!("{panic}\n").as_bytes()));
    }
    let trace = Backtrace::capture();
    let is_captured = trace.status() == BacktraceStatus::Captured;
    let backtrace = is_captured.then(|| tracing::field::display(trace));
    tracing::error!(%panic, backtrace, "the host panicked, which is a bug in Stead");
}

/// Writes text to stderr, between the lines of the log.
pub fn print(text: &str) {
    QUEUE.push(text.as_bytes());
}

/// Waits a moment until all lines are written. False if stderr does not take them.
pub fn flush() -> bool {
    QUEUE.flush(limits::LOG_FLUSH_MAX)
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn a_panic_is_recorded_even_if_nothing_is_logged() {
        const STDOUT: &str = "/dev/stdout";
        // The hook belongs to the process, so the test runs itself in another one.
        if std::env::var(PANICS_FILE).is_ok_and(|path| path == STDOUT) {
            init(false, "off");
            std::thread::spawn(|| panic!("in the background")).join().unwrap_err();
            return;
        }
        let mut host = Command::new(std::env::current_exe().unwrap());
        let ended = host.arg("a_panic_is_recorded").env(PANICS_FILE, STDOUT).output().unwrap();
        assert!(String::from_utf8_lossy(&ended.stdout).contains("in the background"));
    }
}
