//! The effects that are in memory, up to a bound over the whole node.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet, VecDeque};
use std::hash::RandomState;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use parking_lot::Mutex;
use tokio::sync::{Notify, RwLock, Semaphore};

use crate::entity::EntitiesConfig;
use crate::entity::commands::Commands;
use crate::limiter::MethodLimiter;
use crate::limits;
use crate::outbox::effect::{EffectBatch, EffectRef, PendingEffect, WaitingEffect};
use crate::outbox::shard::{ShardEffects, ShardLoading};
use crate::outbox::workflow_lines::WorkflowLines;
use crate::schedules::Schedules;
use stead_common::clock::Instant;
use stead_common::telemetry::{Metrics, ResultLabels};
use stead_common::{Address, Epoch, Fence, JournalName, Shard, has_share};
use stead_journal::EffectId;

pub(crate) struct Outbox {
    pub(super) commands: Arc<Commands>,
    pub(super) schedules: Arc<Schedules>,
    pub(crate) limiter: Arc<MethodLimiter>,
    /// Bounds the effects that come back into memory after a wait for a limit.
    pub(super) resumed_bytes: Semaphore,
    /// Bounds the reads of those that come back without a permit.
    pub(super) rereads: Semaphore,
    pub(super) workflow_lines: Arc<WorkflowLines>,
    pub(super) state: Mutex<State>,
    /// Delivered effects that the store still has.
    pub(super) delivered: Mutex<Vec<EffectRef>>,
    pub(super) signals: OutboxSignals,
    pub(super) at_once: Semaphore,
    /// Shared from before a dead letter is stored until the effect is forgotten here.
    pub(super) giving_up: RwLock<()>,
    services: Mutex<HashMap<String, Arc<Semaphore>>>,
    stopped: AtomicBool,
    /// For each shard, when a workflow last withdrew its steps. Newer steps need not ask the store.
    pub(super) withdrawn_ms: Vec<AtomicU64>,
    /// Hashes of erased entities, the newest first.
    pub(super) recent_erasures: Mutex<VecDeque<(u64, Instant)>>,
    pub(super) erased_hasher: RandomState,
    pub(super) tries_max: u32,
    pub(super) effects_max: usize,
    metrics: Metrics,
}

/// What the tasks of the outbox wait for.
#[derive(Default)]
pub(super) struct OutboxSignals {
    pub(super) load: Notify,
    /// Effects were released from memory.
    pub(super) released: Notify,
    pub(super) retry: Notify,
    pub(super) delivered: Notify,
}

#[derive(Default)]
pub(super) struct State {
    pub(super) shards: HashMap<Shard, ShardEffects>,
    pub(super) sources: HashMap<Address, SourceEffects>,
    /// Every effect in memory, and every delivered effect whose deletion is not durable yet, with
    /// the epoch under which it came. Entries of an earlier epoch are ignored when effects are
    /// loaded.
    pub(super) known: HashMap<EffectId, (Epoch, JournalName)>,
    /// The number and the bytes of the effects of each entity type.
    types: HashMap<JournalName, Taken>,
    /// Effects that were forgotten while a page of the store was being read, which may still show
    /// them.
    pub(super) forgotten: Option<HashSet<(EffectId, Epoch)>>,
    /// Effects in memory that an erasure has dropped from the store.
    cancelled: HashSet<EffectId>,
    bytes: usize,
    /// By the time of the next try.
    pub(super) retries: BTreeMap<(Instant, EffectId), PendingEffect>,
    /// Effects that wait for a limit, or in a workflow's line. They are not among the known ones.
    pub(super) waiting: BTreeMap<EffectId, WaitingEffect>,
    /// Known effects that wait or have waited on purpose, so their age shows no fault.
    pub(super) expected: BTreeSet<EffectId>,
    /// Steps that were stored during a pause. Nobody has called them, so a cancellation can withdraw them.
    pub(super) untried_steps: HashSet<(EffectId, Epoch)>,
}

#[derive(Clone, Copy, Default)]
struct Taken {
    effects: usize,
    bytes: usize,
}

/// The effects of one entity that wait.
#[derive(Default)]
pub(super) struct SourceEffects {
    pub(super) batches: VecDeque<EffectBatch>,
    /// A task works through the batches.
    pub(super) is_starting: bool,
    /// By target; each has a task that works through it.
    pub(super) lanes: HashMap<String, VecDeque<PendingEffect>>,
}

