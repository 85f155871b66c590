//! Which life of its id, and which expiry, an entity had after each event. Pure.
//!
//! A life is named by the tombstone after which it began, and the first one by 0. It ends with the next tombstone, but an
//! operator can restore it, even after others have followed.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::kind::ending::{self, Expiry};
use crate::limits::EXPIRIES_KEPT_MAX;
use stead_common::Seq;
use stead_journal::{LifeFact, RetentionTask, TaskKey, TaskUpdate};

#[derive(Debug, Default)]
pub struct Lives {
    /// The life that counts from each of these events on.
    changes: BTreeMap<Seq, Seq>,
    /// Those that no restore has undone.
    tombstones: BTreeSet<Seq>,
    expiries: BTreeMap<Seq, Expiry>,
    /// The mark that the present expiry lacks, because an earlier release has stored it.
    pub missing_mark: Option<TaskUpdate>,
}

/// A restore, as far as it concerns lives.
pub struct LifeReturn {
    /// The restore's first event.
    pub seq: Seq,
    pub life: Seq,
    /// The oldest event that the restored state needs, and the oldest that is kept.
    pub needed: Seq,
    pub kept: Seq,
    /// When the grace period of a deletion ends that counts again.
    pub purge_ms: u64,
}

impl Lives {
    /// `tasks` are those of one entity.
    pub fn of(tasks: &[RetentionTask]) -> Self {
        let mut lives = Self::default();
        for fact in tasks.iter().filter_map(LifeFact::of) {
            match fact {
                LifeFact::Deletion { tombstone } => {
                    lives.changes.insert(tombstone, tombstone);
                    lives.tombstones.insert(tombstone);
                }
                LifeFact::Restores(changes) => lives.changes.extend(changes),
                LifeFact::Expiry { since, after_ms } => {
                    lives.expiries.insert(since, Expiry::from_ms(after_ms));
                }
            }
        }
        let expiring = tasks.iter().find(|task| task.key == TaskKey::EXPIRE);
        let present = expiring.map(Expiry::of).unwrap_or_default();
        let (since, _) = lives.change_at(Seq(u64::MAX));
        let last = lives.expiries.range(since..).next_back().map_or(since.plus(1), |(seq, _)| *seq);
        if present != Expiry::OfType && lives.expiries.insert(last, present) != Some(present) {
            lives.missing_mark = Some(present.mark(last));
        }
        lives
    }

    fn change_at(&self, seq: Seq) -> (Seq, Seq) {
        self.changes.range(..=seq).next_back().map(|(at, life)| (*at, *life)).unwrap_or_default()
    }

    /// The life that counts after this event.
    pub fn began_at(&self, seq: Seq) -> Seq {
        self.change_at(seq).1
    }

    /// The lives after the first, also those that a restore has replaced.
    pub fn later_ones(&self) -> BTreeSet<Seq> {
        self.changes.values().copied().filter(|life| *life > Seq::ZERO).collect()
    }

    pub fn expiry_at(&self, seq: Seq) -> Expiry {
        let mut marks = self.expiries.range(self.change_at(seq).0..=seq);
        marks.next_back().map(|(_, expiry)| *expiry).unwrap_or_default()
    }

    /// Whether it has had only one life, and only the expiry of its type.
    pub fn is_plain(&self) -> bool {
        self.changes.is_empty() && self.expiries.is_empty()
    }

    pub fn tombstones(&self) -> &BTreeSet<Seq> {
        &self.tombstones
    }

    /// The tombstone behind which nothing is of the first life.
    pub fn end_of_first(&self) -> Option<Seq> {
        let resumed = self.changes.iter().rfind(|(_, life)| **life == Seq::ZERO);
        self.tombstones.range(resumed.map_or(Seq::ZERO, |(seq, _)| *seq)..).next().copied()
    }

    /// Cancels the purges that would take the restored life, and brings back that of the lives before it.
    pub fn restore(&self, to: &LifeReturn) -> Vec<TaskUpdate> {
        if self.changes.is_empty() {
            return Vec::new();
        }
        let undone = to.life.min(to.needed).plus(1);
        let mut tasks: Vec<_> = self
            .tombstones
            .range(undone..)
            .map(|seq| ending::task(ending::purge(*seq), None))
            .collect();
        if (Seq(1)..undone).contains(&to.life) && !self.tombstones.contains(&to.life) {
            tasks.push(ending::task(ending::purge(to.life), Some(to.purge_ms)));
        }
        let oldest = self.change_at(Seq(to.kept.0.saturating_sub(1))).0;
        let changes = self.changes.range(oldest..).chain([(&to.seq, &to.life)]);
        let unshown = changes.filter(|(seq, _)| **seq >= undone || !self.tombstones.contains(seq));
        tasks.push(TaskUpdate::of_restores(unshown.map(|(seq, life)| (*seq, *life))));
        tasks
    }

