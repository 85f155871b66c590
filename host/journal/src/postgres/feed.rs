//! The feeds, one for each shard, and the positions of consumer groups.
//!
//! PostgreSQL keeps every version of a row while a snapshot is open, so commits avoid updating rows. That is why no
//! counter holds the end of a feed, which follows from the newest event, and why a position has its offset or step in
//! its key.

use async_trait::async_trait;

use crate::error::StoreError;
use crate::postgres::inner::PgStore;
use crate::postgres::journal_pages;
use crate::postgres::query::{changed, get, rows, shard_numbers, text};
use crate::store::{
    FeedPage, FeedRead, FeedStore, FilteredPage, GroupPosition, Laggard, WritersPage,
};
use crate::stored_row::{laggard, number, position, writers_page};
use stead_common::{Epoch, Fence, JournalName, Shard};

/// Reads the lowest possible end of each feed and its events in one snapshot of the database, so no event below that end can
/// appear later.
const FEEDS: &str = "\
SELECT p.min_end, p.off, p.journal, p.id, p.seq, p.at_ms, p.type, p.data, p.place FROM (
    SELECT w.place, s.min_end, r.*, sum(octet_length(r.type) + octet_length(r.data))
        OVER (ORDER BY w.place, r.off ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING) AS before
    FROM unnest($1::int[], $2::bigint[], $3::bigint[]) WITH ORDINALITY AS w (shard_id, off, most, place)
    CROSS JOIN LATERAL (SELECT min_end FROM shard_feed WHERE shard_id = w.shard_id LIMIT 1) s
    LEFT JOIN LATERAL (
        SELECT * FROM journal j WHERE j.shard_id = w.shard_id AND j.off >= w.off ORDER BY j.off LIMIT w.most
    ) r ON TRUE
) p WHERE p.before IS NULL OR p.before < $4 ORDER BY p.place, p.off";

const WRITERS: &str = "\
SELECT journal, id, min(off), count(*) FROM (
    SELECT journal, id, off FROM journal WHERE shard_id = $1 AND off >= $2 AND off < $3 ORDER BY off DESC LIMIT $4
) r GROUP BY journal, id ORDER BY max(off) DESC";

/// Looks for each position from the highest offset down, because its older versions are below it.
pub const POSITIONS: &str = "\
SELECT c.shard_id, coalesce((SELECT p.off FROM progress p WHERE p.grp = c.grp AND p.shard_id = c.shard_id
    ORDER BY p.off DESC LIMIT 1), c.off)
FROM consumed c WHERE c.grp = $1 ORDER BY c.shard_id";

#[async_trait]
impl FeedStore for PgStore {
    fn feeds(&self) -> u32 {
        self.0.owned_shards.shards()
    }

    async fn feed(
        &self,
        shard: Shard,
        from_offset: u64,
        limit: usize,
        bytes_max: usize,
    ) -> Result<FeedPage, StoreError> {
        let page =
            self.feed_pages(&[FeedRead { shard, from_offset, limit }], bytes_max).await?.pop();
        Ok(page.map_or(FeedPage::empty(from_offset), |(page, _)| page))
    }

    async fn feed_pages(
        &self,
        reads: &[FeedRead],
        bytes_max: usize,
    ) -> Result<Vec<(FeedPage, bool)>, StoreError> {
        let from = |read: &FeedRead| read.from_offset.max(1);
        let query = sqlx::query(FEEDS)
            .bind(reads.iter().map(|read| read.shard.0 as i32).collect::<Vec<_>>())
            .bind(reads.iter().map(|read| number(from(read))).collect::<Vec<_>>())
            .bind(reads.iter().map(|read| number(read.limit.max(1) as u64)).collect::<Vec<_>>())
            .bind(number(bytes_max as u64));
        let rows = rows(&self.0.feeders, query).await?;
        let (mut rows, mut pages, mut bytes) = (rows.iter().peekable(), Vec::new(), 0);
        for (read, place) in reads.iter().zip(1i64..) {
            let mut page = FeedPage::empty(read.from_offset);
            let mut end = from(read);
            while let Some(row) = rows.next_if(|row| get::<i64>(row, 8).is_ok_and(|it| it == place))
            {
                end = end.max(get::<i64>(row, 0)? as u64);
                let Some(entry) = journal_pages::entry(row)? else { continue };
                bytes += entry.event.size();
                page.next_offset = entry.offset + 1;
                page.entries.push(entry);
            }
            let is_cut = bytes >= bytes_max && !page.entries.is_empty();
            let is_last = page.entries.len() < read.limit.max(1) && !is_cut;
            if is_last {
                page.next_offset = page.next_offset.max(end);
            }
            pages.push((page, is_last));
            if is_cut {
                break;
            }
        }
        Ok(pages)
    }

    async fn journal_pages(
        &self,
        journal: &JournalName,
        reads: &[FeedRead],
        bytes_max: usize,
    ) -> Result<Vec<FilteredPage>, StoreError> {
        journal_pages::read(&self.0.feeders, journal, reads, bytes_max).await
    }

