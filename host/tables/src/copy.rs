//! Fills a table with the rows of another, or with those that an earlier release has stored, without their events.

use std::collections::{BTreeMap, HashMap};

use bytes::Bytes;
use prost_reflect::{DynamicMessage, MessageDescriptor, Value};
use tokio::sync::mpsc;

use crate::backend::{ReadKind, WriteKind};
use crate::catalogue::{TableState, ViewTable, change_state};
use crate::changes::{ChangeList, OwnRow, int, select};
use crate::database::QueryDatabase;
use crate::error::TableError;
use crate::limits::{VIEW_COPY_BYTES, VIEW_COPY_ROWS, VIEW_COPY_SEARCHED_BYTES};
use crate::positions::{self, TablePosition};
use crate::rows::{self, NewViewRow, RowWrite, STORED_ROW, TableRows, select_stored};
use stead_journal::Laggard;
use stead_query::{
    ENTITY_ID, POSITION, QueryRows, SqlDialect, SqlStatement, SqlType, SqlValue, table_name,
    words_name,
};

/// A message from which columns follow.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CopiedRow {
    /// The field of a child table to which it was appended, or 0.
    pub field: u32,
    pub entity_id: String,
    /// Its position in a child table, or else how many rows the entity has appended.
    pub number: u64,
    pub message: Bytes,
}

/// Which events the rows of a copy have.
#[derive(Clone, Debug, Default)]
pub struct TableProgress {
    /// One for each feed.
    pub positions: Vec<TablePosition>,
    pub laggards: Vec<Laggard>,
}

/// An entity, and a position in a child table. No entity has an empty id, so the default comes before all rows.
type CopiedKey = (String, u64);

impl CopiedRow {
    fn key(&self) -> CopiedKey {
        (self.entity_id.clone(), if self.field == 0 { 0 } else { self.number })
    }
}

/// The rows of the other child tables follow from those of the first table.
fn copied_fields(table: &ViewTable) -> Vec<u32> {
    let tables = table.layout.tables.iter();
    tables.filter(|it| it.field == 0 || it.is_appended).map(|it| it.field).collect()
}

fn select_page(
    dialect: SqlDialect,
    (id, field): (u64, u32),
    after: &CopiedKey,
    last: Option<&CopiedKey>,
) -> SqlStatement {
    let count = if field == 0 { 1 } else { 2 };
    let (key, marks) = ([ENTITY_ID, POSITION][..count].join(", "), ["?"; 2][..count].join(", "));
    let end = last.map(|_| format!(" AND ({key}) <= ({marks})")).unwrap_or_default();
    let text = format!(
        "{} WHERE ({key}) > ({marks}){end} ORDER BY {key} LIMIT {VIEW_COPY_ROWS}",
        select_stored(id, field)
    );
    let bounds = [after].into_iter().chain(last);
    let values = bounds.flat_map(|(id, at)| [SqlValue::text(id), int(*at)].into_iter().take(count));
    select(dialect, &text, values.collect(), &STORED_ROW)
}

fn copied(field: u32, read: QueryRows) -> Result<Vec<CopiedRow>, TableError> {
    let row = |mut row: OwnRow| {
        Ok(CopiedRow { field, entity_id: row.text()?, number: row.int()?, message: row.bytes()? })
    };
    read.rows.into_iter().map(OwnRow::new).map(row).collect()
}

