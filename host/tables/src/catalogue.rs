//! Which tables there are. One id stands for one set of a view's rows, with its child tables, and is never used again.

use std::sync::Arc;

use prost::Message as _;

use crate::backend::{ReadKind, WriteKind};
use crate::changes::{ChangeList, OwnRow, blob, int, select};
use crate::database::QueryDatabase;
use crate::error::{TableError, damaged};
use crate::positions::{self, TablePosition};
use stead_common::{JournalName, Shard};
use stead_query::SqlType::{Bytes, Int, Text};
use stead_query::{
    APPENDED, ENTITY_ID, POSITION, ROW, SqlDialect, SqlType, SqlValue, TableLayout, ViewLayout,
    table_name, words_name,
};

#[derive(Clone, Debug, PartialEq)]
pub struct ViewTable {
    pub id: u64,
    /// The name of the consumer group that writes it.
    pub group: String,
    pub journal: JournalName,
    pub layout: ViewLayout,
}

#[derive(Clone, Debug)]
pub struct TableEntry {
    pub table: Arc<ViewTable>,
    pub state: TableState,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TableState {
    Ready,
    /// Its rows are being copied from elsewhere, and it has no positions yet. The number grows with each step of that.
    Filling(u64),
    /// Its rows are wrong, or cannot be completed.
    Lost,
}

impl TableState {
    pub(crate) fn stored(self) -> SqlValue {
        SqlValue::Int(match self {
            Self::Ready => -1,
            Self::Lost => -2,
            Self::Filling(step) => step.into(),
        })
    }

    fn of(stored: u64) -> Self {
        match stored as i64 {
            -1 => Self::Ready,
            0.. => Self::Filling(stored),
            _ => Self::Lost,
        }
    }
}

impl ViewTable {
    /// Those in the database.
    pub(crate) fn names(&self) -> Vec<String> {
        let mut names = Vec::new();
        for table in &self.layout.tables {
            names.push(table_name(self.id, table.field));
            names.extend((!table.searched.is_empty()).then(|| words_name(self.id, table.field)));
        }
        names
    }
}

/// The key, the columns that the host adds, and the others. Returns also how many are the key.
pub(crate) fn columns_of(table: &TableLayout) -> (Vec<(String, SqlType)>, usize) {
    let second = if table.field == 0 { APPENDED } else { POSITION };
    let own = [(ENTITY_ID, Text), (second, Int), (ROW, Bytes)]
        .map(|(name, kind)| (name.to_owned(), kind));
    (own.into_iter().chain(table.cells()).collect(), key_columns(table))
}

pub(crate) fn key_columns(table: &TableLayout) -> usize {
    if table.field == 0 { 1 } else { 2 }
}

pub(crate) const WORD_COLUMNS: [(&str, SqlType); 4] =
    [("word", Text), ("cell", Text), (ENTITY_ID, Text), (POSITION, Int)];

fn definition(dialect: SqlDialect, columns: &[(impl AsRef<str>, SqlType)], key: usize) -> String {
    let column = |(name, kind): &(_, SqlType)| {
        let is_text = dialect == SqlDialect::Postgres && *kind == Text;
        let collation = if is_text { " COLLATE \"C\"" } else { "" };
        format!("{} {}{collation}, ", AsRef::<str>::as_ref(name), dialect.type_name(*kind))
    };
    let key: Vec<&str> = columns[..key].iter().map(|(name, _)| name.as_ref()).collect();
    format!("({}PRIMARY KEY ({}))", columns.iter().map(column).collect::<String>(), key.join(", "))
}

impl QueryDatabase {
    pub async fn tables(&self) -> Result<Vec<TableEntry>, TableError> {
        let text = "SELECT id, grp, journal, layout, state FROM stead_table ORDER BY id";
        let entry = |mut row: OwnRow| {
            let (id, group, journal) = (row.int()?, row.name()?, row.name()?.as_str().into());
            let layout = ViewLayout::decode(row.bytes()?).map_err(|_| damaged("a layout"))?;
            let table = Arc::new(ViewTable { id, group, journal, layout });
            Ok(TableEntry { table, state: TableState::of(row.int()?) })
        };
        self.select(text, Vec::new(), &[Int, Bytes, Bytes, Bytes, Int]).await?.map(entry).collect()
    }

