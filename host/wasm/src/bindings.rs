//! Types and calls that wasmtime generates from `wit/function.wit`. Other crates do not see them.

wasmtime::component::bindgen!({
    path: "wit",
    world: "all-functions",
    ownership: Borrowing { duplicate_if_necessary: true },
    additional_derives: [PartialEq, Eq],
});

pub use exports::stead::function::{action, discovery, entity, replicated, view};
