//! What a module keeps for the twins of its entities: second instances into which the same events
//! are folded, to see whether the live state follows from them.

use std::collections::HashMap;
use std::fmt::Debug;

use parking_lot::Mutex;

use crate::limits;
use crate::shared::SharedInstance;
use stead_common::clock::Instant;

/// Of one service.
#[derive(Default)]
pub struct TwinRecord {
    /// It has no live entity. A fresh instance would cost more than the fold.
    pub spare: Option<SharedInstance>,
    /// Whether a state has differed from its twin's after a rejection.
    pub has_careless_rejections: bool,
    /// Whether an entity has given a snapshot that could not be checked, for want of a trail.
    pub has_long_replays: bool,
    /// By method: how many of its calls were checked without a difference, up to the limit.
    pub checked_calls: HashMap<Box<str>, u32>,
    pub warned_at: Option<Instant>,
    /// When the checks of single commands will have had their rest.
    rested_at: Option<Instant>,
}

impl TwinRecord {
    /// Whether a single command may be checked now.
    pub fn has_time(&self, now: Instant) -> bool {
        self.rested_at.is_none_or(|at| at <= now + limits::TWIN_BURST * limits::TWIN_REST)
    }

    pub fn count_time(&mut self, start: Instant, end: Instant) {
        let from = self.rested_at.map_or(start, |at| at.max(start));
        self.rested_at = Some(from + (end - start) * limits::TWIN_REST);
    }
}

#[derive(Default)]
pub struct Twins(Mutex<HashMap<Box<str>, TwinRecord>>);

impl Twins {
    pub fn with<R>(&self, service: &str, change: impl FnOnce(&mut TwinRecord) -> R) -> R {
        let mut records = self.0.lock();
        match records.get_mut(service) {
            Some(record) => change(record),
            None => change(records.entry(service.into()).or_default()),
        }
    }
}

/// Whether modules of this SDK get twins. Others may keep their state in ways that a twin disturbs.
pub fn is_checked(sdk: &str) -> bool {
    sdk.starts_with("stead-sdk-")
}

pub fn is_go(sdk: &str) -> bool {
    sdk.starts_with("stead-sdk-go/")
}

pub fn is_typescript(sdk: &str) -> bool {
    sdk.starts_with("stead-sdk-typescript/")
}

/// Whether two outcomes have the same parts. Their order does not count: it may be that of a hash table.
pub fn look_alike<T: Debug>(one: &T, other: &T) -> bool {
    let sorted = |outcome: &T| {
        let mut text = format!("{outcome:?}").into_bytes();
        text.sort_unstable();
        text
    };
    sorted(one) == sorted(other)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn checks_have_a_burst_and_then_a_share_of_the_time() {
        let (mut record, start) = (TwinRecord::default(), stead_common::clock::now());
        let end = start + limits::TWIN_BURST;
        record.count_time(start, end);
        assert!(record.has_time(end));
        let took = Duration::from_millis(100);
        record.count_time(end, end + took);
        assert!(!record.has_time(end + took));
        assert!(record.has_time(end + took * limits::TWIN_REST));
    }
}
