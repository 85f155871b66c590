//! The partitions of `period_receipt`. Each takes the receipts that expire in one period, and is emptied as a whole.
//!
//! The table `receipt` can take any receipt, and readers look in both. It gets those that may be held or replaced, and
//! all others while their period has no partition. So a long dump or a wrong clock costs only speed.
//!
//! The partitions are a fixed ring. Tables that come and go would break logical replication, a dump that is just
//! starting, and nodes with different roles.

use sqlx::{AssertSqlSafe, PgConnection};

use crate::error::StoreError;
use crate::limits::{RECEIPT_PARTITION_WAIT_MAX, RECEIPT_PARTITIONS, RECEIPT_PERIOD_MS};
use crate::postgres::pool::ConnectionPool;
use crate::postgres::query::{changed, get, rows};
use crate::store::{EntityWrite, Receipt};
use crate::stored_row::number;
use stead_common::{Address, Repeater};

/// A partition that took a new period before it was emptied might never be emptied.
const ASSIGN: &str = "UPDATE receipt_partition SET until_ms = $2 WHERE part = $1 AND until_ms < $2 \
    AND NOT EXISTS (SELECT 1 FROM period_receipt WHERE part = $1) \
    AND has_table_privilege('period_receipt_' || part, 'TRUNCATE')";

const IS_ASSIGNED: &str =
    "SELECT EXISTS (SELECT 1 FROM receipt_partition WHERE part = $1 AND until_ms = $2)";

const EXPIRED: &str = "SELECT part FROM receipt_partition p WHERE until_ms <= $1 \
    AND (SELECT TRUE FROM period_receipt r WHERE r.part = p.part LIMIT 1)";

const LOCK_HOLDERS: &str = "SELECT virtualtransaction FROM pg_locks WHERE relation = $1::text::regclass \
    AND database = (SELECT oid FROM pg_database WHERE datname = current_database())";

/// A span of expiry times that share a partition, by its number since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReceiptPeriod(u64);

impl ReceiptPeriod {
    /// None if the receipt belongs in the table `receipt`.
    ///
    /// Only a command's receipt names its last event. Unlike the host's own records, it is replaced only after its expiry,
    /// so the later expiry tells which of two counts. The event also vouches for it: neither the look-up of a lost commit
    /// nor the list of a shard's entities reads the partitions.
    pub fn of(write: &EntityWrite, receipt: &Receipt) -> Option<Self> {
        let has_event = !write.events.is_empty() && receipt.last_event == Some(write.head());
        let may_be_held = receipt.repeater.is_some();
        (has_event && !may_be_held).then(|| Self::at(receipt.expires_at_ms))
    }

    pub fn at(expires_at_ms: u64) -> Self {
        Self(expires_at_ms / RECEIPT_PERIOD_MS)
    }

    pub fn partition(self) -> u64 {
        self.0 % RECEIPT_PARTITIONS
    }

    pub fn until_ms(self) -> u64 {
        (self.0 + 1).saturating_mul(RECEIPT_PERIOD_MS)
    }

    /// Gives the period its partition if that is free. Returns whether this connection may write the period's receipts
    /// there from now on. Another connection may lead to a promoted standby that lacks the assignment.
    pub async fn assign(self, connection: &mut PgConnection) -> Result<bool, sqlx::Error> {
        let partition = self.partition() as i16;
        let until_ms = number(self.until_ms());
        sqlx::query(ASSIGN).bind(partition).bind(until_ms).execute(&mut *connection).await?;
        sqlx::query_scalar(IS_ASSIGNED).bind(partition).bind(until_ms).fetch_one(connection).await
    }
}

/// Both hashes are stored, so they are those of repeaters, which never change either.
pub fn entity_hash(address: &Address) -> i32 {
    Repeater::entity(address) as i32
}

pub fn key_hash(key: &str) -> i64 {
    Repeater::group(key) as i64
}

/// Empties the partitions whose periods have ended by `until_ms`. One that is locked stays for the next sweep.
pub async fn empty_expired(pool: &ConnectionPool, until_ms: u64) -> Result<(), StoreError> {
    let until_ms = number(until_ms);
    let wait_ms = RECEIPT_PARTITION_WAIT_MAX.as_millis();
    for row in rows(pool, sqlx::query(EXPIRED).bind(until_ms)).await? {
        let partition: i16 = get(&row, 0)?;
        let table = format!("period_receipt_{partition}");
        if has_lasting_lock(pool, &table).await? {
            tracing::debug!(table, "expired receipts stay while another session uses their table");
            continue;
        }
        // One statement, so that a suspended node keeps no lock. The period is read again under the lock, because another
        // node may have emptied the partition and filled it anew.
        let statement = format!(
            "DO $$ BEGIN \
                SET LOCAL lock_timeout = {wait_ms}; \
                LOCK TABLE {table}; \
                IF (SELECT until_ms <= {until_ms} FROM receipt_partition WHERE part = {partition}) THEN \
                    TRUNCATE {table}; \
                END IF; \
             EXCEPTION WHEN lock_not_available THEN NULL; END $$"
        );
        changed(pool, sqlx::query(AssertSqlSafe(statement)).persistent(false)).await?;
    }
    Ok(())
}

/// A wait behind a dump would hold up all readers, and fail the workers of a parallel dump. Without any wait, the readers
/// of a busy cluster might never leave a gap.
async fn has_lasting_lock(pool: &ConnectionPool, table: &str) -> Result<bool, StoreError> {
    let before = lock_holders(pool, table).await?;
    if before.is_empty() {
        return Ok(false);
    }
    tokio::time::sleep(RECEIPT_PARTITION_WAIT_MAX).await;
    let after = lock_holders(pool, table).await?;
    Ok(after.iter().any(|holder| before.contains(holder)))
}

async fn lock_holders(pool: &ConnectionPool, table: &str) -> Result<Vec<String>, StoreError> {
    let holders = rows(pool, sqlx::query(LOCK_HOLDERS).bind(table)).await?;
    holders.iter().map(|row| get::<String>(row, 0)).collect()
}
