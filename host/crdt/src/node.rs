use std::cmp::Reverse;
use std::sync::Arc;

use crate::dot::{Dot, Dots};
use crate::entries::{ARC_BYTES, Entries, Entry};
use crate::seen::Seen;

/// The data of one field, of one key of a map, or of one element of a set.
#[derive(Clone, PartialEq, Debug)]
pub(crate) enum Node {
    /// Present if there is a dot. The elements of sets are flags.
    Flag(Dots<()>),
    /// What each replica has added, all in all.
    Counter(Dots<i64>),
    Votes(Dots<bool>),
    /// Several values if replicas have written at the same time: one of them counts.
    Register(Dots<Arc<Stamped>>),
    Set(Entries),
    Map(Entries),
}

/// The numbers are those of the encoding.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
#[repr(u8)]
pub(crate) enum DataType {
    Flag = 1,
    Counter = 2,
    Votes = 3,
    Register = 4,
    Set = 5,
    Map = 6,
}

/// A value of a register.
#[derive(PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct Stamped {
    pub(crate) clock: i64,
    pub(crate) value: Arc<[u8]>,
}

pub(crate) type RegisterValue = (Dot, Arc<Stamped>);

/// Of the values of a register, the one with the greatest rank counts.
pub(crate) fn rank((dot, stamped): &RegisterValue) -> impl Ord + use<> {
    (stamped.clock, Reverse(dot.replica), dot.number)
}

/// How a node is merged with another.
pub(crate) struct Join<'a> {
    pub(crate) seen: &'a Seen,
    pub(crate) other_seen: &'a Seen,
    /// The other is a delta: what it does not mention it does not change.
    pub(crate) other_is_delta: bool,
    /// Both are deltas: the result has to mention what it removes.
    pub(crate) keep_empty: bool,
    /// Which copy knows better what departed replicas have counted.
    pub(crate) counted: Counted,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Counted {
    Here,
    There,
    Alike,
}

impl Node {
    pub(crate) fn empty(data_type: DataType) -> Self {
        match data_type {
            DataType::Flag => Self::Flag(Dots::default()),
            DataType::Counter => Self::Counter(Dots::default()),
            DataType::Votes => Self::Votes(Dots::default()),
            DataType::Register => Self::Register(Dots::default()),
            DataType::Set => Self::Set(Entries::default()),
            DataType::Map => Self::Map(Entries::default()),
        }
    }

    /// The value of a register that counts.
    pub(crate) fn present(values: &Dots<Arc<Stamped>>) -> Option<&RegisterValue> {
        values.iter().max_by_key(|written| rank(written))
    }

