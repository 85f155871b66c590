//! The effects of a shard that the store may have and memory lacks.

use std::collections::{HashSet, VecDeque};

use crate::outbox::effect::EffectBatch;
use stead_common::{Epoch, JournalName};
use stead_journal::{Commit, EffectId};

/// The effects of a shard, since it is held under this epoch.
pub(super) struct ShardEffects {
    pub(super) epoch: Epoch,
    /// None: every effect that the store has is in memory, too.
    pub(super) loading: Option<ShardLoading>,
    /// The first effect that was in memory and is in the store alone.
    pub(super) released: Option<EffectId>,
    /// The shard leaves, or has left: nothing is begun.
    pub(super) is_leaving: bool,
}

#[derive(Default)]
pub(super) struct ShardLoading {
    /// Read so far.
    pub(super) after: Option<EffectId>,
    /// The entity types that the store has more effects of than memory; none: perhaps all.
    of: Option<HashSet<JournalName>>,
    /// Effects of newer commands: they come after what is read.
    held: Vec<EffectBatch>,
    skipped: Option<SkippedEffects>,
}

/// Effects that had no room.
struct SkippedEffects {
    first: EffectId,
    /// Their entity types. Later effects of these are skipped too, to keep the order.
    of: HashSet<JournalName>,
    /// Writes with such effects that may still be on their way.
    commits: VecDeque<Commit>,
}

impl ShardEffects {
    pub(super) fn new(epoch: Epoch) -> Self {
        let loading = Some(ShardLoading::default());
        Self { epoch, loading, released: None, is_leaving: false }
    }

    /// Reads again what was released.
    pub(super) fn reload_released(&mut self) {
        if let Some(first) = self.released.take() {
            let before = before(first);
            let loading = self
                .loading
                .get_or_insert_with(|| ShardLoading { after: before, ..ShardLoading::default() });
            loading.after = loading.after.min(before);
            loading.of = None;
        }
    }

    pub(super) fn has_more(&self) -> bool {
        !self.is_leaving && (self.loading.is_some() || self.released.is_some())
    }
}

impl ShardLoading {
    /// For effects from this one on that have no room. Everything before it is in memory.
    pub(super) fn from(first: EffectId) -> Self {
        Self { after: Some(first), of: Some(HashSet::new()), ..Self::default() }
    }

    /// Whether the store may have effects of this type that memory lacks.
    pub(super) fn has_unread(&self, journal: &JournalName) -> bool {
        self.of.as_ref().is_none_or(|of| of.contains(journal)) || self.has_skipped(journal)
    }

    /// Whether reading on would bring anything, if `has_room` says which types have room.
    pub(super) fn is_worthwhile(&self, has_room: impl Fn(&JournalName) -> bool) -> bool {
        self.of.as_ref().is_none_or(|of| of.is_empty() || of.iter().any(has_room))
    }

    /// Whether all types that are being read have skipped effects, so that reading starts again.
    pub(super) fn is_in_vain(&self) -> bool {
        let skipped = self.skipped.as_ref().map(|skipped| &skipped.of);
        matches!((&self.of, skipped), (Some(of), Some(skipped)) if of.is_subset(skipped))
    }

    pub(super) fn hold(&mut self, batch: EffectBatch) {
        self.held.push(batch);
    }

    pub(super) fn into_held(self) -> Vec<EffectBatch> {
        self.held
    }

    pub(super) fn has_skipped(&self, journal: &JournalName) -> bool {
        self.skipped.as_ref().is_some_and(|skipped| skipped.of.contains(journal))
    }

    /// Leaves effects from `first` on to the store. `commit` is none if they were read from there.
    pub(super) fn skip(&mut self, first: EffectId, journal: &JournalName, commit: Option<Commit>) {
        let fresh = || SkippedEffects { first, of: HashSet::new(), commits: VecDeque::new() };
        let skipped = self.skipped.get_or_insert_with(fresh);
        skipped.first = first.min(skipped.first);
        if !skipped.of.contains(journal) {
            skipped.of.insert(journal.clone());
        }
        while skipped.commits.front().is_some_and(|commit| commit.outcome().is_some()) {
            skipped.commits.pop_front();
        }
        skipped.commits.extend(commit);
    }

    /// Leaves to the store what is held. Returns it.
    pub(super) fn skip_held(&mut self) -> Vec<EffectBatch> {
        let held = std::mem::take(&mut self.held);
        for batch in &held {
            if let Some(first) = batch.effects.first() {
                self.skip(first.id, &batch.source.journal, batch.commit.clone());
            }
        }
        held
    }

    /// Everything was read. If effects were skipped meanwhile, goes back to the first of them, and
    /// returns the writes that must have ended before it is read.
    pub(super) fn rewind(&mut self) -> Option<VecDeque<Commit>> {
        let SkippedEffects { first, of, commits } = self.skipped.take()?;
        self.after = before(first);
        self.of = Some(of);
        Some(commits)
    }

    /// Held effects of types of which nothing is left to read.
    pub(super) fn take_ready(&mut self) -> Vec<EffectBatch> {
        let held = std::mem::take(&mut self.held);
        let (left, ready) =
            held.into_iter().partition(|batch| self.has_unread(&batch.source.journal));
        self.held = left;
        ready
    }
}

/// The greatest id that is less.
pub(super) fn before(id: EffectId) -> Option<EffectId> {
    let number = u128::from_be_bytes(id.0).checked_sub(1)?;
    Some(EffectId(number.to_be_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reading_from_before_an_effect_on_finds_it_first() {
        let id = EffectId::new(7, 0);
        let before_it = before(id).unwrap();
        assert!(before_it < id);
        assert_eq!(before_it, EffectId::new(6, u64::MAX));
        assert_eq!(before(EffectId::default()), None);
    }
}
