//! Timers in memory: those that wait, by the time at which they are due, and those that are due, by
//! entity type.
//!
//! Entity types take turns: each has a bounded number of timers at work and in memory, so one with
//! many timers does not hold up the others.

use std::collections::{BTreeMap, HashMap, HashSet, VecDeque};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::limits;
use stead_common::clock::{self, Instant};
use stead_common::telemetry::Metrics;
use stead_common::{Address, EntityId, JournalName, has_share};
use stead_journal::{DueTimer, TimerOrigin};

pub(super) struct TimerQueue {
    state: Mutex<State>,
    /// The first timer is due earlier than before, or there is room again.
    pub(super) earlier: Notify,
    timers_max: usize,
    metrics: Metrics,
}

#[derive(Default)]
struct State {
    /// Timers whose wait does not depend on the wall clock.
    by_instant: BTreeMap<(Instant, [u8; 16]), TimerEntry>,
    /// Timers that are due at a time of day, milliseconds since 1970.
    by_wall_clock: BTreeMap<(u64, [u8; 16]), TimerEntry>,
    types: HashMap<JournalName, TimersOfType>,
    known: HashSet<([u8; 16], u64)>,
    /// Some timers that are due soon had no room.
    has_overflowed: bool,
    claimed: HashSet<(Address, String)>,
}

/// Keeps other entries of a timer from firing, until it is dropped.
pub(super) struct TimerClaim<'a> {
    queue: &'a TimerQueue,
    key: (Address, String),
}

impl<'a> TimerClaim<'a> {
    pub(super) fn take(queue: &'a TimerQueue, timer: &DueTimer) -> Option<Self> {
        let key = (timer.address.clone(), timer.name.clone());
        let is_free = queue.state.lock().claimed.insert(key.clone());
        is_free.then(|| Self { queue, key })
    }
}

impl Drop for TimerClaim<'_> {
    fn drop(&mut self) {
        self.queue.state.lock().claimed.remove(&self.key);
    }
}

/// The timers of an entity type.
#[derive(Default)]
struct TimersOfType {
    /// In memory, due or not.
    count: usize,
    due: HashMap<EntityId, VecDeque<TimerEntry>>,
    /// The entities in `due`. They take turns, since each runs one command at a time.
    turns: VecDeque<EntityId>,
    /// Tasks that fire them.
    workers: usize,
}

pub(super) struct TimerEntry {
    /// When to look at it: later than it is due if that failed before.
    pub(super) at: TimerTime,
    pub(super) failures: u32,
    pub(super) timer: DueTimer,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TimerTime {
    Instant(Instant),
    WallClock(u64),
}

impl TimerEntry {
    /// A timer that was set to wait for some time waits no longer than that, even if the wall clock
    /// was set back meanwhile.
    pub(super) fn new(timer: DueTimer) -> Self {
        let wait = |ms| TimerTime::Instant(clock::now() + Duration::from_millis(ms));
        let is_relative = |origin: &TimerOrigin| origin.is_relative && !clock::stands_still();
        let at = match timer.token.origin().filter(is_relative) {
            Some(origin) => wait(timer.due_ms.saturating_sub(clock::unix_ms()).min(origin.wait_ms)),
            None => TimerTime::WallClock(timer.due_ms),
        };
        Self { at, failures: 0, timer }
    }

    pub(super) fn after(wait: Duration, failures: u32, timer: DueTimer) -> Self {
        Self { at: TimerTime::Instant(clock::now() + wait), failures, timer }
    }
}

impl TimerQueue {
    pub(super) fn new(timers_max: usize, metrics: Metrics) -> Self {
        let timers_max = timers_max.max(1);
        Self { state: Mutex::default(), earlier: Notify::new(), timers_max, metrics }
    }

    pub(super) fn push(&self, entry: TimerEntry) {
        let mut state = self.state.lock();
        let (count, of_type) = (state.known.len(), state.of_type(&entry.timer));
        if !has_share(count, of_type.count, self.timers_max) {
            state.has_overflowed = true;
            return;
        }
        if !state.known.insert((*entry.timer.token.bytes(), entry.timer.due_ms)) {
            return;
        }
        state.of_type(&entry.timer).count += 1;
        let is_first = state.add(entry);
        self.metrics.timers_pending.set(state.known.len() as i64);
        drop(state);
        if is_first {
            self.earlier.notify_one();
        }
    }

