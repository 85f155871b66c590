//! The task of one group on this node. It reads the feeds of the shards that the node owns.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, watch};
use tokio::task::{self, JoinError, JoinSet};

use crate::consumer::operator::OperatorRequest;
use crate::consumer::record;
use crate::consumer::shard_reader::{FEED_START, ShardPosition, ShardReader, StepError};
use crate::consumer::subscription::Subscription;
use crate::registry::Start;
use crate::request::Caller;
use stead_common::telemetry::{GroupLabels, Metrics};
use stead_common::{Address, Shard, backoff, clock, limits};
use stead_journal::{Fence, GroupPosition, Journal, Laggard, ShardEvent, StoreError};

pub struct ConsumerGroup {
    pub subscription: watch::Receiver<Subscription>,
    pub caller: Arc<dyn Caller>,
    pub journal: Journal,
    pub metrics: Metrics,
    pub operator_requests: mpsc::Receiver<OperatorRequest>,
}

/// Where the group is in the shards that this node owns. A shard that is neither at rest nor at
/// work has to be read from the store.
#[derive(Default)]
struct Positions {
    owned: HashMap<Shard, Fence>,
    at_rest: HashMap<Shard, ShardPosition>,
    at_work: HashMap<Shard, task::Id>,
    /// Tasks, since steps hold connections of the store and must go on while the group waits for
    /// one.
    work: JoinSet<(ShardPosition, AfterWork)>,
}

#[derive(PartialEq, Eq)]
enum AfterWork {
    Rest,
    ReadAgain,
}

impl ConsumerGroup {
    pub async fn run(mut self) {
        let mut positions = Positions::default();
        let mut shards = self.journal.owned_shards().follow();
        let mut news = self.journal.feed_notifier().watch();
        loop {
            news.mark_unchanged();
            if let Err(error) = self.read_positions(&mut positions).await {
                let group = &*self.subscription.borrow().group.clone();
                tracing::warn!(group, %error, "the positions of a group cannot be read yet");
                tokio::time::sleep(limits::CONSUMER_RETRY_AFTER).await;
                continue;
            }
            // Operators can reset a paused group.
            let mut idle = limits::CONSUMER_TICK;
            if !self.journal.pause().is_on() {
                self.begin_work(&mut positions);
                idle = wait(&positions.at_rest);
            }
            self.gauge(&positions);
            tokio::select! {
                events = shards.next() => positions.follow(events, self.journal.feeds()),
                Some(ended) = positions.work.join_next() => positions.end_work(ended),
                changed = news.changed() => if changed.is_err() { return },
                changed = self.subscription.changed() => {
                    if changed.is_err() {
                        return;
                    }
                    // Steps that still run have the old code, and their laggards must be forgiven too.
                    if self.subscription.borrow().service.view.is_some() {
                        while let Some(ended) = positions.work.join_next().await {
                            positions.end_work(ended);
                        }
                    }
                    positions.at_rest.values_mut().for_each(ShardPosition::forgive);
                }
                request = self.operator_requests.recv() => {
                    let Some(request) = request else { return };
                    while let Some(ended) = positions.work.join_next().await {
                        positions.end_work(ended);
                    }
                    self.obey(&mut positions.at_rest, request).await;
                }
                () = tokio::time::sleep(idle) => {}
            }
        }
    }

    pub fn reader(&self) -> ShardReader {
        let subscription = self.subscription.borrow().clone();
        ShardReader {
            subscription,
            caller: self.caller.clone(),
            journal: self.journal.clone(),
            metrics: self.metrics.clone(),
        }
    }

    /// Reads the positions in shards that are new here, and in those whose position was lost.
    async fn read_positions(&self, positions: &mut Positions) -> Result<(), StoreError> {
        let Positions { owned, at_rest, at_work, .. } = positions;
        let is_known = |shard: &Shard| at_rest.contains_key(shard) || at_work.contains_key(shard);
        let new: Vec<Fence> =
            owned.values().filter(|fence| !is_known(&fence.shard)).copied().collect();
        if new.is_empty() {
            return Ok(());
        }
        let subscription = self.subscription.borrow().clone();
        let group = &*subscription.group;
        let stored = by_shard(self.journal.group_positions(group).await?);
        let shards: Vec<Shard> = new.iter().map(|fence| fence.shard).collect();
        let mut laggards: HashMap<Shard, BTreeMap<Address, Laggard>> = HashMap::new();
        let laggards_max = new.len() * limits::LAGGARDS_MAX;
        for laggard in self.journal.laggards(group, &shards, laggards_max).await? {
            let of_shard = laggards.entry(laggard.shard).or_default();
            of_shard.insert(laggard.address.clone(), laggard);
        }
        let begins_now = subscription.start == Start::Now
            && new.iter().any(|fence| !stored.contains_key(&fence.shard));
        let ends = match begins_now {
            true => by_shard(self.journal.feed_ends().await?),
            false => HashMap::new(),
        };
        for fence in new {
            let shard = fence.shard;
            let offset = stored.get(&shard).or(ends.get(&shard)).copied().unwrap_or(FEED_START);
            let position = ShardPosition {
                fence,
                offset,
                is_stored: stored.contains_key(&shard),
                is_announced: record::is_numbered(group),
                laggards: laggards.remove(&shard).unwrap_or_default(),
                at_end: None,
                retry_at: None,
                failures: 0,
            };
            at_rest.insert(shard, position);
        }
        Ok(())
    }

