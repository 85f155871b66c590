//! The entities that one attempt of an atomic command has locked at this node.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use tokio::sync::oneshot;
use tokio::time::timeout_at;

use crate::atomic::node::AtomicNode;
use crate::atomic::protocol::{
    Preparation, PreparedWrites, check_size, named, not_allowed, too_late,
};
use crate::entity::actor::{LentGuard, LockOffer};
use crate::entity::admission::AdmissionPermit;
use crate::entity::answer::TurnResult;
use crate::entity::commands::Commands;
use crate::entity::connections::dispatch::ConnectionDispatch;
use crate::entity::runner::Runner;
use crate::entity::store_errors::append_error;
use crate::request::{CallError, Request, SentBy};
use stead_common::test_hooks::{self, AtomicStep, Safeguard};
use stead_common::trace::Trace;
use stead_common::{Address, Fence, Status, clock};
use stead_journal::{AppendError, AtomicId, Commit, EffectId, EntityWrite, UnsettledWrites};
use stead_wasm::Answer;

pub(super) struct LockedEntities {
    node: Arc<AtomicNode>,
    entities: BTreeMap<Address, LockedEntity>,
    /// The home may commit their writes, so they must not go on under these epochs without its outcome.
    pub(super) is_promised: bool,
    sync_effects: Vec<oneshot::Receiver<()>>,
    write_bytes: Option<AdmissionPermit>,
}

struct LockedEntity {
    lock: LentGuard,
    fence: Fence,
    /// The joined writes of the entity's calls. None before the first call.
    write: Option<EntityWrite>,
    synchronous: Vec<EffectId>,
    dispatches: Vec<ConnectionDispatch>,
    trace: Trace,
    /// The home acknowledges the write before this node stores it.
    unsettled: Option<UnsettledWrites>,
    /// A hand-over and the node's stop wait for it.
    _permit: Arc<AdmissionPermit>,
}

impl LockedEntities {
    pub(super) fn new(node: Arc<AtomicNode>) -> Self {
        let (entities, sync_effects) = Default::default();
        Self { node, entities, is_promised: false, sync_effects, write_bytes: None }
    }

    /// After an error, or if the future is dropped, the attempt must be aborted.
    pub(super) async fn prepare(
        &mut self,
        Preparation { mut locks, calls, deadline, .. }: Preparation,
    ) -> Result<PreparedWrites, CallError> {
        let commands = self.node.commands.clone();
        locks.retain(|address| !self.entities.contains_key(address));
        locks.iter().skip(1).for_each(|address| self.node.warm(address));
        for address in locks {
            let locked = timeout_at(deadline, LockedEntity::lock(&commands, &address)).await;
            let locked = locked.unwrap_or_else(|_| Err(too_late()));
            let locked = locked.map_err(|error| named(&address, error))?;
            self.entities.insert(address, locked);
            commands.runner.metrics.atomic_locked_entities.inc();
        }
        if calls.is_empty() {
            return Ok(PreparedWrites::default());
        }
        let mut bytes = 0;
        for request in &calls {
            let (address, started) = (request.address()?, clock::now());
            // The home's node may read keys by another revision.
            let entity = self.entities.get_mut(&address).ok_or(CallError::NotHere)?;
            // The lane may be waiting to update the shard's row, and the shared locks of homes would keep overtaking it.
            if commands.runner.journal.is_stalled(entity.fence.shard) {
                return Err(named(&address, append_error(&AppendError::Unavailable)));
            }
            let ran = timeout_at(deadline, entity.run(&commands.runner, request, &mut bytes)).await;
            // A rejection is a response from memory, which no commit confirms.
            if !self.node.is_sure_of(entity.fence) {
                return Err(CallError::NotHere);
            }
            let ran = ran.unwrap_or_else(|_| Err(too_late())).map(|()| Default::default());
            commands.counted(request, started, ran).map_err(|error| named(&address, error))?;
            tokio::task::consume_budget().await;
        }
        self.write_bytes = Some(commands.admission.admit(None, bytes, &SentBy::Function)?);
        let mut prepared = PreparedWrites::default();
        for (address, entity) in &mut self.entities {
            let write = entity.complete(&commands.runner).await;
            prepared.writes.extend(write.map_err(|status| named(address, status))?);
            prepared.has_synchronous_effects |= !entity.synchronous.is_empty();
        }
        test_hooks::reached(AtomicStep::Prepared).await;
        Ok(prepared)
    }

    /// Takes out the home, if it was locked among the others.
    pub(super) fn take(&mut self, address: &Address) -> Option<LentGuard> {
        let entity = self.entities.remove(address)?;
        self.node.commands.runner.metrics.atomic_locked_entities.dec();
        Some(entity.lock)
    }

    /// The participants whose rows show a commit: a changed one of each shard, or else any.
    pub(super) fn witnesses(&self) -> Vec<(Address, Fence)> {
        let writes = || self.entities.values().filter_map(|entity| entity.write.as_ref());
        let mut shards = HashSet::new();
        let mut found: Vec<_> =
            writes().filter(|it| it.changes_entity() && shards.insert(it.fence.shard)).collect();
        if found.is_empty() {
            found.extend(writes().next());
        }
        found.into_iter().map(|write| (write.address.clone(), write.fence)).collect()
    }

    /// The home, which is at this node, has queued its write.
    pub(super) fn home_queued(&mut self, commit: &Commit) {
        self.is_promised = true;
        let runner = &self.node.commands.runner;
        // That write stores the participants' effects too. The outbox must know them before it can read them.
        if runner.owned_shards.is_alone() && !matches!(commit.outcome(), Some(Err(_))) {
            for entity in self.entities.values_mut() {
                self.sync_effects.extend(entity.follow(runner, commit));
            }
        }
    }

