//! Event-sourced entities under test.

mod fixtures;

use std::fmt::Debug;
use std::time::Duration;

use prost::{Message, Name};

use super::schedule::{self, Schedule, Timed};
use super::setters::command_setters;
use super::together::{Participant, Party};
use super::{Then, clients, invocation_of, reencoded, reencoded_reply};
use crate::connection::ConnectionHost;
use crate::context::{Context, Invocation, Outcome};
use crate::entity::EventSourced;
use crate::event::{Events, IntoEvents};
use crate::event_time;
use crate::instance::event_sourced::events;
use crate::lifetime::Ending;
use crate::message::EncodedMessage;
use crate::outcome::{Answer, Handled};
use crate::rejection::Rejection;
use crate::service::{Handler, Service};

/// An event-sourced entity and its journal.
pub struct Scenario<E> {
    invocation: Invocation,
    schedule: Schedule,
    journal: Vec<TimedEvent>,
    state: E,
    party: Party<E>,
}

#[derive(Clone)]
struct TimedEvent {
    at_ms: u64,
    message: EncodedMessage,
}

impl<E: EventSourced> Scenario<E> {
    /// An entity before its first event.
    pub fn new(entity_id: &str) -> Self {
        let invocation = invocation_of(entity_id);
        Self {
            invocation,
            schedule: Schedule::default(),
            journal: Vec::new(),
            state: E::default(),
            party: Party::default(),
        }
    }

    /// Applies events that were stored earlier. They may be older ones that a function turns into new
    /// ones. They have the scenario's present time.
    pub fn given<V: IntoEvents<E::Event>>(mut self, events: impl IntoIterator<Item = V>) -> Self {
        let first = self.journal.len();
        let at_ms = self.invocation.now_ms;
        for event in events {
            event.for_each(&mut |event: E::Event| {
                self.journal.push(TimedEvent { at_ms, message: event.encode() })
            });
        }
        apply_own(&mut self.state, &self.journal[first..]);
        if self.journal.len() > first {
            self.schedule.given();
        }
        self
    }

    command_setters!();

    /// Gives the entity's type the setting [`expire_after`](crate::EntityType::expire_after), which a
    /// scenario cannot read from `export!`. Given events count as written when the next command or
    /// [`advance`](Self::advance) begins.
    #[track_caller]
    pub fn with_expire_after(mut self, idle: Duration) -> Self {
        self.schedule.expire_after(idle);
        self
    }

    /// Names the entity's service and journal, which a scenario cannot read from `export!`. The home and
    /// the participants of an atomic command need them: `serving(Shows::<Show>(), "show")`.
    pub fn serving(mut self, service: Service<E>, journal: &str) -> Self {
        self.party.serve(service, journal, &self.invocation.entity_id);
        self
    }

    /// Adds an entity that runs the calls of [`together`](Context::together). Once a scenario has a
    /// participant, every call needs one. Without any, the calls are not run, and count as accepted.
    #[track_caller]
    pub fn with_participant(mut self, scenario: impl Into<Participant>) -> Self {
        self.party.add(scenario.into());
        self
    }

    /// The scenario of a participant, by its journal and id: `show/hamlet`.
    #[track_caller]
    pub fn participant<S: 'static>(&self, address: &str) -> &S {
        self.party.scenario(address)
    }

    /// Runs one command: `when(Cart::add_item, AddLineItem { .. })`.
    pub fn when<C, R>(mut self, handler: Handler<E, C, R>, command: C) -> Then<Self, R>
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
    pub fn advance(mut self, service: Service<E>, duration: Duration) -> Self {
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
    pub fn state(&self) -> &E {
        &self.state
    }

    fn replayed_state(&self) -> E {
        let mut state = E::default();
        apply_own(&mut state, &self.journal);
        state
    }

    fn check_replay(&self, before: E, emitted: &[TimedEvent]) {
        let live = encoded_snapshot(&self.state);
        assert_eq!(
            encoded_snapshot(&self.replayed_state()),
            live,
            "a replay of all events gives another state than the live entity has"
        );
        let Some(snapshot) = before.snapshot() else { return };
        let mut restored = E::default();
        restored
            .restore(reencoded("the snapshot", &snapshot))
            .expect("the entity restores its own snapshot");
        apply_own(&mut restored, emitted);
        assert_eq!(
            encoded_snapshot(&restored),
            live,
            "a snapshot and the events after it give another state than the live entity has"
        );
    }
}

