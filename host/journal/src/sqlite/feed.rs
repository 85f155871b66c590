//! The feed of all events, and the positions of consumer groups.
//!
//! The table `journal` has the offsets of events that are not packed yet. For packed events the
//! table `feed` has the offsets, and segments have the events.

use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::Ordering;

use async_trait::async_trait;
use sqlx::sqlite::SqliteRow;

use crate::error::StoreError;
use crate::limits::{FEED_SEGMENTS_AT_ONCE, SINGLE_FEED_OFFSETS_PER_EVENT_MAX};
use crate::sqlite::inner::{Inner, SqliteStore};
use crate::sqlite::readers::{SqliteQuery, get, json_list, segment};
use crate::sqlite::segment::{PackedEvent, unseal};
use crate::store::{
    FeedEntry, FeedPage, FeedRead, FeedStore, FilteredPage, GroupPosition, Laggard, WritersPage,
};
use crate::stored_row::{StoredRow, laggard, number, position, writers_page};
use stead_common::{Address, JournalName, Seq, Shard};

/// The inner select has no event data, so data beyond the page is never read.
const FEED: &str = "\
SELECT u.off, u.entity, u.seq, e.journal, e.id, j.at_ms, j.type, j.data FROM (
    SELECT off, entity, seq FROM feed WHERE off >= ?1
    UNION ALL
    SELECT off, entity, seq FROM journal WHERE off >= ?1
    ORDER BY off LIMIT ?2 + 0
) u LEFT JOIN entity e ON e.no = u.entity LEFT JOIN journal j ON j.off = u.off";

/// The same for one journal, and below the offset `?3`.
const JOURNAL_FEED: &str = "\
SELECT u.off, u.entity, u.seq, e.journal, e.id, j.at_ms, j.type, j.data FROM (
    SELECT off, entity, seq FROM feed f WHERE off >= ?1 AND off < ?3
        AND (SELECT o.journal FROM entity o WHERE o.no = f.entity) = ?4
    UNION ALL
    SELECT off, entity, seq FROM journal t WHERE off >= ?1 AND off < ?3
        AND (SELECT o.journal FROM entity o WHERE o.no = t.entity) = ?4
    ORDER BY off LIMIT ?2 + 0
) u LEFT JOIN entity e ON e.no = u.entity LEFT JOIN journal j ON j.off = u.off";

const WRITERS: &str = "\
SELECT e.journal, e.id, min(u.off), count(*) FROM (
    SELECT off, entity FROM feed WHERE off >= ?1 AND off < ?2
    UNION ALL
    SELECT off, entity FROM journal WHERE off >= ?1 AND off < ?2
    ORDER BY off DESC LIMIT ?3 + 0
) u LEFT JOIN entity e ON e.no = u.entity GROUP BY u.entity ORDER BY max(u.off) DESC";

struct FeedRow {
    offset: u64,
    no: i64,
    seq: u64,
    /// None if the entity was removed.
    address: Option<Address>,
    /// None if the event is packed.
    event: Option<PackedEvent>,
    is_damaged: bool,
}

#[async_trait]
impl FeedStore for SqliteStore {
    async fn feed(
        &self,
        _shard: Shard,
        from_offset: u64,
        limit: usize,
        bytes_max: usize,
    ) -> Result<FeedPage, StoreError> {
        let from = from_offset.max(1);
        let query = sqlx::query(FEED).bind(number(from)).bind(limit.max(1) as i64);
        let found = find(&self.0, query, bytes_max).await?;
        page_of(&self.0, from, found, bytes_max).await
    }

    async fn journal_pages(
        &self,
        journal: &JournalName,
        reads: &[FeedRead],
        bytes_max: usize,
    ) -> Result<Vec<FilteredPage>, StoreError> {
        let Some(read) = reads.first() else { return Ok(Vec::new()) };
        let from = read.from_offset.max(1);
        let limit = read.limit.max(1);
        let end = match self.commit_end(read.shard) {
            Some(end) => end,
            None => self.feed_ends().await?.first().map_or(1, |end| end.offset),
        };
        let mut until = end.min(from + (limit * SINGLE_FEED_OFFSETS_PER_EVENT_MAX) as u64);
        let query = sqlx::query(JOURNAL_FEED).bind(number(from)).bind(limit as i64);
        let found =
            find(&self.0, query.bind(number(until)).bind(journal.as_str()), bytes_max).await?;
        if found.is_empty() && until < end {
            let any = sqlx::query("SELECT 1 FROM entity WHERE journal = ? LIMIT 1");
            if self.0.listers.all(any.bind(journal.as_str())).await?.is_empty() {
                until = end;
            }
        }
        let is_full = found.len() >= limit;
        let mut page = page_of(&self.0, from, found, bytes_max).await?;
        let bytes: usize = page.entries.iter().map(|entry| entry.event.size()).sum();
        let mut other = None;
        if !is_full && bytes < bytes_max && page.next_offset < until {
            page.next_offset = until;
            let last = self.feed(read.shard, until - 1, 1, bytes_max).await?.entries.pop();
            other = last.filter(|last| last.offset < until);
        }
        Ok(vec![FilteredPage { is_last: page.next_offset >= end, page, other }])
    }

