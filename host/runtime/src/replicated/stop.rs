//! An orderly stop, after which the journal has every change that this node has acknowledged.
//!
//! The node has its entities stored before it gives up shards, so it can still take those of nodes
//! that stop faster.

use std::collections::HashMap;
use std::sync::atomic::Ordering;

use futures_util::future::BoxFuture;
use futures_util::future::{join, join_all};

use crate::limits::{REPLICATED_RETRY_MIN, REPLICATED_STOP_MAX, REPLICATED_WANTED_MAX};
use crate::replicated::Replicated;
use crate::replicated::replication::ReplicaNetwork;
use stead_common::clock::Instant;
use stead_common::{Address, NodeId};

impl Replicated {
    /// Has the owners of the shards store all that this node has. From now on, changes are acknowledged only
    /// when they are stored.
    ///
    /// A member of a cluster MUST wait for this before it hands its shards over: if all nodes stop at once, it
    /// has to take the shards of those that are faster.
    pub fn prepare_stop(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.inner.stopping.store(true, Ordering::SeqCst);
            self.inner.streams.stop.cancel();
            let Some(network) = &self.inner.replication.network else { return };
            // The last turns of streams need the owners too.
            let stored = join(self.store_all(&**network), self.inner.streams.open.emptied());
            if tokio::time::timeout(REPLICATED_STOP_MAX, stored).await.is_err() {
                warn_of_loss();
            }
        })
    }

    /// Refuses new commands with UNAVAILABLE. Returns when the others have ended, and what they have
    /// changed is at the other nodes and in the journal, as far as that is possible in time.
    pub fn drain(&self, until: Instant) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.inner.draining.store(true, Ordering::SeqCst);
            let stored = async {
                self.inner.streams.open.emptied().await;
                self.inner.in_flight.emptied().await;
                self.inner.storage.drained().await;
            };
            if tokio::time::timeout_at(until, stored).await.is_err() {
                warn_of_loss();
            }
            self.inner.replication.flush_all(until).await;
        })
    }

    async fn store_all(&self, network: &dyn ReplicaNetwork) {
        let mut left = self.inner.replication.copies.durable(|_| true);
        loop {
            let mut by_owner: HashMap<NodeId, Vec<Address>> = HashMap::new();
            for address in left {
                let owner = network.owner(&address).unwrap_or(network.me());
                by_owner.entry(owner).or_default().push(address);
            }
            let tries = by_owner.into_iter().map(|(owner, all)| self.store_at(network, owner, all));
            left = join_all(tries).await.concat();
            if left.is_empty() {
                return;
            }
            tokio::time::sleep(REPLICATED_RETRY_MIN).await;
        }
    }

    /// Returns the entities that the owner has not confirmed.
    async fn store_at(
        &self,
        network: &dyn ReplicaNetwork,
        owner: NodeId,
        mut addresses: Vec<Address>,
    ) -> Vec<Address> {
        let mut done = 0;
        for some in addresses.chunks(REPLICATED_WANTED_MAX) {
            let is_stored = match owner == network.me() {
                true => self.inner.storage.all_stored(some).await,
                false => self.inner.replication.share(owner, some, true).await,
            };
            if !is_stored {
                break;
            }
            done += some.len();
        }
        addresses.split_off(done)
    }
}

fn warn_of_loss() {
    tracing::warn!("the newest changes of replicated entities may not be in the journal");
}
