//! Group commit: one task for each lane stores the writes of that lane's shards.
//!
//! When a commit returns, the next batch takes the writes that were queued meanwhile, up to its limit of size.
//! So a single write does not wait for others, and many writes share one sync of the disk.
//!
//! If the store allows it and many writes wait, a further batch does not wait for that commit. It takes only writes of
//! other shards.
//!
//! A large snapshot is not part of a commit, because it would keep the writes of all entities
//! waiting. It is stored later, or dropped if others are being stored.

mod backlog;
mod batch;
mod flight;
mod participants;
mod promise;
mod snapshots;
#[cfg(test)]
mod tests;

use std::ops::Deref;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use tokio::sync::{SetOnce, mpsc, oneshot};

use crate::change_watchers::ChangeWatchers;
use crate::commit::backlog::{Backlog, BatchSize};
use crate::commit::batch::Batch;
use crate::commit::flight::{AnsweredBatch, Flights};
use crate::commit::promise::Promise;
use crate::commit::snapshots::LargeSnapshots;
use crate::error::{AppendError, StoreError};
use crate::feed_notifier::{FeedNotifier, UnsettledWrites};
use crate::limits::{
    BULK_WRITE_BYTES, BULK_WRITE_ROWS, COMMIT_QUEUE_BYTES_MAX, COMMIT_QUEUE_MAX,
    COMMIT_STALLED_AFTER, OVERLAP_PASSED_WRITES_MAX, OVERLAP_WRITES_MIN,
};
use crate::owned_shards::OwnedShards;
use crate::pause::WorkPause;
use crate::running_readers::RunningReaders;
use crate::store::{EntityWrite, Fence, ShardWrite, Store, StoreTables};
use crate::view_watchers::ViewWatchers;
use stead_common::clock::Instant;
use stead_common::telemetry::Metrics;
use stead_common::{JournalName, Shard, clock};

pub use promise::Commit;

#[expect(
    clippy::large_enum_variant,
    reason = "nearly every job is the large one, and a box would cost it"
)]
enum CommitJob {
    EntityWrite(EntityWrite, Promise),
    ShardWrite(ShardWrite, Promise),
    Close(oneshot::Sender<()>),
}

/// The journal of a node. Reads go straight to the store, by [`Deref`]. Cheap to clone.
#[derive(Clone)]
pub struct Journal {
    store: Arc<dyn Store>,
    owned_shards: OwnedShards,
    /// A queue for each lane of the store.
    queues: Arc<[CommitQueue]>,
    large_snapshots: LargeSnapshots,
    state: Arc<State>,
    feed_notifier: FeedNotifier,
    running_readers: RunningReaders,
    view_watchers: ViewWatchers,
    change_watchers: ChangeWatchers,
    pause: WorkPause,
    metrics: Arc<Metrics>,
}

struct CommitQueue {
    jobs: mpsc::Sender<CommitJob>,
    /// The present commit takes too long, so the queue accepts no writes.
    stalled: Arc<AtomicBool>,
}

impl Deref for Journal {
    type Target = dyn StoreTables;

    fn deref(&self) -> &Self::Target {
        &*self.store
    }
}

#[derive(Default)]
struct State {
    stopped: SetOnce<Arc<str>>,
    failed: SetOnce<Arc<str>>,
    queued_bytes: AtomicUsize,
    commits_begun: AtomicUsize,
    commits_ended: AtomicUsize,
}

impl Journal {
    /// Starts the tasks that commit, one for each lane of the store. They remove fenced shards from
    /// `owned_shards`.
    pub fn start(store: impl Store, owned_shards: OwnedShards, metrics: Metrics) -> Self {
        Self::start_shared(Arc::new(store), owned_shards, metrics)
    }

