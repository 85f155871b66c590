//! Runs users' WebAssembly: validates and compiles modules, creates their instances, and turns
//! every way in which a call can end into a value. It knows nothing of journals, entities in memory
//! or the network.
//!
//! Begin with [`Engine::load`], which makes a [`Component`] of a module, and with [`Instance`],
//! which holds the state of one entity.

pub mod action;
mod arena;
mod atomic;
mod bindings;
mod cache;
mod call_notes;
mod calls;
pub mod child;
mod comments;
pub mod compile;
pub mod component;
pub mod connection_calls;
mod connections;
pub mod contract;
mod convert;
mod data;
mod deadline;
pub mod engine;
mod epoch_clock;
mod event_time;
pub mod failure;
mod fetch;
mod footprint;
mod function_cache;
mod granted;
mod guarded;
mod http;
mod image;
pub mod instance;
pub mod limits;
mod linkers;
mod long_calls;
mod mapping;
mod memory;
mod output;
mod output_buffer;
pub mod pool;
mod pool_budget;
pub mod properties;
pub mod replicated;
mod requests;
mod resident;
mod response;
mod sdk;
mod secrets;
pub mod shared;
pub mod slips;
mod slow_services;
mod store;
mod tasks;
mod trail;
pub mod twins;
mod validate;
mod variant;
pub mod view;
mod wasi;
mod wasi_handler;

#[cfg(any(test, feature = "testing"))]
pub mod fixtures;

pub use action::ActionInstance;
pub use comments::comments;
pub use component::Component;
pub use contract::{
    Answer, AnswerMetadata, Call, CallerGone, Command, Conclusion, Description, Due, Effect,
    EntityType, HostCalls, InstanceLimits, Interfaces, Outcome, Rejection, Setting, StateChange,
    TaskGauges, Timer, TimerChange, Together,
};
pub use engine::{Engine, EngineConfig};
pub use event_time::TimedEvent;
pub use failure::{Failure, ModuleError};
pub use granted::{Outside, SecretValues};
pub use instance::Instance;
pub use mapping::has_guard_pages;
pub use pool::{Pool, PoolError, PoolPermit, Pooled, PooledInstance};
pub use pool_budget::PoolBudget;
pub use replicated::ReplicatedInstance;
pub use resident::counts_touched_pages;
pub use sdk::{lacks_announcements, lacks_event_times, needs_newer_host};
pub use shared::SharedInstance;
pub use slow_services::{CallStart, SlowServices, WorkerPermit};
pub use tasks::announced::AnnouncedEffect;
pub use tasks::starter::CallStarter;
pub use tasks::turn::take_turn;
pub use trail::Trail;
pub use twins::{TwinRecord, Twins};
pub use validate::is_http_optional;
pub use view::ViewInstance;
pub use wasi_handler::options::WasiHandlerOptions;
