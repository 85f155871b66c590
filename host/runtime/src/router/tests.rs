//! Routers with real peers over loopback.

mod callers;
mod live;
pub mod node;
mod peers;
mod replicas;
mod routing;
