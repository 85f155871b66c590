//! New projects from installed packages.

mod crates;
mod git;
mod packages;
