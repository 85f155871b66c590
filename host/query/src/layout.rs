//! How a view is stored. Names are made of field numbers, so a field can be renamed, and no name of a module is in a statement.

use std::collections::BTreeSet;

use bytes::Bytes;
use prost::Message as _;
use prost_reflect::{DynamicMessage, Value};

use crate::column::{self, RowColumn};
use crate::limits::VIEW_WORDS_MAX;
use crate::options::ChildMode;
use crate::schema::{TableSchema, ViewTables};
use crate::tree::SelectQuery;
use crate::value::{SqlType, SqlValue};
use crate::words::{StoredWords, WordRules};

pub const ENTITY_ID: &str = "entity_id";
/// In a child table: orders the rows of an entity.
pub const POSITION: &str = "position";
/// The encoded message, from which all columns follow.
pub const ROW: &str = "message";
/// In the first table: how many rows the entity has appended to child tables.
pub const APPENDED: &str = "appended";

/// Stored. First the table with a row for each entity, then the child tables.
#[derive(Clone, PartialEq, prost::Message)]
pub struct ViewLayout {
    #[prost(message, repeated, tag = "1")]
    pub tables: Vec<TableLayout>,
    #[prost(enumeration = "WordRules", tag = "2")]
    pub word_rules: i32,
    /// A hash of the names with which all columns of JSON were written. 0 if there are none, or if the names are unknown or
    /// mixed. Only the view's record keeps it up to date.
    #[prost(fixed64, tag = "3")]
    pub json_names: u64,
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct TableLayout {
    /// The number of a child table's field, or 0.
    #[prost(uint32, tag = "1")]
    pub field: u32,
    #[prost(bool, tag = "2")]
    pub is_appended: bool,
    #[prost(message, repeated, tag = "3")]
    pub columns: Vec<StoredColumn>,
    /// The names of the columns whose words are stored.
    #[prost(string, repeated, tag = "4")]
    pub searched: Vec<String>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct StoredColumn {
    #[prost(uint32, repeated, tag = "1")]
    path: Vec<u32>,
    #[prost(enumeration = "SqlType", tag = "2")]
    pub kind: i32,
    #[prost(bool, tag = "3")]
    is_nullable: bool,
}

/// One row of a table.
#[derive(Clone, Debug, Default)]
pub struct RowCells {
    pub message: Bytes,
    /// As [`TableLayout::cells`] names them.
    pub values: Vec<SqlValue>,
    /// Each with the name of its column.
    pub words: BTreeSet<(String, String)>,
}

/// `id` stands for one set of a view's rows.
pub fn table_name(id: u64, field: u32) -> String {
    match field {
        0 => format!("stead_rows_{id:016x}"),
        _ => format!("stead_rows_{id:016x}_{field}"),
    }
}

pub fn words_name(id: u64, field: u32) -> String {
    table_name(id, field) + "_words"
}

impl StoredColumn {
    pub fn of(column: &RowColumn) -> Self {
        Self { path: column.numbers(), kind: column.kind.into(), is_nullable: column.is_nullable }
    }

    /// `c4_1_text_null`: a column of another type has another name.
    pub fn name(&self) -> String {
        let path: Vec<String> = self.path.iter().map(u32::to_string).collect();
        let kind = format!("{:?}", self.kind()).to_ascii_lowercase();
        format!("c{}_{kind}{}", path.join("_"), if self.is_nullable { "_null" } else { "" })
    }
}

impl ViewLayout {
    /// `queries` are all that may read the view.
    pub fn of<'q>(view: &ViewTables, queries: impl Iterator<Item = &'q SelectQuery>) -> Self {
        let tables = view.tables.iter().map(TableLayout::of).collect();
        let mut layout = Self { tables, json_names: view.json_names, ..Self::default() };
        for (source, column) in queries.flat_map(SelectQuery::searched) {
            if source.view.service == view.service
                && let Some(table) = layout.tables.get_mut(source.table)
                && !table.searched.contains(column)
            {
                table.searched.push(column.clone());
                layout.set_word_rules(WordRules::Unicode);
            }
        }
        layout
    }

    pub fn has_words(&self) -> bool {
        self.tables.iter().any(|table| !table.searched.is_empty())
    }

    pub fn table(&self, field: u32) -> Option<&TableLayout> {
        self.tables.iter().find(|table| table.field == field)
    }

    /// Whether it stores all that the other does, and in the same form.
    pub fn covers(&self, other: &Self) -> bool {
        self.word_rules >= other.word_rules
            && (other.json_names == 0 || self.json_names == other.json_names)
            && self.has_columns_of(other)
    }

    /// Whether it can answer all queries that the other can.
    pub fn has_columns_of(&self, other: &Self) -> bool {
        other.tables.iter().all(|wanted| {
            self.table(wanted.field).is_some_and(|table| {
                table.is_appended == wanted.is_appended
                    && wanted.columns.iter().all(|it| table.columns.contains(it))
                    && wanted.searched.iter().all(|it| table.searched.contains(it))
            })
        })
    }
}

impl TableLayout {
    fn of(table: &TableSchema) -> Self {
        Self {
            field: table.field(),
            is_appended: matches!(table.child, Some((_, ChildMode::Append))),
            columns: table.columns.iter().map(StoredColumn::of).collect(),
            searched: Vec::new(),
        }
    }

