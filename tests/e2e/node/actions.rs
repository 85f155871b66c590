//! Actions over every protocol, with clients from PyPI and npm, and their requests to the world outside.
//! `models` tests what an action itself can do.

pub mod fraud;
mod http;

mod client_gone;
mod effects;
pub mod outside;
pub mod tasks;
