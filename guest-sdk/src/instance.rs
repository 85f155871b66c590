//! Entities in memory, of every kind, in Rust terms and without WebAssembly.

// Natively only tests use them.
#![cfg_attr(not(target_arch = "wasm32"), allow(dead_code))]

pub(crate) mod event_sourced;
pub(crate) mod replicated;
pub(crate) mod value;

use crate::context::Invocation;
use crate::message::EncodedMessage;
use crate::outcome::Handled;
use crate::rejection::Rejection;

/// A command as the host delivers it.
pub(crate) struct Command {
    pub method: String,
    pub payload: Vec<u8>,
    pub invocation: Invocation,
}

/// The contract's `instance`.
pub(crate) trait Entity {
    fn restore(&mut self, state: &EncodedMessage) -> Result<(), String>;
    fn apply(&mut self, type_name: &str, data: &[u8]) -> Result<(), String>;
    fn handle(&mut self, command: Command) -> Result<Handled, Rejection>;
    fn snapshot(&self) -> Option<EncodedMessage>;
}
