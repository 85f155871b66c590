//! Sorts a page of the feed by entity. Pure.

use indexmap::IndexMap;

use stead_common::{Address, JournalName, Seq};
use stead_journal::{FeedEntry, StoredEvent};

/// Events of one entity, in order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EntityEvents {
    pub address: Address,
    /// The first event to consume; there may be none yet.
    pub next: Seq,
    pub events: Vec<StoredEvent>,
}

/// The events of a journal by entity, in the order in which the entities appear first.
pub fn by_entity(journal: &JournalName, entries: Vec<FeedEntry>) -> Vec<EntityEvents> {
    let mut entities = IndexMap::new();
    for FeedEntry { address, seq, at_ms, event, .. } in entries {
        if address.journal != *journal {
            continue;
        }
        let entity = entities.entry(address.clone());
        let entity = entity.or_insert(EntityEvents { address, next: seq, events: Vec::new() });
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
        let entries = vec![
            entry(1, "a", "x", 4),
            entry(2, "b", "x", 1),
            entry(3, "a", "y", 1),
            entry(5, "a", "x", 5),
        ];
        let entities = by_entity(&"a".into(), entries);
        let seqs = |one: &EntityEvents| one.events.iter().map(|e| e.seq.0).collect::<Vec<_>>();
        assert_eq!(entities.len(), 2);
        assert_eq!((entities[0].address.id.as_str(), seqs(&entities[0])), ("x", vec![4, 5]));
        assert_eq!((entities[1].address.id.as_str(), seqs(&entities[1])), ("y", vec![1]));
    }
}
