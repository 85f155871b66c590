//! The connections of an entity. The host holds them, so an entity knows only their ids and attachments.

#[cfg(not(target_arch = "wasm32"))]
pub(crate) mod fake;
#[cfg(target_arch = "wasm32")]
mod imports;
#[cfg(not(target_arch = "wasm32"))]
pub(crate) mod lasting;
mod open;

use std::marker::PhantomData;

use prost::Message;

use crate::call::CONNECTION;
use crate::context::Context;
use crate::output::print_error;
use crate::rejection::{Code, Rejection};
#[cfg(not(target_arch = "wasm32"))]
pub(crate) use fake::ConnectionHost;
#[cfg(target_arch = "wasm32")]
pub(crate) use imports::ConnectionHost;
pub use open::OpenConnection;

/// Why the handler of a connection runs. Each turn is a command. Its reply goes to the connection, and its
/// rejection ends the connection.
#[derive(Clone, Debug, PartialEq)]
pub enum ConnectionTurn<C> {
    /// With the request that names the entity. The connection is listed already.
    Opened(C),
    Message(C),
    /// It follows each accepted opening once, unless the entity is deleted first. The connection is no longer
    /// listed, but its attachment can still be read.
    Closed,
}

/// A method that takes `C` and streams `R`. A generated client has a constant for each: `RoomsClient::JOIN`.
pub struct StreamedMethod<C, R> {
    pub(crate) service: &'static str,
    pub(crate) name: &'static str,
    #[cfg_attr(target_arch = "wasm32", allow(dead_code, reason = "only the test kit reads it"))]
    pub(crate) key_fields: FieldPaths,
    #[cfg_attr(target_arch = "wasm32", allow(dead_code, reason = "only the test kit reads it"))]
    pub(crate) checked_fields: FieldPaths,
    messages: PhantomData<fn(C) -> R>,
}

/// Fields of a request, each as the numbers that lead to it.
pub(crate) type FieldPaths = &'static [&'static [u32]];

/// The connections of one method, whose clients receive `R`.
///
/// Changes take effect in their order when the command's write is durable, and not at all if the command is rejected.
/// A change of a connection that is not open does nothing.
pub struct Connections<R> {
    host: ConnectionHost,
    method: &'static str,
    message: PhantomData<fn(R)>,
}

impl<C, R> StreamedMethod<C, R> {
    /// `service` is the full name of a protobuf service.
    pub const fn new(service: &'static str, name: &'static str) -> Self {
        Self { service, name, key_fields: &[], checked_fields: &[], messages: PhantomData }
    }

    /// For generated code: the fields of the key, and those that the access rule or the limit reads.
    #[doc(hidden)]
    #[must_use]
    pub const fn with_lasting_fields(mut self, key: FieldPaths, checked: FieldPaths) -> Self {
        self.key_fields = key;
        self.checked_fields = checked;
        self
    }
}

/// For event-sourced and value entities.
impl<E: 'static> Context<E> {
    /// This entity's connections of a method, in any of its commands: `ctx.connections(RoomsClient::JOIN)`.
    ///
    /// # Panics
    ///
    /// If the method belongs to another service.
    #[track_caller]
    pub fn connections<C, R>(&self, method: StreamedMethod<C, R>) -> Connections<R> {
        let invocation = self.invocation();
        assert!(
            invocation.service.is_empty() || invocation.service == method.service,
            "only an entity of {} reaches its connections; call a command of that entity",
            method.service
        );
        Connections {
            host: invocation.connections.clone(),
            method: method.name,
            message: PhantomData,
        }
    }

    /// The id of the connection whose turn this is.
    ///
    /// # Panics
    ///
    /// In any other command.
    #[track_caller]
    pub fn connection_id(&self) -> String {
        let id = self.metadata().get(CONNECTION);
        id.expect("only the handler of a connection has a connection_id").to_owned()
    }
}

impl<R: Message> Connections<R> {
    /// The open connections, oldest first.
    pub fn list(&self) -> Vec<OpenConnection> {
        let mut open = self.host.list_open();
        open.retain(|connection| connection.method == self.method);
        open
    }

    /// Sends a message to one connection. It is not stored.
    pub fn send(&self, id: &str, message: &R) {
        if self.reaches(id) {
            self.host.send(id, &message.encode_to_vec());
        }
    }

    /// Sends a message to all connections.
    pub fn broadcast(&self, message: &R) {
        self.broadcast_except(&[], message);
    }

    /// Sends a message to all connections but those with these ids.
    pub fn broadcast_except(&self, ids: &[&str], message: &R) {
        let except: Vec<String> = ids.iter().copied().map(String::from).collect();
        self.host.broadcast(self.method, &message.encode_to_vec(), &except);
    }

    /// Replaces a connection's attachment, of at most 2 KiB. It is stored until the close, so a change costs a write.
    pub fn attach(&self, id: &str, attachment: &impl Message) {
        if self.reaches(id) {
            self.host.attach(id, &attachment.encode_to_vec());
        }
    }

    /// The attachment of an open connection, or of the one whose turn this is.
    ///
    /// # Errors
    ///
    /// NOT_FOUND for any other id, and as [`OpenConnection::attachment`].
    pub fn attachment<A: Message + Default>(&self, id: &str) -> Result<A, Rejection> {
        let absent = || Rejection::new(Code::NotFound, format!("the connection {id} is not open"));
        self.find(id).ok_or_else(absent)?.attachment()
    }

    /// Ends a connection normally, behind the messages that it was sent. Its closing turn follows.
    pub fn close(&self, id: &str) {
        if self.reaches(id) {
            self.host.close(id, 0, "");
        }
    }

    /// As [`close`](Self::close), but the client gets this error.
    pub fn close_with(&self, id: &str, code: Code, reason: &str) {
        if self.reaches(id) {
            self.host.close(id, code as u32, reason);
        }
    }

    fn reaches(&self, id: &str) -> bool {
        let Some(OpenConnection { method, .. }) = self.host.find(id) else { return false };
        if method != self.method {
            let own = self.method;
            print_error(format_args!(
                "warning: the connections of {own} do not reach {id}; use those of {method}\n"
            ));
        }
        method == self.method
    }

    /// An id may come from a client, and a connection of another method has other types.
    fn find(&self, id: &str) -> Option<OpenConnection> {
        self.host.find(id).filter(|connection| connection.method == self.method)
    }
}

#[cfg(test)]
mod tests;
