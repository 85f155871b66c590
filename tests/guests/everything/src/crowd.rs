//! Fills shared instances, so that the host discards the run of a command and repeats it.

use std::cell::RefCell;
use std::hint::black_box;

thread_local! {
    /// The entity whose command was the first in this instance.
    static FIRST: RefCell<Option<String>> = const { RefCell::new(None) };
}

/// A third of the commands ask for more memory than there is, unless only their entity has run here.
pub fn crowd(id: &str, words: &str) {
    let has_neighbour = FIRST.with_borrow_mut(|first| first.get_or_insert_with(|| id.into()) != id);
    if has_neighbour && words.bytes().map(u32::from).sum::<u32>() % 3 == 1 {
        black_box(Vec::<u8>::with_capacity(128 << 20));
    }
}
