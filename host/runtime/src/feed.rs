//! Streams events to clients. The client keeps the position, so no event waits for it. It is told what it has missed.

mod eras;
mod token;

pub use eras::end_feed_era;

use std::collections::{BTreeMap, HashMap, VecDeque};

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use prost::Message as _;
use tokio::sync::watch;

use crate::feed::eras::FeedEra;
use crate::feed::token::{FeedToken, NewestRead};
use crate::limits;
use crate::reader::gaps;
use crate::reader::shard_position::{FEED_START, by_shard};
use stead_common::clock::{self, Instant};
use stead_common::{EntityId, JournalName, Shard};
use stead_journal::{FeedEntry, GroupPosition, Journal, StoreError};
use stead_tables::FeedMark;

/// Which events to read.
#[derive(Clone, Debug, Default)]
pub struct FeedFilter {
    pub journal: Option<JournalName>,
    pub id: Option<EntityId>,
}

/// Where to begin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FeedStart {
    Beginning,
    Now,
    /// The position of an earlier reader.
    Position(FeedToken),
}

#[derive(Debug)]
pub enum FeedError {
    Store(StoreError),
    /// The reader has had events that the store lacks, so its position would hide others.
    OtherHistory,
}

impl From<StoreError> for FeedError {
    fn from(error: StoreError) -> Self {
        Self::Store(error)
    }
}

/// An event, and the position behind it.
#[derive(Clone, Debug)]
pub struct FedEvent {
    pub entry: FeedEntry,
    /// Only behind the last event of a page.
    pub position: Option<String>,
    /// Offsets without an event that the reader was not told of yet.
    pub missed: u64,
    /// The entity's event before this one is gone.
    pub is_after_gap: bool,
}

/// Reads all feeds of the store without end. Holds one page in memory.
pub struct Feed {
    journal: Journal,
    filter: FeedFilter,
    /// The next offset in each shard.
    positions: BTreeMap<Shard, u64>,
    /// Shards that have more events.
    ahead: VecDeque<Shard>,
    /// Each event, and whether it follows a gap.
    page: VecDeque<(FeedEntry, bool)>,
    news: watch::Receiver<u64>,
    /// This node's count of writes in each feed, from before its end was last read.
    counts: Vec<u64>,
    /// When the ends of all feeds were last read.
    all_read: Option<Instant>,
    missed: u64,
    /// Since it was last at the ends of the feeds, or perhaps before the position at which it began.
    has_passed_hole: bool,
    newest: Option<NewestRead>,
    /// The era in which `positions` were read, or last checked.
    era: Option<FeedEra>,
    has_warned_of_era: bool,
}

impl FeedStart {
    /// Parses what callers write.
    ///
    /// # Errors
    ///
    /// A sentence.
    pub fn parse(text: &str) -> Result<Self, String> {
        match text {
            "" | "now" => Ok(Self::Now),
            "beginning" => Ok(Self::Beginning),
            token => {
                let bytes = URL_SAFE_NO_PAD.decode(token).ok();
                // Other texts may happen to be base64 of some message.
                let read = |bytes: Vec<u8>| {
                    let token = FeedToken::decode(bytes.as_slice()).ok()?;
                    (token.encode_to_vec() == bytes && !token.offsets.is_empty()).then_some(token)
                };
                let token = bytes.and_then(read).ok_or(
                    "from must be `beginning`, `now`, or the position of an event that was read before",
                )?;
                Ok(Self::Position(token))
            }
        }
    }

    /// Whether a store with so many feeds may have given this position.
    pub fn is_of(&self, feeds: u32) -> bool {
        match self {
            Self::Beginning | Self::Now => true,
            Self::Position(token) => token.offsets.len() == feeds as usize,
        }
    }
}

