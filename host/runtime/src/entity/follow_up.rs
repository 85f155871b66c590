//! What other modules must learn of a write, whether its caller still waits or not.

use stead_common::{Address, Fence};
use stead_journal::{EffectId, EntityWrite, NewEffect, TimerUpdate};
use stead_registry::kind::workflow;

/// The parts of a write that lead to work after its commit: effects for the outbox, and timers for their queue.
///
/// The runner hands it over within the turn, together with the commit that is still to come. So each module hears of an
/// entity's writes in their order, and need not read them from the store.
pub(crate) struct FollowUp {
    pub(crate) source: Address,
    pub(crate) fence: Fence,
    pub(crate) effects: Vec<NewEffect>,
    /// The command waits for the first try of these effects.
    pub(crate) synchronous: Vec<EffectId>,
    pub(crate) timers: Vec<TimerUpdate>,
    /// A workflow withdraws its steps that have not begun.
    pub(crate) stops_steps: bool,
    /// When the command ran, milliseconds since 1970.
    pub(crate) now_ms: u64,
}

impl FollowUp {
    /// None if nothing follows the write.
    pub(super) fn of(write: &EntityWrite, synchronous: Vec<EffectId>) -> Option<Self> {
        let stops_steps = workflow::stops_steps(write);
        if write.effects.is_empty() && write.timers.is_empty() && !stops_steps {
            return None;
        }
        Some(Self {
            source: write.address.clone(),
            fence: write.fence,
            effects: write.effects.clone(),
            synchronous,
            timers: write.timers.clone(),
            stops_steps,
            now_ms: write.at_ms,
        })
    }
}
