//! The loop of one group on this node. It reads the feeds of the shards that the node owns.
//!
//! A deploy that fails at its last step can leave a new group without code. Such a group holds back purges until an
//! operator deletes it.

use std::collections::{BTreeMap, BTreeSet};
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
use crate::reader::sink::StepPace;
use crate::reader::step_error::StepError;
use crate::reader::subscription::Subscription;
use stead_common::clock::{self, Instant};
use stead_common::{Shard, shrunk};
use stead_journal::{Fence, ShardEvent, StoreError};

pub struct GroupLoop {
    reader: Arc<ShardReader>,
    subscription: watch::Receiver<Subscription>,
    operator_requests: mpsc::Receiver<OperatorRequest>,
    /// The one that has woken it.
    request: Option<OperatorRequest>,
    positions: Positions,
    /// Of its own journal.
    news: watch::Receiver<()>,
    wants_news: bool,
    /// The notifier's count at the last look for news.
    heard_count: u64,
    /// When it last stored that it has passed the events of other journals, and the notifier's count then.
    passed_at: Instant,
    passed_count: u64,
    /// That of the query database when the positions were read.
    timeline: Option<String>,
}

/// Where the group is in the shards that this node owns. A shard that is neither at rest nor at
/// work has to be read from the store.
#[derive(Default)]
struct Positions {
    owned: BTreeMap<Shard, Fence>,
    at_rest: BTreeMap<Shard, ShardPosition>,
    /// Those at rest that may have news or laggards. The loop looks at no others.
    open: BTreeSet<Shard>,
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

impl ShardWork for GroupLoop {
    const KIND: WorkKind = WorkKind::Consumers;
    const STOPS: StopStage = StopStage::AfterHandOver;
    const FAILURE: &'static str = "the positions of a group cannot be read yet";
    // Operators can reset a paused group.
    const RUNS_IN_PAUSE: bool = true;

    async fn step(&mut self, step: &WorkStep) -> Result<NextStep, WorkError> {
        self.positions.follow(&step.changes, self.reader.stores.journal.feeds());
        self.news.mark_unchanged();
        if let Some(panic) = self.positions.panic.take() {
            return Err(panic.into());
        }
        if let Err(error) = self.prepare().await {
            self.reader.sink.note_failure();
            return Err(WorkError(format!("{}: {error}", self.reader.subscription.group)));
        }
        // One time for what begins and for what waits, so that nothing falls between them.
        let now = clock::now();
        let pace = self.reader.sink.pace(&self.reader.subscription);
        self.take_news(now, &pace);
        let mut idle = limits::CONSUMER_TICK;
        if !step.is_paused {
            self.begin_work(now, &pace);
            idle = self.positions.idle_for(now, &pace);
        }
        let laggards: usize = self.positions.open().map(ShardPosition::lagging).sum();
        self.reader.notes.laggards.set(laggards as i64);
        // News wait for a shard that is at rest.
        let has_room = !self.positions.at_rest.is_empty();
        let pause = self.positions.pause(now, &pace);
        self.wants_news = has_room && pause.is_zero();
        Ok(NextStep::After(if has_room && !pause.is_zero() { pause } else { idle }))
    }

    async fn woken(&mut self) {
        tokio::select! {
            Some(ended) = self.positions.work.join_next() => self.positions.end_work(ended),
            Ok(()) = self.news.changed(), if self.wants_news => {}
            Ok(()) = self.subscription.changed() => self.subscription.mark_changed(),
            Some(request) = self.operator_requests.recv() => self.request = Some(request),
            else => std::future::pending().await,
        }
    }
}

impl GroupLoop {
    pub fn new(
        reader: ShardReader,
        subscription: watch::Receiver<Subscription>,
        operator_requests: mpsc::Receiver<OperatorRequest>,
    ) -> Self {
        let journal = &reader.stores.journal;
        Self {
            subscription,
            operator_requests,
            request: None,
            positions: Positions::default(),
            news: reader.running.news.watch(),
            wants_news: false,
            heard_count: 0,
            passed_at: clock::now(),
            passed_count: journal.feed_notifier().count(),
            timeline: reader.stores.database.timeline(),
            reader: Arc::new(reader),
        }
    }

