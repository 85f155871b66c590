//! Reads the events of one journal from the feeds.
//!
//! No index orders them by offset, because every write would pay for it. So the statement either scans a stretch of the
//! feed, or, if that is less work, takes all events that the journal has in the shard from the primary key.

use sqlx::postgres::PgRow;

use crate::error::StoreError;
use crate::limits::FEED_OFFSETS_PER_EVENT_MAX;
use crate::postgres::pool::ConnectionPool;
use crate::postgres::query::{get, message, rows};
use crate::store::{FeedEntry, FeedPage, FeedRead, FilteredPage};
use crate::stored_row::{StoredRow, number};
use stead_common::{JournalName, Seq};

/// Reads the end of each feed and its events in one snapshot, so no event below that end can appear later. The third part
/// of the union is the last event of the stretch. `IS TRUE` and `OFFSET 0` leave each part only its own index.
pub const JOURNAL_PAGES: &str = "\
SELECT p.until, p.off, p.journal, p.id, p.seq, p.at_ms, p.type, p.data, p.place, p.end_off FROM (
    SELECT w.place, s.end_off, u.until, r.*, sum(octet_length(r.type) + octet_length(r.data))
        OVER (ORDER BY w.place, r.off ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING) AS before
    FROM unnest($1::int[], $2::bigint[], $3::bigint[]) WITH ORDINALITY AS w (shard_id, off, most, place)
    CROSS JOIN LATERAL (SELECT end_off FROM shard_feed WHERE shard_id = w.shard_id LIMIT 1) s
    CROSS JOIN LATERAL (SELECT least(s.end_off - w.off, w.most * $6) AS span) d
    CROSS JOIN LATERAL (SELECT CASE WHEN d.span <= w.most THEN FALSE ELSE d.span > (SELECT count(*) FROM (
        SELECT FROM journal j WHERE j.shard_id = w.shard_id AND j.journal = $5 ORDER BY j.id, j.seq LIMIT d.span) c)
        END AS is_rare OFFSET 0) k
    CROSS JOIN LATERAL (SELECT CASE WHEN k.is_rare THEN s.end_off ELSE coalesce((SELECT j.off FROM journal j
        WHERE j.shard_id = w.shard_id AND j.off >= w.off + d.span ORDER BY j.off LIMIT 1), s.end_off)
        END AS until OFFSET 0) u
    LEFT JOIN LATERAL (
        (SELECT j.off, j.journal, j.id, j.seq, j.at_ms, j.type, j.data FROM journal j
            WHERE NOT k.is_rare AND j.shard_id = w.shard_id AND j.off >= w.off AND j.off < u.until
            AND (j.journal = $5) IS TRUE ORDER BY j.off LIMIT w.most)
        UNION ALL
        (SELECT * FROM (SELECT j.off, j.journal, j.id, j.seq, j.at_ms, j.type, j.data FROM journal j
            WHERE k.is_rare AND j.shard_id = w.shard_id AND j.journal = $5 ORDER BY j.id, j.seq OFFSET 0) a
            WHERE a.off >= w.off ORDER BY a.off LIMIT w.most)
        UNION ALL
        SELECT * FROM (SELECT j.off, j.journal, j.id, j.seq, j.at_ms, ''::bytea AS type, ''::bytea AS data FROM journal j
            WHERE j.shard_id = w.shard_id AND j.off >= w.off AND j.off < u.until ORDER BY j.off DESC LIMIT 1) l
            WHERE l.journal <> $5
    ) r ON TRUE
) p WHERE p.before IS NULL OR p.before < $4 ORDER BY p.place, p.off";

pub async fn read(
    pool: &ConnectionPool,
    journal: &JournalName,
    reads: &[FeedRead],
    bytes_max: usize,
) -> Result<Vec<FilteredPage>, StoreError> {
    let bytes_max = bytes_max.max(1);
    let query = sqlx::query(JOURNAL_PAGES)
        .bind(reads.iter().map(|read| read.shard.0 as i32).collect::<Vec<_>>())
        .bind(reads.iter().map(|read| number(read.from_offset.max(1))).collect::<Vec<_>>())
        .bind(reads.iter().map(|read| number(read.limit.max(1) as u64)).collect::<Vec<_>>())
        .bind(number(bytes_max as u64))
        .bind(journal.as_str().as_bytes())
        .bind(FEED_OFFSETS_PER_EVENT_MAX as i64);
    let rows = rows(pool, query).await?;
    let mut rows = rows.iter().peekable();
    let mut pages = Vec::new();
    let mut bytes = 0;
    for (read, place) in reads.iter().zip(1i64..) {
        let mut page = FeedPage::empty(read.from_offset);
        let mut other = None;
        let mut until = 0;
        let mut end = 0;
        while let Some(row) =
            rows.next_if(|row| get::<i64>(row, 8).is_ok_and(|found| found == place))
        {
            until = get::<i64>(row, 0)? as u64;
            end = get::<i64>(row, 9)? as u64;
            let Some(entry) = entry(row)? else { continue };
            if entry.address.journal == *journal {
                bytes += entry.event.size();
                page.next_offset = entry.offset + 1;
                page.entries.push(entry);
            } else {
                other = Some(entry);
            }
        }
        let is_cut = bytes >= bytes_max;
        if is_cut || page.entries.len() >= read.limit.max(1) {
            other = None;
        } else {
            page.next_offset = page.next_offset.max(until);
        }
        pages.push(FilteredPage { is_last: page.next_offset >= end, page, other });
        if is_cut {
            break;
        }
    }
    Ok(pages)
}

/// The event in the columns 1 to 7. None for the row of a feed without one.
pub fn entry(row: &PgRow) -> Result<Option<FeedEntry>, StoreError> {
    let Some(offset) = get::<Option<i64>>(row, 1)? else { return Ok(None) };
    Ok(Some(FeedEntry {
        offset: offset as u64,
        address: row.address(2)?,
        seq: Seq(get::<i64>(row, 4)? as u64),
        at_ms: get::<i64>(row, 5)? as u64,
        event: message(row, 6)?,
    }))
}
