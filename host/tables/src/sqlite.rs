//! The tables in a file of SQLite, beside the journal's.

mod functions;
mod values;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use parking_lot::Mutex;
use rusqlite::{Connection, ErrorCode, OpenFlags, Statement, TransactionBehavior};
use tokio::sync::{OnceCell, Semaphore};

use crate::backend::{
    ReadKind, RowCollector, TableBackend, TableChange, TableSnapshot, WriteKind, check_claim,
    claim_statements, own_tables,
};
use crate::error::TableError;
use stead_common::clock;
use stead_common::limits::{
    QUERY_AD_HOC_READERS, QUERY_CACHE_BYTES, QUERY_LOCK_WAIT_MAX, QUERY_LOG_BYTES, QUERY_READERS,
    QUERY_STATEMENTS_KEPT, QUERY_TIME_MAX, QUERY_WRITERS,
};
use stead_journal::sqlite::clearing_vfs;
use stead_query::{QueryRows, SqlDialect, SqlStatement, SqlValue};

pub const FILE: &str = stead_journal::sqlite::VIEWS_FILE;
/// SQLite's instructions between two looks at the time.
const CHECK_EVERY: i32 = 10_000;
const PAGE_BYTES: usize = 4_096;
/// SQLite cuts a log to half of this when it begins it again, which queries that overlap can put off for ever.
const LONG_LOG_BYTES: u64 = 4 * QUERY_LOG_BYTES as u64;

pub(crate) struct SqliteTables {
    path: PathBuf,
    opened: OnceCell<()>,
    writer: SqlitePool,
    /// By [`ReadKind`].
    readers: [SqlitePool; 3],
    /// The size at which the writer waits for the readers, and empties the log.
    log_bytes_max: AtomicU64,
}

struct SqlitePool {
    permits: Arc<Semaphore>,
    idle: Arc<Mutex<Vec<Connection>>>,
    path: PathBuf,
    may_write: bool,
}

struct SqliteSnapshot(SqlitePool);

impl SqlitePool {
    fn new(path: &Path, connections: u32, may_write: bool) -> Self {
        let permits = Arc::new(Semaphore::new(connections as usize));
        Self { permits, idle: Arc::default(), path: path.into(), may_write }
    }

    /// Works on a thread that may block, to the end even if the caller has gone.
    async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Connection) -> Result<T, TableError> + Send + 'static,
    ) -> Result<T, TableError> {
        let closed = || TableError::Unavailable("the node is stopping".into());
        let permit = self.permits.clone().acquire_owned().await.map_err(|_| closed())?;
        let (idle, path, may_write) = (self.idle.clone(), self.path.clone(), self.may_write);
        let work = move || {
            let kept = idle.lock().pop();
            let mut connection = kept.map_or_else(|| connect(&path, may_write), Ok)?;
            let done = work(&mut connection);
            idle.lock().push(connection);
            drop(permit);
            done
        };
        tokio::task::spawn_blocking(work).await.map_err(|_| closed())?
    }

    fn close(&self) {
        self.permits.close();
        self.idle.lock().clear();
    }
}

fn connect(path: &Path, may_write: bool) -> Result<Connection, TableError> {
    let create = if may_write { OpenFlags::SQLITE_OPEN_CREATE } else { OpenFlags::empty() };
    let flags = OpenFlags::SQLITE_OPEN_READ_WRITE | OpenFlags::SQLITE_OPEN_NO_MUTEX | create;
    let connection = Connection::open_with_flags_and_vfs(path, flags, clearing_vfs())?;
    connection.busy_timeout(QUERY_LOCK_WAIT_MAX)?;
    connection.set_prepared_statement_cache_capacity(QUERY_STATEMENTS_KEPT);
    connection.execute_batch(&format!("PRAGMA cache_size = -{}", QUERY_CACHE_BYTES / 1024))?;
    connection.execute_batch(&match may_write {
        true => format!(
            "PRAGMA page_size = {PAGE_BYTES}; PRAGMA journal_mode = wal; PRAGMA fullfsync = on; PRAGMA secure_delete = on; \
             PRAGMA wal_autocheckpoint = {}; PRAGMA journal_size_limit = {}",
            QUERY_LOG_BYTES / PAGE_BYTES,
            2 * QUERY_LOG_BYTES
        ),
        false => "PRAGMA query_only = on".into(),
    })?;
    functions::add(&connection)?;
    Ok(connection)
}