    /// The names and types in the database, without the columns that the host adds.
    pub fn cells(&self) -> Vec<(String, SqlType)> {
        let mut cells = Vec::new();
        for column in &self.columns {
            cells.push((column.name(), column.kind()));
            if column.kind().is_long() {
                cells.push((column.name() + "_rest", column.kind()));
            }
        }
        cells
    }

    pub fn has(&self, name: &str) -> bool {
        name == ENTITY_ID || name == POSITION || self.cells().iter().any(|(cell, _)| cell == name)
    }

    /// The rows that a child table has for a row of its view.
    pub fn elements(&self, row: &DynamicMessage) -> Vec<Value> {
        let field = row.get_field_by_number(self.field);
        field.and_then(|it| it.as_list().map(<[Value]>::to_vec)).unwrap_or_default()
    }

    /// The cells of a message or of an element of a list. `unfit` gets the reason for each value that its column cannot hold,
    /// and which is left out.
    pub fn row(
        &self,
        row: &Value,
        rules: WordRules,
        encoded: Option<Bytes>,
        unfit: &mut Vec<String>,
    ) -> RowCells {
        let mut cells = RowCells::default();
        for column in &self.columns {
            let value = match row {
                Value::Message(row) if !column.path.is_empty() => {
                    column::read(row, &column.path, column.kind())
                }
                scalar => SqlValue::of(scalar),
            };
            let value = value.map_err(|reason| unfit.push(reason)).ok();
            let value = match value.filter(|it| it.fits(column.kind())) {
                None | Some(SqlValue::Null) if !column.is_nullable => column.kind().zero(),
                value => value.unwrap_or(SqlValue::Null),
            };
            if let SqlValue::Text(text) = &value
                && !self.searched.is_empty()
                && let Some(name) = self.searched.iter().find(|it| **it == column.name())
            {
                let StoredWords { words, compounds } = rules.stored(text);
                if words.len() > VIEW_WORDS_MAX {
                    unfit.push(format!(
                        "a text that is searched has {} different words; the limit is {VIEW_WORDS_MAX}",
                        words.len()
                    ));
                }
                let words = words.into_iter().take(VIEW_WORDS_MAX).chain(compounds);
                cells.words.extend(words.map(|word| (word, name.clone())));
            }
            match column.kind().is_long() {
                true => cells.values.extend(value.split()),
                false => cells.values.push(value),
            }
        }
        let encode = || row.as_message().map(|it| it.encode_to_vec().into());
        cells.message = encoded.or_else(encode).unwrap_or_default();
        cells
    }
}
