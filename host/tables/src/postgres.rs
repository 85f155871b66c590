//! The tables in PostgreSQL.

mod step;
mod values;

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures_util::TryStreamExt;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use sqlx::postgres::PgArguments;
use sqlx::{AssertSqlSafe, Executor, PgConnection, Row};
use tokio::sync::Semaphore;
use tokio::time::timeout;

use crate::backend::{
    ReadKind, RowCollector, TableBackend, TableChange, TableSnapshot, WriteKind, check_claim,
    claim_statements, own_tables,
};
use crate::error::TableError;
use crate::limits::{
    QUERY_AD_HOC_READERS, QUERY_LOCK_WAIT_MAX, QUERY_READERS, QUERY_SCHEMA_CHANGE_MAX,
    QUERY_WRITE_MAX, QUERY_WRITERS, STORE_CONNECT_MAX,
};
use stead_common::config::Secret;
use stead_journal::OpenError;
use stead_journal::postgres::{ConnectionPool, Database, is_demotion, reason};
use stead_query::{QueryRows, SqlDialect, SqlStatement};

/// Tables grow fast, and the best plan depends on the values. So each statement is planned, with all means.
const PLANNING: &str = "SET plan_cache_mode = 'force_custom_plan'; SET enable_seqscan = on; \
    SET enable_bitmapscan = on; SET enable_sort = on";
/// The host's own statements go by keys. Beside a long transaction the server counts only the live rows of a table, and
/// would rather scan it with all its dead ones.
const PLANNING_BY_KEY: &str = "SET plan_cache_mode = 'force_custom_plan'; SET enable_sort = on";
/// Nodes that start together would create the same tables.
const ONE_AT_A_TIME: &str =
    "SELECT pg_advisory_xact_lock(hashtext('stead_table'), hashtext(current_schema()));";
const NO_SUCH_TABLE: &str = "42P01";

pub(crate) struct PgTables {
    database: Database,
    owner: Vec<u8>,
    /// None until the host's own tables are known to exist.
    dialect: Arc<Mutex<Option<SqlDialect>>>,
    /// By [`ReadKind`]. The last one also writes.
    pools: [(ConnectionPool, Arc<Semaphore>); 3],
    /// A long change has a connection of its own.
    changing_schema: Semaphore,
}

struct PgSnapshot(PgConnection, SqlDialect);

impl From<sqlx::Error> for TableError {
    fn from(error: sqlx::Error) -> Self {
        let code = error.as_database_error().and_then(|it| it.code()).unwrap_or_default();
        match &*code {
            "57014" => Self::TooLong,
            "22003" | "22008" => Self::OutOfRange,
            "55P03" => {
                Self::Unavailable("another program or a new index has locked a table".into())
            }
            _ if code.starts_with("22") || code.starts_with("54") => Self::Refused(reason(&error)),
            _ => Self::Unavailable(reason(&error)),
        }
    }
}

fn time_limits(time_max: Duration, lock_wait_max: Duration) -> String {
    format!(
        "SET statement_timeout = {}; SET lock_timeout = {}",
        time_max.as_millis(),
        lock_wait_max.as_millis()
    )
}

impl PgTables {
    pub fn new(url: &Secret, owner: &[u8]) -> Result<Self, OpenError> {
        let database = Database::parse(url)?.named("views");
        let pool = |(kind, connections): (ReadKind, u32)| {
            let planning = if kind == ReadKind::Own { PLANNING_BY_KEY } else { PLANNING };
            let settings =
                format!("{planning}; {}", time_limits(kind.time_max(), QUERY_LOCK_WAIT_MAX));
            let pool = ConnectionPool::new(&database.clone().with_settings(settings), connections);
            (pool, Arc::new(Semaphore::new(connections as usize)))
        };
        let sizes = [
            (ReadKind::Query, QUERY_READERS),
            (ReadKind::AdHoc, QUERY_AD_HOC_READERS),
            (ReadKind::Own, QUERY_WRITERS),
        ];
        let pools = sizes.map(pool);
        // A vacuum gives way only to one who has waited for `deadlock_timeout`, by default a second.
        let limits = time_limits(QUERY_SCHEMA_CHANGE_MAX, 2 * QUERY_LOCK_WAIT_MAX);
        let database = database.with_settings(format!("{PLANNING}; {limits}"));
        Ok(Self {
            database,
            owner: owner.into(),
            dialect: Arc::default(),
            pools,
            changing_schema: Semaphore::new(1),
        })
    }

