//! What a module keeps for the twins of its entities: second instances into which the same events
//! are folded, to see whether the live state follows from them.

use std::collections::HashMap;

use parking_lot::Mutex;

use crate::shared::SharedInstance;
use stead_common::clock::Instant;

/// Of one service.
#[derive(Default)]
pub struct TwinRecord {
    /// It has no live entity. A fresh instance would cost more than the fold.
    pub spare: Option<SharedInstance>,
    /// Whether a live state has differed from its twin's.
    pub has_diverged: bool,
    /// Whether an entity has given a snapshot that could not be checked, for want of a trail.
    pub has_long_replays: bool,
    /// Until then, rejected commands are not checked.
    pub rests_until: Option<Instant>,
    pub warned_at: Option<Instant>,
}

#[derive(Default)]
pub struct Twins(Mutex<HashMap<Box<str>, TwinRecord>>);

impl Twins {
    pub fn with<R>(&self, service: &str, change: impl FnOnce(&mut TwinRecord) -> R) -> R {
        change(self.0.lock().entry(service.into()).or_default())
    }
}
