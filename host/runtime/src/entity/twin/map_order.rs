//! The checks for Go, whose runtime ranges over a map in a random order.
//!
//! That order does not follow from a command. A handler may depend on it, because its events are stored. `apply` must not.

use super::{HandledByLive, Twin, picture};
use crate::entity::difference::{self, StateDifference};
use crate::limits;
use stead_common::clock;
use stead_wasm::{Failure, SharedInstance, Trail, twins};

impl Twin<'_> {
    /// Folds the same events many times. One twin is not enough: two keys come in the order of their insertion seven times
    /// out of eight. A fold that fails is left to the other checks.
    pub(super) fn find_unsteady_fold(&self, trail: &Trail) -> Option<Failure> {
        if !self.is_go() || trail.event_count() == 0 {
            return None;
        }
        let spare = self.record(|record| record.spare.take());
        let shared = spare.or_else(|| self.fresh(0).ok())?;
        let found = self.compare_folds(&shared, trail).ok()?;
        self.keep(shared);
        let StateDifference { field, one, other } = found?;
        let reason = format!(
            "{field} is {one} after one replay, but {other} after another; apply must depend on neither the order of \
             a map nor a global, so range over slices.Sorted(maps.Keys(..))"
        );
        Some(Failure::Diverged { reason })
    }

    /// The same within the time budget of a host that is not strict.
    pub(super) fn sample_folds(&self) -> Option<String> {
        let start = clock::now();
        let failure = self.find_unsteady_fold(self.live.trail()?);
        self.count_time(start);
        failure.map(|failure| failure.to_string())
    }

    fn compare_folds(
        &self,
        shared: &SharedInstance,
        trail: &Trail,
    ) -> Result<Option<StateDifference>, Failure> {
        let Some(first) = picture(&mut self.fold(shared, trail)?)? else { return Ok(None) };
        let folds = limits::TWIN_REPEATED_ITEMS_MAX / (trail.event_count() + first.len());
        for _ in 0..folds.clamp(1, limits::TWIN_REPEATS_MAX) {
            if let Some(next) = picture(&mut self.fold(shared, trail)?)?
                && let Some(found) = difference::between(&first, &next)
            {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    /// Whether fresh instances disagree on the outcome of a command. Then it proves nothing that one of them disagrees with
    /// the live entity.
    pub(super) fn is_outcome_random(&self, handled: &HandledByLive<'_>) -> Result<bool, Failure> {
        if !self.is_go() || handled.is_cacheable {
            return Ok(false);
        }
        let outcome = || self.fold(&self.fresh(0)?, handled.before)?.handle(handled.command);
        let first = outcome()?;
        for _ in 0..limits::TWIN_REPEATS_MAX {
            if !twins::look_alike(&first, &outcome()?) {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
