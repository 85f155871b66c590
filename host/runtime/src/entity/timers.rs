//! Timers: commands that the host sends to an entity when they are due.
//!
//! The truth is in the store. Timers that are due within the next minute are kept in memory, up to
//! a bound: an indexed scan fills the queue now and then, and a timer that is set here goes into it
//! directly. A due entry becomes a task in the mailbox of its entity, and its turn reads the row
//! again: only a timer that is still the same fires. Entries of timers that were set again,
//! cancelled, or moved to another node cost a read each.

mod fire;
mod queue;

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

use crate::entity::commands::Commands;
use crate::entity::runner::FollowUp;
use crate::entity::schedules::Schedules;
use crate::entity::timers::queue::{TimerEntry, TimerQueue};
use stead_common::clock::{self, Instant};
use stead_common::{JournalName, Revision, Shard, limits};
use stead_journal::{DueTimer, ShardEvent, ShardEvents, StoreError, TimerOrigin};

pub(super) struct Timers {
    commands: Arc<Commands>,
    schedules: Arc<Schedules>,
    queue: TimerQueue,
}

impl Timers {
    /// Starts the task that fires what is due. It ends with its handle.
    pub(super) fn start(
        commands: &Arc<Commands>,
        schedules: &Arc<Schedules>,
        timers_max: usize,
    ) -> (Arc<Self>, AbortOnDropHandle<()>) {
        let queue = TimerQueue::new(timers_max, commands.runner.metrics.clone());
        let timers =
            Arc::new(Self { commands: commands.clone(), schedules: schedules.clone(), queue });
        let shards = commands.runner.owned_shards.follow();
        let revisions = commands.runner.registry.watch();
        let task = stead_common::spawn(run(timers.clone(), shards, revisions));
        (timers, AbortOnDropHandle::new(task))
    }

    /// Takes timers of a write that is on its way.
    pub(super) fn note(&self, write: &FollowUp) {
        let soon = write.now_ms + limits::TIMERS_AHEAD.as_millis() as u64;
        for change in &write.timers {
            let Some(timer) = change.set.as_ref().filter(|timer| timer.due_ms <= soon) else {
                continue;
            };
            self.queue.push(TimerEntry::new(DueTimer {
                shard: write.fence.shard,
                address: write.source.clone(),
                name: change.name.clone(),
                due_ms: timer.due_ms,
                token: timer.token,
            }));
        }
    }

    /// Fires what is due after the clock was moved, without waiting for the next scan.
    pub(super) async fn look(&self, shards: &[Shard]) -> Result<(), StoreError> {
        self.scan(shards).await?;
        self.queue.earlier.notify_one();
        Ok(())
    }

    async fn scan(&self, shards: &[Shard]) -> Result<(), StoreError> {
        let until = clock::unix_ms() + limits::TIMERS_AHEAD.as_millis() as u64;
        let journal = &self.commands.runner.journal;
        self.queue.fill(journal.timers(shards, until, self.queue.timers_max()).await?);
        Ok(())
    }

    /// Fires at once what failed before, because its cause may be gone, and takes in timers that
    /// were set before the wall clock was set back.
    async fn hasten(&self, shards: &[Shard]) -> Result<(), StoreError> {
        let now_ms = clock::unix_ms();
        let journal = &self.commands.runner.journal;
        for timer in journal.timers_put_off(shards, now_ms, self.queue.timers_max()).await? {
            let origin = TimerOrigin::of(&timer.token);
            let is_later = origin.is_some_and(|origin| origin.set_ms >= now_ms);
            self.queue.push(match is_later {
                true => TimerEntry::new(timer),
                false => TimerEntry::after(Duration::ZERO, 0, timer),
            });
        }
        Ok(())
    }
}

async fn run(
    timers: Arc<Timers>,
    mut events: ShardEvents,
    mut revisions: watch::Receiver<Revision>,
) {
    timers.commands.runner.journal.pause().ended().await;
    let mut scans = Scans::new();
    loop {
        if timers.commands.admission.is_draining() {
            return;
        }
        scans.scan(&timers).await;
        for journal in timers.queue.line_up() {
            stead_common::spawn(fire_due(timers.clone(), journal));
        }
        if timers.queue.take_overflowed() {
            scans.scan_soon();
        }
        tokio::select! {
            events = events.next() => scans.follow(events),
            Ok(()) = revisions.changed() => {
                timers.queue.hasten();
                scans.hasten_all(&timers);
            }
            () = timers.queue.earlier.notified() => {}
            () = tokio::time::sleep_until(scans.next) => {}
            () = tokio::time::sleep(until_first(&timers.queue)) => {}
        }
    }
}

