//! Consumers: groups that pass events on to an action or a topic.

pub(crate) mod target;
pub(crate) mod unread;

pub use target::{EventOutlets, cloud_event};
