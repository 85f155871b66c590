//! Value entities under test.

use std::fmt::Debug;
use std::time::Duration;

use prost::Message;

use super::schedule::{self, Schedule, Timed};
use super::setters::command_setters;
use super::together::{Participant, Party};
use super::{Then, clients, invocation_of, reencoded, reencoded_reply};
use crate::connection::ConnectionHost;
use crate::context::{Context, Invocation, Outcome};
use crate::instance::value::finish;
use crate::lifetime::Ending;
use crate::message::EncodedMessage;
use crate::outcome::{Answer, Handled, StateChange};
use crate::rejection::Rejection;
use crate::service::{Handler, Service};
use crate::value::{Value, restored};

/// A value entity and its stored state.
pub struct ValueScenario<V> {
    invocation: Invocation,
    schedule: Schedule,
    last_change: StateChange,
    state: V,
    party: Party<V>,
}

impl<V: Value> ValueScenario<V> {
    /// An entity without a state.
    pub fn new(entity_id: &str) -> Self {
        let invocation = invocation_of(entity_id);
        Self {
            invocation,
            schedule: Schedule::default(),
            last_change: StateChange::None,
            state: V::default(),
            party: Party::default(),
        }
    }

    /// Loads a state that was stored earlier.
    pub fn given(mut self, state: V::State) -> Self {
        self.store(StateChange::Update(EncodedMessage::of(&state)));
        self.schedule.given();
        self
    }

    command_setters!();

    /// Gives the entity's type the setting [`expire_after`](crate::EntityType::expire_after), which a
    /// scenario cannot read from `export!`. A given state counts as written when the next command or
    /// [`advance`](Self::advance) begins.
    #[track_caller]
    pub fn with_expire_after(mut self, idle: Duration) -> Self {
        self.schedule.expire_after(idle);
        self
    }

    /// As [`Scenario::serving`](super::Scenario::serving).
    pub fn serving(mut self, service: Service<V>, journal: &str) -> Self {
        self.party.serve(service, journal, &self.invocation.entity_id);
        self
    }

    /// As [`Scenario::with_participant`](super::Scenario::with_participant).
    #[track_caller]
    pub fn with_participant(mut self, scenario: impl Into<Participant>) -> Self {
        self.party.add(scenario.into());
        self
    }

    /// As [`Scenario::participant`](super::Scenario::participant).
    #[track_caller]
    pub fn participant<S: 'static>(&self, address: &str) -> &S {
        self.party.scenario(address)
    }

    /// Runs one command: `when(Cart::add_item, AddLineItem { .. })`.
    pub fn when<C, R>(mut self, handler: Handler<V, C, R>, command: C) -> Then<Self, R>
    where
        C: Message + Default,
        R: Message + Default + 'static,
    {
        let command = reencoded("the command", &command);
        let (handled, result) =
            self.run(self.invocation.clone(), |state, ctx| handler(state, ctx, command));
        clients::run_closes(&mut self);
        Then::new(self.invocation.now_ms, self, handled, result.map(reencoded_reply))
    }

    /// Lets time pass: `advance(Shows::<Show>(), duration)`. Each timer that becomes due sends its
    /// command, at its time. If the entity expires, its timers end, and later commands find a new one.
    pub fn advance(mut self, service: Service<V>, duration: Duration) -> Self {
        schedule::advance(&mut self, &service, duration);
        self
    }

    /// The names of the timers that the last [`advance`](Self::advance) has fired, in order.
    pub fn fired(&self) -> &[String] {
        &self.schedule.fired
    }

    /// Whether the entity expired during the last [`advance`](Self::advance).
    pub fn expired(&self) -> bool {
        self.schedule.has_expired
    }

    /// When the entity expires unless it is written to before, in milliseconds since 1970.
    pub fn expires_at_ms(&self) -> Option<u64> {
        self.schedule.expiry_ms(self.invocation.now_ms)
    }

    /// The entity's state.
    pub fn state(&self) -> &V {
        &self.state
    }

    fn store(&mut self, change: StateChange) {
        match &change {
            StateChange::None => return,
            StateChange::Update(state) => {
                let state = state.decode().expect("a state decodes after it was encoded");
                self.state = restored::<V>(state).expect("the entity reads its own state");
                self.invocation.exists = true;
            }
            StateChange::Delete => {
                self.state = V::default();
                self.invocation.exists = false;
            }
        }
        self.last_change = change;
    }
}

impl<V: Value> From<ValueScenario<V>> for Participant {
    fn from(mut scenario: ValueScenario<V>) -> Self {
        std::mem::take(&mut scenario.party).into_participant(scenario)
    }
}

impl<V: Value> Timed<V> for ValueScenario<V> {
    fn clock(&mut self) -> (&mut Schedule, &mut Invocation) {
        (&mut self.schedule, &mut self.invocation)
    }

    fn forget(&mut self) {
        self.store(StateChange::Delete);
    }

    fn copy(&self) -> Self {
        let (invocation, schedule) = (self.invocation.clone(), self.schedule.clone());
        let mut copy = Self { invocation, schedule, ..Self::new("") };
        copy.store(self.last_change.clone());
        copy
    }

    fn run<R: 'static>(
        &mut self,
        invocation: Invocation,
        handle: impl FnOnce(&V, &mut Context<V>) -> Outcome<V, R>,
    ) -> (Handled, Result<Answer<R>, Rejection>) {
        let draft = ConnectionHost::of_command(&self.schedule.clients, &invocation.metadata);
        let mut ctx = Context::new(Invocation { connections: draft.clone(), ..invocation });
        let mut handled = Handled::default();
        let result = handle(&self.state, &mut ctx).and_then(|reply| {
            let finished = finish(ctx);
            draft.check_limits()?;
            self.party.run(&finished, &self.invocation)?;
            handled = finished;
            self.store(handled.state.clone());
            let answer = reply.answer(&self.state);
            self.schedule.clients = draft.take_clients();
            Ok(answer)
        });
        self.schedule.store(&handled, self.invocation.now_ms);
        (handled, result)
    }
}

impl<V: Value, R: PartialEq + Debug> Then<ValueScenario<V>, R> {
    /// The command stores this state.
    #[track_caller]
    pub fn then_updated(self, state: V::State) -> Self {
        self.then_change(&StateChange::Update(EncodedMessage::of(&state)))
    }

    /// The command deletes the entity, and does not erase it.
    #[track_caller]
    pub fn then_deleted(self) -> Self {
        self.then_ending(Ending::Deleted)
    }

    /// The command erases the entity.
    #[track_caller]
    pub fn then_erased(self) -> Self {
        self.then_ending(Ending::Erased)
    }

    /// The command leaves the stored state unchanged.
    #[track_caller]
    pub fn then_unchanged(self) -> Self {
        self.then_change(&StateChange::None)
    }

    #[track_caller]
    fn then_change(self, expected: &StateChange) -> Self {
        self.accepted();
        assert_eq!(self.handled.state, *expected, "the command changed the state otherwise");
        self
    }
}
