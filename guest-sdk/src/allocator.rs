//! The allocator of a module: lists of free blocks for each size, in front of Rust's own allocator.
//!
//! Most entities hold a few kilobytes, and a command allocates a dozen small values. Rust's allocator
//! takes some hundred instructions for each, and touches two more pages in every instance. Here, a block
//! takes a few instructions, and lies beside the module's static data.
//!
//! A block keeps its size for good. So the blocks come from a pool of a fixed size, and at most that
//! much memory can lie unused.

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::ptr;

/// Blocks have this size, times a power of two. It is their alignment too.
const BLOCK_BYTES_MIN: usize = 16;
const BLOCK_SIZES: usize = 9;
const BLOCK_BYTES_MAX: usize = BLOCK_BYTES_MIN << (BLOCK_SIZES - 1);
const POOL_BYTES: usize = 32 << 10;

/// Ends a list. It is not zero, so the lists are among the data that the host writes into a new instance. A page
/// that is read before it is written costs the kernel twice.
const END: *mut u8 = ptr::dangling_mut();

#[cfg(target_arch = "wasm32")]
#[global_allocator]
static ALLOCATOR: PoolAllocator = {
    static mut POOL: Pool = Pool([0; POOL_BYTES]);
    // SAFETY: nothing else can name `POOL`.
    unsafe { PoolAllocator::new(&raw mut POOL) }
};

// SAFETY: without atomics, a module has one thread.
#[cfg(target_arch = "wasm32")]
unsafe impl Sync for PoolAllocator {}

struct PoolAllocator {
    /// For each size, the block that was freed last. A free block begins with the address of the next one.
    free: [Cell<*mut u8>; BLOCK_SIZES],
    /// From here on, the pool is not divided into blocks yet.
    unused: Cell<*mut u8>,
    pool: *mut u8,
}

#[repr(C, align(16))]
struct Pool([u8; POOL_BYTES]);

/// The smallest blocks that hold so many bytes are `BLOCK_BYTES_MIN << size_class(bytes)` long.
fn size_class(bytes: usize) -> usize {
    (usize::BITS - (bytes.wrapping_sub(1) / BLOCK_BYTES_MIN).leading_zeros()) as usize
}

impl PoolAllocator {
    /// # Safety
    ///
    /// `pool` must belong to this allocator alone, and live as long.
    const unsafe fn new(pool: *mut Pool) -> Self {
        let pool = pool.cast();
        Self { free: [const { Cell::new(END) }; BLOCK_SIZES], unused: Cell::new(pool), pool }
    }

    fn owns(&self, block: *mut u8) -> bool {
        block.addr().wrapping_sub(self.pool.addr()) < POOL_BYTES
    }

    fn take(&self, layout: Layout) -> Option<*mut u8> {
        if layout.size() > BLOCK_BYTES_MAX || layout.align() > BLOCK_BYTES_MIN {
            return None;
        }
        let class = size_class(layout.size());
        let free = self.free.get(class)?;
        let block = free.get();
        if block != END {
            // SAFETY: `dealloc` wrote the address there.
            free.set(unsafe { block.cast::<*mut u8>().read() });
            return Some(block);
        }
        let end = self.unused.get().wrapping_add(BLOCK_BYTES_MIN << class);
        (end <= self.pool.wrapping_add(POOL_BYTES)).then(|| self.unused.replace(end))
    }
}

