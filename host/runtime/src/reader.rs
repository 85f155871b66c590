//! The reader of the feed, on which consumers and views are built.
//!
//! A group reads the events of one journal in the order of the feed. The owner of a shard reads the
//! shard's feed. It stores a consumer's position under the shard's fence, and a view's in the query
//! database, together with the changed rows. Events of one entity are consumed in order.
//!
//! Only events of its own journal wake a group. It passes the others in memory, by what the node's commits have told,
//! and stores that rarely. Who needs its exact position asks the owner (`RunningReaders`).
//!
//! An entity whose event fails becomes a *laggard*. The group goes on without it and tries the
//! event again, less and less often, until the entity has caught up or an operator skips the event.

pub(crate) mod entity_events;
pub(crate) mod gaps;
pub(crate) mod group;
pub(crate) mod notes;
pub(crate) mod operator;
mod pages;
pub(crate) mod resumption;
pub(crate) mod shard_position;
pub(crate) mod shard_reader;
pub(crate) mod sink;
pub(crate) mod step_error;
pub(crate) mod stores;
pub(crate) mod subscription;
pub(crate) mod unread;

pub use operator::GroupReset;
pub use stores::GroupStores;
