//! Rust allocates from the heap of QuickJS, so that an instance has only one.

use std::alloc::{GlobalAlloc, Layout};
use std::ffi::c_void;

/// What `malloc` guarantees. No type of this crate needs more.
const ALIGNMENT: usize = 16;

unsafe extern "C" {
    pub safe fn malloc(bytes: usize) -> *mut c_void;
    pub safe fn calloc(count: usize, bytes: usize) -> *mut c_void;
    pub fn realloc(old: *mut c_void, bytes: usize) -> *mut c_void;
    pub fn free(old: *mut c_void);
    /// 0 for null.
    pub fn malloc_usable_size(block: *mut c_void) -> usize;
}

struct Malloc;

#[global_allocator]
static ALLOCATOR: Malloc = Malloc;

// SAFETY: these functions of C have the contract of the trait, up to their alignment.
unsafe impl GlobalAlloc for Malloc {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        if layout.align() <= ALIGNMENT {
            malloc(layout.size()).cast()
        } else {
            std::ptr::null_mut()
        }
    }

    unsafe fn realloc(&self, old: *mut u8, _: Layout, bytes: usize) -> *mut u8 {
        unsafe { realloc(old.cast(), bytes) }.cast()
    }

    unsafe fn dealloc(&self, old: *mut u8, _: Layout) {
        unsafe { free(old.cast()) }
    }
}
