//! Who still needs the events of a journal: consumer groups, views and forks.

use std::collections::{HashMap, HashSet};

use crate::consumer::{self, GroupStores, JournalGroup};
use crate::entity::endings::needed_by;
use crate::registry::Live;
use stead_common::limits::{FORKS_ERASED_MAX, LAGGARDS_MAX};
use stead_common::{Address, JournalName, Seq, Shard};
use stead_journal::{Journal, Laggard, RetentionTask, StoreError};

/// The groups of some journals, as the store had them at one time.
pub struct JournalReaders(HashMap<JournalName, Vec<GroupProgress>>);

struct GroupProgress {
    group: JournalGroup,
    positions: HashMap<Shard, u64>,
    laggards: HashMap<Address, Laggard>,
}

/// The feed that has an entity's events.
pub fn feed_of(journal: &Journal, address: &Address) -> Shard {
    if journal.feeds() == 1 { Shard(0) } else { journal.owned_shards().shard_of(address) }
}

impl JournalReaders {
    /// Those of the entities of these tasks.
    pub async fn read<'a>(
        stores: &GroupStores,
        live: &Live,
        tasks: impl IntoIterator<Item = &'a RetentionTask>,
    ) -> Result<Self, StoreError> {
        let journal = &stores.journal;
        let mut feeds: HashMap<JournalName, HashSet<Shard>> = HashMap::new();
        for RetentionTask { address, .. } in tasks {
            feeds.entry(address.journal.clone()).or_default().insert(feed_of(journal, address));
        }
        let mut readers: HashMap<_, Vec<_>> = HashMap::new();
        if feeds.is_empty() {
            return Ok(Self(readers));
        }
        let mut away = None;
        for group in consumer::all_groups(journal, Some(live)).await? {
            let Some((of, shards)) = group.journal.as_ref().and_then(|it| feeds.get_key_value(it))
            else {
                continue;
            };
            let shards: Vec<Shard> = shards.iter().copied().collect();
            let (named, most) =
                ((&*group.name, group.table.as_deref()), shards.len() * LAGGARDS_MAX);
            let (positions, laggards) = stores.progress(named, (&shards, most), &mut away).await?;
            readers.entry(of.clone()).or_default().push(GroupProgress {
                group,
                positions: positions.into_iter().map(|it| (it.shard, it.offset)).collect(),
                laggards: laggards.into_iter().map(|it| (it.address.clone(), it)).collect(),
            });
        }
        Ok(Self(readers))
    }

    fn of(&self, address: &Address) -> impl Iterator<Item = &GroupProgress> {
        self.0.get(&address.journal).into_iter().flatten()
    }

    /// The groups that have not consumed the entity's events up to the number of its task.
    pub fn behind(&self, journal: &Journal, task: &RetentionTask) -> Vec<&JournalGroup> {
        let feed = feed_of(journal, &task.address);
        let is_behind = |it: &&GroupProgress| {
            let lags = it.laggards.get(&task.address).is_some_and(|it| it.next <= task.key.seq);
            lags || it.positions.get(&feed).is_none_or(|offset| *offset < task.offset)
        };
        self.of(&task.address).filter(is_behind).map(|it| &it.group).collect()
    }

    /// Why the events before a task have to stay, if they do. A view that is stopped loses its row with a removal, and
    /// reads the tombstone otherwise. But it needs events that are trimmed.
    pub fn awaited(
        &self,
        journal: &Journal,
        task: &RetentionTask,
        is_trim: bool,
    ) -> Option<String> {
        let mut behind = self.behind(journal, task).into_iter();
        let group = behind.find(|it| is_trim || it.is_live || !it.is_view)?;
        Some(match group.is_live {
            true => format!(
                "{} has not read their events yet; `stead consumers list` shows why",
                group.name
            ),
            false => format!(
                "{} has not read their events, and is not deployed; deploy it, or `stead consumers delete` it",
                group.name
            ),
        })
    }

    /// A group that remembers the number of one of the entity's events.
    pub fn lagging_in(&self, address: &Address) -> Option<&JournalGroup> {
        self.of(address).find(|it| it.laggards.contains_key(address)).map(|it| &it.group)
    }

    pub fn groups(&self, address: &Address) -> impl Iterator<Item = &JournalGroup> {
        self.of(address).map(|it| &it.group)
    }
}

pub const FORKED: &str = "forks need their events; they go once the forks are deleted and purged";

/// Whether a fork needs events of the entity before this number.
pub async fn is_needed_by_forks(
    journal: &Journal,
    source: &Address,
    before: Seq,
) -> Result<bool, StoreError> {
    let forks = journal.forks_of(source, FORKS_ERASED_MAX).await?;
    if forks.len() == FORKS_ERASED_MAX {
        return Ok(true);
    }
    for fork in forks {
        if needed_by(journal, &fork).await?.is_some_and(|first| first > Seq::ZERO && first < before)
        {
            return Ok(true);
        }
    }
    Ok(false)
}
