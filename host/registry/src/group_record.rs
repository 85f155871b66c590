//! Where a consumer group or the rows of a view began, and what they have missed since.

pub mod unread;

use crate::consume::Start;
use crate::host_record::{HostRecord, RecordKey};
use crate::live::Live;
use crate::removed_targets::RemovedTargets;
use stead_common::Shard;
use stead_journal::{GroupPosition, Journal, StoreError};

/// The first offset of every feed.
pub const FEED_START: u64 = 1;

/// It is empty for a group that an earlier release has begun.
#[derive(Clone, PartialEq, prost::Message)]
pub struct GroupRecord {
    /// Where each feed ended when the group began. Nothing has kept the events before that for it.
    #[prost(uint64, repeated, tag = "1")]
    pub began: Vec<u64>,
    /// Those that no operator has accepted.
    #[prost(uint64, tag = "2")]
    pub gaps: u64,
    /// Of a view. Its group's name may come back for another table.
    #[prost(fixed64, tag = "3")]
    pub table_id: u64,
    /// The view has left the row of a deleted entity in its table.
    #[prost(bool, tag = "4")]
    pub keeps_rows: bool,
}

impl GroupRecord {
    pub fn beginning_at(ends: &[GroupPosition]) -> Self {
        Self { began: ends.iter().map(|end| end.offset).collect(), ..Self::default() }
    }

    /// From this offset on, the group must get every event. The copy of a store may have other feeds.
    pub fn owed_from(&self, shard: Shard, feeds: u32) -> u64 {
        let began = self.began.get(shard.0 as usize).filter(|_| self.began.len() == feeds as usize);
        began.copied().unwrap_or(FEED_START)
    }

    pub async fn read(journal: &Journal, group: &str) -> Result<Self, StoreError> {
        Ok(HostRecord::read(journal, RecordKey::Group(group)).await?.value)
    }

    pub async fn change(
        journal: &Journal,
        group: &str,
        change: impl Fn(&mut Self),
    ) -> Result<(), StoreError> {
        HostRecord::change(journal, RecordKey::Group(group), change).await
    }
}

/// Stores the positions of the groups that a revision adds, before the revision itself. So they get every event after the
/// deploy, whenever and wherever they take their first step.
pub(super) async fn begin_groups(
    journal: &Journal,
    current: &Live,
    next: &Live,
) -> Result<(), StoreError> {
    let mut known: Vec<String> = groups(current).into_iter().map(|(group, _)| group).collect();
    for (group, start) in groups(next) {
        if known.contains(&group) {
            continue;
        }
        let mut positions = journal.feed_ends().await?;
        let is_new = journal.group_positions(&group).await?.is_empty();
        if is_new {
            RemovedTargets::forget_group(journal, &group).await?;
            GroupRecord::change(journal, &group, |it| *it = GroupRecord::beginning_at(&positions))
                .await?;
        }
        // Earlier releases stored no position at the start of a feed.
        if !is_new || start == Start::Beginning {
            positions.iter_mut().for_each(|position| position.offset = FEED_START);
        }
        journal.begin_group(&group, &positions).await?;
        known.push(group);
    }
    Ok(())
}

fn groups(live: &Live) -> Vec<(String, Start)> {
    let consumes = live.services.values().flat_map(|service| service.consumes());
    consumes.map(|it| (it.full_group(), it.start)).collect()
}
