//! Reads of entities.
//!
//! A read looks at the index in memory and at the database. The packer may move rows from the tail
//! into segments at the same time, so a read starts again if the index has changed.

use async_trait::async_trait;
use sqlx::SqliteConnection;
use sqlx::sqlite::SqliteRow;

use crate::error::{StoreError, damaged};
use crate::limits::{ACTIVATION_KEYS_MAX, LIST_PAGE_MAX, SEGMENTS_READ_NEXT};
use crate::sqlite::fault;
use crate::sqlite::index::{EntityHead, IndexVersion, TailRow, type_and_data};
use crate::sqlite::inner::{Inner, SqliteStore};
use crate::sqlite::lookup::head;
use crate::sqlite::readers::{SqliteQuery, get, json_list, segment};
use crate::sqlite::receipts::all_keys;
use crate::sqlite::segment::{EventSegment, PackedEvent, unseal};
use crate::sqlite::snapshot_files::in_file;
use crate::store::{
    ActivationRows, EntityFilter, EntityPage, EntityStore, EntitySummary, EventPage, LoadedEntity,
    Receipt, Snapshot, StoredEvent,
};
use crate::stored_row::{StoredRow, number};
use stead_common::{Address, JournalName, Seq};

/// Greater than every id: no UTF-8 text has this byte.
const AFTER_ALL_IDS: u8 = 0xff;

const RESOLVE: &str =
    concat!("SELECT ", head!(), " FROM entity e WHERE e.journal = ? AND e.id = ?");

/// The number of an entity and of its newest event.
pub async fn resolve(inner: &Inner, address: &Address) -> Result<EntityHead, StoreError> {
    resolve_on(None, inner, address).await
}

/// As `resolve`. A commit gives the connection that writes, because it must not wait for readers.
pub async fn resolve_on(
    mut writer: Option<&mut SqliteConnection>,
    inner: &Inner,
    address: &Address,
) -> Result<EntityHead, StoreError> {
    loop {
        let version = match known(inner, address) {
            Ok(known) => return Ok(known),
            Err(version) => version,
        };
        let query = sqlx::query(RESOLVE)
            .bind(address.journal.as_str())
            .bind(address.id.as_str().as_bytes());
        let row = match writer.as_deref_mut() {
            Some(connection) => query.fetch_optional(connection).await.map_err(fault::read)?,
            None => inner.readers.optional(query).await?,
        };
        let found = found(row.as_ref())?;
        // Each round means that the packer has finished a slice: this ends.
        if let Some(known) = inner.index().learn(address, version, found) {
            return Ok(known);
        }
    }
}

fn known(inner: &Inner, address: &Address) -> Result<EntityHead, IndexVersion> {
    let mut index = inner.index();
    index.known(address).ok_or_else(|| index.version())
}

fn found(row: Option<&SqliteRow>) -> Result<EntityHead, StoreError> {
    match row {
        Some(row) => Ok(EntityHead { no: get(row, 0)?, seq: get::<i64>(row, 1)? as u64 }),
        None => Ok(EntityHead::ABSENT),
    }
}

/// The keys of receipts are read only `with_keys`.
async fn load(
    inner: &Inner,
    address: &Address,
    at: Option<Seq>,
    with_keys: bool,
) -> Result<ActivationRows, StoreError> {
    let before = known(inner, address);
    if before.as_ref().is_ok_and(|known| known.is_absent()) {
        return Ok(ActivationRows { receipt_keys: Some(Vec::new()), ..ActivationRows::default() });
    }
    let at = at.map_or(i64::MAX, |at| number(at.0));
    let removals = inner.new_receipts.lock().removals();
    let rows = inner.lookups.head(address, at, with_keys).await?;
    let known = match before {
        Ok(known) => known,
        Err(version) => {
            let learned = inner.index().learn(address, version, found(rows.first())?);
            match learned {
                Some(known) => known,
                None => resolve(inner, address).await?,
            }
        }
    };
    let mut receipt_keys = None;
    if with_keys {
        let new = inner.new_keys(known.no, ACTIVATION_KEYS_MAX);
        let listed = rows.first().map_or(Ok(None), |row| get(row, 5))?;
        receipt_keys = all_keys(new, listed, ACTIVATION_KEYS_MAX)
            .filter(|_| inner.new_receipts.lock().removals() == removals);
    }
    // A damaged snapshot costs only time: the events are all there.
    let mut newest = None;
    for row in &rows {
        match snapshot(inner, row).await {
            Ok(found) => newest = found.filter(|snapshot| snapshot.seq.0 <= known.seq),
            Err(error) => tracing::error!(%address, %error, "ignored a damaged snapshot"),
        }
        if newest.is_some() {
            break;
        }
    }
    let entity = LoadedEntity { snapshot: newest, seq: Seq(known.seq) };
    Ok(ActivationRows { entity, newest_events: Vec::new(), receipt_keys })
}

