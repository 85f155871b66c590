//! Has a query wait until its views have the writes of its caller.
//!
//! A write token stands for the end that a feed has when this node first sees the token. The node remembers that end,
//! so that a retry waits for the same one, and it remembers that a view has reached it, so that later queries with the
//! token read nothing. Queries that wait at the same time share their reads.
//!
//! A fresh method waits for the ends of all feeds. The calls that arrive before these are read share one whole wait.
//!
//! An atomic command is acknowledged before its participants' events are in their feeds. So an end counts only once the
//! writes that were pending at first sight are stored.
//!
//! A query ignores the tokens of journals that its views do not read. A token that is old, forged, or from before a
//! restore waits no longer than a new one. In a cluster, an event of another journal in the same shard can add 100 ms
//! to the wait, and a view that is pausing on another node can add a second.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::{Arc, Weak};

use futures_util::FutureExt;
use futures_util::future::{BoxFuture, Shared, WeakShared, try_join_all};
use parking_lot::Mutex;

use crate::limits;
use crate::reader::shard_position::{FEED_START, is_recovered};
use crate::reader::stores::GroupStores;
use crate::request::{Request, WriteToken};
use crate::view::projection::is_delayed;
use stead_common::clock::{self, Instant};
use stead_common::test_hooks::{Safeguard, lacks};
use stead_common::{Address, Shard, Status, backoff};
use stead_journal::{FeedEnd, StoreError};
use stead_tables::ViewTable;

type FeedOffsets = HashMap<Shard, u64>;

/// Ends when a table has all writes from before its beginning.
type FreshWait = BoxFuture<'static, Result<(), StoreError>>;

/// Cheap to clone.
#[derive(Clone)]
pub struct Freshness(Arc<Inner>);

struct Inner {
    stores: GroupStores,
    ends: SharedRead<FeedEnd>,
    /// Of the tables for which queries wait.
    positions: Mutex<HashMap<u64, Weak<SharedRead<u64>>>>,
    known: Mutex<KnownTokens>,
    /// By table, the wait that has not read its ends yet.
    next_waits: Mutex<HashMap<u64, WeakShared<FreshWait>>>,
    /// Calls collect in the next waits while one holds this to read the ends.
    turn: tokio::sync::Mutex<()>,
}

impl Freshness {
    pub fn new(stores: GroupStores) -> Self {
        let known = KnownTokens { new: HashMap::new(), old: HashMap::new(), since: clock::now() };
        let (ends, positions, next_waits, turn) = Default::default();
        Self(Arc::new(Inner { stores, ends, positions, known: known.into(), next_waits, turn }))
    }

    /// Returns once each table has stored the writes that the request knows of, or if `is_fresh` all that are acknowledged.
    /// Returns whether there may be any in these journals.
    ///
    /// # Errors
    ///
    /// UNAVAILABLE before the request's deadline, INVALID_ARGUMENT for a malformed token.
    pub async fn wait(
        &self,
        request: &Request,
        tables: &[Arc<ViewTable>],
        is_fresh: bool,
    ) -> Result<bool, Status> {
        let tokens = request.writes.as_ref().map(|writes| writes.tokens()).transpose()?;
        let (tokens, arrived) = (tokens.unwrap_or_default(), clock::now());
        // The error has to reach the caller in time.
        let patience = request.deadline.saturating_duration_since(arrived) * 3 / 4;
        let until = arrived + patience.min(limits::WRITE_TOKEN_WAIT_MAX);
        if is_fresh {
            let waits: Vec<_> =
                tables.iter().map(|table| self.wait_for_all(table, until)).collect();
            try_join_all(waits).await?;
        }
        let mut has_writes = is_fresh;
        for table in tables {
            let ViewTable { id, group, journal, .. } = &**table;
            let mut tokens = tokens.clone();
            tokens.retain(|token| token.entity.is_none_or(|entity| entity.is_in(journal)));
            has_writes |= !tokens.is_empty();
            self.0.known.lock().keep_open(*id, &mut tokens);
            if tokens.is_empty() {
                continue;
            }
            let reached = Box::pin(self.0.reach(table, &tokens, arrived));
            let reason = match tokio::time::timeout_at(until, reached).await {
                Ok(Ok(true)) => continue,
                Ok(Ok(false)) => "an entity that you wrote lags behind".to_owned(),
                Ok(Err(error)) => format!("its progress cannot be read: {error}"),
                Err(_) => {
                    format!("it has not caught up within {} ms", (until - arrived).as_millis())
                }
            };
            return Err(Status::unavailable(format!(
                "{group} does not have your writes yet, because {reason}; a retry is safe, a query without write \
                 tokens gets the older rows, and `stead consumers list` shows the progress"
            )));
        }
        Ok(has_writes)
    }

