//! How a node encodes messages: protobuf's JSON mapping, gRPC's frames and gzip. Nothing here knows a connection.

#![forbid(unsafe_code)]

mod bad_request;
pub mod compression;
pub mod frame;
pub mod json_direct;
mod json_fault;
pub mod json_members;
mod json_read;
pub mod json_write;
mod limits;
pub mod transcode;
pub mod update_mask;

pub use bad_request::{BAD_REQUEST, bad_request};

#[cfg(test)]
mod tests;
