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
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::Duration;

use tokio::runtime::Runtime;
use tracing_subscriber::EnvFilter;

use crate::limits;
use crate::log::format::{EscapedFields, LimitedLines};
use crate::log::queue::LogQueue;

static QUEUE: LogQueue = LogQueue::new();
static HAS_RUNTIME_ENDED: AtomicBool = AtomicBool::new(false);

/// Tokio's panic at a timer of a runtime that has ended.
const TIMERS_ENDED: &str = "A Tokio 1.x context was found, but it is being shutdown.";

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

/// Cancels all tasks of a node's runtime, at the end of the process.
///
/// Tokio cannot cancel a task that has left its worker for a guest's long call. It ends that task with a panic at its next
/// timer instead, which the log must not report as a bug.
pub fn end_runtime(runtime: Runtime, wait_max: Duration) {
    HAS_RUNTIME_ENDED.store(true, SeqCst);
    runtime.shutdown_timeout(wait_max);
}

/// Rust's own hook writes to stderr, which may take for ever.
fn panicked(panic: &PanicHookInfo<'_>) {
    if HAS_RUNTIME_ENDED.load(SeqCst) && panic.payload_as_str() == Some(TIMERS_ENDED) {
        return;
    }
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

    #[test]
    fn only_the_cancellation_of_a_long_call_at_the_end_is_no_bug() {
        const STDOUT: &str = "/dev/stdout";
        if std::env::var(PANICS_FILE).is_ok_and(|path| path == STDOUT) {
            init(false, "off");
            cancel_long_call(Runtime::shutdown_background);
            cancel_long_call(|runtime| end_runtime(runtime, Duration::ZERO));
            std::thread::spawn(|| panic!("after the end")).join().unwrap_err();
            return;
        }
        let mut host = Command::new(std::env::current_exe().unwrap());
        let ended = host.arg("only_the_cancellation").env(PANICS_FILE, STDOUT).output().unwrap();
        let recorded = String::from_utf8_lossy(&ended.stdout);
        assert_eq!(recorded.matches(TIMERS_ENDED).count(), 1, "{recorded}");
        assert!(recorded.contains("after the end"), "{recorded}");
    }

    fn cancel_long_call(end: fn(Runtime)) {
        let runtime = Runtime::new().unwrap();
        let handle = runtime.handle().clone();
        let (running, progress) = std::sync::mpsc::channel();
        runtime.spawn(async move {
            tokio::task::block_in_place(|| {
                running.send(()).unwrap();
                handle.block_on(async { tokio::time::sleep(Duration::from_secs(3600)).await });
            });
        });
        progress.recv().unwrap();
        end(runtime);
        progress.recv().unwrap_err();
    }
}