#[async_trait]
impl EntityStore for SqliteStore {
    async fn load(&self, address: &Address, at: Option<Seq>) -> Result<LoadedEntity, StoreError> {
        Ok(load(&self.0, address, at, false).await?.entity)
    }

    /// Without events, since the newest ones are mostly in memory.
    async fn activation(&self, address: &Address, _: usize) -> Result<ActivationRows, StoreError> {
        load(&self.0, address, None, true).await
    }

    async fn events(
        &self,
        address: &Address,
        from: Seq,
        limit: usize,
        bytes_max: usize,
    ) -> Result<EventPage, StoreError> {
        let known = resolve(&self.0, address).await?;
        let limit = limit.max(1);
        let mut from = from.0.max(1);
        loop {
            let mut page =
                EventCollector { next: from, limit, bytes_left: bytes_max, events: Vec::new() };
            let (version, head, first, tail) = {
                let index = self.0.index();
                let head = index.tail_head(known.no).unwrap_or(0).max(known.seq);
                let tail = index.tail_rows(known.no, page.next, i64::MAX, limit, bytes_max);
                (index.version(), head, index.tail_first(known.no), tail)
            };
            if page.next > head {
                return Ok(EventPage { events: Vec::new(), more: false });
            }
            if first.is_none_or(|first| page.next < first) {
                page.segments(&self.0, known.no, address).await?;
            }
            let tail_last = tail.last().map(|row| row.seq);
            page.tail(&self.0, known.no, tail).await?;
            // The rows of the tail were limited too, so the page may end with them before it is
            // full.
            let is_tail_done = tail_last.is_some_and(|last| page.next > last);
            if page.is_full() || is_tail_done || page.next > head {
                let more = page.next <= head;
                return Ok(EventPage { events: page.events, more });
            }
            if version != self.0.index().version() {
                continue;
            }
            let missing = page.next;
            match first_kept(&self.0, known.no, missing).await? {
                // The event was forgotten after the page had begun. The next page starts behind the
                // gap.
                Some(_) if !page.events.is_empty() => {
                    return Ok(EventPage { events: page.events, more: true });
                }
                Some(kept) => from = kept,
                None if is_removed(&self.0, known.no).await? => {
                    return Ok(EventPage { events: Vec::new(), more: false });
                }
                None if version == self.0.index().version() => {
                    return Err(damaged(format!("event {missing} of {address} is missing")));
                }
                None => {}
            }
        }
    }

    async fn receipt(
        &self,
        address: &Address,
        keys: [&str; 2],
        now_ms: u64,
    ) -> Result<Option<Receipt>, StoreError> {
        let known = resolve(&self.0, address).await?;
        self.0.receipt((address, known.no), keys, now_ms).await
    }

    async fn receipt_keys(
        &self,
        address: &Address,
        limit: usize,
    ) -> Result<Option<Vec<String>>, StoreError> {
        self.0.receipt_keys(resolve(&self.0, address).await?.no, limit).await
    }

    async fn receipts(
        &self,
        after: Option<(&Address, &str)>,
        now_ms: u64,
        limit: usize,
    ) -> Result<Vec<(Address, Receipt)>, StoreError> {
        self.0.receipts(after, now_ms, limit).await
    }

