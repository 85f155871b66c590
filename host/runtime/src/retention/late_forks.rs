//! Erases the forks that were made while the erasure of their source began.
//!
//! An erasure is refused if there are forks, and a fork if its source is being erased. Both can pass their checks at the
//! same time, on two nodes. The source then asks the fork's owner by a task, and its own erasure ends after the fork's.
//!
//! The same way reaches a deleted fork whose id has a new life. Only the deleted one is purged.
//!
//! A purged fork still counts as a fork while it has receipts, effects or rows of views. To find these, the host
//! remembers the fork, and keeps the tombstone of a deleted source, while the id has any receipts or effects. The
//! deleted life is purged at once, with its effects, its dead letters and the responses in its receipts, but a timer
//! that the deleting command has set stays. A view drops the fork's row when it reads the deletion, and the erasure's
//! report says if a reader has yet to do so. If an operator has restored the fork in between, the whole id counts as
//! the fork.

use std::collections::BTreeSet;

use prost::Message as _;

use crate::entity::endings::forks::{self, ForkLife};
use crate::entity::runner::ended_timers::EndedTimers;
use crate::entity::store_errors::{unconfirmed, unreadable};
use crate::limits::FORK_ERASURE_WAIT_MAX;
use crate::limits::{ERASURE_LOOKS_EVERY, IDEMPOTENCY_KEPT};
use crate::request::CallError;
use crate::retention::effects;
use crate::retention::outcome::{RetentionNode, fence_of};
use crate::retention::readers::JournalReaders;
use stead_common::log::OPERATOR;
use stead_common::{Address, Fence, Seq, Status, clock};
use stead_journal::{
    Journal, OutboxRow, RetentionTask, ShardChange, ShardWrite, TaskKind, TaskOutcome, TaskUpdate,
};
use stead_registry::kind::ending::{self, TaskDetail};

/// Whether the task asks for an erasure that has not begun.
pub fn is_request(task: &RetentionTask) -> bool {
    task.key.kind == TaskKind::Erase && !TaskDetail::of(&task.detail).erased_source.is_empty()
}

/// Asks for the erasure of the entity's forks, and fails unless that ends soon. Returns where their data may be left.
pub async fn request(node: &RetentionNode, source: &Address) -> Result<Vec<String>, Status> {
    let journal = &node.journal;
    let forks = forks::descendants(journal, source).await.map_err(unreadable)?;
    if forks.is_empty() {
        return Ok(Vec::new());
    }
    let detail = TaskDetail { erased_source: source.id.to_string(), ..TaskDetail::default() };
    let task = TaskUpdate { detail: detail.encode_to_vec().into(), ..ending::erasure(Seq::ZERO) };
    let tasks: Vec<_> = forks.into_iter().rev().map(|(fork, _)| (fork, task.clone())).collect();
    journal.add_tasks(&tasks).await.map_err(unreadable)?;
    let until = clock::now() + FORK_ERASURE_WAIT_MAX;
    for (fork, _) in &tasks {
        if fence_of(journal, fork).is_some() {
            node.entities.endings().erasure_begun(fork);
        }
        while journal
            .tasks_of(fork)
            .await
            .map_err(unreadable)?
            .iter()
            .any(|it| it.key.kind == TaskKind::Erase)
        {
            if clock::now() >= until {
                return Err(Status::unavailable(format!(
                    "its fork {:?} is erased first",
                    fork.id.as_str()
                )));
            }
            tokio::time::sleep(ERASURE_LOOKS_EVERY).await;
        }
    }
    // A node of an earlier release ends a request that it does not understand.
    let left = forks::descendants(journal, source).await.map_err(unreadable)?;
    let (mut purged, mut purges) = (Vec::new(), Vec::new());
    for (fork, life) in left {
        let ForkLife::Purged(end) = life else {
            return Err(Status::unavailable("its forks are erased first"));
        };
        purges.extend(purge_of(journal, &fork, end).await?);
        purged.push(fork);
    }
    // A view's row may be of the next life already, so only the view can tell.
    let readers = JournalReaders::read(node.stores(), &node.registry.live(), &purges).await;
    let readers = readers.map_err(unreadable)?;
    let unread = |task: &RetentionTask| {
        let reason = readers.awaited(journal, task, task.key.seq)?;
        Some(format!(
            "copies of deleted forks stay with a reader until it learns of the deletions: {reason}"
        ))
    };
    let beyond_reach: BTreeSet<String> = purges.iter().filter_map(unread).collect();
    journal.forget_forks(&purged).await.map_err(unreadable)?;
    Ok(beyond_reach.into_iter().collect())
}

