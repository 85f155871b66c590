//! Lets a test stop atomic commands after a step, or take a safeguard away from them or from views.
//! A release build has neither.
//!
//! The test steers the node with files, which are named after the step or the safeguard.

use std::fmt::Debug;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::time::Duration;

/// Names the directory of the files.
pub const VARIABLE: &str = "STEAD_TEST_HOOKS";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AtomicStep {
    /// The home has run its turn, and has asked no owner yet.
    HomeRan,
    /// An owner has run the calls of its participants, and has not responded yet.
    Prepared,
    /// The home has the writes of all participants, and has not queued its own.
    Collected,
    /// The home's write is durable. Neither the caller nor the owners know that.
    Committed,
    /// An owner knows of the commit, and has not queued the writes of its participants.
    Told,
    /// These writes are durable, and the participants are still locked.
    Applied,
    /// A node has become the owner of shards, and has not applied their pending writes.
    Opening,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Safeguard {
    /// The home's commit checks the epochs of the participants' shards.
    ParticipantFences,
    /// A locked participant has no remembered answers.
    Invalidation,
    /// A new owner applies the pending writes of a shard before it serves.
    Recovery,
    /// A query with a write token waits for pending writes.
    TokenWait,
    /// A home that is locked out of order gives way.
    GivingWay,
    /// An owner that is not told the outcome finds it in the store.
    Inquiry,
    /// An abort drops the instances that have applied events.
    Undo,
    /// The response has a write token for each participant.
    Tokens,
    /// A step of a view is announced.
    ViewNotices,
}

/// The file that stops commands at a step, or takes a safeguard away.
pub fn file(dir: &Path, hook: &dyn Debug) -> PathBuf {
    dir.join(format!("{hook:?}"))
}

/// The file that a node creates when a command has stopped at a step.
pub fn reached_file(dir: &Path, step: AtomicStep) -> PathBuf {
    file(dir, &step).with_extension("reached")
}

/// Waits for as long as a test stops commands at this step.
pub async fn reached(step: AtomicStep) {
    let Some(dir) = dir().filter(|dir| file(dir, &step).exists()) else { return };
    let _ = std::fs::write(reached_file(dir, step), "");
    while file(dir, &step).exists() {
        Box::pin(tokio::time::sleep(Duration::from_millis(20))).await;
    }
}

/// Whether a test has taken this safeguard away.
pub fn lacks(safeguard: Safeguard) -> bool {
    dir().is_some_and(|dir| file(dir, &safeguard).exists())
}

fn dir() -> Option<&'static Path> {
    static DIR: LazyLock<Option<PathBuf>> =
        LazyLock::new(|| std::env::var_os(VARIABLE).map(PathBuf::from));
    if cfg!(debug_assertions) { DIR.as_deref() } else { None }
}
