//! Deletes expired receipts, except those whose calls pending work may repeat.
//!
//! The leader does it for the whole store. It needs no fence, because work that has ended stays so.

mod bulk_runs;

mod steps;

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use crate::driver::{NextStep, ShardWork, StopStage, WorkError, WorkKind, WorkStep};
use crate::limits::{
    GROUP_STALLED_AFTER, HELD_RECEIPTS_SWEPT_EVERY, REDELIVERED_WITHIN, REPEATERS_READ_MAX,
    UNSUBSCRIBED_RECEIPTS_KEPT,
};
use crate::limits::{IDEMPOTENCY_KEPT, LIST_PAGE_MAX, RECEIPT_SWEEP_EVERY};
use crate::topic::Topics;
use stead_common::clock::{self, Instant};
use stead_common::{JournalName, Repeater, Shard};
use stead_journal::{Journal, ReaderName, StoreError};
use stead_registry::{Kind, Registry};

pub use bulk_runs::{BulkRuns, OpenBulkRun};

pub struct ReceiptSweep {
    registry: Registry,
    journal: Journal,
    topics: Topics,
    subscriptions: HashMap<u64, SubscriptionHold>,
    /// The receipts that are left up to this time are held.
    swept_ms: u64,
    swept_at: Option<Instant>,
    round_began: Instant,
}

impl ReceiptSweep {
    pub fn new(registry: Registry, journal: Journal, topics: Topics) -> Self {
        Self {
            registry,
            journal,
            topics,
            subscriptions: HashMap::new(),
            swept_ms: 0,
            swept_at: None,
            round_began: clock::now(),
        }
    }

    fn workflow_journals(&self) -> Vec<JournalName> {
        let live = self.registry.live();
        let workflows = live.services.values().filter(|service| service.kind == Kind::Workflow);
        workflows.map(|service| service.journal.clone()).collect()
    }

    async fn sweep(&mut self) -> Result<(), StoreError> {
        let until_ms = clock::receipts_ms();
        // Before the effects are read, because a message may become one meanwhile.
        let statuses = self.topics.status().await?;
        let holds = statuses.iter().map(|status| {
            let group = Repeater::group(&status.group);
            let hold = self.subscriptions.get(&group).copied().unwrap_or_default();
            (group, hold.next(status.fault.is_none(), until_ms, clock::now()))
        });
        self.subscriptions = holds.collect();
        let pending = PendingRepeaters::read(&self.journal, &self.subscriptions, until_ms).await?;
        let workflows = self.workflow_journals();
        let runs =
            steps::OpenRuns::read(&self.journal, &workflows, self.swept_ms, until_ms).await?;
        let is_held = |repeater, expires_at_ms| {
            pending.holds(repeater, expires_at_ms) || runs.hold(repeater, expires_at_ms)
        };
        let held = self.journal.forget_receipts(self.swept_ms, until_ms, &is_held).await?;
        let gauge = &self.journal.metrics().receipts_held;
        gauge.set(held as i64 + if self.swept_ms == 0 { 0 } else { gauge.get() });
        (self.swept_ms, self.swept_at) = (until_ms, Some(clock::now()));
        Ok(())
    }
}

impl ShardWork for ReceiptSweep {
    const KIND: WorkKind = WorkKind::Retention;
    const STOPS: StopStage = StopStage::BeforeHandOver;
    const FAILURE: &'static str = "expired idempotency keys were not deleted";

    fn longest_backoff() -> Duration {
        RECEIPT_SWEEP_EVERY
    }

    async fn step(&mut self, _: &WorkStep) -> Result<NextStep, WorkError> {
        if self.round_began.elapsed() >= HELD_RECEIPTS_SWEPT_EVERY {
            (self.swept_ms, self.round_began) = (0, clock::now());
        }
        if !self.journal.owned_shards().is_leader() {
            self.subscriptions.clear();
            self.swept_ms = 0;
            self.journal.metrics().receipts_held.set(0);
        } else if self.swept_at.is_none_or(|at| at.elapsed() >= RECEIPT_SWEEP_EVERY) {
            self.sweep().await?;
        }
        Ok(NextStep::After(RECEIPT_SWEEP_EVERY))
    }
}

