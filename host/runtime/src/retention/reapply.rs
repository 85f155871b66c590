//! Repeats erasures in a store that was restored from a backup, while no node uses it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use prost::Message as _;

use crate::entity::endings::forks::{self, ForkLife};
use crate::entity::runner::ended_timers::EndedTimers;
use crate::entity::store_errors::{unconfirmed, unreadable};
use crate::feed::end_feed_era;
use crate::limits::{LIST_PAGE_MAX, PURGE_AFTER_DEFAULT};
use crate::reader::GroupStores;
use crate::replicated::Knowledge;
use crate::request::CallError;
use crate::retention::erase::Erasing;
use crate::retention::log::{self, ErasureIndex};
use crate::retention::outcome::fence_of;
use crate::retention::record::RetentionRecord;
use crate::retention::{gate, late_forks};
use crate::upgrade::from_ca77ce74;
use stead_common::{Address, Seq, Status, clock};
use stead_journal::{
    Deleted, EntityFilter, EntityWrite, Erasure, Journal, OutboxRow, StoreError, TaskKind,
};
use stead_registry::kind::ending::{self, TaskDetail};
use stead_registry::kind::lives::Lives;
use stead_registry::kind::workflow;

/// In place of the tombstone before which an id is erased.
const ALL_LIVES: Seq = Seq(u64::MAX);

/// The files to which the last node of the store has written its erasure log: the one that it knew, which may be gone, and
/// the same file in a directory beside that one, if the directory was renamed.
pub async fn log_files_of(journal: &Journal) -> Result<Vec<PathBuf>, StoreError> {
    let record = RetentionRecord::read(journal).await?.value;
    let known = PathBuf::from(record.log_file);
    let (Some(name), Some(parent)) = (known.file_name(), known.parent().and_then(Path::parent))
    else {
        return Ok(Vec::from_iter(Some(known).filter(|it| it.is_absolute())));
    };
    let beside =
        std::fs::read_dir(parent).into_iter().flatten().flatten().map(|dir| dir.path().join(name));
    let is_same = |file: &PathBuf| {
        *file != known && log::identity(file).is_some_and(|it| it == record.log_identity)
    };
    let renamed: Vec<PathBuf> = beside.filter(is_same).collect();
    Ok([vec![known], renamed].concat())
}

/// Erases what the store's own log lacks of these entries, and adds them to it. Returns the number of new entries, and of
/// the entities that were erased. It can be repeated after an interruption.
pub async fn reapply(stores: &GroupStores, entries: &[Erasure]) -> Result<(usize, usize), Status> {
    let journal = &stores.journal;
    let mut known: BTreeSet<_> =
        log::all(journal, None).await.map_err(unreadable)?.iter().map(log::key).collect();
    let mut new = entries.to_vec();
    new.sort_by_key(|it| it.life.is_none());
    new.retain(|it| known.insert(log::key(it)));
    if new.is_empty() {
        return Ok((0, 0));
    }
    // The tombstones take offsets that readers of the feed may have passed before the restore.
    end_feed_era(journal).await.map_err(unreadable)?;
    let index = ErasureIndex::of(&new);
    let mut addresses = erased_ones(journal, &index).await.map_err(unreadable)?;
    addresses.extend(
        without_events(journal, &index)
            .await
            .map_err(unreadable)?
            .into_iter()
            .map(|it| (it, ALL_LIVES)),
    );
    if !RetentionRecord::read(journal).await.map_err(unreadable)?.value.has_scanned_entities {
        from_ca77ce74::scan_entities(journal, PURGE_AFTER_DEFAULT).await.map_err(unreadable)?;
    }
    // An erasure takes the forks with it, unless they were gone by then.
    for (address, end) in addresses.clone() {
        for (fork, life) in
            forks::descendants_before(journal, &address, end).await.map_err(unreadable)?
        {
            match life {
                ForkLife::Last => _ = addresses.insert(fork, ALL_LIVES),
                ForkLife::Replaced(end) | ForkLife::Purged(end) => {
                    erase(stores, &fork, end).await.map_err(CallError::into_status)?;
                }
            }
        }
    }
    for (address, end) in &addresses {
        erase(stores, address, *end).await.map_err(CallError::into_status)?;
    }
    for entry in &new {
        journal.add_erasure(entry).await.map_err(unreadable)?;
    }
    journal.overwrite_deleted().await.map_err(unreadable)?;
    Ok((new.len(), addresses.len()))
}

/// The entities that have had an erased life, each with the tombstone after the last one.
pub(super) async fn erased_ones(
    journal: &Journal,
    index: &ErasureIndex,
) -> Result<BTreeMap<Address, Seq>, StoreError> {
    let mut found = BTreeMap::new();
    let mut filter =
        EntityFilter { limit: LIST_PAGE_MAX, deleted: Deleted::With, ..Default::default() };
    loop {
        let page = journal.entities(&filter).await?;
        for address in page.entities.iter().map(|it| &it.address) {
            if let Some(end) = erased_before(journal, index, address).await? {
                found.insert(address.clone(), end);
            }
        }
        filter.after = page.entities.into_iter().next_back().map(|it| it.address);
        if !page.more {
            return Ok(found);
        }
    }
}

