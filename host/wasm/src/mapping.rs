//! Address space from the kernel, and guard pages in it.

use std::fs::File;
use std::io;
use std::ptr::NonNull;
use std::sync::OnceLock;

use rustix::mm::{MapFlags, MprotectFlags, ProtFlags, mmap, mmap_anonymous, mprotect};
use stead_common::os::{self, page_size};

/// Whether the kernel can make single pages of a mapping fault.
pub fn has_guard_pages() -> bool {
    static HAS: OnceLock<bool> = OnceLock::new();
    *HAS.get_or_init(|| {
        // Emulators accept advice that they do not follow, so the page itself is tried.
        Mapping::new(page_size()).is_ok_and(|page| {
            // SAFETY: nobody else knows the page.
            unsafe { page.guard(0) }.is_ok() && faults(page.at(0))
        })
    })
}

/// Whether reading this address would fault. The kernel reads it as a path, and so tells without a signal.
pub fn faults(address: *const u8) -> bool {
    // SAFETY: the kernel checks the address, and writes nothing.
    let refused = unsafe { libc::access(address.cast(), libc::F_OK) } != 0;
    refused && io::Error::last_os_error().raw_os_error() == Some(libc::EFAULT)
}

/// A range of anonymous private memory, unmapped when dropped.
pub struct Mapping {
    base: NonNull<u8>,
    bytes: usize,
}

// SAFETY: a mapping is owned memory, bound to no thread. Its contents are accessed only through raw
// pointers, and only by the owner of that part.
unsafe impl Send for Mapping {}
unsafe impl Sync for Mapping {}

impl Mapping {
    pub fn new(bytes: usize) -> io::Result<Self> {
        Ok(Self { base: os::map(bytes)?, bytes })
    }

    /// Every access faults, until it is allowed.
    pub fn reserve(bytes: usize) -> io::Result<Self> {
        let flags = MapFlags::PRIVATE | MapFlags::NORESERVE;
        // SAFETY: a fresh mapping at an address that the kernel chooses touches nothing else.
        let base =
            unsafe { mmap_anonymous(std::ptr::null_mut(), bytes, ProtFlags::empty(), flags) }?;
        Ok(Self { base: NonNull::new(base.cast()).ok_or(io::ErrorKind::OutOfMemory)?, bytes })
    }

    /// Lets these pages be read and written.
    ///
    /// # Safety
    ///
    /// The range is within the mapping.
    pub unsafe fn allow(&self, offset: usize, bytes: usize) -> io::Result<()> {
        let access = MprotectFlags::READ | MprotectFlags::WRITE;
        // SAFETY: the caller's promise.
        Ok(unsafe { mprotect(self.at(offset).cast(), bytes, access) }?)
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    pub fn at(&self, offset: usize) -> *mut u8 {
        self.base.as_ptr().wrapping_add(offset)
    }

    /// May move the mapping. The contents and the guards stay.
    pub fn grow(&mut self, bytes: usize) -> io::Result<()> {
        // SAFETY: `self` owns exactly this range, and its users ask for the address again after
        // growth.
        self.base = unsafe { os::system().grow(self.base, self.bytes, bytes) }?;
        self.bytes = bytes;
        Ok(())
    }

    /// Puts the beginning of a file in place of these pages. Writes go to copies. The mapping cannot grow afterwards.
    ///
    /// # Safety
    ///
    /// The range is within the mapping, and nobody uses it. The file is that long, and never changes.
    pub unsafe fn overlay(&self, offset: usize, bytes: usize, file: &File) -> io::Result<()> {
        let flags = MapFlags::PRIVATE | MapFlags::NORESERVE | MapFlags::FIXED;
        let access = ProtFlags::READ | ProtFlags::WRITE;
        // SAFETY: the caller's promise.
        unsafe { mmap(self.at(offset).cast(), bytes, access, flags, file, 0) }?;
        Ok(())
    }

    pub fn avoid_huge_pages(&self) {
        os::system().avoid_huge_pages(self.base, self.bytes);
    }

    /// Gives pages back to the kernel, so that they read as zeros. Guards among them stay.
    ///
    /// # Safety
    ///
    /// The range is within the mapping, and nobody uses it.
    pub unsafe fn clear(&self, offset: usize, bytes: usize) -> io::Result<()> {
        // SAFETY: the caller's promise.
        unsafe { os::system().clear(self.at(offset), bytes) }
    }

    /// Makes every access to the page at this offset fault.
    ///
    /// # Safety
    ///
    /// The page is within the mapping, and nobody uses it.
    pub unsafe fn guard(&self, offset: usize) -> io::Result<()> {
        // SAFETY: the caller's promise.
        unsafe { os::system().set_guard(self.at(offset), true) }
    }

    /// Makes a guard a page of zeros again.
    ///
    /// # Safety
    ///
    /// The page is within the mapping.
    pub unsafe fn unguard(&self, offset: usize) -> io::Result<()> {
        // SAFETY: the caller's promise.
        unsafe { os::system().set_guard(self.at(offset), false) }
    }
}

impl Drop for Mapping {
    fn drop(&mut self) {
        // SAFETY: `self` owns exactly this range and is gone after this.
        unsafe { os::unmap(self.base, self.bytes) }
    }
}
