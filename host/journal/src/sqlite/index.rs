//! The index in memory: the newest number of each entity in use, and the tail, which is the events
//! that are not packed yet. No I/O.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use bytes::Bytes;
use prost::encoding::{decode_varint, encode_varint};

use crate::store::StoredEvent;
use stead_common::{Address, Message};

/// An entity's number in the database, 0 if it has none, and the number of its newest event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EntityHead {
    pub no: i64,
    pub seq: u64,
}

impl EntityHead {
    pub const ABSENT: EntityHead = EntityHead { no: 0, seq: 0 };

    pub fn is_absent(self) -> bool {
        self.no == 0
    }
}

/// A row of the table `journal`.
#[derive(Clone, Debug)]
pub struct TailRow {
    pub seq: u64,
    pub offset: i64,
    pub bytes: usize,
    /// None if memory for events has run out.
    pub event: Option<StoredEvent>,
}

#[derive(Default)]
pub struct TailIndex {
    known_max: usize,
    event_bytes_max: usize,
    young: HashMap<Address, EntityHead>,
    old: HashMap<Address, EntityHead>,
    /// Counts how often `old` was dropped.
    generation: u64,
    tail: HashMap<i64, Vec<TailRow>>,
    /// Damaged entities, which cannot be packed. Their rows stay, and count neither as rows nor as
    /// bytes.
    set_aside: HashSet<i64>,
    rows: usize,
    event_bytes: usize,
    newest_offset: i64,
    /// Counts how often rows left the tail for segments.
    packs: u64,
    /// The table may still have rows up to this offset that the index has dropped.
    pub dropped_until: i64,
}

/// A read that queries the database must start again if the version has changed since.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct IndexVersion {
    generation: u64,
    packs: u64,
}

impl TailIndex {
    pub fn new(known_max: usize, event_bytes_max: usize) -> Self {
        Self { known_max, event_bytes_max, ..Self::default() }
    }

    pub fn version(&self) -> IndexVersion {
        IndexVersion { generation: self.generation, packs: self.packs }
    }

    /// The entity, if it is in memory.
    pub fn known(&mut self, address: &Address) -> Option<EntityHead> {
        if let Some(known) = self.young.get(address) {
            return Some(*known);
        }
        let known = *self.old.get(address)?;
        self.publish(address.clone(), known);
        Some(known)
    }

    /// Notes the state of an entity after a commit.
    pub fn publish(&mut self, address: Address, known: EntityHead) {
        if self.young.len() >= self.known_max / 2 && !self.young.contains_key(&address) {
            self.old = std::mem::take(&mut self.young);
            self.generation += 1;
        }
        self.young.insert(address, known);
    }

    /// Notes what a read found. None if the index has changed since `version`: the read must be
    /// repeated.
    pub fn learn(
        &mut self,
        address: &Address,
        version: IndexVersion,
        found: EntityHead,
    ) -> Option<EntityHead> {
        if let Some(known) = self.known(address) {
            return Some(known);
        }
        if version != self.version() {
            return None;
        }
        let head = self.tail_head(found.no).unwrap_or(0);
        let known = EntityHead { no: found.no, seq: found.seq.max(head) };
        self.publish(address.clone(), known);
        Some(known)
    }

    pub fn append(&mut self, no: i64, mut row: TailRow) {
        let is_set_aside = self.set_aside.contains(&no);
        self.rows += usize::from(!is_set_aside);
        if is_set_aside || self.event_bytes + row.bytes > self.event_bytes_max {
            row.event = None;
        } else if row.event.is_some() {
            self.event_bytes += row.bytes;
        }
        self.newest_offset = self.newest_offset.max(row.offset);
        // Many entities have one row here, and a list would begin with room for four.
        self.tail.entry(no).or_insert_with(|| Vec::with_capacity(1)).push(row);
    }

    pub fn tail_head(&self, no: i64) -> Option<u64> {
        self.tail.get(&no).and_then(|rows| rows.last()).map(|row| row.seq)
    }

    pub fn tail_first(&self, no: i64) -> Option<u64> {
        self.tail.get(&no).and_then(|rows| rows.first()).map(|row| row.seq)
    }

    /// Rows of an entity from a number on, up to the offset `cut`: about `bytes_max` bytes, but at
    /// least one row.
    pub fn tail_rows(
        &self,
        no: i64,
        from: u64,
        cut: i64,
        limit: usize,
        bytes_max: usize,
    ) -> Vec<TailRow> {
        let rows = self.tail.get(&no).map_or(&[][..], Vec::as_slice);
        let first = rows.partition_point(|row| row.seq < from);
        let mut bytes = 0;
        let mut taken = Vec::new();
        for row in rows[first..].iter().take_while(|row| row.offset <= cut).take(limit) {
            if bytes >= bytes_max && !taken.is_empty() {
                break;
            }
            bytes += row.bytes;
            taken.push(row.clone());
        }
        taken
    }

    /// Drops the rows of an entity up to a number: they are in segments now.
    pub fn packed(&mut self, no: i64, seq_last: u64) {
        self.packs += 1;
        let Some(rows) = self.tail.get_mut(&no) else { return };
        let gone = rows.partition_point(|row| row.seq <= seq_last);
        self.rows -= gone;
        for row in rows.drain(..gone) {
            self.dropped_until = self.dropped_until.max(row.offset);
            if row.event.is_some() {
                self.event_bytes -= row.bytes;
            }
        }
        if rows.is_empty() {
            self.tail.remove(&no);
        }
    }