    /// Not generic, so that this crate compiles the committer, and not each caller.
    fn start_shared(store: Arc<dyn Store>, owned_shards: OwnedShards, metrics: Metrics) -> Self {
        let state = Arc::<State>::default();
        let feed_notifier = FeedNotifier::new(store.feeds());
        let queues = (0..store.lanes()).map(|_| {
            let (jobs, queue) = mpsc::channel(COMMIT_QUEUE_MAX);
            let stalled = Arc::new(AtomicBool::new(false));
            let committer = Committer {
                store: store.clone(),
                owned_shards: owned_shards.clone(),
                queue,
                backlog: Backlog::default(),
                flights: Flights::default(),
                batch_size: BatchSize::default(),
                closing: None,
                stalled: stalled.clone(),
                state: state.clone(),
                metrics: metrics.clone(),
                feed_notifier: feed_notifier.clone(),
            };
            // It returns only when the journal is closed, or has reported its failure.
            stead_common::spawn_supervised("committer", committer.run());
            CommitQueue { jobs, stalled }
        });
        let queues = queues.collect();
        let large_snapshots = LargeSnapshots::start(store.clone());
        let metrics = Arc::new(metrics);
        Self {
            store,
            running_readers: RunningReaders::new(owned_shards.clone()),
            owned_shards,
            queues,
            large_snapshots,
            state,
            feed_notifier,
            view_watchers: ViewWatchers::default(),
            change_watchers: ChangeWatchers::default(),
            pause: WorkPause::new(metrics.clone()),
            metrics,
        }
    }

    /// The number of commits so far, unless one is on its way. Reads between two equal numbers see one state.
    pub fn commits_at_rest(&self) -> Option<usize> {
        let ended = self.state.commits_ended.load(Ordering::SeqCst);
        (self.state.commits_begun.load(Ordering::SeqCst) == ended).then_some(ended)
    }

    /// Whether the effects, timers and consumers of this store wait for an operator.
    pub fn pause(&self) -> &WorkPause {
        &self.pause
    }

    pub fn metrics(&self) -> &Metrics {
        &self.metrics
    }

    /// The shards that this node owns.
    pub fn owned_shards(&self) -> &OwnedShards {
        &self.owned_shards
    }

    /// Queues a write. Writes of one entity are stored in the order of these calls. Never waits: a
    /// full queue refuses the write with [`AppendError::Busy`]. A large snapshot is stored later, or
    /// not at all.
    pub fn append(&self, mut write: EntityWrite) -> Commit {
        let large_snapshot = LargeSnapshots::split_off(&mut write);
        self.change_watchers.written(&write);
        let commit = self.queue(|promise| CommitJob::EntityWrite(write, promise));
        if let Some(snapshot) = large_snapshot {
            let events = commit.clone();
            let is_stored = async move { events.wait().await.is_ok() };
            self.large_snapshots.offer(snapshot, is_stored);
        }
        commit
    }

    /// Queues a shard write. Writes of one shard are stored in the order of these calls. A
    /// [`Checkpoint`](crate::Checkpoint) that does not begin at the group's position fails with
    /// [`AppendError::Conflict`]. After [`AppendError::Unknown`] the write may be stored, but not
    /// after any later write.
    pub fn shard_write(&self, shard_write: ShardWrite) -> Commit {
        self.queue(|promise| CommitJob::ShardWrite(shard_write, promise))
    }

    fn queue(&self, job: impl FnOnce(Promise) -> CommitJob) -> Commit {
        let commit = Commit::pending();
        let job = job(Promise(commit.clone()));
        let (bytes, shard) = (job.bytes(), job.shard());
        let queued = self.state.queued_bytes.fetch_add(bytes, Ordering::Relaxed) + bytes;
        let queue = &self.queues[shard as usize % self.queues.len()];
        let refused = if queued > COMMIT_QUEUE_BYTES_MAX {
            Some((job, AppendError::Busy))
        } else if queue.stalled.load(Ordering::Relaxed) {
            Some((job, AppendError::Unavailable))
        } else {
            match queue.jobs.try_send(job) {
                Ok(()) => None,
                Err(mpsc::error::TrySendError::Full(job)) => Some((job, AppendError::Busy)),
                Err(mpsc::error::TrySendError::Closed(job)) => {
                    Some((job, AppendError::Stopped { reason: self.state.reason() }))
                }
            }
        };
        if let Some((job, error)) = refused {
            job.refuse(error);
            self.state.queued_bytes.fetch_sub(bytes, Ordering::Relaxed);
        }
        commit
    }

