//! Event-sourced entities.

use prost::Name;

use crate::event::Events;

/// An event-sourced entity: its state follows from its events.
///
/// `Default` is the entity before its first event.
pub trait EventSourced: Default + 'static {
    /// An enum of message types, with `#[derive(Events)]`.
    type Event: Events;

    /// The message that holds the whole state. `()` for an entity without snapshots.
    type Snapshot: Name + Default;

    /// Changes the state, as nothing else does: once when the event is new, and again at each
    /// replay.
    ///
    /// MUST depend on nothing but the state, the event and its [`event_time`](crate::event_time()), and MUST
    /// accept every event that was ever stored: reject commands in their handlers.
    fn apply(&mut self, event: Self::Event);

    /// The state as a message, which saves the next activation from applying all events. None if
    /// that would not be faster.
    fn snapshot(&self) -> Option<Self::Snapshot> {
        None
    }

    /// Replaces the state by one that [`snapshot`](Self::snapshot) returned, perhaps in an older
    /// version of this code.
    ///
    /// # Errors
    ///
    /// Why the snapshot cannot be read. The host then ignores it and applies every event to a new
    /// instance.
    fn restore(&mut self, _snapshot: Self::Snapshot) -> Result<(), String> {
        Err("this entity has no `restore`".into())
    }
}
