//! What an instance knows of its entity's beginning and end, and the tasks that its writes get from that.
//!
//! A *life* is the events of an id from the first one, or from a deletion, to the next deletion. After an operator has
//! restored another life of an id, durable streams leave out the events of all other lives and refuse their offsets. A
//! value entity that is in use then gets a `Restored` event before its state, so that views begin its rows again.

use std::time::Duration;

use crate::limits::EXPIRIES_DROPPED_EVERY;
use stead_common::{Seq, random};
use stead_journal::{EntityWrite, TaskKey};
use stead_registry::Lifetime;
use stead_registry::kind::ending::{self, Expiry, HostOrders};
use stead_registry::kind::workflow::WorkflowProgress;

#[derive(Debug, Default)]
pub(crate) struct Life {
    /// The tombstone behind which the entity has begun again, if its load has passed one or it has a durable stream.
    pub(super) began: Seq,
    /// Of an entity with a durable stream: its oldest event that readers get; 0 if that is the first.
    pub(super) first_shown: Seq,
    /// It has no events that count.
    pub(super) is_new: bool,
    pub(super) is_erased: bool,
    /// The expiry that this instance has stored.
    pub(super) expiry: Option<Expiry>,
    /// Of a workflow. One that was loaded after its end has only its starter here.
    pub(super) workflow: Option<Box<WorkflowProgress>>,
}

impl Life {
    pub(super) fn add_tasks(
        &mut self,
        write: &mut EntityWrite,
        lifetime: &Lifetime,
        orders: HostOrders,
        first_state: Option<Seq>,
    ) {
        let has_events = !write.events.is_empty();
        if has_events && self.is_new {
            write.tasks.extend(ending::first_tasks(lifetime, write.at_ms));
        }
        write.tasks.extend(ending::trim_by_number(lifetime, write));
        if let Some(expiry) = orders.expiry {
            self.order_expiry(write, expiry);
        }
        if let Some(first) = first_state {
            write.tasks.push(ending::trim_states(TaskKey::TRIM, first, write.at_ms));
        }
        self.is_new &= !has_events;
    }

    fn order_expiry(&mut self, write: &mut EntityWrite, expiry: Expiry) {
        let has_events = !write.events.is_empty();
        // The time of an event renews the expiry.
        if self.expiry != Some(expiry) || !has_events {
            write.tasks.push(expiry.renewal(write.at_ms, write.head()));
        }
        // That of an entity without events may end unnoticed.
        if self.expiry == Some(expiry) || self.is_new && !has_events {
            return;
        }
        self.expiry = Some(expiry);
        write.tasks.push(expiry.mark(write.head()));
        // Mixed, because the numbers of an entity's marks may all be odd.
        if !self.is_new && random::mix(write.head().0).is_multiple_of(EXPIRIES_DROPPED_EVERY) {
            write.tasks.push(ending::task(TaskKey::TRIM, Some(write.at_ms)));
        }
    }
}

/// `default` is the node's.
pub(super) fn purge_after(lifetime: Option<&Lifetime>, default: Duration) -> Duration {
    lifetime.and_then(|it| it.purge_after).unwrap_or(default)
}
