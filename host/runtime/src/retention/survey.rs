//! Gives tasks to entities whose writes have not set them: those that earlier releases have deleted, and those that were
//! there before their type got an expiry or a trim. It also finds the forks and the expiries of earlier releases.
//!
//! The owner of the first shard does it. A record in the store says what is done.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt, TryStreamExt, stream};
use tokio::sync::watch;

use crate::driver::{NextStep, ShardWork, StopStage, WorkError, WorkKind, WorkStep};
use crate::entity::endings::Clearance;
use crate::limits::{
    ENTITIES_ENDED_AT_ONCE, LIST_PAGE_MAX, PURGE_AFTER_DEFAULT, RETENTION_LOOKS_EVERY,
    SURVEY_REPEATED_AFTER,
};
use crate::retention::outcome::RetentionNode;
use crate::retention::record::{RetentionRecord, RetentionRule};
use crate::retention::{fast_clock, log};
use stead_common::{Address, Revision, Seq, Shard, clock};
use stead_journal::{Deleted, EntityFilter, Fork, Journal, StoreError, TaskKey, TaskUpdate};
use stead_registry::history;
use stead_registry::host_record::{HostRecord, RecordKey};
use stead_registry::kind::ending;
use stead_registry::kind::lives::Lives;
use stead_registry::{Live, Service};

/// So much of the beginning of each journal is read.
const SURVEYED_BYTES: usize = 16 * crate::limits::KIB;

pub struct RetentionSurvey {
    node: Arc<RetentionNode>,
    revisions: watch::Receiver<Revision>,
    /// What the record said last, so that an idle node reads nothing.
    known: RetentionRecord,
}

impl RetentionSurvey {
    pub fn new(node: Arc<RetentionNode>) -> Self {
        Self { revisions: node.registry.watch(), node, known: RetentionRecord::default() }
    }
}

impl ShardWork for RetentionSurvey {
    const KIND: WorkKind = WorkKind::Retention;
    const STOPS: StopStage = StopStage::BeforeHandOver;
    const FAILURE: &'static str = "cannot look for entities to expire or purge yet";
    const RUNS_IN_PAUSE: bool = true;

    async fn step(&mut self, _: &WorkStep) -> Result<NextStep, WorkError> {
        self.revisions.mark_unchanged();
        step(&self.node, &mut self.known).await?;
        let journal = &self.node.journal;
        if self.known.has_older_ones && journal.owned_shards().epoch(Shard(0)).is_some() {
            fast_clock::follow(&self.node, &mut self.known).await?;
            if self.known.marks_due_ms <= clock::unix_ms() {
                self.known.marks_due_ms = mark_expiries(journal).await?;
            }
        }
        Ok(NextStep::After(RETENTION_LOOKS_EVERY))
    }

    async fn woken(&mut self) {
        if self.revisions.changed().await.is_err() {
            std::future::pending().await
        }
    }
}

async fn step(node: &RetentionNode, known: &mut RetentionRecord) -> Result<(), StoreError> {
    let (journal, live) = (&node.journal, node.registry.live());
    let clearance = &node.entities.endings().clearance;
    let is_leader = journal.owned_shards().epoch(Shard(0)).is_some();
    let is_again = |record: &RetentionRecord| (1..=clock::unix_ms()).contains(&record.again_ms);
    let is_behind = known.revision != live.revision.0 || is_again(known);
    // A store without a revision stays empty, so that it can be copied into.
    if live.revision == Revision::default() || known.has_older_ones && !(is_leader && is_behind) {
        return Ok(());
    }
    let mut stored = RetentionRecord::read(journal).await?;
    if is_leader {
        let record = &mut stored.value;
        record.note_streams(&live);
        // The file exists from the start, so that a restore can tell a log without entries from a lost one.
        if let Err(status) = log::write(journal, node.log_file.as_deref(), Vec::new()).await {
            tracing::warn!(error = status.message, "no erasure can be finished");
        }
        record.log_identity = node.log_file.as_deref().and_then(log::identity).unwrap_or_default();
        let log_file = node.log_file.as_ref().map(|file| file.to_string_lossy().into_owned());
        record.log_file = log_file.unwrap_or_default();
        if !record.has_older_ones {
            find_older_ones(journal, Some(node)).await?;
            record.has_older_ones = true;
        } else if record.revision <= live.revision.0
            || node.newest_revision().await.is_some_and(|it| it.revision == live.revision)
        {
            let is_again = is_again(record);
            follow_types(journal, &live, record, is_again).await?;
        }
        if !stored.store(journal).await? {
            return Ok(());
        }
    }
    if stored.value.has_older_ones {
        clearance
            .send_if_modified(|it| std::mem::replace(it, Clearance::Given) != Clearance::Given);
    }
    *known = stored.value;
    Ok(())
}

