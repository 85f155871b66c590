//! The rows of one entity in a view's tables, and what has to be written when they change.

use std::collections::{BTreeSet, HashMap};

use bytes::Bytes;
use prost::Message as _;
use prost_reflect::{DynamicMessage, MessageDescriptor, Value};

use crate::backend::ReadKind;
use crate::catalogue::{ViewTable, WORD_COLUMNS, columns_of, key_columns};
use crate::changes::{CellRows, ChangeList, OwnRow, int, select};
use crate::database::QueryDatabase;
use crate::error::TableError;
use crate::limits::{VIEW_ROWS_READ_AT_ONCE, VIEW_STEP_ROW_BYTES_MAX};
use stead_journal::ChangedRow;
use stead_query::SqlType::{Int, Text};
use stead_query::{
    APPENDED, ENTITY_ID, POSITION, ROW, RowCells, SqlType, SqlValue, TableLayout, ViewLayout,
    table_name, words_name,
};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StoredViewRow {
    pub message: Bytes,
    /// The rows that the entity has appended to child tables.
    pub appended: u64,
}

/// A message of a view, as the rows of its tables.
#[derive(Clone, Debug, Default)]
pub struct NewViewRow {
    /// For each table of the layout. The first has one.
    tables: Vec<Vec<RowCells>>,
}

/// Replaces or deletes the rows of one entity.
#[derive(Clone, Debug)]
pub struct RowWrite {
    pub entity_id: String,
    /// None deletes them.
    new: Option<NewViewRow>,
    /// For each table, the rows that are stored and stay as they are.
    kept: Vec<usize>,
    /// The words of the first table's row, as they are stored. None if all that is stored of the entity goes first.
    words: Option<BTreeSet<(String, String)>>,
    appended: u64,
    is_stored: bool,
    /// None if nothing is stored, or if it was not read.
    old: Option<StoredViewRow>,
}

impl NewViewRow {
    /// `unfit` gets the reasons for which values are left out.
    pub fn of(
        layout: &ViewLayout,
        kind: &MessageDescriptor,
        mut message: Bytes,
        unfit: &mut Vec<String>,
    ) -> Self {
        let mut row =
            DynamicMessage::decode(kind.clone(), message.clone()).unwrap_or_else(|error| {
                unfit.push(format!("the row is not a valid {}: {error}", kind.full_name()));
                DynamicMessage::new(kind.clone())
            });
        let rules = layout.word_rules();
        let (mut tables, mut has_appended) = (vec![Vec::new()], false);
        for child in layout.tables.iter().skip(1) {
            let elements = child.elements(&row);
            if child.is_appended && !elements.is_empty() {
                row.clear_field_by_number(child.field);
                has_appended = true;
            }
            tables.push(elements.iter().map(|it| child.row(it, rules, None, unfit)).collect());
        }
        if has_appended {
            message = row.encode_to_vec().into();
        }
        let row = Value::Message(row);
        tables[0].extend(
            layout.tables.first().map(|first| first.row(&row, rules, Some(message), unfit)),
        );
        Self { tables }
    }

    /// Without what it appends.
    pub fn message(&self) -> Bytes {
        self.tables.iter().flatten().next().map(|first| first.message.clone()).unwrap_or_default()
    }

    pub fn size(&self) -> usize {
        self.tables
            .iter()
            .flatten()
            .map(|row| 2 * row.message.len() + 32 * (row.values.len() + row.words.len()))
            .sum()
    }

    /// Takes over what the row before it has appended.
    pub fn follow(&mut self, before: Self, layout: &ViewLayout) {
        for ((own, mut earlier), table) in
            self.tables.iter_mut().zip(before.tables).zip(&layout.tables)
        {
            if table.is_appended {
                earlier.append(own);
                *own = earlier;
            }
        }
    }
}

