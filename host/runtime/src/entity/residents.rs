//! The entities in memory, and which of them leave: idle ones, and the least recently used if there
//! are too many.
//!
//! Eviction approximates least recently used as Redis does: of a sample of the residents, the one
//! that was used longest ago goes. The sample is the front of a ring through which all residents
//! pass.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;

use crate::entity::actor::Actor;
use crate::entity::instance::LiveInstance;
use crate::entity::memory::{MemoryBudget, MemoryShare};
use crate::entity::sharing::{InstanceGroup, InstanceGroups};
use crate::limits;
use stead_common::clock::Instant;
use stead_common::telemetry::{Metrics, TypeLabels};
use stead_common::{Address, Shard, clock};
use stead_journal::OwnedShards;
use stead_registry::Service;

pub(crate) struct Residents {
    owned_shards: OwnedShards,
    /// By shard.
    actors: Vec<Mutex<HashMap<Address, Arc<Actor>>>>,
    pub(super) budget: Arc<MemoryBudget>,
    pub(super) groups: InstanceGroups,
    ring: Mutex<VecDeque<Arc<Actor>>>,
    /// When to look whether an actor has been idle for long enough; the number tells equal times
    /// apart.
    idle_checks: Mutex<BTreeMap<(Instant, u64), Arc<Actor>>>,
    idle_check_no: AtomicU64,
    metrics: Metrics,
}

struct Evicted {
    /// The entities with which it shared an instance.
    group: Option<Arc<InstanceGroup>>,
}

impl Residents {
    pub(super) fn new(
        owned_shards: OwnedShards,
        budget: Arc<MemoryBudget>,
        metrics: Metrics,
    ) -> Self {
        Self {
            actors: (0..owned_shards.shards()).map(|_| Mutex::default()).collect(),
            owned_shards,
            groups: InstanceGroups::new(budget.clone()),
            budget,
            ring: Mutex::default(),
            idle_checks: Mutex::default(),
            idle_check_no: AtomicU64::new(0),
            metrics,
        }
    }

    pub(crate) fn find(&self, address: &Address) -> Option<Arc<Actor>> {
        let Shard(shard) = self.owned_shards.shard_of(address);
        self.actors[shard as usize].lock().get(address).cloned()
    }

    /// The entity's actor; a new one if it is not in memory.
    pub(super) fn actor(&self, address: &Address) -> Arc<Actor> {
        self.actor_in(self.owned_shards.shard_of(address), address)
    }

    /// The same for a caller that knows the entity's shard.
    pub(crate) fn actor_in(&self, shard: Shard, address: &Address) -> Arc<Actor> {
        let mut actors = self.actors[shard.0 as usize].lock();
        if let Some(actor) = actors.get(address) {
            return actor.clone();
        }
        let actor = Arc::new(Actor::new(address.clone(), shard));
        actors.insert(address.clone(), actor.clone());
        actor
    }

    pub(super) fn all(&self) -> Vec<Arc<Actor>> {
        let of_shard = |actors: &Mutex<HashMap<_, Arc<Actor>>>| -> Vec<_> {
            actors.lock().values().cloned().collect()
        };
        self.actors.iter().flat_map(of_shard).collect()
    }

    /// The first `limit` entities with an instance that are wanted, by address.
    pub(super) fn first_hot(
        &self,
        limit: usize,
        is_wanted: impl Fn(&Actor) -> bool,
    ) -> Vec<Arc<Actor>> {
        let mut first = BTreeMap::new();
        for actors in &self.actors {
            for (address, actor) in actors.lock().iter() {
                let is_early = first.len() < limit
                    || first.last_key_value().is_some_and(|(last, _)| address < last);
                if is_early && is_wanted(actor) && actor.is_hot() {
                    first.insert(address.clone(), actor.clone());
                    if first.len() > limit {
                        first.pop_last();
                    }
                }
            }
        }
        first.into_values().collect()
    }

