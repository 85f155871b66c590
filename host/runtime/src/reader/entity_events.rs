//! Sorts a page of the feed by entity, and finds where a life begins. Pure.
//!
//! The event before an unread one is still stored, unless it was erased. So a reader finds the start of a life, which
//! follows a deletion, without a number for the life in each row.

use indexmap::IndexMap;

use stead_common::{Address, Seq};
use stead_journal::{FeedEntry, StoredEvent};
use stead_registry::history;
use stead_registry::kind::ending::{self, Reason};

/// Events of one entity, in order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EntityEvents {
    pub address: Address,
    /// The first event to consume; there may be none yet.
    pub next: Seq,
    pub events: Vec<StoredEvent>,
    /// The event `next` fails, and these are later ones. A view gets them, because they may make that one needless.
    pub is_blocked: bool,
    /// A stored row is of an earlier life.
    pub begins_life: bool,
    /// An operator gives up those events of a restore or a fork on which the view fails.
    pub skips: bool,
    /// An earlier attempt at the event `next` has failed.
    pub has_failed: bool,
}

impl EntityEvents {
    pub fn new(address: Address, next: Seq, events: Vec<StoredEvent>) -> Self {
        Self {
            address,
            next,
            events,
            is_blocked: false,
            begins_life: false,
            skips: false,
            has_failed: false,
        }
    }

    pub fn begin_life_at(&mut self, first: Seq) {
        self.begin_at(first);
        self.begins_life = true;
    }

    fn begin_at(&mut self, first: Seq) {
        self.events.retain(|it| it.seq >= first);
        (self.next, self.is_blocked) = (first, false);
    }

    /// Drops the events that a row does not depend on: those of earlier lives, and those before a restore. A tombstone stays
    /// only as the last event, as `stead.Deleted`, and only if the view gets deletions and it is no erasure.
    pub fn keep_present_life(&mut self, gets_deletions: bool) {
        self.begins_life |= self.next == Seq(1) && !self.is_blocked;
        let last = self.events.pop_if(|it| {
            ending::reason(&it.event).is_some_and(|reason| reason != Reason::Erased)
                && (gets_deletions || !history::is_of_host(&it.event))
        });
        if let Some(tombstone) = self.events.iter().rfind(|it| ending::reason(&it.event).is_some())
        {
            self.begin_life_at(tombstone.seq.plus(1));
        }
        if let Some(restore) = self.events.iter().rfind(|it| history::is_of_host(&it.event)) {
            self.begin_at(restore.seq);
        }
        self.events.extend(
            last.and_then(|it| Some(StoredEvent { event: ending::for_consumers(it.event)?, ..it })),
        );
    }

    /// The last event, if it is a deletion.
    pub fn deletion(&self) -> Option<&StoredEvent> {
        self.events.last().filter(|it| ending::reason(&it.event).is_some())
    }
}

/// The events by entity, in the order in which the entities appear first.
pub fn by_entity(entries: Vec<FeedEntry>) -> Vec<EntityEvents> {
    let mut entities = IndexMap::new();
    for FeedEntry { address, seq, at_ms, event, .. } in entries {
        let entity = entities.entry(address.clone());
        let entity = entity.or_insert(EntityEvents::new(address, seq, Vec::new()));
        entity.events.push(StoredEvent { seq, at_ms, event });
    }
    entities.into_values().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use stead_common::Message;

    fn entry(offset: u64, journal: &str, id: &str, seq: u64) -> FeedEntry {
        let event = Message::new("t.E", "x");
        FeedEntry { offset, address: Address::new(journal, id), seq: Seq(seq), at_ms: 0, event }
    }

    #[test]
    fn events_are_sorted_by_entity_and_keep_their_order() {
        let entries = vec![entry(1, "a", "x", 4), entry(3, "a", "y", 1), entry(5, "a", "x", 5)];
        let entities = by_entity(entries);
        let seqs = |one: &EntityEvents| one.events.iter().map(|e| e.seq.0).collect::<Vec<_>>();
        assert_eq!(entities.len(), 2);
        assert_eq!((entities[0].address.id.as_str(), seqs(&entities[0])), ("x", vec![4, 5]));
        assert_eq!((entities[1].address.id.as_str(), seqs(&entities[1])), ("y", vec![1]));
    }
}
