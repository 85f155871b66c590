//! Writes the statements that change many rows at once, and simple reads.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;

use crate::backend::TableChange;
use crate::error::{TableError, damaged};
use crate::limits::QUERY_STATEMENTS_KEPT;
use stead_query::{SqlDialect, SqlStatement, SqlType, SqlValue};

/// The statements of one transaction. Those without rows are left out.
pub(crate) struct ChangeList {
    pub dialect: SqlDialect,
    pub all: Vec<TableChange>,
    known: KnownStatements,
}

/// The statements that every step needs again, without rows, by table id, field and name. Cheap to clone.
#[derive(Clone, Default)]
pub(crate) struct KnownStatements(Arc<Mutex<BTreeMap<StatementName, (SqlDialect, TableChange)>>>);

type StatementName = (u64, u32, &'static str);

pub(crate) type CellRows = Vec<Vec<SqlValue>>;

impl ChangeList {
    pub fn new(dialect: SqlDialect, known: KnownStatements) -> Self {
        Self { dialect, all: Vec::new(), known }
    }

    /// `write` adds one statement for the rows, and is called only if that is not known by its name.
    pub fn repeat(
        &mut self,
        name: StatementName,
        rows: CellRows,
        write: impl FnOnce(&mut Self, CellRows),
    ) {
        if rows.is_empty() {
            return;
        }
        if let Some((_, change)) = self.known.0.lock().get(&name).filter(|it| it.0 == self.dialect)
        {
            return self.all.push(TableChange { rows, ..change.clone() });
        }
        write(self, rows);
        let Some(TableChange { text, kinds, is_checked, .. }) = self.all.last() else { return };
        let (text, kinds, is_checked) = (text.clone(), kinds.clone(), *is_checked);
        let mut known = self.known.0.lock();
        if known.len() >= 8 * QUERY_STATEMENTS_KEPT {
            known.clear();
        }
        known.insert(
            name,
            (self.dialect, TableChange { text, kinds, rows: Vec::new(), is_checked }),
        );
    }

    pub fn run(&mut self, text: String) {
        self.all.push(TableChange { text, rows: vec![Vec::new()], ..TableChange::default() });
    }

    /// A row replaces the one that is equal in the first `key` columns. With all columns as the key, that one stays.
    pub fn upsert(
        &mut self,
        table: &str,
        columns: &[(impl AsRef<str>, SqlType)],
        key: usize,
        rows: CellRows,
    ) {
        let names: Vec<&str> = columns.iter().map(|(name, _)| name.as_ref()).collect();
        let kinds: Vec<SqlType> = columns.iter().map(|(_, kind)| *kind).collect();
        let values = (1..=names.len()).map(|at| self.cell(at)).collect::<Vec<_>>().join(", ");
        let values = match self.dialect {
            SqlDialect::Sqlite => format!("VALUES ({values})"),
            _ => format!("SELECT {values} FROM {}", self.arrays(&kinds)),
        };
        let set: Vec<String> =
            names[key..].iter().map(|name| format!("{name} = excluded.{name}")).collect();
        let conflict = match set.is_empty() {
            true => "DO NOTHING".into(),
            false => format!("({}) DO UPDATE SET {}", names[..key].join(", "), set.join(", ")),
        };
        self.add(
            format!("INSERT INTO {table} ({}) {values} ON CONFLICT {conflict}", names.join(", ")),
            kinds,
            rows,
        );
    }

    /// Each condition is a column with an operator, which a value follows.
    pub fn delete(&mut self, table: &str, conditions: &[(&str, SqlType)], rows: CellRows) {
        let kinds: Vec<SqlType> = conditions.iter().map(|(_, kind)| *kind).collect();
        let using = self.joined("USING", &kinds);
        let conditions = self.each(conditions, 1).join(" AND ");
        self.add(format!("DELETE FROM {table}{using} WHERE {conditions}"), kinds, rows);
    }

    /// Fails unless each row changes one.
    pub fn update(
        &mut self,
        table: &str,
        set: &[(&str, SqlType)],
        conditions: &[(&str, SqlType)],
        rows: CellRows,
    ) {
        if !rows.is_empty() {
            self.update_any(table, set, conditions, rows);
            self.check();
        }
    }

    /// As [`update`](Self::update) if the conditions include a key, and every change of a row changes the last of them.
    /// PostgreSQL then looks each row up, where a join might read the whole index.
    pub fn swap(
        &mut self,
        table: &str,
        set: &[(&str, SqlType)],
        conditions: &[(&str, SqlType)],
        rows: CellRows,
    ) {
        let all = self.each(conditions, set.len() + 1);
        let is_looked_up = self.dialect != SqlDialect::Sqlite && !rows.is_empty();
        let Some(last) = all.last().filter(|_| is_looked_up) else {
            return self.update(table, set, conditions, rows);
        };
        let kinds: Vec<SqlType> = set.iter().chain(conditions).map(|(_, kind)| *kind).collect();
        let text = format!(
            "UPDATE {table} SET {} FROM {} WHERE {table}.ctid = (SELECT ctid FROM {table} WHERE {}) AND {last}",
            self.each(set, 1).join(", "),
            self.arrays(&kinds),
            all.join(" AND ")
        );
        self.add(text, kinds, rows);
        self.check();
    }

    /// Each row has the values of `set`, and then those of the conditions.
    pub fn update_any(
        &mut self,
        table: &str,
        set: &[(&str, SqlType)],
        conditions: &[(&str, SqlType)],
        rows: CellRows,
    ) {
        let kinds: Vec<SqlType> = set.iter().chain(conditions).map(|(_, kind)| *kind).collect();
        let from = self.joined("FROM", &kinds);
        let (assigned, conditions) =
            (self.each(set, 1).join(", "), self.each(conditions, set.len() + 1).join(" AND "));
        self.add(format!("UPDATE {table} SET {assigned}{from} WHERE {conditions}"), kinds, rows);
    }

    /// Has the last statement fail unless each row changes one.
    pub fn check(&mut self) {
        self.all.last_mut().into_iter().for_each(|last| last.is_checked = true);
    }

    fn add(&mut self, text: String, kinds: Vec<SqlType>, rows: CellRows) {
        if !rows.is_empty() {
            self.all.push(TableChange { text, kinds, rows, is_checked: false });
        }
    }

    fn each(&self, beginnings: &[(&str, SqlType)], first: usize) -> Vec<String> {
        beginnings
            .iter()
            .zip(first..)
            .map(|((text, _), at)| format!("{text} {}", self.cell(at)))
            .collect()
    }

    /// SQLite's have no numbers, so that a statement can be repeated for further rows.
    fn cell(&self, at: usize) -> String {
        if self.dialect == SqlDialect::Sqlite { "?".into() } else { format!("e.v{at}") }
    }

    fn joined(&self, word: &str, kinds: &[SqlType]) -> String {
        if self.dialect == SqlDialect::Sqlite {
            String::new()
        } else {
            format!(" {word} {}", self.arrays(kinds))
        }
    }

    fn arrays(&self, kinds: &[SqlType]) -> String {
        arrays(self.dialect, kinds, 1)
    }
}

/// The rows of a change in PostgreSQL, as the table `e`, from the parameter with the number `first` on.
pub(crate) fn arrays(dialect: SqlDialect, kinds: &[SqlType], first: usize) -> String {
    let arrays = kinds
        .iter()
        .zip(first..)
        .map(|(kind, at)| format!("unnest(${at}::{}[])", dialect.type_name(*kind)));
    let names = (1..=kinds.len()).map(|at| format!("v{at}"));
    format!(
        "ROWS FROM ({}) AS e ({})",
        arrays.collect::<Vec<_>>().join(", "),
        names.collect::<Vec<_>>().join(", ")
    )
}

/// `?` in the text stands for the next parameter.
pub(crate) fn select(
    dialect: SqlDialect,
    text: &str,
    parameters: Vec<SqlValue>,
    columns: &[SqlType],
) -> SqlStatement {
    let mut parts = text.split('?');
    let first = parts.next().unwrap_or_default().to_owned();
    let text = parts.zip(1..).fold(first, |text, (part, at)| text + &dialect.parameter(at) + part);
    SqlStatement { text, parameters, columns: columns.to_vec() }
}

/// Keeps the bits of a number that has no sign.
pub(crate) fn int(number: u64) -> SqlValue {
    SqlValue::Int((number as i64).into())
}

pub(crate) fn blob(text: &str) -> SqlValue {
    SqlValue::Bytes(Bytes::copy_from_slice(text.as_bytes()))
}

/// Takes the values of a row of the host's own tables, in order.
pub(crate) struct OwnRow(std::vec::IntoIter<SqlValue>);

impl OwnRow {
    pub fn new(row: Vec<SqlValue>) -> Self {
        Self(row.into_iter())
    }

    pub fn int(&mut self) -> Result<u64, TableError> {
        self.0
            .next()
            .and_then(|it| it.as_int())
            .map(|it| it as u64)
            .ok_or_else(|| damaged("a number"))
    }

    pub fn bytes(&mut self) -> Result<Bytes, TableError> {
        self.0.next().and_then(SqlValue::into_bytes).ok_or_else(|| damaged("a row"))
    }

    /// What [`blob`] has made.
    pub fn name(&mut self) -> Result<String, TableError> {
        String::from_utf8(self.bytes()?.into()).map_err(|_| damaged("a name"))
    }

    pub fn text(&mut self) -> Result<String, TableError> {
        self.0.next().and_then(SqlValue::into_text).ok_or_else(|| damaged("an id"))
    }
}