impl<E: EventSourced> From<Scenario<E>> for Participant {
    fn from(mut scenario: Scenario<E>) -> Self {
        std::mem::take(&mut scenario.party).into_participant(scenario)
    }
}

impl<E: EventSourced> Timed<E> for Scenario<E> {
    fn clock(&mut self) -> (&mut Schedule, &mut Invocation) {
        (&mut self.schedule, &mut self.invocation)
    }

    fn forget(&mut self) {
        self.journal.clear();
        self.state = E::default();
    }

    fn copy(&self) -> Self {
        Self {
            invocation: self.invocation.clone(),
            schedule: self.schedule.clone(),
            journal: self.journal.clone(),
            state: self.replayed_state(),
            party: Party::default(),
        }
    }

    fn run<R: 'static>(
        &mut self,
        invocation: Invocation,
        handle: impl FnOnce(&E, &mut Context<E>) -> Outcome<E, R>,
    ) -> (Handled, Result<Answer<R>, Rejection>) {
        let before = self.replayed_state();
        let first = self.journal.len();
        let at_ms = invocation.now_ms;
        let draft = ConnectionHost::of_command(&self.schedule.clients, &invocation.metadata);
        let mut ctx = Context::new(Invocation { connections: draft.clone(), ..invocation });
        let mut handled = Handled::default();
        let result = handle(&self.state, &mut ctx).and_then(|reply| {
            let (changes, finished) = ctx.finish();
            draft.check_limits()?;
            self.party.run(&finished, &self.invocation)?;
            handled = Handled { events: events::<E>(changes), ..finished };
            let emitted = handled.events.iter().cloned();
            self.journal.extend(emitted.map(|message| TimedEvent { at_ms, message }));
            apply_own(&mut self.state, &self.journal[first..]);
            let answer = reply.answer(&self.state);
            self.schedule.clients = draft.take_clients();
            Ok(answer)
        });
        self.check_replay(before, &self.journal[first..]);
        if handled.lifetime.ending.is_some() {
            self.forget();
        }
        self.schedule.store(&handled, self.invocation.now_ms);
        (handled, result)
    }
}

impl<E: EventSourced, R: PartialEq + Debug> Then<Scenario<E>, R> {
    /// The command emits these events, in this order, and no others.
    #[track_caller]
    pub fn then_events<V: Into<E::Event>>(self, events: impl IntoIterator<Item = V>) -> Self {
        self.accepted();
        let expected: Vec<_> = events.into_iter().map(|event| event.into().encode()).collect();
        assert_eq!(self.handled.events, expected, "the command emitted other events");
        self
    }

    #[track_caller]
    pub fn then_no_events(self) -> Self {
        self.then_events(Vec::<E::Event>::new())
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

    /// Checks events and reply.
    #[track_caller]
    pub fn then<V: Into<E::Event>>(self, events: impl IntoIterator<Item = V>, reply: R) -> Self {
        self.then_events(events).then_reply(reply)
    }
}

fn apply<E: EventSourced>(state: &mut E, at_ms: u64, event: &EncodedMessage) -> Result<(), String> {
    event_time::during(at_ms, || {
        E::Event::decode(&event.type_name, &event.data, |event| state.apply(event))
    })
}

/// Applies events that can be read, because this code has emitted or applied them before.
fn apply_own<E: EventSourced>(state: &mut E, events: &[TimedEvent]) {
    for event in events {
        apply(state, event.at_ms, &event.message).expect("an event decodes after it was encoded");
    }
}

fn encoded_snapshot<E: EventSourced>(state: &E) -> Option<EncodedMessage>
where
    E::Snapshot: Name,
{
    state.snapshot().map(|snapshot| EncodedMessage::of(&snapshot))
}
