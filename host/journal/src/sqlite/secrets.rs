//! Secrets of functions.

use async_trait::async_trait;

use crate::error::StoreError;
use crate::sqlite::inner::SqliteStore;
use crate::store::{SecretRecord, SecretStore};
use crate::stored_row::secret_record;

#[async_trait]
impl SecretStore for SqliteStore {
    async fn secrets(&self) -> Result<Vec<SecretRecord>, StoreError> {
        let query = sqlx::query("SELECT name, sealed, changed_at_ms FROM secret ORDER BY name");
        let rows = self.0.readers.all(query).await?;
        rows.iter().map(secret_record).collect()
    }

    async fn put_secret(&self, record: &SecretRecord) -> Result<(), StoreError> {
        let insert = sqlx::query(
            "INSERT INTO secret (name, sealed, changed_at_ms) VALUES (?, ?, ?) ON CONFLICT (name) \
             DO UPDATE SET sealed = excluded.sealed, changed_at_ms = excluded.changed_at_ms",
        );
        let insert = insert
            .bind(record.name.clone())
            .bind(record.sealed.clone())
            .bind(record.changed_at_ms as i64);
        self.0.write_one(insert).await.map(drop)
    }

    async fn reseal_secret(&self, read: &SecretRecord, sealed: &[u8]) -> Result<bool, StoreError> {
        let update = sqlx::query("UPDATE secret SET sealed = ? WHERE name = ? AND sealed = ?");
        let update = update.bind(sealed.to_vec()).bind(read.name.clone()).bind(read.sealed.clone());
        Ok(self.0.write_one(update).await? > 0)
    }

    async fn delete_secret(&self, name: &str) -> Result<bool, StoreError> {
        let delete = sqlx::query("DELETE FROM secret WHERE name = ?").bind(name.to_owned());
        Ok(self.0.write_one(delete).await? > 0)
    }
}
