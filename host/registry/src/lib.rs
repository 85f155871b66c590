//! Modules, revisions, and the services that are live.

#![forbid(unsafe_code)]

mod access;
mod bodyless_routes;
pub mod canary;
mod claimed_field;
mod client_limit;
pub mod comments;
pub mod compatibility;
mod connection_method;
pub mod declarations;
pub mod deploy;
mod describe;
mod document_method;
mod edge_options;
pub mod error;
mod function_kind;
mod lifetime;
pub mod limits;
pub mod live;
mod live_method;
mod method_limit;
mod modules;
mod needs;
pub mod plan;
pub mod removed_targets;
pub mod rule;
mod schedule;
mod schema_history;

pub mod validate;
pub mod verify_report;

mod consume;
pub mod descriptor;
pub mod group_record;
mod http_handler;
pub mod http_template;
pub mod key;
pub mod message_schema;
mod path_prefix;
pub mod static_folder;
mod topics;
mod view;
pub mod view_definition;
mod view_queries;
pub mod wire;

pub mod calendar;
pub mod history;
pub mod host_record;
pub mod kind;
pub mod output;
pub mod timeline_record;
pub mod verification;

#[cfg(any(test, feature = "testing"))]
pub mod testing;

pub use access::Access;
pub use bodyless_routes::usually_has_body;
pub use client_limit::{ClientKind, ClientLimit};
pub use consume::{Consume, Start};
pub use deploy::{DeployRequest, Registry, Upload};
pub use describe::describe_service;
pub use document_method::{AWARENESS_JOURNAL, DocumentMethod};
pub use edge_options::{EdgeOptions, LocationPart};
pub use error::DeployError;
pub use function_kind::Kind;
pub use http_handler::HttpHandler;
pub use key::{KeyError, KeyReader};
pub use lifetime::{Keep, Lifetime};
pub use live::{InHand, Live, Method, Module, Service};
pub use message_schema::MessageSchema;
pub use method_limit::{CallRate, DeclaredLimit, LimitKey, MethodLimit};
pub use modules::LoadedModule;
pub use path_prefix::PathPrefix;
pub use plan::{ChangeKind, DeployPlan, ServiceChange, TypeName};
pub use rule::{Allowed, Break, Rule};
pub use schedule::{SCHEDULES_JOURNAL, Schedule};
pub use topics::{Publish, SUBSCRIPTION, SUBSCRIPTIONS_JOURNAL, Subscribe, TOMBSTONE};
pub use validate::is_journal_name;
pub use view::{ViewMethod, ViewSchema};