// SAFETY: a block of the pool is aligned, large enough, and either in use or in one list. Every other
// block comes from `System` and returns to it.
unsafe impl GlobalAlloc for PoolAllocator {
    // Inlined at every allocation, these would make the module much larger.
    #[inline(never)]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        self.take(layout).unwrap_or_else(|| unsafe { System.alloc(layout) })
    }

    #[inline(never)]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        if !self.owns(block) {
            return unsafe { System.dealloc(block, layout) };
        }
        if let Some(free) = self.free.get(size_class(layout.size())) {
            unsafe { block.cast::<*mut u8>().write(free.replace(block)) };
        }
    }

    /// `System` does not touch memory that is new, and so zero.
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        let Some(block) = self.take(layout) else { return unsafe { System.alloc_zeroed(layout) } };
        unsafe { block.write_bytes(0, layout.size()) };
        block
    }

    unsafe fn realloc(&self, block: *mut u8, layout: Layout, bytes: usize) -> *mut u8 {
        if !self.owns(block) {
            return unsafe { System.realloc(block, layout, bytes) };
        }
        if size_class(bytes) == size_class(layout.size()) {
            return block;
        }
        unsafe {
            let moved = self.alloc(Layout::from_size_align_unchecked(bytes, layout.align()));
            if !moved.is_null() {
                ptr::copy_nonoverlapping(block, moved, layout.size().min(bytes));
                self.dealloc(block, layout);
            }
            moved
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::random::split_mix;

    fn allocator() -> PoolAllocator {
        unsafe { PoolAllocator::new(Box::into_raw(Box::new(Pool([0xaa; POOL_BYTES])))) }
    }

    fn layout(bytes: usize) -> Layout {
        Layout::from_size_align(bytes, 1).unwrap()
    }

    #[test]
    fn a_freed_block_is_taken_again_for_its_size() {
        let allocator = allocator();
        unsafe {
            let block = allocator.alloc(layout(17));
            assert_eq!(allocator.realloc(block, layout(17), 32), block);
            allocator.dealloc(block, layout(32));
            assert_ne!(allocator.alloc(layout(16)), block);
            assert_ne!(allocator.alloc(layout(33)), block);
            assert_eq!(allocator.alloc(layout(20)), block);
        }
    }

    #[test]
    fn the_system_serves_what_the_pool_cannot() {
        let allocator = allocator();
        let is_of_pool = |layout| allocator.owns(unsafe { allocator.alloc(layout) });
        assert!(!is_of_pool(layout(BLOCK_BYTES_MAX + 1)));
        assert!(!is_of_pool(Layout::from_size_align(8, 2 * BLOCK_BYTES_MIN).unwrap()));
        assert!((0..POOL_BYTES / BLOCK_BYTES_MAX).all(|_| is_of_pool(layout(BLOCK_BYTES_MAX))));
        assert!(!is_of_pool(layout(1)));
    }

    #[test]
    fn blocks_are_aligned_and_keep_their_contents_in_any_order_of_calls() {
        let has_only = |block: *mut u8, bytes, value| {
            unsafe { std::slice::from_raw_parts(block, bytes) }.iter().all(|byte| *byte == value)
        };
        for mut seed in 0..20 {
            let mut below = |end: usize| split_mix(&mut seed) as usize % end;
            let allocator = allocator();
            let mut held = [None::<(*mut u8, Layout)>; 64];
            for _ in 0..2_000 {
                let (place, bytes_max) = (below(held.len()), 1 << below(14));
                let (tag, bytes) = (place as u8 + 1, 1 + below(bytes_max));
                let (block, align, kept, value) = match held[place].take() {
                    None => {
                        let layout = Layout::from_size_align(bytes, 1 << below(6)).unwrap();
                        (unsafe { allocator.alloc_zeroed(layout) }, layout.align(), bytes, 0)
                    }
                    Some((block, old)) if below(2) == 0 => {
                        let block = unsafe { allocator.realloc(block, old, bytes) };
                        (block, old.align(), old.size().min(bytes), tag)
                    }
                    Some((block, old)) => {
                        assert!(has_only(block, old.size(), tag));
                        unsafe { allocator.dealloc(block, old) };
                        continue;
                    }
                };
                assert!(block.addr().is_multiple_of(align) && has_only(block, kept, value));
                unsafe { block.write_bytes(tag, bytes) };
                held[place] = Some((block, Layout::from_size_align(bytes, align).unwrap()));
            }
        }
    }
}
