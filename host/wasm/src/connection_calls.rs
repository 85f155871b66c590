//! An entity's connections as one command sees them, and what the command asks of them.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use crate::limits::{ATTACHMENT_BYTES_MAX, CONNECTION_CALL_BYTES_MAX, CONNECTION_CALLS_MAX};
use stead_common::Status;

/// Begins with the time of the opening, so ids sort by age.
pub type ConnectionId = Arc<str>;

pub type ConnectionTable = BTreeMap<ConnectionId, EntityConnection>;

/// A connection whose opening the entity has accepted, and whose close it has not had.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EntityConnection {
    pub method: Arc<str>,
    pub attachment: Bytes,
    /// It is no longer listed, and only its close is still to come.
    pub has_ended: bool,
    /// Names the listener through which its node gets the entity's messages.
    pub listener: u64,
    /// The caller's claims, encoded, for the close.
    pub claims: Bytes,
}

/// The connections that a command finds. It is part of the command, so that a twin finds the same.
#[derive(Clone, Debug, Default)]
pub struct ConnectionView {
    pub table: Arc<ConnectionTable>,
    /// The connection whose turn it is. It replaces its entry in the table.
    pub own: Option<(ConnectionId, EntityConnection)>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ConnectionCall {
    Send {
        id: ConnectionId,
        method: Arc<str>,
        payload: Bytes,
    },
    /// The method may not exist: the caller has to check it. `except` is sorted.
    Broadcast {
        method: String,
        payload: Bytes,
        except: Vec<String>,
    },
    Close {
        id: ConnectionId,
        status: Status,
    },
}

/// What a command has asked for. A call beyond a limit is no trap, because a client's long text must not crash an
/// instance that entities share.
#[derive(Clone, Debug, Default)]
pub struct ConnectionCalls {
    pub calls: Vec<ConnectionCall>,
    /// The connections that it has ended, or given another attachment.
    pub changed: ConnectionTable,
    /// If there is one, calls are missing, and the command must fail.
    pub excess: Option<ConnectionExcess>,
    /// The command has been warned of an id that no connection can have.
    pub(crate) has_wrong_id: bool,
    count: usize,
    bytes: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConnectionExcess {
    #[error(
        "makes more than {CONNECTION_CALLS_MAX} calls for connections; broadcast, or join messages"
    )]
    Calls,
    #[error(
        "sends and attaches more than {CONNECTION_CALL_BYTES_MAX} bytes; broadcast, or divide them among commands"
    )]
    Bytes,
    #[error(
        "attaches {bytes} bytes to a connection, and the limit is {ATTACHMENT_BYTES_MAX}; keep more in the state"
    )]
    Attachment { bytes: usize },
}

impl ConnectionView {
    pub(crate) fn is_own(&self, id: &str) -> bool {
        self.own.as_ref().is_some_and(|(own, _)| **own == *id)
    }

    /// The connection after the command's `calls`.
    pub fn find<'a>(
        &'a self,
        id: &str,
        calls: &'a ConnectionCalls,
    ) -> Option<&'a EntityConnection> {
        if let Some(changed) = calls.changed.get(id) {
            return Some(changed);
        }
        match &self.own {
            Some((own, connection)) if **own == *id => Some(connection),
            _ => self.table.get(id),
        }
    }

    pub(crate) fn ids(&self) -> impl Iterator<Item = &ConnectionId> {
        let own = self.own.iter().map(|(id, _)| id);
        self.table.keys().chain(own.filter(|id| !self.table.contains_key(*id)))
    }
}

impl ConnectionCalls {
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    pub fn send(&mut self, view: &ConnectionView, id: &str, payload: Bytes) {
        if let Some(EntityConnection { method, .. }) = self.admit_for(view, id, payload.len()) {
            self.calls.push(ConnectionCall::Send { id: id.into(), method, payload });
        }
    }

    /// Sends the reply of a connection's turn. A handler returns it last, so it overtakes the turn's own close.
    pub fn reply(&mut self, view: &ConnectionView, payload: Bytes) {
        let Some((own, connection)) = &view.own else { return };
        if !self.admit(payload.len()) || connection.has_ended {
            return;
        }
        let is_close =
            |call: &ConnectionCall| matches!(call, ConnectionCall::Close { id, .. } if id == own);
        let at = self.calls.iter().position(is_close).unwrap_or(self.calls.len());
        let method = connection.method.clone();
        self.calls.insert(at, ConnectionCall::Send { id: own.clone(), method, payload });
    }

    pub(crate) fn broadcast(&mut self, method: String, payload: Bytes, mut except: Vec<String>) {
        let id_bytes: usize = except.iter().map(|id| id.len() + size_of::<String>()).sum();
        if self.admit(method.len() + payload.len() + id_bytes) {
            except.sort_unstable();
            self.calls.push(ConnectionCall::Broadcast { method, payload, except });
        }
    }