impl Outbox {
    pub(crate) fn new(
        commands: Arc<Commands>,
        schedules: Arc<Schedules>,
        config: &EntitiesConfig,
    ) -> Self {
        Self {
            metrics: commands.runner.metrics.clone(),
            withdrawn_ms: (0..commands.runner.owned_shards.shards()).map(|_| 0.into()).collect(),
            limiter: commands.limiter.clone(),
            workflow_lines: Arc::new(WorkflowLines::new(commands.limiter.turns.clone())),
            rereads: Semaphore::new(limits::WAITING_EFFECTS_READ_AT_ONCE_MAX),
            commands,
            schedules,
            resumed_bytes: Semaphore::new(limits::LIMIT_EFFECTS_BYTES_MAX),
            state: Mutex::default(),
            delivered: Mutex::default(),
            signals: OutboxSignals::default(),
            at_once: Semaphore::new(limits::EFFECTS_AT_ONCE_MAX),
            recent_erasures: Mutex::default(),
            erased_hasher: RandomState::new(),
            giving_up: RwLock::default(),
            services: Mutex::default(),
            stopped: AtomicBool::new(false),
            tries_max: config.effect_tries_max.max(1),
            effects_max: config.effects_in_memory_max.max(1),
        }
    }

    /// Nothing is delivered from now on; commands that wait for effects go on.
    pub(crate) fn stop(&self) {
        self.stopped.store(true, Ordering::SeqCst);
        let dropped = std::mem::take(&mut *self.state.lock());
        drop(dropped);
        self.metrics.outbox_effects.set(0);
    }

    pub(super) fn is_stopped(&self) -> bool {
        self.stopped.load(Ordering::SeqCst)
    }

    /// Whether effects stay in the store until an operator resumes them.
    pub(super) fn is_paused(&self) -> bool {
        self.commands.runner.journal.pause().is_on()
    }

    /// Returns when no dead letter that the store has shown is in memory any more.
    pub(crate) async fn dead_letters_forgotten(&self) {
        drop(self.giving_up.write().await);
    }

    /// How many effects are in memory.
    pub(crate) fn len(&self) -> usize {
        self.state.lock().known.len()
    }

    /// Forgets effects that the store does not have, or no longer has.
    pub(super) fn forget(&self, gone: impl IntoIterator<Item = EffectRef>) {
        let mut state = self.state.lock();
        for effect in gone {
            state.remove(&effect);
            if let Some(forgotten) = &mut state.forgotten {
                forgotten.insert((effect.id, effect.fence.epoch));
            }
        }
        self.count_known(&state);
    }

    /// Keeps effects that the store no longer has from being tried, or tried again.
    pub(crate) fn cancel(&self, fence: Fence, ids: &[EffectId]) {
        let mut state = self.state.lock();
        for id in ids {
            state.waiting.remove(id);
            if state.known.contains_key(id) {
                state.cancelled.insert(*id);
            }
            if let Some(forgotten) = &mut state.forgotten {
                forgotten.insert((*id, fence.epoch));
            }
        }
        let State { retries, cancelled, .. } = &mut *state;
        let waiting = retries.extract_if(.., |(_, id), _| cancelled.contains(id));
        let waiting: Vec<_> = waiting.map(|(_, effect)| effect.to_ref()).collect();
        drop(state);
        self.forget(waiting);
    }

    pub(super) fn is_cancelled(&self, effect: &PendingEffect) -> bool {
        self.state.lock().cancelled.contains(&effect.id)
    }

    /// Forgets the effect if it was cancelled.
    pub(super) fn drop_if_cancelled(&self, effect: &PendingEffect) -> bool {
        let is_cancelled = self.is_cancelled(effect);
        if is_cancelled {
            self.forget([effect.to_ref()]);
        }
        is_cancelled
    }

    /// Leaves effects to the store. They are read again if their shard is still served here.
    pub(super) fn release(&self, gone: impl IntoIterator<Item = EffectRef>) {
        let mut state = self.state.lock();
        for effect in gone {
            state.remove(&effect);
            state.note_released(effect.fence, effect.id);
        }
        self.count_known(&state);
        drop(state);
        self.signals.released.notify_one();
    }

    /// As [`release`](Self::release), for effects that wait for a limit.
    pub(super) fn release_waiting(&self, ids: &[EffectId]) {
        for id in ids {
            let mut state = self.state.lock();
            if let Some(waiting) = state.waiting.remove(id) {
                state.note_released(waiting.fence, *id);
            }
        }
        self.signals.released.notify_one();
    }

    pub(super) fn count_known(&self, state: &State) {
        self.metrics.outbox_effects.set(state.known.len() as i64);
    }

    pub(super) fn count(&self, result: &'static str) {
        self.metrics.effects.get_or_create(&ResultLabels { result }).inc();
    }

