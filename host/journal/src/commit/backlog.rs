//! Writes that wait for a batch. Entity types take turns, so that one with many writes does not hold up the others.
//!
//! A *bulk write*, such as that of a command with a thousand effects, cannot be divided and keeps the store for long.
//! While other types write too, a batch with one is followed by a pause in which only small writes are committed.

use std::collections::{HashSet, VecDeque};
use std::time::Duration;

use crate::commit::CommitJob;
use crate::limits::{
    BULK_WRITE_REST, BULK_WRITE_REST_MAX, COMMIT_BYTES_MAX, COMMIT_ROWS_MAX, COMMIT_ROWS_MIN,
    COMMIT_TARGET, NEIGHBOUR_WRITES_FOR, OVERLAP_PASSED_WRITES_MAX,
};
use stead_common::JournalName;
use stead_common::clock::Instant;

#[derive(Default)]
pub(super) struct Backlog {
    /// A queue for each type with writes, in the order of their turns. Writes that belong to a shard have no type.
    queues: VecDeque<VecDeque<CommitJob>>,
    /// The last two types with small writes, and when they had one; the newest first.
    writers: [Option<(JournalName, Instant)>; 2],
    /// Bulk writes wait until then.
    pause_ends: Option<Instant>,
}

impl Backlog {
    pub(super) fn is_empty(&self) -> bool {
        self.queues.is_empty()
    }

    pub(super) fn len(&self) -> usize {
        self.queues.iter().map(VecDeque::len).sum()
    }

    /// Writes of one type stay in order.
    pub(super) fn push(&mut self, job: CommitJob, now: Instant) {
        if let Some(journal) = job.journal().filter(|_| job.is_neighbour()) {
            match &mut self.writers {
                [Some((newest, at)), _] if newest == journal => *at = now,
                [newest, older] => *older = newest.replace((journal.clone(), now)),
            }
        }
        match self.queues.iter_mut().find(|queue| queue[0].journal() == job.journal()) {
            Some(queue) => queue.push_back(job),
            None => self.queues.push_back([job].into()),
        }
    }

    /// Returns writes that were taken in this order to the front of their queues.
    pub(super) fn put_back(&mut self, mut jobs: Vec<CommitJob>) {
        while let Some(job) = jobs.pop() {
            match self.queues.iter_mut().find(|queue| queue[0].journal() == job.journal()) {
                Some(queue) => queue.push_front(job),
                None => self.queues.push_front([job].into()),
            }
        }
    }

    /// How many of the first writes of each type belong to none of these shards.
    pub(super) fn count_outside(&self, shards: &HashSet<u32>) -> usize {
        let first =
            self.queues.iter().flat_map(|queue| queue.iter().take(OVERLAP_PASSED_WRITES_MAX));
        first.filter(|job| !shards.contains(&job.shard())).count()
    }

    /// The next write, whatever its size.
    pub(super) fn pop(&mut self) -> Option<CommitJob> {
        self.pop_at(0)
    }

    /// The next write that need not wait for the end of a pause.
    pub(super) fn pop_due(&mut self, now: Instant) -> Option<CommitJob> {
        self.pop_at(self.first_due(now)?)
    }

    /// The end of the pause, if all writes wait for it.
    pub(super) fn paused_until(&self, now: Instant) -> Option<Instant> {
        self.pause_ends.filter(|_| self.first_due(now).is_none())
    }

    /// Whether a pause has to follow this write.
    pub(super) fn delays_others(&self, job: &CommitJob, now: Instant) -> bool {
        let is_other = |(journal, at): &(JournalName, Instant)| {
            Some(journal) != job.journal() && now < *at + NEIGHBOUR_WRITES_FOR
        };
        job.is_bulk() && self.writers.iter().flatten().any(is_other)
    }

    /// Begins the pause after a commit that took so long.
    pub(super) fn pause(&mut self, took: Duration, now: Instant) {
        self.pause_ends = Some(now + (took * BULK_WRITE_REST).min(BULK_WRITE_REST_MAX));
    }

    fn first_due(&self, now: Instant) -> Option<usize> {
        let is_paused = self.pause_ends.is_some_and(|end| now < end);
        self.queues.iter().position(|queue| !(is_paused && queue[0].is_bulk()))
    }

    fn pop_at(&mut self, turn: usize) -> Option<CommitJob> {
        let mut queue = self.queues.remove(turn)?;
        let job = queue.pop_front();
        if !queue.is_empty() {
            self.queues.push_back(queue);
        }
        job
    }
}

/// How large a batch may be. While writes queue up, batches are as large as the store can commit in
/// [`COMMIT_TARGET`], since a write that comes now waits for one of them.
pub(super) struct BatchSize {
    rows_max: usize,
    bytes_max: usize,
}

