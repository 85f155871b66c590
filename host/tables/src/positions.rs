//! How far a table has read the feeds, and the steps that move it on.

use crate::backend::{FORMAT_KEYED_BY_STEP, WriteKind};
use crate::catalogue::ViewTable;
use crate::changes::{ChangeList, OwnRow, blob, int, select};
use crate::database::QueryDatabase;
use crate::error::TableError;
use crate::limits::{POSITIONS_LOCK_WAIT_MAX, QUERY_TIME_MAX};
use crate::rows::{self, RowWrite};
use stead_common::{Address, Seq, Shard};
use stead_journal::{FeedEntry, Laggard};
use stead_query::SqlType::{Bytes, Int};
use stead_query::{SqlDialect, SqlStatement};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TablePosition {
    pub shard: Shard,
    /// The table has all events below it, except those of laggards.
    pub offset: u64,
    /// Counts the changes of the position, and of the shard's laggards and rows.
    pub step: u64,
    pub mark: FeedMark,
}

/// The last event that a table has read. A journal that was restored to an earlier time has another one there.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FeedMark {
    /// 0 if it is not known.
    pub offset: u64,
    pub hash: u64,
}

/// What a step changes in one shard.
#[derive(Clone, Debug)]
pub struct TableStep {
    /// Its `step` is the one that was read.
    pub position: TablePosition,
    pub laggards: Vec<Laggard>,
    pub caught_up: Vec<Address>,
}

impl TablePosition {
    pub fn new(shard: Shard, offset: u64) -> Self {
        Self { shard, offset, step: 0, mark: FeedMark::default() }
    }
}

impl FeedMark {
    pub fn of(FeedEntry { offset, address, seq, at_ms, .. }: &FeedEntry) -> Self {
        let hash = xxhash_rust::xxh3::xxh3_64(format!("{address} {seq} {at_ms}").as_bytes());
        Self { offset: *offset, hash }
    }
}

impl QueryDatabase {
    /// None unless the table is ready.
    pub async fn positions(&self, table: &ViewTable) -> Result<Vec<TablePosition>, TableError> {
        let statement = select_positions(self.0.dialect().await?, table.id);
        self.own_rows(statement).await?.map(position).collect()
    }

    /// The same in these feeds only.
    pub async fn positions_in(
        &self,
        table: &ViewTable,
        feeds: &[Shard],
    ) -> Result<Vec<TablePosition>, TableError> {
        let dialect = self.0.dialect().await?;
        if dialect == SqlDialect::Sqlite {
            let all = self.positions(table).await?.into_iter();
            return Ok(all.filter(|it| feeds.contains(&it.shard)).collect());
        }
        let text = newest_positions("unnest(string_to_array(encode(?, 'escape'), ',')::bigint[])");
        let parameters = vec![blob(&listed(feeds)), int(table.id)];
        self.select(&text, parameters, &[Int; 5]).await?.map(position).collect()
    }

    /// Adds the step to the key of the positions in PostgreSQL, unless it is there. A look-up then passes none of the older
    /// versions that a long transaction keeps.
    pub async fn key_positions_by_step(&self) -> Result<(), TableError> {
        const OLD_KEY: &str = "SELECT 1::bigint FROM pg_index \
            WHERE indrelid = 'stead_position'::regclass AND indisprimary AND indnatts = 2";
        let mut changes = self.changes().await?;
        if changes.dialect == SqlDialect::Sqlite
            || self.select(OLD_KEY, Vec::new(), &[Int]).await?.count() == 0
        {
            return Ok(());
        }
        changes.run(format!("SET LOCAL lock_timeout = {}", POSITIONS_LOCK_WAIT_MAX.as_millis()));
        // A node that is suspended now must not keep the table locked.
        let idle_ms = QUERY_TIME_MAX.as_millis();
        changes.run(format!("SET LOCAL idle_in_transaction_session_timeout = {idle_ms}"));
        changes.run(
            "ALTER TABLE stead_position DROP CONSTRAINT stead_position_pkey, ADD PRIMARY KEY (id, shard, step)".into(),
        );
        changes.run(format!("UPDATE stead_owner SET format = {FORMAT_KEYED_BY_STEP}"));
        self.write(WriteKind::Durable, changes).await
    }

    /// Those in these shards, the next to be due first.
    pub async fn laggards(
        &self,
        table: &ViewTable,
        shards: &[Shard],
        limit: usize,
    ) -> Result<Vec<Laggard>, TableError> {
        if shards.is_empty() {
            return Ok(Vec::new());
        }
        let statement = select_laggards(self.0.dialect().await?, table.id, Some(shards), limit);
        self.own_rows(statement).await?.map(|row| laggard(table, row)).collect()
    }

