//! The contract's interface `connections`. Only a module that calls it imports it, so others still run on older hosts.

use super::open::OpenConnection;
use crate::contract::bindings::stead::function::connections;

#[derive(Clone, Default)]
pub(crate) struct ConnectionHost;

impl ConnectionHost {
    pub(super) fn list_open(&self) -> Vec<OpenConnection> {
        connections::list_open().into_iter().map(converted).collect()
    }

    pub(super) fn find(&self, id: &str) -> Option<OpenConnection> {
        connections::find(id).map(converted)
    }

    pub(super) fn send(&self, id: &str, payload: &[u8]) {
        connections::send(id, payload);
    }

    pub(super) fn broadcast(&self, method: &str, payload: &[u8], except: &[String]) {
        connections::broadcast(method, payload, except);
    }

    pub(super) fn attach(&self, id: &str, attachment: &[u8]) {
        connections::attach(id, attachment);
    }

    pub(super) fn close(&self, id: &str, code: u32, reason: &str) {
        connections::close(id, code, reason);
    }
}

fn converted(connection: connections::Connection) -> OpenConnection {
    let connections::Connection { id, method, attachment } = connection;
    OpenConnection { id, method, attachment }
}