    async fn entities(&self, filter: &EntityFilter) -> Result<EntityPage, StoreError> {
        let mut page = EntityPage::default();
        let mut after = filter.after.clone();
        loop {
            // Once entities have been left out, there may be many of them.
            let least = if after == filter.after { 0 } else { LIST_PAGE_MAX };
            let wanted = (filter.limit - page.entities.len() + 1).max(least);
            let found = entity_rows(&self.0, filter, after.as_ref(), wanted).await?;
            let last = found.len() < wanted;
            for (entity, is_deleted) in found {
                after = Some(entity.address.clone());
                // The entity may have receipts, but it has no events.
                if entity.seq == Seq::ZERO || !filter.deleted.takes(is_deleted) {
                    continue;
                }
                if page.entities.len() == filter.limit {
                    page.more = true;
                    return Ok(page);
                }
                page.entities.push(entity);
            }
            if last {
                return Ok(page);
            }
        }
    }

    async fn last_entity(&self, journal: &JournalName) -> Result<Option<Address>, StoreError> {
        let query = sqlx::query(
            "SELECT journal, id FROM entity WHERE journal = ? ORDER BY id DESC LIMIT 1",
        );
        let found = self.0.listers.all(query.bind(journal.as_str())).await?;
        found.first().map(|row| row.address(0)).transpose()
    }

    async fn count_entities(
        &self,
        journal: &JournalName,
        limit: usize,
    ) -> Result<usize, StoreError> {
        let mut count = 0;
        let mut filter = EntityFilter { journal: Some(journal.clone()), ..EntityFilter::default() };
        loop {
            filter.limit = (limit - count).min(LIST_PAGE_MAX);
            let page = self.entities(&filter).await?;
            count += page.entities.len();
            filter.after = page.entities.last().map(|entity| entity.address.clone());
            if !page.more || count >= limit {
                return Ok(count);
            }
        }
    }
}

async fn snapshot(inner: &Inner, row: &SqliteRow) -> Result<Option<Snapshot>, StoreError> {
    let Some(seq) = get::<Option<i64>>(row, 2)? else { return Ok(None) };
    let (no, type_no): (i64, i64) = (get(row, 0)?, get(row, 3)?);
    let key = |type_no: i64| [no as u64, seq as u64, type_no as u64];
    if type_no < 0 {
        let type_no = in_file(type_no);
        let data = inner.snapshot_files.read(get(row, 4)?, key(type_no)).await?;
        return Ok(Some(Snapshot { seq: Seq(seq as u64), state: inner.message(type_no, data)? }));
    }
    let data = unseal(&key(type_no), get(row, 4)?)
        .map_err(|_| damaged(format!("snapshot {seq} of entity {no}")))?;
    let state = inner.message(type_no, data)?;
    Ok(Some(Snapshot { seq: Seq(seq as u64), state }))
}

/// The first event that is kept after a missing one. None if the missing event was not forgotten.
async fn first_kept(inner: &Inner, no: i64, missing: u64) -> Result<Option<u64>, StoreError> {
    let query = sqlx::query(
        "SELECT before, (SELECT min(seq_first) FROM segment WHERE entity = ?1 AND seq_first > ?2) \
         FROM forgotten WHERE entity = ?1 AND before > ?2",
    )
    .bind(no)
    .bind(missing as i64);
    let row = inner.readers.optional(query).await?;
    let Some(row) = row else { return Ok(None) };
    let before = get::<i64>(&row, 0)? as u64;
    let packed = get::<Option<i64>>(&row, 1)?.map(|first| first as u64);
    let unpacked = inner.index().tail_first(no).filter(|first| *first > missing);
    let kept = packed.into_iter().chain(unpacked).min();
    Ok(kept.filter(|kept| *kept <= before))
}

async fn is_removed(inner: &Inner, no: i64) -> Result<bool, StoreError> {
    let query = sqlx::query("SELECT 1 FROM entity WHERE no = ?").bind(no);
    Ok(inner.readers.optional(query).await?.is_none())
}

