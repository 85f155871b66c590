//! Costs that are counted and not timed, so that a test can fail when one grows.

mod counted_node;
mod instructions;
mod statements;
