//! The loops that work on retention's tasks.
//!
//! They stop between two steps. A removal whose response is not awaited could overlap with a later write.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::{StreamExt, stream};
use tokio::sync::watch;

use crate::driver::{
    DueWork, NextStep, ShardWork, StopStage, WorkBacklog, WorkError, WorkKind, WorkStep,
};
use crate::entity::endings::Clearance;
use crate::limits::{
    BATCH_TASKS_MAX, ENTITIES_ENDED_AT_ONCE, RETENTION_BEHIND_AFTER, TASK_BATCHES_AT_ONCE,
    TASKS_AT_ONCE_MAX, TASKS_OF_LAST_STEP, TASKS_OF_SMALL_STEP, TEST_CLOCK_MS_MAX,
};
use crate::retention::outcome::{RetentionNode, TaskBatch, looks_every};
use crate::retention::{erase, expire, purge, trim};
use stead_common::{Address, Shard, clock, shrunk};
use stead_journal::{RetentionTask, StoreError, TaskKind};
use stead_registry::kind::ending;

pub struct DueTasks {
    pub node: Arc<RetentionNode>,
    pub clearance: watch::Receiver<Clearance>,
}

impl ShardWork for DueTasks {
    const KIND: WorkKind = WorkKind::Retention;
    const STOPS: StopStage = StopStage::BeforeHandOver;
    const FAILURE: &'static str = "expiries and purges cannot go on yet";
    const RUNS_IN_PAUSE: bool = true;
    const FINISHES_STEPS: bool = true;

    async fn step(&mut self, step: &WorkStep) -> Result<NextStep, WorkError> {
        if *self.clearance.borrow_and_update() != Clearance::Given {
            return Ok(NextStep::WhenWoken);
        }
        let (node, began) = (&*self.node, clock::now());
        let pace = &node.entities.endings().pace;
        let Progress { done, is_behind } = work_on_some(node, step).await.inspect_err(|_| {
            // Slower commands would not help.
            pace.release();
            node.count("failed", 1);
        })?;
        let rest = pace.stepped(done, began.elapsed(), is_behind);
        let has_commands = node.journal.metrics().commands_in_flight.get() > 0;
        let rest = if has_commands { rest } else { Duration::ZERO };
        Ok(NextStep::After(match done {
            1.. if clock::stands_still() => Duration::ZERO,
            _ if done >= shrunk!(TASKS_OF_SMALL_STEP, 4) => rest,
            // More may be due: in a cluster, a step takes only some tasks of each shard.
            TASKS_OF_LAST_STEP.. => rest.max(looks_every() / 4),
            _ => rest.max(looks_every()),
        }))
    }

    async fn woken(&mut self) {
        tokio::select! {
            () = self.node.entities.endings().look.notified() => {}
            _ = self.clearance.changed() => {}
        }
    }
}

/// A store that is paused may be a copy that an operator wants to look at. Erasures are due at 0.
fn due_until_ms(node: &RetentionNode) -> u64 {
    if node.journal.pause().is_on() { 0 } else { clock::unix_ms() }
}

struct Progress {
    /// How many tasks are no longer due.
    done: usize,
    is_behind: bool,
}

async fn work_on_some(node: &RetentionNode, step: &WorkStep) -> Result<Progress, StoreError> {
    let most = shrunk!(TASKS_AT_ONCE_MAX, 8);
    let due = node.journal.due_tasks(&step.shards(), due_until_ms(node), most).await?;
    let has_late = !clock::stands_still() && due.iter().any(is_late_ending);
    let (erasures, others) =
        due.into_iter().partition::<Vec<_>, _>(|it| it.key.kind == TaskKind::Erase);
    let erasing = stream::iter(erasures)
        .take(BATCH_TASKS_MAX)
        .map(async |task| finish_erasure(node, &task.address).await);
    let erased: Vec<bool> = erasing.buffer_unordered(ENTITIES_ENDED_AT_ONCE).collect().await;

    let batches = stream::iter(TaskBatch::claim(node, others)).take_until(step.stop.cancelled());
    let batches = batches.map(async |batch| work_on(node, batch).await);
    // A failure of one must not drop another.
    let ended: Vec<_> = batches.buffer_unordered(TASK_BATCHES_AT_ONCE).collect().await;
    let ended = ended.into_iter().sum::<Result<usize, StoreError>>()?;
    let done = ended + erased.into_iter().filter(|is_done| *is_done).count();
    Ok(Progress { done, is_behind: has_late && done >= most / 4 && !step.stop.is_cancelled() })
}