    pub(crate) fn attach(&mut self, view: &ConnectionView, id: &str, attachment: Bytes) {
        if attachment.len() > ATTACHMENT_BYTES_MAX {
            self.excess = Some(ConnectionExcess::Attachment { bytes: attachment.len() });
        }
        if let Some(connection) = self.admit_for(view, id, attachment.len())
            && connection.attachment != attachment
        {
            self.changed.insert(id.into(), EntityConnection { attachment, ..connection });
        }
    }

    pub(crate) fn close(&mut self, view: &ConnectionView, id: &str, status: Status) {
        if let Some(connection) = self.admit_for(view, id, status.message.len()) {
            self.changed.insert(id.into(), EntityConnection { has_ended: true, ..connection });
            self.calls.push(ConnectionCall::Close { id: id.into(), status });
        }
    }

    /// None if the call exceeds a limit, or the connection is not open.
    fn admit_for(
        &mut self,
        view: &ConnectionView,
        id: &str,
        bytes: usize,
    ) -> Option<EntityConnection> {
        if !self.admit(bytes) {
            return None;
        }
        view.find(id, self).filter(|connection| !connection.has_ended).cloned()
    }

    fn admit(&mut self, bytes: usize) -> bool {
        self.count += 1;
        self.bytes += bytes;
        if self.count > CONNECTION_CALLS_MAX {
            self.excess.get_or_insert(ConnectionExcess::Calls);
        }
        if self.bytes > CONNECTION_CALL_BYTES_MAX {
            self.excess.get_or_insert(ConnectionExcess::Bytes);
        }
        self.excess.is_none()
    }
}

/// `number` orders the ids of one millisecond.
pub fn connection_id(opened_ms: u64, number: u16, random: u64) -> ConnectionId {
    format!("{opened_ms:012x}{number:04x}{random:016x}").into()
}

/// Closed connections leave no trace, so only the form tells their ids from other text.
pub(crate) fn may_be_connection_id(text: &str) -> bool {
    text.len() == 32 && text.starts_with('0') && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn view() -> ConnectionView {
        let table = ConnectionTable::from([("old".into(), EntityConnection::default())]);
        ConnectionView {
            table: Arc::new(table),
            own: Some(("new".into(), EntityConnection::default())),
        }
    }

    #[test]
    fn a_command_sees_its_own_changes_and_reaches_only_open_connections() {
        let view = view();
        let mut calls = ConnectionCalls::default();
        assert_eq!(view.ids().map(|id| &**id).collect::<Vec<_>>(), ["old", "new"]);
        calls.attach(&view, "old", Bytes::new());
        assert!(calls.changed.is_empty(), "the same attachment costs no write");
        calls.attach(&view, "new", "ada".into());
        calls.close(&view, "new", Status::aborted("go"));
        calls.send(&view, "new", Bytes::new());
        calls.send(&view, "unknown", Bytes::new());
        assert!(matches!(calls.calls[..], [ConnectionCall::Close { .. }]));
        let closed = view.find("new", &calls).unwrap();
        assert!(closed.has_ended && closed.attachment == "ada");
    }

    #[test]
    fn a_reply_leaves_before_the_close_of_its_own_turn() {
        let view = view();
        let mut calls = ConnectionCalls::default();
        calls.close(&view, "new", Status::aborted("go"));
        calls.reply(&view, "bye".into());
        assert!(matches!(
            calls.calls[..],
            [ConnectionCall::Send { .. }, ConnectionCall::Close { .. }]
        ));
    }

    #[test]
    fn calls_beyond_a_limit_are_named_and_not_kept() {
        let mut many = ConnectionCalls::default();
        for _ in 0..=CONNECTION_CALLS_MAX {
            many.broadcast("Join".into(), Bytes::new(), Vec::new());
        }
        assert_eq!(
            (many.calls.len(), many.excess),
            (CONNECTION_CALLS_MAX, Some(ConnectionExcess::Calls))
        );

        let mut large = ConnectionCalls::default();
        large.send(&view(), "old", vec![0; CONNECTION_CALL_BYTES_MAX + 1].into());
        assert_eq!((large.calls.len(), large.excess), (0, Some(ConnectionExcess::Bytes)));

        let bytes = ATTACHMENT_BYTES_MAX + 1;
        let mut attached = ConnectionCalls::default();
        attached.attach(&view(), "old", vec![0; bytes].into());
        assert_eq!(
            (attached.changed.len(), attached.excess),
            (0, Some(ConnectionExcess::Attachment { bytes }))
        );
    }
}