    /// Takes in new shards, new code and an operator's request.
    async fn prepare(&mut self) -> Result<(), StoreError> {
        let is_view = self.reader.subscription.table().is_some();
        let timeline = self.reader.stores.database.timeline();
        // A promoted standby may lack steps, and queries go by the posted positions.
        if is_view && timeline != self.timeline {
            self.positions.end_all_work().await;
            self.positions.at_rest.clear();
            self.reader.running.forget();
            self.timeline = timeline;
        }
        if let Some(request) = self.request.take() {
            self.positions.end_all_work().await;
            self.read_positions().await?;
            self.reader.obey(&mut self.positions.at_rest, request).await;
            self.positions.open.extend(self.positions.at_rest.keys());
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
        let Positions { owned, at_rest, open, at_work, .. } = &mut self.positions;
        // Shards at rest are always owned, but those at work need not be.
        let working = at_work.keys().filter(|shard| owned.contains_key(shard)).count();
        if at_rest.len() + working == owned.len() {
            return Ok(());
        }
        let is_known = |shard: &Shard| at_rest.contains_key(shard) || at_work.contains_key(shard);
        let new: Vec<Fence> =
            owned.values().filter(|fence| !is_known(&fence.shard)).copied().collect();
        let ShardReader { stores, subscription, notes, running, .. } = &*self.reader;
        for (shard, position) in resumption::positions(stores, subscription, notes, &new).await? {
            running.post(position.posted());
            open.insert(shard);
            at_rest.insert(shard, position);
        }
        Ok(())
    }

    /// Opens the shards that have news, and closes those that have nothing to do.
    fn take_news(&mut self, now: Instant, pace: &StepPace) {
        let Positions { at_rest, open, .. } = &mut self.positions;
        let news = &self.reader.running.news;
        let count = self.reader.stores.journal.feed_notifier().count();
        if count > self.heard_count {
            open.extend(news.feeds_since(self.heard_count));
            self.heard_count = count;
        }
        if now >= self.passed_at + pace.passed_stored_every
            || count >= self.passed_count + shrunk!(limits::PASSED_EVENTS_MAX, 50)
        {
            for (shard, position) in at_rest.iter_mut() {
                let offset = position.at.offset;
                if news.outlook(position.fence, offset).end > Some(offset) {
                    position.at_end = None;
                    open.insert(*shard);
                }
            }
            self.passed_at = now;
            self.passed_count = count;
        }
        let is_open =
            |position: &ShardPosition| position.has_news(news) || !position.laggards.is_empty();
        open.retain(|shard| at_rest.get(shard).is_some_and(is_open));
    }

    /// Starts tasks for shards that have something to do, up to a limit.
    fn begin_work(&mut self, now: Instant, pace: &StepPace) {
        let Self { positions, reader, .. } = self;
        let is_early = !positions.pause(now, pace).is_zero();
        if positions.work.len() >= pace.steps_at_once
            || is_early && !positions.open().any(|position| position.is_behind)
        {
            return;
        }
        let is_ready = |position: &&ShardPosition| {
            let is_rested = position.has_more
                || position.stepped_at.is_none_or(|at| now >= at + pace.shard_rest);
            let has_work =
                is_rested && position.has_news(&reader.running.news) || position.is_due();
            has_work && position.retry_at.is_none_or(|at| at <= now)
        };
        let mut ready = Vec::new();
        for position in positions.open().filter(is_ready) {
            // The calls for laggards are the likeliest to hang.
            let is_alone = position.is_suspect || pace.waits_for_calls && position.is_due();
            ready.push((position.stepped_at, position.shard(), is_alone, position.page_events));
        }
        // The last is the one that has waited longest.
        ready.sort_unstable_by(|one, other| other.cmp(one));
        while positions.work.len() < pace.steps_at_once
            && let Some((_, first, is_alone, mut events)) = ready.pop()
        {
            let steps =
                if pace.waits_for_calls { pace.steps_at_once - positions.work.len() } else { 1 };
            let shards_max = if is_alone { 1 } else { 1 + ready.len() / steps };
            let mut shards = vec![first];
            while shards.len() < shards_max
                && let Some((_, shard, _, more)) = ready
                    .pop_if(|(.., is_apart, more)| !*is_apart && events + *more <= pace.events_max)
            {
                shards.push(shard);
                events += more;
            }
            let mut taken: Vec<_> =
                shards.iter().filter_map(|shard| positions.at_rest.remove(shard)).collect();
            taken.iter_mut().for_each(|position| position.stepped_at = Some(now));
            let task = positions.work.spawn(work(reader.clone(), taken)).id();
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

    fn open(&self) -> impl Iterator<Item = &ShardPosition> {
        self.open.iter().filter_map(|shard| self.at_rest.get(shard))
    }

    /// How long the next step has to wait.
    fn pause(&self, now: Instant, pace: &StepPace) -> Duration {
        self.stepped_at.map_or(Duration::ZERO, |at| pace.step_every.saturating_sub(now - at))
    }

    /// How long nothing is due.
    fn idle_for(&self, now: Instant, pace: &StepPace) -> Duration {
        let now_ms = clock::unix_ms();
        let mut idle = limits::CONSUMER_TICK.min(pace.passed_stored_every);
        for position in self.open() {
            if let Some(due_ms) = position.next_due_ms() {
                idle = idle.min(Duration::from_millis(due_ms.saturating_sub(now_ms)));
            }
            // Nothing wakes a view that rests when a query begins to wait for it.
            if position.stepped_at.is_some_and(|at| at + pace.shard_rest > now) {
                idle = idle.min(pace.step_every);
            }
        }
        idle.max(Duration::from_millis(10))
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
                        self.open.insert(shard);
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

async fn work(
    reader: Arc<ShardReader>,
    mut positions: Vec<ShardPosition>,
) -> (Vec<ShardPosition>, AfterWork) {
    let (reason, is_suspect, max) = match reader.step(&mut positions).await {
        Ok(()) => return (positions, AfterWork::Rest),
        Err(StepError::Lost) => return (positions, AfterWork::ReadAgain),
        Err(StepError::AwaitsCode) => {
            let retry_at = Some(clock::now() + limits::CONSUMER_RETRY_AFTER);
            positions.iter_mut().for_each(|position| position.retry_at = retry_at);
            return (positions, AfterWork::Rest);
        }
        Err(StepError::Away(reason)) => {
            (reason, false, reader.sink.backoff_max(&reader.subscription))
        }
        Err(StepError::Stuck(reason)) => (reason, true, limits::CONSUMER_RETRY_AFTER_MAX),
    };
    let wait = positions.iter_mut().map(|position| position.back_off(is_suspect, max)).max();
    if let Some(first) = positions.first() {
        reader.log_failure(first, &reason, wait.unwrap_or_default());
    }
    reader.sink.note_failure();
    (positions, AfterWork::Rest)
}
