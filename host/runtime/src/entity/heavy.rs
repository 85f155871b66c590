//! The entities that take most of a node, of late.
//!
//! A bounded sketch: Space-Saving (Metwally, Agrawal, El Abbadi 2005). An entity that is not in it replaces the lightest
//! one, and inherits its weight. So an entity that takes more than its part of the sketch is always there. The use of each
//! entity is counted from then on.

use parking_lot::Mutex;
use xxhash_rust::xxh3::xxh3_64;

use crate::limits::{HEAVY_ENTITIES_PER_SKETCH_MAX, HEAVY_SKETCHES, USAGE_SLOT, USAGE_SLOTS};
use stead_common::clock::Instant;
use stead_common::{Address, clock};

/// The costs of an entity's turns.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TurnCosts {
    pub calls: u64,
    /// Nanoseconds in which its function ran.
    pub nanos: u64,
    /// Bytes for the journal.
    pub written_bytes: u64,
}

#[derive(Clone, Debug)]
pub struct HeavyEntity {
    pub address: Address,
    pub costs: TurnCosts,
}

/// An entity is always in the same sketch, so threads rarely meet there.
pub(crate) struct HeavyEntities {
    since: Instant,
    sketches: [Mutex<Sketch>; HEAVY_SKETCHES],
}

#[derive(Default)]
struct Sketch {
    /// The number of the newest slot of time.
    newest: u64,
    /// Hashes and weights are apart from the rest, because turns search them.
    hashes: Vec<u64>,
    weights: Vec<u64>,
    tracked: Vec<TrackedEntity>,
}

struct TrackedEntity {
    address: Address,
    slots: [CostSlot; USAGE_SLOTS],
}

#[derive(Clone, Copy, Default)]
struct CostSlot {
    costs: TurnCosts,
    /// With what the entity inherited.
    weight: u64,
}

impl TurnCosts {
    /// A byte weighs as much as a nanosecond: about as long as a disk takes for it.
    fn weight(self) -> u64 {
        self.nanos + self.written_bytes
    }

    fn add(&mut self, other: Self) {
        self.calls += other.calls;
        self.nanos += other.nanos;
        self.written_bytes += other.written_bytes;
    }
}

impl HeavyEntities {
    pub(super) fn new() -> Self {
        Self { since: clock::now(), sketches: Default::default() }
    }

    fn slot(&self, now: Instant) -> u64 {
        now.saturating_duration_since(self.since).as_secs() / USAGE_SLOT.as_secs()
    }

    pub(super) fn note(&self, address: &Address, now: Instant, costs: TurnCosts) {
        let hash = xxh3_64(address.id.as_str().as_bytes());
        let sketch = &self.sketches[hash as usize % HEAVY_SKETCHES];
        sketch.lock().note(hash, address, self.slot(now), costs);
    }

    /// The heaviest first.
    pub(super) fn list(&self, now: Instant) -> Vec<HeavyEntity> {
        let slot = self.slot(now);
        let mut all = Vec::new();
        for sketch in &self.sketches {
            let mut sketch = sketch.lock();
            sketch.advance(slot);
            let weighty =
                sketch.tracked.iter().zip(&sketch.weights).filter(|(_, weight)| **weight > 0);
            all.extend(weighty.map(|(entity, _)| entity.told()));
        }
        all.sort_by_key(|entity| std::cmp::Reverse(entity.costs.weight()));
        all
    }
}

impl Sketch {
    /// Forgets what is older than the window.
    fn advance(&mut self, slot: u64) {
        let passed = slot.saturating_sub(self.newest).min(USAGE_SLOTS as u64);
        if passed == 0 {
            return;
        }
        for (entity, weight) in self.tracked.iter_mut().zip(&mut self.weights) {
            for old in slot + 1 - passed..=slot {
                let old = std::mem::take(&mut entity.slots[old as usize % USAGE_SLOTS]);
                *weight -= old.weight;
            }
        }
        self.newest = slot;
    }

