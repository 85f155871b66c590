//! Bounds on the time that has passed for the store.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

pub const HOUR_MS: u64 = 3_600_000;
pub const DAY_MS: u64 = 24 * HOUR_MS;
/// The test waits for what is due within this time.
pub const AWAITED_MS: u64 = 10_000;
/// A node's estimate of the store's time may be off by this much.
const SLACK_MS: u64 = 500;

/// Parses a duration such as `300ms`, `2s`, `-1h` or `365d`.
pub fn milliseconds(text: &str) -> i64 {
    let units = [("ms", 1), ("s", 1_000), ("h", HOUR_MS as i64), ("d", DAY_MS as i64)];
    let read = |(unit, ms)| Some(text.strip_suffix::<&str>(unit)?.parse::<i64>().ok()? * ms);
    units.into_iter().find_map::<i64, _>(read).unwrap_or_else(|| panic!("{text} is no duration"))
}

#[derive(Clone, Copy, Default)]
pub struct Moment {
    least_ms: u64,
    most_ms: u64,
}

/// The time of a run, with what the test clock has skipped, but without outages. Its clones show the same.
#[derive(Clone)]
pub struct Stopwatch {
    began: Instant,
    skipped_ms: Arc<AtomicU64>,
}

impl Stopwatch {
    pub fn elapsed(&self) -> Duration {
        self.began.elapsed() + Duration::from_millis(self.skipped_ms())
    }

    pub fn skipped_ms(&self) -> u64 {
        self.skipped_ms.load(Ordering::Acquire)
    }

    pub fn skip(&self, ms: u64) {
        self.skipped_ms.fetch_add(ms, Ordering::AcqRel);
    }
}

pub struct Clock {
    pub stopwatch: Stopwatch,
    skipped: Moment,
}

impl Clock {
    pub fn start() -> Self {
        let stopwatch = Stopwatch { began: Instant::now(), skipped_ms: Arc::default() };
        Self { stopwatch, skipped: Moment::default() }
    }

    pub fn now(&self) -> Moment {
        let ran = self.stopwatch.elapsed().as_millis() as u64;
        Moment { least_ms: ran + self.skipped.least_ms, most_ms: ran + self.skipped.most_ms }
    }

    /// The store must count the first time, and may count the second.
    pub fn skip(&mut self, least_ms: u64, most_ms: u64) {
        self.skipped.least_ms += least_ms;
        self.skipped.most_ms += most_ms;
    }

    pub fn may_have_passed(&self, since: Moment, ms: u64) -> bool {
        self.now().most_ms - since.most_ms + SLACK_MS >= ms
    }

    /// Whether the time has passed, or will while the test waits.
    pub fn is_due(&self, since: Moment, ms: u64) -> bool {
        self.now().least_ms - since.least_ms + AWAITED_MS >= ms
    }
}