fn more_segments(no: i64, from: i64) -> SqliteQuery<'static> {
    let query = sqlx::query(
        "SELECT seq_first, seq_last, data FROM segment WHERE entity = ?1 AND seq_first >= \
         coalesce((SELECT max(seq_first) FROM segment WHERE entity = ?1 AND seq_first <= ?2), ?2) \
         ORDER BY seq_first LIMIT ?3 + 0",
    );
    query.bind(no).bind(from).bind(SEGMENTS_READ_NEXT)
}

/// Collects the events of a page.
struct EventCollector {
    next: u64,
    limit: usize,
    bytes_left: usize,
    events: Vec<StoredEvent>,
}

impl EventCollector {
    fn is_full(&self) -> bool {
        self.events.len() >= self.limit || self.bytes_left == 0 && !self.events.is_empty()
    }

    fn push(&mut self, event: StoredEvent) {
        self.next = event.seq.0 + 1;
        self.bytes_left = self.bytes_left.saturating_sub(event.event.size());
        self.events.push(event);
    }

    async fn segments(
        &mut self,
        inner: &Inner,
        no: i64,
        address: &Address,
    ) -> Result<(), StoreError> {
        let first = self.next;
        while !self.is_full() {
            let rows = match self.next == first {
                true => inner.lookups.segments(no, first as i64).await?,
                false => inner.readers.all(more_segments(no, self.next as i64)).await?,
            };
            let before = self.next;
            for row in rows {
                self.segment(inner, segment(&row, no)?, address)?;
            }
            if self.next == before {
                return Ok(());
            }
        }
        Ok(())
    }

    fn segment(
        &mut self,
        inner: &Inner,
        segment: EventSegment,
        address: &Address,
    ) -> Result<(), StoreError> {
        let first = segment.seq_first;
        if self.is_full() || segment.seq_last < self.next || first > self.next {
            return Ok(());
        }
        let events = segment
            .decode()
            .map_err(|_| damaged(format!("the events of {address} from number {first} on")))?;
        for (seq, event) in (first..).zip(events) {
            if seq == self.next && !self.is_full() {
                let message = inner.message(event.type_no, event.data)?;
                let event = StoredEvent { seq: Seq(seq), at_ms: event.at_ms, event: message };
                self.push(event);
            }
        }
        Ok(())
    }

    /// Rows that are not in memory are read. A row that was deleted meanwhile ends the page.
    async fn tail(&mut self, inner: &Inner, no: i64, rows: Vec<TailRow>) -> Result<(), StoreError> {
        let rows: Vec<TailRow> = rows.into_iter().filter(|row| row.seq >= self.next).collect();
        for event in tail_events(inner, no, rows).await? {
            if event.seq.0 != self.next || self.is_full() {
                return Ok(());
            }
            self.push(event);
        }
        Ok(())
    }
}

/// The events of these rows of the tail, without rows that were deleted meanwhile.
pub async fn tail_events(
    inner: &Inner,
    no: i64,
    rows: Vec<TailRow>,
) -> Result<Vec<StoredEvent>, StoreError> {
    let missing: Vec<i64> =
        rows.iter().filter(|row| row.event.is_none()).map(|row| row.offset).collect();
    let mut events: Vec<StoredEvent> = rows.into_iter().filter_map(|row| row.event).collect();
    if missing.is_empty() {
        return Ok(events);
    }
    let query = sqlx::query(
        "SELECT seq, at_ms, type, data, entity FROM journal \
         WHERE off IN (SELECT value FROM json_each(?))",
    )
    .bind(json_list(missing));
    let read = inner.readers.all(query).await?;
    for row in read {
        let (seq, at_ms, type_no): (i64, i64, i64) = (get(&row, 0)?, get(&row, 1)?, get(&row, 2)?);
        let key = [get::<i64>(&row, 4)? as u64, seq as u64, at_ms as u64, type_no as u64];
        if key[0] != no as u64 {
            return Err(damaged(format!("a row of entity {no} became one of {}", key[0])));
        }
        let data = unseal(&key, get(&row, 3)?)
            .map_err(|_| damaged(format!("event {seq} of entity {no}")))?;
        let event = inner.message(type_no, data)?;
        events.push(StoredEvent { seq: Seq(seq as u64), at_ms: at_ms as u64, event });
    }
    events.sort_by_key(|event| event.seq);
    Ok(events)
}

