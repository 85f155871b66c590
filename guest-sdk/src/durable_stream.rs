//! The messages of `stead/stream/v1/stream.proto`. A method that replies a [`Stream`] lets its callers
//! read the entity's journal by the Durable Streams protocol.

include!(concat!(env!("OUT_DIR"), "/stead.stream.v1.rs"));
