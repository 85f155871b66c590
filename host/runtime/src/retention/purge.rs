//! Purges the events before a tombstone, and removes the tombstone once nothing depends on the entity's numbers.
//!
//! A purge removes only the beginning of a journal. If an operator has restored an earlier life of the id, the events
//! that this life stores behind those of a later life stay until the next purge, trim or erasure passes them.
//!
//! The tombstone of a workflow, or of an entity whose journal has consumers, stays after the purge until nodes have run
//! for 24 hours, because idempotency keys are made of the entity's event numbers.

use std::collections::{HashMap, HashSet};

use futures_util::future::join_all;
use futures_util::{StreamExt, TryStreamExt, stream};

use crate::entity::hold::HeldEntity;
use crate::groups::JournalGroup;
use crate::limits::TOMBSTONE_KEPT;
use crate::limits::{ENTITIES_ENDED_AT_ONCE, IDEMPOTENCY_KEPT, RETENTION_BACKOFF_MAX};
use crate::retention::gate::{self, Forgettable, Forgetting};
use crate::retention::outcome::{DAMAGED, RetentionNode, TaskBatch, addresses, with_newest};
use crate::retention::readers::{JournalReaders, feed_of};
use crate::retention::record::RetentionRecord;
use stead_common::{Address, Fence, Seq, clock};
use stead_journal::{
    Journal, Remains, Removal, RetentionTask, RowChange, ShardChange, ShardWrite, StoreError,
    StoredEvent, TaskKind,
};
use stead_registry::Kind;
use stead_registry::history;
use stead_registry::kind::ending::{self, TaskDetail};

pub async fn run(node: &RetentionNode, batch: &mut TaskBatch) -> Result<(), StoreError> {
    let (journal, tasks) = (&node.journal, batch.take(TaskKind::Purge));
    let found = with_newest(journal, batch, tasks).await?;
    if found.is_empty() {
        return Ok(());
    }
    // An entity whose newest event is its tombstone was deleted at the time of that event.
    let newest_ms: HashMap<(Address, Seq), u64> = found
        .iter()
        .filter_map(|(task, newest)| {
            newest.as_ref().map(|it| ((task.address.clone(), it.seq), it.at_ms))
        })
        .collect();
    let due = due_ones(node, batch, found).await?;
    let marked = gate::forget_all(node, batch, due).await;
    if marked.is_empty() {
        return Ok(());
    }
    journal.purge(&addresses(marked.iter().map(|it| &it.task))).await?;
    node.count("purged", marked.iter().filter(|it| !it.is_forgotten()).count());
    let mut record = RetentionRecord::read(journal).await?.value;
    record.note_streams(&node.registry.live());
    let (mut removable, mut staying) = (Vec::new(), Vec::new());
    for purge in marked {
        let address = &purge.task.address;
        let deleted_ms = newest_ms.get(&(address.clone(), purge.before));
        match deleted_ms.filter(|_| !record.has_had_streams(&address.journal)) {
            Some(at_ms) => removable.push((purge, *at_ms)),
            None => staying.push(purge),
        }
    }
    end_forks(journal, staying.iter().collect()).await?;
    for purge in staying {
        if is_ended_fork(&purge)
            && has_calls(&purge.remains)
            && purge.lives.end_of_first() == Some(purge.before)
        {
            batch.later(purge.task, again_ms(purge.remains.receipts_until_ms));
        } else if purge.is_outlived(&purge.task, purge.remains.first) {
            batch.done(purge.task);
        } else {
            // It says where the next life begins.
            batch.later(purge.task, ending::NEVER_MS);
        }
    }
    remove(node, batch, removable).await
}

/// Whether it is a purged fork, by way of which an erasure of the source finds no further forks.
fn is_ended_fork(purged: &Forgetting) -> bool {
    purged.remains.is_fork
        && !purged.remains.has_forks
        && purged.lives.end_of_first().is_some_and(|end| end <= purged.before)
}

/// Responses and effects may still have the data of a fork's source.
fn has_calls(remains: &Remains) -> bool {
    has_receipts(remains) || remains.has_effects
}

/// The clock of receipts trails the store's, and catches up in a leap.
fn again_ms(until_ms: u64) -> u64 {
    let now_ms = clock::unix_ms();
    if until_ms > now_ms { until_ms } else { ending::later(now_ms, RETENTION_BACKOFF_MAX) }
}

/// Drops the records of purged forks in which an erasure of the source would find nothing.
async fn end_forks(journal: &Journal, mut purged: Vec<&Forgetting>) -> Result<(), StoreError> {
    purged.retain(|it| is_ended_fork(it) && !has_calls(&it.remains));
    if purged.is_empty() {
        return Ok(());
    }
    journal.forget_forks(&addresses(purged.iter().map(|it| &it.task))).await
}

/// The sweep keeps an expired receipt while its call may be repeated.
fn has_receipts(remains: &Remains) -> bool {
    remains.receipts_until_ms > if clock::stands_still() { clock::receipts_ms() } else { 0 }
}