/// Fires timers of one entity type until none is due.
async fn fire_due(timers: Arc<Timers>, journal: JournalName) {
    while let Some(entry) = timers.queue.next_due(&journal) {
        fire::fire(&timers.commands, &timers.schedules, &timers.queue, entry).await;
    }
}

/// The wall clock may be set, so this is never long.
fn until_first(queue: &TimerQueue) -> Duration {
    let first = queue.until_first();
    first.map_or(limits::TIMERS_SCAN_EVERY, |wait| wait.min(limits::WALL_CLOCK_LOOKS_EVERY))
}

/// Reads the timers that are due soon: of all shards now and then, of shards that were gained at
/// once.
struct Scans {
    gained: HashSet<Shard>,
    /// Shards whose timers may wait without need.
    put_off: HashSet<Shard>,
    last: Instant,
    /// When all shards are read next.
    next: Instant,
    /// A moment, and the time that the wall clock showed then.
    wall_clock: (Instant, u64),
    /// A store that cannot be read is logged once.
    is_told: bool,
}

impl Scans {
    fn new() -> Self {
        let now = clock::now();
        let next = now + limits::TIMERS_SCAN_EVERY;
        let wall_clock = (now, clock::unix_ms());
        let (gained, put_off) = (HashSet::new(), HashSet::new());
        Self { gained, put_off, last: now, next, wall_clock, is_told: false }
    }

    fn follow(&mut self, events: Vec<ShardEvent>) {
        for event in events {
            match event {
                ShardEvent::Gained(fence) => {
                    self.gained.insert(fence.shard);
                    self.put_off.insert(fence.shard);
                }
                ShardEvent::Lost(fence) => {
                    self.gained.remove(&fence.shard);
                    self.put_off.remove(&fence.shard);
                }
            }
        }
    }

    fn hasten_all(&mut self, timers: &Timers) {
        let held = timers.commands.runner.owned_shards.held();
        self.put_off.extend(held.into_iter().map(|(shard, _)| shard));
    }

    /// Timers that had no room have some now.
    fn scan_soon(&mut self) {
        self.next = self.next.min(self.last + limits::OUTBOX_LOOKS_EVERY);
    }

    /// Whether the wall clock was set back since the last look.
    fn was_set_back(&mut self, now: Instant) -> bool {
        let now_ms = clock::unix_ms();
        let (then, then_ms) = std::mem::replace(&mut self.wall_clock, (now, now_ms));
        let expected_ms = then_ms + (now - then).as_millis() as u64;
        now_ms + limits::WALL_CLOCK_SET_MS_MIN < expected_ms && !clock::stands_still()
    }

    async fn scan(&mut self, timers: &Timers) {
        let now = clock::now();
        if self.was_set_back(now) {
            tracing::warn!("the machine's clock was set back; timers keep their durations");
            self.hasten_all(timers);
        }
        let shards: Vec<Shard> = if now >= self.next {
            let held = timers.commands.runner.owned_shards.held();
            self.next = now + limits::TIMERS_SCAN_EVERY;
            held.into_iter().map(|(shard, _)| shard).collect()
        } else {
            self.gained.iter().copied().collect()
        };
        let put_off: Vec<Shard> = self.put_off.iter().copied().collect();
        if shards.is_empty() && put_off.is_empty() {
            return;
        }
        self.last = now;
        let scanned = async {
            if !shards.is_empty() {
                timers.scan(&shards).await?;
            }
            if !put_off.is_empty() {
                timers.hasten(&put_off).await?;
            }
            Ok::<_, StoreError>(())
        };
        let result = scanned.await;
        self.gained.clear();
        match result {
            Ok(()) => {
                self.put_off.clear();
                self.is_told = false;
            }
            Err(error) => {
                if !std::mem::replace(&mut self.is_told, true) {
                    tracing::warn!(%error, "cannot read which timers are due; trying again");
                }
                self.next = now + limits::OUTBOX_RETRY_AFTER;
            }
        }
    }
}