    pub(crate) fn data_type(&self) -> DataType {
        match self {
            Self::Flag(_) => DataType::Flag,
            Self::Counter(_) => DataType::Counter,
            Self::Votes(_) => DataType::Votes,
            Self::Register(_) => DataType::Register,
            Self::Set(_) => DataType::Set,
            Self::Map(_) => DataType::Map,
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        match self {
            Self::Flag(dots) => dots.is_empty(),
            Self::Counter(dots) => dots.is_empty(),
            Self::Votes(dots) => dots.is_empty(),
            Self::Register(dots) => dots.is_empty(),
            Self::Set(entries) | Self::Map(entries) => entries.is_empty(),
        }
    }

    /// The same without anything in it, and the dots of what was there: a delta that removes it.
    pub(crate) fn removal(&self, removed: &mut Vec<Dot>) -> Self {
        match self {
            Self::Flag(dots) => removed.extend(dots.dots()),
            Self::Counter(dots) => removed.extend(dots.dots()),
            Self::Votes(dots) => removed.extend(dots.dots()),
            Self::Register(dots) => removed.extend(dots.dots()),
            Self::Set(entries) => return Self::Set(Entries::removal(entries.iter(), removed)),
            Self::Map(entries) => return Self::Map(Entries::removal(entries.iter(), removed)),
        }
        Self::empty(self.data_type())
    }

    /// Nodes of different types never meet, because they have different places.
    pub(crate) fn join(&mut self, other: &Self, join: &Join<'_>) -> bool {
        let (seen, theirs) = (join.seen, join.other_seen);
        match (self, other) {
            (Self::Flag(a), Self::Flag(b)) => a.join(seen, b, theirs, |_, _| ()),
            (Self::Votes(a), Self::Votes(b)) => a.join(seen, b, theirs, |a, b| *a.max(b)),
            (Self::Register(a), Self::Register(b)) => {
                a.join(seen, b, theirs, |a, b| a.max(b).clone())
            }
            (Self::Counter(a), Self::Counter(b)) => {
                a.join(seen, b, theirs, |a, b| match join.counted {
                    Counted::Here => *a,
                    Counted::There => *b,
                    Counted::Alike => *a.max(b),
                })
            }
            (Self::Set(a), Self::Set(b)) | (Self::Map(a), Self::Map(b)) => a.join(b, join),
            _ => false,
        }
    }

    /// The dots and the bytes of values, without entries.
    pub(crate) fn size(&self) -> (usize, usize) {
        match self {
            Self::Flag(dots) => (dots.len(), 0),
            Self::Counter(dots) => (dots.len(), 0),
            Self::Votes(dots) => (dots.len(), 0),
            Self::Register(dots) => {
                (dots.len(), dots.iter().map(|(_, stamped)| stamped.value.len()).sum())
            }
            Self::Set(_) | Self::Map(_) => (0, 0),
        }
    }

    /// Its values, and the keys and elements inside.
    pub(crate) fn content_bytes(&self) -> usize {
        match self {
            Self::Set(entries) | Self::Map(entries) => {
                entries.iter().map(|entry| entry.key.len() + entry.node.content_bytes()).sum()
            }
            _ => self.size().1,
        }
    }

    /// The memory that it has on the heap.
    pub(crate) fn memory_bytes(&self) -> usize {
        match self {
            Self::Flag(dots) => dots.memory_bytes(),
            Self::Counter(dots) => dots.memory_bytes(),
            Self::Votes(dots) => dots.memory_bytes(),
            Self::Register(dots) => {
                let value =
                    |(_, v): &RegisterValue| 2 * ARC_BYTES + size_of::<Stamped>() + v.value.len();
                dots.memory_bytes() + dots.iter().map(value).sum::<usize>()
            }
            Self::Set(entries) | Self::Map(entries) => entries.memory_bytes(),
        }
    }

    /// Whether [`Node::fold`] would change something.
    fn folds(&self, seen: &Seen) -> bool {
        let retired = |dots: &mut dyn Iterator<Item = Dot>| {
            dots.filter(|dot| seen.is_retired(dot.replica)).count()
        };
        match self {
            Self::Counter(dots) => retired(&mut dots.dots()) > 1,
            Self::Votes(dots) => retired(&mut dots.dots()) > 0,
            Self::Map(entries) => entries.iter().any(|entry| entry.node.folds(seen)),
            Self::Flag(_) | Self::Register(_) | Self::Set(_) => false,
        }
    }

    /// Drops the votes of retired replicas, and adds up what they have counted. The sum takes the greatest of
    /// their dots: whoever has seen all of them has seen this one.
    fn fold(&mut self, seen: &Seen) -> bool {
        match self {
            Self::Counter(dots) => {
                let retired = dots.newest().filter(|(dot, _)| seen.is_retired(dot.replica));
                let sum = retired.clone().map(|(_, n)| i128::from(*n)).sum();
                let Some(last) = retired.map(|(dot, _)| *dot).last() else { return false };
                dots.retain(|dot| !seen.is_retired(dot.replica));
                dots.put(last, saturated(sum));
                true
            }
            Self::Votes(dots) => {
                dots.retain(|dot| !seen.is_retired(dot.replica));
                true
            }
            Self::Map(entries) => entries.fold(seen),
            Self::Flag(_) | Self::Register(_) | Self::Set(_) => false,
        }
    }
}

impl Entries {
    pub(crate) fn join(&mut self, other: &Self, join: &Join<'_>) -> bool {
        let mut changed = false;
        if !join.other_is_delta {
            for (key, data_type) in self.missing_in(other) {
                let nothing = Node::empty(data_type);
                changed |= self.update(&key, data_type, false, |node| node.join(&nothing, join));
            }
        }
        for entry in other.iter() {
            let data_type = entry.node.data_type();
            // Else a chunk that copies share would be copied for nothing.
            if self.get(&entry.key, data_type) != Some(&entry.node) {
                changed |= self.update(&entry.key, data_type, join.keep_empty, |node| {
                    node.join(&entry.node, join)
                });
            }
        }
        changed
    }

    pub(crate) fn fold(&mut self, seen: &Seen) -> bool {
        let folding = self.iter().filter(|entry| entry.node.folds(seen));
        let folding: Vec<_> = folding.map(|e| (e.key.clone(), e.node.data_type())).collect();
        for (key, data_type) in &folding {
            self.update(key, *data_type, false, |node| node.fold(seen));
        }
        !folding.is_empty()
    }

    /// See [`Node::removal`].
    pub(crate) fn removal<'a>(
        entries: impl Iterator<Item = &'a Entry>,
        removed: &mut Vec<Dot>,
    ) -> Self {
        let mut empty = Self::default();
        for entry in entries {
            empty.append(Entry { key: entry.key.clone(), node: entry.node.removal(removed) });
        }
        empty
    }
}

pub(crate) fn saturated(sum: i128) -> i64 {
    i64::try_from(sum).unwrap_or(if sum < 0 { i64::MIN } else { i64::MAX })
}
