//! Secrets of functions.

use async_trait::async_trait;

use crate::error::StoreError;
use crate::postgres::fault;
use crate::postgres::inner::PgStore;
use crate::postgres::query::{PgQuery, rows};
use crate::store::{SecretRecord, SecretStore};
use crate::stored_row::secret_record;
use stead_common::limits::STORE_READ_MAX;

impl PgStore {
    /// Returns how many secrets a statement changed.
    async fn change_secrets(&self, statement: PgQuery<'_>) -> Result<u64, StoreError> {
        Ok(fault::within(STORE_READ_MAX, statement.execute(&self.0.listers)).await?.rows_affected())
    }
}

#[async_trait]
impl SecretStore for PgStore {
    async fn secrets(&self) -> Result<Vec<SecretRecord>, StoreError> {
        let query = sqlx::query(
            "SELECT name, sealed, changed_at_ms FROM secret ORDER BY name COLLATE \"C\"",
        );
        rows(&self.0.listers, query).await?.iter().map(secret_record).collect()
    }

    async fn put_secret(&self, record: &SecretRecord) -> Result<(), StoreError> {
        let insert = sqlx::query(
            "INSERT INTO secret (name, sealed, changed_at_ms) VALUES ($1, $2, $3) ON CONFLICT (name) \
             DO UPDATE SET sealed = excluded.sealed, changed_at_ms = excluded.changed_at_ms",
        );
        let insert =
            insert.bind(&record.name).bind(&record.sealed).bind(record.changed_at_ms as i64);
        self.change_secrets(insert).await.map(drop)
    }

    async fn reseal_secret(&self, read: &SecretRecord, sealed: &[u8]) -> Result<bool, StoreError> {
        let update = sqlx::query("UPDATE secret SET sealed = $1 WHERE name = $2 AND sealed = $3");
        let update = update.bind(sealed).bind(&read.name).bind(&read.sealed);
        Ok(self.change_secrets(update).await? > 0)
    }

    async fn delete_secret(&self, name: &str) -> Result<bool, StoreError> {
        let delete = sqlx::query("DELETE FROM secret WHERE name = $1").bind(name);
        Ok(self.change_secrets(delete).await? > 0)
    }
}
