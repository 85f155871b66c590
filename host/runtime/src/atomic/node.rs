//! The atomic commands that are under way at this node.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};

use crate::atomic::protocol::{Preparation, PreparedWrites};
use crate::entity::commands::Commands;
use crate::request::CallError;
use stead_common::{Address, Fence};
use stead_journal::{AtomicId, AtomicOutcome};

pub(crate) struct AtomicNode {
    pub(super) commands: Arc<Commands>,
    /// The attempts of this node's homes that other nodes may ask for. One that is missing was aborted, or is long over.
    pub(super) outcomes: Mutex<HashMap<AtomicId, AtomicOutcome>>,
    /// The tasks that hold participants for the homes of other nodes.
    pub(super) holders: Mutex<HashMap<AtomicId, mpsc::Sender<HomeOrder>>>,
}

pub(super) enum HomeOrder {
    Prepare(Preparation, oneshot::Sender<Result<PreparedWrites, CallError>>),
    /// The sender is dropped once the synchronous effects were tried.
    Commit(oneshot::Sender<()>),
    Abort,
}

impl AtomicNode {
    pub(crate) fn new(commands: Arc<Commands>) -> Self {
        Self { commands, outcomes: Mutex::default(), holders: Mutex::default() }
    }

    /// The outcome of an attempt whose home this node had under `fence`, if the node is sure of it.
    pub(crate) fn outcome(&self, id: AtomicId, fence: Fence) -> Option<AtomicOutcome> {
        // This comes first: an attempt whose outcome is unknown loses its shard before it leaves the map.
        let outcome = self.outcomes.lock().get(&id).copied().unwrap_or(AtomicOutcome::Aborted);
        (outcome == AtomicOutcome::Committed || self.is_sure_of(fence)).then_some(outcome)
    }

    /// Whether no other node can have the shard.
    pub(super) fn is_sure_of(&self, fence: Fence) -> bool {
        let owned_shards = &self.commands.runner.owned_shards;
        owned_shards.epoch(fence.shard) == Some(fence.epoch) && owned_shards.lease_holds()
    }

    /// Begins to load an entity, so that this does not happen while other locks are held.
    pub(super) fn warm(&self, address: &Address) {
        let Commands { runner, residents, .. } = &*self.commands;
        let shard = runner.owned_shards.shard_of(address);
        if runner.owned_shards.served(shard).is_some()
            && let Some(guard) = residents.actor_in(shard, address).load()
        {
            stead_common::spawn(runner.clone().warm(guard));
        }
    }
}
