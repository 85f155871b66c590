//! Linux replaces the portable calls for which it has better ones.

use std::fs::File;
use std::io;
use std::os::fd::{AsRawFd, BorrowedFd};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::ptr::NonNull;
use std::sync::OnceLock;
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, poll};
use rustix::fs::{AtFlags, CWD, StatxFlags, makedev, statx};
use rustix::io::Errno;
use rustix::mm::{Advice, MremapFlags, madvise, mremap};
use rustix::process::{Resource, Rlimit, setrlimit};
use rustix::time::ClockId;

use crate::limits::KIB;
use crate::os::cgroups::{self, field};
use crate::os::{FileSystem, FileSystemRisk, OperatingSystem, Posix, SocketDirectory, page_size};

/// Advice that Linux has since 6.13. It marks pages in the page table, and so needs no mapping.
const MADV_GUARD_INSTALL: libc::c_int = 102;
const MADV_GUARD_REMOVE: libc::c_int = 103;

pub struct Linux;

/// `/proc/self/pagemap` has a number for each page: bit 63 says that it is in memory, bit 62 that it is swapped out, and
/// bit 61 that it is a file's.
fn count_pages(first: usize, pages: usize, counts: impl Fn(u64) -> bool) -> Option<usize> {
    static PAGE_MAP: OnceLock<Option<File>> = OnceLock::new();
    const ENTRY_BYTES: usize = 8;
    let map = PAGE_MAP.get_or_init(|| File::open("/proc/self/pagemap").ok()).as_ref()?;
    let mut buffer = [0; 512 * ENTRY_BYTES];
    let (mut at, end, mut counted) = (first, first + pages, 0);
    while at < end {
        let wanted = (end - at).min(buffer.len() / ENTRY_BYTES) * ENTRY_BYTES;
        let read = map.read_at(&mut buffer[..wanted], (at * ENTRY_BYTES) as u64).ok()?;
        let entries = buffer[..read].as_chunks::<ENTRY_BYTES>().0;
        if entries.is_empty() {
            return None;
        }
        counted += entries.iter().filter(|entry| counts(u64::from_ne_bytes(**entry))).count();
        at += entries.len();
    }
    Some(counted)
}

impl OperatingSystem for Linux {
    fn name(&self) -> &'static str {
        "Linux"
    }

    unsafe fn grow(&self, base: NonNull<u8>, old: usize, new: usize) -> io::Result<NonNull<u8>> {
        // SAFETY: the caller's promise.
        let moved = unsafe { mremap(base.as_ptr().cast(), old, new, MremapFlags::MAYMOVE) }?;
        Ok(NonNull::new(moved.cast()).ok_or(io::ErrorKind::OutOfMemory)?)
    }

    unsafe fn clear(&self, start: *mut u8, bytes: usize) -> io::Result<()> {
        // SAFETY: the caller's promise.
        Ok(unsafe { madvise(start.cast(), bytes, Advice::LinuxDontNeed) }?)
    }

    unsafe fn set_guard(&self, page: *mut u8, is_guard: bool) -> io::Result<()> {
        let advice = if is_guard { MADV_GUARD_INSTALL } else { MADV_GUARD_REMOVE };
        // SAFETY: the caller's promise.
        checked(unsafe { libc::madvise(page.cast(), page_size(), advice) })
    }

    /// Kernels without huge pages refuse the advice and do not need it.
    fn avoid_huge_pages(&self, base: NonNull<u8>, bytes: usize) {
        // SAFETY: this advice changes no contents.
        if let Err(error) = unsafe { madvise(base.as_ptr().cast(), bytes, Advice::LinuxNoHugepage) }
        {
            tracing::debug!(%error, "the kernel does not take advice on huge pages");
        }
    }

    fn avoid_all_huge_pages(&self) {
        let [yes, unused]: [libc::c_ulong; 2] = [1, 0];
        // SAFETY: this setting changes no contents. After a failure the default stays.
        unsafe { libc::prctl(libc::PR_SET_THP_DISABLE, yes, unused, unused, unused) };
    }

    fn touched_pages(&self, first: usize, pages: usize) -> Option<usize> {
        count_pages(first, pages, |entry| entry >> 62 != 0)
    }

    fn copied_pages(&self, first: usize, pages: usize) -> Option<usize> {
        count_pages(first, pages, |entry| entry >> 62 != 0 && entry >> 61 & 1 == 0)
    }

    fn machine_bytes(&self) -> Option<u64> {
        // Containers may show their own size here.
        size("/proc/meminfo", "MemTotal:")
    }

    fn container_bytes(&self) -> Option<(u64, bool)> {
        cgroups::lowest_limit(Path::new("/"), self.machine_bytes())
    }

    fn used_bytes(&self) -> Option<u64> {
        size("/proc/self/status", "RssAnon:")
    }

    fn available_bytes(&self) -> Option<u64> {
        size("/proc/meminfo", "MemAvailable:")
    }

    fn memory_setting(&self, name: &str) -> Option<u64> {
        field(&Path::new("/proc/sys/vm").join(name), "")
    }

    /// `bytes` limits what the process can write to: each thread reserves far more than it uses. If memory runs out all
    /// the same, Linux kills this process first.
    fn limit_own_memory(&self, bytes: u64, address_bytes: u64) -> io::Result<()> {
        let at_most = |max| Rlimit { current: Some(max), maximum: Some(max) };
        // Either may be forbidden. The limit of the address space remains then.
        let _ = setrlimit(Resource::Data, at_most(bytes));
        let _ = std::fs::write("/proc/self/oom_score_adj", "1000");
        Ok(setrlimit(Resource::As, at_most(address_bytes))?)
    }

    /// `PR_SET_PDEATHSIG` would not do: it sends its signal when the thread ends that started this process.
    fn wait_until_orphaned(&self) -> bool {
        let stdout = io::stdout();
        loop {
            // `poll` always reports errors, without being asked for them.
            let mut pipe = [PollFd::new(&stdout, PollFlags::empty())];
            match poll(&mut pipe, None) {
                Ok(_) => return pipe[0].revents().contains(PollFlags::ERR),
                Err(Errno::INTR) => {}
                Err(_) => return false,
            }
        }
    }

    fn lower_thread_priority(&self, nice: i32) {
        // Without it, the other threads would only be slower.
        let _ = rustix::process::nice(nice);
    }

    fn boot_clock(&self) -> ClockId {
        ClockId::Boottime
    }

    fn boot_id(&self) -> Option<Vec<u8>> {
        std::fs::read("/proc/sys/kernel/random/boot_id").ok()
    }

    fn file_id(&self, path: &Path) -> io::Result<(u64, u64)> {
        // Once the times of a file were asked for, Linux records the time of its next write, at a cost.
        match statx(CWD, path, AtFlags::empty(), StatxFlags::INO) {
            Ok(found) => Ok((makedev(found.stx_dev_major, found.stx_dev_minor), found.stx_ino)),
            // Some sandboxes have no statx.
            Err(_) => Posix.file_id(path),
        }
    }

    fn file_system(&self, path: &Path) -> Option<FileSystem> {
        Some(file_system(rustix::fs::statfs(path).ok()?.f_type as u32))
    }

    fn lock_holder(&self, file: &Path) -> Option<u32> {
        let (_, inode) = self.file_id(file).ok()?;
        let locks = std::fs::read_to_string("/proc/locks").ok()?;
        locks.lines().filter_map(write_lock).find(|lock| lock.1 == inode).map(|(pid, _)| pid)
    }

    fn socket_directory(&self, name: &str) -> io::Result<SocketDirectory> {
        // The zero byte puts the name into the abstract namespace, which needs no writable disk.
        Ok(SocketDirectory { path: format!("\0{name}").into(), is_on_disk: false })
    }

    fn set_tcp_user_timeout(&self, socket: BorrowedFd<'_>, timeout: Duration) -> io::Result<()> {
        let millis = libc::c_int::try_from(timeout.as_millis()).unwrap_or(libc::c_int::MAX);
        let (value, length) = ((&raw const millis).cast(), size_of_val(&millis) as libc::socklen_t);
        let (level, name) = (libc::IPPROTO_TCP, libc::TCP_USER_TIMEOUT);
        // SAFETY: the kernel reads `length` bytes of `value`.
        checked(unsafe { libc::setsockopt(socket.as_raw_fd(), level, name, value, length) })
    }
}