    fn commit_end(&self, feed: Shard) -> Option<u64> {
        let end = self.0.owned_shards.commit_end(feed);
        (end > 0).then_some(end as u64)
    }

    async fn writers(
        &self,
        shard: Shard,
        from: u64,
        below: u64,
        limit: usize,
    ) -> Result<WritersPage, StoreError> {
        let query = sqlx::query(WRITERS)
            .bind(shard.0 as i32)
            .bind(number(from))
            .bind(number(below))
            .bind(number(limit as u64));
        let rows = rows(&self.0.listers, query).await?;
        writers_page(&rows, from, below, limit)
    }

    async fn feed_ends(&self) -> Result<Vec<GroupPosition>, StoreError> {
        let query = sqlx::query("SELECT shard_id, end_off FROM shard_feed ORDER BY shard_id");
        let rows = rows(&self.0.listers, query).await?;
        rows.iter().map(position).collect()
    }

    async fn ends_of(&self, feeds: &[Shard]) -> Result<Vec<GroupPosition>, StoreError> {
        let query = sqlx::query(
            "SELECT shard_id, end_off FROM shard_feed WHERE shard_id = ANY($1::int[]) ORDER BY shard_id",
        );
        let rows = rows(&self.0.listers, query.bind(shard_numbers(feeds))).await?;
        rows.iter().map(position).collect()
    }

    fn timeline(&self) -> Option<String> {
        self.0.database.timeline()
    }

    async fn accepted_losses(&self) -> Result<Vec<Fence>, StoreError> {
        let query = sqlx::query(
            "SELECT shard_id, epoch FROM shard WHERE has_unchecked_loss AND halted IS NULL",
        );
        let mut fences = Vec::new();
        for row in rows(&self.0.listers, query).await? {
            let shard = Shard(get::<i32>(&row, 0)? as u32);
            let epoch = Epoch(get::<i64>(&row, 1)? as u64);
            fences.push(Fence { shard, epoch });
        }
        Ok(fences)
    }

    async fn end_halt(&self, fence: Fence) -> Result<(), StoreError> {
        let update = sqlx::query(
            "UPDATE shard SET has_unchecked_loss = FALSE WHERE shard_id = $1 AND epoch = $2",
        )
        .bind(fence.shard.0 as i32)
        .bind(number(fence.epoch.0));
        changed(&self.0.listers, update).await.map(drop)
    }

    async fn groups(&self, after: Option<&str>, limit: usize) -> Result<Vec<String>, StoreError> {
        let query = sqlx::query(
            "SELECT DISTINCT grp FROM consumed WHERE $1 OR grp > $2 ORDER BY grp LIMIT $3",
        )
        .bind(after.is_none())
        .bind(after.unwrap_or_default().as_bytes())
        .bind(number(limit as u64));
        let rows = rows(&self.0.listers, query).await?;
        rows.iter().map(|row| Ok(text(row, 0)?.into())).collect()
    }

    async fn group_positions(&self, group: &str) -> Result<Vec<GroupPosition>, StoreError> {
        let rows = rows(&self.0.feeders, sqlx::query(POSITIONS).bind(group.as_bytes())).await?;
        rows.iter().map(position).collect()
    }

    async fn laggards(
        &self,
        group: &str,
        shards: &[Shard],
        limit: usize,
    ) -> Result<Vec<Laggard>, StoreError> {
        let query = sqlx::query(
            "SELECT shard_id, journal, id, seq, tries, due_ms, error FROM laggard \
             WHERE grp = $1 AND shard_id = ANY($2::int[]) \
             ORDER BY due_ms, shard_id, journal, id LIMIT $3",
        )
        .bind(group.as_bytes())
        .bind(shard_numbers(shards))
        .bind(number(limit as u64));
        let rows = rows(&self.0.feeders, query).await?;
        rows.iter().map(laggard).collect()
    }

    async fn begin_group(
        &self,
        group: &str,
        positions: &[GroupPosition],
    ) -> Result<(), StoreError> {
        let insert = sqlx::query(
            "INSERT INTO consumed (grp, shard_id, off) SELECT $1, p.shard_id, p.off \
             FROM unnest($2::int[], $3::bigint[]) AS p (shard_id, off) ON CONFLICT DO NOTHING",
        )
        .bind(group.as_bytes())
        .bind(positions.iter().map(|it| it.shard.0 as i32).collect::<Vec<_>>())
        .bind(positions.iter().map(|it| number(it.offset)).collect::<Vec<_>>());
        changed(&self.0.listers, insert).await.map(drop)
    }

    async fn delete_group(&self, group: &str) -> Result<(), StoreError> {
        let delete = sqlx::query(
            "WITH laggards AS (DELETE FROM laggard WHERE grp = $1) DELETE FROM consumed WHERE grp = $1",
        );
        changed(&self.0.listers, delete.bind(group.as_bytes())).await.map(drop)
    }
}
