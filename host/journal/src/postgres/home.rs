//! What tells a cluster's database from a copy of it: where the cluster was last seen, and whether
//! its nodes renew their leases here. Also the pause that a copy starts with, and the erasures that it lacks.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::BoxFuture;
use sqlx::{Connection, PgConnection};
use tokio::time::{sleep, timeout};

use crate::error::OpenError;
use crate::limits::{ORIGIN_CONTACTS_MAX, RENEWALS_CHECKED_EVERY, STORE_CLOSE_MAX, STORE_READ_MAX};
use crate::postgres::database::Database;
use crate::postgres::older_members::TOO_OLD;
use crate::postgres::retention::ERASURES_AFTER;
use crate::{Erasure, stored_row};
use stead_common::config::Secret;
use stead_common::{NodeId, clock};

/// The last word in the name of the connection on which a node renews its lease.
pub const LEASE_CONNECTION: &str = "lease";

const NODES: &str = "
    SELECT node_id, hb, state IN ('active', 'draining') OR broken = $2, peer_addr FROM node WHERE state <> 'gone'
    UNION ALL
    (SELECT node_id, hb, false, peer_addr FROM node WHERE state = 'gone'
     ORDER BY started_at_ms DESC, node_id LIMIT $1)";

/// A connection to a cluster's database, for these questions.
pub struct ClusterHome {
    pub(super) database: Database,
    pub(super) connection: PgConnection,
}

/// The cluster's row, and where it is now.
pub struct HomeRecord {
    pub cluster_id: Vec<u8>,
    /// Why effects, timers and consumers wait for an operator.
    pub paused: Option<String>,
    stored: Option<Vec<String>>,
    present: Vec<String>,
}

impl HomeRecord {
    /// Whether the rows were restored or copied to another server, database or schema. A physical
    /// copy does not show here, because it cannot be told from a standby that has taken over.
    pub fn has_moved(&self) -> bool {
        self.stored.as_ref().is_some_and(|stored| *stored != self.present)
    }
}

/// A node that the store knows. It may have renewed its lease only in the original of this store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordedNode {
    pub id: NodeId,
    /// Only the node itself steps it.
    pub renewals: u64,
    /// Neither stopped nor declared dead by its cluster.
    pub is_member: bool,
    pub address: Option<SocketAddr>,
}

