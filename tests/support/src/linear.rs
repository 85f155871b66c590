//! Checks linearizability (Herlihy and Wing 1990): whether one copy of an entity would explain what
//! clients saw of it. The search follows Wing and Gong (1993), with Lowe's (2017) memory of visited
//! configurations.
//!
//! A history is checked as a whole, afterwards. A call with an unknown outcome may have taken
//! effect at any time after it was sent, or never.

pub mod models;

mod explain;

mod search;

#[cfg(test)]
mod tests;

use std::fmt::Debug;
use std::hash::Hash;
use std::time::Duration;

pub use explain::explain;

/// The search gives up after this many configurations. A history of some hundred calls needs a few
/// hundred.
pub const CONFIGURATIONS_MAX: usize = 2_000_000;

/// The behaviour of one copy of an entity that handles one call after the other.
pub trait Model {
    type State: Clone + Eq + Hash + Debug;
    type Call: Clone + Debug;
    type Answer: Clone + Eq + Debug;

    fn initial() -> Self::State;

    /// Returns the state after the call, or `None` if the call cannot have this answer. Without an
    /// answer, the outcome of the call is unknown, and this is the case that it took effect.
    fn step(
        state: &Self::State,
        call: &Self::Call,
        answer: Option<&Self::Answer>,
    ) -> Option<Self::State>;

    /// What an answer, to any call, reveals about another call.
    fn tells(_answer: &Self::Answer, _of: &Self::Call) -> Tells {
        Tells::Unclear
    }

    /// Returns the answer as it would be without `call`, if that is known. Explanations use it to
    /// leave out irrelevant calls.
    fn without(_call: &Self::Call, _answer: &Self::Answer) -> Option<Self::Answer> {
        None
    }

    /// Whether the call never changes the state.
    fn only_reads(call: &Self::Call) -> bool;
}

/// If every answer is clear about every call, a history of any length is checked without a search,
/// and calls with unknown outcomes cost nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tells {
    /// The call took effect before the answer was decided, or the answer is impossible.
    Before,
    /// The call took effect after that, or never.
    NotBefore,
    /// The answer would have been the same without the call.
    Nothing,
    /// The answer does not show it.
    Unclear,
}

/// One call of a client, sent once or several times under one idempotency key.
#[derive(Clone, Debug)]
pub struct Operation<C, A> {
    pub client: usize,
    pub call: C,
    /// When it was first sent, from any fixed moment.
    pub invoked: Duration,
    /// When the answer came, and the answer. `None` if the outcome is unknown.
    pub returned: Option<(Duration, A)>,
}

/// In any order.
pub type History<M> = Vec<Operation<<M as Model>::Call, <M as Model>::Answer>>;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    Linearizable,
    /// No order of the calls explains the answers.
    Violated,
    /// There were too many configurations, so nothing is proven.
    Undecided,
}

/// Checks the history of one entity.
pub fn check<M: Model>(history: &History<M>) -> Verdict {
    search::run::<M>(history, CONFIGURATIONS_MAX)
}