    /// Whether a query at this node waits for the table's progress.
    pub fn is_awaited(&self, table: &ViewTable) -> bool {
        self.0.positions.lock().get(&table.id).is_some_and(|read| read.strong_count() > 0)
    }

    pub async fn wait_for_all(&self, table: &Arc<ViewTable>, until: Instant) -> Result<(), Status> {
        let reason = match tokio::time::timeout_at(until, self.next_wait(table)).await {
            Ok(Ok(())) => return Ok(()),
            Ok(Err(error)) => format!("its progress cannot be read: {error}"),
            Err(_) => "it has not caught up in time".to_owned(),
        };
        Err(Status::unavailable(format!(
            "the method is (stead.fresh), but {} may lack acknowledged writes, because {reason}; a retry is safe, and \
             `stead consumers list` shows the progress",
            table.group
        )))
    }

    /// Its callers drive it, and it ends with the last of them.
    fn next_wait(&self, table: &Arc<ViewTable>) -> Shared<FreshWait> {
        let mut waits = self.0.next_waits.lock();
        if let Some(wait) = waits.get(&table.id).and_then(WeakShared::upgrade) {
            return wait;
        }
        let wait = self.0.clone().reach_all(table.clone()).boxed().shared();
        waits.extend(wait.downgrade().map(|it| (table.id, it)));
        wait
    }
}

impl Inner {
    /// False if the group has left an entity of the tokens behind.
    async fn reach(
        &self,
        table: &ViewTable,
        tokens: &[WriteToken],
        arrived: Instant,
    ) -> Result<bool, StoreError> {
        self.reach_goal(table, self.goal(table.id, tokens, arrived).await?).await?;
        // After the positions: a step stores both, so an entity that one has passed over is listed by now.
        if self.has_laggard(table, tokens).await? {
            return Ok(false);
        }
        if tokens.iter().any(|token| token.entity.is_none()) {
            self.outwait_delays(table).await?;
        }
        let mut known = self.known.lock();
        tokens.iter().for_each(|token| known.set(table.id, *token, TokenState::Reached));
        Ok(true)
    }

    async fn reach_all(self: Arc<Self>, table: Arc<ViewTable>) -> Result<(), StoreError> {
        let turn = self.turn.lock().await;
        // A call that comes later may know of a write behind these ends.
        self.next_waits.lock().remove(&table.id);
        let feeds = (0..self.stores.journal.feeds()).map(Shard).collect();
        let ends = self.ends_after(clock::now(), feeds).await?;
        drop(turn);
        self.reach_goal(&table, self.complete_ends(ends).await?).await?;
        self.outwait_delays(&table).await
    }

    /// A position also passes the events that a step has put off. Returns once their entities have caught up or are blocked.
    async fn outwait_delays(&self, table: &ViewTable) -> Result<(), StoreError> {
        let steps =
            self.stores.journal.change_watchers().watch(Address::new(table.group.as_str(), ""));
        let mut count = steps.count();
        let mut open = self.delayed(table).await?;
        while !open.is_empty() {
            _ = tokio::time::timeout(limits::WRITE_TOKEN_LOOK_EVERY, steps.after(count)).await;
            count = steps.count();
            let still = self.delayed(table).await?;
            open.retain(|address| still.contains(address));
        }
        Ok(())
    }

    async fn delayed(&self, table: &ViewTable) -> Result<HashSet<Address>, StoreError> {
        let feeds: Vec<Shard> = (0..self.stores.journal.feeds()).map(Shard).collect();
        let most = feeds.len() * limits::LAGGARDS_MAX;
        let laggards = self.stores.database.laggards(table, &feeds, most).await?;
        Ok(laggards.into_iter().filter(is_delayed).map(|it| it.address).collect())
    }

