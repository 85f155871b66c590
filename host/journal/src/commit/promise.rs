//! The outcome of a queued write: the side that waits for it, and the side that sets it.

use std::sync::{Arc, OnceLock};

use tokio::sync::SetOnce;

use crate::error::AppendError;

/// A write that was queued. Cheap to clone; several tasks may wait for the same write.
#[derive(Clone, Debug)]
pub struct Commit(Arc<CommitState>);

#[derive(Debug, Default)]
struct CommitState {
    outcome: SetOnce<Result<(), AppendError>>,
    /// If this write was refused before its turn: the newest write of its entity that was still
    /// being committed.
    older: OnceLock<Commit>,
}

impl Commit {
    pub(super) fn pending() -> Self {
        Self(Arc::default())
    }

    /// The outcome, if it is known already.
    pub fn outcome(&self) -> Option<Result<(), AppendError>> {
        self.0.outcome.get().cloned()
    }

    /// Returns when the write is durable, or has failed.
    pub async fn wait(&self) -> Result<(), AppendError> {
        self.0.outcome.wait().await.clone()
    }

    /// Whether this write and all earlier writes of its entity have an outcome. A refused write may
    /// get its outcome before an earlier write does.
    pub fn has_ended(&self) -> bool {
        self.0.outcome.initialized() && self.0.older.get().is_none_or(Commit::has_ended)
    }

    /// Returns when [`has_ended`](Self::has_ended) holds.
    pub async fn ended(&self) {
        let mut commit = self;
        loop {
            commit.0.outcome.wait().await;
            let Some(older) = commit.0.older.get() else { return };
            commit = older;
        }
    }
}

/// Sets the outcome of a [`Commit`]. If it is dropped without one, the write fails, so that no task
/// waits for ever.
pub struct Promise(pub Commit);

impl Promise {
    pub fn complete(self, outcome: Result<(), AppendError>) {
        // Only `drop` follows, which accepts that the outcome is set.
        let _ = self.0.0.outcome.set(outcome);
    }

    /// Fails a write while an `older` write of its entity may still be committed.
    pub fn refuse(self, error: AppendError, older: Option<Commit>) {
        if let Some(older) = older {
            // Only this function sets it, and it consumes the promise.
            let _ = self.0.0.older.set(older);
        }
        self.complete(Err(error));
    }
}

impl Drop for Promise {
    fn drop(&mut self) {
        if !self.0.0.outcome.initialized() {
            let reason = Arc::from("the task that commits has ended");
            let _ = self.0.0.outcome.set(Err(AppendError::Unknown { reason }));
        }
    }
}
