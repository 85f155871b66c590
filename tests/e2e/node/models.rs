//! What functions of every kind do, in every language: tests of the guest `tck-model`, which is in Rust unless
//! `STEAD_TEST_LANGUAGE` says otherwise: with `ts`, it is `tck-model-ts`. The suites `typescript`, `python` and `go` set it.

mod actions;
mod consumers;
mod event_sourced;
pub mod event_times;
mod forwards;
mod lifetimes;
mod rows;
mod together;
mod traps;
mod value_entities;
mod workflows;