    /// Whether the writes of a shard are refused, because a commit of its lane takes too long.
    pub fn is_stalled(&self, shard: Shard) -> bool {
        self.queues[shard.0 as usize % self.queues.len()].stalled.load(Ordering::Relaxed)
    }

    /// Counts the events that this node has stored.
    pub fn feed_notifier(&self) -> &FeedNotifier {
        &self.feed_notifier
    }

    pub fn running_readers(&self) -> &RunningReaders {
        &self.running_readers
    }

    pub fn view_watchers(&self) -> &ViewWatchers {
        &self.view_watchers
    }

    /// Wakes who waits for changes of entities.
    pub fn change_watchers(&self) -> &ChangeWatchers {
        &self.change_watchers
    }

    /// Why the journal has stopped, if it has.
    pub fn stopped(&self) -> Option<Arc<str>> {
        self.state.stopped.get().cloned()
    }

    /// Waits until the journal stops because of a failed commit, and returns the reason. The node
    /// must exit then.
    pub async fn failed(&self) -> Arc<str> {
        self.state.failed.wait().await.clone()
    }

    /// Commits all queued writes, then closes the store. Later writes fail.
    pub async fn close(&self) {
        for queue in self.queues.iter() {
            let (done, closed) = oneshot::channel();
            if queue.jobs.send(CommitJob::Close(done)).await.is_ok() {
                // An error means that the task has ended, so it commits nothing more.
                let _ = closed.await;
            }
        }
        self.store.close().await;
    }
}

impl State {
    fn reason(&self) -> Arc<str> {
        self.stopped.get().cloned().unwrap_or_else(|| "the task that commits has ended".into())
    }
}

impl CommitJob {
    fn bytes(&self) -> usize {
        match self {
            CommitJob::EntityWrite(write, _) => write.bytes(),
            CommitJob::ShardWrite(shard_write, _) => shard_write.bytes(),
            CommitJob::Close(_) => 0,
        }
    }

    fn shard(&self) -> u32 {
        match self {
            CommitJob::EntityWrite(write, _) => write.fence.shard.0,
            CommitJob::ShardWrite(shard_write, _) => shard_write.fence.shard.0,
            CommitJob::Close(_) => 0,
        }
    }

    /// The entity type; none for a shard write.
    fn journal(&self) -> Option<&JournalName> {
        match self {
            CommitJob::EntityWrite(write, _) => Some(&write.address.journal),
            CommitJob::ShardWrite(..) | CommitJob::Close(_) => None,
        }
    }

    fn is_bulk(&self) -> bool {
        matches!(self, CommitJob::EntityWrite(write, _)
            if write.rows() >= BULK_WRITE_ROWS || write.bytes() >= BULK_WRITE_BYTES)
    }

    /// Whether it makes its type a neighbour of bulk writes. A large atomic command would otherwise rest for its own participants.
    fn is_neighbour(&self) -> bool {
        let is_applied = matches!(self, CommitJob::EntityWrite(write, _)
            if write.atomic.is_some() && write.participants().is_empty());
        !is_applied && !self.is_bulk()
    }

    fn refuse(self, error: AppendError) {
        match self {
            CommitJob::EntityWrite(_, promise) | CommitJob::ShardWrite(_, promise) => {
                promise.complete(Err(error))
            }
            CommitJob::Close(done) => drop(done),
        }
    }
}