    async fn reach_goal(&self, table: &ViewTable, mut goal: FeedOffsets) -> Result<(), StoreError> {
        let name = table.group.as_str();
        let steps = self.stores.journal.change_watchers().watch(Address::new(name, ""));
        let positions = self.positions_of(table.id);
        loop {
            let (began, count) = (clock::now(), steps.count());
            let read = |feeds: Vec<Shard>| async move {
                let found = self.stores.database.positions_in(table, &feeds).await?;
                Ok(found.iter().map(|it| (it.shard, it.offset)).collect())
            };
            let at = positions.after(began, goal.keys().copied().collect(), read).await?;
            goal.retain(|shard, end| at.get(shard).copied().unwrap_or(FEED_START) < *end);
            if goal.is_empty() {
                return Ok(());
            }
            for shard in goal.keys() {
                self.stores.journal.feed_notifier().urge(&table.journal, *shard);
            }
            let look = tokio::time::timeout(limits::WRITE_TOKEN_LOOK_EVERY, steps.after(count));
            if look.await.is_err() {
                // After a fail-over the feeds may be shorter than they were.
                let ends = self.ends_after(began, goal.keys().copied().collect()).await?;
                for (shard, end) in &mut goal {
                    *end = ends.get(shard).map_or(FEED_START, |now| now.offset.min(*end));
                }
            }
            tokio::time::sleep_until(began + limits::WRITE_TOKEN_LOOK_PAUSE).await;
        }
    }

    /// The offset that the group has to reach in each feed.
    async fn goal(
        &self,
        id: u64,
        tokens: &[WriteToken],
        arrived: Instant,
    ) -> Result<FeedOffsets, StoreError> {
        let mut goal = FeedOffsets::new();
        let mut raise = |shard, end: u64| {
            let offset = goal.entry(shard).or_default();
            *offset = end.max(*offset);
        };
        let (mut new, mut feeds) = (Vec::new(), BTreeSet::new());
        for token in tokens {
            let known = self.known.lock().get(id, *token);
            match (token.entity.map(|entity| self.feed_of(entity.shard)), known) {
                (_, Some(TokenState::Reached)) => {}
                (Some(feed), Some(TokenState::Before(end))) => raise(feed, end),
                (Some(feed), None) => {
                    new.push((*token, feed));
                    feeds.insert(feed);
                }
                (None, _) => feeds.extend((0..self.stores.journal.feeds()).map(Shard)),
            }
        }
        let ends = self.complete_ends(self.ends_after(arrived, feeds).await?).await?;
        for (token, feed) in new {
            let end = ends.get(&feed).copied().unwrap_or(FEED_START);
            self.known.lock().set(id, token, TokenState::Before(end));
        }
        ends.into_iter().for_each(|(feed, end)| raise(feed, end));
        Ok(goal)
    }

    async fn complete_ends(
        &self,
        mut ends: HashMap<Shard, FeedEnd>,
    ) -> Result<FeedOffsets, StoreError> {
        for looks in 1.. {
            let open: BTreeSet<Shard> =
                ends.values().filter(|end| !end.pending.is_empty()).map(|end| end.shard).collect();
            if open.is_empty() || lacks(Safeguard::TokenWait) {
                break;
            }
            let since = clock::now();
            tokio::time::sleep(backoff(
                looks,
                limits::WRITE_TOKEN_LOOK_PAUSE,
                limits::WRITE_TOKEN_LOOK_EVERY,
            ))
            .await;
            for (feed, later) in self.ends_after(since, open).await? {
                ends.entry(feed).and_modify(|end| end.follow(&later));
            }
        }
        Ok(ends.into_iter().map(|(feed, end)| (feed, end.offset)).collect())
    }

    async fn ends_after(
        &self,
        since: Instant,
        feeds: BTreeSet<Shard>,
    ) -> Result<HashMap<Shard, FeedEnd>, StoreError> {
        let read = |feeds: Vec<Shard>| async move {
            let ends = self.stores.journal.ends_with_pending(&feeds).await?;
            Ok(ends.into_iter().map(|end| (end.shard, end)).collect())
        };
        self.ends.after(since, feeds, read).await
    }