impl From<rusqlite::Error> for TableError {
    fn from(error: rusqlite::Error) -> Self {
        match error.sqlite_error_code() {
            Some(ErrorCode::OperationInterrupted) => Self::TooLong,
            Some(ErrorCode::TooBig) => Self::Refused(error.to_string()),
            Some(ErrorCode::DatabaseCorrupt | ErrorCode::NotADatabase) => {
                Self::Unavailable(format!(
                    "{FILE} is damaged ({error}); stop the node and restore a backup, or delete the file to rebuild the views"
                ))
            }
            _ if error.to_string() == functions::OUT_OF_RANGE => Self::OutOfRange,
            _ => Self::Unavailable(format!("{FILE}: {error}")),
        }
    }
}

fn bind(statement: &mut Statement, parameters: &[SqlValue]) -> rusqlite::Result<()> {
    let mut numbered = parameters.iter().zip(1..=statement.parameter_count());
    numbered.try_for_each(|(value, at)| statement.raw_bind_parameter(at, values::stored(value)))
}

fn read(
    connection: &Connection,
    read: &SqlStatement,
    bytes_max: usize,
) -> Result<QueryRows, TableError> {
    let mut statement = connection.prepare_cached(&read.text)?;
    bind(&mut statement, &read.parameters)?;
    let (mut rows, mut collected) = (statement.raw_query(), RowCollector::new(bytes_max));
    while let Some(row) = rows.next()?
        && collected.wants_row()
    {
        let cell = |(at, kind)| values::typed(row.get_ref(at)?, kind);
        collected
            .add(read.columns.iter().copied().enumerate().map(cell).collect::<Result<_, _>>()?);
    }
    Ok(collected.read)
}

fn write(
    connection: &mut Connection,
    kind: WriteKind,
    changes: &[TableChange],
) -> Result<(), TableError> {
    let is_repeatable = kind == WriteKind::Repeatable;
    connection.execute_batch(if is_repeatable {
        "PRAGMA synchronous = normal"
    } else {
        "PRAGMA synchronous = full"
    })?;
    let transaction = connection.transaction_with_behavior(TransactionBehavior::Immediate)?;
    for change in changes {
        let mut statement = transaction.prepare_cached(&change.text)?;
        for row in &change.rows {
            bind(&mut statement, row)?;
            if statement.raw_execute()? != 1 && change.is_checked {
                return Err(TableError::Moved);
            }
        }
    }
    Ok(if kind == WriteKind::Trial { transaction.rollback() } else { transaction.commit() }?)
}

fn limit_time(connection: &Connection, most: Duration) -> rusqlite::Result<()> {
    let end = clock::now() + most;
    connection.progress_handler(CHECK_EVERY, Some(move || clock::now() > end))
}

fn bytes_of(file: &Path) -> u64 {
    std::fs::metadata(file).map_or(0, |it| it.len())
}

impl SqliteTables {
    pub fn new(data_dir: &Path) -> Self {
        let path = data_dir.join(FILE);
        let readers = [QUERY_READERS, QUERY_AD_HOC_READERS, QUERY_WRITERS]
            .map(|it| SqlitePool::new(&path, it, false));
        let (writer, log_bytes_max) = (SqlitePool::new(&path, 1, true), LONG_LOG_BYTES.into());
        Self { opened: OnceCell::new(), writer, readers, path, log_bytes_max }
    }

    fn log_bytes(&self) -> u64 {
        bytes_of(&self.path.with_extension("db-wal"))
    }

