//! Deletes entities that have had no write for long enough.

use std::collections::HashSet;

use futures_util::future::join_all;
use futures_util::{StreamExt, TryStreamExt, stream};

use crate::entity::delete::has_ended;
use crate::entity::endings::expiry::{expire_after, idle_since_ms};
use crate::entity::runner::ended_timers::EndedTimers;
use crate::limits::{ENTITIES_ENDED_AT_ONCE, RETENTION_BACKOFF_MIN};
use crate::retention::gate;
use crate::retention::outcome::{BROKEN, RetentionNode, TaskBatch, addresses, with_newest};
use stead_common::{Address, clock};
use stead_journal::{Journal, RetentionTask, StoreError, StoredEvent, TaskKey, TaskKind};
use stead_registry::kind::ending::{self, NEVER_MS, Reason};
use stead_registry::kind::workflow;
use stead_registry::{Kind, Live};

fn is_workflow(live: &Live, address: &Address) -> bool {
    live.by_journal(&address.journal).is_some_and(|it| it.kind == Kind::Workflow)
}

/// When an entity expires unless it is written to, in milliseconds since 1970. `tasks` are its own.
pub async fn expiry_of(
    journal: &Journal,
    live: &Live,
    address: &Address,
    tasks: &[RetentionTask],
) -> Result<Option<u64>, StoreError> {
    let task = tasks.iter().find(|task| task.key == TaskKey::EXPIRE);
    let Some(after) = expire_after(live, address, task) else { return Ok(None) };
    let newest = journal.newest_events(std::slice::from_ref(address)).await?.pop().flatten();
    let Some(newest) = newest else { return Ok(None) };
    if is_workflow(live, address) && !has_ended(journal, address, &newest).await? {
        return Ok(None);
    }
    let due_ms =
        ending::later(task.map_or(newest.at_ms, |task| idle_since_ms(task, &newest)), after)
            .max(task.map_or(0, |task| task.due_ms));
    Ok((due_ms < NEVER_MS).then_some(due_ms))
}

pub async fn run(node: &RetentionNode, batch: &mut TaskBatch) -> Result<(), StoreError> {
    let tasks = batch.take(TaskKind::Expire);
    let idle = idle_ones(node, batch, tasks).await?;
    if idle.is_empty() {
        return Ok(());
    }
    // A command now comes before the hold or after the deletion. What came before shows in a second look.
    let mut held = Vec::new();
    for (task, seen) in idle {
        match node.entities.try_hold(&task.address).await {
            Ok(Some(entity)) => held.push((task, seen, entity)),
            Ok(None) => batch.wait(task, "they are busy"),
            Err(_) => {}
        }
    }
    let (journal, live) = (&node.journal, node.registry.live());
    let listed = addresses(held.iter().map(|(task, ..)| task));
    let newest = journal.newest_events(&listed).await?;
    // No key comes before that of the expiry.
    let due = journal.first_tasks(&listed, 1).await?;
    let due: HashSet<_> = due.iter().map(|it| (&it.address, it.key, it.due_ms)).collect();
    let remains = journal.remains(&listed).await?;
    let mut unchanged = Vec::new();
    for (((task, seen, entity), newest), remains) in held.into_iter().zip(newest).zip(remains) {
        if newest.as_ref() != Some(&seen) || !due.contains(&(&task.address, task.key, task.due_ms))
        {
            continue;
        }
        // A result must not reach a later workflow with the same id.
        if remains.has_effects && is_workflow(&live, &task.address) {
            batch.wait(task, "the workflows still have calls on their way, or dead letters");
            continue;
        }
        let idle = expire_after(&live, &task.address, Some(&task)).unwrap_or_default();
        let expiry_ms = ending::later(idle_since_ms(&task, &seen), idle).min(clock::unix_ms());
        unchanged.push((task, seen.seq, entity, remains, expiry_ms));
    }
    let looks = stream::iter(unchanged).map(async |(task, seq, entity, remains, expiry_ms)| {
        let reason = gate::keeps_alive(journal, &task.address, &remains, expiry_ms).await?;
        Ok::<_, StoreError>((task, seq, entity, remains.has_timers, reason.map(String::from)))
    });
    let looks: Vec<_> = looks.buffer_unordered(ENTITIES_ENDED_AT_ONCE).try_collect().await?;
    let mut deletions = Vec::new();
    for (task, seq, entity, has_timers, reason) in looks {
        if let Some(reason) = reason {
            batch.wait(task, &reason);
            continue;
        }
        let mut write = node.entities.deletion(&entity, seq, Reason::Expired);
        deletions.push(async move {
            if has_timers && EndedTimers::read(journal, &mut write).await.is_err() {
                return false;
            }
            entity.store(write).await.is_ok()
        });
    }
    batch.removed += join_all(deletions).await.into_iter().filter(|is_stored| *is_stored).count();
    Ok(())
}

/// The tasks whose entities look expired, each with the newest event. The others get their outcome.
async fn idle_ones(
    node: &RetentionNode,
    batch: &mut TaskBatch,
    tasks: Vec<RetentionTask>,
) -> Result<Vec<(RetentionTask, StoredEvent)>, StoreError> {
    let (mut idle, now_ms) = (Vec::new(), clock::unix_ms());
    if tasks.is_empty() {
        return Ok(idle);
    }
    let Some(live) = node.newest_revision().await else { return Ok(idle) };
    for (task, newest) in with_newest(&node.journal, batch, tasks).await? {
        let Some(newest) = newest.filter(|it| ending::reason(&it.event).is_none()) else {
            batch.done(task);
            continue;
        };
        let Some(after) = expire_after(&live, &task.address, Some(&task)) else {
            match live.broken.is_empty() {
                true => batch.done(task),
                false => batch.wait(task, BROKEN),
            }
            continue;
        };
        let due_ms = ending::later(idle_since_ms(&task, &newest), after);
        if due_ms.max(task.due_ms) > clock::confirmed_ms() {
            batch.once_confirmed(task, due_ms);
        } else if live.canary.as_ref().is_some_and(|it| !it.broken.is_empty()) {
            batch.wait(task, BROKEN);
        } else if is_workflow(&live, &task.address)
            && !has_ended(&node.journal, &task.address, &newest).await?
        {
            batch.later(task, ending::later(now_ms, after.max(RETENTION_BACKOFF_MIN)));
        } else {
            idle.push((task, newest));
        }
    }
    let expired = idle.iter().map(|(task, newest)| (task.address.clone(), newest.at_ms)).collect();
    let needed = workflow::needed_children(&node.journal, &live, expired).await?;
    for (task, _) in idle.extract_if(.., |(task, _)| needed.contains(&task.address)) {
        batch.wait(task, "other workflows may still need their results");
    }
    Ok(idle)
}
