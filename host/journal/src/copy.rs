//! Copies everything in a store into an empty one, and compares the two.
//!
//! Modules and revisions come last, so that a node that starts on an incomplete copy serves
//! nothing.
//!
//! The copy keeps the order of an entity's events, but not the order of the feed. So the position
//! of a consumer group has a meaning in the copy only if it is behind all events. If a group has
//! events left to consume, nothing is copied.

mod retention;
mod side_tables;
#[cfg(test)]
mod tests;

use crate::error::StoreError;
use crate::limits::{
    COMMIT_BYTES_MAX, COMMIT_ROWS_MAX, LIST_PAGE_MAX, REPLAY_BATCH_BYTES, REPLAY_BATCH_EVENTS,
};
use crate::store::{
    AtomicChange, Beginning, Deleted, EntityFilter, EntityWrite, Fence, Receipt, ShardChange,
    ShardWrite, Store,
};
use stead_common::{Address, Epoch, Seq, Shard};

pub use side_tables::behind;

/// How much was copied.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CopyCounts {
    pub entities: u64,
    pub events: u64,
    pub snapshots: u64,
    /// Expired ones too, because they may be held.
    pub receipts: u64,
    /// Dead letters included.
    pub effects: u64,
    pub timers: u64,
    /// Consumer groups.
    pub groups: u64,
    pub view_rows: u64,
    pub secrets: u64,
    pub modules: u64,
    pub revisions: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CopyPhase {
    Copying,
    Verifying,
}

/// Why a copy is not complete. The target must not be used.
#[derive(Debug, thiserror::Error)]
pub enum CopyError {
    #[error("the source cannot be read: {0}")]
    Source(StoreError),
    #[error("the target cannot be written: {0}")]
    Target(StoreError),
    /// A node started, and took shards.
    #[error("a node has started on the target; stop it, and copy into a new database")]
    Fenced,
    #[error(
        "the consumer group {group} {problem}; start the source again until it has consumed everything (see `stead consumers list`) and copy then, delete the group first if nothing deployed has it any more (`stead consumers delete`), or copy with --without-consumers, so that all groups and views begin anew"
    )]
    Behind { group: String, problem: String },
    #[error(
        "shard {0} of the source has not stored its part of an atomic command; start a node on the source, see that no shard is halted (`stead cluster status`), and copy then"
    )]
    Pending(Shard),
    #[error("{what} differs between source and target; copy again, into a new database")]
    Different { what: String },
    #[error("the tables of views cannot be copied: {0}")]
    Tables(String),
}

/// Whether a store has no data at all.
pub async fn is_empty(store: &dyn Store) -> Result<bool, StoreError> {
    let first = EntityFilter { limit: 1, ..all_entities() };
    let shards: Vec<Shard> = (0..store.shards()).map(Shard).collect();
    Ok(store.entities(&first).await?.entities.is_empty()
        && store.outbox(&shards, None, 1).await?.is_empty()
        && store.dead_letters(None, 1).await?.is_empty()
        && store.receipts(None, 0, 1).await?.is_empty()
        && store.list_timers(None, 1).await?.is_empty()
        && store.groups(None, 1).await?.is_empty()
        && store.views(None, 1).await?.is_empty()
        && store.secrets().await?.is_empty()
        && store.modules().await?.is_empty()
        && store.revisions().await?.is_empty())
}

/// The number of entities in a store.
pub async fn count_entities(store: &dyn Store) -> Result<u64, StoreError> {
    let mut count = 0;
    let mut filter = all_entities();
    loop {
        let page = store.entities(&filter).await?;
        count += page.entities.len() as u64;
        filter.after = page.entities.last().map(|entity| entity.address.clone());
        if !page.more {
            return Ok(count);
        }
    }
}