    pub(super) fn of_shard(&self, shard: Shard) -> Vec<Arc<Actor>> {
        let actors = self.actors.get(shard.0 as usize);
        actors.map(|actors| actors.lock().values().cloned().collect()).unwrap_or_default()
    }

    /// Drops the instance if the entity is at rest and its writes have ended; otherwise nothing
    /// happens.
    pub(super) fn passivate(&self, actor: &Arc<Actor>) -> bool {
        let Some(live) = actor.evict(None) else { return false };
        self.drop_instance(actor, *live);
        true
    }

    /// Drops the instances; busy ones after their turn.
    pub(super) fn passivate_all(&self, actors: impl IntoIterator<Item = Arc<Actor>>) {
        for actor in actors {
            if !self.passivate(&actor) {
                actor.retire();
            }
        }
    }

    fn drop_instance(&self, actor: &Arc<Actor>, live: LiveInstance) {
        let service = live.service.name.to_arc();
        drop(live);
        self.metrics.passivations.get_or_create(&TypeLabels { service }).inc();
        self.forget(actor);
    }

    /// Nothing happens unless the actor is at rest without an instance.
    pub(super) fn forget(&self, actor: &Arc<Actor>) {
        let mut actors = self.actors[actor.shard.0 as usize].lock();
        if actor.bury() {
            actors.remove(&actor.address);
        }
    }

    /// Makes room for an entity that is about to be loaded, into an instance of its own or with
    /// others. None: the budget is used up, and no sampled entity is at rest. An entity type that
    /// takes little gets its share in any case, and busy entities of types that take much have to
    /// leave after their turn.
    pub(super) fn admit(&self, service: &Service, is_alone: bool) -> Option<MemoryShare> {
        let journal = &service.journal;
        let footprint_bytes = service.module.component.footprint_bytes();
        if footprint_bytes > limits::HOT_ENTITY_BYTES {
            self.budget.foresee(journal, footprint_bytes);
        }
        let has_room = || match !is_alone && self.groups.has_place(service) {
            true => self.budget.has_room_within(),
            false => self.budget.has_room(journal),
        };
        if !self.make_room(has_room) && !self.budget.takes_little(journal) {
            return None;
        }
        Some(match is_alone {
            true => self.budget.share(journal),
            false => self.budget.share_within(journal),
        })
    }

    /// Evicts entities until there is room. False if no sampled entity is at rest before that.
    fn make_room(&self, has_room: impl Fn() -> bool) -> bool {
        while !has_room() {
            match (0..limits::EVICTION_SAMPLES_MAX).find_map(|_| self.evict_one()) {
                // One entity of many leaves the memory of its instance as it is.
                Some(Evicted { group: Some(group) })
                    if !has_room() && self.budget.is_short_of_memory() =>
                {
                    self.passivate_all(group.members().iter().filter_map(|it| self.find(it)));
                }
                Some(_) => {}
                None => return false,
            }
        }
        true
    }

    /// Makes up for the growth of entities and pools, in steps that do not stall the worker.
    fn keep_to_budget(&self) {
        let fewest = self.budget.entities().saturating_sub(limits::EVICTIONS_PER_TICK_MAX);
        self.make_room(|| !self.budget.is_exceeded() || self.budget.entities() <= fewest);
    }

    /// Drops the instance that was used longest ago among a sample of those at rest, preferably of a
    /// type that takes much.
    fn evict_one(&self) -> Option<Evicted> {
        // Until the sample is back, or another eviction could find the ring empty.
        let mut ring = self.ring.lock();
        // The ring still lists entities that were passivated as idle, often many in a row.
        let hot = std::iter::from_fn(|| ring.pop_front())
            .filter(|actor| stays(actor, &actor.listed.in_ring));
        let mut sample: Vec<Arc<Actor>> = hot.take(limits::EVICTION_SAMPLE).collect();
        let takes_much = |actor: &Actor| self.budget.takes_much(&actor.address.journal);
        sample.sort_by_cached_key(|actor| (!takes_much(actor), *actor.used_at.lock()));
        let evicted = sample.iter().find_map(|actor| Some((actor.clone(), actor.evict(None)?)));
        if evicted.is_none()
            && let Some(busy) = sample.first().filter(|actor| takes_much(actor))
        {
            busy.retire();
        }
        ring.extend(sample.into_iter().filter(|actor| stays(actor, &actor.listed.in_ring)));
        drop(ring);
        let (actor, live) = evicted?;
        let group = live.member.as_ref().map(|member| member.group().clone());
        self.drop_instance(&actor, *live);
        Some(Evicted { group })
    }

