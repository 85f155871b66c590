//! Tells the connections of a paced load when to send.
//!
//! Tokio's timers have steps of a millisecond, and are often a step late. All connections would then send at once, as
//! at full speed, and the latency would be that of the queue which they make.

use std::io;
use std::os::fd::OwnedFd;
use std::time::{Duration, Instant};

use rustix::time::{
    Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec, timerfd_create,
    timerfd_settime,
};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::sync::Semaphore;

/// A tick for each request would take much of the processor time that the host needs.
const REQUESTS_PER_TICK: u64 = 4;

/// Gives out `per_second` permits a second, to one connection after the other. Closes the semaphores after `time`.
pub async fn run(connections: &[Semaphore], time: Duration, per_second: u32) -> io::Result<()> {
    let per_second = per_second.max(1);
    let ticks = ticks(Duration::from_secs(REQUESTS_PER_TICK) / per_second)?;
    let (start, mut turns) = (Instant::now(), connections.iter().cycle());
    while start.elapsed() < time {
        let mut count = [0; size_of::<u64>()];
        let read = |timer: &OwnedFd| Ok(rustix::io::read(timer, &mut count)?);
        ticks.async_io(Interest::READABLE, read).await?;
        let due = u64::from_ne_bytes(count) * REQUESTS_PER_TICK;
        turns.by_ref().take(due as usize).for_each(|connection| connection.add_permits(1));
    }
    connections.iter().for_each(Semaphore::close);
    Ok(())
}

/// A read returns the number of ticks since the last one.
fn ticks(every: Duration) -> io::Result<AsyncFd<OwnedFd>> {
    let flags = TimerfdFlags::NONBLOCK | TimerfdFlags::CLOEXEC;
    let timer = timerfd_create(TimerfdClockId::Monotonic, flags)?;
    let every = Timespec::try_from(every).map_err(io::Error::other)?;
    let schedule = Itimerspec { it_interval: every, it_value: every };
    timerfd_settime(&timer, TimerfdTimerFlags::empty(), &schedule)?;
    // SAFETY: an `OwnedFd` keeps its descriptor open and the same until it is dropped.
    Ok(unsafe { AsyncFd::register_with_interest(timer, Interest::READABLE) }?)
}
