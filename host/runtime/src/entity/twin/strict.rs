//! The checks of a strict host, after every command. Their twins have other clocks and random
//! numbers than the live entity had, and instances in which nothing has run before.
//!
//! An entity without snapshots is checked up to 1 MiB of events, and beyond its 1,000th event only while the time
//! budget of checks lasts. For Rust's target `wasm32-wasip2`, outcomes are not compared for replicated entities, or for
//! code that uses the target's random numbers, as a `HashMap` does.

use super::{GuestResponse, RULE_OF_SNAPSHOTS, Twin, picture};
use crate::entity::difference::{self, Fields, StateDifference};
use crate::limits;
use stead_common::{Message, clock, random::mix};
use stead_wasm::{Command, Failure, Instance, SharedInstance, Trail, twins};

/// A command that the live entity has handled.
pub(in crate::entity) struct HandledByLive<'a> {
    /// The trail that the command found.
    pub(in crate::entity) before: &'a Trail,
    pub(in crate::entity) command: &'a Command,
    pub(in crate::entity) response: &'a GuestResponse,
    pub(in crate::entity) is_cacheable: bool,
}

impl Twin<'_> {
    pub(in crate::entity) fn strictly(&mut self, it: &HandledByLive<'_>) -> Result<(), Failure> {
        let start = clock::now();
        self.follow(it.response);
        let checked = self.compare_all(it);
        if it.before.event_count() >= limits::STRICT_EVENTS_MAX {
            self.count_time(start);
        }
        // The host is short of something, or a fold is too slow for one call.
        checked.or_else(|failure| if failure.may_pass() { Ok(()) } else { Err(failure) })
    }

    fn compare_all(&mut self, handled: &HandledByLive<'_>) -> Result<(), Failure> {
        let Some(after) = self.live.trail().cloned() else { return Ok(()) };
        let fields = self.live_fields();
        if self.live.is_lost() {
            return Ok(());
        }
        if fields.is_some() && self.service.share > 1 {
            self.find_leak(&self.fresh(0)?, &after)?;
        }
        if handled.response.as_ref().is_ok_and(|outcome| !outcome.events.is_empty())
            && let Some(failure) = self.find_unsteady_fold(&after)
        {
            return Err(failure);
        }
        // A comparison with the clock may agree with the present at only one of these times.
        for now_ms in [handled.command.now_ms + limits::TWIN_LATER_MS, 0] {
            self.compare_states(&after, fields.as_ref(), now_ms)?;
        }
        // An SDK without pictures seeds its random numbers once, so its answers may differ.
        if fields.is_some() || !self.has_state_checks() {
            self.compare_answers(handled)?;
        }
        Ok(())
    }

    /// Folding one entity must not change the next one.
    fn find_leak(&self, shared: &SharedInstance, trail: &Trail) -> Result<(), Failure> {
        let Ok(Some(first)) = picture(&mut self.add(shared)?) else { return Ok(()) };
        drop(self.fold(shared, trail)?);
        let Ok(Some(second)) = picture(&mut self.add(shared)?) else { return Ok(()) };
        match difference::between(&first, &second) {
            Some(StateDifference { field, .. }) => Err(Failure::Diverged {
                reason: format!(
                    "{field} is shared with other entities, through an attribute of the class or a \
                     global, and has changed; give each entity its own in the constructor"
                ),
            }),
            None => Ok(()),
        }
    }

    fn compare_states(
        &mut self,
        trail: &Trail,
        fields: Option<&Fields>,
        now_ms: u64,
    ) -> Result<(), Failure> {
        let mut twin = self.fold(&self.fresh(now_ms)?, trail)?;
        if let Some(live) = fields.filter(|_| !trail.is_shortened)
            && let Ok(Some(folded)) = picture(&mut twin)
            && let Some(found) = difference::between(live, &folded)
        {
            return Err(self.diverged(&found));
        }
        // Only the twin may crash over a snapshot: that costs a command nothing.
        if let Ok(Some(folded)) = twin.snapshot()
            && let Some(live) = self.live_snapshot()?
            && let Some(found) =
                difference::between_snapshots(&self.service.module.pool, &live, &folded)
        {
            return Err(self.diverged(&found));
        }
        Ok(())
    }

    /// None if the state is too large for one.
    fn live_snapshot(&mut self) -> Result<Option<Message>, Failure> {
        match self.live.snapshot() {
            Err(Failure::LargeState { .. }) => Ok(None),
            taken => taken.inspect_err(|_| self.live.retire()),
        }
    }

    /// Finds what no field shows, such as globals and closures, and what a snapshot leaves out.
    fn compare_answers(&self, handled: &HandledByLive<'_>) -> Result<(), Failure> {
        let HandledByLive { before, command, response, is_cacheable } = *handled;
        let loaded = || self.fold(&self.fresh(0)?, before);
        let differs = |mut twin: Instance, command: &Command| -> Result<bool, Failure> {
            let again = twin.handle(command)?;
            // A generator in Rust is seeded at its first use, and goes on from there.
            let is_by_chance = !self.has_state_checks() && twin.has_drawn_random();
            if is_by_chance || twins::look_alike(response, &again) {
                return Ok(false);
            }
            Ok(!self.is_outcome_random(handled)?)
        };
        let found = |what: &str| {
            Err(Failure::Diverged {
                reason: format!("{} has another outcome {what}", command.method),
            })
        };
        if differs(loaded()?, command)? {
            return found(&format!(
                "after the entity is loaded again, so it reads a global or another variable that is \
                 not stored; {}",
                self.rule()
            ));
        }
        if before.event_count() > 0
            && let Ok(Some(snapshot)) = loaded()?.snapshot()
            && let mut restored = self.add(&self.fresh(0)?)?
            && restored.restore(&snapshot).is_ok()
            && differs(restored, command)?
        {
            let field = self.forgotten_field(before, &snapshot);
            let which = field.map_or_else(String::new, |field| format!(", which loses {field}"));
            return found(&format!(
                "after the entity is loaded from its snapshot{which}; {RULE_OF_SNAPSHOTS}"
            ));
        }
        let (now_ms, seed) = (command.now_ms + limits::TWIN_LATER_MS, mix(command.seed));
        if is_cacheable && differs(loaded()?, &Command { now_ms, seed, ..command.clone() })? {
            return found(
                "at another time; the response of a (stead.cacheable) method must depend on neither \
                 the clock nor random numbers",
            );
        }
        Ok(())
    }
}
