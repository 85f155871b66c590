//! Small blocks of memory come from mimalloc, and all others from glibc.
//!
//! The commands of a batch free their blocks together, which overflows glibc's caches, and entities that leave scatter its
//! free lists over cold memory. But mimalloc returns memory only while it is in use, so an idle node would keep large buffers.

use std::alloc::{GlobalAlloc, Layout, System};

use mimalloc::MiMalloc;

use crate::limits::{
    HEAP_GROWTH_BYTES, HEAP_KEPT_BYTES_MAX, MAPPED_BUFFER_BYTES_MIN, SMALL_BLOCK_BYTES_MAX,
};

#[global_allocator]
static ALLOCATOR: AllocatorBySize = AllocatorBySize;

struct AllocatorBySize;

fn is_small(size: usize) -> bool {
    size <= SMALL_BLOCK_BYTES_MAX
}

// SAFETY: a block is freed and resized with its present size, so by the allocator that it came from.
unsafe impl GlobalAlloc for AllocatorBySize {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: both have the rules that the caller keeps.
        unsafe {
            if is_small(layout.size()) { MiMalloc.alloc(layout) } else { System.alloc(layout) }
        }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: as in `alloc`.
        unsafe {
            match is_small(layout.size()) {
                true => MiMalloc.alloc_zeroed(layout),
                false => System.alloc_zeroed(layout),
            }
        }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // SAFETY: as in `alloc`.
        unsafe {
            match is_small(layout.size()) {
                true => MiMalloc.dealloc(block, layout),
                false => System.dealloc(block, layout),
            }
        }
    }

    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        // SAFETY: the caller vouches for the new layout too, and a new block does not overlap the old one.
        unsafe {
            match (is_small(layout.size()), is_small(size)) {
                (true, true) => MiMalloc.realloc(block, layout, size),
                (false, false) => System.realloc(block, layout, size),
                _ => {
                    let moved = self.alloc(Layout::from_size_align_unchecked(size, layout.align()));
                    if !moved.is_null() {
                        moved.copy_from_nonoverlapping(block, layout.size().min(size));
                        self.dealloc(block, layout);
                    }
                    moved
                }
            }
        }
    }
}

/// Has glibc return large buffers to the kernel, and grow its heaps in large steps.
///
/// By default it raises its thresholds with each large buffer that is freed. A node would then keep hundreds of
/// megabytes after a burst of large messages.
///
/// # Safety
///
/// The process must not have a second thread yet.
pub unsafe fn configure() {
    // SAFETY: nobody allocates meanwhile. After a failure the defaults stay.
    unsafe {
        libc::mallopt(libc::M_MMAP_THRESHOLD, MAPPED_BUFFER_BYTES_MIN as libc::c_int);
        libc::mallopt(libc::M_TRIM_THRESHOLD, HEAP_KEPT_BYTES_MAX as libc::c_int);
        libc::mallopt(libc::M_TOP_PAD, HEAP_GROWTH_BYTES as libc::c_int);
    }
    // Where they are the system's default, huge pages would make much of mimalloc's reserve resident.
    stead_common::os::system().avoid_all_huge_pages();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_block_keeps_its_bytes_while_it_grows_and_shrinks_past_the_limit() {
        let bytes = |count: usize| (0..count).map(|n| (n % 251) as u8);
        let mut block: Vec<u8> = Vec::new();
        let limit = SMALL_BLOCK_BYTES_MAX;
        for size in [1, limit, limit + 1, 3 * limit, limit + 1, limit, 1] {
            block.truncate(size);
            block.reserve_exact(size - block.len());
            block.extend(bytes(size).skip(block.len()));
            block.shrink_to_fit();
            assert!(block.capacity() == size && block.iter().copied().eq(bytes(size)), "{size}");
        }
    }
}