impl RowWrite {
    /// `is_reset` says that the stored rows were deleted before the new ones began. None if nothing changes.
    pub fn new(
        entity_id: String,
        (layout, kind): (&ViewLayout, &MessageDescriptor),
        stored: Option<&StoredViewRow>,
        (new, is_reset): (Option<NewViewRow>, bool),
    ) -> Option<Self> {
        let is_stored = stored.is_some();
        let mut write = Self {
            entity_id,
            new,
            kept: Vec::new(),
            words: None,
            appended: 0,
            is_stored,
            old: stored.cloned(),
        };
        let (Some(new), Some(stored), false) = (&write.new, stored, is_reset) else {
            return (is_stored || write.new.is_some()).then_some(write);
        };
        let appends = new
            .tables
            .iter()
            .zip(&layout.tables)
            .any(|(rows, it)| it.is_appended && !rows.is_empty());
        if !appends && new.message() == stored.message {
            return None;
        }
        // Only what differs is written again.
        let is_plain = |table: &TableLayout| {
            table.is_appended || table.field == 0 && table.searched.is_empty()
        };
        let old = match layout.tables.iter().all(is_plain) {
            true => NewViewRow::default(),
            false => NewViewRow::of(layout, kind, stored.message.clone(), &mut Vec::new()),
        };
        let is_same = |(old, new): &(&RowCells, &RowCells)| {
            old.message == new.message && old.values == new.values
        };
        let kept = old
            .tables
            .iter()
            .zip(&new.tables)
            .map(|(old, new)| old.iter().zip(new).take_while(is_same).count());
        write.kept = kept.collect();
        write.words = Some(
            old.tables.into_iter().flatten().next().map(|first| first.words).unwrap_or_default(),
        );
        write.appended = stored.appended;
        Some(write)
    }

    /// For a table that does not have the entity.
    pub(crate) fn first(entity_id: String, new: NewViewRow, appended: u64) -> Self {
        Self {
            entity_id,
            new: Some(new),
            kept: Vec::new(),
            words: Some(BTreeSet::new()),
            appended,
            is_stored: false,
            old: None,
        }
    }

    pub fn deletion(entity_id: String) -> Self {
        Self {
            entity_id,
            new: None,
            kept: Vec::new(),
            words: None,
            appended: 0,
            is_stored: true,
            old: None,
        }
    }

    /// The entities' rows before and after these writes, without the appended ones that stay.
    pub fn changed_rows(
        writes: &[Self],
        layout: &ViewLayout,
        kind: &MessageDescriptor,
    ) -> Vec<ChangedRow> {
        let mut without_words = layout.clone();
        without_words.tables.iter_mut().for_each(|table| table.searched.clear());
        let mut changed = Vec::new();
        for write in writes {
            let cells = |old: &StoredViewRow| {
                NewViewRow::of(&without_words, kind, old.message.clone(), &mut Vec::new())
            };
            let old = write.old.as_ref().map(cells);
            for (at, table) in layout.tables.iter().enumerate() {
                let known = old.iter().chain(&write.new).filter_map(|row| row.tables.get(at));
                let unread = write.deletes_unread_rows(table).then_some(None);
                for row in known.flatten().map(Some).chain(unread) {
                    let hashes = table.hashes(&write.entity_id, row);
                    changed.push(ChangedRow { table: table.field, hashes });
                }
            }
        }
        changed.sort_unstable();
        changed.dedup();
        changed
    }

    fn deletes_unread_rows(&self, table: &TableLayout) -> bool {
        let is_cleared = self.is_stored && self.words.is_none();
        is_cleared && self.old.as_ref().is_none_or(|old| table.is_appended && old.appended > 0)
    }
}

/// The changes of one table and of its words.
#[derive(Default)]
pub(crate) struct TableRows {
    /// An entity, and the position from which its rows go.
    gone: CellRows,
    words_gone: CellRows,
    rows: CellRows,
    words: CellRows,
}

impl TableRows {
    /// `number` is the position in a child table.
    pub fn put(&mut self, id: &SqlValue, number: u64, row: &RowCells) {
        self.rows.push(
            [&[id.clone(), int(number), SqlValue::Bytes(row.message.clone())][..], &row.values]
                .concat(),
        );
    }

