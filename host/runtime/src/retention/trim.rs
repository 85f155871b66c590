//! Replaces the old events of an entity by the state after them.
//!
//! The entity's own task only finds out up to which event, and sets a second one with that number.
//! The second one waits for the consumers. While it exists, no fork of those events is made. So the first one
//! waits for forks, which may live for ever.

use futures_util::{StreamExt, stream};

use crate::history;
use crate::kind::ending;
use crate::registry::{Keep, Live, Service};
use crate::retention::outcome::{BROKEN, DAMAGED, RetentionNode, TaskBatch, with_newest};
use crate::retention::readers::{FORKED, JournalReaders, is_needed_by_forks};
use stead_common::limits::{
    ENTITIES_ENDED_AT_ONCE, REPLAY_BATCH_BYTES, REPLAY_BATCH_EVENTS, RETENTION_BACKOFF_MIN,
};
use stead_common::{Address, Fence, Seq, clock};
use stead_journal::{
    Journal, RetentionTask, ShardChange, ShardWrite, StoreError, TaskKey, TaskKind,
};

enum TrimEnd {
    Done,
    Later(u64),
    Waits(String),
}

pub async fn run(node: &RetentionNode, batch: &mut TaskBatch) -> Result<(), StoreError> {
    let tasks = batch.take(TaskKind::Trim);
    if tasks.is_empty() {
        return Ok(());
    }
    let Some(live) = node.newest_revision().await else { return Ok(()) };
    let readers = JournalReaders::read(node.stores(), &live, &tasks).await?;
    let found = with_newest(&node.journal, batch, tasks).await?.into_iter();
    let found: Vec<_> = found.map(|(task, newest)| (batch.fence(&task), task, newest)).collect();
    let trims = stream::iter(found).map(async |(fence, task, newest)| {
        let newest = newest.filter(|it| ending::reason(&it.event).is_none()).map(|it| it.seq);
        let end = step(node, &live, &readers, &task, fence.zip(newest)).await;
        (task, end)
    });
    let ends: Vec<_> = trims.buffer_unordered(ENTITIES_ENDED_AT_ONCE).collect().await;
    let mut failure = Ok(());
    for (task, end) in ends {
        match end {
            Ok(TrimEnd::Done) | Err(StoreError::Purged { .. }) => batch.done(task),
            Ok(TrimEnd::Later(due_ms)) => batch.later(task, due_ms),
            Ok(TrimEnd::Waits(reason)) => batch.wait(task, &reason),
            Err(StoreError::Corrupt { .. }) => batch.wait(task, DAMAGED),
            Err(error) => failure = Err(error),
        }
    }
    failure
}

/// `entity` has the fence and the number of the newest event, unless the entity is deleted.
async fn step(
    node: &RetentionNode,
    live: &Live,
    readers: &JournalReaders,
    task: &RetentionTask,
    entity: Option<(Fence, Seq)>,
) -> Result<TrimEnd, StoreError> {
    let (journal, address) = (&node.journal, &task.address);
    let first =
        journal.remains(std::slice::from_ref(address)).await?.pop().unwrap_or_default().first;
    if task.key != TaskKey::TRIM && first >= task.key.seq {
        // It may have been interrupted.
        return journal.purge(std::slice::from_ref(address)).await.map(|_| TrimEnd::Done);
    }
    let service = live.by_journal(&address.journal);
    let rule = service.and_then(|service| Some((service, service.lifetime.keep?)));
    let Some(((service, keep), (fence, newest))) = rule.zip(entity) else {
        return Ok(if live.broken.is_empty() {
            TrimEnd::Done
        } else {
            TrimEnd::Waits(BROKEN.into())
        });
    };
    let (before, next_ms) = first_kept(journal, address, keep, first, newest).await?;
    if task.key == TaskKey::TRIM {
        if before > first {
            let is_begun =
                |it: &RetentionTask| it.key.kind == TaskKind::Trim && it.key != TaskKey::TRIM;
            if journal.tasks_of(address).await?.iter().any(is_begun) {
                return Ok(TrimEnd::Waits(String::new()));
            }
            if is_needed_by_forks(journal, address, before).await? {
                return Ok(TrimEnd::Waits(FORKED.into()));
            }
            let trim =
                ending::task(TaskKey { kind: TaskKind::Trim, seq: before }, Some(clock::unix_ms()));
            journal.add_tasks(&[(address.clone(), trim)]).await?;
            node.entities.endings().look.notify_one();
        }
        return Ok(next_ms.map_or(TrimEnd::Done, TrimEnd::Later));
    }
    // The type keeps more by now.
    if before < task.key.seq {
        return Ok(TrimEnd::Done);
    }
    if live.canary.is_some() {
        return Ok(TrimEnd::Waits("nothing is trimmed while a canary runs".into()));
    }
    if let Some(reason) = readers.awaited(journal, task, true) {
        return Ok(TrimEnd::Waits(reason));
    }
    trim(node, service, address, fence, task.key.seq, newest).await
}

