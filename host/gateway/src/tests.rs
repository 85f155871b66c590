//! The edges over real sockets.

mod connect;
mod cors;
mod grpc;
mod grpc_web;
mod host_services;
mod http_json;
mod refusals;
mod routing;
mod server;
mod tls;
mod tokens;
