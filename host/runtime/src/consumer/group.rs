//! The task of one group on this node. It reads the feeds of the shards that the node owns.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, watch};
use tokio::task::{self, JoinError, JoinSet};

use crate::consumer::operator::OperatorRequest;
use crate::consumer::resumption;
use crate::consumer::served::ServedViews;
use crate::consumer::shard_position::ShardPosition;
use crate::consumer::shard_reader::ShardReader;
use crate::consumer::step_error::StepError;
use crate::consumer::stores::GroupStores;
use crate::consumer::subscription::Subscription;
use crate::consumer::target::EventOutlets;
use stead_common::clock::{self, Instant};
use stead_common::telemetry::{GroupLabels, Metrics};
use stead_common::{Shard, limits};
use stead_journal::{Fence, JournalNews, ShardEvent, StoreError};

pub struct ConsumerGroup {
    pub subscription: watch::Receiver<Subscription>,
    pub outlets: EventOutlets,
    pub stores: GroupStores,
    pub served: Arc<ServedViews>,
    pub metrics: Metrics,
    pub operator_requests: mpsc::Receiver<OperatorRequest>,
}

/// Where the group is in the shards that this node owns. A shard that is neither at rest nor at
/// work has to be read from the store.
#[derive(Default)]
struct Positions {
    owned: BTreeMap<Shard, Fence>,
    at_rest: BTreeMap<Shard, ShardPosition>,
    at_work: BTreeMap<Shard, task::Id>,
    /// Tasks, since steps hold connections of the store and must go on while the group waits for
    /// one.
    work: JoinSet<(Vec<ShardPosition>, AfterWork)>,
    /// When the newest step began.
    stepped_at: Option<Instant>,
    /// The number of laggards that the gauge was last set to.
    lagging: Option<usize>,
}

#[derive(PartialEq, Eq)]
enum AfterWork {
    Rest,
    ReadAgain,
}

