//! The network ports of a node. Each serves gRPC, gRPC-Web, Connect and HTTP/JSON over HTTP/1.1 and HTTP/2. The
//! services port calls deployed functions; the admin port has the admin API.

#![forbid(unsafe_code)]

mod limits;

mod edge;
mod ports;
mod server;

mod activity;
mod body_budgets;
mod connections;
mod self_wake;
mod tls;
mod unread;
mod wire;

mod answer_metadata;
mod asked_headers;
mod backend;
mod body;
mod call_log;
mod client_rates;
mod conversions;
mod cors;
mod dispatch;
mod edge_span;
mod etag;
mod exchange;
mod head;
mod incoming;
mod own_credentials;
mod pages;
mod protocol;
mod remote;
mod write_tokens;

mod connect;
mod durable_stream;
mod grpc;
mod http_json;
mod socket;
mod static_files;
mod stream;
mod web;

mod ignored_body;
mod location;
mod query;
mod raw_body;
mod representation;

mod journal_pages;
mod mounts;
mod route;
mod template;

mod admin;
mod error;
mod services;

mod health;
mod host_services;
mod openapi;

pub use ports::open;

#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;
