//! The clients of an entity under test, and the closing turns that no test asks for.

use std::rc::Rc;

use super::metadata_of;
use super::schedule::Timed;
use crate::call::{CLAIM, CONNECTION, STREAM_TURN};
use crate::connection::ConnectionTurn;
use crate::connection::fake::{ClientPhase, FakeClient};
use crate::context::{Context, Invocation, Outcome};
use crate::host;
use crate::service::Handler;

type Closer<E> = Box<dyn Fn(&E, &mut Context<E>) -> Outcome<E, ()>>;

/// Runs the closing turns of the connections that the entity has ended.
pub(super) fn run_closes<E: 'static>(scenario: &mut impl Timed<E>) {
    loop {
        let clients = &mut scenario.clock().0.clients;
        let closing = clients.iter_mut().find(|client| client.phase == ClientPhase::Closing);
        let Some(closing) = closing else { return };
        closing.phase = ClientPhase::Ended;
        let FakeClient { connection, closer, .. } = closing.clone();
        let close = closer.downcast_ref::<Closer<E>>().expect("this scenario has stored it");
        let invocation = turn_invocation(scenario, &connection.id, "closed");
        // A close that is rejected counts as done.
        let _ = host::dropping_added(|| scenario.run(invocation, close));
    }
}

#[track_caller]
pub(super) fn add_client<E: 'static, C: 'static, R: 'static>(
    scenario: &mut impl Timed<E>,
    id: &str,
    method: &str,
    handler: Handler<E, ConnectionTurn<C>, R>,
) {
    let (schedule, invocation) = scenario.clock();
    let is_used = schedule.clients.iter().any(|client| client.connection.id == id);
    assert!(!is_used, "a connection has had the id {id} before; give each its own");
    let closer: Closer<E> =
        Box::new(move |state, ctx| Ok(handler(state, ctx, ConnectionTurn::Closed)?.map(drop)));
    schedule.clients.push(FakeClient::new(
        id,
        method,
        invocation.metadata.clone(),
        Rc::new(closer),
    ));
}

/// Only the opening has other metadata than the claims.
pub(super) fn turn_invocation<E>(scenario: &mut impl Timed<E>, id: &str, turn: &str) -> Invocation {
    let opening = client(scenario, id).opening_metadata.clone();
    let (_, invocation) = scenario.clock();
    let mut metadata = metadata_of([(CONNECTION, id), (STREAM_TURN, turn)], invocation);
    for (name, value) in opening.iter() {
        if name.starts_with(CLAIM) || turn == "opened" && !name.starts_with("stead-") {
            metadata.push(name, value);
        }
    }
    Invocation { metadata, ..invocation.clone() }
}

#[track_caller]
pub(super) fn client<'a, E>(scenario: &'a mut impl Timed<E>, id: &str) -> &'a mut FakeClient {
    let clients = &mut scenario.clock().0.clients;
    match clients.iter_mut().find(|client| client.connection.id == id) {
        Some(client) => client,
        None => panic!("the scenario has no connection {id}; open it with when_opened"),
    }
}
