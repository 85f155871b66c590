//! A lane: the connection that commits batches of some shards.

use sqlx::{Connection, Executor, PgConnection, Row};
use tokio::time::timeout;

use crate::limits::{
    STORE_COMMIT_CHECKED_WITHIN, STORE_LANES_MAX, STORE_LANES_MIN, STORE_LOCAL_TRIP_MAX,
    STORE_LOCAL_TRIPS, STORE_ONE_LANE_PROCESSORS_MAX, STORE_TRY_MAX,
};
use crate::postgres::database::Database;
use crate::postgres::slot::ConnectionSlot;
use stead_common::clock;

/// Whether the server sees a client of its own machine, and ends a commit with a sync of its own disk alone.
const SYNCS_HERE: &str = "SELECT inet_client_addr() IS NOT DISTINCT FROM inet_server_addr() \
    AND current_setting('synchronous_standby_names') = '' AND current_setting('fsync')::boolean";

/// How many lanes a node needs.
///
/// A commit costs as much as a dozen of its writes, half of that for the sync. If the database shares the node's few
/// processors, a second lane finds none of them free, and only halves the batches. Otherwise lanes work, or wait for the
/// network, at the same time.
pub async fn lane_count(first: &mut Lane, processors: usize) -> Result<usize, sqlx::Error> {
    let mut connection = first.take().await?;
    let is_enough = match processors <= STORE_ONE_LANE_PROCESSORS_MAX {
        true => timeout(STORE_TRY_MAX, is_local(&mut connection)).await.ok().and_then(Result::ok),
        false => Some(false),
    };
    if is_enough.is_some() {
        first.put_back(connection);
    }
    Ok(if is_enough == Some(true) { 1 } else { processors.clamp(STORE_LANES_MIN, STORE_LANES_MAX) })
}

pub async fn syncs_here(connection: &mut PgConnection) -> Result<bool, sqlx::Error> {
    connection.fetch_one(SYNCS_HERE).await?.try_get(0)
}

async fn is_local(connection: &mut PgConnection) -> Result<bool, sqlx::Error> {
    if !syncs_here(connection).await? {
        return Ok(false);
    }
    // The server's client may be a proxy or a tunnel.
    for _ in 0..STORE_LOCAL_TRIPS {
        let start = clock::now();
        connection.ping().await?;
        if start.elapsed() <= STORE_LOCAL_TRIP_MAX {
            return Ok(true);
        }
    }
    Ok(false)
}

pub struct Lane {
    slot: ConnectionSlot,
}

impl Lane {
    pub fn new(database: &Database) -> Self {
        Self { slot: ConnectionSlot::new(database.clone()) }
    }

    /// The lane's connection, or a new one. It is taken out for each statement, and put back only
    /// if the statement has ended.
    pub async fn take(&mut self) -> Result<PgConnection, sqlx::Error> {
        match self.slot.reuse(STORE_COMMIT_CHECKED_WITHIN).await {
            Some(connection) => Ok(connection),
            None => self.slot.connect().await,
        }
    }

    pub fn slot(&self) -> &ConnectionSlot {
        &self.slot
    }

    pub fn put_back(&mut self, connection: PgConnection) {
        self.slot.put_back(connection);
    }

    pub async fn close(&mut self) {
        self.slot.close().await;
    }
}