    /// Lists a new resident. Its actor is busy, which the lists take for hot.
    pub(super) fn enter(&self, actor: &Arc<Actor>, passivate_after: Duration) {
        let listed = &actor.listed;
        listed.passivate_after_ms.store(passivate_after.as_millis() as u64, Ordering::Relaxed);
        let room = 2 * self.budget.entities() + limits::RESIDENTS_SLACK;
        let mut ring = self.ring.lock();
        if ring.len() > room {
            ring.retain(|actor| stays(actor, &actor.listed.in_ring));
        }
        if !listed.in_ring.swap(true, Ordering::Relaxed) {
            ring.push_back(actor.clone());
        }
        drop(ring);
        let mut checks = self.idle_checks.lock();
        if checks.len() > room {
            checks.retain(|_, actor| stays(actor, &actor.listed.has_idle_check));
        }
        if !listed.has_idle_check.swap(true, Ordering::Relaxed) {
            checks.insert(self.idle_check_at(clock::now() + passivate_after), actor.clone());
        }
    }

    fn idle_check_at(&self, at: Instant) -> (Instant, u64) {
        (at, self.idle_check_no.fetch_add(1, Ordering::Relaxed))
    }

    fn next_idle_check(&self, now: Instant) -> Option<Arc<Actor>> {
        let mut checks = self.idle_checks.lock();
        let first = checks.first_entry()?;
        (first.key().0 <= now).then(|| first.remove())
    }

    /// Drops instances that have been idle for as long as their type allows.
    fn drop_idle(&self) {
        let now = clock::now();
        while let Some(actor) = self.next_idle_check(now) {
            let after =
                Duration::from_millis(actor.listed.passivate_after_ms.load(Ordering::Relaxed));
            let used_at = *actor.used_at.lock();
            let idle = used_at + after <= now;
            let live = if idle { actor.evict(Some(used_at)) } else { None };
            let mut checks = self.idle_checks.lock();
            if stays(&actor, &actor.listed.has_idle_check) {
                let at = if idle { now + limits::PASSIVATION_TICK } else { used_at + after };
                checks.insert(self.idle_check_at(at), actor.clone());
            }
            drop(checks);
            match live {
                Some(live) => self.drop_instance(&actor, *live),
                None if !actor.is_hot() => self.forget(&actor),
                None => {}
            }
        }
    }
}

/// Drops idle instances, and now and then forgets actors without one.
pub(super) async fn passivate_idle(residents: Arc<Residents>) {
    let mut tick = tokio::time::interval(limits::PASSIVATION_TICK);
    tick.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let mut has_cold = false;
    for first in (0..limits::FORGET_EVERY_TICKS).cycle() {
        tick.tick().await;
        residents.drop_idle();
        residents.keep_to_budget();
        if first == 0 {
            let actors: usize = residents.actors.iter().map(|actors| actors.lock().len()).sum();
            has_cold = actors != residents.budget.entities();
        }
        if !has_cold {
            continue;
        }
        // A few shards at a time, because a look at a million actors would stall the worker.
        for actors in residents.actors.iter().skip(first).step_by(limits::FORGET_EVERY_TICKS) {
            actors.lock().retain(|_, actor| !actor.bury());
        }
    }
}

/// Whether an actor keeps its place in a list. The caller holds the list's lock, as `enter` does,
/// so that an activation in between is not lost.
fn stays(actor: &Actor, is_listed: &AtomicBool) -> bool {
    let is_hot = actor.is_hot();
    is_listed.store(is_hot, Ordering::Relaxed);
    is_hot
}
