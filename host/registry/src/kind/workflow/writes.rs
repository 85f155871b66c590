//! What the write of a workflow has beyond that of an entity.

use crate::kind::workflow::events::name_targets;
use crate::kind::workflow::progress::{WorkflowNews, WorkflowProgress};
use crate::kind::workflow::rows::schedule_run;
use crate::kind::workflow::starter::Starter;
use crate::kind::{call, ending};
use crate::{Lifetime, Live};
use stead_common::Seq;
use stead_journal::{EntityWrite, StoredCall, TaskKey, WorkflowState};

/// What the host knows of a workflow whose turn has ended with a write.
pub struct WorkflowTurn<'a> {
    pub progress: &'a mut WorkflowProgress,
    /// The tombstone after which the workflow began, or 0.
    pub life_began: Seq,
    pub lifetime: &'a Lifetime,
    /// Of the command. It names the schedule's run that starts the workflow, if one does.
    pub request_id: &'a str,
    /// Its code has crashed on a result that is still missing.
    pub is_stuck: bool,
    /// The sender of the command, if that may start the workflow.
    pub starter: Option<Starter>,
}

impl WorkflowTurn<'_> {
    /// Adds the targets of new steps, the starter of a new run, the workflow's row in the list, and the trim of earlier runs.
    pub fn complete(self, write: &mut EntityWrite, live: &Live) -> WorkflowNews {
        name_targets(write, live);
        if let Some(starter) = self.starter.as_ref().or(self.progress.starter()) {
            starter.add_to(&mut write.events);
        }
        if self.progress.state().is_none() {
            self.progress.schedule_run = schedule_run(self.request_id);
        }
        let news = self.progress.follow(write, self.life_began);
        if news.has_continued && self.lifetime.expire_after.is_some() {
            write.tasks.push(ending::task(TaskKey::TRIM, Some(write.at_ms)));
        }
        if self.is_stuck {
            mark_crashed(write);
        }
        news
    }
}

/// Gives an empty write the row of a workflow whose code has crashed.
pub fn list_as_crashed(write: &mut EntityWrite, progress: &mut WorkflowProgress, life_began: Seq) {
    progress.follow(write, life_began);
    mark_crashed(write);
}

/// The target of a step may still have the receipts of a deleted workflow with the same id.
pub fn add_life_to_key(step: &mut StoredCall, life_began: Seq) {
    if life_began == Seq::ZERO {
        return;
    }
    for (name, value) in &mut step.metadata {
        if name == call::KEY {
            *value = format!("{value}\0{life_began}");
        }
    }
}

/// A crash stores no event, so only the row tells of it.
fn mark_crashed(write: &mut EntityWrite) {
    if let Some(row) = &mut write.workflow
        && !row.state.has_ended()
    {
        row.state = WorkflowState::Crashed;
    }
}
