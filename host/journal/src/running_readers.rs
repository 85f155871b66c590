//! How far the running groups have read, as the owners of the feeds know it without the store.
//!
//! A group rarely stores that it has passed the events of other journals. So its stored position is only a lower bound.

use std::collections::HashMap;
use std::sync::{Arc, OnceLock, Weak};

use futures_util::future::BoxFuture;
use parking_lot::Mutex;

use crate::feed_notifier::JournalNews;
use crate::owned_shards::OwnedShards;
use crate::store::GroupPosition;
use stead_common::{Fence, Shard};

/// Cheap to clone.
#[derive(Clone)]
pub struct RunningReaders(Arc<Inner>);

struct Inner {
    owned_shards: OwnedShards,
    readers: Mutex<HashMap<ReaderName, Weak<RunningReader>>>,
    remote: OnceLock<Box<dyn RemoteReaders>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ReaderName {
    pub group: Arc<str>,
    /// That of a view, whose group's name may come back for another table. 0 for a consumer.
    pub table_id: u64,
}

/// Asks the other nodes of a cluster.
pub trait RemoteReaders: Send + Sync + 'static {
    /// MUST return soon, without the feeds whose owners do not answer.
    fn ask<'a>(
        &'a self,
        reader: &'a ReaderName,
        feeds: Vec<Shard>,
    ) -> BoxFuture<'a, Vec<FeedProgress>>;
}

/// One group on this node.
pub struct RunningReader {
    pub news: JournalNews,
    positions: Mutex<HashMap<Shard, PostedPosition>>,
}

/// A position that a group has stored, or has found in the store.
#[derive(Clone, Copy)]
pub struct PostedPosition {
    pub fence: Fence,
    pub offset: u64,
    /// The notifier's count before the last read that reached the end of the feed.
    pub at_end: Option<u64>,
    pub has_laggards: bool,
}

/// How far a group is in one feed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FeedProgress {
    pub feed: Shard,
    /// The stored position.
    pub stored: u64,
    /// The group has consumed all its events below this offset, except those of laggards.
    pub read: u64,
    /// All acknowledged events of its journal are below this offset. None if only the store can tell.
    pub end: Option<u64>,
    pub has_laggards: bool,
}

impl ReaderName {
    pub fn of_consumer(group: &str) -> Self {
        Self { group: group.into(), table_id: 0 }
    }
}

impl RunningReaders {
    pub(crate) fn new(owned_shards: OwnedShards) -> Self {
        Self(Arc::new(Inner { owned_shards, readers: Mutex::default(), remote: OnceLock::new() }))
    }

    /// Only the first call counts.
    pub fn ask_through(&self, remote: impl RemoteReaders) {
        let _ = self.0.remote.set(Box::new(remote));
    }

    /// The group counts as running until the result is dropped.
    pub fn add(&self, name: ReaderName, news: JournalNews) -> Arc<RunningReader> {
        let reader = Arc::new(RunningReader { news, positions: Mutex::default() });
        let mut readers = self.0.readers.lock();
        readers.retain(|_, reader| reader.strong_count() > 0);
        readers.insert(name, Arc::downgrade(&reader));
        reader
    }

    /// The progress in those of the feeds that the group reads on this node.
    pub fn here(&self, name: &ReaderName, feeds: &[Shard]) -> Vec<FeedProgress> {
        let reader = self.0.readers.lock().get(name).and_then(Weak::upgrade);
        let Some(reader) = reader else { return Vec::new() };
        let owned_shards = &self.0.owned_shards;
        let positions = reader.positions.lock();
        let mut found = Vec::new();
        for position in feeds.iter().filter_map(|feed| positions.get(feed)) {
            let progress = reader.progress(position);
            // As for every answer from memory, these checks follow the read.
            if owned_shards.served(progress.feed) == Some(position.fence.epoch) {
                found.push(progress);
            }
        }
        if !owned_shards.lease_holds() {
            found.iter_mut().for_each(|progress| progress.end = None);
        }
        found
    }

