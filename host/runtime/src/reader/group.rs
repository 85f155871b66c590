//! The loop of one group on this node. It reads the feeds of the shards that the node owns.
//!
//! A deploy that fails at its last step can leave a new group without code. Such a group holds back purges until an
//! operator deletes it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, watch};
use tokio::task::{self, JoinError, JoinSet};

use crate::driver::{NextStep, ShardWork, StopStage, WorkError, WorkKind, WorkStep};
use crate::limits;
use crate::reader::operator::OperatorRequest;
use crate::reader::resumption;
use crate::reader::shard_position::ShardPosition;
use crate::reader::shard_reader::ShardReader;
use crate::reader::step_error::StepError;
use crate::reader::subscription::Subscription;
use crate::view::freshness::Freshness;
use crate::view::served::ServedViews;
use stead_common::Shard;
use stead_common::clock::{self, Instant};
use stead_journal::{Fence, JournalNews, ShardEvent, StoreError};

pub struct ConsumerGroup {
    reader: Arc<ShardReader>,
    subscription: watch::Receiver<Subscription>,
    served: Arc<ServedViews>,
    freshness: Freshness,
    operator_requests: mpsc::Receiver<OperatorRequest>,
    /// The one that has woken it.
    request: Option<OperatorRequest>,
    positions: Positions,
    /// Of all journals, and of its own.
    news: watch::Receiver<u64>,
    own: Arc<JournalNews>,
    own_news: watch::Receiver<()>,
    wants_news: bool,
    wants_own_news: bool,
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
    /// The next step of the loop fails with it, so that a backoff follows.
    panic: Option<JoinError>,
}

#[derive(PartialEq, Eq)]
enum AfterWork {
    Rest,
    ReadAgain,
}

impl ShardWork for ConsumerGroup {
    const KIND: WorkKind = WorkKind::Consumers;
    const STOPS: StopStage = StopStage::AfterHandOver;
    const FAILURE: &'static str = "the positions of a group cannot be read yet";
    // Operators can reset a paused group.
    const RUNS_IN_PAUSE: bool = true;

    async fn step(&mut self, step: &WorkStep) -> Result<NextStep, WorkError> {
        let is_view = self.reader.subscription.table().is_some();
        self.positions.follow(&step.changes, self.reader.stores.journal.feeds());
        self.news.mark_unchanged();
        self.own_news.mark_unchanged();
        if let Some(panic) = self.positions.panic.take() {
            return Err(panic.into());
        }
        if let Err(error) = self.prepare(is_view).await {
            if is_view {
                self.served.look_again.notify_one();
            }
            return Err(WorkError(format!("{}: {error}", self.reader.subscription.group)));
        }
        // One time for what begins and for what waits, so that nothing falls between them.
        let now = clock::now();
        let mut idle = limits::CONSUMER_TICK;
        if !step.is_paused {
            let table = self.reader.subscription.table();
            let is_awaited = table.is_some_and(|it| self.freshness.is_awaited(it));
            let rest = if is_awaited { Duration::ZERO } else { self.reader.notes.pace.rest() };
            self.begin_work(now, rest);
            let stepped = self.positions.at_rest.values().filter_map(|it| it.stepped_at);
            // Nothing wakes a view that rests when a query begins to wait for it.
            let rests = stepped.filter(|at| *at + rest > now).map(|_| limits::VIEW_STEP_EVERY);
            idle = rests.fold(wait(&self.positions.at_rest), Duration::min);
        }
        let Positions { at_rest, stepped_at, .. } = &self.positions;
        self.reader
            .notes
            .laggards
            .set(at_rest.values().map(ShardPosition::lagging).sum::<usize>() as i64);
        // News wait for a shard that is at rest.
        let has_room = !at_rest.is_empty();
        let since = stepped_at.map_or(Duration::MAX, |at| now - at);
        let rest = limits::VIEW_STEP_EVERY.checked_sub(since).filter(|_| is_view);
        let pause = rest.or(limits::OTHER_JOURNALS_READ_EVERY.checked_sub(since));
        self.wants_news = has_room && pause.is_none();
        self.wants_own_news = has_room && rest.is_none();
        Ok(NextStep::After(pause.filter(|_| has_room).unwrap_or(idle)))
    }

