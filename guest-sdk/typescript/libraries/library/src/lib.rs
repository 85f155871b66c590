//! Makes a function the entry of a library that the TypeScript engine calls.
//!
//! A library is a core module without imports. It has its own memory, so bytes pass a word at a time:
//! each argument is its length, and then its bytes, filled up to whole words. The first argument names
//! the operation. The other side is `engine/src/library.rs`.

use std::cell::RefCell;
use std::vec;

/// An error becomes the message of an `Error` in JavaScript.
pub type Handler = fn(operation: &str, arguments: &[&[u8]]) -> Result<Vec<u8>, String>;

thread_local! {
    static INPUT: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
    static OUTPUT: RefCell<vec::IntoIter<u8>> = RefCell::default();
}

/// Exports a [`Handler`].
#[macro_export]
macro_rules! export {
    ($handler:path) => {
        const _: () = {
            #[unsafe(export_name = "put")]
            extern "C" fn stead_put(word: u64) {
                $crate::put(word);
            }

            #[unsafe(export_name = "run")]
            extern "C" fn stead_run() -> u64 {
                $crate::run($handler)
            }

            #[unsafe(export_name = "take")]
            extern "C" fn stead_take() -> u64 {
                $crate::take()
            }
        };
    };
}

#[doc(hidden)]
pub fn put(word: u64) {
    INPUT.with_borrow_mut(|input| input.extend(word.to_le_bytes()));
}

/// Twice the length of the result, plus one for an error.
#[doc(hidden)]
pub fn run(handler: Handler) -> u64 {
    let input = INPUT.take();
    let (mut arguments, mut rest) = (Vec::new(), input.as_slice());
    while let Some((length, after)) = rest.split_first_chunk() {
        let length = u64::from_le_bytes(*length) as usize;
        arguments.push(&after[..length]);
        rest = &after[length.next_multiple_of(8)..];
    }
    let result = handler(&String::from_utf8_lossy(arguments[0]), &arguments[1..]);
    let has_failed = result.is_err();
    let output = result.unwrap_or_else(String::into_bytes);
    let status = (output.len() as u64) << 1 | u64::from(has_failed);
    OUTPUT.set(output.into_iter());
    status
}

#[doc(hidden)]
pub fn take() -> u64 {
    let mut word = [0; 8];
    OUTPUT.with_borrow_mut(|output| word.iter_mut().zip(output).for_each(|(to, byte)| *to = byte));
    u64::from_le_bytes(word)
}
