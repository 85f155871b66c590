//! A lane: the connection that commits batches of some shards.

use sqlx::{Connection, Executor, PgConnection, Row};
use tokio::time::timeout;

use crate::limits::{
    RECEIPT_PARTITION_ASKED_EVERY, STORE_COMMIT_CHECKED_WITHIN, STORE_COMMIT_MAX, STORE_LANES_MAX,
    STORE_LANES_MIN, STORE_LOCAL_TRIP_MAX, STORE_LOCAL_TRIPS, STORE_ONE_LANE_PROCESSORS_MAX,
    STORE_TRY_MAX,
};
use crate::postgres::database::Database;
use crate::postgres::fault::{self, PgFault};
use crate::postgres::receipt_periods::ReceiptPeriod;
use crate::postgres::slot::ConnectionSlot;
use stead_common::clock::{self, Instant};

/// Whether the server sees a client of its own machine, and ends a commit with a sync of its own disk alone.
const SYNCS_HERE: &str = "SELECT inet_client_addr() IS NOT DISTINCT FROM inet_server_addr() \
    AND current_setting('synchronous_standby_names') = '' AND current_setting('fsync')::boolean";

/// How many lanes a node needs.
///
/// A commit costs as much as a dozen of its writes, half of that for the sync. If the database shares the node's few
/// processors, a second lane would halve small batches, so the only lane sends a second batch when many writes wait.
/// Otherwise lanes work, or wait for the network, at the same time.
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
    has_reconnected: bool,
    partition: Option<PartitionAnswer>,
}

/// Whether a period of receipts had its partition when the present connection last asked.
struct PartitionAnswer {
    period: ReceiptPeriod,
    is_assigned: bool,
    asked: Instant,
}

impl Lane {
    pub fn new(database: &Database) -> Self {
        Self {
            slot: ConnectionSlot::new(database.clone()),
            has_reconnected: false,
            partition: None,
        }
    }

    /// The lane's connection, or a new one. It is taken out for each statement, and put back only
    /// if the statement has ended.
    pub async fn take(&mut self) -> Result<PgConnection, sqlx::Error> {
        match self.slot.reuse(STORE_COMMIT_CHECKED_WITHIN).await {
            Some(connection) => Ok(connection),
            None => {
                self.has_reconnected = true;
                self.partition = None;
                self.slot.connect().await
            }
        }
    }

    /// Whether the lane has connected since the last call.
    pub fn take_reconnected(&mut self) -> bool {
        std::mem::take(&mut self.has_reconnected)
    }

    /// Whether the lane's connection may write to the period's partition. After an error, the connection is unusable.
    pub async fn has_partition(
        &mut self,
        connection: &mut PgConnection,
        period: ReceiptPeriod,
    ) -> Result<bool, sqlx::Error> {
        if let Some(answer) = &self.partition
            && answer.period == period
            && (answer.is_assigned || answer.asked.elapsed() < RECEIPT_PARTITION_ASKED_EVERY)
        {
            return Ok(answer.is_assigned);
        }
        let asked = clock::now();
        let assignment = Box::pin(period.assign(connection));
        let result = self.slot.answered(asked + STORE_COMMIT_MAX, assignment).await;
        let is_assigned = match result.ok_or_else(fault::no_answer)? {
            Ok(is_assigned) => is_assigned,
            Err(error) if fault::of(&error) == PgFault::Unknown => return Err(error),
            Err(error) => {
                tracing::debug!(
                    error = fault::reason(&error),
                    "cannot get a partition for receipts"
                );
                false
            }
        };
        self.partition = Some(PartitionAnswer { period, is_assigned, asked });
        Ok(is_assigned)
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
