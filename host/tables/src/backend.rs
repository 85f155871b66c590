//! What the tables need of a database. All statements are written above this, once for both.

use std::time::Duration;

use async_trait::async_trait;

use crate::error::TableError;
use crate::limits::{QUERY_AD_HOC_TIME_MAX, QUERY_TIME_MAX, QUERY_WRITE_MAX};
use stead_query::{QueryRows, SqlDialect, SqlStatement, SqlType, SqlValue};

/// Each kind has connections of its own, so that none delays another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadKind {
    /// Of a method.
    Query,
    /// Of an operator.
    AdHoc,
    /// By a key, for the host's own work.
    Own,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WriteKind {
    Durable,
    /// Durable, and made of statements for rows, of which only the first is checked. None reads what an earlier one has
    /// inserted, so they can be sent as one.
    Step,
    /// A crash may undo it, but then also no later one stays.
    Repeatable,
    /// May take long.
    Schema,
    /// Is undone at once.
    Trial,
}

/// A statement and the rows for which it runs. SQLite runs it for each, and PostgreSQL once with an array for each column.
#[derive(Clone, Debug, Default)]
pub(crate) struct TableChange {
    pub text: String,
    /// None for a statement without parameters.
    pub kinds: Vec<SqlType>,
    pub rows: Vec<Vec<SqlValue>>,
    /// The transaction fails with [`TableError::Moved`] unless each row changes one.
    pub is_checked: bool,
}

#[async_trait]
pub(crate) trait TableBackend: Send + Sync {
    /// Opens the database unless it is open.
    async fn dialect(&self) -> Result<SqlDialect, TableError>;

    /// Ends after the row with which the rows have `bytes_max`.
    async fn read(
        &self,
        kind: ReadKind,
        statement: SqlStatement,
        bytes_max: usize,
    ) -> Result<QueryRows, TableError>;

    /// One transaction.
    async fn write(&self, kind: WriteKind, changes: Vec<TableChange>) -> Result<(), TableError>;

    async fn snapshot(&self) -> Result<Box<dyn TableSnapshot>, TableError>;

    /// Removes the copies that deleted rows have left in files. Returns where some may still be, as sentences.
    async fn overwrite_deleted(&self) -> Result<Vec<String>, TableError>;

    /// Changes once the node has reached a promoted standby.
    fn timeline(&self) -> Option<String> {
        None
    }

    /// The size of its own files, if it has any.
    fn file_bytes(&self) -> u64;

    async fn close(&self);
}

/// Reads what the database had at the first read.
#[async_trait]
pub(crate) trait TableSnapshot: Send {
    async fn read(
        &mut self,
        statement: SqlStatement,
        bytes_max: usize,
    ) -> Result<QueryRows, TableError>;
}

impl ReadKind {
    pub(crate) fn time_max(self) -> Duration {
        match self {
            Self::Query => QUERY_TIME_MAX,
            Self::AdHoc => QUERY_AD_HOC_TIME_MAX,
            Self::Own => QUERY_WRITE_MAX,
        }
    }
}

/// Collects rows up to a number of bytes.
pub(crate) struct RowCollector {
    pub read: QueryRows,
    room: Option<usize>,
}

impl RowCollector {
    pub fn new(bytes_max: usize) -> Self {
        Self { read: QueryRows::default(), room: Some(bytes_max) }
    }

    /// Call it when there is another row. False if that is not wanted.
    pub fn wants_row(&mut self) -> bool {
        self.read.is_cut = self.room.is_none();
        self.room.is_some()
    }

    pub fn add(&mut self, row: Vec<SqlValue>) {
        self.room =
            self.room.and_then(|room| room.checked_sub(row.iter().map(SqlValue::size).sum()));
        self.read.rows.push(row);
    }
}

/// The host's own tables. Names and errors are bytes, which every encoding of a database can hold.
pub(crate) fn own_tables(dialect: SqlDialect) -> String {
    let (int, bytes) = (dialect.type_name(SqlType::Int), dialect.type_name(SqlType::Bytes));
    let tables = [
        format!(
            "stead_owner (one {int} PRIMARY KEY, format {int} NOT NULL, owner {bytes} NOT NULL)"
        ),
        format!(
            "stead_table (id {int} PRIMARY KEY, grp {bytes} NOT NULL, journal {bytes} NOT NULL, \
             layout {bytes} NOT NULL, state {int} NOT NULL)"
        ),
        format!(
            "stead_position (id {int}, shard {int}, off {int} NOT NULL, step {int} NOT NULL, \
             mark_off {int} NOT NULL, mark {int} NOT NULL, PRIMARY KEY (id, shard))"
        ),
        format!(
            "stead_laggard (id {int}, entity {bytes}, shard {int} NOT NULL, seq {int} NOT NULL, \
             tries {int} NOT NULL, due_ms {int} NOT NULL, error {bytes} NOT NULL, PRIMARY KEY (id, entity))"
        ),
        format!(
            "stead_index (id {int}, hash {int}, is_learned {int} NOT NULL, PRIMARY KEY (id, hash))"
        ),
        format!("stead_name (name {bytes} PRIMARY KEY, id {int} NOT NULL, hash {int} NOT NULL)"),
    ];
    tables.map(|table| format!("CREATE TABLE IF NOT EXISTS {table};")).concat()
}

/// Of the tables above.
const FORMAT: i64 = 1;
/// The key of `stead_position` includes the step.
pub(crate) const FORMAT_KEYED_BY_STEP: i64 = 2;

/// Records the format and the owner of a new database, and reads them.
pub(crate) fn claim_statements(dialect: SqlDialect, owner: &[u8]) -> (String, SqlStatement) {
    let owner = match dialect {
        SqlDialect::Sqlite => format!("x'{}'", hex::encode(owner)),
        _ => format!("decode('{}', 'hex')", hex::encode(owner)),
    };
    let claim =
        format!("INSERT INTO stead_owner VALUES (1, {FORMAT}, {owner}) ON CONFLICT DO NOTHING;");
    let text = "SELECT format, owner FROM stead_owner".into();
    (
        claim,
        SqlStatement { text, parameters: Vec::new(), columns: vec![SqlType::Int, SqlType::Bytes] },
    )
}

/// `owner` is empty if the database belongs to the journal's store anyway.
pub(crate) fn check_claim(found: QueryRows, owner: &[u8]) -> Result<(), TableError> {
    let fault = match found.rows.first().map(Vec::as_slice) {
        Some([SqlValue::Int(format), _]) if *format > FORMAT_KEYED_BY_STEP.into() => {
            "a newer stead has written it; start that version"
        }
        Some([_, SqlValue::Bytes(found)]) if !owner.is_empty() && found != owner => {
            "it has the views of another store; give --query-store a database or a schema of its own. \
             If this store replaces that one, as after a restore, run `DELETE FROM stead_owner` there"
        }
        _ => return Ok(()),
    };
    Err(TableError::Unavailable(fault.into()))
}
