//! The connections that an entity knows of, and their rows in the store.

use std::sync::Arc;

use bytes::Bytes;
use prost::Message as _;

use crate::limits::{CONNECTION_ENTRY_BYTES, CONNECTIONS_READ_MAX};
use stead_common::{Address, CLAIM};
use stead_journal::{
    CONNECTION_DUE_MS, CONNECTION_ROW, Journal, StoreError, StoredTimer, TimerUpdate,
};
use stead_wasm::connection_calls::{ConnectionTable, EntityConnection};

#[derive(Default)]
pub(crate) struct Roster {
    table: Arc<ConnectionTable>,
    bytes: usize,
}

/// The payload of a connection's row.
#[derive(prost::Message)]
struct ConnectionRecord {
    #[prost(fixed64, tag = "1")]
    listener: u64,
    /// A [`StoredClaims`].
    #[prost(bytes = "bytes", tag = "2")]
    claims: Bytes,
    #[prost(bytes = "bytes", tag = "3")]
    attachment: Bytes,
    #[prost(bool, tag = "4")]
    has_ended: bool,
}

/// A name may come several times, so this is no map.
#[derive(prost::Message)]
struct StoredClaims {
    #[prost(string, repeated, tag = "1")]
    names: Vec<String>,
    #[prost(string, repeated, tag = "2")]
    values: Vec<String>,
}

impl Roster {
    pub(crate) async fn read(journal: &Journal, address: &Address) -> Result<Self, StoreError> {
        let mut roster = Self::default();
        let mut after = CONNECTION_ROW.to_owned();
        loop {
            let rows = journal.connections_of(address, &after, CONNECTIONS_READ_MAX).await?;
            let is_last = rows.len() < CONNECTIONS_READ_MAX;
            for row in rows {
                roster.set(&row.name, Some(&row.timer));
                after = row.name;
            }
            if is_last {
                return Ok(roster);
            }
        }
    }

    pub(crate) fn table(&self) -> &Arc<ConnectionTable> {
        &self.table
    }

    /// The memory that it takes.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Follows the rows of a write.
    pub(crate) fn apply(&mut self, updates: &[TimerUpdate]) {
        for update in updates {
            self.set(&update.name, update.set.as_ref());
        }
    }

    fn set(&mut self, name: &str, row: Option<&StoredTimer>) {
        let Some(id) = name.strip_prefix(CONNECTION_ROW) else { return };
        let table = Arc::make_mut(&mut self.table);
        let replaced = match row.map(from_row) {
            Some(connection) => {
                self.bytes += memory_bytes(&connection);
                table.insert(id.into(), connection)
            }
            None => table.remove(id),
        };
        self.bytes -= replaced.as_ref().map_or(0, memory_bytes);
    }
}

/// Writes the row of a connection, or with none removes it.
pub(crate) fn row_update(id: &str, connection: Option<EntityConnection>) -> TimerUpdate {
    TimerUpdate { name: format!("{CONNECTION_ROW}{id}"), set: connection.map(to_row) }
}

pub(crate) fn encode_claims(metadata: &[(String, String)]) -> Bytes {
    let mut claims = StoredClaims::default();
    for (name, value) in metadata {
        if let Some(name) = name.strip_prefix(CLAIM) {
            claims.names.push(name.to_owned());
            claims.values.push(value.clone());
        }
    }
    claims.encode_to_vec().into()
}

/// The claims as metadata.
pub(crate) fn decode_claims(claims: &[u8]) -> Vec<(String, String)> {
    let StoredClaims { names, values } = StoredClaims::decode(claims).unwrap_or_default();
    names.iter().map(|name| format!("{CLAIM}{name}")).zip(values).collect()
}

fn to_row(connection: EntityConnection) -> StoredTimer {
    let EntityConnection { method, attachment, has_ended, listener, claims } = connection;
    let record = ConnectionRecord { listener, claims, attachment, has_ended };
    StoredTimer {
        due_ms: CONNECTION_DUE_MS,
        method: method.to_string(),
        payload: record.encode_to_vec().into(),
        ..StoredTimer::default()
    }
}

fn from_row(row: &StoredTimer) -> EntityConnection {
    let record = ConnectionRecord::decode(row.payload.clone()).unwrap_or_else(|error| {
        tracing::error!(%error, "the row of a connection is damaged; it is closed without claims and attachment");
        ConnectionRecord { has_ended: true, ..ConnectionRecord::default() }
    });
    let ConnectionRecord { listener, claims, attachment, has_ended } = record;
    EntityConnection { method: row.method.as_str().into(), attachment, has_ended, listener, claims }
}

fn memory_bytes(connection: &EntityConnection) -> usize {
    CONNECTION_ENTRY_BYTES + connection.claims.len() + connection.attachment.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_keeps_the_connection_and_of_its_metadata_only_the_claims() {
        let metadata = [("stead-claim-role", "a"), ("stead-claim-role", "b"), ("cookie", "c")]
            .map(|(name, value)| (name.to_owned(), value.to_owned()));
        let connection = EntityConnection {
            method: "Join".into(),
            attachment: "ada".into(),
            has_ended: true,
            listener: 7,
            claims: encode_claims(&metadata),
        };
        let mut roster = Roster::default();
        roster.apply(&[row_update("1", Some(connection.clone()))]);
        assert_eq!(roster.table().get("1"), Some(&connection));
        assert_eq!(decode_claims(&connection.claims), metadata[..2]);
        roster.apply(&[row_update("1", None)]);
        assert_eq!((roster.table().len(), roster.bytes()), (0, 0));
    }
}
