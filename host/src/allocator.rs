//! Has glibc's allocator return large buffers to the kernel.
//!
//! By default it raises its thresholds with each large buffer that is freed. A node would then keep hundreds of
//! megabytes after a burst of large messages.

/// Buffers of this size have a mapping of their own.
const MAPPED_BYTES_MIN: libc::c_int = 1 << 20;
/// Free memory that stays at the end of each heap.
const KEPT_BYTES_MAX: libc::c_int = 8 << 20;

/// # Safety
///
/// The process must not have a second thread yet.
pub unsafe fn configure() {
    // SAFETY: nobody allocates meanwhile. After a failure the defaults stay.
    unsafe {
        libc::mallopt(libc::M_MMAP_THRESHOLD, MAPPED_BYTES_MIN);
        libc::mallopt(libc::M_TRIM_THRESHOLD, KEPT_BYTES_MAX);
    }
}