    pub(super) fn abort(mut self) {
        self.is_promised = false;
    }

    /// Stores the writes, and releases the entities. Returns once their synchronous effects were tried.
    pub(super) async fn commit(mut self, id: AtomicId) {
        if self.entities.is_empty() {
            return;
        }
        test_hooks::reached(AtomicStep::Told).await;
        let runner = self.node.commands.runner.clone();
        let mut commits = Vec::new();
        for entity in self.entities.values_mut() {
            let Some(write) = &entity.write else { continue };
            runner.note_applied(&entity.lock.guard, write, &entity.trace);
            let commit = runner.journal.apply(id, write.clone());
            for dispatch in entity.dispatches.drain(..) {
                runner.activator.hubs.dispatch(
                    &write.address,
                    write.fence,
                    Box::new(dispatch),
                    &commit,
                );
            }
            if !runner.owned_shards.is_alone() {
                self.sync_effects.extend(entity.follow(&runner, &commit));
            }
            commits.push((entity, commit));
        }
        for (entity, commit) in commits {
            // After an error the journal has given up the shard, and its next epoch stores the write.
            entity.lock.is_ahead = commit.wait().await.is_err();
        }
        test_hooks::reached(AtomicStep::Applied).await;
        self.is_promised = false;
        let sync_effects = std::mem::take(&mut self.sync_effects);
        drop(self);
        for effect in sync_effects {
            // An effect that was not tried stays in the outbox.
            let _ = effect.await;
        }
    }
}

impl Drop for LockedEntities {
    /// Without an outcome, only a new epoch makes sure that the writes are in the store or never will be.
    fn drop(&mut self) {
        let runner = &self.node.commands.runner;
        runner.metrics.atomic_locked_entities.dec_by(self.entities.len() as i64);
        if self.is_promised && !runner.owned_shards.is_alone() {
            for entity in self.entities.values_mut().filter(|entity| entity.write.is_some()) {
                runner.owned_shards.lose(entity.fence.shard, entity.fence.epoch);
                entity.lock.guard.live = None;
            }
        }
    }
}

impl LockedEntity {
    /// Waits in the entity's mailbox like a command, so nobody starves.
    async fn lock(commands: &Commands, address: &Address) -> Result<Self, CallError> {
        let runner = &commands.runner;
        let service = runner.registry.live().by_journal(&address.journal).cloned();
        let mut permit = commands.admission.admit(service.as_ref(), 0, &SentBy::Function)?;
        let fence = permit.enter(runner.owned_shards.shard_of(address))?;
        let permit = Arc::new(permit);
        let lock = loop {
            match commands.residents.actor_in(fence.shard, address).lock(&permit)? {
                LockOffer::Taken(guard) => break runner.lend_loaded(guard),
                LockOffer::Queued { idle, lock, failure } => {
                    idle.into_iter().for_each(|guard| runner.spawn(guard));
                    let Ok(lock) = lock.await else {
                        let Ok(TurnResult::Ready(failure)) = failure.await else {
                            return Err(CallError::NotHere);
                        };
                        return Err(failure.answer.err().unwrap_or(CallError::NotHere));
                    };
                    break lock;
                }
                LockOffer::Gone => {}
            }
        };
        let (synchronous, trace) = Default::default();
        Ok(Self {
            lock,
            fence,
            write: None,
            synchronous,
            dispatches: Vec::new(),
            trace,
            unsettled: None,
            _permit: permit,
        })
    }

    /// Adds what a call changes to the write, and its size to `bytes`.
    async fn run(
        &mut self,
        runner: &Runner,
        request: &Request,
        bytes: &mut usize,
    ) -> Result<(), CallError> {
        let cannot = |what| Err(not_allowed(format!("a call in together cannot {what}")));
        if self.write.as_ref().is_some_and(EntityWrite::is_deletion) {
            return cannot("follow the deletion of its entity; put the deletion last");
        }
        let (answer, change, trace) =
            runner.take_part(&mut self.lock, self.fence, request, &mut self.write).await?;
        if matches!(answer, Answer::Forward(_)) {
            return cannot("forward; call another method");
        }
        let (Some(change), Some(write)) = (change, &mut self.write) else { return Ok(()) };
        if change.atomic.is_some() {
            return cannot("use together; call another method");
        }
        if change.erases {
            return cannot("erase its entity; call another method");
        }
        *bytes += change.write.bytes() - change.write.snapshot.as_ref().map_or(0, |it| it.size());
        write.absorb(change.write);
        self.synchronous.extend(change.synchronous);
        let dispatch = ConnectionDispatch::with_ending(change.dispatch, write);
        self.dispatches.extend(dispatch.map(|dispatch| *dispatch));
        self.trace = trace;
        check_size(*bytes)
    }

    /// Returns the write as the home gets it, after the last call.
    async fn complete(&mut self, runner: &Runner) -> Result<Option<EntityWrite>, Status> {
        let Some(write) = &mut self.write else { return Ok(None) };
        runner.keep_due_runs(&mut self.lock.guard, write, &SentBy::Function).await?;
        // Readers of remembered answers come to the mailbox from now on, and wait there for the outcome.
        if write.changes_reads() && !test_hooks::lacks(Safeguard::Invalidation) {
            runner.journal.change_watchers().changing(&write.address);
        }
        self.unsettled = Some(runner.journal.feed_notifier().unsettled([self.fence.shard]));
        Ok(Some(EntityWrite { snapshot: None, ..write.clone() }))
    }

    fn follow(&mut self, runner: &Runner, commit: &Commit) -> Vec<oneshot::Receiver<()>> {
        let Some(write) = &self.write else { return Vec::new() };
        self.lock.note_write(commit);
        runner.follow_participant(write, commit, std::mem::take(&mut self.synchronous))
    }
}