    /// The marks of expiries that the states from event `oldest` on need.
    pub fn needed_expiries(&self, oldest: Seq, of_type: Option<Duration>) -> BTreeMap<Seq, Expiry> {
        let from = self.expiries.range(..=oldest).next_back().map_or(Seq::ZERO, |(seq, _)| *seq);
        let mut marks: Vec<_> = self.expiries.range(from..).map(|(seq, it)| (*seq, *it)).collect();
        let is_one_life = |one: Seq, other: Seq| self.change_at(one) == self.change_at(other);
        marks.dedup_by(|next, last| next.1 == last.1 && is_one_life(next.0, last.0));
        let newest = marks.split_off(marks.len().saturating_sub(EXPIRIES_KEPT_MAX));
        marks.dedup_by(|next, last| {
            let is_merged = is_one_life(next.0, last.0);
            if is_merged {
                last.1 = last.1.longer(next.1, of_type);
            }
            is_merged
        });
        marks.into_iter().chain(newest).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use stead_common::Address;

    fn lives(updates: &[TaskUpdate]) -> Lives {
        let last: BTreeMap<_, _> = updates.iter().map(|it| (it.key, it.clone())).collect();
        let tasks = last.into_values().filter_map(|TaskUpdate { key, due_ms, detail }| {
            let (address, reason) = (Address::new("cart", "a"), String::new());
            Some(RetentionTask {
                address,
                key,
                due_ms: due_ms?,
                offset: 0,
                detail,
                tries: 0,
                reason,
            })
        });
        Lives::of(&tasks.collect::<Vec<_>>())
    }

    fn deletion(seq: u64) -> TaskUpdate {
        ending::task(ending::purge(Seq(seq)), Some(1))
    }

    fn after(seconds: u64) -> Expiry {
        Expiry::After(Duration::from_secs(seconds))
    }

    #[test]
    fn an_undone_restore_brings_the_deletion_back() {
        let mut tasks = vec![deletion(4)];
        assert_eq!(lives(&tasks).end_of_first(), Some(Seq(4)));
        for (seq, at, tombstones) in [(7, Seq(3), 0), (9, Seq(6), 1)] {
            let life = lives(&tasks).began_at(at);
            let to = LifeReturn { seq: Seq(seq), life, needed: at, kept: Seq(1), purge_ms: 2 };
            tasks.extend(lives(&tasks).restore(&to));
            assert_eq!(lives(&tasks).tombstones().len(), tombstones);
        }
        assert_eq!(
            [3, 4, 6, 7, 8, 9].map(|seq| lives(&tasks).began_at(Seq(seq)).0),
            [0, 4, 4, 0, 0, 4]
        );
        assert_eq!(lives(&tasks).end_of_first(), None);
        tasks.push(deletion(10));
        assert_eq!(lives(&tasks).end_of_first(), Some(Seq(10)));
    }

    #[test]
    fn an_expiry_ends_with_its_life_and_one_of_an_earlier_release_begins_with_it() {
        let found = lives(&[Expiry::Never.mark(Seq(2)), deletion(4), after(5).task(0)]);
        let expiries = [1, 3, 4, 5].map(|seq| found.expiry_at(Seq(seq)));
        assert_eq!(expiries, [Expiry::OfType, Expiry::Never, Expiry::OfType, after(5)]);
        assert_eq!(found.missing_mark, Some(after(5).mark(Seq(5))));
        let changed = lives(&[after(5).mark(Seq(2)), Expiry::Never.task(0)]);
        assert_eq!(changed.expiry_at(Seq(3)), Expiry::Never);
    }

    #[test]
    fn dropped_marks_shorten_no_expiry() {
        let marks =
            (1..400).filter(|seq| *seq != 100).map(|seq| after(1 + seq / 2 % 7).mark(Seq(seq)));
        let all = lives(&marks.chain([deletion(100)]).collect::<Vec<_>>());
        let needed = all.needed_expiries(Seq(50), None);
        assert_eq!(needed.len(), EXPIRIES_KEPT_MAX + 2);
        let marks = needed.into_iter().map(|(seq, expiry)| expiry.mark(seq));
        let few = lives(&marks.chain([deletion(100)]).collect::<Vec<_>>());
        assert!((50..400).map(Seq).all(|seq| few.expiry_at(seq) >= all.expiry_at(seq)));
        assert!((300..400).map(Seq).all(|seq| few.expiry_at(seq) == all.expiry_at(seq)));
    }
}
