//! Writes: commits, segments, and single statements.

use std::borrow::Cow;
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use sqlx::{Connection, SqliteConnection};

use crate::changes::{Changes, PositionChange};
use crate::error::{StoreError, conflict};
use crate::sqlite::atomic::change_row;
use crate::sqlite::entities::resolve_on;
use crate::sqlite::fault;
use crate::sqlite::index::EntityHead;
use crate::sqlite::inner::{Inner, Writer, closed};
use crate::sqlite::readers::SqliteQuery;
use crate::sqlite::rows::{RowStatement, SqliteRows, SqliteValue};
use crate::sqlite::segment::EventSegment;
use crate::store::atomic::{blame_home, linked_writes, with_participants};
use crate::store::{AtomicChange, EffectId, EntityWrite, Receipt, ShardWrite};
use stead_common::Address;

/// Rows that exist if and only if a batch was stored.
struct CommitEvidence<'a> {
    first_offset: i64,
    receipt: Option<(&'a EntityWrite, &'a Receipt)>,
    effect: Option<EffectId>,
}

impl<'a> CommitEvidence<'a> {
    fn of(batch: &'a [EntityWrite], first_offset: i64) -> Self {
        let receipt = batch.iter().find_map(|write| Some((write, write.receipt.as_ref()?)));
        let effect = batch.iter().find_map(|write| Some(write.effects.first()?.id));
        Self { first_offset, receipt, effect }
    }
}

impl Inner {
    /// With `is_import` entities may begin at any number.
    pub async fn commit(
        &self,
        queued: &[EntityWrite],
        shard_writes: &[ShardWrite],
        is_import: bool,
    ) -> Result<(), StoreError> {
        let mut writer = self.writer.lock().await;
        self.refuse_if_poisoned()?;
        let Some(connection) = &mut writer.connection else { return Err(closed()) };
        let mut all = with_participants(queued);
        let heads = self.check(connection, &all, is_import).await;
        let mut heads = heads.map_err(|error| blame_home(queued, error))?;
        if let Cow::Owned(all) = &mut all {
            // A participant that was only read gets no row in `entity`.
            all.retain(|write| write.rows() > 0);
        }
        let batch = &*all;
        let changes = Changes::of(batch, shard_writes)?;
        check_steps(connection, &changes.steps).await?;
        for address in changes.forgotten.iter().map(|it| it.address) {
            if !heads.contains_key(address) {
                heads.insert(
                    address.clone(),
                    resolve_on(Some(&mut *connection), self, address).await?,
                );
            }
        }
        if !changes.tasks.is_empty() {
            self.no_task_before_ms.store(0, Ordering::SeqCst);
        }
        let first_offset = writer.next_offset;
        let mut rows = self.batch_rows(&mut writer, batch, heads);
        rows.changes(&changes, writer.next_offset);
        if let Cow::Owned(_) = all {
            for (command, write) in queued.iter().flat_map(linked_writes) {
                let row = change_row(&AtomicChange::of(command, write));
                rows.tables[RowStatement::AtomicChange as usize].push(row);
            }
        }
        for (name, number) in &rows.types {
            self.types.write().announce(name.clone(), *number);
        }
        let tables = rows.tables.into_iter().filter(|table| !table.is_empty()).collect();
        let Writer { connection, statements, .. } = &mut *writer;
        let Some(connection) = connection else { return Err(closed()) };
        if let Err(error) = statements.change_all(connection, tables).await {
            let evidence = CommitEvidence::of(batch, first_offset);
            return Err(self.undo(connection, error, Some(evidence)).await);
        }
        self.check_files(connection).await?;
        if !rows.types.is_empty() {
            self.add_types(rows.types);
        }
        for (receipt, expires_at_ms) in rows.receipts {
            self.new_receipts.lock().add(receipt, expires_at_ms);
        }
        let mut index = self.index();
        for (no, row) in rows.tail {
            index.append(no, row);
        }
        for (address, known) in rows.heads {
            index.publish(address, known);
        }
        drop(index);
        if writer.next_offset > first_offset {
            self.commit_end.store(writer.next_offset as u64, Ordering::SeqCst);
        }
        if self.has_long_tail() || self.has_many_new_receipts() {
            self.wake.notify_one();
        }
        Ok(())
    }

    /// The entities of a batch. Fails if a write does not follow the newest event of its entity.
    async fn check(
        &self,
        connection: &mut SqliteConnection,
        batch: &[EntityWrite],
        is_import: bool,
    ) -> Result<HashMap<Address, EntityHead>, StoreError> {
        let mut heads = HashMap::with_capacity(batch.len());
        for write in batch {
            let head = match heads.get_mut(&write.address) {
                Some(head) => head,
                None => {
                    let known = resolve_on(Some(&mut *connection), self, &write.address).await;
                    let mut known = known.map_err(|error| refused(write, error))?;
                    if is_import && known.seq == 0 && write.is_beginning() {
                        known.seq = write.after.0;
                    }
                    heads.entry(write.address.clone()).or_insert(known)
                }
            };
            if head.seq != write.after.0 {
                return Err(conflict(&write.address, write.after));
            }
            head.seq += write.events.len() as u64;
        }
        Ok(heads)
    }