enum PurgeVerdict {
    Passed(Box<Forgettable>),
    Done(RetentionTask),
    Unconfirmed(RetentionTask),
    Waits(RetentionTask, String),
}

async fn due_ones(
    node: &RetentionNode,
    batch: &mut TaskBatch,
    found: Vec<(RetentionTask, Option<StoredEvent>)>,
) -> Result<Vec<Forgettable>, StoreError> {
    let (journal, mut due) = (&node.journal, Vec::new());
    let (tasks, newest): (Vec<_>, Vec<_>) = found.into_iter().unzip();
    let remains = journal.remains(&addresses(&tasks)).await?;
    let wishes = tasks.iter().zip(remains).map(|(it, remains)| (it.clone(), it.key.seq, remains));
    let wishes = Forgetting::read_all(journal, wishes.collect()).await?;
    let readers = JournalReaders::read(node.stores(), &node.registry.live(), &tasks).await?;
    let verdicts = stream::iter(wishes.into_iter().zip(newest)).map(async |(wish, newest)| {
        if let Some(later) = latest_due(journal, &readers, &wish)
            && let passed @ PurgeVerdict::Passed(_) =
                judge(journal, &readers, later, newest.as_ref()).await?
        {
            return Ok(passed);
        }
        judge(journal, &readers, wish, newest.as_ref()).await
    });
    let verdicts: Vec<_> = verdicts.buffer_unordered(ENTITIES_ENDED_AT_ONCE).try_collect().await?;
    for verdict in verdicts {
        match verdict {
            PurgeVerdict::Passed(passed) => due.push(*passed),
            PurgeVerdict::Done(task) => batch.done(task),
            PurgeVerdict::Unconfirmed(task) => {
                let due_ms = task.due_ms;
                batch.once_confirmed(task, due_ms)
            }
            PurgeVerdict::Waits(task, reason) => batch.wait(task, &reason),
        }
    }
    Ok(due)
}

/// A step takes one task of an entity, but an id may be deleted many times a second. A later purge does the earlier ones too.
fn latest_due(
    journal: &Journal,
    readers: &JournalReaders,
    wish: &Forgetting,
) -> Option<Forgetting> {
    let is_due = |it: &&RetentionTask| {
        it.key.kind == TaskKind::Purge
            && it.key.seq > wish.before
            && it.due_ms <= clock::confirmed_ms()
            && readers.awaited(journal, it, it.key.seq).is_none()
    };
    let latest = wish.tasks.iter().rfind(is_due).filter(|_| !wish.is_forgotten())?;
    Some(wish.of_purge(latest))
}

async fn judge(
    journal: &Journal,
    readers: &JournalReaders,
    wish: Forgetting,
    newest: Option<&StoredEvent>,
) -> Result<PurgeVerdict, StoreError> {
    let seq = wish.before;
    let counts = match newest {
        Some(newest) if newest.seq == seq => Ok(ending::reason(&newest.event).is_some()),
        // An erasure, a later purge or a trim has come first.
        Some(_) if wish.is_forgotten() => Ok(true),
        Some(newest) if newest.seq > seq => {
            still_counts(journal, &wish.task.address, seq, newest).await
        }
        _ => Ok(false),
    };
    Ok(match counts {
        Ok(true) if !wish.is_forgotten() && wish.task.due_ms > clock::confirmed_ms() => {
            PurgeVerdict::Unconfirmed(wish.task)
        }
        Ok(true) => match wish.pass(journal, readers).await? {
            Ok(passed) => PurgeVerdict::Passed(Box::new(passed)),
            Err((purge, reason)) => PurgeVerdict::Waits(purge.task, reason),
        },
        Ok(false) | Err(StoreError::Purged { .. }) => PurgeVerdict::Done(wish.task),
        Err(StoreError::Corrupt { .. }) => PurgeVerdict::Waits(wish.task, DAMAGED.into()),
        Err(error) => return Err(error),
    })
}

/// Whether an event before the newest one is a tombstone that no restore has undone. A node of an earlier release
/// restores an entity without cancelling its purge.
async fn still_counts(
    journal: &Journal,
    address: &Address,
    seq: Seq,
    newest: &StoredEvent,
) -> Result<bool, StoreError> {
    let page = journal.events(address, seq, 1, 0).await?;
    let is_tombstone = |it: &&StoredEvent| it.seq == seq && ending::reason(&it.event).is_some();
    let Some(tombstone) = page.events.first().filter(is_tombstone) else { return Ok(false) };
    // The restore of a value entity stores the state again.
    if !history::is_of_host(&tombstone.event) {
        return Ok(true);
    }
    let ranges = history::ranges(journal, address, newest.seq).await?;
    Ok(ranges.iter().all(|it| it.entity_id == address.id.as_str() && it.first > seq.0))
}

