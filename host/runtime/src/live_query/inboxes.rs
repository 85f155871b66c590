//! The inboxes of all connections of a node.
//!
//! Each inbox has a limit, but the slow readers of many entities could together fill their service's budget. So they are
//! evicted before a message for another client finds no room.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::limits;
use crate::live_query::answer::AnswerRoom;
use crate::live_query::inbox::ConnectionInbox;
use stead_common::clock::Instant;
use stead_wasm::connection_calls::ConnectionId;

/// It includes connections that have ended, until their clients have read the rest.
#[derive(Default)]
pub(super) struct NodeInboxes(Mutex<State>);

#[derive(Default)]
struct State {
    /// Each with its service.
    inboxes: HashMap<ConnectionId, (Arc<str>, Arc<ConnectionInbox>)>,
    next_search: Option<Instant>,
}

impl NodeInboxes {
    pub(super) fn add(&self, id: ConnectionId, service: Arc<str>) -> Arc<ConnectionInbox> {
        let inbox = Arc::new(ConnectionInbox::default());
        self.0.lock().inboxes.insert(id, (service, inbox.clone()));
        inbox
    }

    pub(super) fn remove(&self, id: &str) {
        self.0.lock().inboxes.remove(id);
    }

    /// If the room is nearly full, evicts slow readers, beginning with the one that is furthest behind.
    pub(super) fn make_room(&self, room: &AnswerRoom, now: Instant) {
        let is_crowded =
            |service: &str| !room.budget.has_room(service, limits::CONNECTION_SPARE_BYTES_MIN);
        if !is_crowded(&room.service) {
            return;
        }
        let mut state = self.0.lock();
        if state.next_search.is_some_and(|next| now < next) {
            return;
        }
        state.next_search = Some(now + limits::SLOW_READERS_SOUGHT_EVERY);
        let mut slow = Vec::new();
        for (service, inbox) in state.inboxes.values() {
            if let Some(bytes) = inbox.overdue_bytes(now) {
                slow.push((bytes, service.clone(), inbox.clone()));
            }
        }
        drop(state);
        slow.sort_unstable_by_key(|(bytes, ..)| Reverse(*bytes));
        for (_, service, inbox) in slow {
            if is_crowded(&service) {
                inbox.evict();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::task::{Context, Poll, Waker};

    use super::*;
    use crate::live_query::answer::LiveAnswer;
    use crate::request::AnswerId;
    use stead_common::limits::MIB;
    use stead_common::{Code, FairBudget, Status, clock};

    #[test]
    fn a_crowded_node_evicts_the_slowest_reader_and_tells_it_so() {
        // The service may have three quarters, so it is crowded beyond half of the spare room.
        let spare = limits::CONNECTION_SPARE_BYTES_MIN;
        let room = AnswerRoom { budget: Arc::new(FairBudget::new(2 * spare)), service: "s".into() };
        let message = |bytes: usize| {
            Arc::new(LiveAnswer::new(AnswerId(0), vec![0_u8; bytes].into(), &room).unwrap())
        };
        let inboxes = NodeInboxes::default();
        let slowest = inboxes.add("slowest".into(), room.service.clone());
        let other = inboxes.add("other".into(), room.service.clone());
        let start = clock::now();
        slowest.push(&message(spare / 2), usize::MAX, &room).unwrap();
        other.push(&message(MIB), usize::MAX, &room).unwrap();

        inboxes.make_room(&room, start);
        assert_eq!(room.budget.taken(), spare / 2 + MIB, "both may still catch up");
        inboxes.make_room(&room, clock::now() + limits::CONNECTION_BEHIND_CROWDED_MAX);
        assert_eq!(room.budget.taken(), MIB);

        assert!(slowest.push(&message(1), usize::MAX, &room).is_err());
        slowest.end(Status::new(Code::Ok, ""));
        let mut cx = Context::from_waker(Waker::noop());
        let end = slowest.poll_next(&mut cx);
        assert!(matches!(end, Poll::Ready(Err(status)) if status.code == Code::ResourceExhausted));
        assert!(matches!(other.poll_next(&mut cx), Poll::Ready(Ok(Some(_)))));
    }
}