impl QueryDatabase {
    /// Sends the rows that a table has at one moment. Returns none if it is not ready.
    pub async fn export(
        &self,
        table: &ViewTable,
        pages: mpsc::Sender<Vec<CopiedRow>>,
    ) -> Result<Option<TableProgress>, TableError> {
        let (dialect, mut snapshot) = (self.0.dialect().await?, self.0.snapshot().await?);
        let found =
            snapshot.read(positions::select_positions(dialect, table.id), usize::MAX).await?.rows;
        let positions = found.into_iter().map(|row| positions::position(OwnRow::new(row)));
        let positions: Vec<TablePosition> = positions.collect::<Result<_, _>>()?;
        if positions.is_empty() {
            return Ok(None);
        }
        let all = positions::select_laggards(dialect, table.id, None, usize::MAX >> 1);
        let found = snapshot.read(all, usize::MAX).await?.rows.into_iter();
        let laggards = found
            .map(|row| positions::laggard(table, OwnRow::new(row)))
            .collect::<Result<_, _>>()?;
        for field in copied_fields(table) {
            let mut after = CopiedKey::default();
            loop {
                let next = select_page(dialect, (table.id, field), &after, None);
                let page = copied(field, snapshot.read(next, VIEW_COPY_BYTES).await?)?;
                let Some(last) = page.last() else { break };
                after = last.key();
                pages.send(page).await.map_err(|_| TableError::Moved)?;
            }
        }
        Ok(Some(TableProgress { positions, laggards }))
    }

    /// Fills a table that is in the state `Filling(step)`, and makes it ready. `kind` is the type of its rows. `source` sends
    /// them, and is begun only when no other copy can store any. If it returns none, the table is lost.
    ///
    /// `source` sends one table after the other, ordered by key. Rows that an interrupted copy has left stay if they are equal.
    ///
    /// Fails with [`TableError::Moved`] if another copy has taken over.
    pub async fn fill<F>(
        &self,
        table: &ViewTable,
        (kind, mut step): (&MessageDescriptor, u64),
        source: impl FnOnce(mpsc::Sender<Vec<CopiedRow>>) -> F,
    ) -> Result<(), TableError>
    where
        F: Future<Output = Result<Option<TableProgress>, TableError>>,
    {
        let is_resumed = step > 0;
        self.write(WriteKind::Durable, self.next_step(table, &mut step).await?).await?;
        let bytes_max =
            if table.layout.has_words() { VIEW_COPY_SEARCHED_BYTES } else { usize::MAX };
        let (sender, mut pages) = mpsc::channel::<Vec<CopiedRow>>(1);
        let mut compared: HashMap<u32, CopiedKey> = HashMap::new();
        if is_resumed {
            compared.extend(copied_fields(table).into_iter().map(|it| (it, CopiedKey::default())));
        }
        let ends = &mut compared;
        let stored = async move {
            while let Some(mut page) = pages.recv().await {
                if let Some(last) = page.last()
                    && let Some(end) = ends.get_mut(&last.field)
                {
                    let after = (last.field, std::mem::replace(end, last.key()));
                    page = self.sift(table, &mut step, after, page).await?;
                }
                while !page.is_empty() {
                    let mut bytes = 0;
                    let full = page.iter().position(|row| {
                        bytes += row.message.len();
                        bytes >= bytes_max
                    });
                    let part = page.drain(..full.map_or(page.len(), |at| at + 1)).collect();
                    self.store_copied(table, kind, &mut step, part).await?;
                }
            }
            Ok::<_, TableError>(step)
        };
        let (step, progress) = tokio::join!(stored, source(sender));
        let (mut step, progress) = (step?, progress?);
        for after in compared {
            self.sift(table, &mut step, after, Vec::new()).await?;
        }
        let mut changes = self.changes().await?;
        let state = if progress.is_some() { TableState::Ready } else { TableState::Lost };
        change_state(&mut changes, table.id, TableState::Filling(step), state);
        let TableProgress { positions, laggards } = progress.unwrap_or_default();
        positions::insert(&mut changes, table.id, positions.into_iter());
        positions::insert_laggards(&mut changes, table.id, laggards.iter());
        self.write(WriteKind::Durable, changes).await
    }

    /// Begins a transaction that fails if another copy or an erasure has come between.
    async fn next_step(&self, table: &ViewTable, step: &mut u64) -> Result<ChangeList, TableError> {
        let (mut changes, before) = (self.changes().await?, TableState::Filling(*step));
        *step += 1;
        change_state(&mut changes, table.id, before, TableState::Filling(*step));
        Ok(changes)
    }