/// Each entity comes with the time of its tombstone.
async fn remove(
    node: &RetentionNode,
    batch: &mut TaskBatch,
    purged: Vec<(Forgetting, u64)>,
) -> Result<(), StoreError> {
    let (journal, live, now_ms) = (&node.journal, node.registry.live(), clock::unix_ms());
    // Read again: a view may have begun before the purge, and have a row.
    let readers =
        JournalReaders::read(node.stores(), &live, purged.iter().map(|(it, _)| &it.task)).await?;
    let mut held: Vec<(RetentionTask, HeldEntity)> = Vec::new();
    let has_table = |it: &&Address| readers.groups(it).any(|group| group.table.is_some());
    let is_read = |it: &&RetentionTask| readers.awaited(journal, it, it.key.seq).is_none();
    let in_tables: Vec<&Address> = purged
        .iter()
        .map(|(it, _)| &it.task)
        .filter(is_read)
        .map(|it| &it.address)
        .filter(has_table)
        .collect();
    let with_rows = match in_tables.is_empty() {
        true => HashSet::new(),
        false => node.stores().database.with_rows(&in_tables).await?,
    };
    let rowless =
        purged.iter().map(|(it, _)| it).filter(|it| !with_rows.contains(&it.task.address));
    end_forks(journal, rowless.collect()).await?;
    let receipts_ms = clock::receipts_ms();
    for (Forgetting { task, remains, .. }, deleted_ms) in purged {
        let address = &task.address;
        // The idempotency keys of steps and of consumers' calls are made of the id and of numbers, which begin again.
        let has_made_keys = readers.groups(address).any(|group| !group.is_view)
            || live.by_journal(&address.journal).is_none_or(|it| it.kind == Kind::Workflow);
        let mut detail = TaskDetail::of(&task.detail);
        if let Some(reason) = readers.awaited(journal, &task, task.key.seq) {
            batch.wait(task, &reason);
            continue;
        }
        if has_made_keys && !detail.has_awaited_keys {
            (detail.has_awaited_keys, detail.keys_until_ms) =
                (true, ending::later(now_ms, IDEMPOTENCY_KEPT));
        }
        if detail.keys_until_ms > receipts_ms {
            batch.later_with(task, again_ms(detail.keys_until_ms), &detail);
        } else if let Some(until_ms) = gate::kept_until(deleted_ms) {
            batch.once_confirmed(task, until_ms);
        } else if with_rows.contains(address) {
            // A view keeps its row, which an erasure finds by the tombstone. That may last, so the looks get rarer.
            batch.later(
                task,
                ending::later(now_ms + now_ms.saturating_sub(deleted_ms), TOMBSTONE_KEPT),
            );
        } else if remains.has_forks {
            batch.wait(task, "their tombstones stay while they have forks");
        } else if let Some(group) = readers.lagging_in(address) {
            let reason = format!("their tombstones stay while they lag behind in {}", group.name);
            batch.wait(task, &reason);
        } else {
            match node.entities.try_hold(address).await {
                Ok(Some(entity)) => held.push((task, entity)),
                Ok(None) => batch.wait(task, "they are busy"),
                Err(_) => {}
            }
        }
    }
    if held.is_empty() {
        return Ok(());
    }
    let listed = addresses(held.iter().map(|(task, _)| task));
    let (newest, remains) =
        (journal.newest_events(&listed).await?, journal.remains(&listed).await?);
    let (mut removals, mut rows, mut entities) = (Vec::new(), Vec::new(), Vec::new());
    for (((task, entity), newest), remains) in held.into_iter().zip(newest).zip(remains) {
        if newest.is_none_or(|it| it.seq != task.key.seq) {
            // The id has a new life, which the next look finds.
            batch.wait(task, "");
        } else if has_receipts(&remains) {
            batch.later(task, again_ms(remains.receipts_until_ms));
        } else if remains.has_effects || remains.has_timers || remains.has_erasure {
            batch.wait(
                task,
                "their tombstones stay while they have effects, dead letters or timers",
            );
        } else if remains.is_fork {
            // Its last receipt has just gone, and its record must go before it does.
            batch.wait(task, "");
        } else {
            let (fence, address, seq) = (entity.fence, task.address, task.key.seq);
            rows.extend(row_deletion(journal, readers.groups(&address), &address, fence));
            removals.push(Removal { fence, address, seq });
            entities.push(entity);
        }
    }
    let rows: Vec<_> = rows.into_iter().map(|write| journal.shard_write(write)).collect();
    let deleted = join_all(rows.iter().map(|commit| commit.wait())).await;
    if !removals.is_empty() && deleted.iter().all(Result::is_ok) {
        journal.remove(&removals).await?;
        batch.removed += removals.len();
        node.count("removed", removals.len());
    }
    Ok(())
}

/// The write that deletes an entity among the rows that an earlier release has stored for these groups.
pub fn row_deletion<'a>(
    journal: &Journal,
    groups: impl Iterator<Item = &'a JournalGroup>,
    address: &Address,
    fence: Fence,
) -> Option<ShardWrite> {
    let gone = |view: &JournalGroup| RowChange {
        view: view.name.clone(),
        key: address.id.to_string(),
        row: None,
    };
    let rows: Vec<RowChange> = groups.filter(|it| it.has_old_rows).map(gone).collect();
    let fence = Fence { shard: feed_of(journal, address), ..fence };
    (!rows.is_empty()).then_some(ShardWrite { fence, change: ShardChange::ViewRows(rows) })
}
