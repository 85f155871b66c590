//! The limits of this crate. A name ends with its unit.

pub use stead_common::limits::*;

/// Fields of a reply's message types that get a table, by which JSON is written without decoding.
pub const JSON_DIRECT_FIELDS_MAX: usize = 256;
/// A message in an `Any` is shown as JSON in up to so many others, and otherwise as bytes.
pub const JSON_NESTING_MAX: usize = 100;
pub const VALUE_TOLD_CHARS_MAX: usize = 40;
/// Unknown fields of a broker's message are ignored down to this depth. Each level reads its text again.
pub const UNKNOWN_FIELDS_DEPTH_MAX: usize = 32;
/// The paths that the host derives from the body of a PATCH.
pub const UPDATE_MASK_BYTES_MAX: usize = 64 * KIB;