impl Feed {
    pub async fn open(
        journal: Journal,
        filter: FeedFilter,
        start: FeedStart,
    ) -> Result<Self, FeedError> {
        let mut feed = Self {
            news: journal.feed_notifier().watch(),
            journal,
            filter,
            positions: BTreeMap::new(),
            ahead: VecDeque::new(),
            page: VecDeque::new(),
            counts: Vec::new(),
            all_read: None,
            missed: 0,
            has_passed_hole: false,
            newest: None,
            era: None,
            has_warned_of_era: false,
        };
        match start {
            FeedStart::Beginning => {}
            FeedStart::Now => feed.go_to_ends().await?,
            FeedStart::Position(token) => feed.go_to(&token).await?,
        }
        Ok(feed)
    }

    async fn go_to_ends(&mut self) -> Result<(), FeedError> {
        loop {
            let ends = by_shard(self.journal.feed_ends().await?);
            // An empty store gets no era, so that it can still be copied into.
            let is_empty = ends.values().all(|end| *end == FEED_START);
            if is_empty || !self.enter_new_era().await? {
                self.positions = ends.into_iter().collect();
                return Ok(());
            }
        }
    }

    async fn go_to(&mut self, token: &FeedToken) -> Result<(), FeedError> {
        if !token.holds_in(&self.journal, token.era()).await? {
            return Err(FeedError::OtherHistory);
        }
        for position in token.positions() {
            self.positions.insert(position.shard, position.offset);
        }
        self.has_passed_hole = true;
        self.newest = token.newest_in(&self.journal).await?;
        self.era = token.era();
        Ok(())
    }

    /// The next event; waits until there is one. Dropping the future loses nothing.
    pub async fn next(&mut self) -> Result<FedEvent, FeedError> {
        loop {
            if let Some((entry, is_after_gap)) = self.page.pop_front() {
                let position = self.page.is_empty().then(|| self.position());
                let missed = std::mem::take(&mut self.missed);
                return Ok(FedEvent { entry, position, missed, is_after_gap });
            }
            match self.ahead.front().copied() {
                Some(shard) => self.read(shard).await?,
                None => self.find_more().await?,
            }
        }
    }

    async fn read(&mut self, shard: Shard) -> Result<(), FeedError> {
        let from = self.positions.get(&shard).copied().unwrap_or(FEED_START);
        let (limit, bytes) = (limits::FEED_PAGE_EVENTS, limits::FEED_PAGE_BYTES);
        let mut page = self.journal.feed(shard, from, limit, bytes).await?;
        let holes = page.holes(from);
        let is_newer = |last: &&FeedEntry| {
            self.newest
                .is_none_or(|newest| newest.shard == shard.0 || newest.time_or_era <= last.at_ms)
        };
        let newest = page.entries.last().filter(is_newer).map(|last| {
            let FeedMark { offset, hash } = FeedMark::of(last);
            NewestRead { shard: shard.0, offset, hash, time_or_era: last.at_ms }
        });
        let FeedFilter { journal, id } = &self.filter;
        page.entries.retain(|entry| {
            journal.as_ref().is_none_or(|journal| entry.address.journal == *journal)
                && id.as_ref().is_none_or(|id| entry.address.id == *id)
        });
        self.has_passed_hole |= holes > 0;
        let after_gaps = match self.has_passed_hole {
            true => gaps::after_gaps(&self.journal, page.entries.iter().collect()).await?,
            false => HashMap::new(),
        };
        // The page may be from either era, so it is read again.
        if page.next_offset != from && self.enter_new_era().await? {
            return Ok(());
        }
        (self.missed, self.newest) = (self.missed + holes, newest.or(self.newest));
        self.positions.insert(shard, page.next_offset);
        if page.next_offset == from {
            self.ahead.pop_front();
        }
        for entry in page.entries {
            let is_after_gap = after_gaps.get(&entry.address) == Some(&entry.seq);
            self.page.push_back((entry, is_after_gap));
        }
        Ok(())
    }

    /// Returns whether the era has changed. A new era must not vouch for positions that were wrong in their own.
    async fn enter_new_era(&mut self) -> Result<bool, FeedError> {
        let era = self.current_era().await?;
        if era == self.era {
            return Ok(false);
        }
        if !self.token().holds_in(&self.journal, self.era).await? {
            return Err(FeedError::OtherHistory);
        }
        self.era = era;
        Ok(true)
    }

