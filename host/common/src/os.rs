//! The calls that differ between operating systems. No other module of the host uses a feature that only Linux has.
//!
//! The methods of [`OperatingSystem`] are the portable way, which macOS takes. Linux replaces those that it does better.
//! Tests take the portable way on Linux too, by the variable [`PORTABLE`].

#[cfg(target_os = "linux")]
mod cgroups;
#[cfg(target_os = "linux")]
mod linux;
#[cfg(target_os = "macos")]
mod macos;
#[cfg(test)]
mod tests;

use std::io;
use std::os::fd::BorrowedFd;
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::ptr::NonNull;
use std::time::Duration;

use rustix::mm::{MapFlags, ProtFlags, mmap_anonymous, munmap};
pub use rustix::param::page_size;
use rustix::time::ClockId;

use crate::limits::CHILD_WATCH_EVERY;

pub const PORTABLE: &str = "STEAD_TEST_PORTABLE";

/// The file with the certificates that the system trusts.
pub const TRUSTED_CERTIFICATES: &str = match cfg!(target_os = "macos") {
    true => "/etc/ssl/cert.pem",
    false => "/etc/ssl/certs/ca-certificates.crt",
};

pub fn system() -> &'static dyn OperatingSystem {
    #[cfg(target_os = "linux")]
    {
        static IS_PORTABLE: std::sync::LazyLock<bool> =
            std::sync::LazyLock::new(|| std::env::var_os(PORTABLE).is_some_and(|set| set == "1"));
        if *IS_PORTABLE { &Posix } else { &linux::Linux }
    }
    #[cfg(target_os = "macos")]
    return &macos::MacOs;
    #[cfg(not(any(target_os = "linux", target_os = "macos")))]
    &Posix
}

#[cfg(not(target_os = "macos"))]
struct Posix;

#[cfg(not(target_os = "macos"))]
impl OperatingSystem for Posix {}

pub struct FileSystem {
    pub name: String,
    pub risk: Option<FileSystemRisk>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileSystemRisk {
    /// Locks and syncs may not hold.
    Network,
    EndsWithMachine,
    EndsWithContainer,
}

/// A place for Unix sockets, until it is dropped.
pub struct SocketDirectory {
    path: PathBuf,
    is_on_disk: bool,
}

impl SocketDirectory {
    pub fn path(&self) -> &Path {
        &self.path
    }
}

impl Drop for SocketDirectory {
    fn drop(&mut self) {
        if self.is_on_disk {
            let _ = std::fs::remove_dir_all(&self.path);
        }
    }
}

pub trait OperatingSystem: Sync {
    /// For the log.
    fn name(&self) -> &'static str {
        "portable"
    }

    /// Makes a mapping of [`map`] larger, and may move it. If it fails, the mapping stays as it is.
    ///
    /// # Safety
    ///
    /// The caller owns exactly this mapping, and nobody uses it meanwhile.
    unsafe fn grow(&self, base: NonNull<u8>, old: usize, new: usize) -> io::Result<NonNull<u8>> {
        let moved = map(new)?;
        // SAFETY: the caller's promise. The new mapping is apart from the old one, and larger.
        unsafe {
            let from = std::slice::from_raw_parts(base.as_ptr(), old);
            copy_without_zeros(from, std::slice::from_raw_parts_mut(moved.as_ptr(), old));
            unmap(base, old);
        }
        Ok(moved)
    }

    /// Gives pages back to the kernel, so that they read as zeros. Guards among them stay.
    ///
    /// # Safety
    ///
    /// The pages are within a mapping of [`map`], and nobody uses them.
    unsafe fn clear(&self, start: *mut u8, bytes: usize) -> io::Result<()> {
        // Elsewhere than on Linux, no advice to the kernel promises zeros. New pages do.
        // SAFETY: the caller's promise.
        unsafe { mmap_anonymous(start.cast(), bytes, READ_WRITE, PRIVATE | MapFlags::FIXED) }?;
        Ok(())
    }

    /// Makes every access to this page fault, or makes it a page of zeros again. Takes no mapping of its own.
    ///
    /// # Safety
    ///
    /// The page is within a mapping of [`map`], and nobody uses it.
    unsafe fn set_guard(&self, _page: *mut u8, _is_guard: bool) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn avoid_huge_pages(&self, _base: NonNull<u8>, _bytes: usize) {}

    /// The same for all memory of this process.
    fn avoid_all_huge_pages(&self) {}

    /// How many of these pages are in memory or swapped out. `first` counts pages from address 0.
    fn touched_pages(&self, first: usize, pages: usize) -> Option<usize> {
        let mut states = vec![0_u8; pages];
        let start = std::ptr::without_provenance_mut::<libc::c_void>(first * page_size());
        // SAFETY: the kernel checks the range, and writes one byte for each page.
        let result =
            unsafe { libc::mincore(start, pages * page_size(), states.as_mut_ptr().cast()) };
        // In memory; on macOS also compressed.
        (result == 0).then(|| states.iter().filter(|state| **state & 0x21 != 0).count())
    }

    /// How many of these pages of a private mapping of a file were written, and so are copies.
    fn copied_pages(&self, _first: usize, _pages: usize) -> Option<usize> {
        None
    }

    fn machine_bytes(&self) -> Option<u64> {
        // SAFETY: it only returns a number.
        let pages = u64::try_from(unsafe { libc::sysconf(libc::_SC_PHYS_PAGES) }).ok()?;
        Some(pages * page_size() as u64)
    }

    /// The lowest limit of memory that applies to the process, and whether other containers may share it.
    fn container_bytes(&self) -> Option<(u64, bool)> {
        None
    }

