//! Gives a turn its entity's connections, and checks the turn's messages and changes for them.

use std::sync::Arc;

use crate::entity::change::TurnOutcome;
use crate::entity::connections::dispatch::ConnectionDispatch;
use crate::entity::connections::roster::{decode_claims, encode_claims, row_update};
use crate::entity::turn::Turn;
use crate::limits::{CONNECTION_ENTRY_BYTES, CONNECTIONS_PER_ENTITY_MAX};
use crate::request::ConnectionTurn;
use stead_common::{FailureOrigin, Status, text};
use stead_journal::CONNECTION_ROW;
use stead_registry::Kind;
use stead_registry::kind::Decision;
use stead_wasm::connection_calls::{
    ConnectionCall, ConnectionCalls, ConnectionView, EntityConnection,
};
use stead_wasm::{Answer, Failure};

impl Turn<'_> {
    /// Works out the view for the guest. An error is the outcome of a turn that the guest does not get.
    pub(in crate::entity) fn view_connections(&mut self) -> Result<(), Box<TurnOutcome>> {
        let method = &self.request.method;
        // During a canary, the entity may have other code than the request has found.
        if method.is_connection() && self.service.connection(&method.name).is_none() {
            return Err(refused(Status::unimplemented(format!(
                "{} is not deployed for this entity",
                method.path
            ))));
        }
        let Some(roster) = &self.roster else { return Ok(()) };
        let mut view = ConnectionView { table: roster.table().clone(), own: None };
        if method.is_connection() {
            let Some((turn, id)) = self.connection_turn() else {
                let sentence =
                    format!("{} is a connection, which only a client can open", method.path);
                return Err(refused(Status::failed_precondition(sentence)));
            };
            let own = match (turn, view.table.get(id)) {
                (ConnectionTurn::Opened { listener }, _) => {
                    self.opened(listener, view.table.len()).map_err(refused)?
                }
                (ConnectionTurn::Message, Some(known)) if !known.has_ended => known.clone(),
                (ConnectionTurn::Message, _) => {
                    return Err(refused(Status::unavailable(
                        "the connection has ended; connect again",
                    )));
                }
                (ConnectionTurn::Closed, Some(known)) => {
                    EntityConnection { has_ended: true, ..known.clone() }
                }
                (ConnectionTurn::Closed, None) => {
                    return Err(Box::new(TurnOutcome::Answered(Ok(Answer::None))));
                }
            };
            view.own = Some((id.into(), own));
        }
        self.connections = Some(Arc::new(view));
        Ok(())
    }

    /// The host sends a close, perhaps after the caller's node has died. So the claims come from the connection's row.
    pub(super) fn add_claims_of_close(&self, metadata: &mut Vec<(String, String)>) {
        if let Some(view) = &self.connections
            && let Some((_, own)) = &view.own
            && own.has_ended
        {
            metadata.extend(decode_claims(&own.claims));
        }
    }

    /// Adds the rows of connections to an accepted command, and returns what is to be sent.
    pub(super) fn decide_connections(
        &mut self,
        decision: &mut Decision,
        mut calls: ConnectionCalls,
    ) -> Result<Option<Box<ConnectionDispatch>>, Box<TurnOutcome>> {
        if self.service.kind == Kind::Workflow {
            return Err(crashed("a workflow has no connections; call an entity that has".into()));
        }
        let view = self.connections.take().unwrap_or_default();
        if decision.timers.iter().any(|update| update.name.starts_with(CONNECTION_ROW)) {
            return Err(crashed(format!(
                "a timer's name begins with {CONNECTION_ROW}, which the host keeps for itself"
            )));
        }
        if view.own.is_some() {
            match std::mem::replace(&mut decision.answer, Answer::None) {
                Answer::Reply(reply) => calls.reply(&view, reply),
                Answer::Forward(_) => {
                    return Err(crashed(
                        "a turn of a connection cannot forward; use an effect".into(),
                    ));
                }
                Answer::None => {}
            }
        }
        let has_calls = !calls.is_empty();
        let mut dispatch = self.checked_dispatch(&mut calls)?;
        let mut rows = Vec::new();
        if let Some(((turn, _), (id, own))) = self.connection_turn().zip(view.own.as_ref()) {
            match turn {
                ConnectionTurn::Opened { .. } => {
                    calls.changed.entry(id.clone()).or_insert_with(|| own.clone());
                    dispatch.joined = Some((id.clone(), own.clone()));
                }
                ConnectionTurn::Closed => {
                    rows.push(row_update(id, None));
                    dispatch.closed = Some(id.clone());
                }
                ConnectionTurn::Message => {}
            }
        }
        rows.extend(
            calls.changed.into_iter().map(|(id, connection)| row_update(&id, Some(connection))),
        );
        // Otherwise the roster would copy its table.
        drop(view);
        // A deletion removes all rows.
        if let Some(roster) = &mut self.roster
            && !decision.deletes
        {
            roster.apply(&rows);
            decision.timers.extend(rows);
        }
        let concerns_hub = has_calls || dispatch.joined.is_some() || dispatch.closed.is_some();
        Ok(concerns_hub.then(|| Box::new(dispatch)))
    }

    fn connection_turn(&self) -> Option<(ConnectionTurn, &str)> {
        ConnectionTurn::named_in(&self.request.metadata)
    }

    fn opened(&self, listener: u64, others: usize) -> Result<EntityConnection, Status> {
        if others >= CONNECTIONS_PER_ENTITY_MAX {
            return Err(Status::resource_exhausted(format!(
                "the entity has {CONNECTIONS_PER_ENTITY_MAX} connections, which is the limit; try again later"
            )));
        }
        Ok(EntityConnection {
            method: self.request.method.name.clone(),
            listener,
            claims: encode_claims(&self.request.metadata),
            ..EntityConnection::default()
        })
    }

    fn checked_dispatch(
        &mut self,
        calls: &mut ConnectionCalls,
    ) -> Result<ConnectionDispatch, Box<TurnOutcome>> {
        if let Some(excess) = calls.excess {
            let sentence = format!("nothing was changed, because the command {excess}");
            self.request.add_output(self.address.id.as_str(), Some(format!("{sentence}\n")));
            return Err(
                self.undone(Status::resource_exhausted(sentence).with_origin(FailureOrigin::Crash))
            );
        }
        if calls.calls.is_empty() {
            return Ok(ConnectionDispatch::default());
        }
        for call in &calls.calls {
            self.check_message(call)?;
        }
        let bytes = calls.bytes() + calls.calls.len() * CONNECTION_ENTRY_BYTES;
        let Some(room) = self.notice_budget.reserve(&self.service.name.to_arc(), bytes) else {
            return Err(self.undone(Status::resource_exhausted(
                "the node holds as many messages for connections as it may; nothing was changed, try again later",
            )));
        };
        let calls = std::mem::take(&mut calls.calls);
        Ok(ConnectionDispatch {
            calls,
            room: Some(Arc::new(room)),
            ..ConnectionDispatch::default()
        })
    }

    fn check_message(&self, call: &ConnectionCall) -> Result<(), Box<TurnOutcome>> {
        let (name, payload) = match call {
            ConnectionCall::Send { method, payload, .. } => (&**method, payload),
            ConnectionCall::Broadcast { method, payload, .. } => (method.as_str(), payload),
            ConnectionCall::Close { .. } => return Ok(()),
        };
        let Some(method) = self.service.connection(name) else {
            let name = text::printable(name, 256);
            return Err(crashed(format!(
                "it sent a message for {name}, which is no connection of its service"
            )));
        };
        method.response.check(payload).map_err(crashed)
    }

    /// Fails a command that the instance has applied already.
    fn undone(&mut self, status: Status) -> Box<TurnOutcome> {
        self.instance.retire();
        refused(status)
    }
}

fn refused(status: Status) -> Box<TurnOutcome> {
    Box::new(TurnOutcome::Answered(Err(status)))
}

fn crashed(reason: String) -> Box<TurnOutcome> {
    Box::new(TurnOutcome::Crashed(Failure::Malformed { reason }))
}
