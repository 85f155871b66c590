//! Runs users' WebAssembly: validates and compiles modules, creates their instances, and turns
//! every way in which a call can end into a value. It knows nothing of journals, entities in memory
//! or the network.
//!
//! Begin with [`Engine::load`], which makes a [`Component`] of a module, and with [`Instance`],
//! which holds the state of one entity.

pub mod contract;

pub mod failure;

pub mod engine;

mod validate;

pub mod compile;

pub mod child;

mod cache;

mod function_cache;

mod linkers;

pub mod component;

pub mod instance;

pub mod shared;

pub mod action;

pub mod view;

pub mod replicated;

pub mod pool;

mod store;

mod deadline;

mod long_calls;

mod slow_services;

mod memory;

mod resident;

mod arena;

mod convert;

mod data;

mod bindings;

mod calls;

mod fetch;

mod granted;

mod http;

mod output;
mod output_buffer;

mod response;

mod comments;

mod sdk;

mod secrets;

mod wasi;

#[cfg(any(test, feature = "testing"))]
pub mod fixtures;

pub use action::ActionInstance;
pub use comments::comments;
pub use component::Component;
pub use contract::{
    Answer, AnswerMetadata, Call, CallerGone, Command, Conclusion, Description, Due, Effect,
    EntityType, HostCalls, InstanceLimits, Interfaces, Outcome, Rejection, Setting, StateChange,
    Timer, TimerChange,
};
pub use engine::{Engine, EngineConfig};
pub use failure::{Failure, ModuleError};
pub use granted::{Outside, SecretValues};
pub use instance::Instance;
pub use pool::{Pool, PoolError, PoolPermit, Pooled, PooledInstance};
pub use replicated::ReplicatedInstance;
pub use sdk::needs_newer_host;
pub use shared::SharedInstance;
pub use slow_services::{CallStart, SlowServices, WorkerPermit};
pub use view::ViewInstance;