/// An earlier release has an entity's own expiry only in the task that a deletion cancels, so a restore would not find it.
/// Returns when this is due: never once it is done, or at a time that a node of 0.2.0 has set.
async fn mark_expiries(journal: &Journal) -> Result<u64, StoreError> {
    let due_ms = RetentionRecord::read(journal).await?.value.marks_due_ms;
    if due_ms > clock::unix_ms() {
        return Ok(due_ms);
    }
    let (mut page, mut count) = (journal.list_tasks(None, LIST_PAGE_MAX).await?, 0);
    while let Some(last) = page.last() {
        let (began, mut marks) = (clock::now(), Vec::new());
        for tasks in page.chunk_by(|one, next| one.address == next.address) {
            let address = &tasks[0].address;
            // The end of a page may cut off further tasks.
            let mark = match *address == last.address {
                true => Lives::of(&journal.tasks_of(address).await?).missing_mark,
                false => Lives::of(tasks).missing_mark,
            };
            // A life without events has no state to restore.
            if let Some(mark) = mark
                && journal.load(address, Some(Seq::ZERO)).await?.seq >= mark.key.seq
            {
                marks.push((address.clone(), mark));
            }
        }
        if !marks.is_empty() {
            journal.add_tasks(&marks).await?;
        }
        count += marks.len();
        tokio::time::sleep(began.elapsed()).await;
        page = journal.list_tasks(Some((&last.address, last.key)), LIST_PAGE_MAX).await?;
    }
    if count > 0 {
        tracing::info!(count, "restores now find the expiries that an earlier release has stored");
    }
    let note = |record: &mut RetentionRecord| record.marks_due_ms = ending::NEVER_MS;
    HostRecord::change(journal, RecordKey::Retention, note).await.map(|()| ending::NEVER_MS)
}

/// Looks at every entity once. The deleted ones get their whole grace period from now on.
pub async fn find_older_ones(
    journal: &Journal,
    node: Option<&RetentionNode>,
) -> Result<(), StoreError> {
    if node.is_none() && RetentionRecord::read(journal).await?.value.has_older_ones {
        return Ok(());
    }
    let purge_after = node.map_or(PURGE_AFTER_DEFAULT, |node| node.entities.endings().purge_after);
    let filter = EntityFilter { deleted: Deleted::With, ..EntityFilter::default() };
    for_pages(journal, filter, |addresses| async move {
        let found = stream::iter(addresses).map(|address| older_one(journal, address, purge_after));
        let tasks: Vec<_> = found.buffer_unordered(ENTITIES_ENDED_AT_ONCE).try_collect().await?;
        Ok(tasks.into_iter().flatten().collect())
    })
    .await
}

