//! The rules of each kind of function: from what a guest answered to what it leads to.
//!
//! Kinds differ in what a command may leave in the journal. Everything else is the same for all
//! entities: an answer or a forward, effects, and timers.

pub mod call;
mod decision;
pub mod durable_stream;
pub mod ending;
pub mod event_sourced;
pub mod lives;
pub mod timer;
pub mod value;
pub mod workflow;

#[cfg(test)]
mod tests;

use crate::Kind;
use stead_common::Seq;
use stead_journal::StoredCall;
use stead_wasm::{Answer, Outcome, StateChange};

pub use decision::{Before, Decision, PlannedEffect, Violation};

/// Decides about what a guest answered to a command.
pub fn decide(outcome: Outcome, before: &Before<'_>) -> Result<Decision, Violation> {
    let Outcome { answer, effects, events, state_change, mut timers, .. } = outcome;
    let kind = before.kind;
    let orders = ending::take_orders(&mut timers)?;
    let deletes = state_change == StateChange::Delete;
    if orders.erases && !deletes {
        return Err(Violation::Erasure);
    }
    if kind == Kind::Workflow && orders.expiry.is_some() {
        return Err(Violation::NamelessTimer);
    }
    let journaled = match kind {
        Kind::EventSourced | Kind::Workflow => {
            event_sourced::journaled(events, state_change, before)?
        }
        Kind::Value => value::journaled(events, state_change, before)?,
        Kind::Replicated | Kind::Action | Kind::View => return Err(Violation::NoEntity { kind }),
    };
    let answer = match answer {
        Answer::Forward(call) => Answer::Forward(call::forward(call)?),
        answer @ (Answer::Reply(_) | Answer::None) => answer,
    };
    let may_ask_for_results = kind == Kind::Workflow;
    let effects = effects.into_iter().map(|effect| call::effect(effect, may_ask_for_results));
    Ok(Decision {
        answer,
        seq: before.seq.plus(journaled.events.len()),
        events: journaled.events,
        snapshot_due: journaled.snapshot_due,
        forget_before: journaled.forget_before,
        deletes,
        orders,
        effects: effects.collect::<Result<_, _>>()?,
        timers: timer::changes(timers, before)?,
    })
}

/// Completes the idempotency key that a guest has given to an effect, if its kind needs that. `life_began` is the
/// tombstone after which the entity began again, or 0.
pub fn complete_key(kind: Kind, effect: &mut StoredCall, life_began: Seq) {
    if kind == Kind::Workflow {
        workflow::add_life_to_key(effect, life_began);
    }
}
