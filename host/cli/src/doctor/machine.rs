//! Checks of the machine: toolchain, disk, limits and clock.

use std::path::Path;

use rustix::fs::{Access, StatVfs};
use rustix::process::Resource;

use crate::doctor::Check;
use crate::limits;
use crate::units;
use stead_common::clock;
use stead_common::config::{Config, MemoryLimit, Overrides};
use stead_common::os::{self, FileSystem, FileSystemRisk};
use stead_journal::directory::lock_holder;

const TARGET: &str = "wasm32-unknown-unknown";
const DISK_BYTES_LOW: u64 = 1 << 30;
const DISK_BYTES_MIN: u64 = 100 << 20;
const MEMORY_BYTES_LOW: u64 = 512 << 20;
/// Files, sockets and pipes that a host opens in addition to its connections.
const FILES_BESIDE_CONNECTIONS: u64 = 1_000;
const YEAR_2025_MS: u64 = 1_735_689_600_000;
const YEAR_2100_MS: u64 = 4_102_444_800_000;

pub async fn toolchain() -> Check {
    const NAME: &str = "toolchain";
    let found = tokio::process::Command::new("rustc")
        .args(["--print", "target-libdir", "--target", TARGET])
        .stdin(std::process::Stdio::null())
        .kill_on_drop(true)
        .output();
    let found = tokio::time::timeout(limits::CLIENT_CONNECT_TIMEOUT, found).await;
    let Some(output) = found.ok().and_then(Result::ok).filter(|output| output.status.success())
    else {
        return Check::warn(
            NAME,
            "no Rust toolchain; projects in Rust need one from https://rustup.rs",
        );
    };
    let directory = String::from_utf8_lossy(&output.stdout);
    if Path::new(directory.trim()).exists() {
        return Check::ok(NAME, format!("rustc with {TARGET}, which projects in Rust need"));
    }
    Check::warn(NAME, format!("{TARGET} is missing; add it with `rustup target add {TARGET}`"))
}

pub fn data_directory(path: &Path) -> Vec<Check> {
    const NAME: &str = "data_directory";
    let shown = path.display();
    let exists = path.exists();
    let place = if exists { path } else { nearest_parent(path) };
    let mut checks = Vec::new();
    checks.push(if exists && !path.is_dir() {
        Check::fail(NAME, format!("{shown} is not a directory; choose another with --data"))
    } else if rustix::fs::access(place, Access::WRITE_OK | Access::EXEC_OK).is_err() {
        Check::fail(
            NAME,
            format!("{} is not writable; choose another with --data", place.display()),
        )
    } else if exists {
        Check::ok(NAME, format!("{shown} is writable"))
    } else {
        Check::ok(NAME, format!("{shown} does not exist yet; `stead serve` creates it"))
    });
    if exists {
        checks.push(match lock_holder(path) {
            Some(pid) => Check::ok("data_lock", format!("{shown} is in use by process {pid}")),
            None => Check::ok("data_lock", format!("{shown} is not in use")),
        });
    }
    checks.extend(rustix::fs::statvfs(place).as_ref().map(free_space));
    checks.extend(os::system().file_system(place).map(file_system));
    checks
}

fn nearest_parent(path: &Path) -> &Path {
    let existing = path.ancestors().skip(1).find(|parent| parent.exists());
    existing.unwrap_or_else(|| Path::new("."))
}

fn free_space(stat: &StatVfs) -> Check {
    const NAME: &str = "disk_space";
    let free = stat.f_bavail.saturating_mul(stat.f_frsize);
    let message = format!("{} free", units::size(free));
    if free < DISK_BYTES_MIN {
        Check::fail(NAME, format!("only {message}; a full disk stops all writes"))
    } else if free < DISK_BYTES_LOW {
        Check::warn(
            NAME,
            format!("only {message}; journals grow, and a full disk stops all writes"),
        )
    } else {
        Check::ok(NAME, message)
    }
}

fn file_system(FileSystem { name, risk }: FileSystem) -> Check {
    const NAME: &str = "file_system";
    let risk = match risk {
        None => return Check::ok(NAME, name),
        Some(FileSystemRisk::Network) => "locks and syncs may not hold; use a local disk",
        Some(FileSystemRisk::EndsWithMachine) => "the data is gone when the machine restarts",
        Some(FileSystemRisk::EndsWithContainer) => {
            "the data is gone with the container; mount a volume"
        }
    };
    Check::warn(NAME, format!("{name}: {risk}"))
}

pub fn limits() -> Vec<Check> {
    let files =
        [rustix::process::getrlimit(Resource::Nofile).maximum, os::system().open_files_max()];
    let mut checks = vec![open_files(files.into_iter().flatten().min())];
    let limit = MemoryLimit::read();
    let within_limit = |available: u64| available.min(limit.bytes().unwrap_or(u64::MAX));
    checks.extend(os::system().available_bytes().map(within_limit).map(memory));
    // With settings that `stead serve` would refuse, the default is shown.
    let set = Config::resolve(Overrides::default()).map(|config| config.hot_bytes_max);
    checks.push(memory_limit(&limit, set.unwrap_or_else(|_| limit.hot_bytes_default())));
    checks.push(page_map(stead_wasm::counts_touched_pages()));
    checks.push(guard_pages(stead_wasm::has_guard_pages()));
    let read = |name| os::system().memory_setting(name);
    checks.extend(read("overcommit_memory").map(overcommit));
    checks.extend(read("max_map_count").map(memory_maps));
    checks
}