/// Records the entity if it is a fork, and returns the purge of its last deletion.
async fn older_one(
    journal: &Journal,
    address: Address,
    purge_after: Duration,
) -> Result<Option<(Address, TaskUpdate)>, StoreError> {
    let (mut from, mut tombstone) = (Seq(1), None);
    loop {
        let page = match journal.events(&address, from, LIST_PAGE_MAX, SURVEYED_BYTES).await {
            Err(StoreError::Corrupt { .. }) => break,
            page => page?,
        };
        for stored in &page.events {
            if let Some(forked) = history::fork(&stored.event) {
                for id in history::sources(&forked) {
                    let source = Address::new(address.journal.clone(), id);
                    journal
                        .add_fork(&Fork {
                            source,
                            id: address.id.clone(),
                            at_ms: stored.at_ms,
                            source_life: Seq::ZERO,
                        })
                        .await?;
                }
            }
            tombstone = ending::reason(&stored.event).map(|_| stored.seq).or(tombstone);
        }
        // A fork shows in the first event, and a deletion that still holds in the newest.
        match page.events.last() {
            Some(last) if page.more && from == Seq(1) => {
                let newest = journal.newest_events(std::slice::from_ref(&address)).await;
                let newest = newest.ok().and_then(|mut it| it.pop().flatten());
                from = newest.map_or(last.seq.plus(1), |it| it.seq);
            }
            _ => break,
        }
    }
    let due_ms = Some(ending::later(clock::unix_ms(), purge_after));
    Ok(tombstone.map(|seq| (address, ending::task(ending::purge(seq), due_ms))))
}

/// Has the entities of each type looked at whose rule has changed. A revision that was missed may have had any.
async fn follow_types(
    journal: &Journal,
    live: &Live,
    record: &mut RetentionRecord,
    is_again: bool,
) -> Result<(), StoreError> {
    let has_missed = !(record.revision..=record.revision + 1).contains(&live.revision.0);
    let mut rules = BTreeMap::new();
    if is_again {
        record.again_ms = 0;
    }
    for service in live.services.values() {
        let Service { lifetime, journal: name, .. } = &**service;
        let keys =
            [lifetime.expire_after.map(|_| TaskKey::EXPIRE), lifetime.keep.map(|_| TaskKey::TRIM)];
        let keys: Vec<TaskKey> = keys.into_iter().flatten().collect();
        if keys.is_empty() {
            continue;
        }
        let rule = RetentionRule::of(live, service);
        let is_new = has_missed || record.rules.get(name.as_str()) != Some(&rule);
        if is_new || is_again {
            let filter = EntityFilter { journal: Some(name.clone()), ..EntityFilter::default() };
            let due = |of: &Address, key: &TaskKey| {
                (of.clone(), ending::task(*key, Some(clock::unix_ms())))
            };
            let tasks = |addresses: Vec<Address>| {
                let tasks =
                    addresses.iter().flat_map(|of| keys.iter().map(move |key| due(of, key)));
                std::future::ready(Ok(tasks.collect()))
            };
            for_pages(journal, filter, tasks).await?;
        }
        if is_new {
            record.again_ms = ending::later(clock::unix_ms(), SURVEY_REPEATED_AFTER);
        }
        rules.insert(name.to_string(), rule);
    }
    (record.revision, record.rules) = (live.revision.0, rules);
    Ok(())
}

/// Adds the tasks that each page of entities gets, and rests for as long as the page took.
async fn for_pages<F>(
    journal: &Journal,
    mut filter: EntityFilter,
    tasks_of: impl Fn(Vec<Address>) -> F,
) -> Result<(), StoreError>
where
    F: Future<Output = Result<Vec<(Address, TaskUpdate)>, StoreError>>,
{
    filter.limit = LIST_PAGE_MAX;
    loop {
        let (began, page) = (clock::now(), journal.entities(&filter).await?);
        let addresses: Vec<Address> = page.entities.into_iter().map(|it| it.address).collect();
        filter.after = addresses.last().cloned();
        let tasks = tasks_of(addresses).await?;
        if !tasks.is_empty() {
            journal.add_tasks(&tasks).await?;
        }
        if !page.more {
            return Ok(());
        }
        tokio::time::sleep(began.elapsed()).await;
    }
}