/// The oldest event that has to stay, and when to look again if that depends on time.
async fn first_kept(
    journal: &Journal,
    address: &Address,
    keep: Keep,
    first: Seq,
    newest: Seq,
) -> Result<(Seq, Option<u64>), StoreError> {
    let age = match keep {
        Keep::Newest(count) => return Ok((Seq((newest.0 + 1).saturating_sub(count)), None)),
        Keep::For(age) => age,
    };
    let now_ms = clock::unix_ms();
    // Each trim folds events, so there are only a few within the time for which events are kept.
    let soonest = ending::later(now_ms, (age / 4).max(RETENTION_BACKOFF_MIN));
    let mut from = first;
    loop {
        let page = journal.events(address, from, REPLAY_BATCH_EVENTS, REPLAY_BATCH_BYTES).await?;
        for stored in &page.events {
            let old_at = ending::later(stored.at_ms, age);
            if old_at > now_ms || stored.seq >= newest {
                let next_ms =
                    if old_at > now_ms { old_at.max(soonest) } else { ending::later(now_ms, age) };
                return Ok((stored.seq, Some(next_ms)));
            }
        }
        match page.events.last() {
            Some(last) => from = last.seq.plus(1),
            None => return Ok((first, Some(soonest))),
        }
    }
}

async fn trim(
    node: &RetentionNode,
    service: &Service,
    address: &Address,
    fence: Fence,
    before: Seq,
    newest: Seq,
) -> Result<TrimEnd, StoreError> {
    let (journal, at) = (&node.journal, before.0 - 1);
    // After a restore, the present state may not have come by way of that one. A later trim passes the restore.
    let ranges = history::ranges(journal, address, newest).await?;
    if !ranges
        .iter()
        .any(|it| it.entity_id == address.id.as_str() && (it.first..=it.last).contains(&at))
    {
        return Ok(TrimEnd::Done);
    }
    // A fork has come just before this task.
    if is_needed_by_forks(journal, address, before).await? {
        let own = ending::task(TaskKey::TRIM, Some(clock::unix_ms()));
        journal.add_tasks(&[(address.clone(), own)]).await?;
        return Ok(TrimEnd::Done);
    }
    let state = match node.entities.trimmed_state(service, address, Seq(at), newest).await {
        Ok(state) => Some(state),
        Err(reason) => return Ok(TrimEnd::Waits(format!("they cannot be trimmed: {reason}"))),
    };
    let change = ShardChange::Forget { address: address.clone(), before, state };
    if let Err(error) = journal.shard_write(ShardWrite { fence, change }).wait().await {
        return Err(StoreError::Unavailable { reason: error.to_string().into() });
    }
    journal.purge(std::slice::from_ref(address)).await?;
    // Its instance knows where its stream begins.
    if service.has_durable_streams() {
        node.entities.passivate(address).await;
    }
    node.count("trimmed", 1);
    Ok(TrimEnd::Done)
}
