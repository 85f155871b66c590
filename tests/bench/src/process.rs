//! Reads figures of a process from the kernel.

use std::time::Duration;

use anyhow::{Context, ensure};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Lets this process open as many connections as the system allows.
pub fn raise_file_limit() -> anyhow::Result<()> {
    let maximum = getrlimit(Resource::Nofile).maximum;
    Ok(setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum })?)
}

/// Resident memory in KiB.
pub fn resident_kib(pid: u32) -> anyhow::Result<u64> {
    field(&format!("/proc/{pid}/status"), "VmRSS:")
}

/// Resident memory in KiB, in which a page that is mapped several times counts once, also across processes.
pub fn proportional_kib(pid: u32) -> anyhow::Result<u64> {
    field(&format!("/proc/{pid}/smaps_rollup"), "Pss:")
}

/// The processor time of all its threads.
pub fn own_time(pid: u32) -> anyhow::Result<Duration> {
    let (mut clock, mut time) = (0, libc::timespec { tv_sec: 0, tv_nsec: 0 });
    // SAFETY: both functions only write to the variable that they get.
    let is_read = unsafe {
        libc::clock_getcpuclockid(pid as libc::pid_t, &mut clock) == 0
            && libc::clock_gettime(clock, &mut time) == 0
    };
    ensure!(is_read, "process {pid} has ended");
    Ok(Duration::new(time.tv_sec as u64, time.tv_nsec as u32))
}

/// The processor time of a process, of its descendants, and of their children that have ended.
pub fn family_time(pid: u32) -> anyhow::Result<Duration> {
    const CHILDREN_USER_TICKS: usize = 16;
    const CHILDREN_SYSTEM_TICKS: usize = 17;
    /// `USER_HZ` is 100.
    const TICK: Duration = Duration::from_millis(10);
    let running: Duration = descendants(pid)?.into_iter().flat_map(own_time).sum();
    let mut ticks = stat(pid, CHILDREN_USER_TICKS)? + stat(pid, CHILDREN_SYSTEM_TICKS)?;
    for descendant in descendants(pid)? {
        for field in [CHILDREN_USER_TICKS, CHILDREN_SYSTEM_TICKS] {
            ticks += stat(descendant, field).unwrap_or(0);
        }
    }
    Ok(own_time(pid)? + running + TICK * ticks)
}

pub fn descendants(pid: u32) -> anyhow::Result<Vec<u32>> {
    const PARENT: usize = 4;
    let pids = std::fs::read_dir("/proc")?.flatten();
    let pids = pids.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    let parents: Vec<_> = pids.filter_map(|pid| Some((pid, stat(pid, PARENT).ok()?))).collect();
    let (mut found, mut open) = (Vec::new(), vec![pid]);
    while let Some(parent) = open.pop() {
        let children = parents.iter().filter(|(_, of)| *of == parent).map(|(child, _)| *child);
        found.extend(children.clone());
        open.extend(children);
    }
    Ok(found)
}

/// The field of `/proc/PID/stat` that has this number in proc(5).
fn stat(pid: u32, number: usize) -> anyhow::Result<u32> {
    let text = std::fs::read_to_string(format!("/proc/{pid}/stat"))?;
    // The second field is a name in parentheses, which may have spaces.
    let field = text.rsplit_once(") ").and_then(|(_, rest)| rest.split(' ').nth(number - 3));
    Ok(field.context("too few fields")?.parse()?)
}

/// The bytes that the process has written to disk.
pub fn written_bytes(pid: u32) -> anyhow::Result<u64> {
    field(&format!("/proc/{pid}/io"), "write_bytes:")
}

fn field(path: &str, name: &str) -> anyhow::Result<u64> {
    let text = std::fs::read_to_string(path).with_context(|| format!("cannot read {path}"))?;
    text.lines()
        .find_map(|line| line.strip_prefix(name)?.split_whitespace().next()?.parse().ok())
        .with_context(|| format!("{path} has no {name}"))
}

/// The memory of the machine that processes can still take, in KiB.
pub fn available_kib() -> anyhow::Result<u64> {
    field("/proc/meminfo", "MemAvailable:")
}

/// Describes the machine for the report.
pub fn machine() -> String {
    let read = |path: &str| std::fs::read_to_string(path).unwrap_or_default();
    let cpu = read("/proc/cpuinfo");
    let cores = cpu.lines().filter(|line| line.starts_with("processor")).count();
    let model = cpu
        .lines()
        .find_map(|line| line.strip_prefix("model name")?.split(':').nth(1))
        .unwrap_or("unknown processor")
        .trim()
        .to_owned();
    let memory_kib = field("/proc/meminfo", "MemTotal:").unwrap_or_default();
    let kernel = read("/proc/sys/kernel/osrelease");
    format!("{cores} x {model}, {} GiB, Linux {}", memory_kib >> 20, kernel.trim())
}
