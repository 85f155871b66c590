//! Copies effects, timers, consumer groups and view rows.

use std::collections::HashMap;

use crate::StoreError;
use crate::copy::{Copy, CopyError, different, same};
use crate::limits::{COPY_LAGGARDS_MAX, LIST_PAGE_MAX};
use crate::store::{
    Checkpoint, EffectId, Fence, GroupPosition, Laggard, NewEffect, OutboxRow, RowChange,
    ShardChange, Store, TimerRow, TimerUpdate,
};
use stead_common::{Address, Shard};

/// A group that has consumed all events except those of its laggards.
pub struct ConsumedGroup {
    name: String,
    laggards: Vec<Laggard>,
}

impl<F: Fn(Shard) -> Fence> Copy<'_, F> {
    /// Fails if a group has events left to consume.
    pub async fn groups_of_source(&self) -> Result<Vec<ConsumedGroup>, CopyError> {
        let mut groups = Vec::new();
        let ends = self.source.feed_ends().await.map_err(CopyError::Source)?;
        let shards: Vec<Shard> = ends.iter().map(|end| end.shard).collect();
        for name in names(self.source).await.map_err(CopyError::Source)? {
            let positions = self.source.group_positions(&name).await.map_err(CopyError::Source)?;
            let problem = behind(self.source, &name, &positions, &ends).await;
            if let Some(problem) = problem.map_err(CopyError::Source)? {
                return Err(CopyError::Behind { group: name, problem });
            }
            let laggards = self.source.laggards(&name, &shards, COPY_LAGGARDS_MAX + 1).await;
            let laggards = laggards.map_err(CopyError::Source)?;
            if laggards.len() > COPY_LAGGARDS_MAX {
                let problem = format!("has more than {COPY_LAGGARDS_MAX} entities that lag behind");
                return Err(CopyError::Behind { group: name, problem });
            }
            groups.push(ConsumedGroup { name, laggards });
        }
        Ok(groups)
    }

    pub async fn effects(&mut self) -> Result<(), CopyError> {
        self.for_effects(async |copy, row| {
            let seq = copy.seq(&row.source).await?;
            let mut write = copy.write(&row.source, seq, row.call.created_ms);
            write.effects.push(NewEffect { id: row.id, call: row.call });
            copy.counts.effects += 1;
            copy.queue(write).await
        })
        .await
    }

    pub async fn timers(&mut self) -> Result<(), CopyError> {
        self.for_items(timers, async |copy, row| {
            let seq = copy.seq(&row.address).await?;
            let mut write = copy.write(&row.address, seq, 0);
            write.timers.push(TimerUpdate { name: row.name, set: Some(row.timer) });
            copy.counts.timers += 1;
            copy.queue(write).await
        })
        .await
    }

    /// Copies the tries of effects and timers, which must be stored before.
    pub async fn tries(&mut self) -> Result<(), CopyError> {
        self.for_effects(async |copy, row| {
            let OutboxRow { source, id, tries, due_ms, error, is_dead_letter, .. } = row;
            let change = match is_dead_letter {
                true => ShardChange::EffectDeadLetter { id, tries, error },
                false if tries > 0 => ShardChange::EffectLater { id, tries, due_ms, error },
                false => return Ok(()),
            };
            copy.shard_write(copy.fence_of(&source), change).await
        })
        .await?;
        self.for_items(timers, async |copy, row| {
            let TimerRow { address, name, timer, tries, error, .. } = row;
            if tries == 0 {
                return Ok(());
            }
            let fence = copy.fence_of(&address);
            let (token, due_ms) = (timer.token, timer.due_ms);
            let later = ShardChange::TimerLater { address, name, token, due_ms, tries, error };
            copy.shard_write(fence, later).await
        })
        .await
    }

    async fn for_effects(
        &mut self,
        mut each: impl AsyncFnMut(&mut Self, OutboxRow) -> Result<(), CopyError>,
    ) -> Result<(), CopyError> {
        for dead_letters in [false, true] {
            let page = async |store: &dyn Store, after: Option<&OutboxRow>| {
                effects(store, dead_letters, after.map(|row| row.id)).await
            };
            self.for_items(page, async |copy, row| each(copy, row).await).await?;
        }
        Ok(())
    }

    pub async fn view_rows(&mut self) -> Result<(), CopyError> {
        for view in views(self.source).await.map_err(CopyError::Source)? {
            let page = async |store: &dyn Store, after: Option<&RowChange>| {
                store.list_view(&view, after.map(|row| row.key.as_str()), LIST_PAGE_MAX).await
            };
            self.for_items(page, async |copy, row| {
                // Any shard may write the row. The key spreads the rows over the shards.
                let fence = copy.fence_of(&Address::new(&*row.view, &*row.key));
                let is_record = [crate::VIEW_RECORDS, crate::LIMIT_RECORDS].contains(&&*row.view);
                copy.counts.view_rows += u64::from(!is_record);
                copy.shard_write(fence, ShardChange::ViewRows(vec![row])).await
            })
            .await?;
        }
        Ok(())
    }

    /// Sets each group's position behind the newest event. All events must be stored before.
    pub async fn groups(&mut self, groups: &[ConsumedGroup]) -> Result<(), CopyError> {
        let ends = self.target.feed_ends().await.map_err(CopyError::Target)?;
        for group in groups {
            let mut laggards: HashMap<Shard, Vec<Laggard>> = HashMap::new();
            for laggard in &group.laggards {
                let shard = laggard.address.shard(self.target.shards());
                let feed = if self.target.feeds() == 1 { Shard(0) } else { shard };
                laggards.entry(feed).or_default().push(laggard.clone());
            }
            for GroupPosition { shard, offset } in &ends {
                let step = Checkpoint {
                    group: group.name.clone(),
                    shard: *shard,
                    expected_offset: 0,
                    offset: *offset,
                    laggards: laggards.remove(shard).unwrap_or_default(),
                    ..Checkpoint::default()
                };
                self.shard_write((self.fence)(*shard), ShardChange::Checkpoint(step)).await?;
            }
            self.counts.groups += 1;
        }
        self.flush_all().await
    }

    pub async fn compare_groups(&self) -> Result<(), CopyError> {
        let source = names(self.source).await.map_err(CopyError::Source)?;
        same("the list of consumer groups", &source, names(self.target).await)
    }

    pub async fn compare_effects(&self) -> Result<(), CopyError> {
        let plain = |rows: Vec<OutboxRow>| {
            rows.into_iter().map(|row| OutboxRow { shard: Shard(0), ..row }).collect::<Vec<_>>()
        };
        for dead_letters in [false, true] {
            let mut after = None;
            loop {
                let source = effects(self.source, dead_letters, after).await;
                let source = plain(source.map_err(CopyError::Source)?);
                // The pages of the two stores may end at different effects.
                let mut copied = Vec::new();
                loop {
                    let from = copied.last().map_or(after, |last: &OutboxRow| Some(last.id));
                    let page = effects(self.target, dead_letters, from).await;
                    let page = plain(page.map_err(CopyError::Target)?);
                    let is_last = page.is_empty();
                    copied.extend(page);
                    if is_last || copied.len() >= source.len() {
                        break;
                    }
                }
                if !source.is_empty() {
                    copied.truncate(source.len());
                }
                if source != copied {
                    return Err(different("the list of effects"));
                }
                let Some(last) = source.last() else { break };
                after = Some(last.id);
            }
        }
        Ok(())
    }

    pub async fn compare_timers(&self) -> Result<(), CopyError> {
        let page = async |store: &dyn Store, after: Option<&TimerRow>| {
            let rows = timers(store, after).await?;
            Ok(rows.into_iter().map(|row| TimerRow { shard: Shard(0), ..row }).collect())
        };
        self.compare_lists("the list of timers", page).await
    }

    pub async fn compare_views(&self) -> Result<(), CopyError> {
        let all = views(self.source).await.map_err(CopyError::Source)?;
        same("the list of views", &all, views(self.target).await)?;
        for view in all {
            let page = async |store: &dyn Store, after: Option<&RowChange>| {
                store.list_view(&view, after.map(|row| row.key.as_str()), LIST_PAGE_MAX).await
            };
            self.compare_lists(&format!("the rows of the view {view}"), page).await?;
        }
        Ok(())
    }
}