impl Default for BatchSize {
    fn default() -> Self {
        Self { rows_max: COMMIT_ROWS_MAX, bytes_max: COMMIT_BYTES_MAX }
    }
}

impl BatchSize {
    pub(super) fn is_reached(&self, rows: usize, bytes: usize) -> bool {
        rows >= self.rows_max || bytes >= self.bytes_max
    }

    /// Learns from a commit that was as large as it could be.
    pub(super) fn learn(&mut self, rows: usize, bytes: usize, took: Duration) {
        if !self.is_reached(rows, bytes) {
            return;
        }
        // Half of the way at a time, because single commits vary.
        let factor = COMMIT_TARGET.as_secs_f64() / took.as_secs_f64().max(1e-6);
        let factor = (1.0 + factor.clamp(0.25, 4.0)) / 2.0;
        let next = |size: usize| (size as f64 * factor) as usize;
        self.rows_max = next(self.rows_max).clamp(COMMIT_ROWS_MIN, COMMIT_ROWS_MAX);
        let bytes_min = COMMIT_BYTES_MAX / (COMMIT_ROWS_MAX / COMMIT_ROWS_MIN);
        self.bytes_max = next(self.bytes_max).clamp(bytes_min, COMMIT_BYTES_MAX);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commit::{Commit, Promise};
    use crate::limits;
    use crate::store::EntityWrite;
    use stead_common::{Address, Fence, Seq, clock};

    fn job(journal: &str, after: u64) -> CommitJob {
        let address = Address::new(journal, "a");
        let write = EntityWrite::new(address, Fence::default(), Seq(after), 1);
        CommitJob::EntityWrite(write, Promise(Commit::pending()))
    }

    #[test]
    fn types_take_turns_and_each_keeps_its_order() {
        let mut backlog = Backlog::default();
        for after in 0..3 {
            backlog.push(job("many", after), clock::now());
        }
        backlog.push(job("one", 7), clock::now());
        let mut order = Vec::new();
        while let Some(CommitJob::EntityWrite(write, _)) = backlog.pop() {
            order.push((write.address.journal.to_string(), write.after.0));
        }
        let order: Vec<_> = order.iter().map(|(name, after)| (name.as_str(), *after)).collect();
        assert_eq!(order, [("many", 0), ("one", 7), ("many", 1), ("many", 2)]);
        assert!(backlog.is_empty());
    }

    fn bulk() -> CommitJob {
        let write = crate::conformance::write("a", 0, limits::BULK_WRITE_ROWS as _);
        CommitJob::EntityWrite(write, Promise(Commit::pending()))
    }

    #[test]
    fn a_bulk_write_needs_a_pause_only_while_another_type_writes() {
        let (mut backlog, now) = (Backlog::default(), clock::now());
        backlog.push(job("carts", 0), now);
        assert!(!backlog.delays_others(&bulk(), now));
        backlog.push(job("other", 0), now);
        backlog.push(job("carts", 1), now);
        assert!(backlog.delays_others(&bulk(), now));
        assert!(!backlog.delays_others(&job("carts", 2), now));
        assert!(!backlog.delays_others(&bulk(), now + NEIGHBOUR_WRITES_FOR));
    }

    #[test]
    fn during_a_pause_other_types_overtake_a_bulk_write_and_its_own_type_does_not() {
        let (mut backlog, now) = (Backlog::default(), clock::now());
        for job in [bulk(), job("carts", 64), job("other", 0)] {
            backlog.push(job, now);
        }
        backlog.pause(COMMIT_TARGET, now);
        assert_eq!(backlog.paused_until(now), None);
        assert_eq!(backlog.pop_due(now).unwrap().journal().unwrap().as_str(), "other");
        assert!(backlog.pop_due(now).is_none());
        let end = backlog.paused_until(now).unwrap();
        assert!(backlog.pop_due(end).unwrap().is_bulk());
    }

    #[test]
    fn batches_become_as_large_as_the_store_commits_in_time() {
        let mut size = BatchSize::default();
        let slow = |rows: usize| COMMIT_TARGET.mul_f64(rows as f64 / 1_000.0);
        for _ in 0..20 {
            size.learn(size.rows_max, 0, slow(size.rows_max));
        }
        assert!((900..1_100).contains(&size.rows_max), "{}", size.rows_max);
        size.learn(5, 5, slow(5));
        assert!((900..1_100).contains(&size.rows_max), "a small batch teaches nothing");
        for _ in 0..20 {
            size.learn(size.rows_max, 0, Duration::ZERO);
        }
        assert_eq!(size.rows_max, COMMIT_ROWS_MAX);
    }
}
