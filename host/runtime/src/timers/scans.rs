//! Reads the timers that are due soon: of all shards now and then, and of a gained shard at once.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::sync::watch;

use crate::driver::{NextStep, ShardWork, StopStage, WorkError, WorkKind, WorkStep};
use crate::limits;
use crate::limits::TIMERS_PLANNED_AT_ONCE_MAX;
use crate::timers::Timers;
use crate::timers::queue::TimerEntry;
use stead_common::clock::{self, Instant};
use stead_common::{Fence, Revision, Shard};
use stead_journal::{DueTimer, ShardChange, ShardEvent, ShardWrite, TimerRow};
use stead_registry::kind::timer;

pub(super) struct TimerScans {
    timers: Arc<Timers>,
    revisions: watch::Receiver<Revision>,
    /// Shards that are to be read now.
    unread: HashSet<Shard>,
    /// Shards whose timers may wait without need.
    put_off: HashSet<Shard>,
    last: Instant,
    /// When all shards are read next.
    next: Instant,
}

impl ShardWork for TimerScans {
    const KIND: WorkKind = WorkKind::Timers;
    const STOPS: StopStage = StopStage::WithCommands;
    const FAILURE: &'static str = "cannot read which timers are due; trying again";

    async fn step(&mut self, step: &WorkStep) -> Result<NextStep, WorkError> {
        for change in &step.changes {
            for shards in [&mut self.unread, &mut self.put_off] {
                match change {
                    ShardEvent::Gained(fence) => shards.insert(fence.shard),
                    ShardEvent::Lost(fence) => shards.remove(&fence.shard),
                };
            }
        }
        let now = clock::now();
        if now >= self.next {
            self.next = now + limits::TIMERS_SCAN_EVERY;
            self.unread = self.held();
        }
        if !self.unread.is_empty() {
            self.last = now;
            let shards: Vec<_> = self.unread.iter().copied().collect();
            self.timers.scan(&shards).await?;
            self.unread.clear();
        }
        if !self.put_off.is_empty() {
            self.hasten().await?;
            self.put_off.clear();
        }
        Ok(NextStep::After(self.next.saturating_duration_since(clock::now())))
    }

    async fn woken(&mut self) {
        tokio::select! {
            Ok(()) = self.revisions.changed() => {
                self.timers.queue.hasten();
                self.put_off = self.held();
            }
            () = self.timers.clock_set_back.notified() => self.put_off = self.held(),
            () = self.timers.scan_wanted.notified() => {
                self.next = self.next.min(self.last + limits::OUTBOX_LOOKS_EVERY);
            }
        }
    }
}

impl TimerScans {
    pub(super) fn new(timers: Arc<Timers>) -> Self {
        let (revisions, last) = (timers.commands.runner.registry.watch(), clock::now());
        let (unread, put_off) = (HashSet::new(), HashSet::new());
        Self { timers, revisions, unread, put_off, last, next: last + limits::TIMERS_SCAN_EVERY }
    }

    /// With those that are about to leave, because they may stay after all.
    fn held(&self) -> HashSet<Shard> {
        let held = self.timers.commands.runner.owned_shards.held();
        held.into_iter().map(|(shard, _)| shard).collect()
    }

    /// Fires at once what failed before, because its cause may be gone, and takes in timers that were set before the clock
    /// was set back.
    async fn hasten(&self) -> Result<(), WorkError> {
        let (journal, queue) = (&self.timers.commands.runner.journal, &self.timers.queue);
        let shards: Vec<_> = self.put_off.iter().copied().collect();
        let (now_ms, mut far_ahead) = (clock::unix_ms(), Vec::new());
        for due in journal.timers_put_off(&shards, now_ms, queue.timers_max()).await? {
            match due.token.origin().filter(|origin| origin.set_ms >= now_ms) {
                None => queue.push(TimerEntry::after(Duration::ZERO, 0, due)),
                // Only in memory: if the clock is wrong now, a stored time would fire it early after the correction.
                Some(origin) if origin.is_relative => queue.push(TimerEntry::new(due)),
                Some(origin) if timer::is_far_ahead(origin.set_ms, now_ms) => far_ahead.push(due),
                Some(_) => {}
            }
        }
        let mut result = Ok(());
        for some in far_ahead.chunks(TIMERS_PLANNED_AT_ONCE_MAX) {
            let plans: Vec<_> = some.iter().map(|due| self.plan_again(due)).collect();
            result = join_all(plans).await.into_iter().fold(result, Result::and);
        }
        result
    }

    async fn plan_again(&self, due: &DueTimer) -> Result<(), WorkError> {
        let (runner, now_ms) = (&self.timers.commands.runner, clock::unix_ms());
        let Some(epoch) = runner.owned_shards.epoch(due.shard) else { return Ok(()) };
        let Some(row) = runner.journal.timer(&due.address, &due.name).await? else { return Ok(()) };
        let Some(due_ms) = timer::planned_again(&row.timer, now_ms) else { return Ok(()) };
        let TimerRow { shard, address, name, timer, tries, error } = row;
        let change =
            ShardChange::TimerLater { address, name, token: timer.token, due_ms, tries, error };
        let write = ShardWrite { fence: Fence { shard, epoch }, change };
        runner.journal.shard_write(write).wait().await?;
        self.timers.scan_wanted.notify_one();
        Ok(())
    }
}
