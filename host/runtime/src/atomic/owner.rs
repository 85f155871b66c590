//! Holds participants for a home at another node. A task of its own has the locks, because they outlive connections.

use std::collections::hash_map::Entry;
use std::sync::Arc;

use tokio::sync::{mpsc, oneshot};

use crate::atomic::node::{AtomicNode, HomeOrder};
use crate::atomic::participants::LockedEntities;
use crate::atomic::protocol::{AttemptName, Preparation, PreparedWrites};
use crate::request::CallError;
use stead_journal::{AtomicId, AtomicOutcome};

impl AtomicNode {
    /// After an error, the attempt has no locks at this node.
    pub(crate) async fn prepare(
        self: &Arc<Self>,
        name: AttemptName,
        preparation: Preparation,
    ) -> Result<PreparedWrites, CallError> {
        let holder = match self.holders.lock().entry(name.id) {
            Entry::Occupied(holder) => holder.get().clone(),
            // Its locks are gone, and new ones would be out of order.
            Entry::Vacant(_) if preparation.continues => return Err(CallError::NotHere),
            Entry::Vacant(place) => {
                let (holder, orders) = mpsc::channel(1);
                let node = self.clone();
                stead_common::spawn(async move {
                    node.hold(name, orders).await;
                    node.holders.lock().remove(&name.id);
                });
                place.insert(holder).clone()
            }
        };
        let (reply, prepared) = oneshot::channel();
        // A holder that has ended drops the order.
        let _ = holder.send(HomeOrder::Prepare(preparation, reply)).await;
        prepared.await.unwrap_or(Err(CallError::NotHere))
    }

    /// After a commit, returns once the participants' synchronous effects were tried.
    pub(crate) async fn conclude(&self, id: AtomicId, commits: bool) {
        let Some(holder) = self.holders.lock().get(&id).cloned() else { return };
        let (waiter, done) = oneshot::channel();
        let order = commits.then_some(waiter).map_or(HomeOrder::Abort, HomeOrder::Commit);
        let _ = holder.send(order).await;
        let _ = done.await;
    }

    async fn hold(self: &Arc<Self>, name: AttemptName, mut orders: mpsc::Receiver<HomeOrder>) {
        let mut locked = LockedEntities::new(self.clone());
        let _waiter = loop {
            let inquiry = self.inquire(name, locked.witnesses());
            let order = tokio::select! {
                biased;
                Some(order) = orders.recv() => order,
                outcome = inquiry => match outcome {
                    AtomicOutcome::Committed => break None,
                    AtomicOutcome::Aborted => HomeOrder::Abort,
                    AtomicOutcome::Open => return,
                },
            };
            let (preparation, mut reply) = match order {
                HomeOrder::Prepare(preparation, reply) => (preparation, reply),
                HomeOrder::Commit(waiter) => break Some(waiter),
                HomeOrder::Abort => return locked.abort(),
            };
            let has_calls = !preparation.calls.is_empty();
            // The home cannot commit without this reply, so only an abort can come meanwhile.
            let prepared = tokio::select! {
                biased;
                () = reply.closed() => return,
                _ = orders.recv() => return,
                prepared = locked.prepare(preparation) => prepared,
            };
            let has_failed = prepared.is_err();
            if reply.send(prepared).is_err() || has_failed {
                return;
            }
            // Locks alone promise nothing, so a rejection after them costs no shard.
            locked.is_promised = has_calls;
        };
        locked.commit(name.id).await;
    }
}