    /// One transaction. Fails with [`TableError::Moved`] if a position has changed since it was read.
    pub async fn store(
        &self,
        table: &ViewTable,
        steps: &[TableStep],
        rows: &[&RowWrite],
    ) -> Result<(), TableError> {
        let mut changes = self.changes().await?;
        let id = || int(table.id);
        let moved = steps.iter().map(|TableStep { position, .. }| {
            let TablePosition { shard, offset, step, mark } = *position;
            vec![
                int(offset),
                int(step + 1),
                int(mark.offset),
                int(mark.hash),
                id(),
                int(shard.0.into()),
                int(step),
            ]
        });
        let set = [("off =", Int), ("step =", Int), ("mark_off =", Int), ("mark =", Int)];
        let read = [("id =", Int), ("shard =", Int), ("step =", Int)];
        changes.repeat((0, 0, "position"), moved.collect(), |changes, rows| {
            changes.swap("stead_position", &set, &read, rows)
        });
        let caught_up = steps.iter().flat_map(|step| &step.caught_up);
        let caught_up = caught_up.map(|address| vec![id(), blob(address.id.as_str())]);
        insert_laggards(&mut changes, table.id, steps.iter().flat_map(|step| &step.laggards));
        changes.repeat((0, 0, "caught up"), caught_up.collect(), |changes, rows| {
            changes.delete("stead_laggard", &[("id =", Int), ("entity =", Bytes)], rows)
        });
        rows::add_changes(&mut changes, table, rows);
        // Also if no row changes: events may cancel each other out, and some of them may be trimmed once this has returned.
        self.write(WriteKind::Step, changes).await
    }

    /// Why the database refuses this row, if it does. Stores nothing.
    pub async fn refusal(
        &self,
        table: &ViewTable,
        row: &RowWrite,
    ) -> Result<Option<TableError>, TableError> {
        let mut changes = self.changes().await?;
        rows::add_changes(&mut changes, table, &[row]);
        match self.write(WriteKind::Trial, changes).await {
            Err(refusal @ TableError::Refused(_)) => Ok(Some(refusal)),
            other => other.map(|()| None),
        }
    }
}

const POSITIONS: &str = "SELECT shard, off, step, mark_off, mark FROM stead_position WHERE id = ?";

pub(crate) fn select_positions(dialect: SqlDialect, id: u64) -> SqlStatement {
    if dialect == SqlDialect::Sqlite {
        return select(dialect, &format!("{POSITIONS} ORDER BY shard"), vec![int(id)], &[Int; 5]);
    }
    let feeds = "generate_series(0, (SELECT shard FROM stead_position WHERE id = ? ORDER BY shard DESC LIMIT 1))";
    select(dialect, &newest_positions(feeds), vec![int(id), int(id)], &[Int; 5])
}

/// Looks for each position from the highest step down, because PostgreSQL may keep its older versions.
fn newest_positions(feeds: &str) -> String {
    format!(
        "SELECT p.* FROM {feeds} AS f (number), \
         LATERAL ({POSITIONS} AND shard = f.number ORDER BY step DESC LIMIT 1) p ORDER BY p.shard"
    )
}

fn listed(shards: &[Shard]) -> String {
    shards.iter().map(|it| it.0.to_string()).collect::<Vec<_>>().join(",")
}

pub(crate) fn position(mut row: OwnRow) -> Result<TablePosition, TableError> {
    let (shard, offset, step) = (Shard(row.int()? as u32), row.int()?, row.int()?);
    Ok(TablePosition {
        shard,
        offset,
        step,
        mark: FeedMark { offset: row.int()?, hash: row.int()? },
    })
}

pub(crate) fn select_laggards(
    dialect: SqlDialect,
    id: u64,
    shards: Option<&[Shard]>,
    limit: usize,
) -> SqlStatement {
    let text = format!(
        "SELECT shard, entity, seq, tries, due_ms, error FROM stead_laggard WHERE id = ?{} \
         ORDER BY due_ms, shard, entity LIMIT ?",
        shards.map(|it| format!(" AND shard IN ({})", listed(it))).unwrap_or_default()
    );
    select(dialect, &text, vec![int(id), int(limit as u64)], &[Int, Bytes, Int, Int, Int, Bytes])
}

pub(crate) fn laggard(table: &ViewTable, mut row: OwnRow) -> Result<Laggard, TableError> {
    Ok(Laggard {
        shard: Shard(row.int()? as u32),
        address: Address::new(table.journal.as_str(), row.name()?.as_str()),
        next: Seq(row.int()?),
        tries: row.int()? as u32,
        due_ms: row.int()?,
        error: row.name()?,
    })
}

pub(crate) fn insert(
    changes: &mut ChangeList,
    id: u64,
    positions: impl Iterator<Item = TablePosition>,
) {
    let row = |TablePosition { shard, offset, step, mark }| {
        [id, shard.0.into(), offset, step, mark.offset, mark.hash].map(int).to_vec()
    };
    let columns = ["id", "shard", "off", "step", "mark_off", "mark"].map(|name| (name, Int));
    // The statement names no key, because the table has one of two.
    changes.upsert("stead_position", &columns, columns.len(), positions.map(row).collect());
}

pub(crate) fn insert_laggards<'l>(
    changes: &mut ChangeList,
    id: u64,
    laggards: impl Iterator<Item = &'l Laggard>,
) {
    let row = |Laggard { shard, address, next, tries, due_ms, error }: &Laggard| {
        let numbers = [shard.0.into(), next.0, (*tries).into(), *due_ms].map(int);
        [&[int(id), blob(address.id.as_str())][..], &numbers, &[blob(error)]].concat()
    };
    let columns = [
        ("id", Int),
        ("entity", Bytes),
        ("shard", Int),
        ("seq", Int),
        ("tries", Int),
        ("due_ms", Int),
        ("error", Bytes),
    ];
    changes.repeat((0, 0, "laggard"), laggards.map(row).collect(), |changes, rows| {
        changes.upsert("stead_laggard", &columns, 2, rows)
    });
}
