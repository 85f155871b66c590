//! What this node has stored in each feed, so that a reader asks the store only for events that concern it.
//!
//! A commit takes consecutive offsets of a feed. So the node knows stretches of each feed without reading them, and knows
//! where in those a journal has no event.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tokio::sync::watch;

use crate::limits::FEED_RUNS_KEPT;
use crate::store::EntityWrite;
use stead_common::{Epoch, Fence, JournalName, Shard};

/// Cheap to clone.
#[derive(Clone)]
pub struct FeedNotifier(Arc<Inner>);

struct Inner {
    state: Mutex<State>,
    changed: watch::Sender<u64>,
}

struct State {
    /// Counts the stored events.
    count: u64,
    feeds: Vec<WrittenFeed>,
    journals: Vec<(JournalName, Weak<JournalFeeds>)>,
}

#[derive(Clone, Default)]
struct WrittenFeed {
    /// The count at its last commit.
    count: u64,
    /// The offsets that the node's newest commits have taken without a break, all under one epoch.
    known: Option<(Epoch, Range<u64>)>,
    /// The number of its [`UnsettledWrites`].
    unsettled: usize,
    /// Of the commit that is being noted.
    events: u64,
    commit: Range<u64>,
}

/// The commits with events of one journal.
#[derive(Clone)]
pub struct JournalNews {
    notifier: FeedNotifier,
    own: Arc<JournalFeeds>,
}

struct JournalFeeds {
    /// Locked after the notifier's state, if both are.
    feeds: Mutex<Vec<JournalFeed>>,
    changed: watch::Sender<()>,
}

#[derive(Default)]
struct JournalFeed {
    /// The count at the last commit with its events.
    count: u64,
    /// The offsets of those commits. None is missing from `complete_from` on.
    runs: VecDeque<Range<u64>>,
    complete_from: u64,
}

/// What the node knows of a feed behind a reader's position.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FeedOutlook {
    /// The reader's journal has no event from the position up to this offset.
    pub quiet_until: u64,
    /// Where the node's last commit has left the feed.
    pub end: Option<u64>,
    /// The [count](FeedNotifier::count) at the last commit with events of the journal.
    pub last_news: u64,
    /// False while others may know of a write that is not noted here.
    pub is_settled: bool,
}

/// Writes whose outcome this node does not know yet. Keep it until they are noted, or have failed.
pub struct UnsettledWrites {
    notifier: FeedNotifier,
    feeds: Vec<usize>,
}

impl FeedNotifier {
    pub(super) fn new(feeds: u32) -> Self {
        let feeds = vec![WrittenFeed::default(); feeds.max(1) as usize];
        let state = Mutex::new(State { count: 0, feeds, journals: Vec::new() });
        Self(Arc::new(Inner { state, changed: watch::Sender::new(0) }))
    }