/// Copies and verifies. `fence` returns the fence of a shard of the target. `done` is called for
/// each entity that was copied or verified. The source must not change meanwhile. Without
/// `consumers`, neither consumer groups nor view rows are copied, and the copy's groups begin at
/// the first event. `tables` copies the tables of views, and runs once the target has all events.
pub async fn copy(
    source: &dyn Store,
    target: &dyn Store,
    fence: impl Fn(Shard) -> Fence,
    consumers: bool,
    tables: impl Future<Output = Result<(), CopyError>>,
    mut done: impl FnMut(CopyPhase),
) -> Result<CopyCounts, CopyError> {
    let unowned = (0..source.shards()).map(|it| Fence { shard: Shard(it), epoch: Epoch(0) });
    let unowned: Vec<Fence> = unowned.collect();
    if let Some(write) = source.pending_writes(&unowned).await.map_err(CopyError::Source)?.1.pop() {
        return Err(CopyError::Pending(write.fence.shard));
    }
    let lanes = (0..target.lanes()).map(|_| LaneBatch::default()).collect();
    let mut copy = Copy { source, target, fence, lanes, counts: CopyCounts::default() };
    let groups = if consumers { copy.groups_of_source().await? } else { Vec::new() };
    copy.for_items(addresses, async |copy, address| {
        copy.entity(&address).await?;
        copy.counts.entities += 1;
        done(CopyPhase::Copying);
        Ok(())
    })
    .await?;
    copy.flush_all().await?;
    copy.receipts().await?;
    copy.effects().await?;
    copy.timers().await?;
    copy.flush_all().await?;
    copy.tries().await?;
    copy.retention().await?;
    copy.atomic_changes().await?;
    if consumers {
        copy.view_rows().await?;
    }
    copy.flush_all().await?;
    copy.groups(&groups).await?;
    copy.for_items(addresses, async |copy, address| {
        copy.compare(&address).await?;
        done(CopyPhase::Verifying);
        Ok(())
    })
    .await?;
    copy.compare_receipts().await?;
    copy.compare_effects().await?;
    copy.compare_timers().await?;
    copy.compare_retention().await?;
    if consumers {
        copy.compare_groups().await?;
        copy.compare_views().await?;
    }
    same("the number of entities", &copy.counts.entities, count_entities(target).await)?;
    tables.await?;
    copy.secrets().await?;
    copy.catalogue().await?;
    Ok(copy.counts)
}

#[derive(Default)]
struct LaneBatch {
    writes: Vec<EntityWrite>,
    shard_writes: Vec<ShardWrite>,
    rows: usize,
    bytes: usize,
}

struct Copy<'a, F> {
    source: &'a dyn Store,
    target: &'a dyn Store,
    fence: F,
    lanes: Vec<LaneBatch>,
    counts: CopyCounts,
}

