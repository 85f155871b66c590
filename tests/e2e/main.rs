//! End-to-end tests: the real binary with real clients, signals and disks.
//!
//! `cargo xtask test` builds the guests and installs the clients first.

mod guests;

mod atomic;

mod brokers;

mod browser;

mod models;

mod bulk;

mod canary;
mod cart;

mod clients;

mod clocks;

mod console;

mod examples;

mod actions;

mod idempotency;

mod deploy;

mod schedules;

mod consumers;

mod output;

mod reference;

mod secrets;

mod stages;

mod test_hosts;

mod traces;

mod feed;

mod durable_streams;

mod live;

mod sockets;

mod documents;

mod pages;

mod views;

mod queries;

mod sql;

mod write_tokens;

mod replicated;

mod lifecycle;

mod admin;

mod cli;

mod top;

mod projects;

mod edges;

mod interop;

mod openapi;
mod operated_workflows;

mod proto_files;

mod codecs;

mod languages;

mod verification;

mod histories;

mod endings;

mod protocol_abuse;

mod bad_requests;

mod bad_modules;

mod bad_guests;

mod bad_disks;

mod crash;

mod store_copy;

mod cluster;

mod releases;

mod backups;

mod outgoing;

mod proxies;

mod query_database;

mod saved_files;

mod terminal;

mod sandbox;

mod postgresql;

mod access;

mod tutorial;

mod manual;

mod rates;

mod handlers;

mod http_options;

mod static_files;