/// Why a group has events left to consume, if it has.
pub async fn behind(
    store: &dyn Store,
    group: &str,
    positions: &[GroupPosition],
    ends: &[GroupPosition],
) -> Result<Option<String>, StoreError> {
    // A consumer's group is JOURNAL/NAME. That of a view of an earlier release does not name its journal.
    let journal = group.split_once('/').map(|(journal, _)| journal);
    let is_read = |writer: &Address| journal.is_none_or(|it| it == writer.journal.as_str());
    for &GroupPosition { shard, offset: end } in ends {
        let from = positions.iter().find(|it| it.shard == shard).map_or(1, |it| it.offset.max(1));
        let mut below = end;
        while below > from {
            let page = store.writers(shard, from, below, LIST_PAGE_MAX).await?;
            if page.writers.iter().any(is_read) {
                return Ok(Some(format!("is at position {from} of {end} in shard {shard}")));
            }
            below = page.below;
        }
    }
    Ok(None)
}

async fn effects(
    store: &dyn Store,
    dead_letters: bool,
    after: Option<EffectId>,
) -> Result<Vec<OutboxRow>, StoreError> {
    if dead_letters {
        return store.dead_letters(after, LIST_PAGE_MAX).await;
    }
    let shards: Vec<Shard> = (0..store.shards()).map(Shard).collect();
    store.outbox(&shards, after, LIST_PAGE_MAX).await
}

async fn timers(store: &dyn Store, after: Option<&TimerRow>) -> Result<Vec<TimerRow>, StoreError> {
    store.list_timers(after.map(|last| (&last.address, last.name.as_str())), LIST_PAGE_MAX).await
}

async fn names(store: &dyn Store) -> Result<Vec<String>, StoreError> {
    let mut all: Vec<String> = Vec::new();
    loop {
        let page = store.groups(all.last().map(String::as_str), LIST_PAGE_MAX).await?;
        if page.is_empty() {
            return Ok(all);
        }
        all.extend(page);
    }
}

async fn views(store: &dyn Store) -> Result<Vec<String>, StoreError> {
    let mut all: Vec<String> = Vec::new();
    loop {
        let page = store.views(all.last().map(String::as_str), LIST_PAGE_MAX).await?;
        if page.is_empty() {
            return Ok(all);
        }
        all.extend(page);
    }
}
