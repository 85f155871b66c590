//! Counts the memory that QuickJS takes, to collect garbage in time.
//!
//! On this target QuickJS counts only its small blocks. So a few objects in a cycle could keep buffers until memory runs out.

use std::cell::Cell;
use std::ffi::c_void;
use std::ptr::null_mut;

use rquickjs_sys::{self as q, size_t};

use crate::allocator::{calloc, free, malloc, malloc_usable_size, realloc};

/// The growth of the heap after which garbage is collected: when a call has ended, and during one, whose buffers may be brief.
const GROWTH_AFTER_CALL_BYTES: usize = 4 << 20;
const GROWTH_DURING_CALL_BYTES: usize = 16 << 20;

// In `quickjs/cycles.c`.
unsafe extern "C" {
    fn stead_set_old_objects_aside(runtime: *mut q::JSRuntime);
    fn stead_collect_young_objects(runtime: *mut q::JSRuntime);
    fn stead_collect_at_most_once(runtime: *mut q::JSRuntime, has_collected: &mut bool);
}

thread_local! {
    static RUNTIME: Cell<*mut q::JSRuntime> = const { Cell::new(null_mut()) };
    static AFTER_CALL: Growth = const { Growth(Cell::new(0)) };
    static DURING_CALL: Growth = const { Growth(Cell::new(0)) };
}

/// Bytes above the heap's lowest size since it was last taken.
struct Growth(Cell<usize>);

impl Growth {
    fn note(&self, freed: usize, taken: usize) {
        self.0.set(self.0.get().saturating_add(taken).saturating_sub(freed));
    }

    fn take_if_over(&self, bytes: usize) -> bool {
        self.0.get() > bytes && self.0.take() > 0
    }
}

/// Returns the block, which is new or null.
fn counted(freed: usize, block: *mut c_void) -> *mut c_void {
    // SAFETY: it comes from the same allocator.
    let taken = unsafe { malloc_usable_size(block) };
    AFTER_CALL.with(|growth| growth.note(freed, taken));
    DURING_CALL.with(|growth| {
        growth.note(freed, taken);
        if growth.take_if_over(GROWTH_DURING_CALL_BYTES) {
            // SAFETY: a runtime takes less to start. It collects before it makes its next object.
            unsafe { q::JS_SetGCThreshold(RUNTIME.get(), 0) };
        }
    });
    block
}

unsafe extern "C" fn js_malloc(_: *mut c_void, bytes: size_t) -> *mut c_void {
    counted(0, malloc(bytes as _))
}

unsafe extern "C" fn js_calloc(_: *mut c_void, count: size_t, bytes: size_t) -> *mut c_void {
    counted(0, calloc(count as _, bytes as _))
}

unsafe extern "C" fn js_realloc(_: *mut c_void, old: *mut c_void, bytes: size_t) -> *mut c_void {
    // SAFETY: QuickJS passes a block of these functions.
    let (before, block) = unsafe { (malloc_usable_size(old), realloc(old, bytes as _)) };
    if block.is_null() { block } else { counted(before, block) }
}

unsafe extern "C" fn js_free(_: *mut c_void, old: *mut c_void) {
    // SAFETY: as in `js_realloc`.
    unsafe {
        counted(malloc_usable_size(old), null_mut());
        free(old);
    }
}

pub fn new_runtime() -> *mut q::JSRuntime {
    let functions = q::JSMallocFunctions {
        js_calloc: Some(js_calloc),
        js_malloc: Some(js_malloc),
        js_free: Some(js_free),
        js_realloc: Some(js_realloc),
        js_malloc_usable_size: None,
    };
    // SAFETY: QuickJS copies the functions.
    RUNTIME.set(unsafe { q::JS_NewRuntime2(&functions, null_mut()) });
    RUNTIME.get()
}

pub fn collect_garbage() {
    // SAFETY: the runtime is never freed.
    unsafe { q::JS_RunGC(RUNTIME.get()) };
    AFTER_CALL.with(|growth| growth.0.set(0));
}

/// Runs the code, and then frees the cycles of garbage among the objects that it has made.
pub fn without_leftovers<T>(code: impl FnOnce() -> T) -> T {
    // SAFETY: the runtime is never freed.
    unsafe { stead_set_old_objects_aside(RUNTIME.get()) };
    let result = code();
    // SAFETY: as above.
    unsafe { stead_collect_young_objects(RUNTIME.get()) };
    result
}

/// A parser calls this before each object that it makes, because it makes no garbage.
pub fn collect_at_most_once(has_collected: &mut bool) {
    // SAFETY: the runtime is never freed.
    unsafe { stead_collect_at_most_once(RUNTIME.get(), has_collected) };
}

pub fn end_call() {
    if AFTER_CALL.with(|growth| growth.take_if_over(GROWTH_AFTER_CALL_BYTES)) {
        collect_garbage();
    }
}
