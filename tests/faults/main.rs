//! Fault-injection tests: nodes that are killed, suspended or cut off, clocks that jump, stores
//! that stop or lose their newest writes, and strangers on the ports.
//!
//! `cargo xtask faults` runs all of them, as root. The tests that are not ignored take some four
//! minutes and also run in `cargo xtask test`. The tests run one at a time, because they measure
//! time.

mod support;

mod functions;

mod kills;

mod pauses;

mod partitions;

mod networks;

mod replicated;

mod clocks;

mod stores;

mod strangers;

mod random;

mod updates;

mod failovers;

mod copies;

mod endings;
