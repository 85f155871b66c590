//! This crate has no code. Its manifest chooses features of dependencies.
//!
//! Cargo gives a dependency the features that the selected packages ask for, and compiles it again for each other
//! choice. The package `stead` has this crate among its dev-dependencies, and `cargo xtask` always selects `stead`. So
//! the demo and all tests make the same choice, which a test in `xtask/src/cargo.rs` checks. A release has none of this.
