//! Runs generated histories on real nodes, and compares the result with a model of what the manual
//! promises. docs/internals/model.md says how to run it and how to add an operation.

mod clock;
mod expected;
mod features;
mod fixed;
mod fresh;
mod generator;
mod history;
mod nodes;
mod operation;
mod run;
mod test_clock;
mod tokens;
mod visitor;
mod witness;
mod world;