    /// None if the store is too full to begin one.
    async fn current_era(&mut self) -> Result<Option<FeedEra>, StoreError> {
        match FeedEra::current(&self.journal).await {
            Err(StoreError::Full { .. }) => {
                if !self.has_warned_of_era {
                    self.has_warned_of_era = true;
                    tracing::warn!(
                        "the store is full, so a reader of the feed gets positions that may not be refused after a \
                         restore; if you restore a backup, make the reader start at `beginning`"
                    );
                }
                Ok(None)
            }
            era => era.map(Some),
        }
    }

    /// The ends of all feeds, or, shortly after that, of those to which this node has written since.
    async fn new_ends(&mut self) -> Result<Vec<GroupPosition>, StoreError> {
        let feeds = (0..self.journal.feeds()).map(Shard);
        let counts: Vec<u64> =
            feeds.clone().map(|it| self.journal.feed_notifier().of(it)).collect();
        let is_recent = self.all_read.is_some_and(|at| at.elapsed() < limits::FEED_LOOK_PAUSE);
        let ends = if is_recent && !self.has_passed_hole {
            let has_news = |it: &Shard| counts.get(it.0 as usize) != self.counts.get(it.0 as usize);
            let written: Vec<Shard> = feeds.filter(has_news).collect();
            self.journal.ends_of(&written).await?
        } else {
            let ends = self.journal.feed_ends().await?;
            self.all_read = Some(clock::now());
            ends
        };
        self.counts = counts;
        Ok(ends)
    }

    /// Finds the shards that have more events; if none has, waits for a while. Events of other
    /// nodes do not wake it.
    async fn find_more(&mut self) -> Result<(), FeedError> {
        let all_read_before = self.all_read;
        let ends = self.new_ends().await?;
        let is_full_look = self.all_read != all_read_before;
        let are_all = ends.len() == self.counts.len();
        let pause = if are_all { limits::FEED_LOOK_EVERY } else { limits::FEED_LOOK_PAUSE };
        for end in ends {
            let offset = self.positions.get(&end.shard).copied().unwrap_or(FEED_START);
            if offset > end.offset {
                return Err(FeedError::OtherHistory);
            }
            if offset < end.offset {
                self.ahead.push_back(end.shard);
            }
        }
        if self.ahead.is_empty() {
            // After a loss, new events may have brought a feed back to the same end.
            if is_full_look && self.era.is_some() {
                self.enter_new_era().await?;
            }
            self.has_passed_hole = false;
            // An error means that the journal is closed, which the next read reports.
            let changed = self.news.changed();
            let _ = tokio::time::timeout(pause, changed).await;
        }
        Ok(())
    }

    /// The position behind the page that is being read, or where the reader begins.
    pub fn position(&self) -> String {
        URL_SAFE_NO_PAD.encode(self.token().encode_to_vec())
    }

