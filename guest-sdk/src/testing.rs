//! Native tests of functions, without WebAssembly and without a host: given events or a state, when
//! a command arrives, then these events, effects and replies.
//!
//! ```ignore
//! Scenario::<Cart>::new("ada")
//!     .given([added("kettle", 1)])
//!     .when(Cart::add_item, AddLineItem { product_id: "kettle".into(), quantity: 2, .. })
//!     .then_events([added("kettle", 2)])
//!     .then_reply(());
//! ```
//!
//! Every scenario also checks what the host relies on: messages survive their encoding, a rejected
//! command changes nothing, and a replay gives the state of the live entity.
//!
//! [`Scenario::fixtures`] does so with the journals of a host: `stead fixtures SERVICE --out DIR`
//! exports them.
//!
//! [`Scenario`] is for event-sourced entities, [`ValueScenario`] for value entities,
//! [`ReplicatedScenario`] for replicated ones, [`ActionScenario`] for actions and HTTP handlers, [`WorkflowScenario`] for workflows, and [`fold_view`] for views.
//!
//! [`TestHost`] runs the real component instead.

mod action;
mod calendar;
mod clients;
mod connections;
mod entity_key;
mod event_sourced;
mod expected;
mod fakes;
mod replicated;
mod schedule;
mod setters;
mod test_host;
mod text_file;
mod together;
mod value;
mod view;
mod web;
mod workflow;

use std::fmt::Debug;
use std::time::Duration;

use prost::Message;

use crate::call::{Call, Metadata, SETTING};
use crate::context::Invocation;
use crate::host::{self, AddedMetadata};
use crate::lifetime::{Ending, Expiry, Lifetime};
use crate::message::decode;
use crate::outcome::{Answer, Handled, whole_ms};
use crate::rejection::{Code, Rejection};

pub use action::ActionScenario;
pub use event_sourced::Scenario;
pub use expected::{
    ExpectedCall, ExpectedEffect, ExpectedTimer, effect, effect_sync, no_timer, timer, together,
};
pub use replicated::ReplicatedScenario;
pub use test_host::{Replies, StreamedCall, TestCaller, TestHost, TestHostBuilder};
pub use together::Participant;
pub use value::ValueScenario;
pub use view::{fold_view, fold_view_of};
pub use workflow::WorkflowScenario;

/// The outcome of a command. `S` is the scenario.
pub struct Then<S, R> {
    scenario: S,
    now_ms: u64,
    /// Its answer is in `result`.
    handled: Handled,
    sent: Vec<Answer<R>>,
    added: AddedMetadata,
    result: Result<Answer<R>, Rejection>,
}

impl<S, R> Then<S, R> {
    fn new(
        now_ms: u64,
        scenario: S,
        handled: Handled,
        result: Result<Answer<R>, Rejection>,
    ) -> Self {
        Self { scenario, now_ms, handled, sent: Vec::new(), added: host::take_added(), result }
    }
}

impl<S, R: PartialEq + Debug> Then<S, R> {
    #[track_caller]
    fn accepted(&self) -> &Answer<R> {
        match &self.result {
            Ok(answer) => answer,
            Err(rejection) => panic!("the command was refused: {rejection}"),
        }
    }

    #[track_caller]
    pub fn then_reply(self, reply: R) -> Self {
        match self.accepted() {
            Answer::Reply(found) => assert_eq!(*found, reply, "the command got another reply"),
            Answer::Forward(call) => panic!("the command was forwarded: {call:?}"),
            Answer::None => panic!("the command was answered with nothing"),
        }
        self
    }

    /// The command is forwarded.
    #[track_caller]
    pub fn then_forward<T>(self, call: Call<T>) -> Self {
        match self.accepted() {
            Answer::Forward(found) => assert_eq!(*found, call.into_untyped()),
            other => panic!("the command was not forwarded, but answered {other:?}"),
        }
        self
    }

    /// The command adds these effects, in this order, and no others: `[effect(call),
    /// effect_sync(call)]`. They include the effects that were sent with the messages of a streamed
    /// answer.
    #[track_caller]
    pub fn then_effects(self, effects: impl IntoIterator<Item = ExpectedEffect>) -> Self {
        let expected: Vec<_> = effects.into_iter().map(|effect| effect.0).collect();
        assert_eq!(self.handled.effects, expected, "the command asked for other effects");
        self
    }

    #[track_caller]
    pub fn then_no_effects(self) -> Self {
        self.then_effects([])
    }

    /// The command is accepted with these calls, in this order, and no others: `[together(call)]`.
    #[track_caller]
    pub fn then_together(self, calls: impl IntoIterator<Item = ExpectedCall>) -> Self {
        self.accepted();
        let expected: Vec<_> = calls.into_iter().map(|call| call.0).collect();
        assert_eq!(self.handled.together, expected, "the command named other calls in together");
        self
    }

