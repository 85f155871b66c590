//! The code of every TypeScript component: QuickJS, the contract of `wit/function.wit`, and protobuf.
//!
//! An interpreter in WebAssembly is slow, so the work of every command is compiled here, and little
//! but the user's own code is interpreted. `src/guest/engine.ts` of the SDK declares the other side.

mod allocator;
mod ambient;
mod bytes;
mod command;
mod contract;
mod convert;
mod event_sourced;
mod exports;
mod heap;
mod imports;
mod js;
mod library;
mod protobuf;
mod wasm;

#[allow(clippy::all, dead_code, unused_imports)]
mod bindings {
    include!("../../../src/contract/bindings.rs");
}

use exports::Engine;

bindings::__export_function!(Engine with_types_in bindings);
