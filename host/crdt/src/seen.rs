use std::ops::RangeInclusive;

use crate::dot::{Dot, Replica};

/// The writes whose effect the data contain, removed or not: the causal context.
#[derive(Clone, Default, PartialEq, Debug)]
pub(crate) struct Seen {
    /// Sorted; neither overlapping nor adjacent. Usually one for each replica that has written.
    spans: Vec<DotRange>,
    /// Replicas that never write again, and of which everything was seen: sorted ranges with both ends, neither
    /// overlapping nor adjacent. They have no spans.
    retired: Vec<(u64, u64)>,
}

/// Consecutive writes of a replica.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct DotRange {
    pub(crate) replica: Replica,
    pub(crate) first: u64,
    pub(crate) last: u64,
}

impl Seen {
    /// None unless the parts are as they are described above.
    pub(crate) fn sound(spans: Vec<DotRange>, retired: Vec<(u64, u64)>) -> Option<Self> {
        let apart = |a: &DotRange, b: &DotRange| {
            a.replica < b.replica || a.replica == b.replica && a.last < b.first - 1
        };
        let sound = spans.iter().all(|s| 0 < s.first && s.first <= s.last)
            && spans.is_sorted_by(apart)
            && retired.iter().all(|(first, last)| first <= last)
            && retired.is_sorted_by(|a, b| a.1 < b.0 && a.1 + 1 < b.0);
        let seen = Self { spans, retired };
        (sound && !seen.spans.iter().any(|s| seen.is_retired(s.replica))).then_some(seen)
    }

    pub(crate) fn spans(&self) -> &[DotRange] {
        &self.spans
    }

    pub(crate) fn retired(&self) -> &[(u64, u64)] {
        &self.retired
    }

    pub(crate) fn is_retired(&self, replica: Replica) -> bool {
        let after = self.retired.partition_point(|(first, _)| *first <= replica.0);
        after > 0 && replica.0 <= self.retired[after - 1].1
    }

    pub(crate) fn contains(&self, dot: Dot) -> bool {
        self.contains_span(DotRange { replica: dot.replica, first: dot.number, last: dot.number })
    }

    fn contains_span(&self, span: DotRange) -> bool {
        let after =
            self.spans.partition_point(|s| (s.replica, s.first) <= (span.replica, span.first));
        let within = after > 0 && {
            let before = self.spans[after - 1];
            before.replica == span.replica && span.last <= before.last
        };
        within || self.is_retired(span.replica)
    }

    /// The memory that it has on the heap.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.spans.capacity() * size_of::<DotRange>()
            + self.retired.capacity() * size_of::<(u64, u64)>()
    }

    /// The dot of the next write of a replica.
    pub(crate) fn next(&self, replica: Replica) -> Dot {
        let after = self.spans.partition_point(|s| s.replica <= replica);
        let last = self.spans[..after].last().filter(|s| s.replica == replica);
        Dot { replica, number: last.map_or(1, |s| s.last.saturating_add(1)) }
    }

    pub(crate) fn extend(&mut self, dots: impl IntoIterator<Item = Dot>) {
        self.spans.extend(dots.into_iter().map(|d| DotRange {
            replica: d.replica,
            first: d.number,
            last: d.number,
        }));
        self.tidy();
    }

    pub(crate) fn union(&mut self, other: &Self) -> bool {
        if other.retired.is_empty() || other.retired == self.retired {
            let is_news = !other.spans.iter().all(|s| self.contains_span(*s));
            if is_news {
                self.spans.extend_from_slice(&other.spans);
                self.tidy();
            }
            return is_news;
        }
        let before = self.clone();
        self.spans.extend_from_slice(&other.spans);
        self.retired.extend_from_slice(&other.retired);
        self.tidy();
        *self != before
    }

    /// Whether one of the replicas has written here and was not retired yet.
    pub(crate) fn names_any(&self, replicas: &[RangeInclusive<Replica>]) -> bool {
        self.spans.iter().any(|s| replicas.iter().any(|range| range.contains(&s.replica)))
    }

    pub(crate) fn retire(&mut self, replicas: &[RangeInclusive<Replica>]) {
        let ranges = replicas.iter().filter(|range| !range.is_empty());
        self.retired.extend(ranges.map(|range| (range.start().0, range.end().0)));
        self.tidy();
    }

    fn tidy(&mut self) {
        self.retired.sort();
        self.retired.dedup_by(|next, range| {
            let joins = next.0 <= range.1.saturating_add(1);
            range.1 = if joins { range.1.max(next.1) } else { range.1 };
            joins
        });
        let mut spans = std::mem::take(&mut self.spans);
        spans.retain(|s| !self.is_retired(s.replica));
        spans.sort();
        spans.dedup_by(|next, span| {
            let joins = next.replica == span.replica && next.first <= span.last.saturating_add(1);
            span.last = if joins { span.last.max(next.last) } else { span.last };
            joins
        });
        self.spans = spans;
    }
}