/// Converts events into the form that segments hold.
pub fn packed(inner: &Inner, events: Vec<StoredEvent>) -> Vec<(u64, PackedEvent)> {
    let types = inner.types();
    let pack = |stored: StoredEvent| {
        let number = types.number(&stored.event.type_name);
        let (type_no, data) = type_and_data(number, &stored.event);
        (stored.seq.0, PackedEvent { at_ms: stored.at_ms, type_no, data })
    };
    events.into_iter().map(pack).collect()
}

/// Each entity with whether it is deleted.
async fn entity_rows(
    inner: &Inner,
    filter: &EntityFilter,
    after: Option<&Address>,
    limit: usize,
) -> Result<Vec<(EntitySummary, bool)>, StoreError> {
    let prefix = filter.id_prefix.as_bytes();
    let mut from = after.map_or(Vec::new(), |after| successor(after.id.as_str().as_bytes()));
    let select = "SELECT no, journal, id, coalesce((SELECT seq_last FROM segment \
         WHERE entity = no ORDER BY seq_first DESC LIMIT 1), 0), (SELECT max(r.seq) FROM retention r \
                  WHERE r.journal = entity.journal AND r.id = entity.id AND r.kind = 3) FROM entity ";
    loop {
        let version = inner.index().version();
        let query = match &filter.journal {
            Some(journal) => {
                match after.map(|after| after.journal.cmp(journal)) {
                    Some(std::cmp::Ordering::Greater) => return Ok(Vec::new()),
                    Some(std::cmp::Ordering::Less) => from.clear(),
                    Some(std::cmp::Ordering::Equal) | None => {}
                }
                let text = format!(
                    "{select} WHERE journal = ? AND id >= ? AND id < ? ORDER BY journal, id LIMIT ? + 0"
                );
                sqlx::query(sqlx::AssertSqlSafe(text))
                    .bind(journal.as_str())
                    .bind(from.as_slice().max(prefix))
                    .bind(end_of_prefix(prefix))
                    .bind(limit as i64)
            }
            None => {
                let text = format!(
                    "{select} WHERE (journal, id) >= (?1, ?2) AND (?3 = 0 OR substr(id, 1, ?3) = ?4) \
                     ORDER BY journal, id LIMIT ?5 + 0"
                );
                sqlx::query(sqlx::AssertSqlSafe(text))
                    .bind(after.map_or("", |after| after.journal.as_str()))
                    .bind(&from)
                    .bind(prefix.len() as i64)
                    .bind(prefix)
                    .bind(limit as i64)
            }
        };
        let rows = inner.listers.all(query).await?;
        let index = inner.index();
        if version != index.version() {
            continue;
        }
        let summary = |row: &SqliteRow| {
            let head = index.tail_head(get(row, 0)?).unwrap_or(0);
            let address = row.address(1)?;
            let seq = head.max(get::<i64>(row, 3)? as u64);
            let is_deleted = get::<Option<i64>>(row, 4)? == Some(seq as i64);
            Ok((EntitySummary { address, seq: Seq(seq) }, is_deleted))
        };
        return rows.iter().map(summary).collect();
    }
}

/// The least bytes greater than these.
fn successor(bytes: &[u8]) -> Vec<u8> {
    [bytes, &[0]].concat()
}

/// The least bytes greater than all that start with these.
fn end_of_prefix(prefix: &[u8]) -> Vec<u8> {
    let mut end = prefix.to_vec();
    match end.last_mut() {
        // UTF-8 has no 0xff, so this cannot overflow.
        Some(last) => *last = last.saturating_add(1),
        None => end.push(AFTER_ALL_IDS),
    }
    end
}