    /// Bounds the deliveries to one service.
    pub(super) fn at_once_to(&self, service: &str) -> Arc<Semaphore> {
        let live = self.commands.runner.registry.live();
        let is_entity =
            live.services.get(service).is_some_and(|service| service.kind.has_entities());
        let most = match is_entity {
            true => limits::EFFECTS_AT_ONCE_PER_TYPE_MAX,
            false => limits::EFFECTS_AT_ONCE_PER_SERVICE_MAX,
        };
        let mut services = self.services.lock();
        if let Some(known) = services.get(service) {
            return known.clone();
        }
        if services.len() >= limits::EFFECT_SERVICES_MAX {
            services.retain(|_, semaphore| Arc::strong_count(semaphore) > 1);
        }
        let full = services.len() >= limits::EFFECT_SERVICES_MAX;
        let name = if full { "" } else { service };
        services.entry(name.to_owned()).or_insert_with(|| Arc::new(Semaphore::new(most))).clone()
    }
}

impl State {
    pub(super) fn has_room(&self, effects_max: usize) -> bool {
        self.known.len() < effects_max && self.bytes < limits::EFFECT_BYTES_IN_MEMORY_MAX
    }

    /// Whether `more` effects of an entity type fit in. No type takes up everything, and one that
    /// takes little always has room.
    pub(super) fn has_room_for(
        &self,
        journal: &JournalName,
        more: usize,
        effects_max: usize,
    ) -> bool {
        let Taken { effects, bytes } = self.types.get(journal).copied().unwrap_or_default();
        has_share(self.known.len(), effects + more - 1, effects_max)
            && has_share(self.bytes, bytes, limits::EFFECT_BYTES_IN_MEMORY_MAX)
    }

    /// The entity types for which [`has_room_for`](Self::has_room_for) does not hold.
    pub(super) fn types_without_room(
        &self,
        more: usize,
        effects_max: usize,
    ) -> HashSet<JournalName> {
        let types = self.types.keys();
        types.filter(|journal| !self.has_room_for(journal, more, effects_max)).cloned().collect()
    }

    pub(super) fn epoch_of(&self, id: EffectId) -> Option<Epoch> {
        self.known.get(&id).map(|(epoch, _)| *epoch)
    }

    pub(super) fn has_waits(&self) -> bool {
        !self.waiting.is_empty() || !self.expected.is_empty()
    }

    fn note_released(&mut self, fence: Fence, id: EffectId) {
        if let Some(shard) = self.shards.get_mut(&fence.shard).filter(|it| it.epoch == fence.epoch)
        {
            shard.released = Some(shard.released.map_or(id, |earlier| earlier.min(id)));
        }
    }

    pub(super) fn remove(&mut self, effect: &EffectRef) {
        if self.epoch_of(effect.id) != Some(effect.fence.epoch) {
            return;
        }
        let Some((_, journal)) = self.known.remove(&effect.id) else { return };
        self.cancelled.remove(&effect.id);
        self.expected.remove(&effect.id);
        self.bytes = self.bytes.saturating_sub(effect.bytes);
        if let Some(taken) = self.types.get_mut(&journal) {
            taken.effects -= 1;
            taken.bytes = taken.bytes.saturating_sub(effect.bytes);
            if taken.effects == 0 {
                self.types.remove(&journal);
            }
        }
    }

    pub(super) fn remove_all(&mut self, batches: Vec<EffectBatch>) {
        for effect in batches.iter().flat_map(|batch| &batch.effects) {
            self.remove(&effect.to_ref());
        }
    }

    /// False if it is in memory already.
    pub(super) fn remember(&mut self, effect: &PendingEffect) -> bool {
        let journal = effect.source.journal.clone();
        let known = self.known.insert(effect.id, (effect.fence.epoch, journal.clone()));
        if known.is_none() {
            let bytes = effect.call.size();
            self.bytes += bytes;
            let taken = self.types.entry(journal).or_default();
            taken.effects += 1;
            taken.bytes += bytes;
        }
        known.is_none_or(|(epoch, _)| epoch != effect.fence.epoch)
    }

    /// The shard under this epoch; none if a later one has begun.
    pub(super) fn shard(&mut self, fence: Fence) -> Option<&mut ShardEffects> {
        let known = self.shards.get(&fence.shard).map(|shard| shard.epoch);
        if known.is_none_or(|epoch| epoch < fence.epoch) {
            // The store has what an earlier epoch has left.
            let earlier = self.shards.insert(fence.shard, ShardEffects::new(fence.epoch));
            let held = earlier.and_then(|shard| shard.loading).map(ShardLoading::into_held);
            self.remove_all(held.unwrap_or_default());
        }
        self.shards.get_mut(&fence.shard).filter(|shard| shard.epoch == fence.epoch)
    }

    pub(super) fn forget_if_idle(&mut self, source: &Address) {
        let is_idle = |source: &SourceEffects| {
            !source.is_starting && source.batches.is_empty() && source.lanes.is_empty()
        };
        if self.sources.get(source).is_some_and(is_idle) {
            self.sources.remove(source);
        }
    }
}
