//! Runs the real `stead` binary for tests and benchmarks: starts it on free ports with its own
//! directory, calls it like any client, stops, kills and restarts it.
//!
//! `cargo xtask test` builds the binary and the guests, and passes their paths.

pub mod files;

pub mod host;

pub mod client;

pub mod grpc;

pub mod streamed;

pub mod admin;

pub mod cli;

pub mod dev;

pub mod cart;

mod overview;

pub mod eventually;

pub mod model;

pub mod embeddings;

pub mod endings;

pub mod tenants;

pub mod together;

pub mod certificates;

pub mod kafka;

pub mod nats;

pub mod rates;

pub mod rng;

mod skipped;

pub mod functions;

pub mod linear;

pub mod cluster;

pub mod database_clock;

pub mod releases;

pub mod live_carts;
pub mod load;

pub use client::{Answer, Client};
pub use host::Host;
pub use skipped::skipped;
pub use stead_test_postgres as postgres;

/// The cart's public messages and its gRPC client.
pub mod proto {
    tonic::include_proto!("com.example.shoppingcart");
}

/// The messages of the model action and its gRPC client.
pub mod tck {
    tonic::include_proto!("stead.tck.v1");
}

/// The `FileDescriptorSet` of the model action.
pub const TCK_DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/tck.binpb"));

/// The `FileDescriptorSet` of the fraud check.
pub const FRAUD_DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/fraud.binpb"));

/// The `FileDescriptorSet` of the guest for interoperability tests.
pub const INTEROP_DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/interop.binpb"));

/// The `FileDescriptorSet` of the cart's public API, for clients that need one.
pub const CART_DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/cart.binpb"));