    /// Creates a table, unless it exists. It begins with the first event of these many feeds, or else waits to be
    /// [filled](Self::fill).
    pub async fn create(&self, table: &ViewTable, feeds: Option<u32>) -> Result<(), TableError> {
        let mut changes = self.changes().await?;
        let (dialect, id) = (changes.dialect, table.id);
        let state = if feeds.is_some() { TableState::Ready } else { TableState::Filling(0) };
        let layout = SqlValue::Bytes(table.layout.encode_to_vec().into());
        let entry =
            vec![int(id), blob(&table.group), blob(table.journal.as_str()), layout, state.stored()];
        let columns =
            [("id", Int), ("grp", Bytes), ("journal", Bytes), ("layout", Bytes), ("state", Int)];
        changes.upsert("stead_table", &columns, columns.len(), vec![entry]);
        changes.check();
        for layout in &table.layout.tables {
            let (columns, key) = columns_of(layout);
            changes.run(format!(
                "CREATE TABLE {} {}",
                table_name(id, layout.field),
                definition(dialect, &columns, key)
            ));
            if !layout.searched.is_empty() {
                let (name, columns) =
                    (words_name(id, layout.field), definition(dialect, &WORD_COLUMNS, 4));
                let form = if dialect == SqlDialect::Sqlite { " WITHOUT ROWID" } else { "" };
                changes.run(format!("CREATE TABLE {name} {columns}{form}"));
                changes.run(format!("CREATE INDEX {name}_of ON {name} ({ENTITY_ID}, {POSITION})"));
            }
        }
        let first = (0..feeds.unwrap_or(0)).map(|shard| TablePosition::new(Shard(shard), 1));
        positions::insert(&mut changes, id, first);
        match self.write(WriteKind::Durable, changes).await {
            Err(TableError::Moved) => Ok(()),
            done => done,
        }
    }

    /// Fails while a user's own SQL view depends on the table.
    pub async fn drop_table(&self, table: &ViewTable) -> Result<(), TableError> {
        let mut changes = self.changes().await?;
        self.drop_names(&mut changes, table.id).await?;
        for name in ["stead_table", "stead_position", "stead_laggard", "stead_index", "stead_name"]
        {
            changes.delete(name, &[("id =", Int)], vec![vec![int(table.id)]]);
        }
        table
            .names()
            .into_iter()
            .for_each(|name| changes.run(format!("DROP TABLE IF EXISTS {name}")));
        self.write(WriteKind::Schema, changes).await
    }

    /// No step is stored in the table from now on.
    pub async fn mark_lost(&self, id: u64) -> Result<(), TableError> {
        let mut changes = self.changes().await?;
        let lost = vec![vec![TableState::Lost.stored(), int(id)]];
        changes.update("stead_table", &[("state =", Int)], &[("id =", Int)], lost);
        changes.delete("stead_position", &[("id =", Int)], vec![vec![int(id)]]);
        self.write(WriteKind::Durable, changes).await
    }

    /// The rows of all of its tables, and their bytes with those of their indexes.
    pub async fn usage(&self, table: &ViewTable) -> Result<(u64, u64), TableError> {
        let dialect = self.0.dialect().await?;
        let mut parts = Vec::new();
        for name in table.names() {
            let rows = if name.ends_with("_words") {
                "0".into()
            } else {
                format!("(SELECT count(*) FROM {name})")
            };
            parts.push(match dialect {
                SqlDialect::Sqlite => format!(
                    "SELECT {rows}, (SELECT coalesce(sum(pgsize), 0) FROM sqlite_schema s CROSS JOIN dbstat d \
                     WHERE s.tbl_name = '{name}' AND d.name = s.name AND d.aggregate = TRUE)"
                ),
                _ => format!("SELECT {rows}::bigint, pg_total_relation_size('{name}')"),
            });
        }
        let statement = select(dialect, &parts.join(" UNION ALL "), Vec::new(), &[Int, Int]);
        let mut rows = self
            .0
            .read(ReadKind::AdHoc, statement, usize::MAX)
            .await?
            .rows
            .into_iter()
            .map(OwnRow::new);
        rows.try_fold((0, 0), |(rows, bytes), mut row| Ok((rows + row.int()?, bytes + row.int()?)))
    }
}

/// Fails the transaction unless the table is in this state.
pub(crate) fn change_state(changes: &mut ChangeList, id: u64, from: TableState, to: TableState) {
    let row = vec![to.stored(), int(id), from.stored()];
    changes.update(
        "stead_table",
        &[("state =", Int)],
        &[("id =", Int), ("state =", Int)],
        vec![row],
    );
}