    pub fn put_words<'w>(
        &mut self,
        id: &SqlValue,
        position: u64,
        words: impl Iterator<Item = &'w (String, String)>,
    ) {
        self.words.extend(words.map(|word| word_row(id, position, word)));
    }

    fn add(&mut self, write: &RowWrite, at: usize, table: &TableLayout) {
        let id = SqlValue::text(&write.entity_id);
        let is_cleared = write.is_stored && write.words.is_none();
        let new =
            write.new.as_ref().and_then(|new| new.tables.get(at)).map_or(&[][..], Vec::as_slice);
        let kept = write.kept.get(at).copied().filter(|_| !table.is_appended).unwrap_or(0);
        if is_cleared || write.is_stored && at > 0 && !table.is_appended {
            self.gone.push(vec![id.clone(), int(kept as u64)]);
        }
        if at > 0 {
            let first = if table.is_appended { write.appended } else { 0 };
            for (row, position) in new.iter().zip(first..).skip(kept) {
                self.put(&id, position, row);
                self.put_words(&id, position, row.words.iter());
            }
        } else if let Some(row) = new.first() {
            let stored = write.words.clone().unwrap_or_default();
            self.words_gone
                .extend(stored.difference(&row.words).map(|word| word_row(&id, 0, word)));
            self.put_words(&id, 0, row.words.difference(&stored));
        }
    }

    pub fn into_changes(self, changes: &mut ChangeList, id: u64, table: &TableLayout) {
        let field = table.field;
        let from = [("entity_id =", Text), ("position >=", Int)];
        if !table.searched.is_empty() {
            let words = || words_name(id, field);
            changes.repeat((id, field, "words from"), self.gone.clone(), |changes, rows| {
                changes.delete(&words(), &from, rows)
            });
            let word =
                [("word =", Text), ("cell =", Text), ("entity_id =", Text), ("position =", Int)];
            changes.repeat((id, field, "words gone"), self.words_gone, |changes, rows| {
                changes.delete(&words(), &word, rows)
            });
            changes.repeat((id, field, "words"), self.words, |changes, rows| {
                changes.upsert(&words(), &WORD_COLUMNS, WORD_COLUMNS.len(), rows)
            });
        }
        let key = key_columns(table);
        let gone = self.gone.into_iter().map(|row| row[..key].to_vec()).collect();
        changes.repeat((id, field, "rows from"), gone, |changes, rows| {
            changes.delete(&table_name(id, field), &from[..key], rows)
        });
        changes.repeat((id, field, "rows"), self.rows, |changes, rows| {
            changes.upsert(&table_name(id, field), &columns_of(table).0, key, rows)
        });
    }
}

fn word_row(id: &SqlValue, position: u64, (word, cell): &(String, String)) -> Vec<SqlValue> {
    vec![SqlValue::Text(word.clone()), SqlValue::Text(cell.clone()), id.clone(), int(position)]
}

/// No two of the writes are of the same entity.
pub(crate) fn add_changes(changes: &mut ChangeList, view: &ViewTable, writes: &[&RowWrite]) {
    let tables = &view.layout.tables;
    for (at, table) in tables.iter().enumerate() {
        let mut rows = TableRows::default();
        for write in writes {
            rows.add(write, at, table);
            let Some(new) = write.new.as_ref().filter(|_| at == 0) else { continue };
            // Several child tables share the count, each with gaps.
            let appended = new
                .tables
                .iter()
                .zip(tables)
                .filter(|(_, it)| it.is_appended)
                .map(|(rows, _)| rows.len());
            let appended = write.appended + appended.max().unwrap_or(0) as u64;
            new.tables[0]
                .iter()
                .for_each(|row| rows.put(&SqlValue::text(&write.entity_id), appended, row));
        }
        rows.into_changes(changes, view.id, table);
    }
}

pub(crate) const STORED_ROW: [SqlType; 3] = [Text, Int, SqlType::Bytes];

/// Selects [`STORED_ROW`] of a table.
pub(crate) fn select_stored(id: u64, field: u32) -> String {
    let number = if field == 0 { APPENDED } else { POSITION };
    format!("SELECT {ENTITY_ID}, {number}, {ROW} FROM {}", table_name(id, field))
}

impl QueryDatabase {
    /// The rows of the first of these entities, and for how many it has looked. That is not all if the rows are large.
    pub async fn rows(
        &self,
        kind: ReadKind,
        table: &ViewTable,
        ids: &[&str],
    ) -> Result<(HashMap<String, StoredViewRow>, usize), TableError> {
        let dialect = self.0.dialect().await?;
        let (mut found, mut looked, mut bytes) = (HashMap::new(), 0, 0);
        let mut at_once = VIEW_ROWS_READ_AT_ONCE;
        while looked < ids.len() && bytes < VIEW_STEP_ROW_BYTES_MAX {
            let some = &ids[looked..ids.len().min(looked + at_once)];
            // Few sizes, so that few statements are prepared.
            let padded = some.iter().cycle().take(some.len().next_power_of_two());
            let parameters: Vec<SqlValue> = padded.map(|id| SqlValue::text(id)).collect();
            let marks = vec!["?"; parameters.len()].join(",");
            let text = format!("{} WHERE {ENTITY_ID} IN ({marks})", select_stored(table.id, 0));
            let read = self
                .0
                .read(
                    kind,
                    select(dialect, &text, parameters, &STORED_ROW),
                    VIEW_STEP_ROW_BYTES_MAX,
                )
                .await?;
            if read.is_cut {
                at_once = (read.rows.len() / 2).max(1);
                continue;
            }
            for mut row in read.rows.into_iter().map(OwnRow::new) {
                let (id, appended, message) = (row.text()?, row.int()?, row.bytes()?);
                bytes += message.len();
                found.insert(id, StoredViewRow { message, appended });
            }
            looked += some.len();
        }
        Ok((found, looked))
    }
}