    async fn woken(&mut self) {
        tokio::select! {
            Some(ended) = self.positions.work.join_next() => self.positions.end_work(ended),
            Ok(()) = self.news.changed(), if self.wants_news => {}
            Ok(()) = self.own_news.changed(), if self.wants_own_news => {}
            Ok(()) = self.subscription.changed() => self.subscription.mark_changed(),
            Some(request) = self.operator_requests.recv() => self.request = Some(request),
            else => std::future::pending().await,
        }
    }
}

impl ConsumerGroup {
    pub fn new(
        reader: ShardReader,
        subscription: watch::Receiver<Subscription>,
        served: Arc<ServedViews>,
        freshness: Freshness,
        operator_requests: mpsc::Receiver<OperatorRequest>,
    ) -> Self {
        let notifier = reader.stores.journal.feed_notifier();
        let (news, own) = (notifier.watch(), notifier.of_journal(&reader.subscription.journal));
        Self {
            reader: Arc::new(reader),
            subscription,
            served,
            freshness,
            operator_requests,
            request: None,
            positions: Positions::default(),
            news,
            own_news: own.watch(),
            own,
            wants_news: false,
            wants_own_news: false,
        }
    }

    /// Takes in new shards, new code and an operator's request.
    async fn prepare(&mut self, is_view: bool) -> Result<(), StoreError> {
        if let Some(request) = self.request.take() {
            self.positions.end_all_work().await;
            self.read_positions().await?;
            self.reader.obey(&mut self.positions.at_rest, request).await;
        }
        self.read_positions().await?;
        if self.subscription.has_changed().unwrap_or(false) {
            let subscription = self.subscription.borrow_and_update().clone();
            Arc::make_mut(&mut self.reader).subscription = subscription;
            // Steps that still run have the old code, and their laggards must be forgiven too.
            if is_view {
                self.positions.end_all_work().await;
                self.read_positions().await?;
            }
            self.positions.at_rest.values_mut().for_each(ShardPosition::forgive);
        }
        Ok(())
    }

    /// Reads the positions in shards that are new here, and in those whose position was lost.
    async fn read_positions(&mut self) -> Result<(), StoreError> {
        let Positions { owned, at_rest, at_work, .. } = &mut self.positions;
        // Shards at rest are always owned, but those at work need not be.
        if at_rest.len() == owned.len() {
            return Ok(());
        }
        let is_known = |shard: &Shard| at_rest.contains_key(shard) || at_work.contains_key(shard);
        let new: Vec<Fence> =
            owned.values().filter(|fence| !is_known(&fence.shard)).copied().collect();
        if !new.is_empty() {
            let ShardReader { stores, subscription, notes, .. } = &*self.reader;
            at_rest.extend(resumption::positions(stores, subscription, notes, &new).await?);
        }
        Ok(())
    }

    /// Starts tasks for shards that have something to do, up to a limit.
    fn begin_work(&mut self, now: Instant, rest: Duration) {
        let Self { positions, own, reader, served, .. } = self;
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
        let news = reader.stores.journal.feed_notifier();
        let is_ready = |position: &&ShardPosition| {
            let shard = position.shard();
            let is_rested = |pause: Duration| {
                position.is_behind || position.stepped_at.is_none_or(|at| now >= at + pause)
            };
            let has_news = position.at_end.is_none_or(|seen| {
                seen != news.of(shard)
                    && (position.has_more || is_rested(rest))
                    && (own.has_any(shard, seen) || is_rested(limits::OTHER_JOURNALS_READ_EVERY))
            });
            let has_work = has_news || !position.is_stored || position.is_due();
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
            let task = positions.work.spawn(work(reader.clone(), taken, served.clone())).id();
            positions.at_work.extend(shards.into_iter().map(|shard| (shard, task)));
            positions.stepped_at = Some(now);
        }
    }
}

impl Positions {
    /// A store with a single feed for all shards has it under shard 0.
    fn follow(&mut self, events: &[ShardEvent], feeds: u32) {
        for event in events {
            match *event {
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

    async fn end_all_work(&mut self) {
        while let Some(ended) = self.work.join_next().await {
            self.end_work(ended);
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
                self.panic = Some(error);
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