    /// Works to the end even if the caller has gone, because a connection that is left in a statement is lost.
    async fn run<T: Send + 'static>(
        &self,
        kind: ReadKind,
        work: impl for<'c> FnOnce(&'c mut PgConnection) -> BoxFuture<'c, Result<T, sqlx::Error>>
        + Send
        + 'static,
    ) -> Result<T, sqlx::Error> {
        let closed = || sqlx::Error::Io(std::io::Error::other("the node is stopping"));
        let (pool, permits) = self.pools[kind as usize].clone();
        let (permit, dialect) =
            (permits.acquire_owned().await.map_err(|_| closed())?, self.dialect.clone());
        let task = stead_common::spawn(async move {
            let done = pool.run(STORE_CONNECT_MAX, kind.time_max() + STORE_CONNECT_MAX, work).await;
            drop(permit);
            // The database may have been emptied.
            if done.as_ref().is_err_and(|it| {
                it.as_database_error().is_some_and(|it| it.code().as_deref() == Some(NO_SUCH_TABLE))
            }) {
                *dialect.lock() = None;
            }
            done
        });
        task.await.map_err(|_| closed())?
    }
}

async fn open(
    connection: &mut PgConnection,
    owner: &[u8],
) -> Result<(SqlDialect, QueryRows), sqlx::Error> {
    const LOOK: &str = "SELECT current_setting('server_encoding'), \
        to_regclass(quote_ident(current_schema()) || '.stead_name') IS NULL";
    let found = connection.fetch_one(LOOK).await?;
    let dialect = if found.try_get::<&str, _>(0)? == "UTF8" {
        SqlDialect::Postgres
    } else {
        SqlDialect::PostgresBytes
    };
    let (claim, claimed) = claim_statements(dialect, owner);
    if found.try_get(1)? {
        connection
            .execute(AssertSqlSafe(format!("{ONE_AT_A_TIME}{}{claim}", own_tables(dialect))))
            .await?;
    }
    let mut owners = read(connection, dialect, claimed.clone(), usize::MAX).await?;
    // An operator has released it.
    if owners.as_ref().is_some_and(|it| it.rows.is_empty()) {
        connection.execute(AssertSqlSafe(claim)).await?;
        owners = read(connection, dialect, claimed, usize::MAX).await?;
    }
    Ok((dialect, owners.unwrap_or_default()))
}

/// None if a number of the result is out of range.
async fn read(
    connection: &mut PgConnection,
    dialect: SqlDialect,
    SqlStatement { text, parameters, columns }: SqlStatement,
    bytes_max: usize,
) -> Result<Option<QueryRows>, sqlx::Error> {
    let arguments = values::arguments(dialect, parameters).map_err(sqlx::Error::Encode)?;
    let mut rows = sqlx::query_with(AssertSqlSafe(text), arguments).fetch(connection);
    let (mut collected, mut fits) = (RowCollector::new(bytes_max), true);
    while let Some(row) = rows.try_next().await? {
        if collected.wants_row() {
            let row = values::row(&row, &columns)?;
            fits &= row.is_some();
            collected.add(row.unwrap_or_default());
        }
    }
    Ok(fits.then_some(collected.read))
}

