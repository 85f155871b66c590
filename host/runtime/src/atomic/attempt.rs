//! One attempt of an atomic command, at the home's node: its locks at all nodes, and the end of them.
//!
//! Locks are ordered by node, and then by address. A shard that moves cannot confuse that order, because a lock is an
//! actor of one node: an attempt that meets the wrong node ends.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::future::join_all;
use tokio::sync::oneshot;

use crate::atomic::calls::ParticipantCall;
use crate::atomic::node::AtomicNode;
use crate::atomic::participants::LockedEntities;
use crate::atomic::protocol::{AtomicPeers, AttemptName, Preparation, PreparedWrites};
use crate::limits::ATOMIC_SILENCE_MAX;
use crate::request::CallError;
use stead_common::clock::{self, Instant};
use stead_common::{Address, Fence, NodeId};
use stead_journal::{AtomicId, AtomicOutcome};

/// If it is dropped before the home has queued its write, it is aborted.
pub(super) struct AtomicAttempt {
    pub(super) name: AttemptName,
    pub(super) here: LockedEntities,
    pub(super) prepared: PreparedWrites,
    /// The first entity of the last step.
    pub(super) waited_for: Option<Address>,
    node: Arc<AtomicNode>,
    peers: Option<Arc<dyn AtomicPeers>>,
    /// An entity keeps its place in the order, even if its shard moves.
    owners: BTreeMap<Address, NodeId>,
    asked: BTreeSet<NodeId>,
    deadline: Instant,
}

/// The locks and calls for each owner, in the order of the locks.
pub(super) type LockPlan = BTreeMap<NodeId, Preparation>;

impl AtomicAttempt {
    pub(super) fn new(
        node: &Arc<AtomicNode>,
        peers: Option<Arc<dyn AtomicPeers>>,
        fence: Fence,
        deadline: Instant,
    ) -> Self {
        let me = peers.as_ref().map_or(NodeId([0; 16]), |peers| peers.me());
        let id = AtomicId(node.commands.runner.ids.effect_id().0);
        Self {
            name: AttemptName { id, node: me, fence },
            here: LockedEntities::new(node.clone()),
            prepared: PreparedWrites::default(),
            waited_for: None,
            node: node.clone(),
            peers,
            owners: BTreeMap::new(),
            asked: BTreeSet::new(),
            deadline,
        }
    }

    /// Locks these entities, and runs these calls of them.
    pub(super) fn plan(
        &mut self,
        locks: &BTreeSet<Address>,
        calls: &[ParticipantCall],
    ) -> Result<LockPlan, CallError> {
        let mut plan = LockPlan::new();
        for address in locks {
            let owner = self.owner(address)?;
            plan.entry(owner).or_insert_with(|| self.step(Vec::new())).locks.push(address.clone());
        }
        for call in calls {
            let step = plan.get_mut(&self.owner(&call.address)?).ok_or(CallError::NotHere)?;
            step.calls.push(call.request.clone());
        }
        Ok(plan)
    }

    /// Takes out of a plan the locks that come before the home's.
    pub(super) fn split_before(&self, plan: &mut LockPlan, home: &Address) -> LockPlan {
        let later = plan.split_off(&self.name.node);
        let mut earlier = std::mem::replace(plan, later);
        if let Some(here) = plan.get(&self.name.node) {
            let locks = here.locks.iter().take_while(|address| *address < home).cloned().collect();
            earlier.insert(self.name.node, self.step(locks));
        }
        earlier
    }

    fn step(&self, locks: Vec<Address>) -> Preparation {
        Preparation { locks, calls: Vec::new(), deadline: self.deadline, continues: false }
    }

    fn owner(&mut self, address: &Address) -> Result<NodeId, CallError> {
        let Some(peers) = &self.peers else { return Ok(self.name.node) };
        let shard = self.node.commands.runner.owned_shards.shard_of(address);
        let Some(owner) = self.owners.get(address).copied().or_else(|| peers.owner(shard)) else {
            self.waited_for = Some(address.clone());
            return Err(CallError::NotHere);
        };
        self.owners.insert(address.clone(), owner);
        Ok(owner)
    }

    pub(super) async fn prepare(&mut self, plan: LockPlan) -> Result<(), CallError> {
        for (owner, mut step) in plan {
            self.waited_for = step.locks.first().cloned();
            let prepared = match &self.peers {
                Some(peers) if owner != self.name.node => {
                    self.node.outcomes.lock().insert(self.name.id, AtomicOutcome::Open);
                    step.continues = !self.asked.insert(owner);
                    peers.prepare(owner, self.name, step).await?
                }
                _ => Box::pin(self.here.prepare(step)).await?,
            };
            self.prepared.writes.extend(prepared.writes);
            self.prepared.has_synchronous_effects |= prepared.has_synchronous_effects;
        }
        Ok(())
    }

    /// The home's write is durable. `waiter` is dropped once the participants' synchronous effects were tried.
    pub(super) async fn commit(mut self, waiter: Option<oneshot::Sender<()>>) {
        let (id, here, asked) = (self.name.id, self.take_here(), std::mem::take(&mut self.asked));
        let Some(peers) = self.peers.take().filter(|_| !asked.is_empty()) else {
            return here.commit(id).await;
        };
        self.node.outcomes.lock().insert(id, AtomicOutcome::Committed);
        let deadline = self.deadline.max(clock::now()) + ATOMIC_SILENCE_MAX;
        let told = join_all(asked.into_iter().map(|it| peers.conclude(it, id, true, deadline)));
        let (told, ()) = tokio::join!(told, here.commit(id));
        drop(waiter);
        if told.contains(&false) {
            // That owner asks within this time, or gives up its shards.
            tokio::time::sleep(ATOMIC_SILENCE_MAX * 2).await;
        }
        self.node.outcomes.lock().remove(&id);
    }

    /// The home's write is not stored, and never will be.
    pub(super) fn abort(mut self) {
        self.here.is_promised = false;
    }

    /// The home's write may be stored. Each owner finds that out by itself.
    pub(super) async fn leave_open(mut self) {
        let (node, name, here) = (self.node.clone(), self.name, self.take_here());
        self.here.is_promised = true;
        drop(self);
        let witnesses = here.witnesses();
        // A single node exits after such a commit.
        if !node.commands.runner.owned_shards.is_alone() && !witnesses.is_empty() {
            match node.inquire(name, witnesses).await {
                AtomicOutcome::Committed => here.commit(name.id).await,
                AtomicOutcome::Aborted => here.abort(),
                AtomicOutcome::Open => {}
            }
        }
    }

    fn take_here(&mut self) -> LockedEntities {
        std::mem::replace(&mut self.here, LockedEntities::new(self.node.clone()))
    }
}

impl Drop for AtomicAttempt {
    fn drop(&mut self) {
        let Some(peers) = self.peers.as_ref().filter(|_| !self.asked.is_empty()) else { return };
        let AttemptName { id, fence, .. } = self.name;
        if self.here.is_promised {
            // With the shard, this node would tell the owners that the attempt was aborted.
            self.node.commands.runner.owned_shards.lose(fence.shard, fence.epoch);
        } else {
            for &owner in &self.asked {
                let (peers, deadline) = (peers.clone(), clock::now() + ATOMIC_SILENCE_MAX);
                stead_common::spawn(async move {
                    peers.conclude(owner, id, false, deadline).await;
                });
            }
        }
        self.node.outcomes.lock().remove(&id);
    }
}