    /// Deletes the rows from `after` to the end of the page that the page does not have, and returns those that are missing.
    /// An empty page reaches to the end of the table.
    async fn sift(
        &self,
        table: &ViewTable,
        step: &mut u64,
        (field, mut after): (u32, CopiedKey),
        page: Vec<CopiedRow>,
    ) -> Result<Vec<CopiedRow>, TableError> {
        let (dialect, last) = (self.0.dialect().await?, page.last().map(CopiedRow::key));
        let mut missing: BTreeMap<_, _> = page.into_iter().map(|row| (row.key(), row)).collect();
        loop {
            let next = select_page(dialect, (table.id, field), &after, last.as_ref());
            let found = copied(field, self.0.read(ReadKind::Own, next, VIEW_COPY_BYTES).await?)?;
            let mut outdated = Vec::new();
            if found.is_empty() {
                return Ok(missing.into_values().collect());
            }
            for row in found {
                after = row.key();
                match missing.get(&after) == Some(&row) {
                    true => _ = missing.remove(&after),
                    false => outdated.push(after.clone()),
                }
            }
            // Even a step without changes shows other nodes that the copy goes on.
            let mut changes = self.next_step(table, step).await?;
            delete(&mut changes, table, field, outdated);
            self.write(WriteKind::Repeatable, changes).await?;
        }
    }

    async fn store_copied(
        &self,
        table: &ViewTable,
        kind: &MessageDescriptor,
        step: &mut u64,
        page: Vec<CopiedRow>,
    ) -> Result<(), TableError> {
        let (mut changes, rules) = (self.next_step(table, step).await?, table.layout.word_rules());
        let (first, appended): (Vec<_>, Vec<_>) = page.into_iter().partition(|row| row.field == 0);
        let mut unfit = Vec::new();
        let write = |row: CopiedRow| {
            RowWrite::first(
                row.entity_id,
                NewViewRow::of(&table.layout, kind, row.message, &mut unfit),
                row.number,
            )
        };
        let writes: Vec<RowWrite> = first.into_iter().map(write).collect();
        rows::add_changes(&mut changes, table, &writes.iter().collect::<Vec<_>>());
        for child in table.layout.tables.iter().filter(|it| it.is_appended) {
            let kind =
                kind.get_field(child.field).and_then(|field| field.kind().as_message().cloned());
            let mut rows = TableRows::default();
            for row in appended.iter().filter(|row| row.field == child.field) {
                let decoded = kind
                    .clone()
                    .and_then(|kind| DynamicMessage::decode(kind, row.message.clone()).ok());
                let decoded = decoded.map_or(Value::List(Vec::new()), Value::Message);
                let (id, cells) = (
                    SqlValue::text(&row.entity_id),
                    child.row(&decoded, rules, Some(row.message.clone()), &mut unfit),
                );
                rows.put(&id, row.number, &cells);
                rows.put_words(&id, row.number, cells.words.iter());
            }
            rows.into_changes(&mut changes, table.id, child);
        }
        if let Some(reason) = unfit.first() {
            tracing::warn!(
                group = table.group,
                reason,
                count = unfit.len(),
                "values of copied rows fit no column"
            );
        }
        self.write(WriteKind::Repeatable, changes).await
    }
}

/// A row of the first table takes all child rows of its entity along.
fn delete(changes: &mut ChangeList, table: &ViewTable, field: u32, keys: Vec<CopiedKey>) {
    if field == 0 {
        let writes: Vec<_> = keys.into_iter().map(|(id, _)| RowWrite::deletion(id)).collect();
        return rows::add_changes(changes, table, &writes.iter().collect::<Vec<_>>());
    }
    let key = [("entity_id =", SqlType::Text), ("position =", SqlType::Int)];
    let rows: Vec<_> = keys.iter().map(|(id, at)| vec![SqlValue::text(id), int(*at)]).collect();
    if table.layout.table(field).is_some_and(|it| !it.searched.is_empty()) {
        changes.delete(&words_name(table.id, field), &key, rows.clone());
    }
    changes.delete(&table_name(table.id, field), &key, rows);
}
