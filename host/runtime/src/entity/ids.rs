//! Random numbers, and ids made of them.

use std::collections::hash_map::RandomState;
use std::hash::BuildHasher;
use std::sync::atomic::{AtomicU64, Ordering};

use stead_common::clock;
use stead_common::random::Seeds;
use stead_journal::EffectId;

pub(crate) struct Ids {
    seeds: Seeds,
    /// Nanoseconds of the clock at the start, stepped with each effect.
    effects: AtomicU64,
}

impl Ids {
    pub(super) fn new() -> Self {
        let seeds = Seeds::new(RandomState::new().hash_one(clock::unix_ms()));
        Self { seeds, effects: AtomicU64::new(unix_nanos()) }
    }

    pub(crate) fn random(&self) -> u64 {
        self.seeds.next_u64()
    }

    /// Of a command without an idempotency key.
    pub(crate) fn command_id(&self) -> String {
        let mut digits = vec![0; 16];
        // 8 bytes are exactly 16 digits of ASCII.
        let _ = hex::encode_to_slice(self.random().to_be_bytes(), &mut digits);
        String::from_utf8(digits).unwrap_or_default()
    }

    /// Ids of effects only go up.
    pub(crate) fn effect_id(&self) -> EffectId {
        self.effects.fetch_max(unix_nanos(), Ordering::Relaxed);
        EffectId::new(self.effects.fetch_add(1, Ordering::Relaxed), self.random())
    }
}

fn unix_nanos() -> u64 {
    clock::unix_ms().saturating_mul(1_000_000)
}
