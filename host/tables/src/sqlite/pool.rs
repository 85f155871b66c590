//! Connections to the file of the tables.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use sqlx::sqlite::{SqliteConnectOptions, SqliteJournalMode};
use sqlx::{ConnectOptions, Connection as _, SqliteConnection};
use tokio::sync::Semaphore;

use crate::error::TableError;
use crate::limits::{
    QUERY_CACHE_BYTES, QUERY_LOCK_WAIT_MAX, QUERY_LOG_BYTES, QUERY_STATEMENTS_KEPT,
};
use crate::sqlite::{fault, functions, values};
use stead_common::clock::{self, Instant};
use stead_journal::sqlite::clearing_vfs;

/// SQLite's instructions between two looks at the time.
const CHECK_EVERY: i32 = 10_000;
const PAGE_BYTES: usize = 4_096;

/// Cheap to clone. Unlike sqlx's pool, it keeps a state beside each connection, and asks none whether it is alive.
#[derive(Clone)]
pub(super) struct SqlitePool {
    permits: Arc<Semaphore>,
    size: usize,
    idle: Arc<Mutex<Vec<TablesConnection>>>,
    settings: Arc<SqliteConnectOptions>,
}

pub(super) struct TablesConnection {
    pub sql: SqliteConnection,
    /// Whether a commit waits for the disk.
    pub is_synchronous: bool,
    /// When a statement is interrupted.
    deadline: Arc<Mutex<Option<Instant>>>,
}

impl TablesConnection {
    async fn open(settings: &SqliteConnectOptions) -> Result<Self, TableError> {
        let mut sql = settings.connect().await.map_err(fault)?;
        let deadline: Arc<Mutex<Option<Instant>>> = Arc::default();
        let (mut handle, end) = (sql.lock_handle().await.map_err(fault)?, deadline.clone());
        functions::add(&mut handle)?;
        handle.set_progress_handler(CHECK_EVERY, move || {
            end.lock().is_none_or(|end| clock::now() <= end)
        });
        drop(handle);
        Ok(Self { sql, is_synchronous: true, deadline })
    }

    pub fn limit_time(&self, most: Duration) {
        *self.deadline.lock() = Some(clock::now() + most);
    }
}

impl SqlitePool {
    pub fn readers(path: &Path, connections: u32) -> Self {
        Self::new(settings(path).pragma("query_only", "on"), connections as usize)
    }

    pub fn writer(path: &Path) -> Self {
        let settings = settings(path)
            .create_if_missing(true)
            // Each statement of a step has several texts.
            .statement_cache_capacity(4 * QUERY_STATEMENTS_KEPT)
            .page_size(PAGE_BYTES as u32)
            .journal_mode(SqliteJournalMode::Wal)
            .pragma("synchronous", "full")
            .pragma("fullfsync", "on")
            .pragma("secure_delete", "on")
            .pragma("wal_autocheckpoint", (QUERY_LOG_BYTES / PAGE_BYTES).to_string())
            .pragma("journal_size_limit", (2 * QUERY_LOG_BYTES).to_string());
        Self::new(settings, 1)
    }

    fn new(settings: SqliteConnectOptions, size: usize) -> Self {
        let permits = Arc::new(Semaphore::new(size));
        Self { permits, size, idle: Arc::default(), settings: settings.into() }
    }

    /// Works to the end even if the caller has gone, so that no connection is left in a transaction.
    pub async fn run<T: Send + 'static>(
        &self,
        work: impl for<'c> FnOnce(&'c mut TablesConnection) -> BoxFuture<'c, Result<T, TableError>>
        + Send
        + 'static,
    ) -> Result<T, TableError> {
        let closed = || TableError::Unavailable("the node is stopping".into());
        let permit = self.permits.clone().acquire_owned().await.map_err(|_| closed())?;
        let (idle, settings) = (self.idle.clone(), self.settings.clone());
        let task = stead_common::spawn(async move {
            let kept = idle.lock().pop();
            let mut connection = match kept {
                Some(kept) => kept,
                None => TablesConnection::open(&settings).await?,
            };
            let done = work(&mut connection).await;
            if done.is_ok() || connection.sql.ping().await.is_ok() {
                idle.lock().push(connection);
            }
            drop(permit);
            done
        });
        task.await.map_err(|_| closed())?
    }

    pub fn is_at_work(&self) -> bool {
        self.permits.available_permits() < self.size
    }

    /// Waits a little for work that has begun.
    pub async fn close(&self) {
        let all = self.permits.acquire_many(self.size as u32);
        let _ended = tokio::time::timeout(QUERY_LOCK_WAIT_MAX, all).await;
        self.permits.close();
        let idle = std::mem::take(&mut *self.idle.lock());
        for connection in idle {
            _ = connection.sql.close().await;
        }
    }
}

fn settings(path: &Path) -> SqliteConnectOptions {
    SqliteConnectOptions::new()
        .filename(path)
        .vfs(clearing_vfs())
        .collation("stead_decimal", values::compare_decimals)
        .foreign_keys(false)
        .busy_timeout(QUERY_LOCK_WAIT_MAX)
        .statement_cache_capacity(QUERY_STATEMENTS_KEPT)
        .pragma("cache_size", format!("-{}", QUERY_CACHE_BYTES / 1024))
        .disable_statement_logging()
}
