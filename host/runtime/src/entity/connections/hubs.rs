//! The hubs of a node.
//!
//! A hub is made only by a holder of the right to run its entity's turns, so it misses no write. An instance keeps its
//! hub, even an empty one, so a new listener need not interrupt it.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::entity::connections::dispatch::ConnectionDispatch;
use crate::entity::connections::hub::{Hub, HubContext, TurnProof};
use crate::entity::connections::roster::Roster;
use crate::entity::connections::switchboard::Switchboard;
use crate::entity::ids::Ids;
use crate::limits;
use stead_common::{Address, FairBudget, Fence, Shard, clock};
use stead_journal::{Commit, Journal, StoreError};

pub(crate) struct Hubs {
    /// For the messages that turns have sent.
    pub(crate) budget: Arc<FairBudget>,
    pub(super) context: Arc<HubContext>,
    journal: Journal,
    ids: Ids,
    /// By number of the shard.
    shards: Vec<Mutex<HashMap<Address, Arc<Hub>>>>,
}

/// An instance's copy of its entity's connections.
pub(crate) struct LoadedConnections {
    pub(crate) roster: Roster,
    pub(crate) hub: Arc<Hub>,
}

impl Hubs {
    pub(crate) fn new(journal: Journal) -> Self {
        let context = HubContext {
            owned_shards: journal.owned_shards().clone(),
            metrics: journal.metrics().clone(),
            closing: Mutex::default(),
            upkeep_wanted: Notify::new(),
        };
        Self {
            budget: Arc::new(FairBudget::new(limits::NOTICES_BYTES_MAX)),
            shards: (0..context.owned_shards.shards()).map(|_| Mutex::default()).collect(),
            context: Arc::new(context),
            ids: Ids::new(),
            journal,
        }
    }

    /// The caller has the right to run the entity's turns, and its earlier writes have ended.
    pub(crate) async fn load(
        &self,
        address: &Address,
        fence: Fence,
    ) -> Result<LoadedConnections, StoreError> {
        // Taken before the read, so that it cannot be swept away meanwhile.
        let known = self.under(address, fence);
        let roster = Roster::read(&self.journal, address).await?;
        let hub = known.unwrap_or_else(|| self.add(address, fence, &roster));
        Ok(LoadedConnections { roster, hub })
    }

    /// For a write that has just been queued. Without a hub, nobody listens.
    pub(crate) fn dispatch(
        &self,
        address: &Address,
        fence: Fence,
        dispatch: Box<ConnectionDispatch>,
        commit: &Commit,
    ) {
        if let Some(hub) = self.under(address, fence) {
            hub.dispatch(dispatch, TurnProof::Stored(commit.clone()));
        }
    }

    /// For a shard whose commands have ended. Waits a moment for the listeners, because the node may be about to stop.
    pub(crate) async fn hand_over(&self, shard: Shard) {
        let mut hubs = self.of_shard(shard);
        hubs.retain(|hub| hub.is_owned());
        for hub in &hubs {
            hub.hand_over();
        }
        let until = clock::now() + limits::LISTENERS_AWAITED_MAX;
        for hub in &hubs {
            // A later listener finds the hub for as long as the node runs.
            let _ = tokio::time::timeout_at(until, hub.listeners_moved()).await;
        }
    }

    /// Ends the connections of a shard that has left, unless it was handed over.
    pub(crate) fn drop_shard(&self, shard: Shard) {
        for hub in self.of_shard(shard) {
            if !hub.has_moved() {
                hub.disconnect();
            }
        }
    }

    /// It may be of an earlier epoch.
    pub(super) fn find(&self, address: &Address) -> Option<Arc<Hub>> {
        self.map(self.context.owned_shards.shard_of(address)).lock().get(address).cloned()
    }

    pub(super) fn under(&self, address: &Address, fence: Fence) -> Option<Arc<Hub>> {
        let hub = self.find(address).filter(|hub| hub.fence == fence)?;
        // Its listeners were sent away, but the shard has stayed after all.
        let is_spent = hub.has_moved() && self.context.owned_shards.served(fence.shard).is_some();
        (!is_spent).then_some(hub)
    }

    /// Drops absent listeners and the hubs that nothing needs. Returns the others.
    pub(super) fn sweep(&self, shard: Shard) -> Vec<Arc<Hub>> {
        let now = clock::now();
        self.map(shard).lock().retain(|_, hub| {
            if !hub.is_leased() && !hub.has_moved() {
                hub.disconnect();
            }
            // Read first: whoever has the hub may still add to it.
            let is_used = Arc::strong_count(hub) > 1;
            hub.with_board(|board| {
                board.drop_absent_listeners(now);
                if hub.is_owned() { is_used || !board.is_empty() } else { board.has_listeners() }
            })
        });
        self.of_shard(shard)
    }

    fn add(&self, address: &Address, fence: Fence, roster: &Roster) -> Arc<Hub> {
        let mut board =
            Switchboard::new(fence.epoch, roster.table(), self.ids.random(), clock::now());
        // Without a cluster, stored connections are those of an earlier process.
        if self.context.owned_shards.is_alone() {
            board.drop_all_listeners();
        }
        let hub = Arc::new(Hub::new(address.clone(), fence, board, self.context.clone()));
        let replaced = self.map(fence.shard).lock().insert(address.clone(), hub.clone());
        if let Some(replaced) = replaced {
            replaced.disconnect();
        }
        self.context.closing.lock().insert(address.clone());
        self.context.upkeep_wanted.notify_one();
        hub
    }

    pub(super) fn of_shard(&self, shard: Shard) -> Vec<Arc<Hub>> {
        self.map(shard).lock().values().cloned().collect()
    }

    fn map(&self, shard: Shard) -> &Mutex<HashMap<Address, Arc<Hub>>> {
        &self.shards[shard.0 as usize % self.shards.len()]
    }
}
