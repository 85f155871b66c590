//! What the home of an atomic command and the owners of its participants say to each other.

use futures_util::future::BoxFuture;

use crate::limits::ATOMIC_WRITE_BYTES_MAX;
use crate::request::{CallError, Request};
use stead_common::clock::Instant;
use stead_common::{Address, Fence, NodeId, Shard, Status};
use stead_journal::{AtomicId, AtomicOutcome, EntityWrite};

/// One attempt of a command, and where it is decided.
#[derive(Clone, Copy)]
pub(crate) struct AttemptName {
    pub(crate) id: AtomicId,
    pub(crate) node: NodeId,
    /// That of the home.
    pub(crate) fence: Fence,
}

/// An owner is to lock entities, and then to run calls of them. An attempt sends it calls once, and last.
pub(crate) struct Preparation {
    /// In ascending order. The attempt may have some already.
    pub(crate) locks: Vec<Address>,
    pub(crate) calls: Vec<Request>,
    pub(crate) deadline: Instant,
    /// The owner has locks of this attempt.
    pub(crate) continues: bool,
}

#[derive(Default)]
pub(crate) struct PreparedWrites {
    /// One for each entity that was called, even if it has not changed.
    pub(crate) writes: Vec<EntityWrite>,
    pub(crate) has_synchronous_effects: bool,
}

/// The other nodes of a cluster.
pub(crate) trait AtomicPeers: Send + Sync {
    fn me(&self) -> NodeId;

    fn owner(&self, shard: Shard) -> Option<NodeId>;

    /// [`CallError::NotHere`] if the node cannot be reached, or lacks a shard.
    fn prepare(
        &self,
        owner: NodeId,
        name: AttemptName,
        preparation: Preparation,
    ) -> BoxFuture<'_, Result<PreparedWrites, CallError>>;

    /// Returns whether the owner has heard it, once its synchronous effects were tried.
    fn conclude(
        &self,
        owner: NodeId,
        id: AtomicId,
        commits: bool,
        deadline: Instant,
    ) -> BoxFuture<'_, bool>;

    /// None if the home's node cannot tell, or does not respond.
    fn inquire(&self, name: AttemptName) -> BoxFuture<'_, Option<AtomicOutcome>>;
}

/// Every error of an atomic command names the entity that it comes from.
pub(super) fn named(entity: &Address, error: impl Into<CallError>) -> CallError {
    match error.into() {
        CallError::Status(status) if status.is_overtaken_by_erasure() => status.into(),
        CallError::Status(status) => {
            Status { message: format!("{entity}: {}", status.message), ..status }.into()
        }
        CallError::NotHere => CallError::NotHere,
    }
}

pub(super) fn not_allowed(sentence: impl Into<String>) -> CallError {
    Status::failed_precondition(sentence).into()
}

pub(super) fn check_size(write_bytes: usize) -> Result<(), CallError> {
    if write_bytes <= ATOMIC_WRITE_BYTES_MAX {
        return Ok(());
    }
    Err(not_allowed(format!(
        "the calls in together store more than {ATOMIC_WRITE_BYTES_MAX} bytes; split the command, or use a workflow"
    )))
}

pub(super) fn too_late() -> CallError {
    Status::deadline_exceeded(
        "the deadline passed while the atomic command waited for this entity; nothing was stored, and a retry is safe",
    )
    .into()
}
