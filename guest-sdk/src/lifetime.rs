//! What a command says about the end of its entity, and how the contract carries that.

// Natively only tests give orders to a host.
#![cfg_attr(not(target_arch = "wasm32"), allow(dead_code))]

use std::time::Duration;

use crate::outcome::{Due, Timer, TimerChange, whole_ms};

/// The longest time that the host accepts: 100 years.
const DURATION_MAX: Duration = Duration::from_secs(36_525 * 24 * 60 * 60);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Lifetime {
    pub ending: Option<Ending>,
    pub expiry: Option<Expiry>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ending {
    Deleted,
    Erased,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Expiry {
    AfterMs(u64),
    Never,
}

impl Lifetime {
    /// The contract has no field for it: a change of the timer without a name is an order to the host.
    pub(crate) fn order(self) -> Option<TimerChange> {
        let order = |method: &'static str, ms| {
            let (due, method) = (Due::AfterMs(ms), method.into());
            Some(Timer { due, every_ms: None, method, payload: Vec::new() })
        };
        let timer = match (self.ending, self.expiry) {
            (Some(Ending::Erased), _) => order("stead.Erase", 0),
            // An expiry ends with its entity.
            (Some(Ending::Deleted), _) | (None, None) => return None,
            (None, Some(Expiry::AfterMs(ms))) => order("stead.Expire", ms),
            (None, Some(Expiry::Never)) => None,
        };
        Some(TimerChange { name: String::new(), timer })
    }

    /// For actions and replicated entities. `instead` says what such a function can do.
    pub(crate) fn assert_unused(self, instead: &str) {
        assert!(
            self == Self::default(),
            "delete, erase, expire_after and never_expire are for event-sourced and value entities; {instead}"
        );
    }
}

/// The milliseconds of the duration that is given to the method or setting `name`.
#[track_caller]
pub(crate) fn checked_ms(name: &str, duration: Duration, least_ms: u64) -> u64 {
    let ms = whole_ms(duration);
    assert!(
        ms >= least_ms && duration <= DURATION_MAX,
        "{name} is {ms} ms; it must be {least_ms} ms to 100 years"
    );
    ms
}

#[cfg(test)]
mod tests;
