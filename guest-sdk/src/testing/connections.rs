//! An entity's connections under test. The test chooses their ids.

use std::fmt::Debug;

use prost::Message;

use super::clients::{add_client, client, run_closes, turn_invocation};
use super::schedule::Timed;
use super::{Scenario, Then, ValueScenario, reencoded, reencoded_reply};
use crate::connection::fake::ClientPhase;
use crate::connection::lasting::LastingValues;
use crate::connection::{ConnectionTurn, StreamedMethod};
use crate::entity::EventSourced;
use crate::outcome::Answer;
use crate::rejection::Code;
use crate::service::Handler;
use crate::value::Value;

/// With a trait, users would have to import it.
macro_rules! connection_methods {
    ($scenario:ident, $kind:ident) => {
        impl<E: $kind> $scenario<E> {
            /// Opens a connection with this id: `when_opened("ada", RoomsClient::JOIN, Room::join, request)`. It keeps the
            /// claims of the present metadata.
            #[track_caller]
            pub fn when_opened<C, R>(
                mut self,
                id: &str,
                method: StreamedMethod<C, R>,
                handler: Handler<E, ConnectionTurn<C>, R>,
                request: C,
            ) -> Then<Self, R>
            where
                C: Message + Default + 'static,
                R: Message + Default + 'static,
            {
                add_client(&mut self, id, method.name, handler);
                let request = reencoded("the request", &request);
                let opening = request.encode_to_vec();
                client::<E>(&mut self, id).lasting =
                    LastingValues::of(&opening, method.key_fields, method.checked_fields);
                run_turn(self, id, handler, ConnectionTurn::Opened(request))
            }

            /// The client sends a message. As on a host, it gets the opening's key, and the fields that the method's
            /// access rule and limit read.
            #[track_caller]
            pub fn when_sent<C: Message + Default, R: Message + Default + 'static>(
                mut self,
                id: &str,
                handler: Handler<E, ConnectionTurn<C>, R>,
                message: C,
            ) -> Then<Self, R> {
                let sent = reencoded("the message", &message).encode_to_vec();
                let filled = client::<E>(&mut self, id).lasting.fill(&sent);
                let message = C::decode(&*filled).expect("a message of the opening's type");
                run_turn(self, id, handler, ConnectionTurn::Message(message))
            }

            /// The client leaves. If the entity ends a connection, the closing turn runs by itself.
            #[track_caller]
            pub fn when_closed<C, R: Message + Default + 'static>(
                self,
                id: &str,
                handler: Handler<E, ConnectionTurn<C>, R>,
            ) -> Then<Self, R> {
                run_turn(self, id, handler, ConnectionTurn::Closed)
            }

            /// Takes the messages that a client has received since they were last taken.
            #[track_caller]
            pub fn received<M: Message + Default>(&mut self, id: &str) -> Vec<M> {
                let payloads = client::<E>(self, id).received.drain(..);
                let read = |payload: Vec<u8>| M::decode(&*payload).expect("a message of this type");
                payloads.map(read).collect()
            }
        }

        impl<E: $kind, R> Then<$scenario<E>, R> {
            /// The client has received these messages since its last check, in this order, and no others.
            #[track_caller]
            pub fn then_received<M: Message + Default + PartialEq + Debug>(
                mut self,
                id: &str,
                messages: impl IntoIterator<Item = M>,
            ) -> Self {
                let expected: Vec<M> = messages.into_iter().collect();
                assert_eq!(self.scenario.received::<M>(id), expected, "{id} got other messages");
                self
            }

            /// The connection has ended with this error, or normally.
            #[track_caller]
            pub fn then_disconnected(mut self, id: &str, error: Option<Code>) -> Self {
                let found = client::<E>(&mut self.scenario, id);
                assert!(!found.is_open(), "the connection {id} is still open");
                assert_eq!(found.error, error, "the connection {id} has ended otherwise");
                self
            }
        }
    };
}

connection_methods!(Scenario, EventSourced);
connection_methods!(ValueScenario, Value);

#[track_caller]
fn run_turn<E: 'static, S: Timed<E>, C, R: Message + Default + 'static>(
    mut scenario: S,
    id: &str,
    handler: Handler<E, ConnectionTurn<C>, R>,
    turn: ConnectionTurn<C>,
) -> Then<S, R> {
    let own = client(&mut scenario, id);
    assert!(own.is_open(), "the connection {id} has ended");
    let (name, if_rejected) = match &turn {
        ConnectionTurn::Opened(_) => ("opened", ClientPhase::Ended),
        ConnectionTurn::Message(_) => ("message", ClientPhase::Closing),
        ConnectionTurn::Closed => {
            own.phase = ClientPhase::Ended;
            ("closed", ClientPhase::Ended)
        }
    };
    let was_open = own.is_open();
    let invocation = turn_invocation(&mut scenario, id, name);
    let now_ms = invocation.now_ms;
    let (handled, result) = scenario.run(invocation, |state, ctx| handler(state, ctx, turn));
    let own = client(&mut scenario, id);
    match &result {
        Ok(Answer::Forward(_)) => {
            panic!("the handler of a connection cannot forward; add an effect")
        }
        Ok(Answer::Reply(reply)) if was_open => {
            own.received.push(reply.encode_to_vec());
        }
        Err(rejection) if was_open => {
            own.phase = if_rejected;
            own.error = Some(rejection.code);
        }
        Ok(_) | Err(_) => {}
    }
    run_closes(&mut scenario);
    Then::new(now_ms, scenario, handled, result.map(reencoded_reply))
}