/// Only the broker knows which messages will come again. So a subscription holds all receipts since it last worked well.
#[derive(Clone, Copy, Default)]
struct SubscriptionHold {
    well_since: Option<Instant>,
    /// It holds the receipts that expire after this time.
    after_ms: u64,
}

impl SubscriptionHold {
    fn next(mut self, is_well: bool, now_ms: u64, now: Instant) -> Self {
        self.well_since = is_well.then(|| self.well_since.unwrap_or(now));
        if self.well_since.is_some_and(|since| now - since >= REDELIVERED_WITHIN) {
            self.after_ms = now_ms + (IDEMPOTENCY_KEPT / 2).as_millis() as u64;
        }
        self
    }
}

struct PendingRepeaters<'a> {
    now_ms: u64,
    subscriptions: &'a HashMap<u64, SubscriptionHold>,
    stalled_groups: HashSet<u64>,
    /// Groups with their blocked entities.
    blocked: HashSet<(u64, u64)>,
    /// None if they are too many.
    effects: Option<HashSet<u64>>,
    bulk_runs: BulkRuns,
}

impl<'a> PendingRepeaters<'a> {
    async fn read(
        journal: &Journal,
        subscriptions: &'a HashMap<u64, SubscriptionHold>,
        now_ms: u64,
    ) -> Result<Self, StoreError> {
        let (mut stalled_groups, mut blocked) = (HashSet::new(), HashSet::new());
        let feeds: Vec<Shard> = (0..journal.feeds()).map(Shard).collect();
        let mut names = journal.groups(None, LIST_PAGE_MAX).await?;
        while let Some(last) = names.last() {
            for name in &names {
                // In this order, because a group passes an event by blocking its entity.
                let (group, is_stalled) =
                    (Repeater::group(name), is_stalled(journal, name, now_ms).await?);
                let laggards = journal.laggards(name, &feeds, REPEATERS_READ_MAX).await?;
                if is_stalled || laggards.len() == REPEATERS_READ_MAX {
                    stalled_groups.insert(group);
                }
                blocked.extend(laggards.iter().map(|it| (group, Repeater::entity(&it.address))));
            }
            names = journal.groups(Some(last), LIST_PAGE_MAX).await?;
        }
        let ids = journal.effect_ids(REPEATERS_READ_MAX).await?;
        let effects =
            (ids.len() < REPEATERS_READ_MAX).then(|| ids.iter().map(|id| id.random()).collect());
        let bulk_runs = BulkRuns::read(journal, now_ms).await?.value;
        Ok(Self { now_ms, subscriptions, stalled_groups, blocked, effects, bulk_runs })
    }

    fn holds(&self, repeater: Repeater, expires_at_ms: u64) -> bool {
        let is_stored = |effect: u64| self.effects.as_ref().is_none_or(|all| all.contains(&effect));
        match repeater {
            Repeater::Effect { effect } | Repeater::Step { effect, .. } => is_stored(effect),
            Repeater::Bulk { run } => self.bulk_runs.is_open(run),
            Repeater::Event { group, entity, .. } => {
                self.stalled_groups.contains(&group) || self.blocked.contains(&(group, entity))
            }
            Repeater::Message { group, effect } => {
                let unsubscribed_ms =
                    self.now_ms.saturating_sub(UNSUBSCRIBED_RECEIPTS_KEPT.as_millis() as u64);
                let after_ms =
                    self.subscriptions.get(&group).map_or(unsubscribed_ms, |it| it.after_ms);
                is_stored(effect) || expires_at_ms > after_ms
            }
        }
    }
}

