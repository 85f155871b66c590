//! An entity's connections at the node that owns the entity. `live_query` has the side of the nodes that hold them.
//!
//! The store has a row for each connection, which the opening writes and the close removes. So every accepted opening
//! gets one close, whichever nodes die. The *roster* is those rows as an instance sees them. It is part of the instance's
//! state: ahead of the store while a write is on its way, and dropped if that fails.
//!
//! Messages are not stored. A turn hands them to the entity's *hub*, which passes them on once the turn is durable. A hub
//! needs no instance. It has a queue for each *listener*, which is a node with connections to the entity. As with a live
//! read, that node asks and waits. Each request acknowledges the messages before it, so a broken link loses none.
//!
//! When a shard is handed over, each queue ends with a note of that, and the listener goes on at the owner of the very
//! next epoch. After any other change of owner a message may be missing, so the listener ends its connections.

pub(crate) mod dispatch;

pub(crate) mod roster;

pub(crate) mod switchboard;

pub(crate) mod hub;

pub(crate) mod hubs;

mod listening;

mod closes;

pub(super) mod upkeep;