/// False if a statement has not changed the rows that it must.
async fn write(
    connection: &mut PgConnection,
    dialect: SqlDialect,
    kind: WriteKind,
    changes: Vec<TableChange>,
) -> Result<bool, sqlx::Error> {
    if kind == WriteKind::Step && changes.first().is_some_and(|first| first.is_checked) {
        return step::write(connection, dialect, changes).await;
    }
    let is_repeatable = kind == WriteKind::Repeatable;
    connection
        .execute(if is_repeatable { "BEGIN; SET LOCAL synchronous_commit = off" } else { "BEGIN" })
        .await?;
    let changed = async {
        for TableChange { text, kinds, rows, is_checked } in changes {
            let count = rows.len() as u64;
            let mut arguments = PgArguments::default();
            values::add_arrays(&mut arguments, dialect, &kinds, rows)
                .map_err(sqlx::Error::Encode)?;
            let query =
                sqlx::query_with(AssertSqlSafe(text), arguments).persistent(!kinds.is_empty());
            if query.execute(&mut *connection).await?.rows_affected() != count && is_checked {
                return Ok(false);
            }
        }
        Ok(true)
    }
    .await;
    let is_kept = matches!(changed, Ok(true)) && kind != WriteKind::Trial;
    connection.execute(if is_kept { "COMMIT" } else { "ROLLBACK" }).await?;
    changed
}

#[async_trait]
impl TableBackend for PgTables {
    async fn dialect(&self) -> Result<SqlDialect, TableError> {
        if let Some(known) = *self.dialect.lock() {
            return Ok(known);
        }
        let owner = self.owner.clone();
        let (dialect, claimed) =
            self.run(ReadKind::Own, |it| Box::pin(async move { open(it, &owner).await })).await?;
        check_claim(claimed, &self.owner)?;
        Ok(*self.dialect.lock().insert(dialect))
    }

    async fn read(
        &self,
        kind: ReadKind,
        statement: SqlStatement,
        bytes_max: usize,
    ) -> Result<QueryRows, TableError> {
        let dialect = self.dialect().await?;
        let attempt = |statement| {
            self.run(kind, move |connection| {
                Box::pin(read(connection, dialect, statement, bytes_max))
            })
        };
        let rows = match attempt(statement.clone()).await {
            Err(error) if is_demotion(&error) => attempt(statement).await?,
            rows => rows?,
        };
        rows.ok_or(TableError::OutOfRange)
    }

    async fn write(&self, kind: WriteKind, changes: Vec<TableChange>) -> Result<(), TableError> {
        let dialect = self.dialect().await?;
        let is_done = if kind == WriteKind::Schema {
            let _turn = self.changing_schema.acquire().await;
            let mut connection = self.database.connect().await?;
            let written =
                timeout(QUERY_SCHEMA_CHANGE_MAX, write(&mut connection, dialect, kind, changes))
                    .await;
            _ = timeout(QUERY_LOCK_WAIT_MAX, sqlx::Connection::close(connection)).await;
            written.map_err(|_| TableError::TooLong)??
        } else {
            self.run(ReadKind::Own, move |it| Box::pin(write(it, dialect, kind, changes))).await?
        };
        is_done.then_some(()).ok_or(TableError::Moved)
    }

    async fn snapshot(&self) -> Result<Box<dyn TableSnapshot>, TableError> {
        let (dialect, mut connection) = (self.dialect().await?, self.database.connect().await?);
        connection.execute("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY").await?;
        Ok(Box::new(PgSnapshot(connection, dialect)))
    }

    async fn overwrite_deleted(&self) -> Result<Vec<String>, TableError> {
        let elsewhere = "the query database keeps deleted rows until a vacuum, and in its write-ahead log and backups";
        Ok(Vec::from_iter((!self.owner.is_empty()).then(|| elsewhere.to_owned())))
    }

    fn timeline(&self) -> Option<String> {
        self.database.timeline()
    }

    fn file_bytes(&self) -> u64 {
        0
    }

    async fn close(&self) {
        for (pool, _) in &self.pools {
            _ = timeout(QUERY_LOCK_WAIT_MAX, pool.close()).await;
        }
    }
}

#[async_trait]
impl TableSnapshot for PgSnapshot {
    async fn read(
        &mut self,
        statement: SqlStatement,
        bytes_max: usize,
    ) -> Result<QueryRows, TableError> {
        let read = timeout(QUERY_WRITE_MAX, read(&mut self.0, self.1, statement, bytes_max)).await;
        read.map_err(|_| TableError::TooLong)??.ok_or(TableError::OutOfRange)
    }
}
