//! Purges the events before a tombstone, and removes the tombstone once nothing depends on the entity's numbers.

use std::collections::HashSet;

use futures_util::future::join_all;

use crate::consumer::JournalGroup;
use crate::entity::hold::HeldEntity;
use crate::history;
use crate::kind::ending::{self, TaskDetail};
use crate::registry::{Kind, Live};
use crate::retention::outcome::{DAMAGED, RetentionNode, TaskBatch, addresses, with_newest};
use crate::retention::readers::{FORKED, JournalReaders, feed_of, is_needed_by_forks};
use stead_common::limits::{IDEMPOTENCY_KEPT, TASKS_AT_ONCE_MAX};
use stead_common::{Address, Fence, Seq, clock};
use stead_journal::{
    Journal, Removal, RetentionTask, RowChange, ShardChange, ShardWrite, StoreError, StoredEvent,
    TaskKind,
};

/// A task whose events may go.
struct DuePurge {
    task: RetentionTask,
    /// The entity has no event after the tombstone.
    is_deleted: bool,
    was_purged: bool,
    has_forks: bool,
}

pub async fn run(node: &RetentionNode, batch: &mut TaskBatch) -> Result<(), StoreError> {
    let tasks = batch.take(TaskKind::Purge);
    let due = due_ones(node, batch, tasks).await?;
    let journal = &node.journal;
    let marks = due.into_iter().map(|purge| {
        let forget = batch.fence(&purge.task).filter(|_| !purge.was_purged).map(|fence| {
            let (address, before) = (purge.task.address.clone(), purge.task.key.seq);
            let change = ShardChange::Forget { address, before, state: None };
            journal.shard_write(ShardWrite { fence, change })
        });
        async move {
            match forget {
                Some(commit) => commit.wait().await.is_ok().then_some(purge),
                None => purge.was_purged.then_some(purge),
            }
        }
    });
    let marked: Vec<DuePurge> =
        join_all(marks.collect::<Vec<_>>()).await.into_iter().flatten().collect();
    if marked.is_empty() {
        return Ok(());
    }
    let listed = addresses(marked.iter().map(|it| &it.task));
    journal.purge(&listed).await?;
    // An erasure of its source finds its own forks by way of it.
    let childless = marked.iter().filter(|it| !it.has_forks).map(|it| &it.task);
    journal.forget_forks(&addresses(childless)).await?;
    node.count("purged", marked.iter().filter(|it| !it.was_purged).count());
    let live = node.registry.live();
    let is_removed = |it: &DuePurge| it.is_deleted && !is_stream(&live, &it.task);
    let (deleted, others) = marked.into_iter().partition::<Vec<_>, _>(is_removed);
    others.into_iter().for_each(|purge| end(&live, batch, purge.task));
    remove(node, batch, deleted).await
}

fn is_stream(live: &Live, task: &RetentionTask) -> bool {
    live.by_journal(&task.address.journal).is_some_and(|it| it.has_durable_streams())
}

/// The offsets of a durable stream are in the hands of its readers and forks. So its numbers never begin again, and the
/// task stays, to say where the stream after the tombstone begins.
fn end(live: &Live, batch: &mut TaskBatch, task: RetentionTask) {
    if is_stream(live, &task) { batch.later(task, ending::NEVER_MS) } else { batch.done(task) }
}

