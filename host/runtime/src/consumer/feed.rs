//! Streams events to clients. The client keeps the position.

use std::collections::{BTreeMap, VecDeque};

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use prost::Message as _;
use tokio::sync::watch;

use crate::consumer::shard_position::{FEED_START, by_shard};
use stead_common::{EntityId, JournalName, Shard, limits};
use stead_journal::{FeedEntry, Journal, StoreError};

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
    Position(BTreeMap<Shard, u64>),
}

/// An event, and the position behind it.
#[derive(Clone, Debug)]
pub struct FedEvent {
    pub entry: FeedEntry,
    /// Only behind the last event of a page.
    pub position: Option<String>,
}

/// Reads all feeds of the store without end. Holds one page in memory.
pub struct Feed {
    journal: Journal,
    filter: FeedFilter,
    /// The next offset in each shard.
    positions: BTreeMap<Shard, u64>,
    /// Shards that have more events.
    ahead: VecDeque<Shard>,
    page: VecDeque<FeedEntry>,
    news: watch::Receiver<u64>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct FeedToken {
    #[prost(uint64, repeated, tag = "1")]
    offsets: Vec<u64>,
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
                let offsets = token.offsets.into_iter().take(limits::SHARDS_MAX);
                Ok(Self::Position((0..).map(Shard).zip(offsets).collect()))
            }
        }
    }

    /// Whether a store with so many feeds may have given this position.
    pub fn is_of(&self, feeds: u32) -> bool {
        match self {
            Self::Beginning | Self::Now => true,
            Self::Position(positions) => positions.len() == feeds as usize,
        }
    }
}

impl Feed {
    pub async fn open(
        journal: Journal,
        filter: FeedFilter,
        start: FeedStart,
    ) -> Result<Self, StoreError> {
        let news = journal.feed_notifier().watch();
        let positions = match start {
            FeedStart::Beginning => BTreeMap::new(),
            FeedStart::Now => by_shard(journal.feed_ends().await?).into_iter().collect(),
            FeedStart::Position(positions) => positions,
        };
        let (ahead, page) = (VecDeque::new(), VecDeque::new());
        Ok(Self { journal, filter, positions, ahead, page, news })
    }

    /// The next event; waits until there is one. Dropping the future loses nothing.
    pub async fn next(&mut self) -> Result<FedEvent, StoreError> {
        loop {
            if let Some(entry) = self.page.pop_front() {
                let position = self.page.is_empty().then(|| self.position());
                return Ok(FedEvent { entry, position });
            }
            match self.ahead.front().copied() {
                Some(shard) => self.read(shard).await?,
                None => self.find_more().await?,
            }
        }
    }

    async fn read(&mut self, shard: Shard) -> Result<(), StoreError> {
        let from = self.positions.get(&shard).copied().unwrap_or(FEED_START);
        let (limit, bytes) = (limits::FEED_PAGE_EVENTS, limits::FEED_PAGE_BYTES);
        let page = self.journal.feed(shard, from, limit, bytes).await?;
        self.positions.insert(shard, page.next_offset);
        if page.next_offset == from {
            self.ahead.pop_front();
        }
        let FeedFilter { journal, id } = &self.filter;
        self.page.extend(page.entries.into_iter().filter(|entry| {
            journal.as_ref().is_none_or(|journal| entry.address.journal == *journal)
                && id.as_ref().is_none_or(|id| entry.address.id == *id)
        }));
        Ok(())
    }

    /// Finds the shards that have more events; if none has, waits for a while. Events of other
    /// nodes do not wake it.
    async fn find_more(&mut self) -> Result<(), StoreError> {
        for end in self.journal.feed_ends().await? {
            if self.positions.get(&end.shard).copied().unwrap_or(FEED_START) < end.offset {
                self.ahead.push_back(end.shard);
            }
        }
        if self.ahead.is_empty() {
            // An error means that the journal is closed, which the next read reports.
            let changed = self.news.changed();
            let _ = tokio::time::timeout(limits::FEED_LOOK_EVERY, changed).await;
        }
        Ok(())
    }

    fn position(&self) -> String {
        let of = |shard| self.positions.get(&Shard(shard)).copied().unwrap_or(FEED_START);
        let offsets = (0..self.journal.feeds()).map(of).collect();
        URL_SAFE_NO_PAD.encode(FeedToken { offsets }.encode_to_vec())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use stead_common::telemetry::Metrics;
    use stead_common::{Address, Epoch, Message, Seq};
    use stead_journal::memory::MemoryStore;
    use stead_journal::{EntityWrite, Fence, OwnedShards};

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

    #[test]
    fn what_is_no_position_is_refused() {
        assert_eq!(FeedStart::parse(""), Ok(FeedStart::Now));
        for text in ["yesterday!", "tomorrow", "aaaa", "begin"] {
            assert!(FeedStart::parse(text).expect_err("refused").contains("beginning"), "{text}");
        }
        let two = URL_SAFE_NO_PAD.encode(FeedToken { offsets: vec![1, 2] }.encode_to_vec());
        let two = FeedStart::parse(&two).expect("a position");
        assert!(two.is_of(2) && !two.is_of(1));
    }
}