fn is_late_ending(task: &RetentionTask) -> bool {
    let late_ms = ending::later(task.due_ms, shrunk!(RETENTION_BEHIND_AFTER, Duration::ZERO));
    matches!(task.key.kind, TaskKind::Expire | TaskKind::Purge) && late_ms <= clock::unix_ms()
}

/// Returns how many of the tasks are no longer due.
async fn work_on(node: &RetentionNode, mut batch: TaskBatch) -> Result<usize, StoreError> {
    let expired = expire::run(node, &mut batch).await;
    let purged = purge::run(node, &mut batch).await;
    let trimmed = trim::run(node, &mut batch).await;
    let ended = batch.store(node).await?;
    expired.and(purged).and(trimmed).map(|()| ended)
}

/// The erasures that commands begin do not wait for the next step.
pub struct BegunErasures(pub Arc<RetentionNode>);

impl ShardWork for BegunErasures {
    const KIND: WorkKind = WorkKind::Retention;
    const STOPS: StopStage = StopStage::BeforeHandOver;
    const RUNS_IN_PAUSE: bool = true;
    const FINISHES_STEPS: bool = true;

    async fn step(&mut self, step: &WorkStep) -> Result<NextStep, WorkError> {
        let node = &*self.0;
        if let Some(mut begun) = node.entities.endings().take_erasures() {
            let begun = stream::poll_fn(|context| begun.poll_recv(context));
            let finish = |address| async move { _ = finish_erasure(node, &address).await };
            begun
                .take_until(step.stop.cancelled())
                .for_each_concurrent(ENTITIES_ENDED_AT_ONCE, finish)
                .await;
        }
        Ok(NextStep::WhenWoken)
    }
}

async fn finish_erasure(node: &RetentionNode, address: &Address) -> bool {
    let _claim = node.entities.endings().claim(address).await;
    let Err(error) = erase::finish_here(node, address).await else { return true };
    node.count("failed", 1);
    tracing::warn!(%address, error = %error.into_status(), "an erasure is not finished yet");
    false
}

impl WorkBacklog for RetentionNode {
    fn overdue<'a>(&'a self, shards: &'a [Shard]) -> BoxFuture<'a, Result<Duration, WorkError>> {
        Box::pin(async move {
            let now_ms = clock::unix_ms();
            let mut oldest_ms = now_ms;
            // The kinds share the limit, so this has the earliest task of each.
            for task in
                self.journal.due_tasks(shards, due_until_ms(self), TaskKind::ALL.len()).await?
            {
                let due_ms = match task.key.kind {
                    // It has been due since its tombstone.
                    TaskKind::Erase => {
                        let newest =
                            self.journal.newest_events(&[task.address]).await?.pop().flatten();
                        newest.filter(|it| it.seq == task.key.seq).map_or(now_ms, |it| it.at_ms)
                    }
                    _ => task.due_ms,
                };
                oldest_ms = oldest_ms.min(due_ms);
            }
            Ok(Duration::from_millis(now_ms - oldest_ms))
        })
    }

    fn next_work<'a>(
        &'a self,
        shards: &'a [Shard],
    ) -> BoxFuture<'a, Result<Option<DueWork>, WorkError>> {
        Box::pin(async move {
            let Some(task) = self.journal.due_tasks(shards, TEST_CLOCK_MS_MAX, 1).await?.pop()
            else {
                return Ok(None);
            };
            if task.due_ms <= clock::unix_ms() {
                self.entities.endings().look.notify_one();
            }
            Ok(Some(DueWork {
                due_ms: task.due_ms,
                what: format!("the expiry or purge of {}", task.address),
            }))
        })
    }
}