    fn note(&mut self, hash: u64, address: &Address, slot: u64, costs: TurnCosts) {
        self.advance(slot);
        // Entities of several journals may have the same id, and so the same hash.
        let mut tracked = self.hashes.iter().zip(&self.tracked);
        let known = tracked.position(|(known, it)| *known == hash && it.address == *address);
        let at = known.unwrap_or_else(|| self.place(hash, address));
        let slot = &mut self.tracked[at].slots[self.newest as usize % USAGE_SLOTS];
        slot.costs.add(costs);
        slot.weight += costs.weight();
        self.weights[at] += costs.weight();
    }

    /// A new place, or that of the lightest entity.
    fn place(&mut self, hash: u64, address: &Address) -> usize {
        let (address, slots) = (address.clone(), [CostSlot::default(); USAGE_SLOTS]);
        if self.tracked.len() < HEAVY_ENTITIES_PER_SKETCH_MAX {
            self.hashes.push(hash);
            self.weights.push(0);
            self.tracked.push(TrackedEntity { address, slots });
            return self.tracked.len() - 1;
        }
        let lightest = self.weights.iter().enumerate().min_by_key(|(_, weight)| **weight);
        let at = lightest.map_or(0, |(at, _)| at);
        self.hashes[at] = hash;
        self.tracked[at].address = address;
        for slot in &mut self.tracked[at].slots {
            slot.costs = TurnCosts::default();
        }
        at
    }
}

impl TrackedEntity {
    fn told(&self) -> HeavyEntity {
        let mut costs = TurnCosts::default();
        self.slots.iter().for_each(|slot| costs.add(slot.costs));
        HeavyEntity { address: self.address.clone(), costs }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn costs(nanos: u64) -> TurnCosts {
        TurnCosts { calls: 1, nanos, written_bytes: 1 }
    }

    #[test]
    fn the_heaviest_entities_are_found_among_very_many() {
        let heavy = HeavyEntities::new();
        let now = heavy.since;
        for round in 0..100 {
            for id in 0..500 {
                heavy.note(&Address::new("j", format!("light-{round}-{id}")), now, costs(10));
            }
            for id in 0..10 {
                heavy.note(&Address::new("j", format!("heavy-{id}")), now, costs(1_000 + id));
            }
        }
        let found = heavy.list(now);
        assert!(found.len() <= HEAVY_SKETCHES * HEAVY_ENTITIES_PER_SKETCH_MAX);
        for (place, entity) in found[..10].iter().enumerate() {
            assert_eq!(entity.address.id.as_str(), format!("heavy-{}", 9 - place));
            assert_eq!(entity.costs.calls, 100);
        }
    }

    #[test]
    fn entities_of_two_journals_with_the_same_id_are_counted_apart() {
        let heavy = HeavyEntities::new();
        for _ in 0..3 {
            heavy.note(&Address::new("carts", "ada"), heavy.since, costs(1));
            heavy.note(&Address::new("orders", "ada"), heavy.since, costs(1));
        }
        let calls: Vec<_> = heavy.list(heavy.since).iter().map(|it| it.costs.calls).collect();
        assert_eq!(calls, [3, 3]);
    }

    #[test]
    fn costs_are_forgotten_after_the_window() {
        let heavy = HeavyEntities::new();
        let (address, slots) = (Address::new("j", "a"), USAGE_SLOTS as u32);
        heavy.note(&address, heavy.since, costs(1));
        heavy.note(&address, heavy.since + USAGE_SLOT * (slots - 1), costs(1));
        assert_eq!(heavy.list(heavy.since + USAGE_SLOT * (slots - 1))[0].costs.calls, 2);
        assert_eq!(heavy.list(heavy.since + USAGE_SLOT * slots)[0].costs.calls, 1);
        assert!(heavy.list(heavy.since + USAGE_SLOT * (slots * 2 - 1)).is_empty());
        assert!(heavy.list(heavy.since + USAGE_SLOT * 1_000).is_empty());
    }
}