struct Committer {
    store: Arc<dyn Store>,
    owned_shards: OwnedShards,
    queue: mpsc::Receiver<CommitJob>,
    backlog: Backlog,
    flights: Flights,
    batch_size: BatchSize,
    closing: Option<oneshot::Sender<()>>,
    stalled: Arc<AtomicBool>,
    state: Arc<State>,
    metrics: Metrics,
    feed_notifier: FeedNotifier,
}

impl Committer {
    async fn run(mut self) {
        while self.has_work().await {
            // Turns that are ready to run can still add their writes to this batch.
            tokio::task::yield_now().await;
            self.send_batch();
            if let Err(reason) = self.finish_commits().await {
                tracing::error!(%reason, "the journal stopped: restart the node");
                self.stop(&reason);
                let _ = self.state.failed.set(reason);
                break;
            }
            if self.backlog.is_empty()
                && let Some(done) = self.closing.take()
            {
                self.stop(&Arc::from("it was closed"));
                let _ = done.send(());
                break;
            }
        }
    }

    /// Waits for a job, or for the end of a pause. False if no job can come any more.
    async fn has_work(&mut self) -> bool {
        if self.backlog.is_empty() {
            let Some(job) = self.queue.recv().await else { return false };
            self.accept(job, clock::now());
        } else if let Some(end) = self.backlog.paused_until(clock::now()) {
            let is_open = self.closing.is_none();
            tokio::select! {
                Some(job) = self.queue.recv(), if is_open => self.accept(job, clock::now()),
                () = tokio::time::sleep_until(end) => {}
            }
        }
        true
    }

    fn accept(&mut self, job: CommitJob, now: Instant) {
        match job {
            CommitJob::Close(done) => self.closing = Some(done),
            job => self.backlog.push(job, now),
        }
    }

    fn accept_queued(&mut self, now: Instant) {
        while self.closing.is_none()
            && let Ok(job) = self.queue.try_recv()
        {
            self.accept(job, now);
        }
    }

    /// Sends the jobs that are due now and whose shards are in no commit, up to the size of a batch.
    fn send_batch(&mut self) {
        let now = clock::now();
        self.accept_queued(now);
        let busy = self.flights.shards();
        let mut batch = Batch::default();
        let mut needs_pause = false;
        let mut passed = Vec::new();
        while !self.batch_size.is_reached(batch.rows, batch.bytes)
            && passed.len() < OVERLAP_PASSED_WRITES_MAX
            && let Some(job) = self.backlog.pop_due(now)
        {
            if busy.contains(&job.shard()) {
                passed.push(job);
                continue;
            }
            self.state.queued_bytes.fetch_sub(job.bytes(), Ordering::Relaxed);
            needs_pause |= self.backlog.delays_others(&job, now);
            match job {
                CommitJob::EntityWrite(write, promise) => batch.push(write, promise),
                CommitJob::ShardWrite(write, promise) => batch.push_shard_write(write, promise),
                close @ CommitJob::Close(_) => self.accept(close, now),
            }
        }
        self.backlog.put_back(passed);
        if !batch.is_empty() {
            self.metrics.commit_queue.set(self.backlog.len() as i64);
            self.state.commits_begun.fetch_add(1, Ordering::SeqCst);
            self.flights.send(self.store.clone(), &self.feed_notifier, batch, needs_pause);
        }
    }

    /// Sends a further batch if enough writes wait for it. Returns how many more must come before it is worth another
    /// look, or zero if a commit must end first.
    fn overlap(&mut self) -> usize {
        if self.flights.len() >= self.store.commits_per_lane() || self.flights.needs_pause() {
            return 0;
        }
        self.accept_queued(clock::now());
        let mut ready = self.backlog.len();
        if ready >= OVERLAP_WRITES_MIN {
            ready = self.backlog.count_outside(&self.flights.shards());
        }
        if ready >= OVERLAP_WRITES_MIN {
            self.send_batch();
        }
        OVERLAP_WRITES_MIN.saturating_sub(ready)
    }

