//! Rust allocates from the heap of QuickJS, so that an instance has only one.

use std::alloc::{GlobalAlloc, Layout};

/// What `malloc` guarantees. No type of this crate needs more.
const ALIGNMENT: usize = 16;

unsafe extern "C" {
    safe fn malloc(bytes: usize) -> *mut u8;
    fn realloc(old: *mut u8, bytes: usize) -> *mut u8;
    fn free(old: *mut u8);
}

struct Malloc;

#[global_allocator]
static ALLOCATOR: Malloc = Malloc;

// SAFETY: these functions of C have the contract of the trait, up to their alignment.
unsafe impl GlobalAlloc for Malloc {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        if layout.align() <= ALIGNMENT { malloc(layout.size()) } else { std::ptr::null_mut() }
    }

    unsafe fn realloc(&self, old: *mut u8, _: Layout, bytes: usize) -> *mut u8 {
        unsafe { realloc(old, bytes) }
    }

    unsafe fn dealloc(&self, old: *mut u8, _: Layout) {
        unsafe { free(old) }
    }
}
