//! One-time conversions of what earlier releases have stored, in a file for each release. The store of every release
//! opens directly, so they stay for ever.
//!
//! All run in the background. A conversion that other work must wait for is called from a step of that work, and the
//! others are loops of the driver. Code that only reads an old form stays with its decoder.

pub(crate) mod from_372af5cd;
pub(crate) mod from_69c1b509;
pub(crate) mod from_ca77ce74;

pub use from_69c1b509::WorkflowListing;
