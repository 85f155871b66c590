//! What the rules are given, and what they come to.

use std::sync::Arc;

use crate::Kind;
use crate::kind::call;
use crate::kind::ending::HostOrders;
use crate::limits::{CALENDAR_TIMERS_PER_COMMAND_MAX, EFFECT_TIMEOUT_DEFAULT};
use stead_common::{Message, Seq};
use stead_journal::{StoredCall, TimerUpdate};
use stead_wasm::Answer;

/// What a command leads to.
#[derive(Clone, Debug)]
pub struct Decision {
    /// The call of a forward has none of the host's options but its key.
    pub answer: Answer,
    /// To be stored.
    pub events: Vec<Message>,
    /// The sequence number after the events.
    pub seq: Seq,
    pub snapshot_due: bool,
    /// The states of a value entity before this one may go, once its readers have them.
    pub forget_before: Option<Seq>,
    /// The entity is deleted. If there are events, the last one is its tombstone.
    pub deletes: bool,
    pub orders: HostOrders,
    pub effects: Vec<PlannedEffect>,
    /// At most one for each name. Their tokens are still to be chosen.
    pub timers: Vec<TimerUpdate>,
}

/// A call that is made after the command's events are durable.
#[derive(Clone, Debug)]
pub struct PlannedEffect {
    /// Has what the guest asks for; the host adds where the call comes from.
    pub call: StoredCall,
    /// The command waits for the first try.
    pub synchronous: bool,
}

/// The entity as the command found it, and what its type says.
pub struct Before<'a> {
    pub kind: Kind,
    pub seq: Seq,
    /// It has no events, or none since it was deleted.
    pub is_new: bool,
    pub snapshot_every: u32,
    /// Of a value entity: how many states are kept.
    pub history: u32,
    /// Milliseconds since 1970.
    pub now_ms: u64,
    /// Whether the service has a unary method of this name.
    pub has_method: &'a dyn Fn(&str) -> bool,
}

/// The guest asked for something that an entity of its kind cannot have.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Violation {
    #[error("a state change that an entity of its kind cannot have")]
    StateChange,
    #[error("an event, which a value entity does not have; it updates its state")]
    Event,
    #[error("an event or a state of the type {name}, which the host keeps for itself")]
    ReservedType { name: Arc<str> },
    #[error("the option {option} of a call, which is only for {only_for}")]
    OptionNotAllowed { option: &'static str, only_for: &'static str },
    #[error("the option {option}, {found:?}; it must be {must_be}")]
    OptionMalformed { option: &'static str, found: String, must_be: &'static str },
    #[error("a timer for the method {method:?}, which is no unary method of its service")]
    TimerMethod { method: String },
    #[error("the timer {timer:?}, but {fault}")]
    Calendar { timer: String, fault: String },
    #[error("more than {CALENDAR_TIMERS_PER_COMMAND_MAX} timers with a calendar in one command")]
    Calendars,
    #[error("a timer without a name")]
    NamelessTimer,
    #[error("an expiry that is not between 1 ms and 100 years")]
    Expiry,
    #[error("an erasure, but not for the entity's deletion")]
    Erasure,
    #[error("commands of an entity, though it is of the kind {kind}")]
    NoEntity { kind: Kind },
}

/// What goes to the journal.
pub(super) struct Journaled {
    pub(super) events: Vec<Message>,
    pub(super) snapshot_due: bool,
    pub(super) forget_before: Option<Seq>,
}

impl Decision {
    /// For the command of a timer, or one that brings the result of an effect. Its reply is dropped. Its forward becomes
    /// an effect, because the write ends the timer or the effect, and nothing would repeat a forward that fails.
    pub fn answer_nobody(&mut self) {
        if let Answer::Forward(forward) = std::mem::replace(&mut self.answer, Answer::None) {
            let timeout_ms = EFFECT_TIMEOUT_DEFAULT.as_millis() as u64;
            let call = StoredCall { timeout_ms, ..call::to_stored(forward) };
            self.effects.push(PlannedEffect { call, synchronous: false });
        }
    }

    /// Whether anything is to be stored.
    pub fn changes_something(&self) -> bool {
        !(self.events.is_empty() && self.effects.is_empty() && self.timers.is_empty())
            || self.deletes
            || self.orders.expiry.is_some()
    }

    /// That of a command that leaves the entity as it is.
    pub fn nothing(seq: Seq) -> Self {
        Self {
            answer: Answer::None,
            events: Vec::new(),
            seq,
            snapshot_due: false,
            forget_before: None,
            deletes: false,
            orders: HostOrders::default(),
            effects: Vec::new(),
            timers: Vec::new(),
        }
    }
}
