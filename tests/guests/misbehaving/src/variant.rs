//! The variants of this guest. Most are wrong in the way of their name.
//!
//! The guest is compiled once. For the guest `misbehaving-NAME`, xtask writes NAME over the dots below, in a copy.

use std::hint::black_box;

static SELECTOR: [u8; 40] = *b"variant:................................";

pub fn is(variant: &str) -> bool {
    // Otherwise the compiler would decide, with the dots.
    let selector = black_box(&SELECTOR);
    let name = selector.split(|byte| b":.".contains(byte)).nth(1);
    name == Some(variant.as_bytes())
}
