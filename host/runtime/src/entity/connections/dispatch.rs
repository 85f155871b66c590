//! A turn's messages and changes for its entity's connections, which apply once the turn is durable.

use std::sync::Arc;

use stead_common::{FairReservation, Status};
use stead_journal::EntityWrite;
use stead_registry::kind::ending::{self, Reason};
use stead_wasm::connection_calls::{ConnectionCall, ConnectionId, EntityConnection};

/// Its parts take effect in this order.
#[derive(Default)]
pub(crate) struct ConnectionDispatch {
    pub(crate) joined: Option<(ConnectionId, EntityConnection)>,
    /// The turn was the close of this connection, which is thus no longer owed.
    pub(crate) closed: Option<ConnectionId>,
    pub(crate) calls: Vec<ConnectionCall>,
    /// The entity is gone, and all its connections end with this.
    pub(crate) ending: Option<Status>,
    /// Counts the messages until every listener has them.
    pub(crate) room: Option<Arc<FairReservation>>,
}

impl ConnectionDispatch {
    /// A deletion counts the stored rows, which do not show its own opening or close.
    pub(crate) fn correct_dropped_closes(&self, write: &mut EntityWrite) {
        if write.is_deletion() {
            let opened = write.dropped_closes + u32::from(self.joined.is_some());
            write.dropped_closes = opened.saturating_sub(self.closed.is_some().into());
        }
    }

    /// Completes the dispatch of a write that may delete its entity.
    #[inline]
    pub(crate) fn with_ending(
        dispatch: Option<Box<Self>>,
        write: &EntityWrite,
    ) -> Option<Box<Self>> {
        if !write.is_deletion() {
            return dispatch;
        }
        let reason = write.events.last().and_then(ending::reason);
        let fate = match reason {
            Some(Reason::Deleted) | None => "the entity was deleted",
            Some(Reason::Expired) => "the entity has expired",
            Some(Reason::Erased) => "the entity was erased",
        };
        let mut dispatch = dispatch.unwrap_or_default();
        dispatch.ending = Some(Status::not_found(fate));
        Some(dispatch)
    }
}