    /// Notes all writes of one commit. `end_of` says where the commit has left a feed, if the store knows that.
    pub(super) fn tell<'w>(
        &self,
        writes: impl Iterator<Item = &'w EntityWrite> + Clone,
        end_of: impl Fn(Shard) -> Option<u64>,
    ) {
        let writes = writes.filter(|write| !write.events.is_empty());
        if writes.clone().next().is_none() {
            return;
        }
        let mut state = self.0.state.lock();
        let State { count, feeds, journals } = &mut *state;
        for write in writes.clone() {
            let number = write.fence.shard.0 as usize % feeds.len();
            *count += write.events.len() as u64;
            feeds[number].events += write.events.len() as u64;
        }
        for write in writes {
            let number = write.fence.shard.0 as usize % feeds.len();
            let feed = &mut feeds[number];
            if feed.count != *count {
                feed.count = *count;
                feed.note_commit(write.fence.epoch, end_of(Shard(number as u32)));
            }
            let found = journals.iter().find(|(name, _)| *name == write.address.journal);
            if let Some(journal) = found.and_then(|(_, journal)| journal.upgrade())
                && journal.feeds.lock()[number].note_commit(*count, &feed.commit)
            {
                journal.changed.send_replace(());
            }
        }
        drop(state);
        self.0.changed.send_modify(|count| *count += 1);
    }

    /// The news of one journal, from this call on.
    pub fn of_journal(&self, journal: &JournalName) -> JournalNews {
        let mut state = self.0.state.lock();
        let found = state.journals.iter().find(|(name, _)| name == journal);
        let own = found.and_then(|(_, own)| own.upgrade()).unwrap_or_else(|| {
            let begin = |feed: &WrittenFeed| JournalFeed {
                complete_from: feed.commit.end,
                ..JournalFeed::default()
            };
            let feeds = Mutex::new(state.feeds.iter().map(begin).collect());
            let own = Arc::new(JournalFeeds { feeds, changed: watch::Sender::new(()) });
            state.journals.retain(|(_, own)| own.strong_count() > 0);
            state.journals.push((journal.clone(), Arc::downgrade(&own)));
            own
        });
        JournalNews { notifier: self.clone(), own }
    }

    /// Marks writes to these shards as on their way.
    pub fn unsettled(&self, shards: impl IntoIterator<Item = Shard>) -> UnsettledWrites {
        let mut state = self.0.state.lock();
        let mut feeds = Vec::new();
        for shard in shards {
            let number = shard.0 as usize % state.feeds.len();
            if feeds.last() != Some(&number) {
                state.feeds[number].unsettled += 1;
                feeds.push(number);
            }
        }
        UnsettledWrites { notifier: self.clone(), feeds }
    }

    /// Changes with each commit of events.
    pub fn watch(&self) -> watch::Receiver<u64> {
        self.0.changed.subscribe()
    }

    /// Counts their events. A read that begins after this call finds them.
    pub fn count(&self) -> u64 {
        self.0.state.lock().count
    }

    /// The count at the feed's last commit.
    pub fn of(&self, feed: Shard) -> u64 {
        self.0.state.lock().feeds.get(feed.0 as usize).map_or(0, |feed| feed.count)
    }
}

impl WrittenFeed {
    fn note_commit(&mut self, epoch: Epoch, end: Option<u64>) {
        let events = std::mem::take(&mut self.events);
        self.commit = end.map_or(0..0, |end| end.saturating_sub(events)..end);
        let start = match &self.known {
            Some((known_epoch, known))
                if *known_epoch == epoch && known.end == self.commit.start =>
            {
                known.start
            }
            _ => self.commit.start,
        };
        self.known = end.map(|end| (epoch, start..end));
    }
}

impl JournalFeed {
    /// False if the commit was noted before.
    fn note_commit(&mut self, count: u64, commit: &Range<u64>) -> bool {
        if std::mem::replace(&mut self.count, count) == count {
            return false;
        }
        if let Some(last) = self.runs.back_mut().filter(|last| last.end == commit.start) {
            last.end = commit.end;
            return true;
        }
        if self.runs.len() == FEED_RUNS_KEPT
            && let Some(oldest) = self.runs.pop_front()
        {
            self.complete_from = self.complete_from.max(oldest.end);
        }
        self.runs.push_back(commit.clone());
        true
    }
}

impl JournalNews {
    pub fn watch(&self) -> watch::Receiver<()> {
        self.own.changed.subscribe()
    }

    /// The feeds that have got events of the journal since [`FeedNotifier::count`] was `count`.
    pub fn feeds_since(&self, count: u64) -> Vec<Shard> {
        let feeds = self.own.feeds.lock();
        let written = feeds.iter().zip(0..).filter(|(feed, _)| feed.count > count);
        written.map(|(_, number)| Shard(number)).collect()
    }

    /// `fence` names a feed, and the epoch under which the reader has it.
    pub fn outlook(&self, fence: Fence, position: u64) -> FeedOutlook {
        let state = self.notifier.0.state.lock();
        let number = fence.shard.0 as usize % state.feeds.len();
        let feed = &state.feeds[number];
        let own = &self.own.feeds.lock()[number];
        let known = feed.known.as_ref().filter(|(epoch, _)| *epoch == fence.epoch);
        let mut quiet_until = position;
        if let Some((_, known)) = known
            && position >= known.start.max(own.complete_from)
        {
            let unread = own.runs.iter().filter(|run| run.end > position);
            quiet_until = unread.map(|run| run.start).fold(known.end, u64::min).max(position);
        }
        FeedOutlook {
            quiet_until,
            end: known.map(|(_, known)| known.end),
            last_news: own.count,
            is_settled: feed.unsettled == 0,
        }
    }
}