    /// Holds all writes back, so queries that begin meanwhile soon need no log. False if another reader is in the way.
    async fn empty_log(&self) -> Result<bool, TableError> {
        let queries = self.readers[ReadKind::Query as usize].permits.clone();
        let attempts = move |connection: &mut Connection| {
            // Once until the log is in the file, and once until nobody reads it.
            let end = clock::now() + 2 * QUERY_TIME_MAX;
            loop {
                let has_queries = queries.available_permits() < QUERY_READERS as usize;
                let is_busy: bool =
                    connection
                        .query_row("PRAGMA wal_checkpoint(TRUNCATE)", [], |row| row.get(0))?;
                if !(is_busy && has_queries && clock::now() < end) {
                    connection.execute_batch("PRAGMA shrink_memory")?;
                    return Ok(!is_busy);
                }
            }
        };
        self.writer.run(attempts).await
    }
}

#[async_trait]
impl TableBackend for SqliteTables {
    async fn dialect(&self) -> Result<SqlDialect, TableError> {
        let open = || {
            self.writer.run(|connection| {
                let (claim, claimed) = claim_statements(SqlDialect::Sqlite, &[]);
                let transaction = connection.transaction()?;
                transaction.execute_batch(&(own_tables(SqlDialect::Sqlite) + &claim))?;
                check_claim(read(&transaction, &claimed, usize::MAX)?, &[])?;
                Ok(transaction.commit()?)
            })
        };
        self.opened.get_or_try_init(open).await.map(|()| SqlDialect::Sqlite)
    }

    async fn read(
        &self,
        kind: ReadKind,
        statement: SqlStatement,
        bytes_max: usize,
    ) -> Result<QueryRows, TableError> {
        let read = move |connection: &mut Connection| {
            limit_time(connection, kind.time_max())?;
            read(connection, &statement, bytes_max)
        };
        self.readers[kind as usize].run(read).await
    }

    async fn write(&self, kind: WriteKind, changes: Vec<TableChange>) -> Result<(), TableError> {
        self.writer.run(move |connection| write(connection, kind, &changes)).await?;
        let log_bytes = self.log_bytes();
        if log_bytes <= LONG_LOG_BYTES {
            self.log_bytes_max.store(LONG_LOG_BYTES, Ordering::Relaxed);
        } else if log_bytes > self.log_bytes_max.load(Ordering::Relaxed) {
            // A backup or an analyst may read for hours, and must not delay every step.
            self.log_bytes_max.store(2 * log_bytes, Ordering::Relaxed);
            _ = self.empty_log().await;
        }
        Ok(())
    }

    async fn snapshot(&self) -> Result<Box<dyn TableSnapshot>, TableError> {
        let own = SqlitePool::new(&self.path, 1, false);
        own.run(|connection| Ok(connection.execute_batch("BEGIN")?)).await?;
        Ok(Box::new(SqliteSnapshot(own)))
    }

    async fn overwrite_deleted(&self) -> Result<Vec<String>, TableError> {
        let is_read = || format!("a long read keeps {FILE}-wal from being emptied");
        self.empty_log().await?.then(Vec::new).ok_or_else(|| TableError::Unavailable(is_read()))
    }

    fn file_bytes(&self) -> u64 {
        bytes_of(&self.path) + self.log_bytes()
    }

    async fn close(&self) {
        self.readers.iter().for_each(SqlitePool::close);
        // The last connection moves the log into the file.
        _ = tokio::time::timeout(QUERY_LOCK_WAIT_MAX, self.writer.permits.acquire()).await;
        self.writer.close();
    }
}

#[async_trait]
impl TableSnapshot for SqliteSnapshot {
    async fn read(
        &mut self,
        statement: SqlStatement,
        bytes_max: usize,
    ) -> Result<QueryRows, TableError> {
        self.0.run(move |connection| read(connection, &statement, bytes_max)).await
    }
}