    /// Drops the rows of an entity before a number: they are purged.
    pub fn drop_before(&mut self, no: i64, before: u64) {
        if self.set_aside.contains(&no) {
            // Its rows are not counted.
            let rows = self.tail.get(&no).map_or(&[][..], Vec::as_slice);
            self.rows += rows.partition_point(|row| row.seq < before);
        }
        self.packed(no, before - 1);
    }

    /// Excludes an entity from packing.
    pub fn set_aside(&mut self, no: i64) {
        if !self.set_aside.insert(no) {
            return;
        }
        for row in self.tail.get_mut(&no).into_iter().flatten() {
            self.rows -= 1;
            if row.event.take().is_some() {
                self.event_bytes -= row.bytes;
            }
        }
    }

    /// The entities whose rows must stay in the table.
    pub fn all_set_aside(&self) -> Vec<i64> {
        self.set_aside.iter().copied().collect()
    }

    /// The entities to pack, and the newest offset.
    pub fn unpacked(&self) -> (BTreeSet<i64>, i64) {
        let packable = self.tail.keys().filter(|no| !self.set_aside.contains(no));
        (packable.copied().collect(), self.newest_offset)
    }

    pub fn rows(&self) -> usize {
        self.rows
    }

    pub fn event_bytes(&self) -> usize {
        self.event_bytes
    }
}

/// The number of a message type that has none of its own, because there are too many. The data then
/// begins with the length of the name and the name.
pub const UNNUMBERED: i64 = 0;

/// The number of a message's type, and the data that is stored with it.
pub fn type_and_data(number: Option<i64>, message: &Message) -> (i64, Bytes) {
    if let Some(number) = number {
        return (number, message.data.clone());
    }
    let mut data = Vec::with_capacity(2 + message.size());
    encode_varint(message.type_name.len() as u64, &mut data);
    data.extend_from_slice(message.type_name.as_bytes());
    data.extend_from_slice(&message.data);
    (UNNUMBERED, data.into())
}

/// The message whose name is part of the data.
pub fn named(mut data: Bytes) -> Option<Message> {
    let bytes = usize::try_from(decode_varint(&mut data).ok()?).ok()?;
    let name = (bytes <= data.len()).then(|| data.split_to(bytes))?;
    Some(Message::new(std::str::from_utf8(&name).ok()?, data))
}

/// Names of message types by number, and back.
#[derive(Default)]
pub struct Types {
    numbers: HashMap<Arc<str>, i64>,
    names: HashMap<i64, Arc<str>>,
    newest: i64,
}

impl Types {
    pub fn insert(&mut self, name: Arc<str>, number: i64) {
        self.newest = self.newest.max(number);
        self.numbers.insert(name.clone(), number);
        self.names.insert(number, name);
    }

    /// Readers see a commit before its writer knows the outcome, so they get the name first. If the commit fails, no row
    /// has the number, and the next new type takes it.
    pub fn announce(&mut self, name: Arc<str>, number: i64) {
        self.names.insert(number, name);
    }

    pub fn number(&self, name: &str) -> Option<i64> {
        self.numbers.get(name).copied()
    }

    pub fn name(&self, number: i64) -> Option<Arc<str>> {
        self.names.get(&number).cloned()
    }

    pub fn next_number(&self) -> i64 {
        self.newest + 1
    }

    pub fn len(&self) -> usize {
        self.numbers.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(seq: u64, offset: i64) -> TailRow {
        TailRow { seq, offset, bytes: 10, event: None }
    }

    #[test]
    fn forgets_the_entities_that_were_not_used_for_longest() {
        let mut index = TailIndex::new(4, 0);
        for id in ["a", "b", "c", "d"] {
            index.publish(Address::new("j", id), EntityHead { no: 1, seq: 1 });
            assert!(index.known(&Address::new("j", "a")).is_some());
        }
        index.publish(Address::new("j", "e"), EntityHead { no: 1, seq: 1 });
        assert!(index.known(&Address::new("j", "b")).is_none());
        assert!(index.known(&Address::new("j", "a")).is_some());
    }

    #[test]
    fn a_read_that_raced_with_packing_is_not_believed() {
        let mut index = TailIndex::new(4, 0);
        let address = Address::new("j", "a");
        index.append(1, row(1, 1));
        let version = index.version();
        index.packed(1, 1);
        assert_eq!(index.learn(&address, version, EntityHead { no: 1, seq: 0 }), None);
        let found = EntityHead { no: 1, seq: 1 };
        assert_eq!(index.learn(&address, index.version(), found), Some(found));
    }

    #[test]
    fn a_read_does_not_overwrite_what_a_commit_made_true() {
        let mut index = TailIndex::new(4, 0);
        let address = Address::new("j", "a");
        let version = index.version();
        index.publish(address.clone(), EntityHead { no: 1, seq: 5 });
        let learnt = index.learn(&address, version, EntityHead::ABSENT);
        assert_eq!(learnt, Some(EntityHead { no: 1, seq: 5 }));
    }

    #[test]
    fn packing_leaves_newer_rows() {
        let mut index = TailIndex::new(4, 0);
        (1..=5).for_each(|seq| index.append(1, row(seq, seq as i64)));
        index.packed(1, 3);
        assert_eq!((index.tail_first(1), index.tail_head(1), index.rows()), (Some(4), Some(5), 2));
        index.packed(1, 5);
        assert_eq!((index.tail_first(1), index.rows()), (None, 0));
    }
}
