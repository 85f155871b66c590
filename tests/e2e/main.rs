//! End-to-end tests: the real binary with real clients, signals and disks.
//!
//! Each module is the suite with its name. `cargo xtask test --help` says which suites run when.

mod brokers;
mod browsers;
mod clients;
mod clusters;
mod conformance;
mod embeddings;
mod failover;
mod install;
mod languages;
mod node;
mod old_examples;
mod projects;
mod releases;
mod sdks;
mod slow;
mod stores;
