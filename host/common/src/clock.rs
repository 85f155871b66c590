//! Time. The only module that asks the operating system what time it is.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::Poll;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Monotonic time, for deadlines and ages.
pub use tokio::time::Instant;

pub fn now() -> Instant {
    Instant::now()
}

/// The result of `work`, or none at the deadline. Unlike tokio's `timeout_at` it does not move the future, and makes no
/// timer for work that never waits.
pub fn until<F: Future>(
    deadline: Instant,
    mut work: Pin<&mut F>,
) -> impl Future<Output = Option<F::Output>> {
    let mut timer = None;
    poll_fn(move |cx| {
        if let Poll::Ready(result) = work.as_mut().poll(cx) {
            return Poll::Ready(Some(result));
        }
        // The timer must ring even if the work uses up the task's share of the scheduler each time.
        let sleep =
            || Box::pin(tokio::task::coop::unconstrained(tokio::time::sleep_until(deadline)));
        timer.get_or_insert_with(sleep).as_mut().poll(cx).map(|()| None)
    })
}

/// Milliseconds since 1970-01-01T00:00:00Z.
pub fn unix_ms() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or(Duration::ZERO).as_millis() as u64
}

/// Nanoseconds since 1970-01-01T00:00:00Z.
pub fn unix_nanos() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or(Duration::ZERO);
    u64::try_from(since.as_nanos()).unwrap_or(u64::MAX)
}

/// Monotonic time for leases. It goes on while the machine is suspended;
/// [`Instant`] does not.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct BootTime {
    nanos: u64,
}

impl BootTime {
    pub const fn from_nanos(nanos: u64) -> Self {
        Self { nanos }
    }

    pub const fn nanos(self) -> u64 {
        self.nanos
    }

    /// Zero if `earlier` is later.
    pub fn since(self, earlier: Self) -> Duration {
        Duration::from_nanos(self.nanos.saturating_sub(earlier.nanos))
    }
}

impl std::ops::Add<Duration> for BootTime {
    type Output = Self;

    fn add(self, duration: Duration) -> Self {
        let nanos = u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX);
        Self { nanos: self.nanos.saturating_add(nanos) }
    }
}

pub fn boot_time() -> BootTime {
    BootTime { nanos: nanos(crate::os::system().boot_clock()) }
}

/// The processor time that this thread has had.
pub fn thread_cpu_time() -> Duration {
    Duration::from_nanos(nanos(rustix::time::ClockId::ThreadCPUTime))
}

fn nanos(clock: rustix::time::ClockId) -> u64 {
    let now = rustix::time::clock_gettime(clock);
    let seconds = u64::try_from(now.tv_sec).unwrap_or_default();
    let nanos = u64::try_from(now.tv_nsec).unwrap_or_default();
    seconds.saturating_mul(1_000_000_000).saturating_add(nanos)
}
