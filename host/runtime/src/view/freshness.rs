//! Has a query wait until its views have the writes of its caller.
//!
//! A write token stands for the end that a feed has when this node first sees the token. The node remembers that end,
//! so that a retry waits for the same one, and it remembers that a view has reached it, so that later queries with the
//! token read nothing. Queries that wait at the same time share their reads.
//!
//! The owner of a feed tells its end and the view's position from memory. The store is read only for the feeds of which
//! no owner can tell them.
//!
//! A fresh method waits for the ends of all feeds. The calls that arrive before these are read share one whole wait.
//!
//! An atomic command is acknowledged before its participants' events are in their feeds. So an end counts only once the
//! writes that were pending at first sight are stored.
//!
//! A query ignores the tokens of journals that its views do not read. A token that is old, forged, or from before a
//! restore waits no longer than a new one. In a cluster, a view that is pausing on another node can add a second.

mod known_tokens;

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::{Arc, Weak};

use futures_util::FutureExt;
use futures_util::future::{BoxFuture, Shared, WeakShared, try_join_all};
use parking_lot::Mutex;

use crate::limits;
use crate::reader::shard_position::{FEED_START, is_recovered};
use crate::reader::stores::{GroupStores, reader_name};
use crate::request::{Request, WriteToken};
use crate::view::freshness::known_tokens::{KnownTokens, TokenState};
use crate::view::projection::is_delayed;
use stead_common::clock::{self, Instant};
use stead_common::test_hooks::{Safeguard, lacks};
use stead_common::{Address, Shard, Status, backoff};
use stead_journal::{FeedEnd, FeedProgress, FeedRead, StoreError};
use stead_tables::ViewTable;

type FeedOffsets = HashMap<Shard, u64>;