impl ClusterHome {
    pub fn connect(url: &Secret) -> BoxFuture<'_, Result<Self, OpenError>> {
        Box::pin(async move {
            let database = Database::parse(url)?;
            let connection = database.connect().await.map_err(|error| database.failed(error))?;
            Ok(Self { database, connection })
        })
    }

    pub fn close(self) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            // If this fails, the server notices by itself that the connection is gone.
            let _ = timeout(STORE_CLOSE_MAX, self.connection.close()).await;
        })
    }

    /// Needs the newest schema.
    pub fn read(&mut self) -> BoxFuture<'_, Result<HomeRecord, OpenError>> {
        Box::pin(async move {
            let present = self.present().await?;
            let read = sqlx::query_as("SELECT cluster_id, paused, home FROM cluster");
            let (cluster_id, paused, stored) =
                answer(&self.database, read.fetch_one(&mut self.connection)).await?;
            Ok(HomeRecord { cluster_id, paused, stored, present })
        })
    }

    /// The system identifier of the server, the database and the schema. They are names, so that a
    /// database which is dropped and restored is the same one.
    pub(super) async fn present(&mut self) -> Result<Vec<String>, OpenError> {
        let Self { database, connection } = self;
        let names = sqlx::query_as(
            "SELECT current_database()::text, current_schema()::text, \
             coalesce(has_function_privilege(to_regprocedure('pg_control_system()'), 'execute'), false)",
        );
        let (name, schema, tells_system): (String, String, bool) =
            answer(database, names.fetch_one(&mut *connection)).await?;
        let mut system = String::new();
        if tells_system {
            let read =
                sqlx::query_scalar("SELECT system_identifier::text FROM pg_control_system()");
            system = answer(database, read.fetch_one(connection)).await?;
        }
        Ok(vec![system, name, schema])
    }

    /// Makes this database the cluster's home, paused if there is a reason. Does nothing if a node or
    /// a command has done so since `seen` was read: that one has decided about the pause.
    pub fn settle<'a>(
        &'a mut self,
        seen: &'a HomeRecord,
        pause: Option<&'a str>,
    ) -> BoxFuture<'a, Result<(), OpenError>> {
        Box::pin(async move {
            if seen.stored.as_ref() == Some(&seen.present) {
                return Ok(());
            }
            let update = sqlx::query(
                "UPDATE cluster SET home = $1, paused = coalesce(paused, $2) \
                 WHERE home IS NOT DISTINCT FROM $3",
            );
            let update = update.bind(&seen.present).bind(pause).bind(&seen.stored);
            answer(&self.database, update.execute(&mut self.connection)).await.map(drop)
        })
    }

    /// Nodes that start from now on are paused.
    pub fn pause<'a>(&'a mut self, reason: &'a str) -> BoxFuture<'a, Result<(), OpenError>> {
        Box::pin(async move {
            let update =
                sqlx::query("UPDATE cluster SET paused = coalesce(paused, $1)").bind(reason);
            answer(&self.database, update.execute(&mut self.connection)).await.map(drop)
        })
    }

    /// Ends the pause, and makes this database the cluster's home. Returns whether there was a pause.
    pub async fn resume(&mut self) -> Result<bool, OpenError> {
        if !self.columns().await?.iter().any(|column| column == "paused") {
            return Ok(false);
        }
        let HomeRecord { paused, present, .. } = self.read().await?;
        let update = sqlx::query("UPDATE cluster SET home = $1, paused = NULL").bind(present);
        answer(&self.database, update.execute(&mut self.connection)).await?;
        Ok(paused.is_some())
    }

    /// All entries, of which each statement reads `page_size`. Nodes may be running.
    pub async fn erasure_log(&mut self, page_size: usize) -> Result<Vec<Erasure>, OpenError> {
        self.columns().await?;
        let mut entries: Vec<Erasure> = Vec::new();
        loop {
            let read = sqlx::query(ERASURES_AFTER)
                .bind(entries.last().map_or(-1, |entry| entry.at_ms as i64))
                .bind(entries.last().map_or(Vec::new(), |entry| entry.hash.to_vec()))
                .bind(page_size as i64);
            let rows = answer(&self.database, read.fetch_all(&mut self.connection)).await?;
            if rows.is_empty() {
                return Ok(entries);
            }
            for row in &rows {
                let entry = stored_row::erasure(row);
                entries
                    .push(entry.map_err(|_| self.database.refused("has a damaged erasure log"))?);
            }
        }
    }

    /// The columns of the cluster's row. Fails if the database has no cluster.
    pub(super) async fn columns(&mut self) -> Result<Vec<String>, OpenError> {
        let read = sqlx::query_scalar(
            "SELECT column_name::text FROM information_schema.columns \
             WHERE table_name = 'cluster' AND table_schema = current_schema()",
        );
        let columns: Vec<String> =
            answer(&self.database, read.fetch_all(&mut self.connection)).await?;
        match columns.iter().any(|column| column == "key_check") {
            true => Ok(columns),
            false => Err(OpenError::NoCluster { store: self.database.name.clone() }),
        }
    }

    /// All nodes, except those that left long ago.
    pub async fn nodes(&mut self) -> Result<Vec<RecordedNode>, OpenError> {
        let read = sqlx::query_as(NODES).bind(ORIGIN_CONTACTS_MAX as i64).bind(TOO_OLD);
        let rows: Vec<([u8; 16], i64, bool, String)> =
            answer(&self.database, read.fetch_all(&mut self.connection)).await?;
        let node = |(id, hb, is_member, address): ([u8; 16], i64, bool, String)| RecordedNode {
            id: NodeId(id),
            renewals: hb as u64,
            is_member,
            address: address.parse().ok(),
        };
        Ok(rows.into_iter().map(node).collect())
    }

    /// Whether a node has renewed its lease in this database since `before` was read, or does so
    /// within `wait`.
    pub fn is_renewed<'a>(
        &'a mut self,
        before: &'a [RecordedNode],
        wait: Duration,
    ) -> BoxFuture<'a, Result<bool, OpenError>> {
        Box::pin(async move {
            let before: HashMap<_, _> =
                before.iter().map(|node| (node.id, node.renewals)).collect();
            let is_news = |node: &RecordedNode| {
                node.is_member && before.get(&node.id) != Some(&node.renewals)
            };
            let until = clock::now() + wait;
            loop {
                let is_last = clock::now() >= until;
                if self.nodes().await?.iter().any(is_news) {
                    return Ok(true);
                }
                if is_last {
                    return Ok(false);
                }
                sleep(RENEWALS_CHECKED_EVERY).await;
            }
        })
    }

    /// Whether the cluster came from a database of this server to which nodes are connected.
    pub fn is_former_home_in_use<'a>(
        &'a mut self,
        seen: &'a HomeRecord,
    ) -> BoxFuture<'a, Result<bool, OpenError>> {
        Box::pin(async move {
            let Some([system, name, _]) = seen.stored.as_deref() else { return Ok(false) };
            if seen.present.first() != Some(system) {
                return Ok(false);
            }
            let read = sqlx::query_scalar(
                "SELECT EXISTS (SELECT 1 FROM pg_stat_activity \
                 WHERE datname::text = $1 AND application_name LIKE '% ' || $2)",
            );
            let read = read.bind(name).bind(LEASE_CONNECTION);
            answer(&self.database, read.fetch_one(&mut self.connection)).await
        })
    }
}

pub(super) async fn answer<T>(
    database: &Database,
    statement: impl Future<Output = Result<T, sqlx::Error>>,
) -> Result<T, OpenError> {
    match timeout(STORE_READ_MAX, statement).await {
        Ok(answer) => answer.map_err(|error| database.failed(error)),
        Err(_) => Err(database.refused("does not answer in time")),
    }
}