    fn commit_end(&self, _feed: Shard) -> Option<u64> {
        let end = self.0.commit_end.load(Ordering::SeqCst);
        (end > 0).then_some(end)
    }

    async fn writers(
        &self,
        _shard: Shard,
        from: u64,
        below: u64,
        limit: usize,
    ) -> Result<WritersPage, StoreError> {
        let query = sqlx::query(WRITERS).bind(number(from)).bind(number(below)).bind(limit as i64);
        let rows = self.0.listers.all(query).await?;
        writers_page(&rows, from, below, limit)
    }

    async fn feed_ends(&self) -> Result<Vec<GroupPosition>, StoreError> {
        let query = sqlx::query(
            "SELECT max(coalesce((SELECT max(off) FROM journal), 0), coalesce((SELECT max(off) FROM feed), 0))",
        );
        let newest: i64 = get(&self.0.readers.one(query).await?, 0)?;
        Ok(vec![GroupPosition { shard: Shard(0), offset: newest as u64 + 1 }])
    }

    async fn groups(&self, after: Option<&str>, limit: usize) -> Result<Vec<String>, StoreError> {
        let query = sqlx::query(
            "SELECT DISTINCT grp FROM position WHERE ?1 IS NULL OR grp > ?1 ORDER BY grp LIMIT ?2 + 0",
        );
        let rows = self.0.readers.all(query.bind(after).bind(limit as i64)).await?;
        rows.iter().map(|row| get(row, 0)).collect()
    }

    async fn group_positions(&self, group: &str) -> Result<Vec<GroupPosition>, StoreError> {
        let query =
            sqlx::query("SELECT part, off FROM position WHERE grp = ? ORDER BY part").bind(group);
        let rows = self.0.readers.all(query).await?;
        rows.iter().map(position).collect()
    }

    async fn laggards(
        &self,
        group: &str,
        shards: &[Shard],
        limit: usize,
    ) -> Result<Vec<Laggard>, StoreError> {
        let query = sqlx::query(
            "SELECT part, journal, id, seq, tries, due_ms, error FROM laggard WHERE grp = ? \
             AND part IN (SELECT value FROM json_each(?)) ORDER BY due_ms, journal, id LIMIT ? + 0",
        )
        .bind(group)
        .bind(json_list(shards))
        .bind(limit as i64);
        let rows = self.0.listers.all(query).await?;
        rows.iter().map(laggard).collect()
    }

    async fn begin_group(
        &self,
        group: &str,
        positions: &[GroupPosition],
    ) -> Result<(), StoreError> {
        let insert = sqlx::query(
            "INSERT OR IGNORE INTO position (grp, part, off) SELECT ?, value->>0, value->>1 FROM json_each(?)",
        );
        let positions =
            json_list(positions.iter().map(|it| format!("[{},{}]", it.shard.0, it.offset)));
        self.0.write_one(insert.bind(group).bind(positions)).await.map(drop)
    }

    async fn delete_group(&self, group: &str) -> Result<(), StoreError> {
        let delete = sqlx::query(
            "BEGIN IMMEDIATE; DELETE FROM laggard WHERE grp = ?; DELETE FROM position WHERE grp = ?; COMMIT",
        );
        self.0.write_one(delete.bind(group).bind(group)).await.map(drop)
    }
}