    /// Takes in all timers of some shards that are due soon, as the store has them. `timers_max` of
    /// them may be a part.
    pub(super) fn fill(&self, timers: Vec<DueTimer>) {
        self.state.lock().has_overflowed |= timers.len() >= self.timers_max;
        for timer in timers {
            self.push(TimerEntry::new(timer));
        }
        // The queue may have room again already.
        self.earlier.notify_one();
    }

    pub(super) fn timers_max(&self) -> usize {
        self.timers_max
    }

    /// Lines up the timers that are due. Returns an entity type for each further task that should
    /// fire them.
    pub(super) fn line_up(&self) -> Vec<JournalName> {
        let (now, now_ms) = (clock::now(), clock::unix_ms());
        let mut workers = Vec::new();
        let mut state = self.state.lock();
        while let Some(entry) = state.pop_due(now, now_ms) {
            let journal = entry.timer.address.journal.clone();
            let of_type = state.of_type(&entry.timer);
            of_type.line_up(entry);
            if of_type.workers < limits::TIMERS_PER_TYPE_AT_ONCE_MAX {
                of_type.workers += 1;
                workers.push(journal);
            }
        }
        workers
    }

    /// The next timer of this type that is due. None: the task that asks has to end.
    pub(super) fn next_due(&self, journal: &JournalName) -> Option<TimerEntry> {
        let mut state = self.state.lock();
        let of_type = state.types.get_mut(journal)?;
        let Some(entry) = of_type.next_due() else {
            of_type.workers -= 1;
            if of_type.workers == 0 && of_type.count == 0 {
                state.types.remove(journal);
            }
            return None;
        };
        of_type.count -= 1;
        state.known.remove(&(*entry.timer.token.bytes(), entry.timer.due_ms));
        self.metrics.timers_pending.set(state.known.len() as i64);
        if state.has_overflowed && self.has_room(&state) {
            self.earlier.notify_one();
        }
        Some(entry)
    }

    /// Makes timers that failed due at once.
    pub(super) fn hasten(&self) {
        let mut state = self.state.lock();
        let failed = state.by_instant.extract_if(.., |_, entry| entry.failures > 0);
        let failed: Vec<_> = failed.map(|(_, entry)| entry).collect();
        for entry in failed {
            state.add(TimerEntry::after(Duration::ZERO, 0, entry.timer));
        }
        self.earlier.notify_one();
    }

    /// How long no timer is due, if the wall clock is not set.
    pub(super) fn until_first(&self) -> Option<Duration> {
        let state = self.state.lock();
        let by_instant = state.by_instant.first_key_value();
        let by_instant = by_instant.map(|(key, _)| key.0.saturating_duration_since(clock::now()));
        let by_wall_clock = state.by_wall_clock.first_key_value();
        let by_wall_clock = by_wall_clock
            .map(|(key, _)| Duration::from_millis(key.0.saturating_sub(clock::unix_ms())));
        by_instant.into_iter().chain(by_wall_clock).min()
    }

    /// Whether there is room again for timers that had none. True once.
    pub(super) fn take_overflowed(&self) -> bool {
        let mut state = self.state.lock();
        self.has_room(&state) && std::mem::take(&mut state.has_overflowed)
    }

    /// Whether it is worth a look into the store for timers that had no room.
    fn has_room(&self, state: &State) -> bool {
        state.known.len() < self.timers_max.div_ceil(2)
    }
}

impl TimersOfType {
    fn line_up(&mut self, entry: TimerEntry) {
        let id = entry.timer.address.id.clone();
        let of_entity = self.due.entry(id.clone()).or_default();
        if of_entity.is_empty() {
            self.turns.push_back(id);
        }
        of_entity.push_back(entry);
    }

