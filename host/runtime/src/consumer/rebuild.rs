//! Rebuilds views. The rows of a new version are built beside the old ones, which are served,
//! without further changes, until the new rows have caught up with the journals. Then the old rows
//! are deleted.

use std::collections::{HashMap, HashSet};
use std::sync::{Arc, Weak};

use crate::consumer::group::by_shard;
use crate::consumer::subscription::view_group;
use crate::consumer::{Inner, behind};
use stead_common::clock::{self, Instant};
use stead_common::limits;
use stead_journal::{GroupPosition, Journal, StoreError};

pub struct Rebuild {
    inner: Weak<Inner>,
    /// Groups that have caught up once. They are served even if they fall behind later.
    caught_up: HashSet<String>,
    /// For each group that is being built: the ends of the feeds at the check before.
    ends: HashMap<String, Vec<GroupPosition>>,
    /// When newer rows replaced those of a group.
    superseded: HashMap<String, Instant>,
}

impl Rebuild {
    pub fn new(inner: &Arc<Inner>) -> Self {
        let inner = Arc::downgrade(inner);
        Self { inner, caught_up: HashSet::new(), ends: HashMap::new(), superseded: HashMap::new() }
    }

    pub async fn run(mut self) {
        loop {
            let Some(inner) = self.inner.upgrade() else { return };
            let mut revisions = inner.registry.watch();
            let wait = match self.step(&inner).await {
                Ok(true) => limits::VIEW_BUILDING_LOOK_EVERY,
                Ok(false) => limits::VIEW_LOOK_EVERY,
                Err(error) => {
                    tracing::warn!(%error, "cannot read yet which rows of views to serve");
                    limits::VIEW_BUILDING_LOOK_EVERY
                }
            };
            drop(inner);
            // An error means that the registry has ended, which the next round notices.
            let _ = tokio::time::timeout(wait, revisions.changed()).await;
        }
    }

    /// Returns whether rows are being built or have to be deleted.
    async fn step(&mut self, inner: &Inner) -> Result<bool, StoreError> {
        let live = inner.registry.live();
        let views = live.services.values().filter_map(|service| {
            let name = service.name.as_str();
            Some((name, view_group(name, service.view.as_ref()?.version)))
        });
        let views: Vec<_> = views.collect();
        if views.is_empty() {
            inner.views.serve(HashMap::new());
            return Ok(false);
        }
        let groups = inner.journal.groups(None, limits::CONSUMER_GROUPS_MAX * 4).await?;
        let mut serving = HashMap::new();
        let mut is_busy = false;
        self.forget_all_but(&views);
        for (service, current) in views {
            let prefix = format!("view:{service}@");
            let others: Vec<&String> = groups
                .iter()
                .filter(|group| group.starts_with(&prefix) && **group != current)
                .collect();
            let rows = match newest(&others) {
                Some(old) if !self.has_caught_up(&inner.journal, &current).await? => {
                    is_busy = true;
                    old.as_str()
                }
                _ => &current,
            };
            serving.insert(service.to_owned(), rows.into());
            if rows == current && !others.is_empty() {
                is_busy = true;
                self.delete(inner, &others).await?;
            }
        }
        inner.views.serve(serving);
        Ok(is_busy)
    }

    /// A version that is deployed again after its rows were deleted begins like a new one.
    fn forget_all_but(&mut self, views: &[(&str, String)]) {
        let is_current = |group: &String| views.iter().any(|(_, current)| current == group);
        self.caught_up.retain(is_current);
        self.ends.retain(|group, _| is_current(group));
        self.superseded.retain(|group, _| !is_current(group));
    }

    async fn has_caught_up(&mut self, journal: &Journal, group: &str) -> Result<bool, StoreError> {
        if self.caught_up.contains(group) {
            return Ok(true);
        }
        let positions = by_shard(journal.group_positions(group).await?);
        let ends = journal.feed_ends().await?;
        // While events keep coming, a group never stands at the very end.
        let before = self.ends.get(group).unwrap_or(&ends);
        let behind = behind(before, &positions);
        self.ends.insert(group.to_owned(), ends);
        if behind == 0 {
            tracing::info!(group, "a view was rebuilt and is served now");
            self.caught_up.insert(group.to_owned());
            self.ends.remove(group);
        } else {
            tracing::info!(group, behind, "a view is being rebuilt");
        }
        Ok(behind == 0)
    }

    /// Other nodes may serve the old rows for a moment longer.
    async fn delete(&mut self, inner: &Inner, groups: &[&String]) -> Result<(), StoreError> {
        let owned_shards = inner.journal.owned_shards();
        for group in groups {
            let now = clock::now();
            let since = *self.superseded.entry((*group).clone()).or_insert(now);
            // Only one node of a cluster deletes them.
            let is_mine = owned_shards.epoch(stead_common::Shard(0)).is_some();
            if is_mine && now - since >= limits::VIEW_SUPERSEDED_KEPT {
                inner.journal.delete_view(group).await?;
                inner.journal.delete_group(group).await?;
                tracing::info!(group = group.as_str(), "deleted the old rows of a view");
                self.superseded.remove(*group);
            }
        }
        Ok(())
    }
}

/// The one with the highest version.
fn newest<'g>(groups: &[&'g String]) -> Option<&'g String> {
    let version = |group: &&&String| {
        group.rsplit_once('@').and_then(|(_, version)| version.parse::<u32>().ok())
    };
    groups.iter().max_by_key(version).copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_rows_are_those_with_the_highest_number() {
        let groups = ["view:a.V@9".to_owned(), "view:a.V@10".to_owned(), "view:a.V@2".to_owned()];
        assert_eq!(newest(&groups.iter().collect::<Vec<_>>()), Some(&groups[1]));
        assert_eq!(newest(&[]), None);
    }

    #[test]
    fn a_version_that_comes_back_has_to_catch_up_anew() {
        let (first, second) = ("view:V@1".to_owned(), "view:V@2".to_owned());
        let mut rebuild = Rebuild {
            inner: Weak::new(),
            caught_up: [second.clone()].into(),
            ends: HashMap::from([(second.clone(), Vec::new())]),
            superseded: HashMap::from([(first.clone(), clock::now())]),
        };
        rebuild.forget_all_but(&[("V", second.clone())]);
        assert!(rebuild.caught_up.contains(&second) && rebuild.ends.contains_key(&second));
        assert!(rebuild.superseded.contains_key(&first));
        rebuild.forget_all_but(&[("V", first)]);
        assert!(rebuild.caught_up.is_empty() && rebuild.ends.is_empty());
        assert!(rebuild.superseded.is_empty());
    }
}