async fn erased_before(
    journal: &Journal,
    index: &ErasureIndex,
    address: &Address,
) -> Result<Option<Seq>, StoreError> {
    let Some(erased_ms) = index.erased_ms(address) else { return Ok(None) };
    let Some(oldest) = log::first_after(journal, address, Seq::ZERO).await? else {
        return Ok(Some(ALL_LIVES));
    };
    let origin = journal.origins(std::slice::from_ref(address)).await?.pop();
    let named_ms = index
        .about(address)
        .filter_map(|it| it.life)
        .filter(|life| Some(life.origin) == origin)
        .map(|life| life.began_ms)
        .max();
    // No entry can name a life that was removed before the erasure, and those of earlier releases name none.
    let is_erased =
        |at_ms: u64| at_ms <= erased_ms.max(named_ms.unwrap_or(0)) || gate::is_ahead(at_ms);
    if named_ms.is_none() && !is_erased(oldest.at_ms) {
        return Ok(None);
    }
    // If nodes have run since the restore, the id may have new lives.
    let mut tasks = journal.tasks_of(address).await?;
    let (present, mut end) = (Lives::of(&tasks).began_at(ALL_LIVES), ALL_LIVES);
    tasks.retain(|it| it.key.kind == TaskKind::Purge && (Seq(1)..=present).contains(&it.key.seq));
    for purge in tasks.iter().rev() {
        let Some(first) = log::first_after(journal, address, purge.key.seq).await? else {
            continue;
        };
        // A life whose first event is gone has begun no earlier than the deletion before it.
        let is_first = first.seq == purge.key.seq.plus(1);
        if is_erased(if is_first { first.at_ms } else { TaskDetail::of(&purge.detail).deleted_ms })
        {
            break;
        }
        end = purge.key.seq;
    }
    Ok(Some(end))
}

/// The erased entities that have nothing but timers, receipts, or effects and dead letters that name them.
async fn without_events(
    journal: &Journal,
    index: &ErasureIndex,
) -> Result<Vec<Address>, StoreError> {
    let mut erased = BTreeSet::new();
    let mut note = |address: &Address| {
        if index.erased_ms(address).is_some() {
            erased.insert(address.clone());
        }
    };
    let mut timers = journal.list_timers(None, LIST_PAGE_MAX).await?;
    while let Some(last) = timers.last() {
        timers.iter().for_each(|it| note(&it.address));
        timers = journal.list_timers(Some((&last.address, &last.name)), LIST_PAGE_MAX).await?;
    }
    let mut receipts = journal.receipts(None, 0, LIST_PAGE_MAX).await?;
    while let Some((address, last)) = receipts.last() {
        receipts.iter().for_each(|(address, _)| note(address));
        receipts = journal.receipts(Some((address, &last.key)), 0, LIST_PAGE_MAX).await?;
    }
    let shards: Vec<_> =
        journal.owned_shards().held().into_iter().map(|(shard, _)| shard).collect();
    let mut effects = journal.outbox(&shards, None, LIST_PAGE_MAX).await?;
    while let Some(last) = effects.last() {
        effects.iter().flat_map(named_by).for_each(&mut note);
        effects = journal.outbox(&shards, Some(last.id), LIST_PAGE_MAX).await?;
    }
    let mut dead_letters = journal.dead_letters(None, LIST_PAGE_MAX).await?;
    while let Some(last) = dead_letters.last() {
        dead_letters.iter().flat_map(named_by).for_each(&mut note);
        dead_letters = journal.dead_letters(Some(last.id), LIST_PAGE_MAX).await?;
    }
    let mut found = Vec::new();
    for address in erased {
        if journal.load(&address, None).await?.seq == Seq::ZERO {
            found.push(address);
        }
    }
    Ok(found)
}

/// The entities whose erasure drops the row.
fn named_by(row: &OutboxRow) -> impl Iterator<Item = &Address> {
    [Some(&row.source), row.call.cause.as_deref(), row.call.target.as_deref()].into_iter().flatten()
}

async fn erase(stores: &GroupStores, address: &Address, end: Seq) -> Result<(), CallError> {
    let journal = &stores.journal;
    let fence = fence_of(journal, address).ok_or(CallError::NotHere)?;
    if end != ALL_LIVES {
        return late_forks::purge_replaced(journal, None, (address, fence), end).await;
    }
    let newest = journal.load(address, None).await.map_err(unreadable)?.seq;
    let last = journal.events(address, newest, 1, 0).await.ok().and_then(|mut it| it.events.pop());
    let mut write = EntityWrite::new(address.clone(), fence, newest, clock::unix_ms());
    if last.is_some_and(|it| Knowledge::of_event(&it.event).is_ok()) {
        write.events.push(Knowledge::Deleted { at_ms: write.at_ms }.to_event(true));
        write.tasks.push(ending::erasure(write.head()));
    } else {
        ending::complete_erasure(&mut write);
    }
    let detail = TaskDetail { is_logged: true, ..TaskDetail::default() }.encode_to_vec();
    for task in write.tasks.iter_mut().filter(|task| task.key.kind == TaskKind::Erase) {
        task.detail = detail.clone().into();
    }
    // The timers of a workflow are its waits, and no work.
    let is_workflow = journal.workflow(address).await.is_ok_and(|row| row.is_some());
    if !is_workflow {
        EndedTimers::read(journal, &mut write).await?;
    }
    let timers = EndedTimers::of(&write);
    // Damaged events must not keep a workflow from being erased.
    let undone = workflow::undone_by_erasure(journal, address).await.unwrap_or_default();
    journal.append(write).wait().await.map_err(unconfirmed)?;
    if let Some(timers) = timers {
        timers.note(journal.metrics());
    }
    undone.note(journal.metrics(), address.journal.as_str());
    Erasing { stores, node: None }.finish(address).await.map(drop)
}
