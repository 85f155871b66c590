//! The right to one connection of the database. Lanes, pools and the lease are made of slots, so
//! their number is the number of a node's connections.
//!
//! A slot does not reconnect while the server still runs the statement that it has abandoned. So a slow server gets no
//! further connections.
//!
//! At most, a node has 4 slots for commits, 8 for loading entities, 4 for consumers and feeds, 2 for lists and modules,
//! and 3 for its lease and shards. Views add 10 connections: 4 for queries, 3 for storing rows, 2 for building an index
//! or copying a table, and 1 for `stead sql`.

use std::time::Duration;

use sqlx::{Connection, PgConnection};
use tokio::time::{timeout, timeout_at};

use crate::limits::STORE_TRY_MAX;
use crate::postgres::database::{Database, PgSession, refuse_read_only};
use stead_common::clock::{self, Instant};

/// The connection is taken out for each statement, and put back only if the statement has ended.
/// One that is not put back is abandoned: it keeps the slot for as long as the server works on its
/// statement.
pub struct ConnectionSlot {
    database: Database,
    connection: Option<PgConnection>,
    /// Of the newest connection, also if that is taken out or abandoned.
    session: Option<PgSession>,
    /// When the connection was last seen to lead to the primary.
    checked: Instant,
}

impl ConnectionSlot {
    pub fn new(database: Database) -> Self {
        Self { database, connection: None, session: None, checked: clock::now() }
    }

    pub fn database(&self) -> &Database {
        &self.database
    }

    /// The connection, if there is one and it leads to the primary. Asks the server unless it has
    /// done so within `checked_within`.
    pub async fn reuse(&mut self, checked_within: Duration) -> Option<PgConnection> {
        let mut connection = self.connection.take()?;
        if !self.database.may_use(self.session.as_ref()?) {
            return None;
        }
        if self.checked.elapsed() >= checked_within {
            timeout(STORE_TRY_MAX, refuse_read_only(&mut connection)).await.ok()?.ok()?;
            self.checked = clock::now();
        }
        Some(connection)
    }

    pub async fn connect(&mut self) -> Result<PgConnection, sqlx::Error> {
        self.connection = None;
        let abandoned = self.session.as_ref().and_then(|session| session.backend);
        let (connection, session) = self.database.connect_after(abandoned).await?;
        self.session = Some(session);
        self.checked = clock::now();
        Ok(connection)
    }

    /// Runs a statement on this slot's connection. None if it has no answer by the deadline, or by the time that
    /// another server is the primary: a server that has vanished would never close the connection.
    pub fn answered<F: Future>(
        &self,
        deadline: Instant,
        statement: F,
    ) -> impl Future<Output = Option<F::Output>> + use<F> {
        let superseded = self.database.superseded(self.session.as_ref());
        async move {
            tokio::select! {
                biased;
                answer = timeout_at(deadline, statement) => answer.ok(),
                () = superseded => None,
            }
        }
    }

    /// Whether another server has become the primary since this slot connected.
    pub fn is_superseded(&self) -> bool {
        self.session.as_ref().is_some_and(|session| self.database.is_superseded(session))
    }

    /// Whether each response shows that the server still takes writes, so that a read need not ask before.
    pub fn tells_read_only(&self) -> bool {
        self.session.as_ref().is_some_and(|session| session.tells_read_only)
    }

    /// Whether the last response came from a server that takes no more writes.
    pub fn is_read_only(&self) -> bool {
        self.session.as_ref().is_some_and(PgSession::is_read_only)
    }

    /// As [`put_back`](Self::put_back), just after a response.
    pub fn put_back_answered(&mut self, connection: PgConnection) {
        if self.tells_read_only() {
            self.checked = clock::now();
        }
        self.put_back(connection);
    }

    pub fn put_back(&mut self, connection: PgConnection) {
        self.connection = Some(connection);
    }

    pub fn is_connected(&self) -> bool {
        self.connection.is_some()
    }

    /// Does not wait for the server.
    pub async fn close(&mut self) {
        if let Some(connection) = self.connection.take() {
            self.session = None;
            // If this fails, the server notices by itself that the connection is gone.
            let _ = connection.close().await;
        }
    }
}