/// A host raises its own limit to the hard limit.
fn open_files(limit: Option<u64>) -> Check {
    const NAME: &str = "open_files";
    let wanted = limits::CONNECTIONS_MAX as u64 + FILES_BESIDE_CONNECTIONS;
    match limit {
        Some(limit) if limit < wanted => Check::warn(
            NAME,
            format!(
                "at most {limit}; {} connections need {wanted}: raise the hard limit, as with `ulimit -Hn {wanted}`, before `stead serve`",
                limits::CONNECTIONS_MAX
            ),
        ),
        Some(limit) => Check::ok(NAME, format!("at most {limit}")),
        None => Check::ok(NAME, "unlimited"),
    }
}

fn memory(available: u64) -> Check {
    const NAME: &str = "memory";
    let message = format!("{} available", units::size(available));
    if available < MEMORY_BYTES_LOW {
        return Check::warn(
            NAME,
            format!("only {message}; bound what entities use with `stead serve --hot-memory`"),
        );
    }
    Check::ok(NAME, message)
}

fn memory_limit(limit: &MemoryLimit, hot_bytes_max: usize) -> Check {
    const NAME: &str = "memory_limit";
    if let Some(objection) = limit.objection(hot_bytes_max) {
        return Check::warn(NAME, objection);
    }
    let budget = hot_bytes_max / limits::MIB;
    let compiler = limit.compiler_bytes(0) / limits::MIB as u64;
    Check::ok(
        NAME,
        format!(
            "{limit}; instances may take {budget} MiB by the settings of this shell, the compiler at most {compiler} MiB"
        ),
    )
}

fn page_map(is_readable: bool) -> Check {
    const NAME: &str = "page_map";
    match is_readable {
        true => Check::ok(NAME, "the memory budget counts the pages that entities have touched"),
        false => Check::warn(
            NAME,
            "the kernel does not say which pages are in memory: the memory budget counts whole memories, so fewer entities stay in memory",
        ),
    }
}

fn guard_pages(has_them: bool) -> Check {
    const NAME: &str = "guard_pages";
    match has_them {
        true => Check::ok(NAME, "bounds checks and guard pages separate the memories of instances"),
        false => Check::warn(
            NAME,
            "only bounds checks separate the memories of instances; Linux 6.13 or newer adds guard pages",
        ),
    }
}

fn overcommit(mode: u64) -> Check {
    const NAME: &str = "overcommit";
    if mode == 2 {
        return Check::warn(
            NAME,
            "vm.overcommit_memory is 2: address space for hot entities may be refused; set it to 0 or 1",
        );
    }
    Check::ok(NAME, format!("vm.overcommit_memory is {mode}"))
}

fn memory_maps(count: u64) -> Check {
    const NAME: &str = "memory_maps";
    // The kernel's default. The host was measured with it.
    if count < 65_530 {
        return Check::warn(
            NAME,
            format!("vm.max_map_count is {count}; set it to 65530 or more for many hot entities"),
        );
    }
    Check::ok(NAME, format!("vm.max_map_count is {count}"))
}

pub fn clock() -> Check {
    judge_clock(clock::unix_ms())
}

fn judge_clock(now_ms: u64) -> Check {
    let shown = units::time(now_ms);
    if (YEAR_2025_MS..YEAR_2100_MS).contains(&now_ms) {
        return Check::ok("clock", shown);
    }
    Check::fail("clock", format!("the clock says {shown}; events would carry that time, set it"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::doctor::CheckResult;

    #[test]
    fn the_holder_of_a_locked_directory_is_found() {
        let directory = tempfile::tempdir().unwrap();
        assert_eq!(lock_holder(directory.path()), None);
        let _lock = stead_journal::directory::lock(directory.path()).unwrap();
        assert_eq!(lock_holder(directory.path()), Some(std::process::id()));
    }

    #[test]
    fn a_directory_that_does_not_exist_yet_is_judged_by_its_parent() {
        let directory = tempfile::tempdir().unwrap();
        let checks = data_directory(&directory.path().join("a/b"));
        assert_eq!(checks[0].outcome, CheckResult::Ok);
        assert!(checks[0].message.contains("does not exist yet"), "{}", checks[0].message);
    }

    #[test]
    fn a_file_in_place_of_the_directory_fails() {
        let file = tempfile::NamedTempFile::new().unwrap();
        assert_eq!(data_directory(file.path())[0].outcome, CheckResult::Fail);
    }

    #[test]
    fn file_systems_that_lose_data_are_warnings() {
        let check = |name: &str, risk| file_system(FileSystem { name: name.into(), risk });
        assert_eq!(
            check("tmpfs", Some(FileSystemRisk::EndsWithMachine)).outcome,
            CheckResult::Warn
        );
        assert_eq!(check("NFS", Some(FileSystemRisk::Network)).outcome, CheckResult::Warn);
        assert_eq!(check("ext4", None), Check::ok("file_system", "ext4"));
    }

    #[test]
    fn low_limits_say_how_to_raise_them() {
        assert!(open_files(Some(1_024)).message.contains("ulimit -Hn"));
        assert_eq!(open_files(Some(1 << 20)).outcome, CheckResult::Ok);
        assert_eq!(overcommit(2).outcome, CheckResult::Warn);
        assert_eq!(memory_maps(1_000).outcome, CheckResult::Warn);
        assert_eq!(memory(64 << 20).outcome, CheckResult::Warn);
    }

    #[test]
    fn a_clock_in_another_century_fails() {
        assert_eq!(judge_clock(0).outcome, CheckResult::Fail);
        assert_eq!(judge_clock(YEAR_2025_MS).outcome, CheckResult::Ok);
    }
}
