//! The handle of the query database.

use std::path::Path;
use std::sync::Arc;

use futures_util::future::BoxFuture;

use crate::backend::{ReadKind, TableBackend, WriteKind};
use crate::changes::{ChangeList, KnownStatements, OwnRow, select};
use crate::error::TableError;
use crate::limits::ROWS_READ_BYTES_MAX;
use crate::postgres::PgTables;
use crate::sqlite::SqliteTables;
use stead_common::Status;
use stead_common::config::Secret;
use stead_journal::OpenError;
use stead_query::{PageRead, QueryRows, SqlStatement, SqlType, SqlValue};

/// Cheap to clone.
#[derive(Clone)]
pub struct QueryDatabase(pub(crate) Arc<dyn TableBackend>, KnownStatements);

impl QueryDatabase {
    /// The file in a data directory, which the caller has locked.
    pub fn sqlite(data_dir: &Path) -> Self {
        Self(Arc::new(SqliteTables::new(data_dir)), KnownStatements::default())
    }

    /// `owner` identifies the journal's store, if that is elsewhere. No other store can then use the database.
    pub fn postgres(url: &Secret, owner: &[u8]) -> Result<Self, OpenError> {
        Ok(Self(Arc::new(PgTables::new(url, owner)?), KnownStatements::default()))
    }

    /// `ids` are those of the query's tables.
    pub async fn query(
        &self,
        kind: ReadKind,
        read: &PageRead,
        ids: &[u64],
    ) -> Result<QueryRows, Status> {
        let statement = read.statement(self.0.dialect().await?, ids)?;
        Ok(self.0.read(kind, statement, ROWS_READ_BYTES_MAX).await?)
    }

    /// Removes the copies that deleted rows have left in files. Returns where some may still be, as sentences.
    pub async fn overwrite_deleted(&self) -> Result<Vec<String>, TableError> {
        self.0.overwrite_deleted().await
    }

    /// Changes once the node has reached a promoted standby, which may lack steps.
    pub fn timeline(&self) -> Option<String> {
        self.0.timeline()
    }

    /// The size of SQLite's files.
    pub fn file_bytes(&self) -> u64 {
        self.0.file_bytes()
    }

    pub fn close(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.0.close().await;
        })
    }

    pub(crate) async fn changes(&self) -> Result<ChangeList, TableError> {
        Ok(ChangeList::new(self.0.dialect().await?, self.1.clone()))
    }

    pub(crate) async fn write(
        &self,
        kind: WriteKind,
        changes: ChangeList,
    ) -> Result<(), TableError> {
        self.0.write(kind, changes.all).await
    }

    pub(crate) async fn select(
        &self,
        text: &str,
        parameters: Vec<SqlValue>,
        columns: &[SqlType],
    ) -> Result<impl Iterator<Item = OwnRow> + use<>, TableError> {
        self.own_rows(select(self.0.dialect().await?, text, parameters, columns)).await
    }

    pub(crate) async fn own_rows(
        &self,
        statement: SqlStatement,
    ) -> Result<impl Iterator<Item = OwnRow> + use<>, TableError> {
        let read = self.0.read(ReadKind::Own, statement, usize::MAX).await?;
        Ok(read.rows.into_iter().map(OwnRow::new))
    }
}