impl<F: Fn(Shard) -> Fence> Copy<'_, F> {
    /// Goes through a list of the source. `page` gets the last item of the page before.
    async fn for_items<R: Clone>(
        &mut self,
        page: impl AsyncFn(&dyn Store, Option<&R>) -> Result<Vec<R>, StoreError>,
        mut each: impl AsyncFnMut(&mut Self, R) -> Result<(), CopyError>,
    ) -> Result<(), CopyError> {
        let mut last = None;
        loop {
            let items = page(self.source, last.as_ref()).await.map_err(CopyError::Source)?;
            last = items.last().cloned();
            if last.is_none() {
                return Ok(());
            }
            for item in items {
                each(self, item).await?;
            }
        }
    }

    async fn entity(&mut self, address: &Address) -> Result<(), CopyError> {
        let loaded = self.source.load(address, None).await.map_err(CopyError::Source)?;
        let Beginning { first, state } =
            self.source.beginning(address).await.map_err(CopyError::Source)?;
        let (mut from, mut is_first) = (Seq(1), true);
        loop {
            let page = self.source.events(address, from, REPLAY_BATCH_EVENTS, REPLAY_BATCH_BYTES);
            let page = page.await.map_err(CopyError::Source)?;
            for stored in page.events {
                from = stored.seq.plus(1);
                // A purge that was interrupted leaves forgotten events, with gaps.
                if stored.seq < first {
                    continue;
                }
                let after = Seq(stored.seq.0 - 1);
                let forgotten = std::mem::take(&mut is_first) && after > Seq::ZERO;
                let snapshot = loaded.snapshot.as_ref().filter(|kept| kept.seq == stored.seq);
                self.counts.events += 1;
                self.counts.snapshots += u64::from(snapshot.is_some());
                let mut write = self.write(address, after, stored.at_ms);
                write.events.push(stored.event);
                write.forget_before = forgotten.then_some(stored.seq);
                write.snapshot = snapshot.map(|kept| kept.state.clone());
                self.queue(write).await?;
            }
            if !page.more {
                break;
            }
        }
        if state.is_some() {
            let trimmed = ShardChange::Forget { address: address.clone(), before: first, state };
            self.shard_write(self.fence_of(address), trimmed).await?;
        }
        Ok(())
    }

    async fn receipts(&mut self) -> Result<(), CopyError> {
        let page = async |store: &dyn Store, after: Option<&(Address, Receipt)>| {
            store.receipts(after.map(place), 0, LIST_PAGE_MAX).await
        };
        self.for_items(page, async |copy, (address, receipt)| {
            let seq = copy.seq(&address).await?;
            let mut write = copy.write(&address, seq, 0);
            write.receipt = Some(receipt);
            copy.counts.receipts += 1;
            copy.queue(write).await
        })
        .await
    }

    async fn atomic_changes(&self) -> Result<(), CopyError> {
        let mut page = atomic_changes(self.source, None).await.map_err(CopyError::Source)?;
        while !page.is_empty() {
            self.target.add_atomic_changes(&page).await.map_err(CopyError::Target)?;
            page = atomic_changes(self.source, page.last()).await.map_err(CopyError::Source)?;
        }
        self.compare_lists("the list of atomic commands", atomic_changes).await
    }

    async fn seq(&self, address: &Address) -> Result<Seq, CopyError> {
        Ok(self.source.load(address, None).await.map_err(CopyError::Source)?.seq)
    }

    fn write(&self, address: &Address, after: Seq, at_ms: u64) -> EntityWrite {
        EntityWrite::new(address.clone(), self.fence_of(address), after, at_ms)
    }

    fn fence_of(&self, address: &Address) -> Fence {
        (self.fence)(address.shard(self.target.shards()))
    }

    async fn shard_write(&mut self, fence: Fence, change: ShardChange) -> Result<(), CopyError> {
        let shard_write = ShardWrite { fence, change };
        let lane = fence.shard.0 as usize % self.lanes.len();
        let batch = &mut self.lanes[lane];
        batch.rows += shard_write.rows();
        batch.bytes += shard_write.bytes();
        batch.shard_writes.push(shard_write);
        self.flush_if_full(lane).await
    }

    async fn queue(&mut self, write: EntityWrite) -> Result<(), CopyError> {
        let lane = write.fence.shard.0 as usize % self.lanes.len();
        let batch = &mut self.lanes[lane];
        batch.rows += write.rows();
        batch.bytes += write.bytes();
        batch.writes.push(write);
        self.flush_if_full(lane).await
    }

    async fn flush_if_full(&mut self, lane: usize) -> Result<(), CopyError> {
        let batch = &self.lanes[lane];
        match batch.rows >= COMMIT_ROWS_MAX || batch.bytes >= COMMIT_BYTES_MAX {
            true => self.flush(lane).await,
            false => Ok(()),
        }
    }

    async fn flush(&mut self, lane: usize) -> Result<(), CopyError> {
        let batch = std::mem::take(&mut self.lanes[lane]);
        let mut fenced = Vec::new();
        if !batch.writes.is_empty() {
            fenced = self.target.import(&batch.writes).await.map_err(CopyError::Target)?;
        }
        if !batch.shard_writes.is_empty() {
            let done = self.target.commit(&[], &batch.shard_writes).await;
            fenced.extend(done.map_err(CopyError::Target)?);
        }
        if fenced.is_empty() { Ok(()) } else { Err(CopyError::Fenced) }
    }

    async fn flush_all(&mut self) -> Result<(), CopyError> {
        for lane in 0..self.lanes.len() {
            self.flush(lane).await?;
        }
        Ok(())
    }

    async fn compare(&self, address: &Address) -> Result<(), CopyError> {
        let source = self.source.load(address, None).await.map_err(CopyError::Source)?;
        let target = self.target.load(address, None).await.map_err(CopyError::Target)?;
        let beginning = self.source.beginning(address).await.map_err(CopyError::Source)?;
        let snapshot = source.snapshot.filter(|kept| kept.seq >= beginning.first);
        if (source.seq, snapshot) != (target.seq, target.snapshot) {
            return Err(different(&format!("the newest event or snapshot of {address}")));
        }
        same(
            &format!("the beginning of {address}"),
            &beginning,
            self.target.beginning(address).await,
        )?;
        let mut from = beginning.first;
        loop {
            let page = self.source.events(address, from, REPLAY_BATCH_EVENTS, REPLAY_BATCH_BYTES);
            let page = page.await.map_err(CopyError::Source)?;
            from = page.events.first().map_or(from, |first| first.seq);
            // The pages of the two stores may end at different events.
            let mut copied = Vec::new();
            while copied.len() < page.events.len() {
                let rest = page.events.len() - copied.len();
                let next = from.plus(copied.len());
                let found = self.target.events(address, next, rest, REPLAY_BATCH_BYTES).await;
                let found = found.map_err(CopyError::Target)?;
                if found.events.is_empty() {
                    break;
                }
                copied.extend(found.events);
            }
            if copied != page.events {
                return Err(different(&format!("the journal of {address}")));
            }
            from = from.plus(page.events.len());
            if !page.more {
                return Ok(());
            }
        }
    }

    async fn compare_receipts(&self) -> Result<(), CopyError> {
        let page = async |store: &dyn Store, after: Option<&(Address, Receipt)>| {
            store.receipts(after.map(place), 0, LIST_PAGE_MAX).await
        };
        self.compare_lists("the records of idempotency keys", page).await
    }

    /// Compares a list of both stores page by page. `page` gets the last item of the page before.
    async fn compare_lists<R: PartialEq>(
        &self,
        what: &str,
        page: impl AsyncFn(&dyn Store, Option<&R>) -> Result<Vec<R>, StoreError>,
    ) -> Result<(), CopyError> {
        let mut last = None;
        loop {
            let source = page(self.source, last.as_ref()).await.map_err(CopyError::Source)?;
            same(what, &source, page(self.target, last.as_ref()).await)?;
            last = source.into_iter().next_back();
            if last.is_none() {
                return Ok(());
            }
        }
    }

    /// They stay sealed: who starts the target needs their key.
    async fn secrets(&mut self) -> Result<(), CopyError> {
        let secrets = self.source.secrets().await.map_err(CopyError::Source)?;
        for record in &secrets {
            self.target.put_secret(record).await.map_err(CopyError::Target)?;
            self.counts.secrets += 1;
        }
        same("the list of secrets", &secrets, self.target.secrets().await)
    }

    async fn catalogue(&mut self) -> Result<(), CopyError> {
        for record in self.source.modules().await.map_err(CopyError::Source)? {
            let module = self.source.module(&record.digest).await.map_err(CopyError::Source)?;
            let Some((record, bytes)) = module else {
                return Err(different(&format!("module {}", record.digest)));
            };
            self.target.put_module(&record, &bytes).await.map_err(CopyError::Target)?;
            let copied = self.target.module(&record.digest).await.map_err(CopyError::Target)?;
            if copied.is_none_or(|copied| copied != (record.clone(), bytes)) {
                return Err(different(&format!("module {}", record.digest)));
            }
            self.counts.modules += u64::from(!record.is_schema());
        }
        let revisions = self.source.revisions().await.map_err(CopyError::Source)?;
        for record in &revisions {
            self.target.put_revision(record).await.map_err(CopyError::Target)?;
            self.counts.revisions += 1;
        }
        same("the list of revisions", &revisions, self.target.revisions().await)
    }
}