async fn purge_of(
    journal: &Journal,
    fork: &Address,
    end: Seq,
) -> Result<Option<RetentionTask>, Status> {
    let tasks = journal.tasks_of(fork).await.map_err(unreadable)?;
    Ok(tasks.into_iter().find(|task| task.key == ending::purge(end)))
}

/// Begins the erasure that the entity's source has asked for. False if there is none to finish.
pub async fn begin_requested(node: &RetentionNode, address: &Address) -> Result<bool, CallError> {
    let journal = &node.journal;
    let tasks = journal.tasks_of(address).await.map_err(unreadable)?;
    let Some(task) = tasks.into_iter().find(is_request) else { return Ok(false) };
    let source = TaskDetail::of(&task.detail).erased_source;
    let source = Address::new(address.journal.clone(), source.as_str());
    let mut is_begun = false;
    if life_of(journal, &source, address).await?.is_some() {
        // A fork holds its entity until it is made, or has failed and taken its record back.
        let held = node.entities.hold(address).await?;
        let life = life_of(journal, &source, address).await?;
        if life == Some(ForkLife::Last) {
            let mut write = held.next_write().await?;
            ending::complete_erasure(&mut write);
            EndedTimers::read(journal, &mut write).await?;
            held.store(write).await?;
            tracing::warn!(target: OPERATOR, %source, %address, "a fork is erased with its source");
            is_begun = true;
        } else if let Some(ForkLife::Replaced(end) | ForkLife::Purged(end)) = life {
            purge_replaced(journal, Some(node), (address, held.fence), end).await?;
        }
    }
    journal.end_tasks(&[TaskOutcome { task, again: None }]).await.map_err(unreadable)?;
    Ok(is_begun)
}

async fn life_of(
    journal: &Journal,
    source: &Address,
    fork: &Address,
) -> Result<Option<ForkLife>, Status> {
    let all = forks::descendants(journal, source).await.map_err(unreadable)?;
    Ok(all.into_iter().find(|(it, _)| it == fork).map(|(_, life)| life))
}

/// Purges the lives of an id before the tombstone `end`, without waiting for anybody. It can be repeated.
pub async fn purge_replaced(
    journal: &Journal,
    node: Option<&RetentionNode>,
    (fork, fence): (&Address, Fence),
    end: Seq,
) -> Result<(), CallError> {
    let time_of = |seq: Seq| async move {
        let found = journal.events(fork, seq, 1, 0).await.map_err(unreadable)?.events.pop();
        Ok::<_, Status>(found.filter(|it| it.seq == seq).map(|it| it.at_ms))
    };
    let noted_ms =
        purge_of(journal, fork, end).await?.map(|it| TaskDetail::of(&it.detail).deleted_ms);
    let deleted_ms = time_of(end).await?.or(noted_ms).unwrap_or_default();
    // Responses, effects and output may repeat the source's data. Those of the next life are younger.
    let until_ms = ending::later(deleted_ms, IDEMPOTENCY_KEPT);
    journal.blank_receipts(fork, "", until_ms).await.map_err(unreadable)?;
    let reborn_ms = time_of(end.plus(1)).await?.unwrap_or(u64::MAX);
    let next_ms = reborn_ms.min(deleted_ms + 1);
    let is_kept = |row: &OutboxRow| row.call.created_ms >= next_ms;
    effects::drop_oldest(journal, node, (fork, fence), 0, is_kept).await?;
    let until = (reborn_ms.saturating_sub(1), 0);
    effects::drop_of_actions(journal, node, fork, until, &TaskDetail::default()).await?;
    if let Some(node) = node {
        node.entities.forget_erased(fork, deleted_ms);
    }
    if journal.beginning(fork).await.map_err(unreadable)?.first < end {
        let change = ShardChange::Forget { address: fork.clone(), before: end, state: None };
        journal.shard_write(ShardWrite { fence, change }).wait().await.map_err(unconfirmed)?;
    }
    journal.purge(std::slice::from_ref(fork)).await.map_err(unreadable)?;
    Ok(())
}
