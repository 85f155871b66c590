//! Runs a test's process with a time limit, and ends all that it has started.

use std::fs::File;
use std::io;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::Path;
use std::process::{Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};

use crate::{steps, tools};

const POLL_EVERY_MIN: Duration = Duration::from_millis(2);
const POLL_EVERY_MAX: Duration = Duration::from_millis(50);

static IS_INTERRUPTED: AtomicBool = AtomicBool::new(false);

/// Each test is a process group, which the terminal's signals do not reach.
pub fn catch_interrupts() {
    extern "C" fn interrupted(_: libc::c_int) {
        IS_INTERRUPTED.store(true, Ordering::Relaxed);
    }
    for signal in [libc::SIGINT, libc::SIGTERM] {
        // SAFETY: the handler only writes an atomic.
        unsafe { libc::signal(signal, interrupted as *const () as libc::sighandler_t) };
    }
}

pub fn is_interrupted() -> bool {
    IS_INTERRUPTED.load(Ordering::Relaxed)
}

#[derive(Clone, Copy, Default)]
pub struct Times {
    pub wall: Duration,
    /// Of the process, and of the children that it has waited for.
    pub processor: Duration,
}

/// The output goes to a file, since a process that outlives the test would keep a pipe open.
pub fn run(
    command: &mut Command,
    log: &Path,
    limit: Duration,
    times: &mut Times,
) -> anyhow::Result<()> {
    let log = File::create(log)?;
    command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).process_group(0);
    let start = Instant::now();
    let child =
        command.spawn().with_context(|| format!("cannot start {}", tools::show(command)))?;
    let pid = child.id() as libc::pid_t;
    // SAFETY: kill takes two numbers. A group's id is not used again while the group has a member.
    let kill_group = || unsafe { libc::kill(-pid, libc::SIGKILL) };
    let (status, processor) = loop {
        if let Some(ended) = try_wait(pid)? {
            break ended;
        }
        if start.elapsed() >= limit || is_interrupted() {
            kill_group();
        }
        std::thread::sleep((start.elapsed() / 10).clamp(POLL_EVERY_MIN, POLL_EVERY_MAX));
    };
    kill_group();
    *times = Times { wall: start.elapsed(), processor };
    if !status.success() && times.wall >= limit {
        bail!("it hangs, and was killed after {}", steps::elapsed(limit));
    }
    ensure!(status.success(), "it ended with {status}");
    Ok(())
}

fn try_wait(pid: libc::pid_t) -> io::Result<Option<(ExitStatus, Duration)>> {
    // SAFETY: rusage is a plain struct of numbers.
    let (mut status, mut usage): (_, libc::rusage) = (0, unsafe { std::mem::zeroed() });
    let time = |it: libc::timeval| Duration::new(it.tv_sec as u64, it.tv_usec as u32 * 1000);
    // SAFETY: wait4 only writes to the two variables.
    match unsafe { libc::wait4(pid, &mut status, libc::WNOHANG, &mut usage) } {
        -1 => Err(io::Error::last_os_error()),
        0 => Ok(None),
        _ => Ok(Some((ExitStatus::from_raw(status), time(usage.ru_utime) + time(usage.ru_stime)))),
    }
}