    /// A token for all entities has none, or one failing entity would stop the queries of strangers.
    async fn has_laggard(
        &self,
        table: &ViewTable,
        tokens: &[WriteToken],
    ) -> Result<bool, StoreError> {
        let entities: Vec<_> = tokens.iter().filter_map(|token| token.entity).collect();
        let mut feeds: Vec<Shard> = entities.iter().map(|it| self.feed_of(it.shard)).collect();
        feeds.sort_unstable();
        feeds.dedup();
        if feeds.is_empty() {
            return Ok(false);
        }
        let most = feeds.len() * limits::LAGGARDS_MAX;
        let laggards = self.stores.database.laggards(table, &feeds, most).await?;
        let mut lagging = laggards.iter().filter(|laggard| !is_recovered(laggard));
        Ok(lagging.any(|laggard| entities.iter().any(|entity| entity.is_at(&laggard.address))))
    }

    /// A store may have a single feed for all shards.
    fn feed_of(&self, shard: Shard) -> Shard {
        Shard(shard.0 % self.stores.journal.feeds().max(1))
    }

    fn positions_of(&self, id: u64) -> Arc<SharedRead<u64>> {
        let mut all = self.positions.lock();
        all.get(&id).and_then(Weak::upgrade).unwrap_or_else(|| {
            let read = Arc::default();
            all.retain(|_, read| read.strong_count() > 0);
            all.insert(id, Arc::downgrade(&read));
            read
        })
    }
}

/// Offsets that one query at a time reads for all that wait.
#[derive(Default)]
struct SharedRead<T> {
    /// The feeds for the next read.
    wanted: Mutex<BTreeSet<Shard>>,
    /// When the last read of each feed began, and what it found.
    found: tokio::sync::Mutex<HashMap<Shard, (Instant, Option<T>)>>,
}

impl<T: Clone> SharedRead<T> {
    /// The offsets of these feeds, from reads that began after `since`.
    async fn after<F: Future<Output = Result<HashMap<Shard, T>, StoreError>>>(
        &self,
        since: Instant,
        feeds: BTreeSet<Shard>,
        read: impl FnOnce(Vec<Shard>) -> F,
    ) -> Result<HashMap<Shard, T>, StoreError> {
        self.wanted.lock().extend(&feeds);
        let mut found = self.found.lock().await;
        if feeds.iter().any(|feed| found.get(feed).is_none_or(|(began, _)| *began <= since)) {
            let mut wanted = std::mem::take(&mut *self.wanted.lock());
            // A read that has failed, or was given up, may have taken them.
            wanted.extend(&feeds);
            let began = clock::now();
            let mut offsets = read(wanted.iter().copied().collect()).await?;
            for feed in wanted {
                found.insert(feed, (began, offsets.remove(&feed)));
            }
        }
        Ok(feeds
            .into_iter()
            .filter_map(|feed| Some((feed, found.get(&feed)?.1.clone()?)))
            .collect())
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum TokenState {
    /// The write is before this offset of its feed.
    Before(u64),
    Reached,
}

/// By table and token, in two generations. A token that was forgotten only costs its reads again.
struct KnownTokens {
    new: HashMap<(u64, WriteToken), TokenState>,
    old: HashMap<(u64, WriteToken), TokenState>,
    /// When `new` began.
    since: Instant,
}

impl KnownTokens {
    /// Removes the tokens that the group has reached.
    fn keep_open(&mut self, id: u64, tokens: &mut Vec<WriteToken>) {
        let age = self.since.elapsed();
        if age >= limits::WRITE_TOKEN_KNOWN_FOR * 2 {
            self.new.clear();
        }
        if age >= limits::WRITE_TOKEN_KNOWN_FOR {
            self.next_generation();
        }
        tokens.retain(|token| self.get(id, *token) != Some(TokenState::Reached));
    }

    fn get(&self, id: u64, token: WriteToken) -> Option<TokenState> {
        let key = (id, token);
        self.new.get(&key).or_else(|| self.old.get(&key)).copied()
    }

    fn set(&mut self, id: u64, token: WriteToken, state: TokenState) {
        if self.new.len() >= limits::WRITE_TOKENS_KNOWN_MAX / 2 {
            self.next_generation();
        }
        self.new.insert((id, token), state);
    }

    fn next_generation(&mut self) {
        (self.old, self.since) = (std::mem::take(&mut self.new), clock::now());
    }
}