/// What a table has yet to read for a query.
struct FeedGoal {
    open: FeedOffsets,
    /// The feeds in which it is far enough, but may have left entities behind.
    doubtful: Vec<Shard>,
}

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
        let known = KnownTokens::new();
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
        let doubtful = self.reach_goal(table, self.goal(table, tokens, arrived).await?).await?;
        // After the positions: a step stores both, so an entity that one has passed over is listed by now.
        if self.has_laggard(table, tokens, &doubtful).await? {
            return Ok(false);
        }
        if tokens.iter().any(|token| token.entity.is_none()) {
            self.outwait_delays(table, &doubtful).await?;
        }
        let mut known = self.known.lock();
        tokens.iter().for_each(|token| known.set(table.id, *token, TokenState::Reached));
        Ok(true)
    }

    async fn reach_all(self: Arc<Self>, table: Arc<ViewTable>) -> Result<(), StoreError> {
        let turn = self.turn.lock().await;
        // A call that comes later may know of a write behind these ends.
        self.next_waits.lock().remove(&table.id);
        let feeds: Vec<Shard> = (0..self.stores.journal.feeds()).map(Shard).collect();
        let told = self.ask(&table, &feeds).await;
        let (mut open, untold) = told_ends(&told, feeds);
        let stored_ends = self.ends_after(clock::now(), untold).await?;
        drop(turn);
        open.extend(self.complete_ends(stored_ends).await?);
        let doubtful = self.reach_goal(&table, FeedGoal::new(open, &told)).await?;
        self.outwait_delays(&table, &doubtful).await
    }

    async fn ask(&self, table: &ViewTable, feeds: &[Shard]) -> Vec<FeedProgress> {
        let name = reader_name(&table.group, Some(table));
        self.stores.journal.running_readers().ask(&name, feeds).await
    }

    /// A position also passes the events that a step has put off. Returns once their entities have caught up or are blocked.
    async fn outwait_delays(&self, table: &ViewTable, feeds: &[Shard]) -> Result<(), StoreError> {
        let view = self.stores.journal.view_watchers().view(&table.group);
        let mut steps = view.steps();
        let mut open = self.delayed(table, feeds).await?;
        while !open.is_empty() {
            _ = tokio::time::timeout(limits::WRITE_TOKEN_LOOK_EVERY, steps.changed()).await;
            let still = self.delayed(table, feeds).await?;
            open.retain(|address| still.contains(address));
        }
        Ok(())
    }

    async fn delayed(
        &self,
        table: &ViewTable,
        feeds: &[Shard],
    ) -> Result<HashSet<Address>, StoreError> {
        let most = feeds.len() * limits::LAGGARDS_MAX;
        let laggards = self.stores.database.laggards(table, feeds, most).await?;
        Ok(laggards.into_iter().filter(is_delayed).map(|it| it.address).collect())
    }

    /// Returns the feeds in which the table may have left entities behind.
    async fn reach_goal(
        &self,
        table: &ViewTable,
        mut goal: FeedGoal,
    ) -> Result<Vec<Shard>, StoreError> {
        let view = self.stores.journal.view_watchers().view(&table.group);
        let mut steps = view.steps();
        let positions = self.positions_of(table.id);
        let mut reached = FeedOffsets::new();
        let mut searched_at = clock::now();
        let mut looks = 0;
        while !goal.open.is_empty() {
            let began = clock::now();
            steps.mark_unchanged();
            let mut untold: BTreeSet<Shard> = goal.open.keys().copied().collect();
            let feeds: Vec<Shard> = untold.iter().copied().collect();
            for progress in self.ask(table, &feeds).await {
                untold.remove(&progress.feed);
                raise(&mut reached, progress.feed, progress.read);
                goal.note(progress.feed, progress.read, progress.has_laggards);
            }
            let read = |feeds: Vec<Shard>| async move {
                let found = self.stores.database.positions_in(table, &feeds).await?;
                Ok(found.iter().map(|it| (it.shard, it.offset)).collect())
            };
            for (feed, offset) in positions.after(began, untold, read).await? {
                raise(&mut reached, feed, offset);
                goal.note(feed, offset, true);
            }
            if !goal.open.is_empty() && searched_at.elapsed() >= limits::WRITE_TOKEN_LOOK_EVERY {
                self.search_feeds(table, &mut goal, &mut reached).await?;
                searched_at = clock::now();
            }
            if goal.open.is_empty() {
                break;
            }
            // A commit of another journal moves the table on without a step.
            looks += 1;
            let pause =
                backoff(looks, limits::WRITE_TOKEN_LOOK_PAUSE, limits::WRITE_TOKEN_LOOK_EVERY);
            _ = tokio::time::timeout(pause, steps.changed()).await;
            let next = began + limits::WRITE_TOKEN_LOOK_PAUSE;
            if clock::now() < next {
                tokio::time::sleep_until(next).await;
            }
        }
        Ok(goal.doubtful)
    }

    /// Looks whether the feeds have anything for the table. Their owner may be gone, or a fail-over may have shortened them.
    async fn search_feeds(
        &self,
        table: &ViewTable,
        goal: &mut FeedGoal,
        reached: &mut FeedOffsets,
    ) -> Result<(), StoreError> {
        let limit = (limits::FEED_PAGE_EVENTS / goal.open.len()).max(limits::GROUP_PAGE_EVENTS_MIN);
        let mut reads = Vec::new();
        for &shard in goal.open.keys() {
            let from_offset = reached.get(&shard).copied().unwrap_or(FEED_START);
            reads.push(FeedRead { shard, from_offset, limit });
        }
        // The first event of its journal ends the search.
        let pages = self.stores.journal.journal_pages(&table.journal, &reads, 1).await?;
        for (read, found) in reads.iter().zip(pages) {
            let passed = if found.is_last { u64::MAX } else { found.page.next_offset };
            let unread = found.page.entries.first().map_or(passed, |entry| entry.offset);
            raise(reached, read.shard, unread);
            goal.note(read.shard, unread, true);
        }
        Ok(())
    }

    /// The offset that the group has to reach in each feed.
    async fn goal(
        &self,
        table: &ViewTable,
        tokens: &[WriteToken],
        arrived: Instant,
    ) -> Result<FeedGoal, StoreError> {
        let mut open = FeedOffsets::new();
        let (mut new, mut feeds) = (Vec::new(), BTreeSet::new());
        for token in tokens {
            let known = self.known.lock().get(table.id, *token);
            match (token.entity.map(|entity| self.feed_of(entity.shard)), known) {
                (_, Some(TokenState::Reached)) => {}
                (Some(feed), Some(TokenState::Before(end))) => raise(&mut open, feed, end),
                (Some(feed), None) => {
                    new.push((*token, feed));
                    feeds.insert(feed);
                }
                (None, _) => feeds.extend((0..self.stores.journal.feeds()).map(Shard)),
            }
        }
        let feeds = Vec::from_iter(feeds);
        let told = self.ask(table, &feeds).await;
        let (mut ends, untold) = told_ends(&told, feeds);
        ends.extend(self.complete_ends(self.ends_after(arrived, untold).await?).await?);
        for (token, feed) in new {
            let end = ends.get(&feed).copied().unwrap_or(FEED_START);
            self.known.lock().set(table.id, token, TokenState::Before(end));
        }
        ends.into_iter().for_each(|(feed, end)| raise(&mut open, feed, end));
        Ok(FeedGoal::new(open, &told))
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
        doubtful: &[Shard],
    ) -> Result<bool, StoreError> {
        let entities: Vec<_> = tokens.iter().filter_map(|token| token.entity).collect();
        let mut feeds: Vec<Shard> = entities.iter().map(|it| self.feed_of(it.shard)).collect();
        feeds.sort_unstable();
        feeds.dedup();
        feeds.retain(|feed| doubtful.contains(feed));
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

impl FeedGoal {
    fn new(open: FeedOffsets, told: &[FeedProgress]) -> Self {
        let mut goal = Self { open, doubtful: Vec::new() };
        for progress in told {
            goal.note(progress.feed, progress.read, progress.has_laggards);
        }
        goal
    }

    fn note(&mut self, feed: Shard, read: u64, may_have_laggards: bool) {
        if self.open.get(&feed).is_some_and(|end| *end <= read) {
            self.open.remove(&feed);
            self.doubtful.extend(may_have_laggards.then_some(feed));
        }
    }
}

/// The ends that owners have told, and the other feeds.
fn told_ends(told: &[FeedProgress], feeds: Vec<Shard>) -> (FeedOffsets, BTreeSet<Shard>) {
    let ends: FeedOffsets =
        told.iter().filter_map(|progress| Some((progress.feed, progress.end?))).collect();
    let untold = feeds.into_iter().filter(|feed| !ends.contains_key(feed)).collect();
    (ends, untold)
}

fn raise(offsets: &mut FeedOffsets, feed: Shard, offset: u64) {
    let known = offsets.entry(feed).or_default();
    *known = offset.max(*known);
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
        if feeds.is_empty() {
            return Ok(HashMap::new());
        }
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