    fn next_due(&mut self) -> Option<TimerEntry> {
        let id = self.turns.pop_front()?;
        let of_entity = self.due.get_mut(&id)?;
        let entry = of_entity.pop_front();
        if of_entity.is_empty() {
            self.due.remove(&id);
        } else {
            self.turns.push_back(id);
        }
        entry
    }
}

impl State {
    fn of_type(&mut self, timer: &DueTimer) -> &mut TimersOfType {
        self.types.entry(timer.address.journal.clone()).or_default()
    }

    /// True if the timer is the first of those that wait.
    fn add(&mut self, entry: TimerEntry) -> bool {
        let token = *entry.timer.token.bytes();
        match entry.at {
            TimerTime::Instant(at) => {
                let first = self.by_instant.first_key_value().map(|(key, _)| key.0);
                self.by_instant.insert((at, token), entry);
                first.is_none_or(|first| at < first)
            }
            TimerTime::WallClock(at_ms) => {
                let first = self.by_wall_clock.first_key_value().map(|(key, _)| key.0);
                self.by_wall_clock.insert((at_ms, token), entry);
                first.is_none_or(|first| at_ms < first)
            }
        }
    }

    fn pop_due(&mut self, now: Instant, now_ms: u64) -> Option<TimerEntry> {
        if let Some(first) = self.by_instant.first_entry()
            && first.key().0 <= now
        {
            return Some(first.remove());
        }
        let first = self.by_wall_clock.first_entry()?;
        (first.key().0 <= now_ms).then(|| first.remove())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use stead_common::{Address, Shard};

    fn timer(journal: &str, number: u64, origin: Option<TimerOrigin>) -> DueTimer {
        let token = match origin {
            Some(origin) => origin.token(number),
            None => {
                let mut token = [0; 16];
                token[8..].copy_from_slice(&number.to_be_bytes());
                token.into()
            }
        };
        let address = Address::new(journal, format!("{number}"));
        let due_ms = origin.map_or(1, |origin| origin.set_ms + origin.wait_ms);
        DueTimer { shard: Shard(0), address, name: "t".into(), due_ms, token }
    }

    #[tokio::test]
    async fn a_type_with_many_timers_leaves_room_and_workers_to_others() {
        let queue = TimerQueue::new(1_000, Metrics::default());
        for number in 0..1_000 {
            queue.push(TimerEntry::new(timer("many", number, None)));
        }
        assert_eq!(queue.state.lock().known.len(), 750);
        queue.push(TimerEntry::new(timer("few", 5_000, None)));
        let workers = queue.line_up();
        assert_eq!(workers.len(), limits::TIMERS_PER_TYPE_AT_ONCE_MAX + 1);
        assert!(queue.next_due(&"few".into()).is_some());
        assert!(queue.next_due(&"few".into()).is_none());
        for _ in 0..750 {
            assert!(queue.next_due(&"many".into()).is_some());
        }
        for _ in 0..limits::TIMERS_PER_TYPE_AT_ONCE_MAX {
            assert!(queue.next_due(&"many".into()).is_none());
        }
        let state = queue.state.lock();
        assert!(state.types.is_empty() && state.known.is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn a_timer_that_was_set_under_a_later_clock_waits_no_longer_than_it_was_told_to() {
        const HOUR_MS: u64 = 3_600_000;
        let set_ms = clock::unix_ms() + HOUR_MS;
        let origin = TimerOrigin { set_ms, wait_ms: 1_000, is_relative: true };
        let queue = TimerQueue::new(10, Metrics::default());
        queue.push(TimerEntry::new(timer("a", 1, Some(origin))));
        assert!(queue.until_first().unwrap() <= Duration::from_secs(1));
        assert!(queue.line_up().is_empty());
        tokio::time::advance(Duration::from_millis(1_001)).await;
        assert_eq!(queue.line_up(), ["a".into()]);
        // One that is set for a time of day waits for that.
        let origin = TimerOrigin { is_relative: false, ..origin };
        queue.push(TimerEntry::new(timer("a", 2, Some(origin))));
        assert!(queue.until_first().unwrap() > Duration::from_secs(3_000));
    }
}