    fn token(&self) -> FeedToken {
        let of = |shard| self.positions.get(&Shard(shard)).copied().unwrap_or(FEED_START);
        let offsets = (0..self.journal.feeds()).map(of).collect();
        let mut newest = self.newest;
        if let Some(era) = self.era {
            newest.get_or_insert_default().time_or_era = era.id();
        }
        FeedToken { offsets, newest }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use stead_common::telemetry::Metrics;
    use stead_common::{Address, Epoch, Message, Seq};
    use stead_journal::memory::MemoryStore;
    use stead_journal::{EntityWrite, Fence, OwnedShards, ShardChange, ShardWrite};
    use stead_registry::host_record::{RecordKey, remove_feed_eras};

    fn journal() -> Journal {
        let store = MemoryStore::default();
        Journal::start(store, OwnedShards::alone(), Metrics::default())
    }

    async fn append(journal: &Journal, log: &str, id: &str, after: u64) {
        let fence = Fence { shard: Shard(0), epoch: Epoch(1) };
        let events = vec![Message::new("t.E", "x")];
        let write =
            EntityWrite { events, ..EntityWrite::new(Address::new(log, id), fence, Seq(after), 0) };
        journal.append(write).wait().await.expect("stored");
    }

    async fn next(feed: &mut Feed) -> (String, u64) {
        let event = feed.next().await.expect("readable");
        (event.entry.address.id.to_string(), event.entry.seq.0)
    }

    #[tokio::test]
    async fn a_reader_begins_where_it_is_told_and_goes_on_with_what_comes() {
        let journal = journal();
        append(&journal, "a", "x", 0).await;
        append(&journal, "b", "y", 0).await;
        let filter = FeedFilter { journal: Some("a".into()), id: None };
        let open = |start| Feed::open(journal.clone(), filter.clone(), start);
        let mut all = open(FeedStart::Beginning).await.expect("opens");
        let mut new = open(FeedStart::Now).await.expect("opens");
        append(&journal, "a", "x", 1).await;
        assert_eq!(next(&mut all).await, ("x".into(), 1));
        assert_eq!(next(&mut all).await, ("x".into(), 2));
        assert_eq!(next(&mut new).await, ("x".into(), 2));
    }

    #[tokio::test]
    async fn a_reader_goes_on_from_the_position_of_an_earlier_one() {
        let journal = journal();
        append(&journal, "a", "x", 0).await;
        let filter = FeedFilter::default();
        let mut first =
            Feed::open(journal.clone(), filter.clone(), FeedStart::Beginning).await.expect("opens");
        let position =
            first.next().await.expect("readable").position.expect("the last of its page");
        append(&journal, "a", "y", 0).await;
        let start = FeedStart::parse(&position).expect("a position");
        let mut second = Feed::open(journal, filter, start).await.expect("opens");
        assert_eq!(next(&mut second).await, ("y".into(), 1));
    }

    async fn position_after_two_events(journal: &Journal) -> FeedStart {
        append(journal, "a", "x", 0).await;
        append(journal, "a", "x", 1).await;
        let mut feed =
            Feed::open(journal.clone(), FeedFilter::default(), FeedStart::Beginning).await.unwrap();
        next(&mut feed).await;
        FeedStart::parse(&feed.next().await.unwrap().position.unwrap()).unwrap()
    }

    #[tokio::test]
    async fn a_position_of_another_history_is_refused_also_after_the_store_has_grown_beyond_it() {
        let original = journal();
        let start = position_after_two_events(&original).await;
        // No node starts after a failover, so the era stays open.
        let store = MemoryStore::default();
        RecordKey::FeedEras.copy(&original, &store).await.unwrap();
        let restored = Journal::start(store, OwnedShards::alone(), Metrics::default());
        for id in ["x", "y", "z"] {
            append(&restored, "a", id, 0).await;
            let feed = Feed::open(restored.clone(), FeedFilter::default(), start.clone()).await;
            assert!(matches!(feed, Err(FeedError::OtherHistory)), "{id}");
        }
    }

    async fn forget_before(journal: &Journal, seq: u64) {
        let change =
            ShardChange::Forget { address: Address::new("a", "x"), before: Seq(seq), state: None };
        let fence = Fence { shard: Shard(0), epoch: Epoch(1) };
        journal.shard_write(ShardWrite { fence, change }).wait().await.unwrap();
    }

    async fn is_refused(journal: &Journal, start: &FeedStart) -> bool {
        match Feed::open(journal.clone(), FeedFilter::default(), start.clone()).await {
            Ok(_) => false,
            Err(FeedError::OtherHistory) => true,
            Err(error) => panic!("{error:?}"),
        }
    }

    #[tokio::test]
    async fn a_position_after_the_backup_is_refused_although_the_event_at_its_offset_is_gone() {
        let original = journal();
        let start = position_after_two_events(&original).await;
        for (has_era, events, is_wrong) in [(false, 1, true), (true, 1, true), (true, 2, false)] {
            let store = MemoryStore::default();
            if has_era {
                RecordKey::FeedEras.copy(&original, &store).await.unwrap();
            }
            let restored = Journal::start(store, OwnedShards::alone(), Metrics::default());
            for after in 0..4 {
                if after >= events {
                    end_feed_era(&restored).await.unwrap();
                }
                append(&restored, "a", "x", after).await;
            }
            forget_before(&restored, 4).await;
            assert_eq!(is_refused(&restored, &start).await, is_wrong, "{has_era} {events}");
        }
    }

    #[tokio::test]
    async fn positions_hold_while_other_nodes_start_but_not_in_a_copy_with_new_offsets() {
        let store = MemoryStore::default();
        let journal = Journal::start(store.clone(), OwnedShards::alone(), Metrics::default());
        let mut feed =
            Feed::open(journal.clone(), FeedFilter::default(), FeedStart::Beginning).await.unwrap();
        let mut starts = Vec::new();
        for after in 0..3 {
            end_feed_era(&journal).await.unwrap();
            append(&journal, "a", "x", after).await;
            starts.push(FeedStart::parse(&feed.next().await.unwrap().position.unwrap()).unwrap());
        }
        for start in &starts {
            assert!(!is_refused(&journal, start).await, "{start:?}");
        }
        remove_feed_eras(&store).await.unwrap();
        for start in &starts {
            assert!(is_refused(&journal, start).await, "{start:?}");
        }
        append(&journal, "a", "x", 3).await;
        assert!(matches!(feed.next().await, Err(FeedError::OtherHistory)));
    }

    /// The store has lost the second event, and another has taken its offset.
    async fn after_halt(original: &Journal) -> Journal {
        let store = MemoryStore::default();
        RecordKey::FeedEras.copy(original, &store).await.unwrap();
        let standby = Journal::start(store, OwnedShards::alone(), Metrics::default());
        append(&standby, "a", "x", 0).await;
        end_feed_era(&standby).await.unwrap();
        append(&standby, "a", "y", 0).await;
        standby
    }

    #[tokio::test(start_paused = true)]
    async fn a_reader_that_stalls_through_a_halt_is_refused_although_it_has_got_no_lost_event() {
        for start in [FeedStart::Now, FeedStart::Beginning] {
            for has_later_event in [true, false] {
                let original = journal();
                append(&original, "a", "x", 0).await;
                append(&original, "a", "x", 1).await;
                let filter = FeedFilter { journal: None, id: Some("y".into()) };
                let mut feed = Feed::open(original.clone(), filter, start.clone()).await.unwrap();
                let patience = limits::FEED_LOOK_EVERY * 3;
                if start == FeedStart::Beginning {
                    assert!(tokio::time::timeout(patience, feed.next()).await.is_err());
                }
                feed.journal = after_halt(&original).await;
                if has_later_event {
                    append(&feed.journal, "a", "y", 1).await;
                }
                let next = tokio::time::timeout(patience, feed.next()).await;
                assert!(matches!(next, Ok(Err(FeedError::OtherHistory))), "{start:?}: {next:?}");
            }
        }
    }

    #[tokio::test]
    async fn a_reader_is_told_of_the_events_that_went_while_it_was_away() {
        let journal = journal();
        let start = position_after_two_events(&journal).await;
        for after in 2..6 {
            append(&journal, "a", "x", after).await;
        }
        forget_before(&journal, 5).await;
        let mut feed = Feed::open(journal, FeedFilter::default(), start).await.unwrap();
        for expected in [(Seq(5), 2, true), (Seq(6), 0, false)] {
            let event = feed.next().await.unwrap();
            assert_eq!((event.entry.seq, event.missed, event.is_after_gap), expected);
        }
    }

    #[test]
    fn what_is_no_position_is_refused() {
        assert_eq!(FeedStart::parse(""), Ok(FeedStart::Now));
        for text in ["yesterday!", "tomorrow", "aaaa", "begin"] {
            assert!(FeedStart::parse(text).expect_err("refused").contains("beginning"), "{text}");
        }
        let two =
            URL_SAFE_NO_PAD.encode(FeedToken { offsets: vec![1, 2], newest: None }.encode_to_vec());
        let two = FeedStart::parse(&two).expect("a position");
        assert!(two.is_of(2) && !two.is_of(1));
    }
}
