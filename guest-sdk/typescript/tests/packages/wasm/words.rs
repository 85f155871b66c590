//! Rust without a library or bindings: numbers, and bytes in the exported memory.

// sample: words
#![no_std]

static mut TEXT: [u8; 4096] = [0; 4096];

#[unsafe(no_mangle)]
extern "C" fn text() -> *mut u8 {
    (&raw mut TEXT).cast()
}

#[unsafe(no_mangle)]
unsafe extern "C" fn count_words(text: *const u8, length: usize) -> usize {
    let text = unsafe { core::slice::from_raw_parts(text, length) };
    str::from_utf8(text).unwrap().split_whitespace().count()
}

#[panic_handler]
fn panic(_: &core::panic::PanicInfo) -> ! {
    core::arch::wasm32::unreachable()
}
// sample: end
