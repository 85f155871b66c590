//! Random bytes that nobody can predict.

use crate::context::Context;
use crate::random::split_mix;

/// Generated from `wasi.wit`, as `tests/bindings.rs` says. With WASI, the C library declares
/// this interface, and the linker refuses a second declaration that has fewer functions.
#[cfg(all(target_arch = "wasm32", not(target_os = "wasi")))]
#[allow(clippy::all, unused)]
mod bindings {
    include!("bindings.rs");
}

impl<E> Context<E> {
    /// Random bytes that are fit for keys and tokens: `let token: [u8; 16] = ctx.random_bytes();`.
    /// Put them into an event if the state needs them. One call of the host has at most 64 KiB.
    pub fn random_bytes<const N: usize>(&self) -> [u8; N] {
        let mut bytes = [0; N];
        for chunk in bytes.chunks_mut(16) {
            let words = [secret_word(), secret_word()];
            assert!(!follow_from_a_seed(words), "this host has no secure random bytes; update it");
            chunk.copy_from_slice(&words.map(u64::to_le_bytes).as_flattened()[..chunk.len()]);
        }
        bytes
    }
}

#[cfg(all(target_arch = "wasm32", not(target_os = "wasi")))]
use bindings::wasi::random::random::get_random_u64 as secret_word;

#[cfg(target_os = "wasi")]
fn secret_word() -> u64 {
    unsafe extern "C" {
        fn getentropy(bytes: *mut u8, length: usize) -> i32;
    }
    let mut bytes = [0; 8];
    // SAFETY: it writes to `bytes` only.
    let status = unsafe { getentropy(bytes.as_mut_ptr(), bytes.len()) };
    assert!(status == 0, "the host gives no random bytes");
    u64::from_be_bytes(bytes)
}

/// Only tests run outside WebAssembly.
#[cfg(not(target_arch = "wasm32"))]
fn secret_word() -> u64 {
    std::hash::BuildHasher::hash_one(&std::hash::RandomState::new(), ())
}

/// An older host gives the numbers of `split_mix`, with their bytes in reverse.
fn follow_from_a_seed(words: [u64; 2]) -> bool {
    let [mut z, next] = words.map(u64::swap_bytes);
    z = (z ^ (z >> 31) ^ (z >> 62)).wrapping_mul(0x3196_42b2_d24d_8ec3);
    z = (z ^ (z >> 27) ^ (z >> 54)).wrapping_mul(0x96de_1b17_3f11_9089);
    split_mix(&mut (z ^ (z >> 30) ^ (z >> 60))) == next
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::context::Invocation;

    #[test]
    fn random_bytes_do_not_follow_from_the_seed() {
        let draw = || Context::<()>::new(Invocation::default()).random_bytes::<21>();
        assert_ne!(draw()[16..], draw()[16..]);
    }

    #[test]
    fn the_numbers_of_an_older_host_are_recognised() {
        let mut seed = 7;
        let [a, b, c] = [(); 3].map(|()| split_mix(&mut seed).swap_bytes());
        assert!(follow_from_a_seed([a, b]) && follow_from_a_seed([b, c]));
        assert!(!follow_from_a_seed([a, c]));
    }
}
