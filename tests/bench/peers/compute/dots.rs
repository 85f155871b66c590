//! The dot products of `work.mjs`, for a .wasm file that `compiled.mjs` imports.

#![no_std]

const DIMENSIONS: usize = 64;

/// The query, and then the documents.
static mut VECTORS: [[f64; DIMENSIONS]; 101] = [[0.0; DIMENSIONS]; 101];

#[unsafe(no_mangle)]
extern "C" fn vectors() -> *mut f64 {
    (&raw mut VECTORS).cast()
}

#[unsafe(no_mangle)]
extern "C" fn best_score(vectors: &[[f64; DIMENSIONS]; 101]) -> f64 {
    let [query, documents @ ..] = vectors;
    let scores = documents.iter().map(|it| it.iter().zip(query).map(|(a, b)| a * b).sum());
    scores.fold(f64::MIN, f64::max)
}

#[panic_handler]
fn panic(_: &core::panic::PanicInfo) -> ! {
    core::arch::wasm32::unreachable()
}
