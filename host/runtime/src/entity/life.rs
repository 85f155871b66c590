//! What an instance knows of its entity's beginning and end, and the tasks that its writes get from that.

use std::time::Duration;

use crate::kind::ending::{self, HostOrders};
use crate::registry::Lifetime;
use stead_common::Seq;
use stead_journal::EntityWrite;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Life {
    /// The tombstone behind which the entity has begun again, if its load has passed one or it has a durable stream.
    pub(super) began: Seq,
    /// Of an entity with a durable stream: its oldest event that readers get; 0 if that is the first.
    pub(super) first_shown: Seq,
    /// It has no events that count.
    pub(super) is_new: bool,
    pub(super) is_erased: bool,
    /// The expiry that this instance has stored; 0 if none.
    pub(super) expire_after_ms: u64,
}

impl Life {
    pub(super) fn add_tasks(
        &mut self,
        write: &mut EntityWrite,
        lifetime: &Lifetime,
        orders: HostOrders,
    ) {
        let has_events = !write.events.is_empty();
        if has_events && self.is_new {
            write.tasks.extend(ending::first_tasks(lifetime, write.at_ms));
        }
        write.tasks.extend(ending::trim_by_number(lifetime, write));
        // The time of an event renews the expiry. That of an entity without events may have ended unnoticed.
        let is_stored = |ms: &u64| *ms == self.expire_after_ms && has_events && !self.is_new;
        if let Some(ms) = orders.expire_after_ms.filter(|ms| !is_stored(ms)) {
            write.tasks.push(ending::own_expiry(write.at_ms, ms));
            self.expire_after_ms = ms;
        }
        self.is_new &= !has_events;
    }
}

/// `default` is the node's.
pub(super) fn purge_after(lifetime: Option<&Lifetime>, default: Duration) -> Duration {
    lifetime.and_then(|it| it.purge_after).unwrap_or(default)
}