    /// Starts tasks for shards that have something to do, up to a limit.
    fn begin_work(&self, positions: &mut Positions) {
        let free = limits::SHARDS_CONSUMED_AT_ONCE.saturating_sub(positions.work.len());
        if free == 0 {
            return;
        }
        let news = self.journal.feed_notifier();
        let now = clock::now();
        let is_ready = |position: &ShardPosition| {
            let has_news = position.at_end != Some(news.of(position.shard()));
            let has_work = has_news || position.must_store_beginning() || position.is_due();
            has_work && position.retry_at.is_none_or(|at| at <= now)
        };
        let ready = positions.at_rest.values().filter(|position| is_ready(position));
        let ready: Vec<Shard> = ready.map(ShardPosition::shard).take(free).collect();
        for shard in ready {
            let Some(position) = positions.at_rest.remove(&shard) else { continue };
            let task = positions.work.spawn(work(self.reader(), position));
            positions.at_work.insert(shard, task.id());
        }
    }

    fn gauge(&self, positions: &Positions) {
        let lagging: usize = positions.at_rest.values().map(ShardPosition::lagging).sum();
        let group = self.subscription.borrow().group.clone();
        self.metrics.consumer_laggards.get_or_create(&GroupLabels { group }).set(lagging as i64);
    }
}

impl Positions {
    /// A store with a single feed for all shards has it under shard 0.
    fn follow(&mut self, events: Vec<ShardEvent>, feeds: u32) {
        for event in events {
            match event {
                ShardEvent::Gained(fence) if fence.shard.0 < feeds => {
                    self.owned.insert(fence.shard, fence);
                }
                ShardEvent::Gained(_) => {}
                ShardEvent::Lost(fence) => {
                    self.owned.remove(&fence.shard);
                    self.at_rest.remove(&fence.shard);
                }
            }
        }
    }

    fn end_work(&mut self, ended: Result<(ShardPosition, AfterWork), JoinError>) {
        match ended {
            Ok((position, after)) => {
                let shard = position.shard();
                self.at_work.remove(&shard);
                let is_owned = self.owned.get(&shard) == Some(&position.fence);
                if after == AfterWork::Rest && is_owned {
                    self.at_rest.insert(shard, position);
                }
            }
            Err(error) => {
                tracing::error!(%error, "a step of a group panicked");
                self.at_work.retain(|_, task| *task != error.id());
            }
        }
    }
}

/// Takes steps in one shard until there is nothing to do, or other shards have to have their turn.
async fn work(reader: ShardReader, mut position: ShardPosition) -> (ShardPosition, AfterWork) {
    for _ in 0..limits::CONSUMER_STEPS_AT_ONCE {
        let news = reader.journal.feed_notifier().of(position.shard());
        let reason = match reader.step(&mut position, news).await {
            Ok(true) => {
                position.failures = 0;
                continue;
            }
            Ok(false) => {
                position.failures = 0;
                break;
            }
            Err(StepError::Lost) => return (position, AfterWork::ReadAgain),
            Err(StepError::Stuck(reason)) => reason,
        };
        position.failures = position.failures.saturating_add(1);
        let (first, max) = (limits::CONSUMER_RETRY_AFTER, limits::CONSUMER_RETRY_AFTER_MAX);
        let wait = backoff(position.failures, first, max);
        position.retry_at = Some(clock::now() + wait);
        let (group, shard) = (&*reader.subscription.group, position.shard());
        tracing::warn!(group, %shard, reason, ?wait, "a group makes no progress");
        break;
    }
    (position, AfterWork::Rest)
}

/// How long nothing is due.
fn wait(positions: &HashMap<Shard, ShardPosition>) -> Duration {
    let now_ms = clock::unix_ms();
    let due = positions.values().filter_map(ShardPosition::next_due_ms).min();
    let due = due.map(|due| Duration::from_millis(due.saturating_sub(now_ms)));
    due.unwrap_or(limits::CONSUMER_TICK).clamp(Duration::from_millis(10), limits::CONSUMER_TICK)
}

pub fn by_shard(positions: Vec<GroupPosition>) -> HashMap<Shard, u64> {
    positions.into_iter().map(|position| (position.shard, position.offset)).collect()
}
