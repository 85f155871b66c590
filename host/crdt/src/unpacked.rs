use std::ops::RangeInclusive;

use crate::dot::Replica;
use crate::entries::Entries;
use crate::node::{Counted, Join};
use crate::seen::Seen;

/// Data with this many parts at most are small.
const SMALL_PARTS: usize = 16;
const SMALL_BYTES: usize = 256;

/// [`Data`](crate::Data) that can be read and changed.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Unpacked {
    /// This is a change: it leaves alone the entries that it does not mention.
    pub(crate) is_delta: bool,
    pub(crate) seen: Seen,
    pub(crate) fields: Entries,
}

impl Unpacked {
    pub(crate) fn merge(&mut self, other: &Self) -> bool {
        if self.is_delta && !other.is_delta {
            let mut merged = other.clone();
            merged.merge(self);
            let changed = merged != *self;
            *self = merged;
            return changed;
        }
        // A change never has the sum of several replicas.
        let mut counted = if other.is_delta { Counted::Here } else { Counted::Alike };
        let mut folded = None;
        if self.seen.retired() != other.seen.retired() && !other.is_delta {
            let mut retired = self.seen.clone();
            retired.union(&other.seen);
            counted = match (retired.retired(), self.seen.retired(), other.seen.retired()) {
                (all, here, _) if all == here => Counted::Here,
                (all, _, there) if all == there => Counted::There,
                _ => Counted::Alike,
            };
            self.fields.fold(&retired);
            let mut fields = other.fields.clone();
            fields.fold(&retired);
            folded = Some(fields);
        }
        let join = Join {
            seen: &self.seen,
            other_seen: &other.seen,
            other_is_delta: other.is_delta,
            keep_empty: self.is_delta,
            counted,
        };
        let changed = self.fields.join(folded.as_ref().unwrap_or(&other.fields), &join);
        self.seen.union(&other.seen) || changed
    }

    pub(crate) fn retire(&mut self, departed: &[RangeInclusive<Replica>]) -> bool {
        self.seen.retire(departed);
        self.fields.fold(&self.seen);
        true
    }

    /// Follows from the content alone, so that equal data are packed alike.
    pub(crate) fn is_small(&self) -> bool {
        let (mut parts, mut bytes) = (SMALL_PARTS, SMALL_BYTES);
        self.seen.spans().len() + self.seen.retired().len() <= SMALL_PARTS
            && self.fields.fits(&mut parts, &mut bytes)
    }

    /// The memory that it takes in an `Arc`, with the heap.
    pub(crate) fn memory_bytes(&self) -> usize {
        size_of::<Self>() + self.seen.memory_bytes() + self.fields.memory_bytes()
    }
}