impl ConsumerGroup {
    pub async fn run(mut self) {
        let journal = self.stores.journal.clone();
        let is_view = self.subscription.borrow().table().is_some();
        let mut positions = Positions::default();
        let mut shards = journal.owned_shards().follow();
        let mut news = journal.feed_notifier().watch();
        let (mut own, mut own_news) = self.own_news();
        let mut reader = Arc::new(self.reader());
        loop {
            news.mark_unchanged();
            own_news.mark_unchanged();
            if let Err(error) = self.read_positions(&mut positions).await {
                let group = &*self.subscription.borrow().group.clone();
                tracing::warn!(group, %error, "the positions of a group cannot be read yet");
                if is_view {
                    self.served.look_again.notify_one();
                }
                tokio::time::sleep(if is_view {
                    limits::VIEW_RETRY_AFTER_MAX
                } else {
                    limits::CONSUMER_RETRY_AFTER
                })
                .await;
                continue;
            }
            if self.subscription.has_changed().unwrap_or(false) {
                reader = Arc::new(self.reader());
            }
            // One time for what begins and for what waits, so that nothing falls between them.
            let now = clock::now();
            // Operators can reset a paused group.
            let mut idle = limits::CONSUMER_TICK;
            if !journal.pause().is_on() {
                self.begin_work(&mut positions, &own, &reader, now);
                idle = wait(&positions.at_rest);
            }
            self.gauge(&mut positions);
            // News wait for a shard that is at rest.
            let has_room = !positions.at_rest.is_empty();
            let since = positions.stepped_at.map_or(Duration::MAX, |at| now - at);
            let rest = limits::VIEW_STEP_EVERY.checked_sub(since).filter(|_| is_view);
            let pause = rest.or(limits::OTHER_JOURNALS_READ_EVERY.checked_sub(since));
            let wake_after = pause.filter(|_| has_room).unwrap_or(idle);
            tokio::select! {
                events = shards.next() => positions.follow(events, journal.feeds()),
                Some(ended) = positions.work.join_next() => positions.end_work(ended),
                changed = news.changed(), if pause.is_none() && has_room => if changed.is_err() { return },
                _ = own_news.changed(), if rest.is_none() && has_room => {}
                changed = self.subscription.changed() => {
                    if changed.is_err() {
                        return;
                    }
                    (own, own_news) = self.own_news();
                    reader = Arc::new(self.reader());
                    // Steps that still run have the old code, and their laggards must be forgiven too.
                    while is_view && let Some(ended) = positions.work.join_next().await {
                        positions.end_work(ended);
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
                () = tokio::time::sleep(wake_after) => {}
            }
        }
    }

    fn own_news(&self) -> (Arc<JournalNews>, watch::Receiver<()>) {
        let news =
            self.stores.journal.feed_notifier().of_journal(&self.subscription.borrow().journal);
        let watch = news.watch();
        (news, watch)
    }

    pub fn reader(&self) -> ShardReader {
        let subscription = self.subscription.borrow().clone();
        ShardReader {
            subscription,
            outlets: self.outlets.clone(),
            stores: self.stores.clone(),
            metrics: self.metrics.clone(),
        }
    }

    /// Reads the positions in shards that are new here, and in those whose position was lost.
    async fn read_positions(&self, positions: &mut Positions) -> Result<(), StoreError> {
        let Positions { owned, at_rest, at_work, .. } = positions;
        // Shards at rest are always owned, but those at work need not be.
        if at_rest.len() == owned.len() {
            return Ok(());
        }
        let is_known = |shard: &Shard| at_rest.contains_key(shard) || at_work.contains_key(shard);
        let new: Vec<Fence> =
            owned.values().filter(|fence| !is_known(&fence.shard)).copied().collect();
        if !new.is_empty() {
            let subscription = self.subscription.borrow().clone();
            at_rest.extend(resumption::positions(&self.stores, &subscription, &new).await?);
        }
        Ok(())
    }

    /// Starts tasks for shards that have something to do, up to a limit.
    fn begin_work(
        &self,
        positions: &mut Positions,
        own: &JournalNews,
        reader: &Arc<ShardReader>,
        now: Instant,
    ) {
        let is_view = reader.subscription.table().is_some();
        let at_once =
            if is_view { limits::VIEW_STEPS_AT_ONCE } else { limits::SHARDS_CONSUMED_AT_ONCE };
        let is_early =
            is_view && positions.stepped_at.is_some_and(|at| now < at + limits::VIEW_STEP_EVERY);
        if positions.work.len() >= at_once
            || is_early && !positions.at_rest.values().any(|it| it.is_behind)
        {
            return;
        }
        let news = self.stores.journal.feed_notifier();
        let is_ready = |position: &&ShardPosition| {
            let shard = position.shard();
            let is_rested = || {
                position.stepped_at.is_none_or(|at| now >= at + limits::OTHER_JOURNALS_READ_EVERY)
            };
            let has_news = position.at_end.is_none_or(|seen| {
                seen != news.of(shard)
                    && (position.is_behind || own.has_any(shard, seen) || is_rested())
            });
            let has_work = has_news || position.must_store_beginning() || position.is_due();
            has_work && position.retry_at.is_none_or(|at| at <= now)
        };
        // The last is the one that has waited longest.
        let ready = positions.at_rest.values().filter(is_ready);
        let mut ready: Vec<_> = ready
            .map(|it| (it.stepped_at, it.shard(), it.is_suspect || !is_view, it.page_events))
            .collect();
        ready.sort_unstable_by(|one, other| other.cmp(one));
        while positions.work.len() < at_once
            && let Some((_, first, is_alone, mut events)) = ready.pop()
        {
            let mut shards = vec![first];
            while let Some((_, shard, _, more)) = ready.pop_if(|(.., is_apart, more)| {
                !is_alone && !*is_apart && events + *more <= limits::VIEW_STEP_EVENTS_MAX
            }) {
                shards.push(shard);
                events += more;
            }
            let mut taken: Vec<_> =
                shards.iter().filter_map(|shard| positions.at_rest.remove(shard)).collect();
            taken.iter_mut().for_each(|position| position.stepped_at = Some(now));
            let task = positions.work.spawn(work(reader.clone(), taken, self.served.clone())).id();
            positions.at_work.extend(shards.into_iter().map(|shard| (shard, task)));
            positions.stepped_at = Some(now);
        }
    }

    fn gauge(&self, positions: &mut Positions) {
        let lagging: usize = positions.at_rest.values().map(ShardPosition::lagging).sum();
        if positions.lagging.replace(lagging) == Some(lagging) {
            return;
        }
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

    fn end_work(&mut self, ended: Result<(Vec<ShardPosition>, AfterWork), JoinError>) {
        match ended {
            Ok((positions, after)) => {
                for position in positions {
                    let shard = position.shard();
                    self.at_work.remove(&shard);
                    if after == AfterWork::Rest && self.owned.get(&shard) == Some(&position.fence) {
                        self.at_rest.insert(shard, position);
                    }
                }
            }
            Err(error) => {
                tracing::error!(%error, "a step of a group panicked");
                self.at_work.retain(|_, task| *task != error.id());
            }
        }
    }
}

/// Takes steps until there is nothing to do, or other shards have to have their turn. A view chooses its shards for each.
async fn work(
    reader: Arc<ShardReader>,
    mut positions: Vec<ShardPosition>,
    served: Arc<ServedViews>,
) -> (Vec<ShardPosition>, AfterWork) {
    let is_view = reader.subscription.table().is_some();
    for _ in 0..if is_view { 1 } else { limits::CONSUMER_STEPS_AT_ONCE } {
        let (reason, is_suspect) = match reader.step(&mut positions).await {
            Ok(true) => continue,
            Ok(false) => break,
            Err(StepError::Lost) => return (positions, AfterWork::ReadAgain),
            Err(StepError::Away(reason)) => (reason, false),
            Err(StepError::Stuck(reason)) => (reason, true),
        };
        let max = match is_suspect {
            false if is_view => limits::VIEW_RETRY_AFTER_MAX,
            false if reader.subscription.topic().is_some() => limits::BROKER_BACKOFF_MAX,
            _ => limits::CONSUMER_RETRY_AFTER_MAX,
        };
        let wait = positions.iter_mut().map(|it| it.back_off(is_suspect, max)).max();
        positions
            .first()
            .into_iter()
            .for_each(|first| reader.log_failure(first, &reason, wait.unwrap_or_default()));
        if is_view {
            // Its table may be gone.
            served.look_again.notify_one();
        }
        break;
    }
    (positions, AfterWork::Rest)
}

/// How long nothing is due.
fn wait(positions: &BTreeMap<Shard, ShardPosition>) -> Duration {
    let now_ms = clock::unix_ms();
    let due = positions.values().filter_map(ShardPosition::next_due_ms).min();
    let due = due.map(|due| Duration::from_millis(due.saturating_sub(now_ms)));
    due.unwrap_or(limits::CONSUMER_TICK).clamp(Duration::from_millis(10), limits::CONSUMER_TICK)
}