impl Drop for UnsettledWrites {
    fn drop(&mut self) {
        let mut state = self.notifier.0.state.lock();
        for number in &self.feeds {
            state.feeds[*number].unsettled -= 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use stead_common::{Address, Message, Seq};

    const FENCE: Fence = Fence { shard: Shard(1), epoch: Epoch(1) };

    fn write(journal: &str, events: usize) -> EntityWrite {
        let events = vec![Message::new("t.E", "x"); events];
        EntityWrite { events, ..EntityWrite::new(Address::new(journal, "i"), FENCE, Seq::ZERO, 0) }
    }

    #[test]
    fn only_events_are_news_and_only_of_their_feed_and_journal() {
        let notifier = FeedNotifier::new(4);
        let [own, other] = ["own", "other"].map(|name| notifier.of_journal(&name.into()));
        let watches = [own.watch(), other.watch()];
        notifier.tell([write("own", 0)].iter(), |_| Some(1));
        assert_eq!(notifier.count(), 0);
        notifier.tell([write("own", 2), write("other", 0)].iter(), |_| Some(3));
        assert_eq!([0, 1, 2, 3].map(|feed| notifier.of(Shard(feed))), [0, 2, 0, 0]);
        assert_eq!(watches.map(|watch| watch.has_changed().unwrap()), [true, false]);
        assert_eq!(own.feeds_since(0), [Shard(1)]);
        assert_eq!(own.feeds_since(2), []);
        assert_eq!(other.feeds_since(0), []);
    }

    #[test]
    fn a_store_with_one_feed_has_all_news_there() {
        let notifier = FeedNotifier::new(1);
        notifier.tell([write("own", 1)].iter(), |_| Some(2));
        assert_eq!(notifier.of(Shard(0)), 1);
    }

    #[test]
    fn a_reader_passes_the_commits_of_other_journals_under_its_own_epoch() {
        let notifier = FeedNotifier::new(4);
        let news = notifier.of_journal(&"own".into());
        for (journal, end) in [("other", 20), ("other", 30), ("own", 40), ("other", 50)] {
            notifier.tell([write(journal, 10)].iter(), |_| Some(end));
        }
        let passed = [9, 10, 35, 40].map(|position| news.outlook(FENCE, position).quiet_until);
        assert_eq!(passed, [9, 30, 35, 50]);
        let later = news.outlook(Fence { epoch: Epoch(2), ..FENCE }, 40);
        assert_eq!((later.quiet_until, later.end), (40, None));
    }

    proptest! {
        #[test]
        fn no_event_of_the_journal_is_ever_passed(
            commits in prop::collection::vec((prop::collection::vec(prop::bool::weighted(0.3), 1..3), 0..10u8), 1..40),
            begins_at in 0..10usize,
        ) {
            let notifier = FeedNotifier::new(4);
            let mut news = None;
            // By offset, whether the event is of the reader's journal.
            let mut feed = vec![false];
            for (number, (events, fate)) in commits.into_iter().enumerate() {
                if number == begins_at {
                    news = Some(notifier.of_journal(&"own".into()));
                }
                feed.extend(&events);
                let journals = events.iter().map(|is_own| if *is_own { "own" } else { "other" });
                let writes: Vec<_> = journals.map(|journal| write(journal, 1)).collect();
                match fate {
                    // Another writer has stored it.
                    0 => {}
                    1 => notifier.tell(writes.iter(), |_| None),
                    _ => notifier.tell(writes.iter(), |_| Some(feed.len() as u64)),
                }
                let Some(news) = &news else { continue };
                for position in 1..feed.len() {
                    let until = news.outlook(FENCE, position as u64).quiet_until as usize;
                    prop_assert!(!feed[position..until].contains(&true));
                }
            }
        }
    }
}
