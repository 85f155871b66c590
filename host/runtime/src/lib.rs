//! The functions of a node: what is deployed, how entities, actions and consumers run, which node owns
//! which shard, and how a call finds it.

#![forbid(unsafe_code)]

pub mod limits;

pub mod driver;

pub mod store_clock;

pub mod secrets;

mod printed;

pub mod request;

pub mod limiter;

pub mod rollout;

pub mod entity;

mod atomic;

pub mod schedules;

mod outbox;

mod timers;

pub mod action;

pub mod replicated;

pub mod topic;
pub mod workflow_list;

pub mod reader;

pub mod consumer;

pub mod view;

pub mod audit;

pub mod groups;

pub mod feed;

pub mod upgrade;

pub mod retention;

pub mod receipt_sweep;

pub mod router;

pub mod functions;

pub mod live_query;

pub mod document;

pub mod test_clock;
