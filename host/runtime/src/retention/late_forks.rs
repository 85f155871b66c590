//! Erases the forks that were made while the erasure of their source began.
//!
//! An erasure is refused if there are forks, and a fork if its source is being erased. Both can pass their checks at the
//! same time, on two nodes. The source then asks the fork's owner by a task, and its own erasure ends after the fork's.

use prost::Message as _;

use crate::entity::endings::needed_by;
use crate::entity::store_errors::unreadable;
use crate::kind::ending::{self, TaskDetail};
use crate::request::CallError;
use crate::retention::outcome::RetentionNode;
use stead_common::limits::FORKS_ERASED_MAX;
use stead_common::log::OPERATOR;
use stead_common::{Address, EntityId, Seq, Status};
use stead_journal::{Journal, RetentionTask, StoreError, TaskKind, TaskOutcome, TaskUpdate};

/// Whether the task asks for an erasure that has not begun.
pub fn is_request(task: &RetentionTask) -> bool {
    task.key.kind == TaskKind::Erase && !TaskDetail::of(&task.detail).erased_source.is_empty()
}

/// Fails while the entity has forks, and asks for their erasure.
pub async fn request(journal: &Journal, source: &Address) -> Result<(), Status> {
    let forks = forks(journal, source).await.map_err(unreadable)?;
    let Some(first) = forks.first() else { return Ok(()) };
    let detail = TaskDetail { erased_source: source.id.to_string(), ..TaskDetail::default() };
    let task = TaskUpdate { detail: detail.encode_to_vec().into(), ..ending::erasure(Seq::ZERO) };
    let of_fork =
        |id: &EntityId| (Address { journal: source.journal.clone(), id: id.clone() }, task.clone());
    journal.add_tasks(&forks.iter().map(of_fork).collect::<Vec<_>>()).await.map_err(unreadable)?;
    Err(Status::unavailable(format!(
        "its fork {:?} was made at the same time, and is erased first",
        first.as_str()
    )))
}

/// Begins the erasure that the entity's source has asked for. False if there is none to finish.
pub async fn begin_requested(node: &RetentionNode, address: &Address) -> Result<bool, CallError> {
    let journal = &node.journal;
    let tasks = journal.tasks_of(address).await.map_err(unreadable)?;
    let Some(task) = tasks.into_iter().find(is_request) else { return Ok(false) };
    let source = TaskDetail::of(&task.detail).erased_source;
    let source = Address::new(address.journal.clone(), source.as_str());
    let mut is_begun = false;
    if is_fork(journal, &source, address).await? {
        // A fork holds its entity until it is made, or has failed and taken its record back.
        let held = node.entities.hold(address).await?;
        if is_fork(journal, &source, address).await? {
            let mut write = held.next_write().await?;
            ending::complete_erasure(&mut write);
            held.store(write).await?;
            tracing::warn!(target: OPERATOR, %source, %address, "a fork is erased with its source");
            is_begun = true;
        }
    }
    journal.end_tasks(&[TaskOutcome { task, again: None }]).await.map_err(unreadable)?;
    Ok(is_begun)
}

async fn is_fork(journal: &Journal, source: &Address, address: &Address) -> Result<bool, Status> {
    Ok(forks(journal, source).await.map_err(unreadable)?.contains(&address.id))
}

async fn forks(journal: &Journal, source: &Address) -> Result<Vec<EntityId>, StoreError> {
    let mut found = Vec::new();
    for fork in journal.forks_of(source, FORKS_ERASED_MAX).await? {
        if needed_by(journal, &fork).await?.is_some() {
            found.push(fork.id);
        }
    }
    Ok(found)
}