    /// Writes segments between two commits, and deletes segments before the numbers in `forgotten`.
    pub async fn write_segments(
        &self,
        segments: &[EventSegment],
        forgotten: &[(i64, u64)],
    ) -> Result<(), StoreError> {
        let mut rows = SqliteRows::new(RowStatement::Segment);
        let mut gone = SqliteRows::new(RowStatement::SegmentGone);
        for (entity, before) in forgotten {
            gone.push([SqliteValue::Int(*entity), SqliteValue::from(*before)]);
        }
        segments.iter().for_each(|segment| rows.push(segment.clone().into_row()));
        self.write_rows(vec![rows, gone]).await
    }

    /// Changes rows in a transaction of their own, which must be safe to repeat.
    pub async fn write_rows(&self, tables: Vec<SqliteRows>) -> Result<(), StoreError> {
        let mut writer = self.writer.lock().await;
        self.refuse_if_poisoned()?;
        self.no_task_before_ms.store(0, Ordering::SeqCst);
        let Writer { connection, statements, .. } = &mut *writer;
        let Some(connection) = connection else { return Err(closed()) };
        match statements.change_all(connection, tables).await {
            Ok(()) => Ok(()),
            Err(error) => Err(self.undo(connection, error, None).await),
        }
    }

    /// Runs one statement in a transaction of its own. Returns the number of changed rows.
    pub async fn write_one(&self, query: SqliteQuery<'_>) -> Result<u64, StoreError> {
        self.execute(&mut *self.writer.lock().await, query).await
    }

    /// The same for a caller that has the writer.
    pub async fn execute(
        &self,
        writer: &mut Writer,
        query: SqliteQuery<'_>,
    ) -> Result<u64, StoreError> {
        self.refuse_if_poisoned()?;
        let Some(connection) = &mut writer.connection else { return Err(closed()) };
        match query.execute(&mut *connection).await {
            Ok(done) => Ok(done.rows_affected()),
            Err(error) => Err(self.undo(connection, error, None).await),
        }
    }

    /// After a failed write the store goes on only if the disk was full and the batch is certainly
    /// not stored. After any other error the state of the disk is unknown, so the store refuses all
    /// further writes.
    async fn undo(
        &self,
        connection: &mut SqliteConnection,
        error: sqlx::Error,
        batch: Option<CommitEvidence<'_>>,
    ) -> StoreError {
        let reason: Arc<str> = error.to_string().into();
        let is_full = fault::is_full(&error, connection).await;
        // This fails if SQLite has rolled back already. `is_absent` checks it: while a transaction
        // is open, no other can begin.
        let _ = sqlx::query("ROLLBACK").execute(&mut *connection).await;
        if is_full && self.is_absent(connection, batch).await.unwrap_or(false) {
            return StoreError::Full { reason };
        }
        self.poison(reason)
    }

    async fn is_absent(
        &self,
        connection: &mut SqliteConnection,
        batch: Option<CommitEvidence<'_>>,
    ) -> Result<bool, sqlx::Error> {
        let mut transaction = connection.begin().await?;
        let Some(batch) = batch else { return Ok(true) };
        let newest: Option<i64> =
            sqlx::query_scalar("SELECT max(off) FROM journal").fetch_one(&mut *transaction).await?;
        if newest.unwrap_or(0) >= batch.first_offset {
            return Ok(false);
        }
        // A batch may have no events, but only effects or receipts.
        if let Some(id) = batch.effect {
            let same: Option<i64> = sqlx::query_scalar("SELECT 1 FROM outbox WHERE id = ?")
                .bind(&id.0[..])
                .fetch_optional(&mut *transaction)
                .await?;
            if same.is_some() {
                return Ok(false);
            }
        }
        let Some((write, receipt)) = batch.receipt else { return Ok(true) };
        let same: Option<i64> = sqlx::query_scalar(
            "SELECT 1 FROM new_receipt r JOIN entity e ON e.no = r.entity \
             WHERE e.journal = ? AND e.id = ? AND r.key = ? AND r.request_hash = ? \
             AND r.expires_at_ms = ?",
        )
        .bind(write.address.journal.as_str())
        .bind(write.address.id.as_str().as_bytes())
        .bind(&receipt.key)
        .bind(&receipt.request_hash[..])
        .bind(receipt.expires_at_ms as i64)
        .fetch_optional(&mut *transaction)
        .await?;
        Ok(same.is_none())
    }
}

/// Fails if a step does not begin at its group's position.
async fn check_steps(
    connection: &mut SqliteConnection,
    steps: &[PositionChange<'_>],
) -> Result<(), StoreError> {
    for step in steps {
        let offset: Option<i64> =
            sqlx::query_scalar("SELECT off FROM position WHERE grp = ? AND part = ?")
                .bind(step.place.group)
                .bind(i64::from(step.place.shard.0))
                .fetch_optional(&mut *connection)
                .await
                .map_err(fault::read)?;
        if offset.unwrap_or(0) as u64 != step.expected_offset {
            return Err(step.moved());
        }
    }
    Ok(())
}

/// A damaged entity refuses its own writes only.
fn refused(write: &EntityWrite, error: StoreError) -> StoreError {
    match error {
        StoreError::Corrupt { reason } => StoreError::Refused {
            address: Box::new(write.address.clone()),
            after: write.after,
            reason,
        },
        other => other,
    }
}