/// Whether the group has yet to pass an old event, for which it may have made calls already.
async fn is_stalled(journal: &Journal, group: &str, now_ms: u64) -> Result<bool, StoreError> {
    let old_ms = now_ms.saturating_sub(GROUP_STALLED_AFTER.as_millis() as u64);
    let name = ReaderName::of_consumer(group);
    let positions =
        journal.running_readers().positions(&name, journal.group_positions(group)).await?;
    let positions: HashMap<Shard, u64> = positions.iter().map(|it| (it.shard, it.offset)).collect();
    for end in journal.feed_ends().await? {
        let offset = positions.get(&end.shard).copied().unwrap_or(1);
        if offset < end.offset {
            let page = journal.feed(end.shard, offset, 1, 1).await?;
            if page.entries.first().is_none_or(|next| next.at_ms < old_ms) {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

#[cfg(test)]
mod tests {
    use super::*;
    use stead_common::telemetry::Metrics;
    use stead_common::{Address, Fence, Message, Seq};
    use stead_journal::memory::MemoryStore;
    use stead_journal::{
        Checkpoint, EffectId, EntityWrite, NewEffect, OwnedShards, ShardChange, ShardWrite, Store,
        StoredCall,
    };

    const DAY_MS: u64 = 24 * 60 * 60 * 1_000;
    const NOW_MS: u64 = 100 * DAY_MS;

    #[tokio::test]
    async fn only_pending_work_holds_receipts() {
        let (store, fence, a) = (MemoryStore::default(), Fence::default(), Address::new("j", "a"));
        let mut write = EntityWrite::new(a.clone(), fence, Seq::ZERO, DAY_MS);
        write.events.push(Message::new("t.Event", Vec::<u8>::new()));
        write.effects.push(NewEffect { id: EffectId::new(1, 7), call: StoredCall::default() });
        let steps = [("stalled", 1), ("done", 2)].map(|(group, offset)| {
            let step = Checkpoint { group: group.into(), offset, ..Checkpoint::default() };
            ShardWrite { fence, change: ShardChange::Checkpoint(step) }
        });
        store.commit(&[write], &steps).await.unwrap();
        let journal = Journal::start(store, OwnedShards::alone(), Metrics::default());
        let mut runs = BulkRuns::read(&journal, 0).await.unwrap();
        for (run, until_ms) in [(1, NOW_MS + 1), (2, NOW_MS)] {
            runs.value.open.push(OpenBulkRun { run, until_ms, ..OpenBulkRun::default() });
        }
        assert!(runs.store(&journal).await.unwrap());

        let now = clock::now();
        let away = SubscriptionHold::default().next(true, NOW_MS, now).next(false, NOW_MS, now);
        let back = away.next(true, NOW_MS, now + REDELIVERED_WITHIN);
        let well = back.next(true, NOW_MS, now + 2 * REDELIVERED_WITHIN);
        let subscriptions = HashMap::from([(1, away), (2, back), (3, well)]);
        let pending = PendingRepeaters::read(&journal, &subscriptions, NOW_MS).await.unwrap();
        let message = |group, effect| Repeater::Message { group, effect };
        for (repeater, is_held) in [
            (Repeater::Effect { effect: 7 }, true),
            (Repeater::Effect { effect: 8 }, false),
            (Repeater::event("stalled", &a, Seq(1), DAY_MS), true),
            (Repeater::event("done", &a, Seq(1), DAY_MS), false),
            (Repeater::Bulk { run: 1 }, true),
            (Repeater::Bulk { run: 2 }, false),
            (Repeater::Bulk { run: 3 }, false),
            (message(1, 8), true),
            (message(2, 8), true),
            (message(3, 8), false),
            (message(3, 7), true),
            (message(4, 8), false),
        ] {
            assert_eq!(pending.holds(repeater, 2 * DAY_MS), is_held, "{repeater:?}");
        }
        assert!(pending.holds(message(4, 8), NOW_MS - DAY_MS), "it may be deployed again");
    }
}