    /// The memory of this process that the kernel cannot take back.
    fn used_bytes(&self) -> Option<u64> {
        None
    }

    /// The memory that programs can still get without swapping.
    fn available_bytes(&self) -> Option<u64> {
        None
    }

    /// A setting of Linux's virtual memory, such as `max_map_count`.
    fn memory_setting(&self, _name: &str) -> Option<u64> {
        None
    }

    /// Ends this process if it takes more than `bytes`, or reserves more than `address_bytes` where that can be limited.
    fn limit_own_memory(&self, bytes: u64, _address_bytes: u64) -> io::Result<()> {
        // macOS refuses a limit below the address space that it has reserved itself. The peak may begin at the parent's.
        let max = peak_bytes().saturating_add(bytes);
        let watch = move || {
            while peak_bytes() <= max {
                std::thread::sleep(CHILD_WATCH_EVERY);
            }
            let _ = rustix::process::kill_process(
                rustix::process::getpid(),
                rustix::process::Signal::KILL,
            );
        };
        std::thread::Builder::new().name("memory".into()).spawn(watch).map(drop)
    }

    /// Blocks until the process that reads the standard output has ended. False if that cannot be known.
    fn wait_until_orphaned(&self) -> bool {
        let parent = rustix::process::getppid();
        while rustix::process::getppid() == parent {
            std::thread::sleep(CHILD_WATCH_EVERY);
        }
        true
    }

    /// Lets other threads go first. `nice` would slow the whole process elsewhere than on Linux.
    fn lower_thread_priority(&self, _nice: i32) {}

    /// A monotonic clock that goes on while the machine sleeps. On macOS this one does.
    fn boot_clock(&self) -> ClockId {
        ClockId::Monotonic
    }

    /// Differs between machines, and after each start of a machine.
    fn boot_id(&self) -> Option<Vec<u8>> {
        None
    }

    /// How many files the kernel lets a process open, whatever its limit says.
    fn open_files_max(&self) -> Option<u64> {
        None
    }

    /// Whether, with `SO_REUSEADDR`, one socket may have a port on all addresses while another has it on one.
    fn ports_can_overlap(&self) -> bool {
        !cfg!(target_os = "linux")
    }

    /// The device and the inode.
    fn file_id(&self, path: &Path) -> io::Result<(u64, u64)> {
        std::fs::metadata(path).map(|metadata| (metadata.dev(), metadata.ino()))
    }

    fn file_system(&self, _path: &Path) -> Option<FileSystem> {
        None
    }

    /// The process that has locked this file for writing, and has written its own number into it.
    fn lock_holder(&self, file: &Path) -> Option<u32> {
        // To try the lock would keep a host from starting at that moment.
        let pid: u32 = std::fs::read_to_string(file).ok()?.trim().parse().ok()?;
        let process = rustix::process::Pid::from_raw(i32::try_from(pid).ok()?)?;
        (rustix::process::test_kill_process(process) != Err(rustix::io::Errno::SRCH)).then_some(pid)
    }

    /// `name` must be random. Others may find the sockets, so their users check who connects.
    fn socket_directory(&self, name: &str) -> io::Result<SocketDirectory> {
        // The path of a socket has at most 103 bytes, which leaves no room for a long `$TMPDIR`.
        let path = Path::new("/tmp").join(name);
        std::fs::DirBuilder::new().mode(0o700).create(&path)?;
        Ok(SocketDirectory { path, is_on_disk: true })
    }

    /// Limits how long sent data may stay unacknowledged. Like libpq, does nothing where the system cannot.
    fn set_tcp_user_timeout(&self, _socket: BorrowedFd<'_>, _timeout: Duration) -> io::Result<()> {
        Ok(())
    }
}

const READ_WRITE: ProtFlags = ProtFlags::READ.union(ProtFlags::WRITE);
const PRIVATE: MapFlags = MapFlags::PRIVATE.union(MapFlags::NORESERVE);

/// Zeroed private memory. Untouched pages cost nothing.
pub fn map(bytes: usize) -> io::Result<NonNull<u8>> {
    // SAFETY: a fresh mapping at an address that the kernel chooses touches nothing else.
    let base = unsafe { mmap_anonymous(std::ptr::null_mut(), bytes, READ_WRITE, PRIVATE) }?;
    Ok(NonNull::new(base.cast()).ok_or(io::ErrorKind::OutOfMemory)?)
}

/// # Safety
///
/// The caller owns exactly this mapping, and does not use it again.
pub unsafe fn unmap(base: NonNull<u8>, bytes: usize) {
    // SAFETY: the caller's promise.
    if let Err(error) = unsafe { munmap(base.as_ptr().cast(), bytes) } {
        tracing::error!(%error, bytes, "cannot unmap a linear memory");
    }
}

/// Copies into new memory. Pages that are left out stay untouched, and so cost nothing.
pub fn copy_without_zeros(from: &[u8], to: &mut [u8]) {
    const ZEROS: [u8; 4096] = [0; 4096];
    for (from, to) in from.chunks(ZEROS.len()).zip(to.chunks_mut(ZEROS.len())) {
        if from != ZEROS {
            to.copy_from_slice(from);
        }
    }
}

/// The most memory that this process has had.
fn peak_bytes() -> u64 {
    // SAFETY: zeros are a valid `rusage`, which the kernel fills.
    let usage = unsafe {
        let mut usage: libc::rusage = std::mem::zeroed();
        libc::getrusage(libc::RUSAGE_SELF, &mut usage);
        usage
    };
    let unit = if cfg!(target_os = "macos") { 1 } else { 1024 };
    u64::try_from(usage.ru_maxrss).unwrap_or_default() * unit
}