    fn next_now(&mut self) -> Option<CommitJob> {
        self.backlog.pop().or_else(|| self.queue.try_recv().ok())
    }

    /// Returns when no commit is under way. An error is the reason for which the journal must stop.
    async fn finish_commits(&mut self) -> Result<(), Arc<str>> {
        while let Some(oldest_sent) = self.flights.oldest_sent() {
            let answered = if self.owned_shards.is_alone() {
                self.flights.answered().await
            } else {
                self.cluster_response(oldest_sent).await?
            };
            let AnsweredBatch { batch, result, sent, needs_pause, unsettled } = answered;
            let took = sent.elapsed();
            let rest = self.settle(batch, result, unsettled, took.as_secs_f64())?;
            if !rest.is_empty() {
                self.flights.send(self.store.clone(), &self.feed_notifier, rest, needs_pause);
                continue;
            }
            self.state.commits_ended.fetch_add(1, Ordering::SeqCst);
            if needs_pause {
                self.backlog.pause(took, clock::now());
            }
        }
        Ok(())
    }

    /// Waits for a response of a cluster's database. Meanwhile sends a further batch if enough writes come, or refuses
    /// them if the database takes too long.
    async fn cluster_response(&mut self, oldest_sent: Instant) -> Result<AnsweredBatch, Arc<str>> {
        let mut overdue = pin!(tokio::time::sleep_until(oldest_sent + COMMIT_STALLED_AFTER));
        let mut missing = self.overlap();
        loop {
            let wants_writes = missing > 0 && self.closing.is_none();
            tokio::select! {
                biased;
                answered = self.flights.answered() => {
                    let other_sent = self.flights.oldest_sent();
                    if other_sent.is_none_or(|sent| sent.elapsed() < COMMIT_STALLED_AFTER) {
                        self.stalled.store(false, Ordering::Relaxed);
                    }
                    return Ok(answered);
                }
                () = &mut overdue => {
                    self.refuse_waiting()?;
                    overdue.as_mut().reset(clock::now() + COMMIT_STALLED_AFTER);
                }
                Some(job) = self.queue.recv(), if wants_writes => {
                    self.accept(job, clock::now());
                    missing -= 1;
                    if missing == 0 {
                        missing = self.overlap();
                    }
                }
            }
        }
    }

    /// Gives writes their outcomes. If the store has refused the batch for some of them, returns the others.
    fn settle(
        &mut self,
        mut batch: Batch,
        result: Result<Vec<Fence>, StoreError>,
        unsettled: UnsettledWrites,
        seconds: f64,
    ) -> Result<Batch, Arc<str>> {
        let Err(error) = result.map(|fenced| batch.fence_out(&fenced, &self.owned_shards)) else {
            self.committed(batch, unsettled, seconds);
            return Ok(Batch::default());
        };
        // These two refusals end a race between writers, and need no operator.
        if !matches!(error, StoreError::Moved { .. } | StoreError::Outdated { .. }) {
            self.metrics.commit_failures.inc();
        }
        match error {
            StoreError::Conflict { address, .. } => {
                tracing::warn!(%address, "refused a write: another writer has written to the entity");
                Ok(batch.without_conflict(&address))
            }
            StoreError::Moved { group, shard, expected } => {
                tracing::warn!(%group, %shard, expected, "refused a step of a group: the group is at another position");
                Ok(batch.without_moved(&group, shard, expected))
            }
            StoreError::Refused { address, after, reason } => {
                tracing::error!(%address, %reason, "the store refused a write");
                Ok(batch.without_refused(&address, after))
            }
            StoreError::Outdated { address, after } => {
                tracing::debug!(%address, "refused the write of an outdated atomic command");
                Ok(batch.without_refused(&address, after))
            }
            // Nothing was stored. A retry loads the entity from the store first.
            StoreError::Read { reason } | StoreError::Corrupt { reason } => {
                tracing::error!(%reason, writes = batch.len(), "cannot check a commit");
                batch.complete(Err(AppendError::Conflict));
                Ok(Batch::default())
            }
            StoreError::Purged { .. } => {
                batch.complete(Err(AppendError::Conflict));
                Ok(Batch::default())
            }
            StoreError::Full { reason } => {
                tracing::error!(%reason, writes = batch.len(), "no space for a commit");
                batch.complete(Err(AppendError::Full));
                Ok(Batch::default())
            }
            StoreError::Unavailable { reason } => {
                tracing::warn!(%reason, writes = batch.len(), "the database is not available");
                batch.complete(Err(AppendError::Unavailable));
                Ok(Batch::default())
            }
            StoreError::InDoubt { fenced, unknown, reason } => {
                let shards = unknown.len();
                tracing::warn!(%reason, shards, "the outcome of a commit is unknown");
                batch.fence_out(&fenced, &self.owned_shards);
                batch.leave_open(&unknown, &reason, &self.owned_shards);
                self.committed(batch, unsettled, seconds);
                Ok(Batch::default())
            }
            StoreError::Poisoned { reason } => {
                batch.complete(Err(AppendError::Unknown { reason: reason.clone() }));
                Err(reason)
            }
        }
    }

