//! Ends the state of entities: expires, purges, trims and erases them.
//!
//! All of it is driven by tasks in the store, which the owner of each shard takes when they are due.
//! A task is only a reminder: each step looks at the entity again, and can be repeated. Events are
//! first marked as forgotten, under the shard's fence, and only then deleted.

mod outcome;
mod readers;

mod expire;
mod late_forks;
mod purge;
mod trim;

mod erase;
pub mod log;
pub mod reapply;

mod survey;

#[cfg(test)]
mod tests;

use std::path::PathBuf;
use std::sync::Arc;

use futures_util::{StreamExt, stream};
use tokio_util::sync::CancellationToken;

use crate::consumer::Consumers;
use crate::entity::Entities;
use crate::entity::endings::Clearance;
use crate::registry::Registry;
use crate::replicated::Replicated;
use crate::request::CallError;
use crate::retention::outcome::{RetentionNode, TaskBatch};
use stead_common::limits::{
    ENTITIES_ENDED_AT_ONCE, RETENTION_LOOKS_EVERY, RETENTION_REST, RETENTION_REST_MAX,
    TASKS_AT_ONCE_MAX, TASKS_PER_SHARD_MIN,
};
use stead_common::{Address, LogThrottle, Shard, Status, clock};
use stead_journal::{Journal, StoreError, TaskKind};

pub use erase::Erased;
pub use expire::expiry_of;

/// Cheap to clone.
#[derive(Clone)]
pub struct Retention {
    node: Arc<RetentionNode>,
    stop: CancellationToken,
}

impl Retention {
    /// `log_file` gets a copy of the erasure log.
    pub fn start(
        registry: Registry,
        journal: Journal,
        entities: Entities,
        consumers: Consumers,
        replicated: Replicated,
        log_file: Option<PathBuf>,
    ) -> Self {
        let node = RetentionNode { registry, journal, entities, consumers, replicated, log_file };
        let this = Self { node: Arc::new(node), stop: CancellationToken::new() };
        // These two end between two steps. A removal whose response is not awaited could overlap with a later write.
        stead_common::spawn(this.clone().run());
        stead_common::spawn(this.clone().finish_erasures());
        let (node, stop) = (this.node.clone(), this.stop.clone());
        stead_common::spawn(stop.run_until_cancelled_owned(async move {
            tokio::join!(survey::run(&node), log::follow(&node));
        }));
        this
    }

    /// What is left stays in the store.
    pub fn stop(&self) {
        self.stop.cancel();
    }

    async fn run(self) {
        let (endings, warnings) = (self.node.entities.endings(), LogThrottle::default());
        let mut clearance = endings.clearance.subscribe();
        while !self.stop.is_cancelled() {
            let began = clock::now();
            let is_cleared = *clearance.borrow_and_update() == Clearance::Given;
            let done = if is_cleared { self.step().await } else { Ok(0) };
            let done = done.unwrap_or_else(|error| {
                self.node.count("failed", 1);
                if !self.stop.is_cancelled() && warnings.admit(&(), clock::now()).is_some() {
                    tracing::warn!(%error, "expiries and purges cannot go on yet");
                }
                0
            });
            let of_backlog = (done - endings.take_credit(done)) as f64 / done.max(1) as f64;
            let rest =
                (began.elapsed() * RETENTION_REST).mul_f64(of_backlog).min(RETENTION_REST_MAX);
            let rest = match done {
                1.. if clock::stands_still() => Default::default(),
                // More may be due: in a cluster, a step takes only some tasks of each shard.
                TASKS_PER_SHARD_MIN.. => rest,
                _ => rest.max(RETENTION_LOOKS_EVERY),
            };
            tokio::select! {
                () = self.stop.cancelled() => {}
                () = endings.look.notified() => {}
                _ = clearance.changed() => {}
                () = tokio::time::sleep(rest) => {}
            }
        }
    }

    /// Works on some of the tasks that are due. Returns how many of them are no longer due.
    async fn step(&self) -> Result<usize, StoreError> {
        let node = &*self.node;
        let held = node.journal.owned_shards().held();
        let shards: Vec<Shard> = held.into_iter().map(|(shard, _)| shard).collect();
        // A store that is paused may be a copy that an operator wants to look at. Erasures are due at 0.
        let until_ms = if node.journal.pause().is_on() { 0 } else { clock::unix_ms() };
        let due = node.journal.due_tasks(&shards, until_ms, TASKS_AT_ONCE_MAX).await?;
        if due.is_empty() {
            return Ok(0);
        }
        let (erasures, others) =
            due.into_iter().partition::<Vec<_>, _>(|it| it.key.kind == TaskKind::Erase);
        let erasing =
            stream::iter(erasures).map(async |task| self.finish_erasure(&task.address).await);
        let erased: Vec<bool> = erasing.buffer_unordered(ENTITIES_ENDED_AT_ONCE).collect().await;

        let mut batch = TaskBatch::claim(node, others, shards);
        let expired = expire::run(node, &mut batch).await;
        let purged = purge::run(node, &mut batch).await;
        let trimmed = trim::run(node, &mut batch).await;
        let ended = batch.store(node).await?;
        expired.and(purged).and(trimmed)?;
        Ok(ended + erased.into_iter().filter(|is_done| *is_done).count())
    }

    /// Those that commands begin do not wait for the next step.
    async fn finish_erasures(self) {
        let Some(mut begun) = self.node.entities.endings().take_erasures() else { return };
        let begun = stream::poll_fn(|context| begun.poll_recv(context));
        let begun = begun.take_until(self.stop.cancelled());
        let finish = async |address| _ = self.finish_erasure(&address).await;
        begun.for_each_concurrent(ENTITIES_ENDED_AT_ONCE, finish).await;
    }

    async fn finish_erasure(&self, address: &Address) -> bool {
        let _claim = self.node.entities.endings().claim(address).await;
        let finished = erase::finish_here(&self.node, address).await;
        if let Err(error) = &finished {
            self.node.count("failed", 1);
            tracing::warn!(%address, error = %error.clone().into_status(), "an erasure is not finished yet");
        }
        finished.is_ok()
    }

    /// Erases an entity of this node, with the forks that it still has. Goes on if the future is dropped.
    pub async fn erase(&self, address: &Address) -> Result<Erased, CallError> {
        let (node, address) = (self.node.clone(), address.clone());
        let erasing = stead_common::spawn(async move { erase::run(&node, &address).await });
        erasing.await.unwrap_or_else(|_| Err(Status::unavailable("the node is stopping").into()))
    }
}
