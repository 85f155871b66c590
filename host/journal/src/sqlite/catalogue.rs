//! Modules and revisions.

use async_trait::async_trait;
use bytes::Bytes;

use crate::error::StoreError;
use crate::sqlite::inner::SqliteStore;
use crate::store::{CatalogueStore, ModuleRecord, RevisionRecord, revision_conflict};
use crate::stored_row::{self, module, module_record, revision_record};
use stead_common::{Digest, Rollout};

#[async_trait]
impl CatalogueStore for SqliteStore {
    async fn put_module(&self, record: &ModuleRecord, bytes: &Bytes) -> Result<(), StoreError> {
        let insert = sqlx::query(
            "INSERT OR IGNORE INTO module (digest, name, bytes, uploaded_at_ms, data) \
             VALUES (?, ?, ?, ?, ?)",
        );
        let insert = insert
            .bind(record.digest.0.to_vec())
            .bind(record.name.clone())
            .bind(record.bytes as i64)
            .bind(record.uploaded_at_ms as i64)
            .bind(bytes.to_vec());
        self.0.write_one(insert).await.map(drop)
    }

    async fn module(&self, digest: &Digest) -> Result<Option<(ModuleRecord, Bytes)>, StoreError> {
        let query = sqlx::query(
            "SELECT digest, name, bytes, uploaded_at_ms, data FROM module WHERE digest = ?",
        )
        .bind(&digest.0[..]);
        let row = self.0.readers.optional(query).await?;
        module(row, *digest).await
    }

    async fn modules(&self) -> Result<Vec<ModuleRecord>, StoreError> {
        let query = sqlx::query(stored_row::MODULES);
        let rows = self.0.readers.all(query).await?;
        rows.iter().map(module_record).collect()
    }

    async fn put_revision(&self, record: &RevisionRecord) -> Result<(), StoreError> {
        let revision = record.revision.0 as i64;
        let insert = sqlx::query(
            "INSERT INTO deployment (revision, modules, created_at_ms, note, grants, rollout, settings) \
             SELECT ?1, ?2, ?3, ?4, ?5, ?6, ?7 WHERE ?1 = (SELECT coalesce(max(revision), 0) + 1 FROM deployment)",
        );
        let digests: Vec<u8> = record.modules.iter().flat_map(|digest| digest.0).collect();
        let insert = insert
            .bind(revision)
            .bind(digests)
            .bind(record.created_at_ms as i64)
            .bind(record.note.clone())
            .bind(record.grants.encode())
            .bind(record.rollout.as_ref().map(Rollout::encode).unwrap_or_default())
            .bind(record.stored_settings());
        match self.0.write_one(insert).await? {
            0 => Err(revision_conflict(record.revision)),
            _ => Ok(()),
        }
    }

    async fn revisions(&self) -> Result<Vec<RevisionRecord>, StoreError> {
        let query = sqlx::query(stored_row::REVISIONS);
        let rows = self.0.readers.all(query).await?;
        rows.iter().map(revision_record).collect()
    }

    async fn newest_revision(&self) -> Result<Option<RevisionRecord>, StoreError> {
        let query = sqlx::query(stored_row::NEWEST_REVISION);
        self.0.readers.optional(query).await?.as_ref().map(revision_record).transpose()
    }
}