async fn page_of(
    inner: &Inner,
    from: u64,
    found: Vec<FeedRow>,
    bytes_max: usize,
) -> Result<FeedPage, StoreError> {
    let mut page = FeedPage::empty(from);
    let mut bytes = 0;
    let mut rest = found.into_iter().peekable();
    while rest.peek().is_some() {
        let mut some: Vec<FeedRow> = rest.by_ref().take(FEED_SEGMENTS_AT_ONCE).collect();
        let mut packed = packed(inner, &mut some).await?;
        for found in some {
            if bytes >= bytes_max && !page.entries.is_empty() {
                return Ok(page);
            }
            page.next_offset = found.offset + 1;
            let event = found.event.or_else(|| packed.remove(&(found.no, found.seq)));
            let Some(address) = found.address else { continue };
            let Some(event) = event else {
                page.damaged.extend(found.is_damaged.then_some((address, Seq(found.seq))));
                continue;
            };
            let message = inner.message(event.type_no, event.data)?;
            bytes += message.size();
            page.entries.push(FeedEntry {
                offset: found.offset,
                address,
                seq: Seq(found.seq),
                at_ms: event.at_ms,
                event: message,
            });
        }
    }
    Ok(page)
}

async fn find(
    inner: &Inner,
    query: SqliteQuery<'_>,
    bytes_max: usize,
) -> Result<Vec<FeedRow>, StoreError> {
    let read = |row: &SqliteRow| {
        let entry = entry(row)?;
        let bytes = entry.event.as_ref().map_or(0, |event| event.data.len());
        Ok(Some((entry, bytes)))
    };
    let found: Vec<FeedRow> = inner.listers.page(query, bytes_max, read).await?;
    // A commit is in the file before it is in the index. Whoever gets an event here must find it in its journal too.
    let newest = found.last().filter(|it| it.event.is_some());
    if newest.is_some_and(|it| inner.index().tail_head(it.no) < Some(it.seq)) {
        drop(inner.writer.lock().await);
    }
    Ok(found)
}

fn entry(row: &SqliteRow) -> Result<FeedRow, StoreError> {
    let (no, seq): (i64, i64) = (get(row, 1)?, get(row, 2)?);
    let at_ms = get::<Option<i64>>(row, 5)?;
    let event = match at_ms {
        Some(at_ms) => {
            let type_no: i64 = get(row, 6)?;
            let key = [no as u64, seq as u64, at_ms as u64, type_no as u64];
            match unseal(&key, get(row, 7)?) {
                Ok(data) => Some(PackedEvent { at_ms: at_ms as u64, type_no, data }),
                // A damaged event must not keep the others from being consumed.
                Err(_) => {
                    tracing::error!(entity = no, seq, "left a damaged event out of the feed");
                    None
                }
            }
        }
        None => None,
    };
    let offset = get::<i64>(row, 0)? as u64;
    let address = get::<Option<&str>>(row, 3)?.map(|_| row.address(3)).transpose()?;
    let is_damaged = at_ms.is_some() && event.is_none();
    Ok(FeedRow { offset, no, seq: seq as u64, address, event, is_damaged })
}

/// The packed events among these, by entity and number. Marks those that are damaged.
async fn packed(
    inner: &Inner,
    found: &mut [FeedRow],
) -> Result<HashMap<(i64, u64), PackedEvent>, StoreError> {
    let mut wanted: BTreeMap<i64, (u64, u64)> = BTreeMap::new();
    for found in found.iter().filter(|found| found.event.is_none()) {
        let (first, last) = wanted.entry(found.no).or_insert((found.seq, found.seq));
        *first = found.seq.min(*first);
        *last = found.seq.max(*last);
    }
    let mut events = HashMap::new();
    if wanted.is_empty() {
        return Ok(events);
    }
    let ranges = wanted.iter().map(|(no, (first, last))| format!("[{no},{first},{last}]"));
    let query = sqlx::query(
        "SELECT s.seq_first, s.seq_last, s.data, s.entity FROM ( \
            SELECT value->>0 no, value->>1 first, value->>2 last FROM json_each(?)) w \
         CROSS JOIN segment s ON s.entity = w.no AND s.seq_first <= w.last AND s.seq_first >= \
            coalesce((SELECT max(seq_first) FROM segment WHERE entity = w.no AND seq_first <= w.first), 0)",
    )
    .bind(json_list(ranges));
    let rows = inner.listers.all(query).await?;
    for row in rows {
        let segment = segment(&row, get(&row, 3)?)?;
        let (no, seq_first, seq_last) = (segment.entity, segment.seq_first, segment.seq_last);
        match segment.decode() {
            Ok(decoded) => {
                let numbered = (seq_first..).zip(decoded);
                events.extend(numbered.map(|(seq, event)| ((no, seq), event)));
            }
            Err(_) => {
                tracing::error!(entity = no, seq_first, "left damaged events out of the feed");
                for it in found.iter_mut().filter(|it| it.no == no) {
                    it.is_damaged |= (seq_first..=seq_last).contains(&it.seq);
                }
            }
        }
    }
    Ok(events)
}
