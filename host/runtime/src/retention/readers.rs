//! Who still needs the events of a journal: consumer groups and views.

use std::collections::{HashMap, HashSet};

use crate::groups::{self, JournalGroup};
use crate::limits::LAGGARDS_MAX;
use crate::reader::GroupStores;
use crate::view;
use stead_common::{Address, JournalName, Seq, Shard};
use stead_journal::{Journal, Laggard, RetentionTask, StoreError};
use stead_registry::Live;

/// The groups of some journals, as the store had them at one time.
#[cfg_attr(test, derive(Default))]
pub struct JournalReaders(HashMap<JournalName, Vec<GroupProgress>>);

/// How far one group has read.
pub struct GroupProgress {
    pub group: JournalGroup,
    pub positions: HashMap<Shard, u64>,
    pub laggards: HashMap<Address, Laggard>,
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
        for group in groups::all_groups(journal, Some(live)).await? {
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

    pub fn of(&self, address: &Address) -> impl Iterator<Item = &GroupProgress> {
        self.0.get(&address.journal).into_iter().flatten()
    }

    /// Why an entity's events have to stay, if a group has not consumed them up to event `until`, which is older than the task.
    pub fn awaited(&self, journal: &Journal, task: &RetentionTask, until: Seq) -> Option<String> {
        let feed = feed_of(journal, &task.address);
        let is_behind = |it: &&GroupProgress| {
            let lags = it.laggards.get(&task.address).is_some_and(|it| it.next <= until);
            lags || it.positions.get(&feed).is_none_or(|offset| *offset < task.offset)
        };
        let group = &self.of(&task.address).find(is_behind)?.group;
        let is_successor = |it: &JournalGroup| {
            it.is_live && view::service_of(&it.name) == view::service_of(&group.name)
        };
        Some(match group.is_live {
            false if group.is_view && self.groups(&task.address).any(is_successor) => format!(
                "{} was replaced, and stays a moment longer in case of a rollback",
                group.name
            ),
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