    fn committed(&mut self, batch: Batch, unsettled: UnsettledWrites, seconds: f64) {
        self.batch_size.learn(batch.rows, batch.bytes, Duration::from_secs_f64(seconds));
        tracing::debug!(rows = batch.rows, bytes = batch.bytes, seconds, "committed");
        self.metrics.commit_rows.observe(batch.rows as f64);
        self.metrics.commit_bytes.inc_by(batch.bytes as u64);
        self.metrics.commit_seconds.observe(seconds);
        let homes = if self.store.defers_participants() { &[][..] } else { &batch.writes };
        let stored = batch.writes.iter().chain(homes.iter().flat_map(EntityWrite::participants));
        self.feed_notifier.tell(stored, |feed| self.store.commit_end(feed));
        drop(unsettled);
        batch.complete(Ok(()));
    }

    /// Refuses the writes that queue behind a commit that takes too long. Fails if the node is stopping.
    fn refuse_waiting(&mut self) -> Result<(), Arc<str>> {
        if !self.stalled.swap(true, Ordering::Relaxed) {
            let after = COMMIT_STALLED_AFTER;
            tracing::warn!(
                ?after,
                "the database does not answer a commit; refusing writes until it does"
            );
        }
        let waiting: Vec<_> = std::iter::from_fn(|| self.next_now()).collect();
        let newest = self.flights.newest();
        for job in waiting {
            self.state.queued_bytes.fetch_sub(job.bytes(), Ordering::Relaxed);
            match job {
                CommitJob::Close(done) => self.closing = Some(done),
                CommitJob::EntityWrite(write, promise) => {
                    let older = newest.get(&write.address).cloned();
                    promise.refuse(AppendError::Unavailable, older);
                }
                shard_write @ CommitJob::ShardWrite(..) => {
                    shard_write.refuse(AppendError::Unavailable)
                }
            }
        }
        if self.closing.is_some() {
            self.metrics.commit_failures.inc();
            return Err(Arc::from("the database did not answer while the node stopped"));
        }
        Ok(())
    }

    /// Refuses all queued and all later writes.
    fn stop(&mut self, reason: &Arc<str>) {
        // An earlier reason stays.
        let _ = self.state.stopped.set(reason.clone());
        self.queue.close();
        for batch in self.flights.abandon() {
            batch.complete(Err(AppendError::Unknown { reason: reason.clone() }));
        }
        while let Some(job) = self.next_now() {
            job.refuse(AppendError::Stopped { reason: reason.clone() });
        }
        self.metrics.commit_queue.set(0);
    }
}
