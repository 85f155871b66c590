//! Reads where a group continues in shards that are new on this node.

use std::collections::HashMap;

use crate::limits;
use crate::reader::notes::GroupNotes;
use crate::reader::shard_position::{FEED_START, ShardPosition, by_shard};
use crate::reader::stores::GroupStores;
use crate::reader::subscription::Subscription;
use stead_common::Shard;
use stead_journal::{FeedRead, Fence, Journal, StoreError};
use stead_registry::Start;
use stead_tables::{FeedMark, TablePosition, ViewTable};

pub async fn positions(
    stores: &GroupStores,
    subscription: &Subscription,
    notes: &GroupNotes,
    fences: &[Fence],
) -> Result<HashMap<Shard, ShardPosition>, StoreError> {
    let (group, table) = (&*subscription.group, subscription.table());
    let mut positions = match table {
        Some(table) => of_view(stores, table, fences).await?,
        None => of_consumer(&stores.journal, subscription, fences).await?,
    };
    let shards: Vec<Shard> = fences.iter().map(|fence| fence.shard).collect();
    for laggard in
        stores.laggards(group, table, &shards, shards.len() * limits::LAGGARDS_MAX).await?
    {
        if let Some(position) = positions.get_mut(&laggard.shard) {
            position.laggards.insert(laggard.address.clone(), laggard);
        }
    }
    // After the positions, so it has all that the steps before them have noted.
    let record = notes.read().await?;
    for (shard, position) in &mut positions {
        position.owed_from = record.owed_from(*shard, stores.journal.feeds());
        // The last reader may have stopped between a hole and the entity's next event.
        position.has_passed_hole = position.at.offset > FEED_START;
    }
    Ok(positions)
}

async fn of_consumer(
    journal: &Journal,
    subscription: &Subscription,
    fences: &[Fence],
) -> Result<HashMap<Shard, ShardPosition>, StoreError> {
    let stored = by_shard(journal.group_positions(&subscription.group).await?);
    let missing: Vec<Shard> =
        fences.iter().map(|it| it.shard).filter(|it| !stored.contains_key(it)).collect();
    let ends = match subscription.start == Start::Now && !missing.is_empty() {
        true => ends_of_older_feeds(journal, missing).await?,
        false => HashMap::new(),
    };
    let position = |&fence: &Fence| {
        let shard = fence.shard;
        let offset = stored.get(&shard).or(ends.get(&shard)).copied().unwrap_or(FEED_START);
        (
            shard,
            ShardPosition::new(
                fence,
                TablePosition::new(shard, offset),
                stored.contains_key(&shard),
            ),
        )
    };
    Ok(fences.iter().map(position).collect())
}

/// A group lacks a position only if an earlier release has deployed it: either just now, or while the feed was empty. So it
/// must read all of a feed that began after the last deploy.
async fn ends_of_older_feeds(
    journal: &Journal,
    shards: Vec<Shard>,
) -> Result<HashMap<Shard, u64>, StoreError> {
    let mut ends = by_shard(journal.feed_ends().await?);
    let deployed_ms = journal.newest_revision().await?.map_or(0, |it| it.created_at_ms);
    for shard in shards {
        if ends.get(&shard).is_some_and(|end| *end > FEED_START) {
            let oldest =
                journal.feed(shard, FEED_START, 1, limits::FEED_PAGE_BYTES).await?.entries.pop();
            if oldest.is_some_and(|it| it.at_ms >= deployed_ms) {
                ends.remove(&shard);
            }
        }
    }
    Ok(ends)
}

async fn of_view(
    stores: &GroupStores,
    table: &ViewTable,
    fences: &[Fence],
) -> Result<HashMap<Shard, ShardPosition>, StoreError> {
    let stored: HashMap<_, _> =
        stores.database.positions(table).await?.into_iter().map(|it| (it.shard, it)).collect();
    let own: Option<Vec<TablePosition>> =
        fences.iter().map(|fence| stored.get(&fence.shard).copied()).collect();
    let unusable = |reason: &str| StoreError::Read { reason: reason.into() };
    let own = own.ok_or_else(|| unusable("the query database does not have the view's table"))?;
    if !has_read_this_journal(&stores.journal, &own).await? {
        stores.database.mark_lost(table.id).await?;
        return Err(unusable("the view has events that the journal lacks, as after a restore"));
    }
    Ok(fences
        .iter()
        .zip(own)
        .map(|(fence, at)| (fence.shard, ShardPosition::new(*fence, at, true)))
        .collect())
}

/// False if the journal was set back behind a position. Once the journal has grown beyond the position, this notices it
/// only as long as the new event at the position's mark is kept.
pub async fn has_read_this_journal(
    journal: &Journal,
    positions: &[TablePosition],
) -> Result<bool, StoreError> {
    let ends = by_shard(journal.feed_ends().await?);
    if positions.iter().any(|it| it.offset > ends.get(&it.shard).copied().unwrap_or(FEED_START)) {
        return Ok(false);
    }
    let marked: Vec<&TablePosition> = positions.iter().filter(|it| it.mark.offset > 0).collect();
    let mut rest = &marked[..];
    while !rest.is_empty() {
        let reads = rest.iter().map(|it| FeedRead {
            shard: it.shard,
            from_offset: it.mark.offset,
            limit: 1,
        });
        let pages = journal.feed_pages(&reads.collect::<Vec<_>>(), limits::FEED_PAGE_BYTES).await?;
        for (position, (page, _)) in rest.iter().zip(&pages) {
            // An event that is missing may have been purged.
            let found = page
                .entries
                .first()
                .map(FeedMark::of)
                .filter(|it| it.offset == position.mark.offset);
            if found.is_some_and(|found| found != position.mark) {
                return Ok(false);
            }
        }
        rest = &rest[pages.len().clamp(1, rest.len())..];
    }
    Ok(true)
}
