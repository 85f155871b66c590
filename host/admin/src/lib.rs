//! What operators can ask of a node: the methods of `stead.admin.v1.Admin`. They take and return messages. The gateway
//! serves them on the admin port.

mod canary;
mod cluster;
mod descriptors;
mod entities;
mod errors;
mod export;
mod feed;
mod functions;
mod histories;
mod json;
mod load;
mod message_types;
mod methods;
mod modules;
mod node;
mod output;
mod page;
mod pseudonyms;
mod secrets;
mod shadow;
mod trial;
mod upload;
mod usage;
mod verify;
mod workflow_events;

pub use feed::EventFeed;
pub use json::decoded_message;
pub use methods::{SERVICE, request};
pub use node::{Admin, Membership, NodeFacts, OPENAPI_PATH, Readiness};
pub use upload::Uploads;
pub use usage::UsageHistory;