    /// The command sets and cancels these timers, in this order, and no others.
    #[track_caller]
    pub fn then_timers(self, timers: impl IntoIterator<Item = ExpectedTimer>) -> Self {
        let changes = self.handled.timers.iter();
        let found: Vec<_> = changes.map(|change| ExpectedTimer::of(change, self.now_ms)).collect();
        let expected: Vec<_> = timers.into_iter().collect();
        assert_eq!(found, expected, "the command changed other timers");
        self
    }

    /// The command calls [`expire_after`](crate::Context::expire_after) with this time.
    #[track_caller]
    pub fn then_expires_after(self, idle: Duration) -> Self {
        self.then_expiry(Expiry::AfterMs(whole_ms(idle)))
    }

    /// The command calls [`never_expire`](crate::Context::never_expire).
    #[track_caller]
    pub fn then_never_expires(self) -> Self {
        self.then_expiry(Expiry::Never)
    }

    #[track_caller]
    fn then_expiry(self, expected: Expiry) -> Self {
        self.accepted();
        let Lifetime { ending, expiry } = self.handled.lifetime;
        assert_eq!(ending, None, "the command ended its entity");
        assert_eq!(expiry, Some(expected), "the command set another expiry");
        self
    }

    #[track_caller]
    fn then_ending(self, expected: Ending) -> Self {
        self.accepted();
        let found = self.handled.lifetime.ending;
        assert_eq!(found, Some(expected), "the command did not end its entity in this way");
        self
    }

    /// The answer has this header, perhaps among others.
    #[track_caller]
    pub fn then_header(self, name: &str, value: &str) -> Self {
        has(&self.added.headers, "headers", name, value);
        self
    }

    /// The answer has this trailer, perhaps among others.
    #[track_caller]
    pub fn then_trailer(self, name: &str, value: &str) -> Self {
        has(&self.added.trailers, "trailers", name, value);
        self
    }

    #[track_caller]
    pub fn then_rejected(self, code: Code) -> Self {
        match &self.result {
            Ok(_) if !self.handled.together.is_empty() => panic!(
                "the command was accepted; its calls in together run only in the scenarios of with_participant"
            ),
            Ok(answer) => panic!("the command was accepted, and answered {answer:?}"),
            Err(rejection) => assert_eq!(rejection.code, code, "{rejection}"),
        }
        self
    }

    /// The reply, for further checks.
    ///
    /// # Panics
    ///
    /// If the command was rejected or forwarded.
    #[track_caller]
    pub fn reply(&self) -> &R {
        match self.accepted() {
            Answer::Reply(reply) => reply,
            other => panic!("the command was not replied to: {other:?}"),
        }
    }

    /// Why the command was rejected, for further checks.
    pub fn rejection(&self) -> Option<&Rejection> {
        self.result.as_ref().err()
    }

    /// The same entity, for the next command.
    pub fn and(self) -> S {
        self.scenario
    }
}

#[track_caller]
fn has(entries: &[(String, String)], what: &str, name: &str, value: &str) {
    let found =
        entries.iter().any(|(other, theirs)| other.eq_ignore_ascii_case(name) && theirs == value);
    assert!(found, "the answer has no {name}: {value} among its {what}: {entries:?}");
}

/// The invocation of a scenario's commands, until the test changes it.
fn invocation_of(entity_id: &str) -> Invocation {
    Invocation { entity_id: entity_id.into(), command_id: "test".into(), ..Invocation::default() }
}

/// These entries, and the settings that the scenario has.
fn metadata_of<const N: usize>(entries: [(&str, &str); N], before: &Invocation) -> Metadata {
    let settings = before.metadata.iter().filter(|(name, _)| name.starts_with(SETTING));
    let entries = entries.into_iter().chain(settings);
    Metadata::new(entries.map(|(name, value)| (name.to_owned(), value.to_owned())).collect())
}

fn set_setting(invocation: &mut Invocation, name: &str, value: &str) {
    let key = format!("{SETTING}{name}");
    let others = invocation.metadata.iter().filter(|(other, _)| *other != key);
    let entries = others.chain([(key.as_str(), value)]);
    invocation.metadata =
        Metadata::new(entries.map(|(name, value)| (name.to_owned(), value.to_owned())).collect());
}

fn reencoded<M: Message + Default>(what: &str, message: &M) -> M {
    decode(what, &message.encode_to_vec()).expect("a message decodes after it was encoded")
}

fn reencoded_reply<R: Message + Default>(answer: Answer<R>) -> Answer<R> {
    match answer {
        Answer::Reply(reply) => Answer::Reply(reencoded("the reply", &reply)),
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_outlast_other_metadata_and_a_misspelt_one_is_named() {
        let mut invocation = invocation_of("a");
        for (name, value) in [("URL", "old"), ("EMPTY", ""), ("URL", "new")] {
            set_setting(&mut invocation, name, value);
        }
        let metadata = metadata_of([("a", "1")], &invocation);
        assert_eq!(metadata.setting("URL").as_deref(), Ok("new"));
        assert_eq!(metadata.setting("EMPTY").as_deref(), Ok(""));
        let refused = metadata.setting("url").unwrap_err().message;
        assert!(
            refused.starts_with("there is no setting url; the module has EMPTY, URL."),
            "{refused}"
        );
    }
}