fn all_entities() -> EntityFilter {
    EntityFilter { limit: LIST_PAGE_MAX, deleted: Deleted::With, ..EntityFilter::default() }
}

async fn addresses(store: &dyn Store, after: Option<&Address>) -> Result<Vec<Address>, StoreError> {
    let filter = EntityFilter { after: after.cloned(), ..all_entities() };
    Ok(store.entities(&filter).await?.entities.into_iter().map(|entity| entity.address).collect())
}

async fn atomic_changes(
    store: &dyn Store,
    after: Option<&AtomicChange>,
) -> Result<Vec<AtomicChange>, StoreError> {
    let start = Address::new("", "");
    store
        .atomic_changes(
            after.map_or((&start, Seq::ZERO), |it| (&it.address, it.last)),
            LIST_PAGE_MAX,
        )
        .await
}

fn place(last: &(Address, Receipt)) -> (&Address, &str) {
    (&last.0, &last.1.key)
}

/// Compares what the source has with what was read from the target.
fn same<T: PartialEq>(
    what: &str,
    source: &T,
    target: Result<T, StoreError>,
) -> Result<(), CopyError> {
    if target.map_err(CopyError::Target)? == *source { Ok(()) } else { Err(different(what)) }
}

fn different(what: &str) -> CopyError {
    CopyError::Different { what: what.into() }
}