fn checked(result: libc::c_int) -> io::Result<()> {
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

fn size(file: &str, name: &str) -> Option<u64> {
    field(Path::new(file), name).map(|kib| kib * KIB as u64)
}

/// `magic` is from `statfs(2)`.
fn file_system(magic: u32) -> FileSystem {
    let network = Some(FileSystemRisk::Network);
    let (name, risk) = match magic {
        0x6969 => ("NFS", network),
        0xff53_4d42 | 0xfe53_4d42 | 0x517b => ("SMB", network),
        0x00c3_6400 => ("CephFS", network),
        0x0102_1997 => ("9p", network),
        0x6573_5546 => ("FUSE", network),
        0x0102_1994 => ("tmpfs", Some(FileSystemRisk::EndsWithMachine)),
        0x794c_7630 => ("overlayfs", Some(FileSystemRisk::EndsWithContainer)),
        0xef53 => ("ext4", None),
        0x5846_5342 => ("XFS", None),
        0x9123_683e => ("Btrfs", None),
        0x2fc1_2fc1 => ("ZFS", None),
        other => return FileSystem { name: format!("type {other:#x}"), risk: None },
    };
    FileSystem { name: name.into(), risk }
}

/// Reads `1: FLOCK  ADVISORY  WRITE 30580 fe:00:5996547 0 EOF`.
fn write_lock(line: &str) -> Option<(u32, u64)> {
    let mut words = line.split_whitespace().skip(3);
    if words.next()? != "WRITE" {
        return None;
    }
    let pid = words.next()?.parse().ok()?;
    let inode = words.next()?.rsplit(':').next()?.parse().ok()?;
    Some((pid, inode))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lock_lines_of_the_kernel_are_read() {
        let line = "1: FLOCK  ADVISORY  WRITE 30580 fe:00:5996547 0 EOF";
        assert_eq!(write_lock(line), Some((30580, 5_996_547)));
        assert_eq!(write_lock("3: FLOCK  ADVISORY  READ 30564 fe:00:10133512 0 EOF"), None);
        assert_eq!(write_lock("1: -> FLOCK"), None);
        assert_eq!(write_lock(""), None);
    }

    #[test]
    fn file_systems_that_lose_data_are_known() {
        assert_eq!(file_system(0x0102_1994).risk, Some(FileSystemRisk::EndsWithMachine));
        assert_eq!(file_system(0x6969).risk, Some(FileSystemRisk::Network));
        assert_eq!(file_system(0xef53).risk, None);
    }
}
