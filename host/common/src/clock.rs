//! Time. The only module that asks the operating system what time it is.
//!
//! A node's time of day is that of its store. It runs on the boot clock, and [`ClockSteering`] keeps it near a reference.
//! In every other process, all times of day are the machine's.
//!
//! Timestamps and due times use [`unix_ms`]. Whatever deletes by age uses [`confirmed_ms`], which waits until a jump or
//! an outage has lasted. Receipts use [`receipts_ms`], which leaves out the time in which no node ran.

pub mod skipping;
mod steering;

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::task::Poll;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

pub use steering::{ClockRecord, ClockSteering, TrailingTime};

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

/// The time of day of a test host. Zero in every other process.
static STANDING_MS: AtomicU64 = AtomicU64::new(0);

const UNSTEERED: i64 = i64::MAX;
/// How far the store's time and the confirmed time are ahead of the boot clock.
static TIME_OFFSET_US: AtomicI64 = AtomicI64::new(UNSTEERED);
static CONFIRMED_OFFSET_US: AtomicI64 = AtomicI64::new(UNSTEERED);
/// No offset, so that it stands still while the machine is suspended or the store is away.
static RECEIPTS_US: AtomicI64 = AtomicI64::new(UNSTEERED);

/// The store's time in milliseconds since 1970-01-01T00:00:00Z, for all stamps and due times. It steps, in either
/// direction, only when its reference was corrected.
pub fn unix_ms() -> u64 {
    match TIME_OFFSET_US.load(Ordering::Acquire) {
        UNSTEERED => machine_ms(),
        offset => millis(boot_time().micros() + offset),
    }
}

/// The time that has certainly come, for whatever deletes data because of its age. It is behind [`unix_ms`] while a
/// clock may be wrong.
pub fn confirmed_ms() -> u64 {
    let offset = CONFIRMED_OFFSET_US.load(Ordering::Acquire);
    unix_ms().min(millis(boot_time().micros().saturating_add(offset)))
}

/// The time by which receipts expire. It leaves out an outage until every receipt from before has had its day.
pub fn receipts_ms() -> u64 {
    unix_ms().min(millis(RECEIPTS_US.load(Ordering::Acquire)))
}

/// Sets the times of this process, which were as in `record` at the moment `at`.
pub fn steer(record: &ClockRecord, at: BootTime) {
    RECEIPTS_US.store(record.receipts.at_us, Ordering::Release);
    CONFIRMED_OFFSET_US.store(record.certain_us() - at.micros(), Ordering::Release);
    TIME_OFFSET_US.store(record.time_us - at.micros(), Ordering::Release);
}

fn millis(micros: i64) -> u64 {
    if micros < 0 { 0 } else { micros as u64 / 1_000 }
}

/// The machine's time, for times that others have set, as in tokens and certificates.
pub fn machine_ms() -> u64 {
    match STANDING_MS.load(Ordering::Acquire) {
        0 => unix_nanos() / 1_000_000,
        standing => standing,
    }
}

/// Whether a [`StandingClock`] gives the time of day.
pub fn stands_still() -> bool {
    STANDING_MS.load(Ordering::Acquire) != 0
}

/// The right to move the time of day of this process. Only `stead test-host` takes it: no setting, signal or route
/// of a node leads here. Deadlines, which use [`now`], go on as ever.
#[derive(Debug)]
pub struct StandingClock(());

impl StandingClock {
    /// From now on [`unix_ms`] gives this time.
    pub fn stop_at(unix_ms: u64) -> Self {
        STANDING_MS.store(unix_ms.max(1), Ordering::Release);
        Self(())
    }

    /// It never goes back.
    pub fn move_to(&self, unix_ms: u64) {
        STANDING_MS.fetch_max(unix_ms, Ordering::AcqRel);
    }
}

/// Nanoseconds since 1970-01-01T00:00:00Z, always by the machine's clock.
pub fn unix_nanos() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or(Duration::ZERO);
    u64::try_from(since.as_nanos()).unwrap_or(u64::MAX).saturating_add(skipping::skipped_nanos())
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

    pub const fn micros(self) -> i64 {
        (self.nanos / 1_000) as i64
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
    let since_boot = nanos(crate::os::system().boot_clock());
    BootTime { nanos: since_boot.saturating_add(skipping::skipped_nanos()) }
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
