//! Replicated entities under test, on one node.

use std::fmt::Debug;

use prost::Message;

use super::setters::command_setters;
use super::together::ONLY_COMMANDS;
use super::{Then, invocation_of, reencoded, reencoded_reply};
use crate::context::{Context, Invocation};
use crate::instance::replicated::{ONLY_FOREVER, within_limits};
use crate::outcome::{Handled, StateChange};
use crate::replicated::fake::{FakeData, exchange};
use crate::replicated::{Deleted, Place, Replicated, take_refusal};
use crate::service::Handler;

/// A replicated entity and its data.
pub struct ReplicatedScenario<E> {
    invocation: Invocation,
    entity: E,
    data: FakeData,
}

impl<E: Replicated> ReplicatedScenario<E> {
    /// An entity without data.
    pub fn new(entity_id: &str) -> Self {
        let invocation = invocation_of(entity_id);
        Self { invocation, entity: E::of(Place::default()), data: FakeData::default() }
    }

    /// Changes the data, as earlier commands or other nodes have done: `given(|cart| cart.total.add(3))`.
    pub fn given<R>(mut self, change: impl FnOnce(&E) -> R) -> Self {
        self.with_data(|entity| _ = change(entity));
        assert_eq!(take_refusal(), None, "the host would refuse these data");
        self
    }

    command_setters!();

    /// Runs one command: `when(Cart::add_item, AddLineItem { .. })`.
    pub fn when<C, R>(mut self, handler: Handler<E, C, R>, command: C) -> Then<Self, R>
    where
        C: Message + Default,
        R: Message + Default + 'static,
    {
        let command = reencoded("the command", &command);
        let mut ctx = Context::new(self.invocation.clone());
        let before = self.data.clone();
        take_refusal();
        let result = self.with_data(|entity| {
            let answer = handler(entity, &mut ctx, command)?.answer(entity);
            within_limits().map(|()| reencoded_reply(answer))
        });
        let mut handled = Handled::default();
        if result.is_ok() {
            let changes;
            (changes, handled) = ctx.finish();
            assert!(handled.together.is_empty(), "{ONLY_COMMANDS}");
            handled.lifetime.assert_unused(ONLY_FOREVER);
            if changes.is_some_and(|changes| changes.is::<Deleted>()) {
                (handled.state, self.data) = (StateChange::Delete, FakeData::default());
            }
        } else {
            self.data = before;
        }
        assert!(handled.timers.is_empty(), "a replicated entity has no timers");
        Then::new(self.invocation.now_ms, self, handled, result)
    }

    fn with_data<R>(&mut self, run: impl FnOnce(&E) -> R) -> R {
        self.data.now_ms = self.invocation.now_ms;
        let before = exchange(std::mem::take(&mut self.data));
        let result = run(&self.entity);
        self.data = exchange(before);
        result
    }
}

impl<E: Replicated, R: PartialEq + Debug> Then<ReplicatedScenario<E>, R> {
    /// Checks the data after the command: `then_data(|cart| assert_eq!(cart.total.value(), 3))`. After a rejected
    /// command they are as before it.
    #[track_caller]
    pub fn then_data(mut self, check: impl FnOnce(&E)) -> Self {
        self.scenario.with_data(check);
        self
    }

    /// The command deletes the entity for ever.
    #[track_caller]
    pub fn then_deleted(self) -> Self {
        self.accepted();
        assert_eq!(
            self.handled.state,
            StateChange::Delete,
            "the command did not delete the entity"
        );
        self
    }
}
