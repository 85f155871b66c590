//! The answer of a turn on its way to the caller, and the steps that come before it may leave.

use tokio::sync::oneshot;

use crate::request::CallError;
use stead_common::{Fence, Status};
use stead_journal::Commit;
use stead_wasm::Answer;

/// What the caller of a command learns when its turn has ended.
pub(crate) enum TurnResult {
    Ready(PendingAnswer),
    /// The turn's write is held. The answer comes once the write is queued or refused.
    Held(oneshot::Receiver<PendingAnswer>),
}

/// An answer that may not leave yet. The runner says what it waits for, and `commands/response.rs` does the waiting, so
/// that the entity is free for its next turn.
pub(crate) struct PendingAnswer {
    pub(crate) answer: Result<Answer, CallError>,
    /// The newest write that the answer could have seen. It must be durable.
    pub(crate) commit: Option<Commit>,
    pub(crate) after_commit: AfterCommit,
}

/// What comes between the commit and the response.
///
/// These steps run on the task of the call, and end if the caller goes away. Work that must follow a write in any case
/// belongs in its [`FollowUp`](crate::entity::follow_up::FollowUp).
pub(crate) enum AfterCommit {
    /// The host has answered, without the entity's state.
    Nothing,
    /// The answer is from memory, so no commit has checked this fence.
    ConfirmOwner(Fence),
    /// The same, but messages to connections may have left, so the command must not run again.
    ConfirmSender(Fence),
    /// The answer is from a receipt. The caller gets write tokens, as it did the first time.
    RepeatTokens {
        is_atomic: bool,
    },
    FinishWrite(WriteSteps),
    /// The write only begins an erasure. The answer waits for its end, and then for the steps.
    FinishErasure(WriteSteps),
}

/// What the answer waits for once the command's own write is durable, in this order.
#[derive(Default)]
pub(crate) struct WriteSteps {
    /// The write brings an expiry or a purge. While those are overdue, the answer keeps their pace.
    pub(crate) keeps_pace: bool,
    /// Each ends when its effect was tried once.
    pub(crate) synchronous_effects: Vec<oneshot::Receiver<()>>,
}

/// The write of a command that the journal has taken, and the answer that depends on it.
pub(crate) struct QueuedWrite {
    pub(crate) answer: Answer,
    pub(crate) commit: Commit,
    pub(crate) steps: WriteSteps,
}

impl PendingAnswer {
    /// An answer that stored nothing. `seen_write` is the newest write of the instance that gave it.
    pub(crate) fn from_memory(
        answer: Result<Answer, Status>,
        seen_write: Option<Commit>,
        fence: Fence,
    ) -> Self {
        Self {
            answer: answer.map_err(CallError::from),
            commit: seen_write,
            after_commit: AfterCommit::ConfirmOwner(fence),
        }
    }

    /// An answer of the host, which waits for nothing.
    pub(crate) fn at_once(answer: Result<Answer, CallError>) -> Self {
        Self { answer, commit: None, after_commit: AfterCommit::Nothing }
    }
}

impl AfterCommit {
    pub(super) fn is_from_memory(&self) -> bool {
        matches!(self, Self::ConfirmOwner(_) | Self::ConfirmSender(_))
    }

    pub(super) fn take_synchronous_effects(&mut self) -> Vec<oneshot::Receiver<()>> {
        match self {
            Self::FinishWrite(steps) | Self::FinishErasure(steps) => {
                std::mem::take(&mut steps.synchronous_effects)
            }
            Self::Nothing
            | Self::ConfirmOwner(_)
            | Self::ConfirmSender(_)
            | Self::RepeatTokens { .. } => Vec::new(),
        }
    }
}

impl From<QueuedWrite> for PendingAnswer {
    fn from(QueuedWrite { answer, commit, steps }: QueuedWrite) -> Self {
        let after_commit = AfterCommit::FinishWrite(steps);
        Self { answer: Ok(answer), commit: Some(commit), after_commit }
    }
}

impl From<CallError> for PendingAnswer {
    fn from(error: CallError) -> Self {
        Self::at_once(Err(error))
    }
}

impl From<Status> for PendingAnswer {
    fn from(status: Status) -> Self {
        CallError::from(status).into()
    }
}

impl<T: Into<PendingAnswer>> From<T> for TurnResult {
    fn from(answer: T) -> Self {
        Self::Ready(answer.into())
    }
}
