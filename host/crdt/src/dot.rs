use smallvec::SmallVec;

use crate::seen::Seen;

/// One writer: a node's process. Never used twice.
///
/// Departed replicas take the least room if the numbers of replicas rise with time.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Debug)]
pub struct Replica(pub u64);

/// One write to the data of one entity: the replica's first has the number 1.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct Dot {
    pub(crate) replica: Replica,
    pub(crate) number: u64,
}

/// The values that writes have left at one place, in the order of their dots. There are several only if
/// replicas have written at the same time, or if each replica has its own part.
#[derive(Clone, PartialEq, Debug)]
pub(crate) struct Dots<T>(SmallVec<[(Dot, T); 1]>);

impl<T> Default for Dots<T> {
    fn default() -> Self {
        Self(SmallVec::new())
    }
}

impl<T: Clone + PartialEq> Dots<T> {
    pub(crate) fn one(dot: Dot, value: T) -> Self {
        Self(SmallVec::from_iter([(dot, value)]))
    }

    /// None unless the dots are sorted.
    pub(crate) fn sorted(dots: SmallVec<[(Dot, T); 1]>) -> Option<Self> {
        dots.is_sorted_by(|a, b| a.0 < b.0).then_some(Self(dots))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &(Dot, T)> + Clone {
        self.0.iter()
    }

    /// The last write of each replica. An earlier one is still there if a change between the two is late.
    pub(crate) fn newest(&self) -> impl Iterator<Item = &(Dot, T)> + Clone {
        self.0.chunk_by(|a, b| a.0.replica == b.0.replica).filter_map(<[_]>::last)
    }

    pub(crate) fn dots(&self) -> impl Iterator<Item = Dot> {
        self.0.iter().map(|(dot, _)| *dot)
    }

    fn find(&self, dot: Dot) -> Result<usize, usize> {
        self.0.binary_search_by_key(&dot, |(dot, _)| *dot)
    }

    /// Keeps what both have, and what only one has unless the other has seen it: then it was removed there.
    /// `pick` decides between values of one dot, which differ only as a part of [`Data::retire`].
    ///
    /// [`Data::retire`]: crate::Data::retire
    pub(crate) fn join(
        &mut self,
        seen: &Seen,
        other: &Self,
        other_seen: &Seen,
        pick: impl Fn(&T, &T) -> T,
    ) -> bool {
        let before = self.0.len();
        self.0.retain(|(dot, _)| other.find(*dot).is_ok() || !other_seen.contains(*dot));
        let mut changed = self.0.len() != before;
        for (dot, theirs) in &other.0 {
            match self.find(*dot) {
                Ok(at) if self.0[at].1 == *theirs => {}
                Ok(at) => {
                    let picked = pick(&self.0[at].1, theirs);
                    changed |= self.0[at].1 != picked;
                    self.0[at].1 = picked;
                }
                Err(_) if seen.contains(*dot) => {}
                Err(at) => {
                    self.0.insert(at, (*dot, theirs.clone()));
                    changed = true;
                }
            }
        }
        changed
    }

    /// The memory that they have on the heap.
    pub(crate) fn memory_bytes(&self) -> usize {
        if self.0.spilled() { self.0.capacity() * size_of::<(Dot, T)>() } else { 0 }
    }

    pub(crate) fn put(&mut self, dot: Dot, value: T) {
        match self.find(dot) {
            Ok(at) => self.0[at].1 = value,
            Err(at) => self.0.insert(at, (dot, value)),
        }
    }

    pub(crate) fn retain(&mut self, keep: impl Fn(Dot) -> bool) {
        self.0.retain(|(dot, _)| keep(*dot));
    }
}