    /// The progress in those of the feeds whose owners tell it.
    pub async fn ask(&self, name: &ReaderName, feeds: &[Shard]) -> Vec<FeedProgress> {
        let mut found = self.here(name, feeds);
        if let Some(remote) = self.0.remote.get()
            && found.len() < feeds.len()
        {
            let is_elsewhere = |feed: &Shard| self.0.owned_shards.served(*feed).is_none();
            found.extend(
                remote.ask(name, feeds.iter().copied().filter(is_elsewhere).collect()).await,
            );
        }
        found
    }

    /// The positions that `stored` reads, each moved past the events of other journals that follow it.
    pub async fn positions<E>(
        &self,
        name: &ReaderName,
        stored: impl Future<Output = Result<Vec<GroupPosition>, E>>,
    ) -> Result<Vec<GroupPosition>, E> {
        let feeds: Vec<Shard> = (0..self.0.owned_shards.shards()).map(Shard).collect();
        let told = self.ask(name, &feeds).await;
        let told: HashMap<_, _> = told.iter().map(|progress| (progress.feed, progress)).collect();
        let mut positions = stored.await?;
        for position in &mut positions {
            // Otherwise the position was reset or restored.
            if let Some(told) =
                told.get(&position.shard).filter(|told| told.stored <= position.offset)
            {
                position.offset = position.offset.max(told.read);
            }
        }
        Ok(positions)
    }
}

impl RunningReader {
    pub fn post(&self, position: PostedPosition) {
        self.positions.lock().insert(position.fence.shard, position);
    }

    /// The store may have other positions than the posted ones.
    pub fn forget(&self) {
        self.positions.lock().clear();
    }

    fn progress(&self, position: &PostedPosition) -> FeedProgress {
        let outlook = self.news.outlook(position.fence, position.offset);
        let mut read = outlook.quiet_until;
        let mut end = outlook.end;
        if position.at_end >= Some(outlook.last_news) {
            read = read.max(end.unwrap_or(0));
            end = Some(read);
        }
        FeedProgress {
            feed: position.fence.shard,
            stored: position.offset,
            read,
            end: if outlook.is_settled { end } else { None },
            has_laggards: position.has_laggards,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::{EntityWrite, FeedNotifier};
    use stead_common::clock::{self, BootTime};
    use stead_common::{Address, Epoch, Message, Seq};

    #[test]
    fn an_owner_tells_the_end_of_a_feed_only_while_it_knows_all_writes() {
        let fence = Fence { shard: Shard(0), epoch: Epoch(1) };
        let owned_shards = OwnedShards::of_member(1);
        owned_shards.grant(fence.shard, fence.epoch);
        let hour = Duration::from_secs(3_600).as_nanos() as u64;
        owned_shards.extend_lease(BootTime::from_nanos(clock::boot_time().nanos() + hour));
        let notifier = FeedNotifier::new(1);
        let readers = RunningReaders::new(owned_shards.clone());
        let name = ReaderName::of_consumer("own/group");
        let reader = readers.add(name.clone(), notifier.of_journal(&"own".into()));
        let told = || readers.here(&name, &[fence.shard]).pop().map(|told| (told.read, told.end));
        let commit = |journal: &str, end: u64| {
            let mut write = EntityWrite::new(Address::new(journal, "a"), fence, Seq::ZERO, 0);
            write.events.push(Message::new("t.E", "x"));
            notifier.tell([write].iter(), |_| Some(end));
        };

        let position = PostedPosition { fence, offset: 5, at_end: None, has_laggards: false };
        reader.post(position);
        assert_eq!(told(), Some((5, None)), "an earlier owner may have left events");
        reader.post(PostedPosition { at_end: Some(0), ..position });
        commit("other", 6);
        assert_eq!(told(), Some((6, Some(6))));
        let unsettled = notifier.unsettled([fence.shard]);
        assert_eq!(told(), Some((6, None)));
        commit("own", 7);
        drop(unsettled);
        assert_eq!(told(), Some((6, Some(7))));
        owned_shards.end_lease();
        assert_eq!(told(), Some((6, None)));
        owned_shards.grant(fence.shard, Epoch(2));
        assert_eq!(told(), None);
    }
}