async fn due_ones(
    node: &RetentionNode,
    batch: &mut TaskBatch,
    tasks: Vec<RetentionTask>,
) -> Result<Vec<DuePurge>, StoreError> {
    let (journal, mut due) = (&node.journal, Vec::new());
    let found = with_newest(journal, batch, tasks).await?;
    if found.is_empty() {
        return Ok(due);
    }
    let tasks = || found.iter().map(|(task, _)| task);
    let remains = journal.remains(&addresses(tasks())).await?;
    let readers = JournalReaders::read(node.stores(), &node.registry.live(), tasks()).await?;
    for ((task, newest), remains) in found.into_iter().zip(remains) {
        let (seq, was_purged) = (task.key.seq, remains.first >= task.key.seq);
        let is_deleted = newest.as_ref().is_some_and(|it| it.seq == seq);
        let counts = match &newest {
            Some(newest) if is_deleted => Ok(ending::reason(&newest.event).is_some()),
            // A later purge or a trim has passed it.
            Some(_) if remains.first > seq => {
                end(&node.registry.live(), batch, task);
                continue;
            }
            Some(newest) if newest.seq > seq => {
                still_counts(journal, &task.address, seq, newest).await
            }
            _ => Ok(false),
        };
        match counts {
            Ok(true) => {}
            Ok(false) | Err(StoreError::Purged { .. }) => {
                batch.done(task);
                continue;
            }
            Err(StoreError::Corrupt { .. }) => {
                batch.wait(task, DAMAGED);
                continue;
            }
            Err(error) => return Err(error),
        }
        if let Some(reason) = readers.awaited(journal, &task, false) {
            batch.wait(task, &reason);
        } else if remains.has_forks
            && !was_purged
            && is_needed_by_forks(journal, &task.address, seq).await?
        {
            batch.wait(task, FORKED);
        } else {
            due.push(DuePurge { task, is_deleted, was_purged, has_forks: remains.has_forks });
        }
    }
    Ok(due)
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

async fn remove(
    node: &RetentionNode,
    batch: &mut TaskBatch,
    purged: Vec<DuePurge>,
) -> Result<(), StoreError> {
    let (journal, live, now_ms) = (&node.journal, node.registry.live(), clock::unix_ms());
    // Read again: a view may have begun before the purge, and have a row.
    let readers =
        JournalReaders::read(node.stores(), &live, purged.iter().map(|it| &it.task)).await?;
    let mut held: Vec<(RetentionTask, HeldEntity)> = Vec::new();
    for DuePurge { task, has_forks, .. } in purged {
        let address = &task.address;
        // The idempotency keys of steps and of consumers' calls are made of the id and of numbers, which begin again.
        let has_made_keys = readers.groups(address).any(|group| !group.is_view)
            || live.by_journal(&address.journal).is_none_or(|it| it.kind == Kind::Workflow);
        let has_waited = TaskDetail::of(&task.detail).has_awaited_keys;
        if has_made_keys && !has_waited {
            let detail = TaskDetail { has_awaited_keys: true, ..TaskDetail::default() };
            batch.later_with(task, ending::later(now_ms, IDEMPOTENCY_KEPT), &detail);
        } else if let Some(reason) = readers.awaited(journal, &task, false) {
            batch.wait(task, &reason);
        } else if has_forks {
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
    let erasing = journal.due_tasks(&batch.shards, 0, TASKS_AT_ONCE_MAX).await?;
    let erasing: HashSet<&Address> = erasing.iter().map(|task| &task.address).collect();
    let (mut removals, mut rows, mut entities) = (Vec::new(), Vec::new(), Vec::new());
    for (((task, entity), newest), remains) in held.into_iter().zip(newest).zip(remains) {
        if newest.is_none_or(|it| it.seq != task.key.seq) {
            batch.done(task);
        } else if remains.receipts_until_ms > now_ms {
            batch.later(task, remains.receipts_until_ms);
        } else if remains.has_effects || remains.has_timers || erasing.contains(&task.address) {
            batch.wait(
                task,
                "their tombstones stay while they have effects, dead letters or timers",
            );
        } else {
            let (fence, address, seq) = (entity.fence, task.address, task.key.seq);
            rows.extend(row_deletion(journal, readers.groups(&address), &address, fence));
            removals.push(Removal { fence, address, seq });
            entities.push(entity);
        }
    }
    let has_table = |it: &&Address| readers.groups(it).any(|group| group.table.is_some());
    let in_tables: Vec<&Address> =
        removals.iter().map(|it| &it.address).filter(has_table).collect();
    if !in_tables.is_empty() {
        let tell = |group: &str, ids: &[&str]| journal.change_watchers().view_stored(group, ids);
        node.stores().database.remove(&in_tables, tell).await?;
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
