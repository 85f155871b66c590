//! Runs the background work that belongs to shards, such as timers and consumers.
//!
//! A [`ShardWork`] says what one step does. The driver decides when steps are taken: it follows the shards of the node,
//! waits while the store is paused, backs off after a failure, and ends the loop at its stage of the node's stop. Each loop
//! has a task of its own, and its panic stops the node.
//!
//! A [`WorkBacklog`] says what is due. It is asked from outside of the loops, so that one that hangs cannot hide it.

mod backlog;
mod entity_pages;
#[cfg(test)]
mod tests;
mod work;

use std::sync::{Arc, Weak};

use futures_util::future::join_all;
use parking_lot::Mutex;
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::TaskTracker;

use crate::limits::WORK_STOP_MAX;
use stead_journal::Journal;

pub use backlog::{DueWork, WorkBacklog};
pub(crate) use entity_pages::for_pages;
pub use work::{NextStep, ShardWork, StopStage, WorkError, WorkKind, WorkStep};

/// Cheap to clone.
#[derive(Clone)]
pub struct WorkDriver(Arc<Inner>);

struct Inner {
    journal: Journal,
    stages: [(CancellationToken, TaskTracker); StopStage::Last as usize + 1],
    backlogs: Mutex<Vec<(WorkKind, Weak<dyn WorkBacklog>)>>,
}

/// Dropping it stops the loop, as the node's stop would.
#[must_use]
pub struct DrivenWork {
    _stop: DropGuard,
}

impl WorkDriver {
    pub fn new(journal: Journal) -> Self {
        Self(Arc::new(Inner { journal, stages: Default::default(), backlogs: Mutex::default() }))
    }

    /// Starts a loop. It takes no step if its stage of the stop has begun.
    pub fn drive<W: ShardWork>(&self, work: W) -> DrivenWork {
        let (stage, tasks) = &self.0.stages[W::STOPS as usize];
        let stop = stage.child_token();
        let steps = work::run(work, self.0.journal.clone(), stop.clone());
        stead_common::spawn_supervised(W::KIND.name(), tasks.track_future(steps));
        DrivenWork { _stop: stop.drop_guard() }
    }

    /// The driver asks the backlog for as long as the caller keeps it.
    pub fn watch(&self, kind: WorkKind, backlog: &Arc<impl WorkBacklog>) {
        let backlog = Arc::downgrade(backlog);
        self.0.backlogs.lock().push((kind, backlog));
    }

    /// Returns once the stop has reached this stage.
    pub async fn stopping(&self, stage: StopStage) {
        self.0.stages[stage as usize].0.cancelled().await;
    }

    /// Stops the loops of this stage and of earlier ones, and waits a moment for their last steps. What is left stays in
    /// the store.
    pub async fn stop(&self, stage: StopStage) {
        let mut ending = Vec::new();
        for (stop, tasks) in &self.0.stages[..=stage as usize] {
            stop.cancel();
            // A step that hangs delays only one stage.
            if tasks.close() {
                ending.push(tasks.wait());
            }
        }
        _ = tokio::time::timeout(WORK_STOP_MAX, join_all(ending)).await;
    }
}
