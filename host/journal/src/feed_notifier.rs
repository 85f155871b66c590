//! Counts the events that this node has stored in each feed. A reader of many feeds reads only
//! those whose count has changed.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::RwLock;
use tokio::sync::watch;

use crate::store::EntityWrite;
use stead_common::{JournalName, Shard};

/// Cheap to clone.
#[derive(Clone)]
pub struct FeedNotifier {
    counts: Arc<[AtomicU64]>,
    changed: Arc<watch::Sender<u64>>,
    journals: Arc<RwLock<NewsOfJournals>>,
}

type NewsOfJournals = Vec<(JournalName, Weak<JournalNews>)>;

/// The news that a reader of one journal must not put off.
pub struct JournalNews {
    /// The count of each shard at the last of them.
    counts: Box<[AtomicU64]>,
    changed: watch::Sender<()>,
}

impl JournalNews {
    pub fn watch(&self) -> watch::Receiver<()> {
        self.changed.subscribe()
    }

    /// Whether the shard has had any since [`FeedNotifier::of`] was `count`.
    pub fn has_any(&self, shard: Shard, count: u64) -> bool {
        self.counts.get(shard.0 as usize).is_some_and(|last| last.load(Ordering::Acquire) > count)
    }
}

impl FeedNotifier {
    pub(super) fn new(shards: u32) -> Self {
        let counts = (0..shards.max(1)).map(|_| AtomicU64::new(0)).collect();
        Self { counts, changed: Arc::new(watch::Sender::new(0)), journals: Arc::default() }
    }

    /// Counts the events of a stored batch.
    pub(super) fn tell(&self, writes: &[EntityWrite]) {
        let mut is_new = false;
        for write in writes.iter().filter(|write| !write.events.is_empty()) {
            let place = write.fence.shard.0 as usize % self.counts.len();
            self.counts[place].fetch_add(1, Ordering::Release);
            self.urge(&write.address.journal, write.fence.shard);
            is_new = true;
        }
        if is_new {
            self.changed.send_modify(|count| *count += 1);
        }
    }

    /// Has the readers of a journal read a shard's feed to its end now, whatever it holds.
    pub fn urge(&self, journal: &JournalName, shard: Shard) {
        let journals = self.journals.read();
        let found = journals.iter().find(|(name, _)| name == journal);
        let Some(news) = found.and_then(|(_, news)| news.upgrade()) else { return };
        let place = shard.0 as usize % self.counts.len();
        let count = self.counts[place].load(Ordering::Acquire);
        if news.counts[place].fetch_max(count, Ordering::AcqRel) < count {
            news.changed.send_replace(());
        }
    }

    /// The news of one journal, counted from this call on.
    pub fn of_journal(&self, journal: &JournalName) -> Arc<JournalNews> {
        let mut journals = self.journals.write();
        let found = journals.iter().find(|(name, _)| name == journal);
        found.and_then(|(_, news)| news.upgrade()).unwrap_or_else(|| {
            let counts = self.counts.iter().map(|_| AtomicU64::new(0)).collect();
            let news = Arc::new(JournalNews { counts, changed: watch::Sender::new(()) });
            journals.retain(|(_, news)| news.strong_count() > 0);
            journals.push((journal.clone(), Arc::downgrade(&news)));
            news
        })
    }

    /// Changes with each batch of events.
    pub fn watch(&self) -> watch::Receiver<u64> {
        self.changed.subscribe()
    }

    /// The shard's count. If it has changed since before a page was read, the shard may
    /// have more events.
    pub fn of(&self, shard: Shard) -> u64 {
        let count = self.counts.get(shard.0 as usize);
        count.map_or(0, |count| count.load(Ordering::Acquire))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Fence;
    use stead_common::{Address, Epoch, Message, Seq, Shard};

    fn write(shard: u32, events: usize) -> EntityWrite {
        let fence = Fence { shard: Shard(shard), epoch: Epoch(1) };
        let events = vec![Message::new("t.E", "x"); events];
        EntityWrite { events, ..EntityWrite::new(Address::new("j", "i"), fence, Seq::ZERO, 0) }
    }

    #[test]
    fn only_events_are_news_and_only_of_their_shard() {
        let news = FeedNotifier::new(4);
        let mut watch = news.watch();
        news.tell(&[write(1, 0)]);
        assert!(!watch.has_changed().expect("open"));
        news.tell(&[write(1, 2), write(2, 0)]);
        assert!(watch.has_changed().expect("open"));
        watch.mark_unchanged();
        assert_eq!([0, 1, 2, 3].map(|at| news.of(Shard(at))), [0, 1, 0, 0]);
    }

    #[test]
    fn a_journal_has_its_own_events_as_news_and_others_when_it_is_urged() {
        let news = FeedNotifier::new(4);
        let [own, other] = ["j", "other"].map(|name| news.of_journal(&name.into()));
        let watches = [own.watch(), other.watch()];
        news.tell(&[write(1, 1)]);
        assert_eq!(watches.each_ref().map(|it| it.has_changed().expect("open")), [true, false]);
        assert!(own.has_any(Shard(1), 0) && !own.has_any(Shard(1), 1) && !own.has_any(Shard(2), 0));
        assert!(!other.has_any(Shard(1), 0));
        news.urge(&"other".into(), Shard(1));
        assert!(other.has_any(Shard(1), 0) && watches[1].has_changed().expect("open"));
    }

    #[test]
    fn a_store_with_one_feed_has_all_news_there() {
        let news = FeedNotifier::new(1);
        news.tell(&[write(7, 1), write(9, 1)]);
        assert_eq!(news.of(Shard(0)), 2);
    }
}
